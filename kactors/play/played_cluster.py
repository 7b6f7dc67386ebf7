"""The simulated cluster behind ``kactors play``, which users operate with kubectl.

A `Scenario` describes a cluster, its workload, and optionally steps, faults and goals.
`PlayedCluster` starts it, and then advances virtual time only as far as its caller asks. The caller
(`kactors.play.world_process`) sets the speed, and connects the cluster to real clients.

Everything that comes from outside is an `Input`: the bytes of a client, a fault that the user
injects, or the order to heal all faults. `PlayedCluster.take` applies an input and returns it with
its virtual time, and the caller keeps these. The simulation is deterministic, so
`PlayedCluster.replay` reaches the same state from the same seed, key of the tokens and inputs, at
any speed. That is how a session goes back in time. The *digest*, a hash of all messages so far,
shows that it has.

There are two clocks. Names that end in ``_ns`` count from the start of the simulation. Names that
end in ``_s`` count from the moment when the cluster was ready, and are what users see.

The `RunEnvironment` is the same as in ``kactors run``. It holds the simulated hosts (``world``),
the objects in etcd (``truth``), the administrator who takes the scenario's steps (``admin``), an
`Injector` for each plan of faults, and the violations so far.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from types import TracebackType
from typing import Any, Final, Self

import attrs

from kactors.api.redaction import Redactor
from kactors.apiserver.authentication.tokens import TokenAuthority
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
from kactors.play.seeded_tokens import with_seeded_tokens
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.probes import probing
from kactors.scenario.clients import ApiLoad
from kactors.scenario.runner.availability import availability_of
from kactors.scenario.runner.client_runner import ClientRunner
from kactors.scenario.runner.coverage import coverage_of
from kactors.scenario.runner.goal_checker import GoalChecker
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options, prepare
from kactors.scenario.runner.run_environment import RunEnvironment, beginning_of
from kactors.scenario.runner.timeline import FaultSpan, fault_spans
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.administrator import Performed
from kactors.scenario.script.steps import step_text
from kactors.scenario.why.pods import troubled
from kactors.wire import decode
from kactors.wire.errors import WireError

#: The number of messages that are kept, the number that one query returns, and the length to which
#: the text of each is cut.
_MESSAGES_MAX: Final = 5_000
_ROWS_MAX: Final = 100
_TEXT_MAX: Final = 160
#: The virtual time between two checks of the goals.
_CHECK_INTERVAL_NS: Final = NANOSECONDS
_FOREVER_NS: Final = 1 << 62
#: The report explains the trouble of at most this many pods.
_PODS_MAX: Final = 50
_NO_GOALS: Final = (
    "the session had no goals (to check some, open a scenario that has them). For example, "
    "`kactors play zone-loss` has goals. If you were only exploring, no action is needed"
)


class MessagesSeen(Digest):
    """A digest that also keeps the latest messages, so that the web page can show them.

    The simulation passes every delivered message to its digest. A `Name` is the address of a
    sender or a receiver, and begins with the host.
    """

    __slots__ = ("latest",)

    def __init__(self) -> None:
        super().__init__()
        self.latest: deque[tuple[int, Name, Name, bytes]] = deque(maxlen=_MESSAGES_MAX)

    def add(
        self, time_ns: int, sequence: int, source: Name, target: Name, payload: bytes, **form: bool
    ) -> None:
        """Add a message to the digest, and keep it; ``form`` has the options of `Digest.add`."""
        Digest.add(self, time_ns, sequence, source, target, payload, **form)
        self.latest.append((time_ns, source, target, payload))

    def between(self, redactor: Redactor, host: str = "", other: str = "") -> list[dict[str, Any]]:
        """Return the latest messages of a host, or between two, the newest first."""
        rows = []
        for time_ns, source, target, payload in reversed(self.latest):
            hosts = {source[0], target[0]}
            crosses_network = len(hosts) > 1
            if crosses_network and (not host or host in hosts) and (not other or other in hosts):
                rows.append(
                    {
                        "at_ns": time_ns,
                        "source": "/".join(source),
                        "target": "/".join(target),
                        "text": _describe_payload(payload, redactor),
                    }
                )
                if len(rows) >= _ROWS_MAX:
                    break
        return rows


def _describe_payload(payload: bytes, redactor: Redactor) -> str:
    """Return the beginning of a message as text, with the values of Secrets masked."""
    try:
        return redactor.mask(repr(decode(payload)))[:_TEXT_MAX]
    except WireError, ValueError, TypeError:
        return f"{len(payload)} bytes"


def _ignore(_number: int, _data: bytes | None) -> None:
    """Discard data, because no client is connected."""


class PlayedCluster:
    """The simulated cluster of a scenario; a context manager, within which `come_up` starts it.

    Args:
        scenario: the scenario, whose steps and faults are executed.
        seed: the seed of all random choices.
        emit: called with the number of a connection and data for its client; None ends it.
        each_second: called after each virtual second of the start; returns whether to abort.
        authority: signs the cluster's tokens. The default follows from the seed, and so must not
            stand behind a real port.

    Attributes:
        environment: the cluster and its observers.
        requests: the API requests of external clients.
        messages: the latest messages between simulated components.
        incident: the training incident that the user has to repair, with its start time, if any.
        heals: the time of each ``heal`` input, and the crashed hosts that it has restarted.
        ended: the reason why the simulation cannot continue, which is an exception in one of its
            components; otherwise empty.
    """

    def __init__(
        self,
        scenario: Scenario,
        seed: int = 0,
        emit: Emit = _ignore,
        each_second: Callable[[RunEnvironment], bool] | None = None,
        authority: TokenAuthority | None = None,
    ) -> None:
        self.scenario = scenario = scenario.drawn(seed)  # this chooses its random faults
        self.seed = seed
        self.messages = MessagesSeen()
        # Users break the cluster on purpose. So there are no oracles (the built-in checks of
        # invariants), and a missed goal does not end the run.
        options = Options(
            oracles=(),
            keep_going=True,
            each_second=each_second,
            digest=self.messages,
            authority=authority,
        )
        self.environment = prepare(scenario, seed, options)
        self.cluster = self.environment.cluster
        self.ended = ""
        self.heals: list[tuple[float, list[str]]] = []
        self.incident: tuple[Incident, float] | None = None
        saved_body = partial(
            with_seeded_tokens,
            secret=self.cluster.blueprint.authority,
            seeded=TokenAuthority.from_seed(beginning_of(seed)),
        )
        self.requests = RequestsDone(self.environment.clock, self.environment.truth, saved_body)
        self._kernel = self.environment.world.simulation.kernel
        # After going back in time, clients may hold resource versions from the abandoned future.
        # The HTTP servers that `serve` starts answer those with 410, so that clients list again.
        self._abandoned_revisions = Futures(self.cluster)
        serve(self.cluster, self._abandoned_revisions)
        self._outside = Outside(self.cluster, emit, self.requests.add)  # real clients' connections
        self._clients = ClientRunner(self.environment)  # the scenario's simulated clients
        self._next_check_ns = _FOREVER_NS  # until the cluster has come up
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
        """Nanoseconds since the simulation began."""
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
        # Several seeds share one start of the cluster. From here on, this run's own seed applies.
        environment.part(scenario, self.seed)
        environment.timeline.phases["chaos"] = 0.0  # the report's name for the time with faults
        environment.start_calls()
        self._load = ApiLoad(
            self.cluster, scenario.api_clients, self.seed, environment.scene.operations
        )
        self._load.start()
        self._clients.start()
        environment.start_load()
        self._inject_plan(scenario.plan)
        environment.admin.start(scenario.script)
        self._next_check_ns = self.now_ns + _CHECK_INTERVAL_NS

    @contextmanager
    def _running(self) -> Iterator[None]:
        """Record the exceptions of components as violations, and capture their logs."""
        environment = self.environment
        with (
            environment.bugs_found(),
            probing(environment.world.probes),
            environment.logs.capturing(),
        ):
            yield

    def run_to(self, to_ns: int) -> None:
        """Run up to an instant, and check the goals each second; stop if the simulation ends."""
        environment = self.environment
        while not self.ended and self.now_ns < to_ns:
            known_violations = len(environment.violations)
            next_ns = min(to_ns, self._next_check_ns)
            with self._running():
                self._kernel.run(next_ns)
                if self._kernel.now_ns < next_ns:
                    self._kernel.now_ns = next_ns  # no event is due until then
                if next_ns == self._next_check_ns:
                    self._next_check_ns += _CHECK_INTERVAL_NS
                    view = environment.look()
                    self._goals.look(view)
                    self._clients.look(view)
            new_violations = environment.violations[known_violations:]
            bugs = [violation for violation in new_violations if violation.by == "bug"]
            if bugs:
                self.ended = bugs[0].text

    def run_until(self, condition: Callable[[], bool], to_ns: int) -> bool:
        """Run until a condition holds; return whether it does."""
        while not self.ended and not condition() and self.now_ns < to_ns:
            next_ns = min(to_ns, self._next_check_ns)
            with self._running():
                # Stop just before the next check of the goals, which only `run_to` makes.
                self._kernel.run(next_ns - 1, condition)
                # Finish this instant. A replay applies an input after all events of its instant.
                self._kernel.run(self.now_ns)
            if not condition():
                self.run_to(next_ns)
        return condition()

    def waits(self) -> bool:
        """Return whether an external client waits for a response, other than that of a watch."""
        return self._outside.waits(self.now_ns)

    @property
    def connections(self) -> int:
        """The number of connected clients."""
        return len(self._outside)

    # -- inputs --------------------------------------------------------------------------

    def take(self, kind: Kind, connection: int = 0, data: bytes = b"", text: str = "") -> Input:
        """Apply an external input now; return it, so that the caller can keep it for `replay`.

        Args:
            kind: see `_apply_input`.
            connection: the number of a client's connection.
            data: the bytes that the client has sent.
            text: a fault as Python source, or the name of an incident.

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
                # Time was set back to here. This input has no connection, and uses that field for
                # the last revision that clients may have seen.
                self._outside.end_all()
                self._abandoned_revisions.abandon(
                    self.environment.truth.revision, recorded.connection
                )

    def _crashed_hosts(self) -> list[str]:
        """Return the hosts that a fault has crashed, and that are still down."""
        crashed = {host for span in self.faults() if span.kind == "Crash" for host in span.hosts}
        hosts = self.environment.world.hosts
        return [name for name in hosts if name in crashed and not hosts[name].machine.up]

    def _parse_checked_plan(self, text: str) -> FaultPlan:
        """Return a plan with one fault, after checking that it is possible in this cluster."""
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
        """Return the injectors of the faults that the user has injected."""
        # If the scenario has faults, `come_up` has added their injector first.
        first = 1 if self.scenario.plan else 0
        return self.environment.injectors[first:]

    def unplanned_faults(self) -> list[FiredFault]:
        """Return the faults that the scenario's plan does not describe as they have happened.

        These are the user's, and also those of the plan if a ``heal`` has cut it short.
        """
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
        # The report shows the user's writes as if they had been steps of the scenario.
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
        """Return what the session has tested, which decides whether it can count as a pass."""
        coverage = coverage_of(
            self.environment,
            [self._goals],
            random_faults=self.scenario.is_drawn,
            own_faults=self._injectors_by_hand(),
        )
        # A session has no oracles and need not settle. Without goals, it has checked nothing.
        return coverage.requiring(Evidence("goal-given", _NO_GOALS, bool(self.scenario.goals)))
