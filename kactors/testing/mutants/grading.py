"""Hunts planted bugs, and grades the subjects of the engine by the time until they are found.

Each *try* tests one mutant with a series of schedules, until it is found or the CPU budget is
spent. Tries are independent, and each runs in its own process.
"""

import math
import statistics
import time  # noqa: TID251 - CPU time is what is measured
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import count
from typing import Any

import attrs

from kactors.search import Subject, shrink_schedule
from kactors.search.cpu_limit import EndlessLoop
from kactors.search.replay_file import source_text
from kactors.search.run_summary import run_schedules
from kactors.testing.mutants.corpus import load_corpus
from kactors.testing.mutants.mutant import Mutant
from kactors.testing.mutants.source import MutantSource

_ENDLESS = "a trial ends"


@attrs.frozen
class FailedSchedule:
    """A schedule that violated a property.

    Attributes:
        text: a description of the failure.
        schedule: Python that shows it.
    """

    invariant: str
    text: str
    schedule: str


@attrs.frozen
class Try:
    """The result of one hunt.

    Attributes:
        trials: the number of schedules; the last one has found the bug, if it was found.
        shrunk: Python that shows it, if it was found and shrinking was requested.
        replay_text: the text of its replay file; empty if it has none.
        faults: those of its `Limits`, on which the schedules depend.
    """

    mutant: str
    seed: int
    found: FailedSchedule | None
    trials: int
    cpu_s: float
    shrunk: str = ""
    shrunk_faults: int | None = None
    replay_text: str = attrs.field(default="", repr=False)
    faults: tuple[str, ...] = ()


@attrs.frozen
class Grade:
    """The combined results of all hunts for one mutant.

    Attributes:
        found: the number of ``tries`` that found the bug.
        schedules_median, schedules_p95, cpu_s_median, cpu_s_p95: over all tries; one that
            found nothing counts with all that it spent, so these are lower bounds then.
    """

    name: str
    number: int
    source: str
    hunt: str
    tries: int
    found: int
    invariants: tuple[str, ...]
    schedules_median: float
    schedules_p95: float
    cpu_s_median: float
    cpu_s_p95: float
    shrunk_faults: int | None
    shrunk: str


@attrs.frozen
class Limits:
    """The limits of one try.

    Attributes:
        cpu_s, runs: its CPU time, and its number of schedules; None for any number.
        faults: the names of the only faults to inject; empty for all.
    """

    cpu_s: float
    runs: int | None = None
    faults: tuple[str, ...] = ()


def try_mutant(
    package: str, name: str, limits: Limits, shrinks: bool, seeds: Sequence[int]
) -> Iterator[Try]:
    """Hunt one mutant of a corpus with several seeds, as `hunt_mutant` does; runs in a worker."""
    corpus = load_corpus(package)
    mutant = corpus.named(name)
    subject = corpus.subject_for(mutant, limits.faults)
    source = MutantSource(package, name)
    for seed in seeds:
        for result in hunt_mutant(
            mutant, subject, seed, limits.cpu_s, shrinks, runs_max=limits.runs, source=source
        ):
            yield attrs.evolve(result, faults=limits.faults)


def hunt_mutant(
    mutant: Mutant,
    subject: Subject[Any, Any],
    seed: int,
    budget_s: float,
    shrinks: bool,
    *,
    runs_max: int | None = None,
    source: MutantSource | None = None,
) -> Iterator[Try]:
    """Apply a mutant, and search until it is found, or ``budget_s`` of CPU time or the runs end.

    Yields two results: the first before the schedule that was found is shrunk, the second after.
    With a ``source`` they have the text of a replay file.
    """

    def replay_text(schedule: Any) -> str:
        with suppress(TypeError):  # a corpus may bring a subject whose schedules are not data
            if source is not None and outcome is not None:
                signature, text = str(subject.signature(outcome)), str(outcome.violation)
                return source_text(source, schedule, signature, text)
        return ""

    began = time.process_time()
    finding = outcome = None
    trials = 0
    runs = run_schedules(lambda: subject, (), seed, count())
    with mutant.apply():
        while finding is None and time.process_time() - began < budget_s and trials != runs_max:
            trials += 1
            try:
                run = next(runs)
            except EndlessLoop as problem:
                text = f"Schedule {trials - 1} of seed {seed}: {problem}"
                finding = FailedSchedule(_ENDLESS, text, "")
                continue
            if run.signature:
                outcome = run.outcome
                finding = FailedSchedule(
                    outcome.violation.invariant, run.text, str(outcome.schedule)
                )
        result = Try(mutant.name, seed, finding, trials, time.process_time() - began)
        result = attrs.evolve(result, replay_text=replay_text(outcome and outcome.schedule))
        yield result
        if shrinks and outcome is not None:
            smallest, _ = shrink_schedule(subject, outcome)
            result = attrs.evolve(
                result,
                shrunk=str(smallest),
                shrunk_faults=subject.faults(smallest),
                replay_text=replay_text(smallest),
            )
        yield result


def grade(mutant: Mutant, tries: Sequence[Try]) -> Grade:
    """Combine the results for one mutant, at least one."""
    schedules = sorted(attempt.trials for attempt in tries)
    seconds = sorted(attempt.cpu_s for attempt in tries)
    shown = next((attempt for attempt in tries if attempt.shrunk_faults is not None), None)
    return Grade(
        name=mutant.name,
        number=mutant.number,
        source=mutant.source,
        hunt=mutant.hunt,
        tries=len(tries),
        found=sum(attempt.found is not None for attempt in tries),
        invariants=tuple(sorted({attempt.found.invariant for attempt in tries if attempt.found})),
        schedules_median=statistics.median(schedules),
        schedules_p95=percentile(schedules, 95),
        cpu_s_median=statistics.median(seconds),
        cpu_s_p95=percentile(seconds, 95),
        shrunk_faults=None if shown is None else shown.shrunk_faults,
        shrunk="" if shown is None else shown.shrunk,
    )


def percentile(ordered: Sequence[float], percent: int) -> float:
    """Return a percentile of sorted values (nearest rank)."""
    return ordered[max(0, math.ceil(len(ordered) * percent / 100) - 1)]
