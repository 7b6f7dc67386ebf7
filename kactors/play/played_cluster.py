"""A simulated cluster that runs step by step, and records external inputs for replay.

The seed, the scenario and the record determine everything: `PlayedCluster.replay` results in the
same state and the same digest, whatever the speed and the stops were.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Final, Self

import attrs

from kactors.api.redaction import Redactor
from kactors.evidence.digest import Digest, Name
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults.errors import FaultError
from kactors.faults.injector import Counts, FiredFault, Injector
from kactors.faults.plan import FaultPlan
from kactors.faults.worlds import SimTarget
from kactors.play.errors import CannotPlay
from kactors.play.fault_text import parse_fault
from kactors.play.futures import Futures, serve
from kactors.play.incidents import Incident, incident_numbered
from kactors.play.outside import Emit, Input, Kind, Outside
from kactors.play.requests_done import RequestsDone, steps_of
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.probes import probing
from kactors.scenario.clients import ApiLoad
from kactors.scenario.runner.availability import availability_of
from kactors.scenario.runner.client_runner import ClientRunner
from kactors.scenario.runner.coverage import coverage_of
from kactors.scenario.runner.goal_checker import GoalChecker
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options, prepare
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.runner.timeline import FaultSpan, fault_spans
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.administrator import Performed
from kactors.scenario.script.steps import step_text
from kactors.scenario.why.pods import troubled
from kactors.wire import decode
from kactors.wire.errors import WireError

_MESSAGES_MAX: Final = 5_000
_LISTED: Final = 100
_TEXT: Final = 160


class MessagesSeen(Digest):
    """A digest that also stores the latest deliveries."""

    __slots__ = ("latest",)

    def __init__(self) -> None:
        super().__init__()
        self.latest: deque[tuple[int, Name, Name, bytes]] = deque(maxlen=_MESSAGES_MAX)

    def add(
        self, time_ns: int, sequence: int, source: Name, target: Name, payload: bytes, **form: bool
    ) -> None:
        """Add an event to the digest."""
        Digest.add(self, time_ns, sequence, source, target, payload, **form)
        self.latest.append((time_ns, source, target, payload))

    def between(self, redactor: Redactor, host: str = "", other: str = "") -> list[dict[str, Any]]:
        """Return the latest messages of a host, or between two, the newest first."""
        rows = []
        for time_ns, source, target, payload in reversed(self.latest):
            ends = (source[0], target[0])
            if (not host or host in ends) and (not other or other in ends) and len(set(ends)) > 1:
                rows.append(
                    {
                        "at_ns": time_ns,
                        "source": "/".join(source),
                        "target": "/".join(target),
                        "text": _describe_payload(payload, redactor),
                    }
                )
                if len(rows) >= _LISTED:
                    break
        return rows


def _describe_payload(payload: bytes, redactor: Redactor) -> str:
    try:
        return redactor.mask(repr(decode(payload)))[:_TEXT]
    except (WireError, ValueError, TypeError):
        return f"{len(payload)} bytes"


_LOOK_NS: Final = NANOSECONDS
_FOREVER_NS: Final = 1 << 62
#: Maximum pods that the report explains.
_PODS_MAX: Final = 50
_NO_GOALS: Final = "the session had no goals (to check some, open a scenario that has them)"


def _ignore(_number: int, _data: bytes | None) -> None:
    """Discard data, because no client is connected."""


class PlayedCluster:
    """The simulated cluster of a scenario.

    Args:
        scenario: the scenario, whose steps and faults are executed.
        emit: sends data to external clients.
        each_second: called after each second of the start; returns whether to abort.

    Attributes:
        environment: the cluster and its observers.
        requests: the requests of external clients.
        messages: the latest that were delivered.
        incident: the rehearsed incident with its start time.
        heals: the time of each ``heal``, and the crashed hosts that it has restarted.
        ended: the reason if the simulation cannot continue; otherwise empty.
    """

    def __init__(
        self,
        scenario: Scenario,
        seed: int = 0,
        emit: Emit = _ignore,
        each_second: Callable[[RunEnvironment], bool] | None = None,
    ) -> None:
        self.scenario = scenario = scenario.drawn(seed)
        self.seed = seed
        self.messages = MessagesSeen()
        options = Options(
            oracles=(), keep_going=True, each_second=each_second, digest=self.messages
        )
        self.environment = prepare(scenario, seed, options)
        self.cluster = self.environment.cluster
        self.ended = ""
        self.heals: list[tuple[float, list[str]]] = []
        self.incident: tuple[Incident, float] | None = None
        self.requests = RequestsDone(self.environment.clock, self.environment.truth)
        self._kernel = self.environment.world.simulation.kernel
        self._futures = Futures(self.cluster)
        serve(self.cluster, self._futures)
        self._outside = Outside(self.cluster, emit, self.requests.add)
        self._clients = ClientRunner(self.environment)
        self._next_look_ns = _FOREVER_NS
        self._goals = GoalChecker(scenario.goals, self.environment.object_to, liveness=True)

    def __enter__(self) -> Self:
        self.environment.__enter__()
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.environment.__exit__(exc_type, exc, traceback)

    # -- time ----------------------------------------------------------------------------

    @property
    def now_ns(self) -> int:
        """True time of the simulation."""
        return self._kernel.now_ns

    @property
    def now_s(self) -> float:
        """Seconds since the cluster was ready."""
        return self.environment.clock.now_s

    @property
    def digest(self) -> str:
        """The digest of everything delivered so far."""
        return self.environment.world.digest

    def come_up(self) -> None:
        """Run until the workload is ready, then start the scenario's steps and faults.

        If only the workload does not come up, the cluster opens all the same, since that is when
        kubectl is needed most. The violation stays in the report.

        Raises:
            CannotPlay: the control plane or the nodes do not start.
        """
        environment, scenario = self.environment, self.scenario
        environment.come_up()
        if not environment.is_up and not environment.begin_unsettled():
            problems = "; ".join(violation.text for violation in environment.violations)
            raise CannotPlay(problems or "the start was interrupted")
        environment.part(scenario, self.seed)
        environment.timeline.phases["chaos"] = 0.0
        environment.start_calls()
        self._load = ApiLoad(
            self.cluster, scenario.api_clients, self.seed, environment.scene.operations
        )
        self._load.start()
        self._clients.start()
        environment.start_load()
        self._inject_plan(scenario.plan)
        environment.admin.start(scenario.script)
        self._next_look_ns = self.now_ns + _LOOK_NS

    @contextmanager
    def _running(self) -> Iterator[None]:
        environment = self.environment
        with (
            environment.bugs_found(),
            probing(environment.world.probes),
            environment.logs.capturing(),
        ):
            yield

    def run_to(self, to_ns: int) -> None:
        """Run up to an instant, unless the simulation has ended."""
        environment = self.environment
        while not self.ended and self.now_ns < to_ns:
            before = len(environment.violations)
            next_ns = min(to_ns, self._next_look_ns)
            with self._running():
                self._kernel.run(next_ns)
                if self._kernel.now_ns < next_ns:
                    self._kernel.now_ns = next_ns  # nothing is left to happen
                if next_ns == self._next_look_ns:
                    self._next_look_ns += _LOOK_NS
                    view = environment.look()
                    self._goals.look(view)
                    self._clients.look(view)
            bugs = [
                violation for violation in environment.violations[before:] if violation.by == "bug"
            ]
            if bugs:
                self.ended = bugs[0].text

    def run_until(self, condition: Callable[[], bool], to_ns: int) -> bool:
        """Run until a condition holds; return whether it does."""
        while not self.ended and not condition() and self.now_ns < to_ns:
            next_ns = min(to_ns, self._next_look_ns)
            with self._running():
                self._kernel.run(next_ns - 1, condition)
                self._kernel.run(self.now_ns)  # whatever else is due at this instant
            if not condition():
                self.run_to(next_ns)
        return condition()

    def waits(self) -> bool:
        """Return whether an external client is waiting for a quick response."""
        return self._outside.waits(self.now_ns)

    @property
    def connections(self) -> int:
        """The number of connected clients."""
        return len(self._outside)

    # -- inputs --------------------------------------------------------------------------

    def take(self, kind: Kind, connection: int = 0, data: bytes = b"", text: str = "") -> Input:
        """Apply an external input now; return it for the record.

        Raises:
            CannotPlay: the fault is impossible.
        """
        new_input = Input(self.now_ns, kind, connection, data, text)
        self._apply_input(new_input)
        return new_input

    def replay(self, inputs: Iterable[Input], to_ns: int) -> None:
        """Run to a time, applying the recorded inputs."""
        for recorded in inputs:
            if recorded.at_ns > to_ns:
                break
            self.run_to(recorded.at_ns)
            self._apply_input(recorded)
        self.run_to(to_ns)

    def _apply_input(self, recorded: Input) -> None:
        match recorded.kind:
            case "open":
                self._outside.open(recorded.connection)
            case "data":
                self._outside.data(recorded.connection, recorded.data, self.now_ns)
            case "end":
                self._outside.end(recorded.connection)
            case "fault":
                self._inject_plan(self._parse_checked_plan(recorded.text))
            case "incident":
                incident = incident_numbered(recorded.text)
                self.incident = (incident, self.now_s)
                self.environment.admin.start(incident.script)
            case "heal":
                self.heals.append((self.now_s, self._crashed_hosts()))
                for injector in self.environment.injectors:
                    injector.heal()
            case "rewind":
                self._outside.end_all()
                self._futures.abandon(self.environment.truth.revision, recorded.connection)

    def _crashed_hosts(self) -> list[str]:
        crashed = {host for span in self.faults() if span.kind == "Crash" for host in span.hosts}
        hosts = self.environment.world.hosts
        return [name for name in hosts if name in crashed and not hosts[name].machine.up]

    def _parse_checked_plan(self, text: str) -> FaultPlan:
        plan = FaultPlan((parse_fault(text),))
        try:
            world = self.environment.world
            plan.check((*self.scenario.hosts, *world.roles, *world.zones))
            plan = plan.of_hosts(world.zones)
            for fault in plan:
                SimTarget(world).check_fault(fault)
                SimTarget(world).check_roles(fault)
        except FaultError as problem:
            raise CannotPlay(str(problem)) from problem
        return plan

    def _inject_plan(self, plan: FaultPlan) -> None:
        if plan:
            injector = Injector(SimTarget(self.environment.world), plan)
            self.environment.injectors.append(injector)
            injector.start()

    # -- what there is to see ----------------------------------------------------------------

    @property
    def revision(self) -> int:
        """The latest revision of the store."""
        return self.environment.truth.revision

    def faults(self) -> list[FaultSpan]:
        """Return all faults so far, in the order of their beginnings."""
        clock = self.environment.clock
        spans = [
            span for injector in self.environment.injectors for span in fault_spans(injector, clock)
        ]
        return sorted(spans, key=lambda span: span.begin_s)

    def _injectors_by_hand(self) -> list[Injector]:
        return self.environment.injectors[bool(self.scenario.plan) :]

    def unplanned_faults(self) -> list[FiredFault]:
        """Return the faults by hand; also the scenario's, if a ``heal`` has cut its plan short."""
        injectors = self.environment.injectors if self.heals else self._injectors_by_hand()
        return [span for injector in injectors for span in injector.spans()]

    def outcome(self, *, explained: bool = False) -> Outcome:
        """Return the result so far in the form of a scenario's outcome, for the report.

        Args:
            explained: whether to explain failed calls and ended pods, which takes longer.
        """
        environment, digest = self.environment, self.messages
        counts: dict[str, Counts] = {}
        for injector in environment.injectors:
            for kind, count in injector.counts().items():
                before = counts.get(kind, Counts(0, 0, 0))
                counts[kind] = Counts(
                    before.armed + count.armed, before.fired + count.fired, before.felt + count.felt
                )
        steps, _ = steps_of(self.requests.writes)
        by_hand = [
            Performed(
                step_text(step), step.at_s, step.at_s, done=True, tries=1, summary=step.summary
            )
            for step in steps
        ]
        coverage = self._coverage() if explained else Coverage()
        timeline = attrs.evolve(
            environment.timeline,
            phases={**environment.timeline.phases, "end": self.now_s},
            host_spans=environment.host_spans.finish(),
            faults=self.faults(),
            steps=[*environment.timeline.steps, *by_hand],
            goals=list(self._goals.outcomes()),
            availability=list(
                availability_of(
                    environment.traffic,
                    self._load.finished,
                    environment.clock,
                    environment.records if explained else None,
                )
            ),
        )
        return Outcome(
            scenario=self.scenario,
            seed=self.seed,
            violations=tuple(environment.violations),
            goals=self._goals.outcomes(),
            digest=digest.hexdigest(),
            events=digest.events,
            virtual_s=environment.world.time,
            wall_s=0.0,
            faults=counts,
            probes={},
            replay="",
            timeline=timeline,
            pods=tuple(troubled(environment.records, _PODS_MAX)) if explained else (),
            real_images=environment.images.real,
            coverage=coverage,
            logs=environment.logs.sources,
        )

    def _coverage(self) -> Coverage:
        coverage = coverage_of(
            self.environment,
            [self._goals],
            random_faults=self.scenario.is_drawn,
            own_faults=self._injectors_by_hand(),
        )
        # Unlike a run, a session has no oracles and need not settle, so only goals can hold.
        return coverage.requiring(Evidence("goal-given", _NO_GOALS, bool(self.scenario.goals)))
