"""Ends a run with faults as soon as it has rejoined the run without them.

A waypoint is a state in which the run without faults has rested, for example while a pod started.
An operator acts on the state alone. So if it is at work again after its faults, and the cluster
rests at a waypoint, the remainder of the run would only repeat what is known.
"""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from kactors.api.meta import is_being_deleted, is_true, labels_of
from kactors.api.objects import field
from kactors.operators.runs.observation import Observation
from kactors.operators.runs.snapshots import Fact, Snapshots
from kactors.scenario.runner.end_differences import differences
from kactors.scenario.runner.end_state import EndState, History
from kactors.scenario.runner.run_environment import RunEnvironment

#: The time without a change after which the cluster rests.
_REST_S: Final = 2


class Waypoint(NamedTuple):
    """A state of the run without faults.

    Attributes:
        is_last: whether the operator writes nothing more until the next step.
    """

    state: EndState
    is_last: bool


Waypoints = Mapping[int, Waypoint]
"""By a hash of the state, which is only valid in this process and its copies."""


class Route:
    """Follows the states of one run; call `record` or `has_rejoined` each second."""

    def __init__(
        self,
        environment: RunEnvironment,
        observation: Observation,
        history: History,
        snapshots: Snapshots,
    ) -> None:
        self._environment = environment
        self._observation = observation
        self._history = history
        self._snapshots = snapshots
        self._writes = -1
        self._key, self._since_s = 0, 0.0
        self._rests: dict[int, tuple[EndState, float]] = {}

    def _resting_key(self) -> int | None:
        """Return the hash of the present state; None unless the cluster rests."""
        environment = self._environment
        now_s, steps = environment.clock.now_s, len(environment.timeline.steps)
        if self._writes != environment.truth.writes:
            self._writes = environment.truth.writes
            pods = sorted(
                (
                    field(pod, "metadata", "generateName") or name,
                    is_true(pod, "Ready"),
                    is_being_deleted(pod),
                    labels_of(pod).get("controller-revision-hash", ""),
                )
                for (_, name), pod in environment.truth.objects("pods").items()
            )
            facts = frozenset(filter(_is_repeatable, self._snapshots.take()))
            if (key := hash((facts, tuple(pods)))) != self._key:
                self._key, self._since_s = key, now_s
        return hash((self._key, steps)) if now_s - self._since_s >= _REST_S else None

    def record(self) -> None:
        """Note the present state of a run without faults."""
        key = self._resting_key()
        if key is not None and key not in self._rests:
            self._rests[key] = (self._history.end_state(), self._environment.clock.now_s)

    def waypoints(self) -> Waypoints:
        """Return the states that `record` has noted."""
        steps = sorted(step.at_s for step in self._environment.scenario.script)
        last_writes = {bisect_right(steps, at_s): at_s for at_s in self._observation.write_times()}
        return {
            key: Waypoint(state, at_s > last_writes.get(bisect_right(steps, at_s), 0))
            for key, (state, at_s) in self._rests.items()
        }

    def has_rejoined(self, usual: Waypoints, back_s: float, ends: Sequence[EndState]) -> bool:
        """Return whether the faults are over, and the run rests at a waypoint.

        Args:
            back_s: the time from which the operator is surely at work again.
            ends: ends of runs without faults, which show the values that are random.
        """
        injector, clock = self._environment.injectors[-1], self._environment.clock
        spans = injector.spans()
        if len(spans) < len(self._environment.scenario.plan) or injector.active():
            return False
        calm_s = max((clock.seconds(span.ended_ns or span.began_ns) for span in spans), default=0.0)
        key = self._resting_key()
        if key is None or key not in usual:
            return False
        # A crash may have lost work that the operator had only in its memory. So it has to have
        # written something since, unless there is nothing left to write.
        has_written = max(self._observation.write_times(), default=0.0) > calm_s
        if not (has_written or (usual[key].is_last and clock.now_s >= back_s)):
            return False
        return not differences(self._history.end_state(), usual[key].state, related=ends)


def _is_repeatable(fact: Fact) -> bool:
    """Return False for passwords and their checksums, which the comparison of states handles."""
    is_secret = fact.kind == "Secret" and fact.path.startswith("data.")
    return not (is_secret or fact.path.startswith("spec.template.metadata.annotations."))
