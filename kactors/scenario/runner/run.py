"""A single run of a scenario, in virtual time, and its outcome.

The phases are: *start*, until the cluster has settled for the first time
(`RunEnvironment.come_up`); *chaos*, from scenario time 0 until ``chaos_s``; then the faults that
affect the core are ended, and it must *converge*: settle and stay so for ten seconds (Anvil's
eventually stable reconciliation), with every goal met.
"""

from collections.abc import Callable, Sequence
from functools import partial
from time import perf_counter  # noqa: TID251 - how long a run takes, which nothing in it sees
from typing import Final

import attrs

from kactors.cluster.custom_controllers import controller_hosts
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.evidence.digest import Digest
from kactors.evidence.notice import Notice
from kactors.evidence.trace import Recorder
from kactors.evidence.verdict import Coverage, Evidence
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
from kactors.scenario.runner.coverage import coverage_of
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

#: Fields of a scenario on which its run depends from the beginning.
_ALIKE: Final = ("script", "calls", "clients", "api_clients", "load", "budget", "core")
#: Time for which a cluster must stay settled.
_HELD_S = 10
#: The multiple of ``converge_s`` after which a run ends even if it still makes progress.
_OVERTIME: Final = 3
#: The time after the healing in which every informer catches up: it may need 45 s to give up a dead
#: connection, and then backs off twice for up to 60 s.
_CATCH_UP_S: Final = 180
#: Maximum pods that an outcome explains.
_PODS_MAX = 50
#: In the last run without faults, the user's programs are slower, and steps begin later.
_SLOWER: Final = Uniform(0.02, 0.1)
_LATER_S: Final = 3.0


@classes.frozen(kw_only=True)
class Options:
    """The options of a run, which do not influence the simulation.

    Attributes:
        paranoid: decode every object separately for each receiver: slower, and the same digest.
        trace: keep a structured trace.
        digest: takes every delivery into account.
        oracles: the oracles that check the run; all by default.
        reference: compare the end with that of the same run without faults, which costs as much;
            up to three times as much if they differ.
        keep_going: go on after the first violation, to the end that a run without any would have:
            it shows whether, and when, the cluster recovers. The digest is that of the longer run.
        acceptance: the known violations, after which the run goes on in any case.
        each_second: called after each second of virtual time; returns whether to end the run there.
        why: names of pods of which the outcome says what became of them, and why.
    """

    paranoid: bool = False
    trace: bool = False
    digest: Digest | None = None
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
        InvalidTopology, InvalidScenario: the scenario asks for what cannot be.
        GoalRaised: a goal's predicate raised.
    """
    scenario = at_needed_detail(scenario.drawn(seed), options.oracles if options else ())
    with prepare(scenario, seed, options) as environment:
        environment.come_up()
        outcome = resume(environment, scenario, seed)
        if options is not None and options.why:
            fates = tuple(fate for name in options.why for fate in environment.explain(name))
            whole = Explanation.merged(map(environment.explanation_for, options.why))
            outcome = attrs.evolve(outcome, explanations=fates, explanation=whole)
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
        keep_going=options.keep_going,
        acceptance=options.acceptance,
        each_second=options.each_second,
    )
    if options.reference:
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
        environment: the started environment of this run, or of another with the same beginning.
        scenario: the result of `Scenario.drawn`.
        seed: the seed of the run.
        at_second: called at the beginning of each second of the chaos phase, with its number.
        held_s: the time for which the cluster must stay settled, if it is not the usual one.
    """
    assert environment.suits(scenario, seed), (
        f"seed {seed} of {scenario.name} begins in another way"
    )
    environment.part(scenario, seed)
    course = Course(environment, at_second)
    course.held_s = held_s or course.held_s
    return course.run()


