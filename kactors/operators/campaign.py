"""Runs the tests of ``kactors perturb``, which searches for bugs in one operator or controller.

The whole search is a *campaign*. Its input is one or more *workloads*: scenarios for a simulated
cluster, in which a user creates or changes a *sample* (an example of the operator's custom
resource). A campaign has two parts:

- `FaultCampaign` first runs each workload without faults; the workload is then *prepared*. From the
  operator's reads and writes in that run, it derives *plans*, each of which injects a fault at a
  chosen moment. A *pattern* is a kind of plan, such as a crash or a stale cache.
- `SpecCampaign` changes fields in the specs of the samples, and checks how the operator reacts.

Both parts hand out jobs. A `Job` is one run in a fork of this process, which continues from a
cluster that has already started; `Stages` keeps these clusters. `_Campaign` takes jobs from both
parts so that they get equal time. The `Ledger` collects their results, and its `Runner` has the
time limits. The result is a `Perturbation`. Besides the findings it has a `Coverage`: the evidence
that something was really tested, without which a campaign without findings is inconclusive.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing, suppress
from enum import IntEnum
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
_WAITS: Final = (
    "; it may be waiting for something, such as an answer from a simulated container: give that "
    "container's image with --images"
)
_CHECK_WATCHES: Final = ": check that it watches the kinds and the namespace of the workloads"
_NO_AIM: Final = (
    "{} did nothing at which the patterns could aim: choose other kinds of faults with --fault, "
    "or add workloads that it acts on"
)
_ALL_SKIPPED: Final = (
    "no workload could be tested: make at least one pass without faults, as its warning describes"
)
_UNCHANGED: Final = (
    "the change of no workload has had an effect: check that the controller reacts to updates of "
    "its resources, or select other workloads with --workload"
)
#: The cost of forking for a job, in virtual seconds. The parts share virtual time and not real
#: time, so that a campaign in one process always runs its jobs in the same order.
_FORK_COST_S: Final = 100


class _Part(IntEnum):
    """The parts of a campaign; the first goes first if both have had the same time."""

    FAULTS = 0
    SPECS = 1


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
        seed: the seed of all random choices.
        patterns: the kinds of faults and changes to try, from `PATTERNS`.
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
            Plans for two replicas of the operator, and for workloads that changes of specs
            suggest, are added later.
        checkpoint: the file for ``--resume``, which has earlier results, and gets the new ones.
        runs_max: no run begins after this many plans; a run may try several changes of a spec.
        runner: the runner of the calling command, with its limits; by default a new one.

    Raises:
        UnknownComponent: the component is unknown.
        InvalidScenario: the scenario fails even without faults; of several workloads, all do.
            Or it has a lambda or a local function, which a replay file could not import.
    """
    runner = runner or Runner(grace_s=BUDGET_GRACE_S)
    runner.limit(budget_s, cpu_budget_s)
    originals = [Workload(scenario)] if isinstance(scenario, Scenario) else scenario
    # `comparable` removes a scenario's own faults.
    workloads = deque(attrs.evolve(one, scenario=comparable(one.scenario)) for one in originals)
    for workload in workloads:
        check_importable(workload.scenario)
    callbacks = (progress or (lambda *_: None), until, on_found, on_note, on_tried)
    ledger = Ledger(*callbacks, checkpoint or Checkpoint(), runner)
    stages = Stages(name, seed)
    # The parts feed each other. A change of a spec may suggest further workloads for faults, and
    # each prepared workload may have a sample whose spec can be changed.
    specs = SpecCampaign(stages, ledger, patterns, workloads.extend)
    faults = FaultCampaign(stages, ledger, workloads, patterns, processes, specs.add)
    campaign = _Campaign(faults, specs, on_total, faults.jobs(), runs_max=runs_max or inf)
    # The findings also survive a Ctrl-C while the clusters are closed.
    with suppress(KeyboardInterrupt), stages, runner.searching():
        campaign.run()
        # If every workload was skipped, the input is at fault, and the first reason is the error.
        if ledger.skipped and not (faults.prepared or specs.samples or ledger.findings):
            raise InvalidScenario(ledger.skipped[0])
    return campaign.result()


