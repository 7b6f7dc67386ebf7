"""The measured effect of an event on a workload: a cell of the table."""

from collections.abc import Iterable, Mapping
from enum import Enum, auto
from itertools import accumulate, cycle, islice
from math import inf
from typing import Any

import attrs

from kactors.scenario.why.explanation import Explanation


class WaitReason(Enum):
    """What keeps a workload from having all its pods ready."""

    NONE = auto()
    REFUSED = auto()
    """The API server refuses to create a pod."""
    DISK = auto()
    """A pod waits for a ReadWriteOnce volume that another pod has."""
    NO_NODE = auto()
    """No node can take a pod."""
    NOT_READY = auto()
    """A pod has a node, and does not become ready."""


@attrs.frozen
class Second:
    """One second of a workload during an event.

    Attributes:
        serving: the number of pods that were ready and listened, on nodes that were up.
        down: whether too few pods served, of this workload or of one that it needs.
        calls, lost: the calls that began in this second, and those that were not served.
    """

    serving: int
    down: bool
    calls: int = 0
    lost: int = 0


@attrs.frozen(kw_only=True)
class Impact:
    """The effect of one run of an event on one workload.

    Attributes:
        event, place, description: those of the `Event`.
        nodes: the node of each of its pods before the event.
        struck: the number of its pods on the nodes that were lost.
        seconds: the course of the run.
        own_outage_s: the seconds in which it lacked pods itself.
        waited_for: the labels of the workloads that it needs, and that were down.
        unending: whether it was still down at the end, and only a person could change that.
        stuck: why its rollout or its eviction never ended; empty if it did.
        wait_reason: what its pods were waiting for at the end.
        stays_broken: whether the rollback of a bad version has left one of its pods.
        failures: the calls lost outside of an outage, by the state of the pod that they went to:
            ``stopping``, ``starting``, ``unreachable`` or ``other``.
        explanation: what leads from the event to its effect, and what makes that last.
    """

    event: str
    place: str = ""
    description: str = ""
    nodes: tuple[str, ...] = ()
    struck: int = 0
    seconds: tuple[Second, ...] = attrs.field(default=(), repr=False)
    own_outage_s: int = 0
    waited_for: tuple[str, ...] = ()
    unending: bool = False
    stuck: str = ""
    wait_reason: WaitReason = WaitReason.NONE
    stays_broken: bool = False
    failures: Mapping[str, int] = attrs.field(factory=dict)
    explanation: Explanation = attrs.field(factory=Explanation, repr=False)

    @property
    def outage_s(self) -> int:
        """The seconds in which it was down, within the run."""
        return sum(second.down for second in self.seconds)

    @property
    def full_outage_s(self) -> float:
        """The seconds in which it is down if nobody steps in."""
        return inf if self.unending else self.outage_s

    @property
    def calls(self) -> int:
        """The number of calls."""
        return sum(second.calls for second in self.seconds)

    @property
    def lost(self) -> int:
        """The number of lost calls."""
        return sum(second.lost for second in self.seconds)

    def lost_share(self, *, in_outage: bool = True) -> float:
        """Return the share of lost calls in the worst minute, which the run's length cannot dilute.

        Args:
            in_outage: whether the calls that were lost during an outage count.
        """
        if not (self.calls and (in_outage or self.failures)):
            return 0.0
        seconds = list(self.seconds)
        if self.unending:  # the run has ended early, and the outage would have gone on
            seconds += islice(cycle(second for second in self.seconds if second.down), 60)
        lost = [second.lost if in_outage or not second.down else 0 for second in seconds]
        if len(seconds) < 60:  # it counts as a run in which the rest of the minute was quiet
            return sum(lost) / round(60 * self.calls / len(seconds))
        lost_until = [0, *accumulate(lost)]
        calls_until = [0, *accumulate(second.calls for second in seconds)]
        return max(
            (lost_until[end] - lost_until[end - 60])
            / (calls_until[end] - calls_until[end - 60] or 1)
            for end in range(60, len(seconds) + 1)
        )

    @property
    def severity(self) -> tuple[float, bool, float]:
        """Orders impacts: by outage, then by whether the event is stuck, then by lost calls."""
        return self.full_outage_s, bool(self.stuck), self.lost_share()

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of a cell; see the manual."""
        return {
            "place": self.place or None,
            "outage_s": self.outage_s,
            "unending": self.unending,
            "stuck": self.stuck or None,
            "calls": self.calls,
            "lost": self.lost,
            "lost_share": round(self.lost_share(), 4),
        }


def worst_of(impacts: Iterable[Impact]) -> Impact:
    """Return the most severe impact; of equal ones, the first."""
    return max(impacts, key=lambda impact: impact.severity)