def _reference_for(
    environment: RunEnvironment, each_second: Callable[[RunEnvironment], bool] | None, variant: int
) -> EndState | None:
    """Return an end without faults for a run that is about to end; see `without_faults`."""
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

    There is none if the run fails without faults, too, if only a part of the cluster is healed, or
    if other steps fail. Goals are awaited, but may fail: some expect the effect of a fault.

    Args:
        variant: 0 for the same run; 1 for another seed, from the start of the cluster on; 2 for a
            third seed, with later steps, and slower programs and controllers of the user.
        failed: the `failed_steps` of the run that is compared.
    """
    from kactors.faults.network import Delay
    from kactors.forks.forked_process import Death, in_copy

    if scenario.core != "everything":
        return None
    faultless = attrs.evolve(scenario, faults=FaultPlan())
    if variant:
        faultless = attrs.evolve(faultless, later_seeds=())
    if variant > 1:
        programs = (program.name for program in scenario.programs)
        own = (*controller_hosts(scenario.controllers), *programs)
        chaos_s = scenario.chaos_s + _LATER_S
        slow = [Delay(host, "*", _SLOWER, start=At(0), end=For(chaos_s)) for host in own]
        script = [attrs.evolve(step, at_s=step.at_s + _LATER_S) for step in scenario.script]
        faultless = attrs.evolve(
            faultless, faults=FaultPlan(tuple(slow)), script=script, chaos_s=chaos_s
        )

    def record_end_state() -> EndState | None:
        options = Options(oracles=(partial(EndRecorder, variant=variant),), each_second=each_second)
        with prepare(faultless, seed + SHARED * variant, options) as environment:
            environment.come_up()
            environment.part(faultless, environment.seed)
            Course(environment, judges_goals=False).run()
        recorder = environment.oracles[-1]
        assert isinstance(recorder, EndRecorder), recorder
        return recorder.state if failed_steps(environment) == list(failed) else None

    state = in_copy(record_end_state)  # the run that asks goes on afterwards
    return None if isinstance(state, Death) else state


def is_alike_until(at_s: int, scenario: Scenario, other: Scenario) -> bool:
    """Return whether runs of two scenarios with the same seed are equal up to a second of chaos.

    Args:
        at_s: the second, up to and including its beginning.
        scenario: from `Scenario.drawn`; its run has reached that second without a violation.
        other: the other one, drawn, too.
    """
    if at_s >= other.chaos_s or not set(map(repr, other.goals)) <= set(map(repr, scenario.goals)):
        return False
    plans = [
        [
            fault
            for fault in variant.plan
            if not isinstance(fault.start, At) or fault.start.seconds <= at_s
        ]
        for variant in (scenario, other)
    ]
    seeds = [
        [pair for pair in variant.later_seeds if pair[0] < at_s] for variant in (scenario, other)
    ]
    return (
        plans[0] == plans[1]
        and seeds[0] == seeds[1]
        # Even faults that are still to come make steps wait for each other.
        and (not scenario.script or bool(scenario.plan) == bool(other.plan))
        and all(getattr(scenario, name) == getattr(other, name) for name in _ALIKE)
    )


class Course:
    """The part of a run from scenario time 0 on.

    Args:
        environment: of the run; its cluster has come up.
        at_second: called at the beginning of each second of the chaos phase, with its number.
        judges_goals: whether a goal that fails is a violation.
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
        self._was_outdated = False
        self.held_s = _HELD_S
        self.scenario = scenario = environment.scenario
        self.clock = environment.clock
        self.liveness = scenario.budget == "recoverable"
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
        with environment.bugs_found():
            if environment.is_up and not environment.ends:
                begin()
                if self._chaos():
                    self._converge()
            if environment.is_up and not environment.ends:
                self.goal_checker.finish(self.clock.now_s)
        for failed in environment.world.simulation.unhandled.assertions():
            signature = f"program: {failed.origin.program} has not handled {failed.kind}"
            at_s = self.clock.seconds(failed.origin.at_ns)
            environment.object_to(Violation("program", signature, failed.notice, at_s))
        return self._build_outcome(self.environment.wall_s + perf_counter() - began)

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
        # A program's webhook holds steps up while it is down; their retries would race afterwards.
        environment.admin.script = self.scenario.script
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
        """Arm the faults of this second only: later ones may differ in a copy of the run."""
        if self._at_second is not None:
            self._at_second(self, now_s)
        for at_s, seed in self.scenario.later_seeds:
            if at_s == now_s:
                self.environment.world.reseed(seed)
        self.injector.arm(until_s=now_s + 1)

    def _converge(self) -> None:
        """Heal the core, and run until it has settled, or for ``converge_s``."""
        environment, scene = self.environment, self.environment.scene
        environment.timeline.phases["converge"] = self.clock.now_s
        # The administrator and the clients have to reach the core, too.
        outside = [name for name in environment.world.hosts if name not in self.scenario.hosts]
        self.injector.heal(None if self.scenario.core == "everything" else (*scene.core, *outside))
        held, since_step, waiting = 0, 0, list[Awaited]()
        while self._has_time() or (held >= self.held_s and self._may_catch_up()):
            view = environment.second(healed=scene.core)
            self.goal_checker.look(view)
            self.clients.look(view)
            if environment.ends:
                return
            waiting = list(unsettled(view, environment.scenario.goals))
            # One settled second proves little: controllers act on timers and retries.
            held = 0 if waiting else held + 1
            since_step = 0 if environment.admin.pending else since_step + 1
            may_finish = min(held, since_step) >= self.held_s and not (
                self.goal_checker.waits or self.clients.waits or environment.programs.may_be_looping
            )
            if may_finish and not any(oracle.waits() for oracle in environment.oracles):
                break
        self._finish_run(converged=held >= self.held_s)
        if not waiting:
            text = f"it was settled for only the last {held} s: give the scenario more converge_s"
            waiting = [Awaited("time", text)]
        if held < self.held_s and not environment.ends and self.liveness:
            # The first entry makes the signature, and only the first few are shown.
            pressure = lasting_pressure(environment.records, scene.core)
            waiting[1:1] = [Awaited("nodes", text) for text in pressure]
            environment.object_to_waiting("did not settle", waiting)

    def _has_time(self) -> bool:
        spent = (self.clock.now_s - self.scenario.chaos_s) / self.scenario.converge_s
        oracles = self.environment.oracles
        return spent < 1 or (
            spent < _OVERTIME and any(oracle.needs_more_time() for oracle in oracles)
        )

    def _may_catch_up(self) -> bool:
        """Return whether it is too early to say that outdated clients of the API will stay so.

        The application's clients wait for those, so they get the time to finish afterwards.
        """
        if self.clock.now_s - self.scenario.chaos_s >= _CATCH_UP_S:
            return False
        is_outdated = self.environment.has_outdated_clients()
        self._was_outdated |= is_outdated
        return is_outdated or (self._was_outdated and self.clients.waits)

    def _finish_run(self, *, converged: bool) -> None:
        environment = self.environment
        environment.timeline.phases["end"] = self.clock.now_s
        self.api_load.stop()
        self.clients.finish(converged=converged and self.liveness)
        for oracle in environment.oracles:
            oracle.finish(converged=converged and self.liveness)
        if not self.liveness:
            return
        admin = environment.admin
        aimed = {record: admin.aimed.get(key) for key, record in admin.performed.items()}
        for step in environment.timeline.steps:
            if not step.done and not step.may_fail:
                tries = f" in {step.tries} tries" if step.tries > 1 else ""
                text = f"the step {step.summary} was not carried out{tries}: {step.problem}"
                signature = f"liveness: step {step.step.partition('(')[0]}"
                finding = Notice("step-failed", text, step=step.summary)
                why = explain_step(environment.records, aimed.get(step), step.ended_s)
                violation = Violation("liveness", signature, finding, step.ended_s, explanation=why)
                environment.object_to(violation)

    # -- the end ---------------------------------------------------------------------------

    def _coverage(self, *, is_finished: bool) -> Coverage:
        scenario = self.scenario
        coverage = coverage_of(
            self.environment, [self.goal_checker], random_faults=scenario.is_drawn
        )
        # Scenarios that share a file of accepted ids may well have goals with the same names.
        untested = {
            key: warning and warning.within(scenario=scenario.name)
            for key, warning in coverage.untested.items()
        }
        # After a crash of the cluster, a run cannot go on even if that is accepted.
        finished = Evidence("end-reached", "no run got to its final checks", is_finished)
        return attrs.evolve(coverage, untested=untested).requiring(finished)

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
        assert world.probes is not None, "a stage has probes"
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
