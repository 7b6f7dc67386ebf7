"""Compares the end of a cluster with faults to its end without."""

from collections.abc import Callable, Sequence
from typing import ClassVar, Final

import attrs

from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.end_differences import Difference, differences
from kactors.scenario.runner.end_state import EndState, History

#: The run itself without faults, one with another seed, and one with slower programs, too.
VARIANTS: Final = 3
#: A controller may still be at work when all pods are ready.
_QUIET_S: Final = 20
#: Operators often wait for half a minute before they go on, and some for a minute. Only the last
#: variant waits that long: it is made only for a difference that the others do not explain.
_OPERATOR_QUIET_S: Final = (35, 35, 65)
#: The time for an operator's timer, and for the start of its next pod.
_NEXT_POD_S: Final = 120
_SHOWN_MAX: Final = 3
_NOT_COMPARED: Final = (
    "the end state was not compared with that of a run without faults, because one of the two did "
    "not settle, or they carried out different steps: "
    "check that the scenario passes without faults, or give it more converge_s"
)


@classes.define
class References:
    """The final states of runs without faults, each computed when it is first needed.

    Attributes:
        make: runs the variant with a number below `VARIANTS`; returns None if it has no end.
        ends: the results so far.
        related: the ends of another workload, which often make further runs needless.
    """

    make: Callable[[int], EndState | None]
    ends: list[EndState | None] = attrs.Factory(list)
    related: Sequence[EndState] = ()

    def differences(self, state: EndState) -> list[Difference]:
        """Return the differences of an end state that no run without faults explains."""
        if not self.ends:
            self.ends.append(self.make(0))
        while self.ends[0] is not None:
            unexplained = differences(state, *filter(None, self.ends), related=self.related)
            if not unexplained or unexplained[0].topic == "data" or len(self.ends) == VARIANTS:
                return unexplained
            self.ends.append(self.make(len(self.ends)))
        return []


class EndRecorder(Oracle):
    """Records the end state of a run; reports no violations.

    Args:
        variant: the number of the run without faults, which decides how long it waits.

    Attributes:
        state: None if the run has not converged.
    """

    name: ClassVar[str] = "end recorder"

    def __init__(self, scene: Scene, variant: int = 0) -> None:
        super().__init__(scene)
        self._variant = variant
        self.state: EndState | None = None
        self.history = History(scene.truth)

    def waits(self) -> bool:
        """Wait until nothing has changed for a while; see `History.changed_ns`."""
        quiet_s = _OPERATOR_QUIET_S[self._variant] if self.history.has_custom else _QUIET_S
        return self.scene.now_ns - self.history.changed_ns < quiet_s * NANOSECONDS

    def needs_more_time(self) -> bool:
        """Go on while an operator's pods get ready one after the other, as in a rolling upgrade."""
        since_ns = self.scene.now_ns - self.history.ready_ns
        return self.history.has_custom and since_ns < _NEXT_POD_S * NANOSECONDS

    def finish(self, *, converged: bool) -> None:
        """Record the end state."""
        if converged:
            self.state = self.history.end_state()


class SameEnd(EndRecorder):
    """A run with faults ends in the same state as one without, and deletes no more data.

    It needs no knowledge of what a controller should do, but additional runs, which are made if
    nothing else has failed. Catches bugs that no other oracle covers: a pod that nothing recreates
    (k8s#95432), an object that remains after a missed or repeated step.

    Args:
        references: the ends without faults; None while the run itself is the first of them.

    Attributes:
        differences: those of the end.
    """

    name: ClassVar[str] = "end state"

    def __init__(self, scene: Scene, references: References | None) -> None:
        super().__init__(scene)
        self.references = references
        self.differences: list[Difference] = []
        self._compared_at = -1

    def waits(self) -> bool:
        """Wait while the end differs: a restarted operator may not have its lease back yet."""
        if self.references is None:
            return super().waits()
        if self._compared_at != self.scene.truth.writes:
            self._compared_at = self.scene.truth.writes
            self.differences = self.references.differences(self.history.end_state())
        return bool(self.differences) and self.differences[0].topic != "data"

    def finish(self, *, converged: bool) -> None:
        """Compare the end states if the run has converged."""
        super().finish(converged=converged)
        self.differences = []
        if self.state is not None and self.references is not None:
            self.differences = self.references.differences(self.state)
        if self.references is not None and (self.state is None or self.references.ends[0] is None):
            # A run that had to settle, and has not, passes only if that failure is accepted.
            case = "accepted" if self.scene.must_settle and not converged else ""
            notice = Notice("check-incomplete", _NOT_COMPARED, case=case, check=self.name)
            self.scene.limits_met.append(notice)
        lost = [difference.text for difference in self.differences if difference.topic == "data"]
        if lost:
            self.object_to("data was deleted", f"Data was deleted: {_join_first_few(lost)}")
        elif self.differences:
            text = (
                "The cluster did not end as it does without faults, though it had time to recover"
            )
            listing = _join_first_few([difference.text for difference in self.differences])
            self.object_to("the end differs from that without faults", f"{text}: {listing}")


def _join_first_few(texts: list[str]) -> str:
    more = f"; and {len(texts) - _SHOWN_MAX} more" if len(texts) > _SHOWN_MAX else ""
    return "; ".join(texts[:_SHOWN_MAX]) + more
