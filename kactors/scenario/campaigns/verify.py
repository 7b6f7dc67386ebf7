"""Verifies that a run is reproducible, in other interpreters and with separate decoding.

Each interpreter reads a request as a line of JSON from standard input, and writes a `Fingerprint`
as JSON to standard output. It is killed when its input ends. Another interpreter is necessary
because strings have other hashes there, which reveals runs that depend on them.
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.evidence.compare import Difference, differing_window, first_difference
from kactors.evidence.digest import Checkpoint, Digest, DigestEvent
from kactors.forks.forked_process import end_with_parent, leave_signals_to_parent
from kactors.scenario.detail import with_detail
from kactors.scenario.errors import BrokenFile
from kactors.scenario.loader import load, located
from kactors.scenario.runner.run import Options, run
from kactors.system.signals import uninterrupted

#: Not ``-m``: garbage collection and generated code would double the time of the imports and exit.
#: It takes the parent's import path, since ``-c`` lets the user's files hide standard modules.
_PROGRAM: Final = """
import gc, sys
sys.path[:], sys.argv[1:] = sys.argv[1:], []
gc.disable()
from kactors.scenario.campaigns.verify import _answer_request
gc.freeze()
gc.enable()
_answer_request()
"""


@attrs.frozen(kw_only=True)
class RunConditions:
    """Conditions of a run that must not influence it.

    Attributes:
        paranoid: whether no two actors share a decoded object.
        times: how often the run is made in the interpreter; the last one counts.
    """

    hash_seed: int
    paranoid: bool = False
    times: int = 1


@attrs.frozen
class Fingerprint:
    """The digest of a run, with its events.

    Attributes:
        events: how many messages there were.
        checkpoints: digests after every few thousand.
        kept: the events that were asked for.
    """

    events: int
    digest: str
    checkpoints: tuple[Checkpoint, ...]
    verdict: str
    kept: tuple[DigestEvent, ...]

    def hexdigest(self) -> str:
        """Return the digest of all events."""
        return self.digest


def fingerprints(
    path: Path,
    seed: int,
    ways: Sequence[RunConditions],
    keep: tuple[int, int] | None = None,
    program: str = "",
    images: Sequence[str] = (),
    detail: tuple[str | None, bool | None] = (None, None),
) -> list[Fingerprint]:
    """Run a scenario under several conditions concurrently; return the digests.

    Args:
        ways: the conditions, each with its own interpreter.
        keep: the range of events to store.
        program: a command line that takes part in the scenario, if any.
        images: paths of images that replace those of the scenario.
        detail: the arguments of `with_detail`.

    Raises:
        BrokenFile: a goal raised; or an interpreter ended for another reason.
    """
    common = {"path": str(path), "seed": seed, "keep": keep, "program": program, "images": images}
    with ExitStack() as cleanup:
        outputs = []
        for way in ways:
            with uninterrupted():
                child = subprocess.Popen(  # noqa: S603 - the arguments are only directories
                    [sys.executable, "-c", _PROGRAM, *sys.path],
                    env={**os.environ, "PYTHONHASHSEED": str(way.hash_seed)},
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    text=True,
                    process_group=0,  # or a terminal's Ctrl-C would print the child's traceback
                )
                cleanup.enter_context(child)  # its input stays open until then, or it would end
                cleanup.callback(child.kill)
            assert child.stdout is not None, "the child was given a pipe"
            request = {**common, "detail": detail, **attrs.asdict(way)}
            print(json.dumps(request), file=child.stdin, flush=True)
            outputs.append(child.stdout)
        return [_parse_fingerprint(output.read(), path) for output in outputs]


def _parse_fingerprint(text: str, path: Path) -> Fingerprint:
    try:
        report: dict[str, Any] = json.loads(text)
    except ValueError:
        raise BrokenFile(path, 0, "the interpreter that ran it has died: see above") from None
    if "problem" in report:
        raise BrokenFile(path, report["line"], report["problem"])
    return Fingerprint(
        events=report["events"],
        digest=report["digest"],
        checkpoints=tuple(Checkpoint(*pair) for pair in report["checkpoints"]),
        verdict=report["verdict"],
        kept=tuple(
            DigestEvent(time_ns, sequence, tuple(source), tuple(target), bytes.fromhex(payload))
            for time_ns, sequence, source, target, payload in report["kept"]
        ),
    )


def _fingerprint_report(asked: dict[str, Any]) -> dict[str, Any]:
    keep = None if asked["keep"] is None else (asked["keep"][0], asked["keep"][1])
    try:
        loaded = load(Path(asked["path"]), asked.get("images", ()))
        with located(loaded.path, loaded.source):
            scenario = with_detail(loaded.scenario, *asked.get("detail", (None,)))
            if asked["program"]:
                scenario = attrs.evolve(scenario, programs=(*scenario.programs, asked["program"]))
            for _ in range(asked["times"]):
                digest = Digest(keep=keep)
                options = Options(paranoid=asked["paranoid"], digest=digest)
                outcome, _ = run(scenario, asked["seed"], options)
    except BrokenFile as problem:
        return {"problem": problem.problem, "line": problem.line}
    return {
        "events": digest.events,
        "digest": digest.hexdigest(),
        "checkpoints": [attrs.astuple(checkpoint) for checkpoint in digest.checkpoints],
        "verdict": outcome.verdict,
        "kept": [(*event[:4], event.payload.hex()) for event in digest.kept],
    }


_WAYS: Final = (RunConditions(hash_seed=0), RunConditions(hash_seed=4242))
#: A program leaves traces in the process, such as imported modules: so it is run again there.
_AGAIN: Final = RunConditions(hash_seed=0, times=2)
_PARANOID: Final = RunConditions(hash_seed=7, paranoid=True)


@attrs.frozen
class Verification:
    """The comparison of several runs.

    Attributes:
        difference: the first event that differs in another, if one does.
        complete: False if Ctrl-C came before the end.
    """

    digest: str
    events: int
    difference: Difference | None
    complete: bool = True

    @property
    def same(self) -> bool:
        """True if all runs were the same."""
        return self.complete and self.difference is None


def verify(
    path: Path,
    seed: int = 0,
    *,
    paranoid: bool = False,
    program: str = "",
    images: Sequence[str] = (),
    detail: tuple[str | None, bool | None] = (None, None),
    again: bool = False,
    on_difference: Callable[[tuple[int, int]], None] = lambda _window: None,
) -> Verification:
    """Compare runs of a scenario in several interpreters with different string hashes.

    Ctrl-C returns the results until then.

    Args:
        paranoid: whether to compare with a run in which each actor has its own copies of objects.
        program: a command line that takes part in the scenario.
        images: paths of images that replace those of the scenario.
        detail: the arguments of `with_detail`.
        again: whether to compare with a second run in the same interpreter; always done with a
            program.
        on_difference: called when two runs differ, with the range of events that contains the first
            difference; then two further runs locate it.

    Raises:
        BrokenFile: the scenario cannot be run.
    """
    ways: tuple[RunConditions, ...] = (*_WAYS, _PARANOID) if paranoid else _WAYS
    if program or again:
        ways = (*ways, _AGAIN)
    try:
        first, *others = fingerprints(
            path, seed, ways, program=program, images=images, detail=detail
        )
    except KeyboardInterrupt:
        return Verification("", 0, None, complete=False)
    for way, other in zip(ways[1:], others, strict=True):
        window = differing_window(first, other)
        if window is not None:
            try:
                on_difference(window)
                left, right = fingerprints(
                    path, seed, (ways[0], way), window, program, images, detail
                )
            except KeyboardInterrupt:
                remedy = "run it again to find the first that differs"
                difference = _vague_difference(window, "are not all the same", remedy)
                return Verification(first.digest, first.events, difference, complete=False)
            exact = first_difference(left.kept, right.kept, first=window[0])
            difference = exact or _vague_difference(
                window,
                "differed, and were the same when run again",
                "the run is not deterministic: look for real time, unseeded randomness or threads",
            )
            return Verification(first.digest, first.events, difference)
    return Verification(first.digest, first.events, None)


def _vague_difference(window: tuple[int, int], finding: str, remedy: str) -> Difference:
    """Return a difference of which only the range of events is known."""
    return Difference(window[0], f"events {window[0]} to {window[1]} {finding}", remedy, (), ())


def _answer_request() -> None:
    leave_signals_to_parent()
    asked = json.loads(sys.stdin.readline())
    end_with_parent(sys.stdin.fileno())
    with os.fdopen(os.dup(1), "w") as answer:
        os.dup2(2, 1)  # what the scenario and its programs print is no part of the answer
        json.dump(_fingerprint_report(asked), answer)
