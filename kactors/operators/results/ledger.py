"""The results of a campaign so far, and the file from which ``--resume`` continues it."""

from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import attrs
import cattrs

from kactors.console.terminal_text import say
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.forks.forked_process import Death
from kactors.node.runtime.access import SimulatedCall
from kactors.operators.faults.plans import Perturbed
from kactors.operators.results.findings import Found, Tried
from kactors.operators.runs.diagnosis import calls_text
from kactors.scenario.runner.outcome import Outcome
from kactors.search.inputs import inputs_so_far
from kactors.search.journal import Journal
from kactors.search.limits import family_cpu_s
from kactors.search.runner import Runner

_CONVERTER: Final = cattrs.Converter()
_CONVERTER.register_structure_hook(
    str, lambda value, _: Notice.from_json(value) if isinstance(value, dict) else value
)


@attrs.frozen
class _Saved:
    """The result of a run in a journal."""

    result: Any


class Checkpoint:
    """The finished runs of a campaign in a `Journal`, by their descriptions.

    Args:
        path: the file, which is created if it is missing; None keeps nothing.
        identity: everything besides files that the results depend on.
        say: takes the messages of the journal.

    Raises:
        JournalError: the file exists, but is not a journal.
    """

    def __init__(
        self, path: Path | None = None, identity: str = "", say: Callable[[str], None] = say
    ) -> None:
        self._journal = None if path is None else Journal(path, _Saved, identity, say)

    def get(self, key: str) -> Any:
        """Return the result of an earlier invocation; None if there is none that is current."""
        saved = None if self._journal is None else self._journal.find((key,), 0)
        return saved and saved.result

    def coverage(self, key: str) -> Coverage | None:
        """Return a result that is the coverage of a run; None if there is none."""
        saved = self.get(key)
        return None if saved is None else _CONVERTER.structure(saved, Coverage)

    def save(self, key: str, result: Any) -> None:
        """Record a result, which may contain the specs of samples."""
        if self._journal is not None:
            self._journal.add((key,), 0, _Saved(result), inputs_so_far(), private=True)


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
    skipped: list[Notice] = attrs.Factory(list)
    lost: list[Notice] = attrs.Factory(list)
    warnings: list[Notice] = attrs.Factory(list)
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

    def warn(self, text: Notice) -> None:
        """Add a remark of any kind, and show it at once."""
        if text not in self.warnings:
            self.warnings.append(text)
            self.on_note(text)

    def lose(self, run: object, death: Death) -> None:
        """Record a run whose process has died."""
        self.lost.append(
            Notice(
                "runs-lost",
                f"{run}: its process {death.why}; run the command again, with --resume to skip "
                "finished runs",
            )
        )

    def note_calls(self, where: str, program: str, calls: Sequence[SimulatedCall]) -> None:
        """Record calls to simulated containers, and warn once for each image and port."""
        called = {(call.image, call.port) for call in self.calls}
        if new := [call for call in calls if (call.image, call.port) not in called]:
            # Without the tag, so that the id survives a new version of the image.
            servers = {
                f"{call.image.rpartition('/')[2].partition(':')[0]}/{call.port}" for call in new
            }
            text = (
                f"{where}: {program} calls {calls_text(new)}, but that container is simulated, so "
                "the work that follows the answer is not tested; give its image or a stub with "
                "--images"
            )
            self.warn(Notice("call-not-answered", text, servers=" ".join(sorted(servers))))
        self.calls |= dict.fromkeys(calls)

    def skip(self, workload: str, reason: str, text: str, case: str = "") -> None:
        """Record why a workload is left out."""
        notice = Notice("workload-not-tested", text, case=case, workload=workload, reason=reason)
        self.skipped.append(notice)
        self.on_note(text)
