"""Makes the runs of a perturbation, each in a copy of this process."""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Final, Self

import attrs

from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.interpreter.garbage import rare_collections
from kactors.operators.runs.component import component_of
from kactors.operators.runs.observation import Observation, Observed
from kactors.operators.runs.snapshots import Snapshots
from kactors.operators.runs.waypoints import Route, Waypoints
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.build import build_id
from kactors.scenario.oracles import ORACLES
from kactors.scenario.oracles.end_state import References, SameEnd
from kactors.scenario.oracles.informers import Informers
from kactors.scenario.oracles.watch_caches import WatchCaches
from kactors.scenario.runner.end_differences import Difference, differences
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import (
    Options,
    failed_steps,
    prepare,
    resume,
    without_faults,
)
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario

_FIELD: Final = re.compile(r" has (?:no )?([^ ,]+)")
#: After this time without a change, a difference is compared with the varied runs without faults.
#: If it is known from an earlier finding, the run ends instead.
_QUIET_S: Final = 20
#: A run with a program ends this long after it has reached the end of the run without faults.
_REJOINED_S: Final = 3
#: The time in which an operator gets its lease, and creates its CRDs.
_START_S: Final = 30

#: Oracles for Kubernetes' own caches, on which a program and its faults have no influence.
_OF_CONTROL_PLANE: Final = (Informers, WatchCaches)


@attrs.frozen
class Shortcuts:
    """Knowledge with which a run can end as soon as its verdict is known.

    Attributes:
        back_s: the time from which the component is at work again after its faults.
        known: the objects and fields that earlier runs have damaged for good.
    """

    waypoints: Waypoints
    back_s: float
    known: frozenset[tuple[str, str]]


def field_of(difference: Difference) -> str:
    """Return the path in the object that differs; empty if it is the whole object."""
    match = _FIELD.match(difference.text.removeprefix(difference.title))
    return match[1] if match else ""


class _SameEndSoon(SameEnd):
    """Does not wait for the recovery from damage that an earlier run has not recovered from."""

    known: frozenset[tuple[str, str]] = frozenset()
    has_given_up = False
    each_second: Callable[[], None] | None = None
    _looked_at = -1
    _present: Sequence[Difference] = ()

    def look(self) -> None:
        """Call ``each_second``."""
        super().look()
        if self.each_second is not None:
            self.each_second()

    def waits(self) -> bool:
        """See `SameEnd.waits`."""
        references = self.references
        if references is None or references.ends[0] is None:
            return super().waits()
        if self._looked_at != self.scene.truth.writes:
            self._looked_at, state = self.scene.truth.writes, self.history.end_state()
            ends = filter(None, references.ends)
            self._present = differences(state, *ends, related=references.related)
        if not self._present or self._present[0].topic == "data":
            return False
        # Most differences pass, and each further run without faults would cost more than this one.
        if self.scene.now_ns - self.history.changed_ns <= _QUIET_S * NANOSECONDS:
            return True
        # Other damage might still pass, and a baseline would take it for a new finding.
        self.has_given_up = {(one.title, field_of(one)) for one in self._present} <= self.known
        if self.has_given_up:
            self.references = References(lambda _: None, list(references.ends), references.related)
        return not self.has_given_up and super().waits()


@attrs.frozen
class Trial:
    """The result of one run.

    Attributes:
        differences: those of its end from the ends without faults.
        ends: the ends without faults that are known after the run; they begin with its own if it
            had no faults.
        failed: the steps that were not carried out.
        was_cut_short: whether it has ended early, because all of its damage was known.
        loop: what the component has done in a busy loop; empty if there was none.
        was_compared: whether it has settled, and there is an end without faults to compare with.
    """

    outcome: Outcome
    observed: Observed
    differences: tuple[Difference, ...]
    ends: list[EndState | None]
    failed: list[str]
    waypoints: Waypoints = attrs.Factory(dict)
    was_cut_short: bool = False
    loop: str = ""
    was_compared: bool = False


def second_replica(name: str) -> str:
    """Return the name of a program's second replica, or of its pod."""
    return f"{name}-2"


