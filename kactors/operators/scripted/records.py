"""The records of one run of a test, in a form that can be sent between processes."""

from typing import Any

import attrs

from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.operators.scripted.schedule import Aim, FaultsOfPart, Place, Replay


@attrs.frozen
class Facts:
    """The records of a run besides the reports of the test framework.

    Attributes:
        faults: the source code of each drawn fault that has begun, by its place.
        timeline: the timeline as text.
        digest: a digest of all messages, equal if the run repeats.
        html: the HTML report, if it was asked for.
        own: the source code of each fault that the test itself has injected.
        parts: the drawn faults that have begun, by parts of the test.
        chance_seed: the seed of everything but the faults.
        failed_calls: a line for each kind of call of a program that failed.
        first_fault: the first fault, with the writes before and after it.
        aim: the steps of the programs in a run without faults, at which faults are aimed.
        coverage: what the run has tested.
        took_effect: whether any fault has affected anything.
    """

    faults: dict[Place, str] = attrs.field(factory=dict)
    timeline: str = ""
    digest: str = ""
    html: str = ""
    own: tuple[str, ...] = ()
    aim: Aim = attrs.field(factory=Aim)
    parts: tuple[FaultsOfPart, ...] = ()
    chance_seed: int = 0
    failed_calls: tuple[str, ...] = ()
    first_fault: str = ""
    coverage: Coverage = attrs.field(factory=Coverage)
    took_effect: bool = False


@attrs.frozen
class Run:
    """The outcome of one run.

    Attributes:
        replay: the seed and the faults of the run.
        reports: the reports of the test framework, as plain data.
        signature: a text that identifies the failure; empty if it did not fail.
        ended: True if the test was skipped, so that no other seed need be tried.
        modules: the modules of installed packages that it has imported.
        private: the modules that each process of a program has imported for itself.
        finding: the failure with its first line; None if it did not fail.
        accepted: the findings that are known, and so do not count as a failure.
    """

    replay: Replay
    reports: tuple[dict[str, Any], ...]
    signature: str
    ended: bool
    facts: Facts
    modules: tuple[str, ...] = ()
    private: tuple[str, ...] = ()
    finding: Notice | None = None
    accepted: tuple[Notice, ...] = ()

    @property
    def schedule(self) -> Replay:
        """The seed, with the faults that have begun."""
        return attrs.evolve(self.replay, kept=tuple(self.facts.faults), only=())

    @property
    def findings(self) -> tuple[Notice, ...]:
        """All of its findings, accepted or not."""
        return self.accepted if self.finding is None else (*self.accepted, self.finding)

    @property
    def violation(self) -> str | None:
        """The key that a smaller run must have in common with this one, if it failed."""
        return None if self.finding is None else f"{self.signature} {self.finding.id}"
