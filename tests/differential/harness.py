"""Draw small programs, run them really and in simulation, and shrink those that differ.

A generator is a module of this package that defines:

- ``generate(rng)``, which returns a program as lines of text. The first line says how to set it up.
  The others must make sense in any selection, because shrinking drops them. `draw` makes such lines
  from templates.
- ``RUNNERS``, a list of functions ``(lines, seed)``, the first of which is the original. Each
  returns a list of ``(line, result)``; `failure` is the result for an exception. A runner returns
  None for a program that it cannot judge.
- Optionally ``has_races(lines)``. Such a program passes if one of `SCHEDULES` seeds gives the
  original's result, and `SHARE` of them must pass. Its lines before the first race must pass.

Nothing else is needed for the tests and ``python -m tests.differential`` to find it. The original
must give the same results on a busy machine, and a seed should cost less than 0.1 CPU seconds.
Only the first difference of a program counts. `tests.differential.accepted` lists those that stay.
"""

import asyncio
import gc
import importlib
import itertools
import logging
import random  # noqa: TID251 - it draws programs, and no simulation sees it
import re
import warnings
from collections import Counter
from pathlib import Path
from typing import NamedTuple

from kactors.actors import World
from tests.differential.accepted import ACCEPTED

SCHEDULES = 50
SHARE = 0.95


def generator_names():
    """Return the names of all generators, without importing them."""
    files = sorted(Path(__file__).parent.glob("*.py"))
    return [file.stem for file in files if "\nRUNNERS = " in file.read_text()]


def load(name):
    return importlib.import_module(f"{__package__}.{name}")


def split(text):
    """Return the templates in a text, which semicolons and line breaks separate."""
    return [part.strip() for part in re.split(r"[;\n]", text) if part.strip()]


