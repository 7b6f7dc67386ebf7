"""Runs a scenario once, in virtual time, and returns its outcome.

A scenario describes a cluster, its workload, the faults to inject, a *script* of an administrator's
steps, and the user's assertions, which are called *goals*. *Oracles* are the built-in checks of
Kubernetes' invariants. A failed goal or oracle is a *violation*. The `RunEnvironment` holds the
simulated cluster, the oracles and the records; this module takes it through three phases:

1. *Start*: the cluster boots, until it has *settled*: its nodes and workloads are ready, and its
   controllers have nothing left to do. Scenario time 0 is the end of this phase.
2. *Chaos*: until ``chaos_s``, the faults are injected, and the script and the clients run.
3. *Convergence*: the faults end on the *core*, which is the set of hosts that have to recover (by
   default, all). The cluster must then settle within ``converge_s`` and stay settled for ten
   seconds, with every goal met. This is Anvil's "eventually stable reconciliation".

`run` does all of this. A search of many seeds calls the parts itself, because neighbouring seeds
share their first phase: it calls `prepare` and `RunEnvironment.come_up` once, and then `resume` in
a forked process for each seed. `Course` carries out the second and third phases.

`without_faults` makes the reference runs with which ``Options.reference`` compares the final state.
`is_alike_until` tells whether a fork of a running scenario can go on as a variant of it, which
saves shrinking from running each variant from the start.
"""

from collections.abc import Callable, Sequence
from functools import partial
from time import perf_counter  # noqa: TID251 - how long a run takes, which nothing in it sees
from typing import Final

import attrs

from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.cluster.custom_controllers import controller_hosts
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.evidence.digest import Digest
from kactors.evidence.notice import Notice
from kactors.evidence.trace import Recorder
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults.fault import Fault
from kactors.faults.injector import Injector
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At, For
from kactors.interpreter import classes
from kactors.scenario.clients import ApiLoad
from kactors.scenario.detail import at_needed_detail
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.oracles import ORACLES
from kactors.scenario.oracles.end_state import EndRecorder, References, SameEnd
from kactors.scenario.runner.availability import availability_of
from kactors.scenario.runner.client_runner import ClientRunner
from kactors.scenario.runner.convergence import Awaited, unsettled
from kactors.scenario.runner.coverage import coverage_of, hint_for_step
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.runner.goal_checker import GoalChecker
from kactors.scenario.runner.outcome import Outcome, Violation
from kactors.scenario.runner.run_environment import SHARED, RunEnvironment
from kactors.scenario.runner.timeline import fault_spans
from kactors.scenario.scenario import Scenario
from kactors.scenario.token import token_for
from kactors.scenario.why.explanation import Explanation
from kactors.scenario.why.nodes import lasting_pressure
from kactors.scenario.why.pods import explain_step, troubled
from kactors.transport.latency import Uniform
lazy from kactors.faults.network import Delay
lazy from kactors.forks.forked_process import Death, in_copy

__all__ = [
    "Course",
    "Options",
    "failed_steps",
    "is_alike_until",
    "prepare",
    "resume",
    "run",
    "without_faults",
]

#: The fields of a scenario that take effect at time 0, so that a run cannot change them later.
_FIXED_FIELDS: Final = ("script", "calls", "clients", "api_clients", "load", "budget", "core")
#: The seconds for which a cluster must stay settled at the end.
_HELD_S: Final = 10
#: An oracle that needs more time can extend the last phase up to this multiple of ``converge_s``.
_OVERTIME: Final = 3
#: The seconds after the end of the faults in which every informer catches up. It may need 45 s to
#: give up a dead connection, and then backs off twice for up to 60 s.
_CATCH_UP_S: Final = 180
#: The maximum number of troubled pods that an outcome explains.
_PODS_MAX: Final = 50
#: The third reference run delays the messages of the user's code by these seconds.
_REFERENCE_LATENCY: Final = Uniform(0.02, 0.1)
#: It also postpones the steps of the script by these seconds.
_REFERENCE_POSTPONEMENT_S: Final = 3.0


