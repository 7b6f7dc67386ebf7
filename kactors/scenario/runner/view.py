"""The state of a cluster for the evaluation of goals, read without messages."""

from collections.abc import Mapping, Sequence
from functools import cached_property
from math import inf

import attrs

from kactors.api.meta import uid_of
from kactors.checking.operation import Operation
from kactors.cluster.observer import RunningContainer
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.traffic import Traffic
from kactors.interpreter import classes
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.application_clients import History
from kactors.scenario.runner.ground_truth import Change, GroundTruth, Name
from kactors.scenario.runner.known_objects import KnownObjects
from kactors.scenario.runner.logs import Logs
from kactors.scenario.why.records import Records
lazy from kactors.scenario.load.log import LoadLog


class ScenarioClock:
    """The clock of one run, whose time 0 is when the workload is ready.

    Attributes:
        first_pods: the pods that there were at time 0: their names by uid.
    """

    def __init__(self, cluster: SimulatedCluster, truth: GroundTruth) -> None:
        self._kernel = cluster.world.simulation.kernel
        self._truth = truth
        self._zero_ns = 0
        self._last_write_ns = 0
        self.first_pods: Mapping[str, Name] = {}
        truth.on_change.append(self._record_write_time)

    def _record_write_time(self, change: Change) -> None:
        self._last_write_ns = change.at_ns

    def begin(self) -> None:
        """Start scenario time now."""
        self._zero_ns = self._kernel.now_ns
        pods = self._truth.objects("pods")
        self.first_pods = {uid_of(pod): name for name, pod in pods.items()}

    @property
    def now_s(self) -> float:
        """Seconds of scenario time; below 0 while the cluster comes up."""
        return self.seconds(self._kernel.now_ns)

    @property
    def last_write_s(self) -> float:
        """The scenario time of the latest change of an object."""
        return self.seconds(self._last_write_ns)

    def seconds(self, true_ns: int) -> float:
        """Convert a true time to scenario time, or to seconds before that has started."""
        return (true_ns - self._zero_ns) / NANOSECONDS


@classes.define(slots=False, eq=False)
class View:
    """The state of a cluster at one instant.

    Attributes:
        cluster: the cluster, whose observer knows the state of each component.
        truth: the stored objects.
        clock: scenario time.
        core: the hosts that are healed when faults end.
        traffic: the record of the calls of each Service, by the name that is called.
        operations: the operations of API clients so far.
        since_s: the scenario time from which the current goal is checked. A predicate that looks at
            the past must ignore everything earlier, whether good or bad.
        until_s: the scenario time after which calls that begin do not count for the current goal.
        records: the records from which predicates explain failures; None for clusters without
            records.
        load: the results of the requests of each load, by its name.
        known: the names of all objects so far, including deleted ones.
        logs: the lines that containers and programs have printed.
        histories: the histories of each function of `Clients`, by its name.
    """

    cluster: SimulatedCluster
    truth: GroundTruth
    clock: ScenarioClock
    core: Sequence[str]
    traffic: Mapping[str, Traffic] = attrs.field(factory=dict)
    operations: Sequence[Operation] = ()
    api_clients: int = 0
    since_s: float = 0.0
    records: Records | None = None
    load: "Mapping[str, LoadLog]" = attrs.field(factory=dict)
    known: KnownObjects = attrs.field(factory=KnownObjects)
    logs: Logs = attrs.field(factory=lambda: Logs(int))
    histories: Mapping[str, Sequence[History]] = attrs.field(factory=dict)
    until_s: float = inf

    @property
    def now_s(self) -> float:
        """Seconds of scenario time."""
        return self.clock.now_s

    @property
    def last_write_s(self) -> float:
        """Scenario time at which an object changed last."""
        return self.clock.last_write_s

    @property
    def first_pods(self) -> Mapping[str, Name]:
        """The names of the pods at scenario time 0, by uid."""
        return self.clock.first_pods

    @cached_property
    def running(self) -> list[RunningContainer]:
        """All running containers on running nodes."""
        return self.cluster.observer.running()

    def leader(self, part: str) -> str | None:
        """Return the host of the leader of ``etcd``, the ``scheduler`` or the ``controllers``."""
        observer = self.cluster.observer
        leaders = {
            "etcd": observer.etcd_leader,
            "scheduler": observer.scheduler_leader,
            "controllers": observer.controller_manager_leader,
        }
        return leaders[part]()
