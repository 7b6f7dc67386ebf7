"""A campaign: it shares its time between runs with faults and changes of the samples' specs."""

from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing, suppress
from math import inf
from typing import Any, Final

import attrs

from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, fault_took_effect
from kactors.forks.forked_process import Death
from kactors.operators.faults.campaign import FaultCampaign, comparable
from kactors.operators.faults.plans import PATTERNS, Perturbed
from kactors.operators.inputs.workloads import Workload
from kactors.operators.results.findings import Found, Perturbation, Tried
from kactors.operators.results.ledger import Checkpoint, Ledger
from kactors.operators.runs.diagnosis import stand_in_source
from kactors.operators.runs.stage import Stages
from kactors.operators.specs.campaign import SpecCampaign
from kactors.programs.errors import ProgramError
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.replay import check_importable
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.scenario import Scenario
from kactors.search.limits import BUDGET_GRACE_S
from kactors.search.runner import Job, Runner

__all__ = ["Workload", "perturb"]

_IDLE: Final = "{} wrote nothing, so nothing of it was tested"
_WAITS: Final = "; it may be waiting for something, such as an answer from a simulated container"
_NO_AIM: Final = "{} did nothing at which the patterns could aim"
_UNCHANGED: Final = "the change of no workload has had an effect"
#: The cost of a copy, in virtual seconds. Time is shared by these and not by the clock, so that a
#: campaign in one process always takes the same order.
_COPY_S: Final = 100


def perturb(
    scenario: Scenario | Sequence[Workload],
    name: str,
    *,
    seed: int = 0,
    patterns: Collection[str] = PATTERNS,
    processes: int = 1,
    progress: Callable[[int, int, Perturbed, Outcome | Death], None] | None = None,
    until: Callable[[Outcome], bool] = lambda _: False,
    budget_s: float = inf,
    cpu_budget_s: float = inf,
    on_found: Callable[[Found], None] = lambda _: None,
    on_note: Callable[[str], None] = lambda _: None,
    on_tried: Callable[[int, Tried], None] = lambda _number, _tried: None,
    on_total: Callable[[int], None] = lambda _: None,
    checkpoint: Checkpoint | None = None,
    runs_max: int | None = None,
    runner: Runner | None = None,
) -> Perturbation:
    """Test one controller with stale caches, missed events and crashes, the likeliest first.

    Args:
        scenario: the scenario, whose own faults are ignored; or several workloads.
        name: the name of the controller, component or program.
        patterns: the patterns to try, from `PATTERNS`.
        processes: the maximum number of concurrent runs.
        progress: called after each run with faults, with its number, the number of plans that are
            known so far, its plan and its outcome.
        until: returns True to end the campaign after a run.
        budget_s, cpu_budget_s: the real seconds, and the CPU seconds of all processes, after which
            no further run begins. One that is still under way two minutes later is ended.
        on_found: called with the first finding of each kind, before it is made smaller.
        on_note: called with a sentence before and after each workload's run without faults.
        on_tried: called after each change of a spec, with its number.
        on_total: called once with the number of plans, when all workloads have run without faults.
            Plans for two replicas, and for options that experiments find, come on top.
        checkpoint: has the results of an earlier invocation, and gets the new ones.
        runs_max: no run begins after this many plans; a run may try several changes of a spec.
        runner: that of a command, with its limits and its display.

    Raises:
        UnknownComponent: the component is unknown.
        InvalidScenario: the scenario fails even without faults; of several workloads, all do.
            Or it has a lambda or a local function.
    """
    runner = runner or Runner(grace_s=BUDGET_GRACE_S)
    runner.limit(budget_s, cpu_budget_s)
    originals = [Workload(scenario)] if isinstance(scenario, Scenario) else scenario
    workloads = deque(attrs.evolve(one, scenario=comparable(one.scenario)) for one in originals)
    for workload in workloads:
        check_importable(workload.scenario)
    callbacks = (progress or (lambda *_: None), until, on_found, on_note, on_tried)
    ledger = Ledger(*callbacks, checkpoint or Checkpoint(), runner)
    stages = Stages(name, seed)
    specs = SpecCampaign(stages, ledger, patterns, workloads.extend)
    faults = FaultCampaign(stages, ledger, workloads, patterns, processes, specs.add)
    campaign = _Campaign(faults, specs, on_total, faults.jobs(), runs_max=runs_max or inf)
    # The findings also survive a Ctrl-C while the clusters are closed.
    with suppress(KeyboardInterrupt), stages, runner.searching():
        campaign.run()
        if ledger.skipped and not (faults.prepared or specs.samples or ledger.findings):
            raise InvalidScenario(ledger.skipped[0])
    return campaign.result()