@attrs.frozen
class Stage:
    """A started cluster, from which the runs that begin alike continue.

    Attributes:
        name: the name of the perturbed component.
    """

    environment: RunEnvironment
    observation: Observation
    name: str
    seed: int
    snapshots: Snapshots

    @property
    def oracle(self) -> _SameEndSoon:
        """The oracle that compares the end with those without faults."""
        oracle = self.environment.oracles[-1]
        assert isinstance(oracle, _SameEndSoon), oracle
        return oracle

    def run(
        self,
        scenario: Scenario,
        references: References | None = None,
        shortcuts: Shortcuts | None = None,
        acceptance: Acceptance = NOTHING_ACCEPTED,
    ) -> Trial:
        """Run a scenario; this uses up the cluster, so call it in a copy of the process.

        Args:
            references: the ends without faults; None if this run is the first of them.
            acceptance: the violations after which the run goes on.
        """
        environment, oracle = self.environment, self.oracle
        environment.acceptance = acceptance
        oracle.references = references
        oracle.known = shortcuts.known if shortcuts else frozenset()
        # Other runs than those of programs have goals and clients, which see more than the state.
        is_plain = bool(scenario.programs) and not (
            scenario.goals or scenario.calls or scenario.clients
        )
        route = Route(environment, self.observation, oracle.history, self.snapshots)

        def end_if_rejoined(known: Shortcuts, ends: Sequence[EndState]) -> None:
            environment.interrupted |= route.has_rejoined(known.waypoints, known.back_s, ends)

        if is_plain and references is None:
            oracle.each_second = route.record
        elif is_plain and references and shortcuts:
            oracle.each_second = partial(end_if_rejoined, shortcuts, references.related)
        held_s = _REJOINED_S if shortcuts and is_plain else None
        with self.observation.output_kept():
            outcome = resume(environment, scenario, self.seed, held_s=held_s)
        outcome = attrs.evolve(outcome, interrupted=False)
        ends = [oracle.state] if references is None else references.ends
        return Trial(
            outcome,
            self.observation.result(),
            tuple(oracle.differences),
            ends,
            failed_steps(environment),
            route.waypoints(),
            oracle.has_given_up,
            environment.busy_loops.activity if environment.busy_loops else "",
            oracle.state is not None and any(end is not None for end in ends[:1]),
        )

    def end_without_faults(
        self, scenario: Scenario, failed: Sequence[str], variant: int
    ) -> EndState | None:
        """Return the end of a varied run without faults; see `without_faults`."""
        with self.observation.output_kept():
            return without_faults(scenario, self.seed, variant, failed)


@contextmanager
def started(scenario: Scenario, name: str, seed: int) -> Iterator[Stage]:
    """Start a scenario's cluster with its workload, and observe the component with a name.

    Raises:
        UnknownComponent: the component is unknown.
    """
    component = component_of(scenario, name)
    hosts = (name, second_replica(name)) if component.sort == "program" else ()
    build_id()  # reads all sources: once here, instead of in each copy
    skipped = _OF_CONTROL_PLANE if hosts and not scenario.topology.replaced else ()
    oracles = (oracle for oracle in ORACLES if oracle not in skipped)
    options = Options(oracles=(*oracles, partial(_SameEndSoon, references=None)))
    with prepare(scenario, seed, options) as environment:
        observation = Observation(environment, component, hosts)
        with observation.output_kept():
            environment.come_up()
        stage = Stage(
            environment, observation, name, seed, Snapshots(environment.truth, with_status=True)
        )
        # Both remember the facts of each object: once here, instead of in each copy.
        stage.snapshots.take()
        stage.oracle.history.end_state()
        yield stage


def created_definitions(scenario: Scenario, name: str) -> list[Object]:
    """Return the CRDs that a program creates after its start, as manifests."""
    with started(scenario, name, 0) as stage, stage.observation.output_kept():
        if stage.environment.is_up:
            for _ in range(_START_S):
                stage.environment.second()
        stored = stage.environment.truth.objects("customresourcedefinitions").values()
        given = set(map(name_of, scenario.workload))
        return [
            {
                "apiVersion": "apiextensions.k8s.io/v1",
                "kind": "CustomResourceDefinition",
                "metadata": {"name": name_of(obj), "annotations": dict(annotations_of(obj))},
                "spec": obj["spec"],
            }
            for obj in stored
            if name_of(obj) not in given
        ]


class Stages:
    """The started clusters of a campaign, which all runs that begin alike share; a context manager.

    Attributes:
        name: the name of the perturbed component.
        size: the number of clusters that `trim` keeps.
    """

    size: Final = 6

    def __init__(self, name: str, seed: int) -> None:
        self.name = name
        self._seed = seed
        self._open: list[tuple[Stage, ExitStack]] = []  # the last used one last
        self._cleanup = ExitStack()

    def __enter__(self) -> Self:
        # Each cluster restores the garbage collector's settings, but they end in any order.
        self._cleanup.enter_context(rare_collections())
        return self

    def __exit__(self, *_: object) -> None:
        with self._cleanup:
            while self._open:
                with suppress(KeyboardInterrupt):  # the campaign is over, and its result is known
                    self._open.pop()[1].close()

    def of(self, scenario: Scenario, seed_offset: int = 0) -> Stage:
        """Return the cluster from which a scenario continues; start it if necessary."""
        seed = self._seed + seed_offset
        suiting = (
            n for n, (stage, _) in enumerate(self._open) if stage.environment.suits(scenario, seed)
        )
        if (index := next(suiting, None)) is not None:
            self._open.append(self._open.pop(index))
        else:
            cleanup = ExitStack()
            self._open.append((cleanup.enter_context(started(scenario, self.name, seed)), cleanup))
        return self._open[-1][0]

    @property
    def is_crowded(self) -> bool:
        """True if `trim` has something to close."""
        return len(self._open) > self.size

    def trim(self) -> None:
        """Close the clusters that were not used for longest; no run may be under way."""
        while self.is_crowded:
            self._open.pop(0)[1].close()
