"""The results of a campaign so far, and the file from which ``--resume`` continues it."""

import json
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.evidence.verdict import Coverage
from kactors.forks.forked_process import Death
from kactors.node.runtime.access import SimulatedCall
from kactors.operators.diagnosis import calls_text
from kactors.operators.findings import Found, Tried
from kactors.operators.plans import Perturbed
from kactors.safe_output import append_line
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.outcome import Outcome
from kactors.search.limits import family_cpu_s
from kactors.search.runner import Runner

_FORMAT: Final = "kactors perturb 1"


class Checkpoint:
    """A file with a line of JSON for each finished run.

    Args:
        path: the file, which is created if it is missing; None keeps nothing.
        identity: everything that the results depend on.

    Raises:
        InvalidScenario: the file belongs to another campaign, or cannot be used.
    """

    def __init__(self, path: Path | None = None, identity: str = "") -> None:
        self._path = path
        self._results: dict[str, Any] = {}
        if path is None:
            return
        header = json.dumps({"format": _FORMAT, "campaign": identity})
        try:
            text = path.read_text(encoding="utf-8", errors="replace") if path.exists() else ""
            first, *lines = text.splitlines() or [header]
            if first != header:
                raise InvalidScenario(
                    f"{path} was written for another command, program or version of kactors: "
                    "delete it, or give --resume another file"
                )
            if not text:
                self._append(header)
        except OSError as problem:
            raise InvalidScenario(f"cannot use {path}: {problem.strerror}") from None
        for line in lines:
            try:
                key, result = json.loads(line)
                self._results[key] = result
            except (ValueError, TypeError):  # a line that a crash has cut off; its run is repeated
                continue

    def get(self, key: str) -> Any:
        """Return the result of an earlier invocation; None if there is none."""
        return self._results.get(key)

    def save(self, key: str, result: Any) -> None:
        """Record a result."""
        if key not in self._results:
            self._append(json.dumps([key, result]))

    def _append(self, line: str) -> None:
        if self._path is not None:
            append_line(self._path, line, private=True)  # keys contain the specs of samples


@attrs.define
class Ledger:
    """Collects what a campaign has planned, tried and found; for the callbacks see `perturb`.

    Attributes:
        runner: has the limits, and knows how the campaign has ended.
        planned: the number of plans by pattern.
        skipped, lost, warnings: as in `Perturbation`.
        calls: the calls that simulated containers could not answer.
        coverage: what the runs have tested; None before the first.
        is_stopped: whether ``until`` has ended the campaign.
    """

    progress: Callable[[int, int, Perturbed, Outcome | Death], None]
    until: Callable[[Outcome], bool]
    on_found: Callable[[Found], None]
    on_note: Callable[[str], None]
    on_tried: Callable[[int, Tried], None]
    checkpoint: Checkpoint
    runner: Runner
    began_cpu_s: float = attrs.Factory(family_cpu_s)
    planned: Counter[str] = attrs.Factory(Counter)
    tried: list[Tried] = attrs.Factory(list)
    findings: list[Found] = attrs.Factory(list)
    skipped: list[str] = attrs.Factory(list)
    lost: list[str] = attrs.Factory(list)
    warnings: list[str] = attrs.Factory(list)
    calls: dict[SimulatedCall, None] = attrs.Factory(dict)
    coverage: Coverage | None = None
    is_stopped: bool = False

    @property
    def spent_cpu_s(self) -> float:
        """The CPU time of the campaign so far."""
        return family_cpu_s() - self.began_cpu_s

    def cover(self, coverage: Coverage) -> None:
        """Add what a run has tested."""
        self.coverage = self.coverage.combined(coverage) if self.coverage else coverage

    def warn(self, text: str) -> None:
        """Add a warning, and show it at once."""
        if text not in self.warnings:
            self.warnings.append(text)
            self.on_note(text)

    def note_calls(self, where: str, program: str, calls: Sequence[SimulatedCall]) -> None:
        """Record calls to simulated containers, and warn once for each image and port."""
        called = {(call.image, call.port) for call in self.calls}
        if new := [call for call in calls if (call.image, call.port) not in called]:
            self.warn(
                f"{where}: {program} calls {calls_text(new)}, but that container is simulated, "
                "so the work that follows the answer is not tested"
            )
        self.calls |= dict.fromkeys(calls)

    def skip(self, text: str) -> None:
        """Record why a workload is left out."""
        self.skipped.append(text)
        self.on_note(text)
