"""The environment of a run: the cluster with its workload, oracles and records.

Theory of operation
===================

A run has two parts. First a cluster starts, until it has settled with its workload. This part
depends on `beginning_of` the seed, which is equal for ten neighbouring seeds. From scenario time 0
on, everything depends on the seed itself. So a hunt starts a cluster once for up to ten runs, each
of which continues in a copy, with the same result as a run from the beginning.

The world advances by one second at a time, after which all observers check it. The cost of these
checks does not grow with the cluster, because `GroundTruth` follows the stored objects change by
change.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from time import perf_counter  # noqa: TID251 - how long a run takes, which nothing in it sees
from typing import Any, Final, Self

import attrs

from kactors.actors import Actor
from kactors.api.codec import paranoid
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.requests import ApiRequest
from kactors.api.volume_binding import default_storage_class as default_class_of
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.builtin_manifests import DEFAULT_STORAGE_CLASS, default_storage_class
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.traffic import JointTraffic, Traffic
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.evidence.digest import Digest
from kactors.evidence.notice import Notice, as_warning, without_details
from kactors.faults.fault import FaultTarget
from kactors.faults.injector import Injector
from kactors.faults.worlds import SimTarget
from kactors.interpreter.garbage import rare_collections
from kactors.runtime.probes import Probes
from kactors.scenario.application_clients import History
from kactors.scenario.client_noise import NoisyClient
from kactors.scenario.errors import GoalRaised, InvalidScenario, NoSuchPod
from kactors.scenario.load.usage import UsageSampler, sample_load
from kactors.scenario.oracle import Finding, Oracle, Scene
from kactors.scenario.runner.component_failures import ProcessRestarter, bug_of
from kactors.scenario.runner.convergence import Awaited, core_of, unready, unsettled
from kactors.scenario.runner.ground_truth import Change, GroundTruth
from kactors.scenario.runner.images import RunImages
from kactors.scenario.runner.known_objects import KnownObjects
from kactors.scenario.runner.logs import Logs
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.programs import Programs
from kactors.scenario.runner.timeline import HostSpans, Sampler, Timeline
from kactors.scenario.runner.view import ScenarioClock, View
from kactors.scenario.runner.violation_details import liveness_violation, with_details
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.administrator import Administrator
from kactors.scenario.script.helm import HelmFailed
from kactors.scenario.script.steps import Apply
from kactors.scenario.why.connections import FailedConnections
from kactors.scenario.why.explanation import Explanation
from kactors.scenario.why.fault_periods import FaultPeriod
from kactors.scenario.why.pods import PodFate, concerns, explain, explanation_of
from kactors.scenario.why.records import Records
from kactors.scenario.zones import can_grow
from kactors.search.signatures import refined
lazy from kactors.cluster.cloud import PERIOD_SECONDS
lazy from kactors.scenario.load.clients import LoadRunner
lazy from kactors.scenario.load.log import LoadLog
lazy from kactors.scenario.oracles.busy_loops import BusyLoops

#: The number of neighbouring seeds that share the start of their cluster.
SHARED: Final = 10
#: Time for which a cluster must stay settled before time 0.
_UP_HELD_S: Final = 2
#: The checks that cannot judge all that comes after their first violation.
_END_AT_A_VIOLATION: Final = ("linearizability", "end state")
_NOT_SETTLED: Final = (
    "the checks that need a settled cluster were not made: fix the accepted failure to get them"
)


def beginning_of(seed: int) -> int:
    """Return the seed for the start of the cluster, which neighbouring seeds share."""
    return seed // SHARED


class RunEnvironment:
    """A cluster with its workload, oracles and records; a context manager.

    `simulated` makes one with a new simulated cluster.

    Args:
        scenario: the scenario, of which topology, workload, controllers and programs are used.
        seed: the seed of the run, or of one with the same beginning.
        cluster: a simulated cluster that has not started, or a live one with the same interface.
        truth: follows the cluster's stored objects.
        oracles: the oracles that check the run.
        paranoid: whether to decode every object separately for each receiver.
        keep_going: whether to continue after violations; each signature is reported once.
        acceptance: the violations after which it continues in any case.
        each_second: called after each second; returns whether to abort the run.

    Attributes:
        violations: the violations so far.
        timeline: the recorded history so far.
        traffic: calls to Services, by the Service's name.
        load: the results of the requests of each load, by its name.
        records: the records that explain the ends of pods.
        redactor: masks the data of Secrets and the values of variables in text for reports.
        images: which images were given, and which of them pods have used.
        known: the names of all objects so far.
        busy_loops: the oracle for the programs that must pause; None if there are none.
        logs: the lines that containers and programs have printed.
        histories: the histories of each function of `Clients`, by its name.
        connections: the failed connections of programs.
        injectors: the injectors of the started fault plans.
        is_up: the cluster has come up with its workload.
        interrupted: the run was ended by ``each_second``.
        keeps_samples: whether the timeline gets a sample each second, which only reports need.
        begun_s, wall_s: the virtual and the real duration of the start.
    """

    def __init__(
        self,
        scenario: Scenario,
        seed: int,
        cluster: SimulatedCluster,
        truth: GroundTruth,
        oracles: Sequence[Callable[[Scene], Oracle]],
        *,
        paranoid: bool = False,
        keep_going: bool = False,
        acceptance: Acceptance = NOTHING_ACCEPTED,
        each_second: Callable[["RunEnvironment"], bool] | None = None,
    ) -> None:
        self.keep_going, self._paranoid, self._each_second = keep_going, paranoid, each_second
        self._restarter: ProcessRestarter | None = None  # a live cluster has its own supervisor
        self.scenario, self.seed, self.beginning = scenario, seed, beginning_of(seed)
        self.cluster, self.world, self.truth = cluster, cluster.world, truth
        self.acceptance = acceptance
        self.interrupted = False
        self.programs = Programs(cluster, truth, scenario.programs)
        self._open = ExitStack()
        self._workload_applied = False
        self.traffic: dict[str, Traffic] = {}
        self.clock = ScenarioClock(cluster, self.truth)
        self.injectors: list[Injector] = []
        self.violations: list[Violation] = []
        self.findings: list[Finding] = []
        self.scene = Scene(cluster, self.truth, self._record_finding, scenario.hosts)
        self.oracles: list[Oracle] = []
        for oracle in oracles:
            self.watch(oracle)
        self.timeline = Timeline(
            hosts=scenario.hosts,
            zones={name: self.world.hosts[name].machine.zone for name in scenario.hosts},
        )
        self._sampler = Sampler()
        self.keeps_samples = True
        self.load: dict[str, LoadLog] = {}
        masters, hardware = scenario.topology.master_names, self.world.hardware
        self._usage = UsageSampler({name: hardware[name] for name in masters if name in hardware})
        self.host_spans = HostSpans(self.world, self.clock, scenario.hosts)
        self._outside_core: set[str] = set()
        if can_grow(scenario.topology):
            truth.on_change.append(self._follow_nodes)
        self.records = self._make_records()
        self.redactor = self.records.redactor
        self.redactor.add([program.pod for program in scenario.programs])
        self.redactor.add([*scenario.setup, *scenario.workload])
        self.known = KnownObjects()
        truth.on_change.append(self.known.add)
        self.images = RunImages(scenario, cluster, self.known)
        self.logs = Logs(lambda: self.scene.now_ns, self.redactor)
        self.busy_loops: BusyLoops | None = None
        self.histories: dict[str, list[History]] = {}
        self.connections = FailedConnections(self.world.network.tcp, self.records)
        self.admin = Administrator(cluster, self.clock, self.timeline.steps.append, self.redactor)
        self.admin.on_request = self._note_request_of_step
        self.admin.label_of = self._label_of
        self.is_up = False
        self.begun_s = self.wall_s = 0.0

    @classmethod
    def simulated(
        cls,
        scenario: Scenario,
        seed: int,
        oracles: Sequence[Callable[[Scene], Oracle]],
        *,
        trace: bool = False,
        digest: Digest | None = None,
        authority: TokenAuthority | None = None,
        takes_images: bool = False,
        **options: Any,
    ) -> Self:
        """Return the environment of a run in virtual time.

        Args:
            trace: whether to record a structured trace.
            digest: records every delivery.
            authority: signs the bearer tokens, instead of a key that follows from the seed.
            takes_images: whether images can be added to the cluster later.
            options: the remaining arguments of the class.
        """
        # Neighbouring seeds come up alike, so that a hunt can share one start among them (ADR 8).
        beginning = beginning_of(seed)
        cluster = SimulatedCluster(
            scenario.topology,
            beginning,
            controllers=scenario.controllers,
            plugins=scenario.plugins,
            images=scenario.images if scenario.images or takes_images else None,
            authority=authority,
            timing=scenario.timing or "ideal",
            trace=trace,
            digest=digest,
            probes=Probes(beginning, buggify=False),
        )
        cluster.world.simulation.unhandled.silence()
        with ExitStack() as on_error:  # such as a refused program: nobody else would close it
            on_error.push(cluster)
            environment = cls(scenario, seed, cluster, GroundTruth(cluster), oracles, **options)
            on_error.pop_all()
        environment._restarter = ProcessRestarter(cluster.world)
        environment.logs.follow(cluster, environment.truth)
        if hosts := [program.name for program in scenario.programs if program.must_pause]:
            loops = BusyLoops(environment.scene, hosts, environment.programs, environment.logs)
            environment.busy_loops = loops
            environment.oracles.insert(0, loops)
        cluster.blueprint.on_event.append(environment.records.emitted)
        cluster.observer.on_request.append(environment.records.requested)
        cluster.observer.on_kill.append(environment.records.killed)
        environment.records.pod_faults = cluster.world.network.tcp.pod_links.met
        return environment

    def _make_records(self) -> Records:
        kernel = self.world.simulation.kernel
        masters = self.scenario.topology.master_names
        records = Records(self.clock, lambda: kernel.now_ns, masters)
        records.places = self.scenario.places
        records.manifests = (*self.scenario.workload, *self.scenario.setup)
        records.faults = self._fault_periods
        records.host_spans = self.host_spans.finish
        records.overloads = lambda: self._usage.overloads(self.view())
        self.cluster.observer.on_made.append(self._connect_noisy_client)
        self.truth.on_change.append(records.changed)
        self.cluster.observer.on_made.append(records.made)
        return records

    def _label_of(self, step: object) -> str:
        return self.scenario.places.label(step)

    def _note_request_of_step(self, step: object, request: ApiRequest) -> None:
        if self.is_up:  # earlier ones only apply the workload
            self.records.requested(step, request)

    def _connect_noisy_client(self, host: str, actor: Actor) -> None:
        """Give a new `NoisyClient` the scenario's clock, and end the run if it is forbidden."""
        del host
        if isinstance(actor, NoisyClient):
            actor.scenario_time = lambda: self.clock.now_s if self.is_up else None
            actor.on_forbidden = lambda text: self._refuse(InvalidScenario(text))

    def _refuse(self, problem: InvalidScenario) -> None:
        """Record the first reason for which the scenario is invalid."""
        self.admin.refused = self.admin.refused or problem

    def start_calls(self) -> None:
        """Start the calls of Services; call this at time 0. Raises: `InvalidScenario`."""
        for calls in self.scenario.calls:
            service = self.truth.get("services", *calls.service_key)
            # Live clients call the cluster IP, and their hosts are only labels.
            if isinstance(self.cluster, SimulatedCluster):
                self._check_callers(calls.hosts)
                calls.check_reachable(service, has_cloud=self.cluster.cloud is not None)
            target = calls.fitted_to(service).target
            traffic = self.cluster.add_traffic(target, calls.hosts or None)
            earlier = self.traffic.get(calls.service)
            self.traffic[calls.service] = JointTraffic(earlier, traffic) if earlier else traffic

    def _check_callers(self, hosts: Sequence[str]) -> None:
        added = set(self.timeline.hosts).difference(self.scenario.hosts)  # by the autoscaler
        callers = {*self.scenario.topology.node_names, *added, ADMIN_HOST}
        if host := next((host for host in hosts if host not in callers), ""):
            text = f"calls cannot come from {host!r}: give worker nodes, zones or {ADMIN_HOST!r}"
            raise InvalidScenario(text, literal=host)

    def start_load(self) -> None:
        """Start the scenario's load; call this at time 0."""
        for load in self.scenario.load:
            runner = LoadRunner(load, self.view, self.seed, self._refuse)
            self.load[load.name] = runner.log
            runner.start()

    def _follow_nodes(self, change: Change) -> None:
        """Follow the nodes that the autoscaler adds and removes, in the core and in reports."""
        name, timeline, scene = change.name, self.timeline, self.scene
        if change.resource != "nodes" or name not in self.world.hosts:
            return
        if name not in timeline.zones:
            timeline.hosts = (*timeline.hosts, name)
            timeline.zones = {**timeline.zones, name: self.world.hosts[name].machine.zone}
            self.host_spans.follow(name)
        if change.after is None:
            # A Node whose machine still exists has to come back.
            cloud = getattr(self.cluster, "cloud", None)
            if cloud and all(instance.name != name for instance in cloud.instances.values()):
                scene.core = tuple(host for host in scene.core if host != name)
        elif change.before is None and name not in (*scene.core, *self._outside_core):
            scene.core = (*scene.core, name)

    def _fault_periods(self) -> list[FaultPeriod]:
        seconds = self.clock.seconds
        return [
            FaultPeriod(
                span.fault,
                seconds(span.began_ns),
                None if span.ended_ns is None else seconds(span.ended_ns),
                span.planned,
                span.owner,
            )
            for injector in self.injectors
            for span in injector.spans()
        ]

    def __enter__(self) -> Self:
        self._open.enter_context(rare_collections())  # the kernel's own ends with every second
        if self._paranoid:
            self._open.enter_context(paranoid())
        self._open.enter_context(self.cluster)
        return self

    def __exit__(self, *exception: Any) -> None:
        self._open.__exit__(*exception)

    @property
    def workload(self) -> tuple[Object, ...]:
        """The scenario's workload, and the default StorageClass unless it has its own."""
        manifests = self.scenario.workload
        own = [obj for obj in manifests if obj.get("kind") == "StorageClass"]
        if default_class_of(own) or DEFAULT_STORAGE_CLASS in map(name_of, own):
            return manifests
        return (default_storage_class(DEFAULT_STORAGE_CLASS), *manifests)

    @property
    def limits_met(self) -> tuple[Notice, ...]:
        """The limits of the simulation and of the oracles that the run has met."""
        limits = map(as_warning, (*self.world.simulation.limits_met, *self.scene.limits_met))
        return tuple(limit.masked(self.redactor.mask) for limit in limits)

    def has_outdated_clients(self) -> bool:
        """Return whether an oracle waits for a client of the API, such as a proxy, to catch up."""
        return any(oracle.awaits_clients and oracle.waits() for oracle in self.oracles)

    def target(self) -> FaultTarget:
        """Return the world as the target of faults."""
        return SimTarget(self.world)

    def watch(self, oracle: Callable[[Scene], Oracle]) -> None:
        """Add an oracle; must be called before the cluster starts."""
        self.oracles.append(oracle(self.scene))

    def suits(self, scenario: Scenario, seed: int) -> bool:
        """Return whether the start of the cluster would be the same for another run."""
        current = self.scenario
        return (
            beginning_of(seed) == self.beginning
            and (scenario.topology, scenario.timing) == (current.topology, current.timing)
            and scenario.workload == current.workload
            and (scenario.setup, scenario.setup_s) == (current.setup, current.setup_s)
            and scenario.controllers == current.controllers
            and scenario.plugins == current.plugins
            and scenario.programs == current.programs
            and scenario.images == current.images
            and scenario.come_up_s == current.come_up_s
        )

    # -- coming up -------------------------------------------------------------------------

    def come_up(self) -> None:
        """Run until the workload has settled; report a violation if it does not in time."""
        began = perf_counter()
        self.timeline.phases["come up"] = self.clock.now_s
        with self.bugs_found():
            self._come_up()
        self.begun_s, self.wall_s = self.world.time, perf_counter() - began

    def apply_workload(self) -> None:
        """Begin to create the workload; `come_up` does that unless it has been done."""
        self._workload_applied = True
        self.admin.apply(self.workload, patience_s=self.scenario.come_up_s)

    def _come_up(self) -> None:
        """Apply the workload when all nodes are ready, so that pods are distributed."""
        scenario = self.scenario
        held, waiting, setup, begins_s = 0, list[Awaited](), scenario.setup, 0.0
        limit_s = scenario.come_up_s
        if setup:
            limit_s += scenario.setup_s
        for left_s in reversed(range(round(limit_s))):
            view = self.second()
            if scenario.topology.replaced:
                self.cluster.check_programs()
            if self.ends:
                return
            if not self._workload_applied:
                waiting = list(unready(view))
                if not waiting:
                    self.apply_workload()
                continue
            if self.admin.helm_failures and not self.admin.helm_patience_s:
                waiting = [Awaited("workload", str(HelmFailed(self.admin.helm_failures)))]
                break
            waiting = [] if self.admin.pending else list(unsettled(view, scenario.goals))
            waiting += [
                Awaited("workload", f"{step} fails: {problem}")
                for step, problem in self.admin.problems.items()
            ]
            waiting += [Awaited("programs", text) for text in self.programs.waiting]
            held = held + 1 if not waiting and not self.admin.pending else 0
            checks_s = self._health_check_s() if left_s else 0.0
            # The setup comes before time 0, so that runs which continue from one cluster do not
            # each repeat it. It never gives up, or time 0 would begin without it.
            if held >= _UP_HELD_S and setup:
                self.admin.start([Apply(setup, at_s=0.0, patience_s=limit_s)])
                held, setup, begins_s = 0, (), self.world.time + scenario.setup_s
            elif held >= _UP_HELD_S + checks_s and self.world.time >= begins_s:
                self._begin_scenario_time()
                return
        self.object_to_waiting("never came up", waiting)

    def _health_check_s(self) -> float:
        """Return the time that load balancers need to find the pods of a settled workload."""
        cloud = getattr(self.cluster, "cloud", None)  # which a live cluster lacks
        if cloud is None or not any(cloud.unhealthy.values()):
            return 0.0
        return PERIOD_SECONDS

    def begin_unsettled(self) -> bool:
        """Start scenario time although the workload has not come up; return whether that can be.

        It cannot if the cluster itself has not come up, has failed, or was interrupted.
        """
        has_failed = any(violation.by == "bug" for violation in self.violations)
        if self.interrupted or has_failed or not self._workload_applied:
            return False
        self.violations[:] = [attrs.evolve(violation, at_s=0.0) for violation in self.violations]
        self._begin_scenario_time()
        return True

    def _begin_scenario_time(self) -> None:
        """Start scenario time; earlier samples get negative times."""
        timeline, now_s = self.timeline, self.clock.now_s
        self.clock.begin()
        self.logs.begin_scenario_time()
        self.is_up = True
        timeline.steps.clear()
        timeline.phases["come up"] -= now_s
        timeline.samples = [
            attrs.evolve(sample, at_s=sample.at_s - now_s) for sample in timeline.samples
        ]

    def part(self, scenario: Scenario, seed: int) -> None:
        """Switch to a run's own seed, after the shared start of the cluster."""
        self.scenario, self.seed = scenario, seed
        self.records.places = scenario.places
        self._outside_core = set(scenario.hosts).difference(core_of(scenario, seed))
        self.scene.core = tuple(host for host in self.scene.core if host not in self._outside_core)
        self.world.reseed(seed)

    # -- each second -----------------------------------------------------------------------

    def second(self, healed: Sequence[str] | None = None) -> View:
        """Run the cluster for a second; return its state.

        Args:
            healed: the failed hosts to restart; all by default.
        """
        self.run_for(1.0)
        return self.look(healed)

    def run_for(self, seconds: float) -> None:
        """Run the cluster and record what its programs print, without checking anything."""
        guard = self.busy_loops.guarding() if self.busy_loops else nullcontext()
        with guard, self.logs.capturing():
            self.world.run_for(seconds)

    def look(self, healed: Sequence[str] | None = None) -> View:
        """Run the oracles and the sampler; for the arguments see `second`."""
        if self.admin.refused is not None:
            raise self.admin.refused
        if self._restarter is not None:
            self._restarter.look(healed)
        self.logs.read_simulated()
        for oracle in self.oracles:
            oracle.look()
        view = self.view()
        if self.programs:
            self._look_after_programs(view)
        masters = self._usage.sample(view)
        if self.keeps_samples:
            load = {name: sample_load(log) for name, log in self.load.items()}
            sample = self._sampler.sample(view)
            self.timeline.samples.append(attrs.evolve(sample, masters=masters, load=load))
        self.timeline.overloads = self._usage.overloads(view)
        if self._each_second is not None and self._each_second(self):
            self.interrupted = True
        return view

    def _look_after_programs(self, view: View) -> None:
        self.programs.look(self.clock.now_s if self.is_up else None)
        disturbed = any(injector.active() for injector in self.injectors)
        calm = self._workload_applied and not (
            self.admin.pending or disturbed or any(unready(view))
        )
        panics = (
            (refined(signature, without_details(self.redactor.mask(text))), text)
            for signature, text in self.programs.panics()
        )
        for signature, text in (*panics, *self.programs.failures(self.world.time, calm=calm)):
            self._record_finding(Finding("program", signature, text, self.scene.now_ns))

    def view(self) -> View:
        """Return the view of the cluster as it is now."""
        return View(
            self.cluster,
            self.truth,
            self.clock,
            self.scene.core,
            self.traffic,
            self.scene.operations,
            self.scenario.api_clients.count,
            records=self.records,
            load=self.load,
            known=self.known,
            logs=self.logs,
            histories=self.histories,
        )

    @property
    def progress(self) -> str:
        """The progress of the run as text."""
        if not self.is_up:
            return "starting the cluster"
        phase, end_s = "chaos" if self.scenario.plan else "running", self.scenario.chaos_s
        if "converge" in self.timeline.phases:
            phase, end_s = "converging", end_s + self.scenario.converge_s
        return f"{phase}, {self.clock.now_s:.0f} of {end_s:.0f} virtual s"

    # -- objections ------------------------------------------------------------------------

    @property
    def ends(self) -> bool:
        """True if the run must end now, after a violation or an interruption."""
        return self.interrupted or (not self.keep_going and bool(self.new_violations))

    @property
    def new_violations(self) -> list[Violation]:
        """The violations that are not accepted."""
        return [violation for violation in self.violations if not self.accepts(violation)]

    def accepts(self, violation: Violation) -> bool:
        """Return whether a violation is accepted as known."""
        return self.acceptance.accepts(violation.finding_in(self.scenario.name))

    def _record_finding(self, finding: Finding) -> None:
        signature = f"{finding.oracle}: {finding.signature}"
        if not self.ends and any(known.signature == signature for known in self.violations):
            return
        self.findings.append(attrs.evolve(finding, text=self.redactor.mask(finding.text)))
        at_s = self.clock.seconds(finding.at_ns)
        self.object_to(Violation(finding.oracle, signature, finding.text, at_s))

    def explain(self, pod: str) -> list[PodFate]:
        """Return the fates of all pods with a name, or of a workload; also if there is none."""
        try:
            fates = explain(self.records, pod)
        except NoSuchPod as problem:
            return [PodFate(pod, str(problem), known=False)]
        # Pods with one name share their failed connections: the last fate lists them.
        last = {fate.pod: index for index, fate in enumerate(fates)}
        for name, index in last.items():
            namespace, _, pod_name = name.rpartition("/")
            logs = self.logs.tails_of_pod(namespace or "default", pod_name)
            calls = tuple(self.connections.of_pod(name))
            fates[index] = attrs.evolve(fates[index], calls=calls, logs=logs)
        return fates

    def explanation_for(self, pod: str) -> Explanation:
        """Return the explanation of the violations that concern some pods, or else their own."""
        explanations = (violation.explanation for violation in self.violations)
        own = Explanation.merged(one for one in explanations if concerns(self.records, one, pod))
        return own or explanation_of(self.explain(pod)).masked(self.redactor.mask)

    def object_to(self, violation: Violation) -> None:
        """Record a violation with its logs; unless it has an explanation, with that of its pods."""
        self.violations.append(with_details(violation, self.records, self.logs))
        if violation.by in _END_AT_A_VIOLATION and self.accepts(self.violations[-1]):
            doubt = (
                f"the check of {violation.by} may miss other violations behind an accepted one: "
                "fix that one to get the full check"
            )
            warning = Notice("check-incomplete", doubt, case="accepted", check=violation.by)
            self.scene.limits_met.append(warning)

    def object_to_waiting(self, failure: str, waiting: Sequence[Awaited]) -> None:
        """Record a violation for conditions that were not satisfied in time."""
        phase = "end" if self.is_up else "start"
        self.object_to(
            liveness_violation(failure, waiting, self.records, phase=phase, now_s=self.clock.now_s)
        )
        if not self.accepts(self.violations[-1]):  # whose id has its Secrets masked
            return
        warning = Notice("check-incomplete", _NOT_SETTLED, case="accepted", check="settled-cluster")
        self.scene.limits_met.append(warning)
        if not waiting:
            return
        first = waiting[0]
        others = [
            one for one in waiting if (one.what, one.workload) != (first.what, first.workload)
        ]
        if others:  # which the accepted one must not hide
            self.object_to_waiting(failure, others)

    @contextmanager
    def bugs_found(self) -> Generator[None]:
        """Record an exception that escapes from a component as a violation."""
        try:
            yield
        except GoalRaised:
            raise
        except Exception as problem:
            bug = bug_of(problem)
            if bug is None:
                raise
            text = bug.text.masked(self.redactor.mask)
            self.violations.append(Violation("bug", bug.signature, text, self.clock.now_s))