@attrs.define
class _Campaign:
    """Runs the jobs of both parts in turn, so that each gets half of the virtual time."""

    faults: FaultCampaign
    specs: SpecCampaign
    on_total: Callable[[int], None] | None
    _fault_jobs: Iterator[Job | float | None]
    _spent_s: list[float] = attrs.Factory(lambda: [0.0, 0.0])
    runs_max: float = inf
    _running: int = 0

    def run(self) -> None:
        """Run jobs until there are none, or no time is left; then make the findings smaller."""
        # A round also ends when clusters have to be closed, or when results bring further jobs.
        while self._run_round():
            self.faults.stages.trim()
        self.faults.runs.shrink()

    def _run_round(self) -> bool:
        """Run jobs concurrently; return whether there may be more."""
        ledger, stages = self.faults.ledger, self.faults.stages
        jobs = iter(lambda: None if stages.is_crowded else self._next_job(), None)
        has_run = False
        with closing(ledger.runner.run_in_copies(jobs, self.faults.processes)) as finished:
            for _ in finished:
                has_run = True
                if ledger.is_stopped:
                    return False
        return has_run or stages.is_crowded

    def _next_job(self) -> Job | None:
        """Return the next job; None if there is none now."""
        ledger = self.faults.ledger
        sources = (lambda: next(self._fault_jobs), self.specs.next_job)
        while not (ledger.runner.is_late() and (self.faults.prepared or self.specs.samples)):
            if confirmation := self.specs.next_confirmation():
                return self._counted(1, confirmation)
            if continuation := self.faults.runs.next_continuation():
                return self._counted(0, continuation)
            if len(ledger.tried) + self._running >= self.runs_max:
                return None
            for part in sorted((0, 1), key=self._spent_s.__getitem__):
                if (job := sources[part]()) is not None:
                    break
            else:
                return None
            if self.on_total and not self.faults.waiting:
                self.on_total(ledger.planned.total())
                self.on_total = None
            if isinstance(job, Job):
                self._spent_s[part] += _COPY_S
                return self._counted(part, job)
            self._spent_s[part] += job
            if self.faults.stages.is_crowded:
                return None
        return None

    def _counted(self, part: int, job: Job) -> Job:
        """Return a job whose virtual time, which its ``finish`` returns, counts for a part."""

        def run() -> Any:
            try:
                return job.run()
            except (InvalidScenario, ProgramError) as problem:  # the other jobs can still be done
                return Death(f"has failed: {problem}")

        def finish(result: Any) -> None:
            self._running -= 1
            self._spent_s[part] += job.finish(result)

        self._running += 1
        return Job(job.name, run, finish)

    def result(self) -> Perturbation:
        """Return the result so far."""
        faults, ledger, unreached = self.faults, self.faults.ledger, self.faults.unreached
        skipped = list(ledger.skipped)
        if unreached:
            text = f"no time was left for these workloads: {', '.join(unreached)}"
            skipped.append(Notice("runs-left", text))
        return Perturbation(
            faults.stages.name,
            {pattern: ledger.planned[pattern] for pattern in faults.patterns},
            tuple(sorted(faults.runs.findings(), key=lambda one: (-one.count, one.kind))),
            (*ledger.lost, *ledger.runner.cut_off),
            not ledger.runner.interrupted,
            ledger.planned.total() - len(ledger.tried),
            tuple(dict.fromkeys(prepared.workload.scenario.name for prepared in faults.prepared)),
            tuple(skipped),
            (*ledger.runner.skipped, *ledger.warnings, *self.specs.warnings()),
            unreached,
            self._coverage(),
            tuple(ledger.tried),
            stand_in_source(ledger.calls),
            ledger.spent_cpu_s,
            has_leftovers=(self.specs.has_work or bool(self._running)) and not ledger.is_stopped,
        )

    def _coverage(self) -> Coverage:
        faults, ledger = self.faults, self.faults.ledger
        coverage = ledger.coverage or Coverage(runs=0)
        # The plans are ours, not the user's, so a single one that did not strike is no news.
        untested = {
            key: text for key, text in coverage.untested.items() if not key.startswith("fault ")
        }
        for title, why in faults.idle.items():
            text = f"{title} was not tested: {why}"
            untested[title] = Notice("workload-not-tested", text, workload=title, reason="idle")
        changes = self.specs.effective
        runs, idle = coverage.runs + changes, self._why_idle()
        if not runs:
            idle = self.specs.why_untested() or idle
        evidence = [Evidence("controller-worked", idle, not idle)]
        if runs:  # otherwise that is the reason
            has_struck = coverage.faults_started + changes > 0
            was_judged = changes > 0 or any(tried.is_judged for tried in ledger.tried)
            evidence += (
                fault_took_effect(observed=has_struck),
                Evidence("run-judged", "none of the runs with faults was judged", was_judged),
            )
        if not changes:  # one that has had an effect shows that the program works
            # A run is judged without its end once it has rejoined the run without faults.
            evidence += (one for one in coverage.evidence if one.code != "end-reached")
        limits = (*faults.limits, *faults.runs.limits, *coverage.limits)
        coverage = attrs.evolve(coverage, runs=runs, untested=untested, limits=limits, evidence=())
        return coverage.requiring(*evidence)

    def _why_idle(self) -> str:
        """Return why the component did nothing that could be tested; empty if it did."""
        faults, ledger, name = self.faults, self.faults.ledger, self.faults.stages.name
        perturbed = [prepared for prepared in faults.prepared if prepared.workload.since_s < inf]
        names = {prepared.workload.scenario.name for prepared in perturbed}
        if self.specs.samples and not faults.prepared:
            return "no sample comes up even without faults, so no fault was run"
        if faults.idle and faults.idle.keys() == names and not self.specs.effective:
            if faults.writes:
                return _UNCHANGED
            has_pods = any(prepared.trial.observed.has_pods for prepared in perturbed)
            return _IDLE.format(name) + (_WAITS if has_pods else "")
        if not (ledger.planned.total() or faults.unreached):
            why = "no workload could be tested" if ledger.skipped else _NO_AIM.format(name)
            return f"no plan was run, because {why}"
        return ""