@classes.frozen(kw_only=True)
class Options:
    """The options of a run, which do not influence the simulation.

    Attributes:
        paranoid: decode every API object separately for each receiver, instead of sharing it. This
            is slower, and must give the same digest.
        trace: keep a structured trace of the run.
        digest: the hash to which every delivered message is added. Equal digests mean equal runs.
        authority: signs the bearer tokens, instead of a key that follows from the seed. The run
            takes the same course, but its digest differs, because messages contain tokens.
        oracles: the constructors of the oracles that check the run; all by default.
        reference: compare the final state with that of the same run without faults. This takes one
            further run, or up to three if the states differ.
        keep_going: go on after the first violation, to see whether and when the cluster recovers.
            The digest is then that of the longer run.
        acceptance: the violations that the user has accepted as known. They never end a run.
        each_second: called after each second of virtual time; returns True to end the run there.
        why: the names of pods for which the outcome explains what became of them.
    """

    paranoid: bool = False
    trace: bool = False
    digest: Digest | None = None
    authority: TokenAuthority | None = None
    oracles: Sequence[Callable[[Scene], Oracle]] = ORACLES
    reference: bool = False
    keep_going: bool = False
    acceptance: Acceptance = NOTHING_ACCEPTED
    each_second: Callable[[RunEnvironment], bool] | None = None
    why: Sequence[str] = ()


def run(
    scenario: Scenario, seed: int = 0, options: Options | None = None
) -> tuple[Outcome, Recorder | None]:
    """Run a scenario; return its outcome, and the trace if it was requested.

    Raises:
        InvalidTopology, InvalidScenario: the scenario is invalid.
        GoalRaised: a goal's predicate raised.
    """
    # `drawn` makes the random choices of a scenario, such as its faults, for this seed. If an
    # oracle needs more than the fast level of detail simulates, the run uses the exact level.
    scenario = at_needed_detail(scenario.drawn(seed), options.oracles if options else ())
    with prepare(scenario, seed, options) as environment:
        environment.come_up()
        outcome = resume(environment, scenario, seed)
        if options is not None and options.why:
            pod_fates = []
            for name in options.why:
                pod_fates += environment.explain(name)
            explanation = Explanation.merged(map(environment.explanation_for, options.why))
            outcome = attrs.evolve(outcome, explanations=tuple(pod_fates), explanation=explanation)
        return outcome, environment.world.recorder


def prepare(scenario: Scenario, seed: int, options: Options | None = None) -> RunEnvironment:
    """Return the environment of a run, before the start of its cluster.

    Args:
        scenario: the result of `Scenario.drawn`.
        seed: the seed of the run.
        options: the options of the run.
    """
    options = options or Options()
    environment = RunEnvironment.simulated(
        scenario,
        seed,
        options.oracles,
        paranoid=options.paranoid,
        trace=options.trace,
        digest=options.digest,
        authority=options.authority,
        keep_going=options.keep_going,
        acceptance=options.acceptance,
        each_second=options.each_second,
    )
    if options.reference:
        # The oracle `SameEnd` asks for the reference runs only when it needs them, at the end.
        references = References(partial(_reference_for, environment, options.each_second))
        environment.watch(partial(SameEnd, references=references))
    return environment


def resume(
    environment: RunEnvironment,
    scenario: Scenario,
    seed: int,
    at_second: Callable[["Course", int], None] | None = None,
    *,
    held_s: int | None = None,
) -> Outcome:
    """Run a scenario from time 0 on, in a started environment, which can be used only once.

    Args:
        environment: one whose cluster has come up, for this seed or one that shares its start.
        scenario: the result of `Scenario.drawn`.
        seed: the seed of the run.
        at_second: called at the beginning of each second of the chaos phase, with its number.
        held_s: the time for which the cluster must stay settled, instead of ten seconds.
    """
    assert environment.suits(scenario, seed), (
        f"seed {seed} of {scenario.name} begins in another way"
    )
    environment.part(scenario, seed)  # from here on, the run depends on its own seed
    course = Course(environment, at_second)
    if held_s:
        course.held_s = held_s
    return course.run()


def _reference_for(
    environment: RunEnvironment, each_second: Callable[[RunEnvironment], bool] | None, variant: int
) -> EndState | None:
    """Return a reference state for a run that is about to end; see `without_faults`."""
    failed = failed_steps(environment)
    return without_faults(environment.scenario, environment.seed, variant, failed, each_second)


def failed_steps(environment: RunEnvironment) -> list[str]:
    """Return the summaries of the steps that were not carried out in a run."""
    return sorted(step.summary for step in environment.timeline.steps if not step.done)