@attrs.define
class _Campaign:
    """Runs the jobs of both parts in turn, so that each gets half of the virtual time.

    Each part offers its next job, or a number, or None. A number is the virtual time of work that
    it has just done itself, such as preparing a workload. None means that it has nothing now.

    Attributes:
        on_total: see `perturb`; None once it has been called.
        _fault_jobs: the offers of the part with faults; it never ends.
        _spent_s: the virtual seconds that each part has used.
        runs_max: see `perturb`.
        _running: the number of jobs that have begun and not finished.
    """

    faults: FaultCampaign
    specs: SpecCampaign
    on_total: Callable[[int], None] | None
    _fault_jobs: Iterator[Job | float | None]
    _spent_s: dict[_Part, float] = attrs.Factory(lambda: dict.fromkeys(_Part, 0.0))
    runs_max: float = inf
    _running: int = 0

    def run(self) -> None:
        """Run jobs until there are none, or no time is left; then make the findings smaller."""
        # Started clusters use much memory, but can be closed only while no job runs. So a round
        # ends when there are too many. It also ends when no job is on offer, although the results
        # of the last ones may bring more.
        while self._run_round():
            self.faults.stages.trim()
        self.faults.runs.shrink()

    def _run_round(self) -> bool:
        """Run jobs concurrently; return whether there may be more."""
        ledger, stages = self.faults.ledger, self.faults.stages
        has_run = False
        jobs = self._jobs_of_round()
        with closing(ledger.runner.run_in_copies(jobs, self.faults.processes)) as finished:
            for _ in finished:
                has_run = True
                if ledger.is_stopped:
                    return False
        return has_run or stages.is_crowded

    def _jobs_of_round(self) -> Iterator[Job]:
        """Yield jobs until there is none on offer, or too many clusters are open."""
        while not self.faults.stages.is_crowded:
            job = self._next_job()
            if job is None:
                return
            yield job

    def _next_job(self) -> Job | None:
        """Return the next job; None if there is none now."""
        ledger = self.faults.ledger
        while not self._is_out_of_time():
            # Runs that complete earlier results come first: one that confirms a suspected bug,
            # and one that repeats a plan to look past a finding which the user has accepted.
            if confirmation := self.specs.next_confirmation():
                return self._counted(_Part.SPECS, confirmation)
            if continuation := self.faults.runs.next_continuation():
                return self._counted(_Part.FAULTS, continuation)
            if len(ledger.tried) + self._running >= self.runs_max:
                return None
            # Ask the part that has had less time, and the other one if that has nothing.
            for part in sorted(_Part, key=lambda part: self._spent_s[part]):
                offer = next(self._fault_jobs) if part is _Part.FAULTS else self.specs.next_job()
                if offer is not None:
                    break
            else:
                return None
            if self.on_total and not self.faults.waiting:  # all workloads are prepared
                self.on_total(ledger.planned.total())
                self.on_total = None
            if isinstance(offer, Job):
                self._spent_s[part] += _FORK_COST_S
                return self._counted(part, offer)
            self._spent_s[part] += offer
            if self.faults.stages.is_crowded:
                return None
        return None

    def _is_out_of_time(self) -> bool:
        """Return whether the time limit has passed; it waits until there is something to report."""
        return self.faults.ledger.runner.is_late() and bool(
            self.faults.prepared or self.specs.samples
        )

    def _counted(self, part: _Part, job: Job) -> Job:
        """Wrap a job so that its virtual time, which its ``finish`` returns, counts for a part."""

        def run() -> Any:
            try:
                return job.run()
            except (InvalidScenario, ProgramError) as problem:
                # This is reported like a fork that has died, so that the other jobs can go on.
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
            text = f"no time was left for these workloads: {', '.join(unreached)}; raise --max-time"
            skipped.append(Notice("runs-left", text, case="limit"))
        workload_names = [prepared.workload.scenario.name for prepared in faults.prepared]
        return Perturbation(
            component=faults.stages.name,
            plans={pattern: ledger.planned[pattern] for pattern in faults.patterns},
            found=tuple(sorted(faults.runs.findings(), key=lambda one: (-one.count, one.kind))),
            lost=(*ledger.lost, *ledger.runner.cut_off),
            complete=not ledger.runner.interrupted,
            untried=ledger.planned.total() - len(ledger.tried),
            workloads=tuple(dict.fromkeys(workload_names)),
            skipped=tuple(skipped),
            warnings=(*ledger.runner.skipped, *ledger.warnings, *self.specs.warnings()),
            unreached=unreached,
            coverage=self._coverage(),
            tried=tuple(ledger.tried),
            stand_ins=stand_in_source(ledger.calls),
            cpu_s=ledger.spent_cpu_s,
            has_leftovers=(self.specs.has_work or bool(self._running)) and not ledger.is_stopped,
        )

    def _coverage(self) -> Coverage:
        """Return what both parts have tested, with the conditions for a pass.

        Each `Evidence` is such a condition: its code, the text to show if it is not met, and
        whether it is met.
        """
        faults, ledger = self.faults, self.faults.ledger
        coverage = ledger.coverage or Coverage(runs=0)
        # The campaign has made up the plans, so a single fault without effect is no gap.
        untested = {
            key: text for key, text in coverage.untested.items() if not key.startswith("fault ")
        }
        for title, why in faults.idle.items():
            text = (
                f"{title} was not tested: {why}; if it should act there, check what it watches; "
                "otherwise no action is needed"
            )
            untested[title] = Notice(
                "workload-not-tested", text, case="drawn", workload=title, reason="idle"
            )
        changes = self.specs.effective  # the number of changes of specs that have had an effect
        runs = coverage.runs + changes
        idle = self._why_idle()
        if not runs:
            idle = self.specs.why_untested() or idle
        evidence = [Evidence("controller-worked", idle, not idle)]
        if runs:  # without any, the missing runs are the only reason worth showing
            had_effect = coverage.faults_started + changes > 0
            was_judged = changes > 0 or any(tried.is_judged for tried in ledger.tried)
            evidence += (
                fault_took_effect(observed=had_effect, advice="Select other kinds with --fault"),
                Evidence("run-judged", self._why_not_judged(), was_judged),
            )
        # The runs' own conditions are not needed if a change has shown that the operator works.
        if not changes:
            # A run need not reach its end: it stops once it is in the same state as the run
            # without faults.
            evidence += (one for one in coverage.evidence if one.code != "end-reached")
        limits = (*faults.limits, *faults.runs.limits, *coverage.limits)
        coverage = attrs.evolve(coverage, runs=runs, untested=untested, limits=limits, evidence=())
        return coverage.requiring(*evidence)

    def _why_not_judged(self) -> str:
        """Return the text for the case that no run with faults was judged, with its cause."""
        ledger, name = self.faults.ledger, self.faults.stages.name
        lack = "none of the runs with faults was judged"
        if any(warning.code == "run-not-judged" for warning in ledger.warnings):
            return (
                f"{lack}, because {name} seems to wait for a database whose containers are only "
                "simulated: give the database's image with --images"
            )
        if ledger.lost:
            return f"{lack}, because their processes have died. The first one: {ledger.lost[0]}"
        return f"{lack}, because a limit has ended the command first: raise --max-time or --runs"

    def _why_idle(self) -> str:
        """Return why the component did nothing that could be tested; empty if it did."""
        faults, ledger, name = self.faults, self.faults.ledger, self.faults.stages.name
        # A workload with an infinite `since_s` gets no faults; it only ran to derive others.
        perturbed = [prepared for prepared in faults.prepared if prepared.workload.since_s < inf]
        names = {prepared.workload.scenario.name for prepared in perturbed}
        if self.specs.samples and not faults.prepared:
            return (
                "no sample comes up even without faults, so no fault was run: correct the "
                "samples, or give what they wait for with --samples or --images"
            )
        if faults.idle and faults.idle.keys() == names and not self.specs.effective:
            if faults.writes:
                return _UNCHANGED
            has_pods = any(prepared.trial.observed.has_pods for prepared in perturbed)
            return _IDLE.format(name) + (_WAITS if has_pods else _CHECK_WATCHES)
        if not (ledger.planned.total() or faults.unreached):
            why = _ALL_SKIPPED if ledger.skipped else _NO_AIM.format(name)
            return f"no plan was run, because {why}"
        return ""