def draw(rng, templates, words, count):
    """Return `count` lines, with each ``$WORD`` replaced by one of ``words["WORD"]``.

    They come from a random part of the templates, so that rare combinations become frequent.
    """
    some = rng.sample(templates, rng.randint(4, max(4, len(templates) // 2)))
    return [
        re.sub(r"\$([A-Z]+)", lambda word: str(rng.choice(words[word[1]])), rng.choice(some))
        for _ in range(count)
    ]


def failure(error):
    """Return what is compared of an exception."""
    if isinstance(error, BaseExceptionGroup):
        return f"!{sorted(map(failure, error.exceptions))}"
    return f"!{type(error).__name__}{getattr(error, 'errno', None) or ''}"


def on_host(execute, lines, seed, **settings):
    """Return the results of ``await execute(lines)`` as a program in a world with `settings`."""
    results = []

    async def program():
        results.extend(await execute(lines))

    with World(seed, **settings) as world:
        unhandled = world.simulation.unhandled
        unhandled.silence()  # Generated programs raise errors in callbacks on purpose.
        world.add_host("h").run_program(program)
        world.run_for(60)
        assert [str(error) for error in unhandled.so_far() if error.is_assertion] == []
    return results


class Difference(NamedTuple):
    """The first result of a runner that is not the original's."""

    runner: str
    line: str
    expected: object
    got: object
    earlier: str = ""

    def __str__(self):
        return f"{self.line}: expected {self.expected!s:.300}, got {self.got!s:.300}"

    @property
    def kind(self):
        """A rough class: the calls in the line, and the errors."""
        calls = " ".join(re.findall(r"(\w+)\(", self.line)) or self.line
        errors = [re.match(r"(!\w+)?", str(result))[0] for result in (self.expected, self.got)]
        return " | ".join([self.runner, calls, *errors])


def _compare(runner, lines, seed, expected):
    """Return the first difference, False if there is none, and None if the runner abstains."""
    try:
        results = runner(lines, seed)
    except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - it is reported
        return Difference(runner.__name__, "the run", "an end", f"{failure(error)} {error}")
    if results is None:
        return None
    earlier = ""
    for want, got in itertools.zip_longest(expected, results, fillvalue=("", "!missing")):
        if want != got:
            return Difference(runner.__name__, want[0] or got[0], want[1], got[1], earlier)
        earlier += f"{want[0]}: {want[1]!s:.300}\n"
    return False


class Comparison:
    """The outcome of a generator's programs for some seeds; `str` gives the report."""

    def __init__(self, generator, seeds, *, shrinks=True):
        self.generator, self.shrinks, self.programs = generator, shrinks, len(seeds)
        self.kinds, self.accepted, self.examples = Counter(), Counter(), []
        self.raced, self.reproduced = Counter(), Counter()
        level = logging.root.manager.disable
        logging.disable()  # generated programs are as careless as can be
        try:
            with warnings.catch_warnings(action="ignore"):
                for seed in seeds:
                    self._judge_seed(seed)
                gc.collect()  # or the errors of forgotten tasks would be logged later
        finally:
            logging.disable(level)

    @property
    def passed(self):
        return not self.kinds and all(
            self.reproduced[runner] >= SHARE * count for runner, count in self.raced.items()
        )

    def __str__(self):
        shares = [
            f"{runner}: one of {SCHEDULES} seeds gives the original's result for "
            f"{self.reproduced[runner]} of {count} programs with races "
            f"({self.reproduced[runner] / count:.1%})"
            for runner, count in self.raced.items()
        ]
        return "\n".join(
            [
                *self.examples,
                *(f"{count} | {kind}" for kind, count in self.kinds.most_common()),
                *(f"{count} accepted: {reason}" for reason, count in self.accepted.most_common()),
                *shares,
                f"{self.programs} programs, {self.kinds.total()} differences",
            ]
        )

    def _judge_seed(self, seed):
        lines = self.generator.generate(random.Random(seed))
        try:
            self._judge(lines, seed)
        except Exception as error:
            # The nightly run draws its seeds, so nothing else says which program it was.
            error.add_note(f"seed {seed}: {' ;; '.join(lines)}")
            raise

    def _judge(self, lines, seed):
        original, *others = self.generator.RUNNERS
        expected = original(lines, seed)
        calm = list(lines)
        while calm and getattr(self.generator, "has_races", lambda _: False)(calm):
            calm.pop()
        if (has_races := calm != lines) and calm:
            self._judge(calm, seed)
        for runner in others:
            difference = _compare(runner, lines, seed, expected)
            if has_races and difference is not None:
                self._search(runner, lines, seed, expected, difference)
            elif difference and (reason := self._reason_to_accept(difference)):
                self.accepted[reason] += 1
            elif difference:
                self._report(runner, lines, seed, difference)

    def _search(self, runner, lines, seed, expected, difference):
        for other_seed in range(seed + 1, seed + SCHEDULES):
            if not difference or difference.line == "the run":
                break
            difference = _compare(runner, lines, other_seed, expected)
        self.raced[runner.__name__] += 1
        if not difference:
            self.reproduced[runner.__name__] += 1
        elif difference.line == "the run":
            self.kinds[difference.kind] += 1
        if difference:
            self._show(f"seed {seed}, with no matching schedule", lines, difference)

    def _reason_to_accept(self, difference):
        text = f"{difference.earlier}{difference}"
        for name, pattern, reason in ACCEPTED:
            if self.generator.__name__.endswith(f".{name}") and re.search(pattern, text):
                return reason
        return None

    def _report(self, runner, lines, seed, difference):
        def again(lines):
            other = _compare(runner, lines, seed, self.generator.RUNNERS[0](lines, seed))
            return other if other and other.kind == difference.kind else None

        repeats = again(lines)
        kind = difference.kind if repeats else f"{difference.kind} | does not repeat"
        self.kinds[kind] += 1
        if self.kinds[kind] > 1:
            return
        if repeats and self.shrinks:
            for index in range(len(lines) - 1, 0, -1):
                if other := again(fewer := lines[:index] + lines[index + 1 :]):
                    lines, difference = fewer, other
        self._show(f"seed {seed}", lines, difference)

    def _show(self, title, lines, difference):
        self.examples.append(
            f"{title}: {' ;; '.join(lines)}\n    {difference.runner} at {difference}"
        )