def without_faults(
    scenario: Scenario,
    seed: int,
    variant: int,
    failed: Sequence[str] = (),
    each_second: Callable[[RunEnvironment], bool] | None = None,
) -> EndState | None:
    """Return the end state of a run without faults; None if it is not comparable.

    It is not comparable if the reference run does not settle, if only a part of the cluster is
    healed, or if the two runs differ in the steps that fail. Goals are awaited, but may fail,
    because some expect the effect of a fault.

    The variants show which parts of the final state depend on chance even without faults, so that a
    difference in these parts is not reported.

    Args:
        variant: 0 for the same run; 1 for another seed, from the start of the cluster on; 2 for a
            third seed, with later steps, and slower programs and controllers of the user.
        failed: the `failed_steps` of the run that is compared.
    """
    if scenario.core != "everything":
        return None
    faultless = attrs.evolve(scenario, faults=FaultPlan())
    if variant >= 1:
        # These would switch the run back to the seeds of the original.
        faultless = attrs.evolve(faultless, later_seeds=())
    if variant >= 2:
        program_hosts = [program.name for program in scenario.programs]
        users_hosts = [*controller_hosts(scenario.controllers), *program_hosts]
        chaos_s = scenario.chaos_s + _REFERENCE_POSTPONEMENT_S
        delays = tuple(
            Delay(host, "*", _REFERENCE_LATENCY, start=At(0), end=For(chaos_s))
            for host in users_hosts
        )
        script = [
            attrs.evolve(step, at_s=step.at_s + _REFERENCE_POSTPONEMENT_S)
            for step in scenario.script
        ]
        faultless = attrs.evolve(
            faultless, faults=FaultPlan(delays), script=script, chaos_s=chaos_s
        )

    def record_end_state() -> EndState | None:
        options = Options(oracles=(partial(EndRecorder, variant=variant),), each_second=each_second)
        # `SHARED` neighbouring seeds have the same start, so a step of that size gives another.
        with prepare(faultless, seed + SHARED * variant, options) as environment:
            environment.come_up()
            environment.part(faultless, environment.seed)
            Course(environment, judges_goals=False).run()
        recorder = environment.oracles[-1]
        assert isinstance(recorder, EndRecorder), recorder
        return recorder.state if failed_steps(environment) == list(failed) else None

    # A forked process makes the run, because the calling run goes on afterwards. The result is a
    # `Death` if that process has died.
    state = in_copy(record_end_state)
    return None if isinstance(state, Death) else state


def is_alike_until(at_s: int, scenario: Scenario, other: Scenario) -> bool:
    """Return whether runs of two scenarios with the same seed are equal up to a second of chaos.

    Args:
        at_s: the second, up to and including its beginning.
        scenario: from `Scenario.drawn`; its run has reached that second without a violation.
        other: a variant of it with the same cluster and workload, also from `Scenario.drawn`.
    """
    if at_s >= other.chaos_s:
        return False
    # A goal can be dropped later, but a new one would not have been checked so far.
    if not set(map(repr, other.goals)) <= set(map(repr, scenario.goals)):
        return False
    if _faults_armed_by(at_s, scenario) != _faults_armed_by(at_s, other):
        return False
    if _seeds_used_before(at_s, scenario) != _seeds_used_before(at_s, other):
        return False
    # In a run with any fault, even one that is still to come, steps wait for each other.
    if scenario.script and bool(scenario.plan) != bool(other.plan):
        return False
    return all(getattr(scenario, name) == getattr(other, name) for name in _FIXED_FIELDS)


def _faults_armed_by(at_s: int, scenario: Scenario) -> list[Fault]:
    """Return the faults that may have begun by a second: all but those with a later fixed time."""
    return [
        fault
        for fault in scenario.plan
        if not isinstance(fault.start, At) or fault.start.seconds <= at_s
    ]


def _seeds_used_before(at_s: int, scenario: Scenario) -> list[tuple[int, int]]:
    """Return the changes of the seed that a run has made before a second."""
    return [(second, seed) for second, seed in scenario.later_seeds if second < at_s]


class Course:
    """The chaos and convergence phases of a run, which begin at scenario time 0.

    The cluster advances by one virtual second at a time. After each, the goals and the clients are
    checked against a view of its state. Violations go to `RunEnvironment.object_to`, and
    `RunEnvironment.ends` then says whether the run has to stop.

    Args:
        environment: the environment of the run, whose cluster has come up.
        at_second: called at the beginning of each second of the chaos phase, with its number.
        judges_goals: whether a goal that fails is a violation.

    Attributes:
        held_s: the seconds for which the cluster must stay settled at the end.
        liveness: whether the cluster has to recover. If the scenario's faults go beyond what
            Kubernetes promises to survive, only safety is checked.
        api_load: the clients that read and write through the API servers.
        clients: runs the user's functions that use the application.
        injector: starts and ends the faults.
    """

    def __init__(
        self,
        environment: RunEnvironment,
        at_second: Callable[["Course", int], None] | None = None,
        *,
        judges_goals: bool = True,
    ) -> None:
        self.environment = environment
        self._at_second = at_second
        self._had_outdated_clients = False
        self.held_s = _HELD_S
        self.scenario = scenario = environment.scenario
        self.clock = environment.clock
        self.liveness = environment.scene.must_settle = scenario.budget == "recoverable"
        report = environment.object_to if judges_goals else lambda _: None
        self.goal_checker = GoalChecker(scenario.goals, report, liveness=self.liveness)
        self.api_load = ApiLoad(
            environment.cluster,
            scenario.api_clients,
            environment.seed,
            environment.scene.operations,
        )
        self.clients = ClientRunner(environment)
        self.injector = Injector(
            environment.target(), scenario.plan, recorder=environment.world.recorder
        )
        environment.injectors.append(self.injector)

    def run(self) -> Outcome:
        """Run all phases, or until the first violation."""
        return self._run_phases(self._begin_chaos)

    def replace(self, scenario: Scenario) -> None:
        """Continue with another scenario that was the same so far; see `is_alike_until`."""
        self.scenario = self.environment.scenario = scenario
        self.injector.replace_unarmed(scenario.plan)
        self.goal_checker.keep(scenario.goals)

    def go_on(self) -> Outcome:
        """Run from the present second of the chaos phase to the end."""
        return self._run_phases(lambda: None)

    def _run_phases(self, begin: Callable[[], None]) -> Outcome:
        began = perf_counter()
        environment = self.environment
        with environment.bugs_found():  # an exception of a component becomes a violation
            if environment.is_up and not environment.ends:
                begin()
                if self._chaos():
                    self._converge()
            if environment.is_up and not environment.ends:
                self.goal_checker.finish(self.clock.now_s)
        self._object_to_programs()
        return self._build_outcome(self.environment.wall_s + perf_counter() - began)

    def _object_to_programs(self) -> None:
        """Report what has broken in the user's programs, even if nothing has noticed it."""
        environment = self.environment
        reported = set()
        for failed in environment.world.simulation.unhandled.findings():
            signature = f"program: {failed.origin.program} has not handled {failed.kind}"
            at_s = self.clock.seconds(failed.origin.at_ns)
            environment.object_to(
                Violation(
                    "program", signature, failed.notice, at_s, names_scenario=failed.is_assertion
                )
            )
            reported.add(failed.notice.masked(environment.redactor.mask).id)
        for notice in environment.limits_met:
            if notice.kind == "finding" and notice.id not in reported:
                signature, now_s = f"program: {notice.id}", self.clock.now_s
                environment.object_to(
                    Violation("program", signature, notice, now_s, names_scenario=False)
                )

    # -- the phases ------------------------------------------------------------------------

    def _begin_chaos(self) -> None:
        environment = self.environment
        environment.timeline.phases["chaos"] = self.clock.now_s
        environment.start_calls()
        self.api_load.start()
        self.clients.start()
        environment.start_load()
        self.injector.start(until_s=0.0)
        environment.admin.has_faults = bool(self.scenario.plan)
        environment.admin.script = self.scenario.script
        # A program may serve a webhook, which holds steps up while it is down. Their retries would
        # race afterwards, so with programs the steps run in order.
        environment.admin.start(self.scenario.script, in_order=bool(self.scenario.programs))
        self.goal_checker.look(environment.view())

    def _chaos(self) -> bool:
        """Run the chaos phase; return whether all invariants held."""
        environment = self.environment
        while self.clock.now_s < self.scenario.chaos_s:
            self._begin_second(round(self.clock.now_s))
            view = environment.second()
            self.goal_checker.look(view)
            self.clients.look(view)
            if environment.ends:
                return False
        return True

    def _begin_second(self, now_s: int) -> None:
        """Switch the seed if the scenario says so, and schedule the faults of this second."""
        if self._at_second is not None:
            self._at_second(self, now_s)
        for at_s, seed in self.scenario.later_seeds:
            if at_s == now_s:
                self.environment.world.reseed(seed)
        # Later faults are not scheduled yet, because a fork of the run may `replace` them.
        self.injector.arm(until_s=now_s + 1)

    def _converge(self) -> None:
        """Heal the core, and run until it has settled, or for ``converge_s``."""
        environment, scene = self.environment, self.environment.scene
        environment.timeline.phases["converge"] = self.clock.now_s
        if self.scenario.core == "everything":
            self.injector.heal(None)
        else:
            # The administrator and the clients, whose hosts are not in the cluster, have to reach
            # the core, too.
            outside = [name for name in environment.world.hosts if name not in self.scenario.hosts]
            self.injector.heal((*scene.core, *outside))
        settled_s = 0  # for how long the cluster has been settled without a break
        script_done_s = 0  # for how long no step of the script has been pending
        waiting: list[Awaited] = []  # the conditions that keep the cluster from being settled
        began_s = self.scenario.chaos_s  # the time from which ``converge_s`` counts
        while self._has_time(began_s) or (settled_s >= self.held_s and self._may_catch_up()):
            view = environment.second(healed=scene.core)
            self.goal_checker.look(view)
            self.clients.look(view)
            if environment.ends:
                return
            waiting = list(unsettled(view, environment.scenario.goals))
            # One settled second proves little: controllers act on timers and retries.
            settled_s = 0 if waiting else settled_s + 1
            script_done_s = 0 if environment.admin.pending else script_done_s + 1
            if min(settled_s, script_done_s) >= self.held_s and not self._has_undecided_checks():
                break
            # Only a cluster that has recovered in time, or need not, gets more time for a goal.
            if settled_s >= self.held_s or not self.liveness:
                began_s = max(began_s, self._start_of_last_wait_s())
        converged = settled_s >= self.held_s
        self._finish_run(converged=converged)
        if converged or environment.ends or not self.liveness:
            return
        if not waiting:
            text = (
                f"it was settled for only the last {settled_s} s: give the scenario more converge_s"
            )
            waiting = [Awaited("time", text)]
        # Lasting pressure on nodes is a likely cause, so it belongs among the few entries that are
        # shown. It must not be the first, which makes the signature: the text by which equal
        # failures are recognized.
        pressure = [
            Awaited("nodes", text) for text in lasting_pressure(environment.records, scene.core)
        ]
        environment.object_to_waiting("did not settle", [waiting[0], *pressure, *waiting[1:]])

    def _has_undecided_checks(self) -> bool:
        """Return whether a goal, a client, a program or an oracle needs the run to go on."""
        environment = self.environment
        if self.goal_checker.waits or self.clients.waits or environment.programs.may_be_looping:
            return True
        return any(oracle.waits() for oracle in environment.oracles)

    def _start_of_last_wait_s(self) -> float:
        """Return the time of the goals' last check if ``converge_s`` ends before it; else 0."""
        last_s = self.goal_checker.last_check_s
        return last_s if last_s > self.scenario.chaos_s + self.scenario.converge_s else 0

    def _has_time(self, began_s: float) -> bool:
        """Return whether the convergence phase may go on, if its limit counts from a time."""
        spent = (self.clock.now_s - began_s) / self.scenario.converge_s
        if spent < 1:
            return True
        oracles = self.environment.oracles
        return spent < _OVERTIME and any(oracle.needs_more_time() for oracle in oracles)

    def _may_catch_up(self) -> bool:
        """Return whether a client of the API with an outdated cache may still catch up.

        An example is a kube-proxy whose watch was cut. The application's clients wait for it, so
        they get the time to finish afterwards.
        """
        if self.clock.now_s - self.scenario.chaos_s >= _CATCH_UP_S:
            return False
        is_outdated = self.environment.has_outdated_clients()
        if is_outdated:
            self._had_outdated_clients = True
            return True
        return self._had_outdated_clients and self.clients.waits

    def _finish_run(self, *, converged: bool) -> None:
        """Make the final checks of the clients, the oracles and the steps of the script."""
        environment = self.environment
        environment.timeline.phases["end"] = self.clock.now_s
        self.api_load.stop()
        self.clients.finish(converged=converged and self.liveness)
        for oracle in environment.oracles:
            oracle.finish(converged=converged and self.liveness)
        if not self.liveness:
            return
        admin = environment.admin
        # For each record of the timeline, its step with real hosts in the place of roles.
        aimed = {record: admin.aimed.get(key) for key, record in admin.performed.items()}
        written = {admin.performed.get(repr(step)): step for step in environment.scenario.script}
        for step in environment.timeline.steps:
            if not step.done and not step.may_fail:
                tries = f" in {step.tries} tries" if step.tries > 1 else ""
                text = f"the step {step.summary} was not carried out{tries}: {step.problem}"
                if step in written:
                    text += hint_for_step(written[step], step.problem, environment)
                signature = f"liveness: step {step.step.partition('(')[0]}"
                finding = Notice("step-failed", text, step=step.summary)
                why = explain_step(environment.records, aimed.get(step), step.ended_s)
                violation = Violation("liveness", signature, finding, step.ended_s, explanation=why)
                environment.object_to(violation)

    # -- the end ---------------------------------------------------------------------------

    def _coverage(self, *, is_finished: bool) -> Coverage:
        """Return what the run has tested, without which it is inconclusive instead of passed."""
        scenario = self.scenario
        coverage = coverage_of(
            self.environment, [self.goal_checker], random_faults=scenario.is_drawn
        )
        # The id of each gap names the scenario, because scenarios that share a file of accepted ids
        # may have goals with the same names.
        untested = {
            key: gap and gap.within(scenario=scenario.name)
            for key, gap in coverage.untested.items()
        }
        # As limits, these count in a hunt even if other seeds have met the goal.
        excused = (gap.within(scenario=scenario.name) for gap in self.goal_checker.excused())
        violated = {one.id for one in self.environment.limits_met if one.kind == "finding"}
        limits = (*excused, *(limit for limit in coverage.limits if limit.id not in violated))
        # After a crash of the cluster, a run cannot go on even if that is accepted.
        finished = Evidence(
            "end-reached",
            "no run got to its final checks: "
            "fix the failure that ended the runs, even if it is accepted; "
            "to see it in full, run without its --accept",
            is_finished,
        )
        return attrs.evolve(coverage, untested=untested, limits=limits).requiring(finished)

    def _build_outcome(self, wall_s: float) -> Outcome:
        environment = self.environment
        timeline, world = environment.timeline, environment.world
        is_finished = "end" in timeline.phases
        timeline.phases.setdefault("end", self.clock.now_s)
        timeline.host_spans = environment.host_spans.finish()
        timeline.faults = fault_spans(self.injector, self.clock)
        timeline.findings = environment.findings
        timeline.availability = list(
            availability_of(
                environment.traffic, self.api_load.finished, self.clock, environment.records
            )
        )
        timeline.availability += self.clients.availability()
        coverage = self._coverage(is_finished=is_finished)
        timeline.goals = list(self.goal_checker.outcomes())
        digest = world.network.digest
        assert world.probes is not None, (
            "the world of a run counts the rare code paths that it reaches"
        )
        return Outcome(
            scenario=self.scenario.as_saved(environment.seed),
            seed=environment.seed,
            violations=tuple(environment.violations),
            goals=self.goal_checker.outcomes(),
            digest=digest.hexdigest(),
            events=digest.events,
            virtual_s=world.time,
            wall_s=wall_s,
            faults=self.injector.counts(),
            # A probe marks a rare code path. Those that were never reached are listed with 0.
            probes={**dict.fromkeys(world.probes.never_hit, 0), **world.probes.hits},
            replay=str(token_for(self.scenario, environment.seed)),
            timeline=timeline,
            interrupted=environment.interrupted,
            real_images=environment.images.real,
            pods=tuple(troubled(environment.records, _PODS_MAX)),
            simulated_images=environment.images.simulated,
            coverage=coverage,
            acceptance=environment.acceptance,
            logs=environment.logs.sources,
        )
