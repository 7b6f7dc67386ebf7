"""The run of a workload without faults, with which its runs with faults are compared."""

from collections.abc import Callable
from contextlib import closing
from functools import partial
from math import inf
from typing import Any, Final

import attrs

from kactors.evidence.notice import Notice, as_warning
from kactors.forks.forked_process import Death, in_copies
from kactors.operators.inputs.provisions import RefusedStep, progress_of
from kactors.operators.inputs.workloads import Workload
from kactors.operators.runs.diagnosis import causes
from kactors.operators.runs.logs import failed_handlers
from kactors.operators.runs.observation import Observed
from kactors.operators.runs.stage import Stages, Trial
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.oracles.busy_loops import BUSY_LOOP
from kactors.scenario.oracles.end_state import VARIANTS
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.script.steps import Patch
from kactors.search.signatures import is_covered_by

#: The beginning of a signature, which replay files keep from changing.
_CANNOT_START: Final = "program: ends at every start"
#: The further runs that a sample gets, each with something that it may lack.
_REMEDIES_MAX: Final = 6


@attrs.frozen
class Reference:
    """A run without faults; it may still have a panic or a denial.

    Attributes:
        trial: None if the run could not be made.
        ends: its end, and those of the varied runs that were made with it.
        problem: the reason for which it is no standard for other runs, if it is none.
        is_up: whether the cluster has come up.
    """

    workload: Workload
    trial: Trial | None = None
    ends: tuple[EndState | None, ...] = ()
    problem: InvalidScenario | None = None
    is_up: bool = True

    @property
    def observed(self) -> Observed | None:
        """The observations, if there was a run."""
        return self.trial.observed if self.trial else None

    @property
    def failure(self) -> str:
        """The problem as `Workload.remedies` takes it; empty if there is none."""
        if self.problem is None or self.problem.refusal is None:
            return str(self.problem or "")
        failure = RefusedStep(self.problem)
        failure.step, failure.reason = self.problem.refusal
        return failure

    @property
    def is_unsettled(self) -> bool:
        """True if the operator has done some work, but its pods have not all become ready."""
        trial = self.trial
        if not (trial and trial.observed.writes and trial.outcome.violations):
            return False
        finding = trial.outcome.violations[0].finding
        return finding.code == "not-settled" and finding.fields["phase"] == "end"

    @property
    def cannot_start(self) -> bool:
        """True if a program ends at every start."""
        return bool(self.trial and is_covered_by(self.trial.outcome.signature, _CANNOT_START))

    def is_better_than(self, other: "Reference") -> bool:
        """Return whether the operator has come further; one failure may only uncover the next."""
        mine, theirs = ((not one.problem, *progress_of(one.observed)) for one in (self, other))
        has_panicked = not self.problem and self.trial and self.trial.outcome.violations
        is_other = bool(other.problem) and str(self.problem) != str(other.problem)
        return not has_panicked and (mine > theirs or (mine == theirs and is_other))


def best_reference(
    workload: Workload, run: Callable[[Workload], Reference], warn: Callable[[Notice], None]
) -> Reference:
    """Run a workload, and again with each remedy for as long as that gets the operator further."""
    best, tried = run(workload), list[str]()
    for _ in range(_REMEDIES_MAX):
        remedies = best.workload.remedies(best.observed, best.failure)
        if (remedy := next((one for one in remedies if one.text not in tried), None)) is None:
            break
        tried.append(remedy.text)
        remedied, adopt = remedy.make()
        if (reference := run(remedied)).is_better_than(best):
            adopt()
            warn(as_warning(remedy.text).reworded(f"{workload.scenario.name}: {remedy.text}"))
            best, tried = reference, []
    return best


def run_reference(stages: Stages, workload: Workload, processes: int = 1) -> Reference:
    """Run a workload without faults; with several processes, also its varied runs."""
    scenario, name = workload.scenario, workload.scenario.name
    try:
        stage = stages.of(scenario)
    except InvalidScenario as problem:
        return Reference(workload, problem=problem, is_up=False)
    functions: list[Callable[[], Any]] = [partial(stage.run, scenario)]
    if processes > 1 and scenario.programs and not any(step.may_fail for step in scenario.script):
        functions += [
            partial(stage.end_without_faults, scenario, (), n) for n in range(1, VARIANTS)
        ]
    try:
        with closing(in_copies(functions, processes)) as runs:
            trial, *varied = (result for _, result in sorted(runs, key=lambda run: run[0]))
    except InvalidScenario as problem:
        text = str(problem)
        # A derived change is not the user's, who therefore has nothing to correct.
        is_patch = problem.step is not None and isinstance(scenario.script[problem.step], Patch)
        if workload.since_s and problem.refusal and is_patch:
            text = f"left out, because its change is refused: {problem.refusal[1][:300]}"
        named = InvalidScenario(f"{name}: {text}", literal=problem.literal)
        named.refusal = problem.refusal
        return Reference(workload, problem=named)
    if isinstance(trial, Death):
        text = f"the process of {name} without faults {trial.why}"
        return Reference(workload, problem=InvalidScenario(text))
    ends = (*trial.ends, *(end if isinstance(end, EndState) else None for end in varied))
    text = _objection(workload, trial, stage.name)
    objection = InvalidScenario(text) if text else None
    return Reference(workload, trial, ends, objection, stage.environment.is_up)


def _objection(workload: Workload, trial: Trial, component: str) -> str:
    """Return why a run is no standard for others; empty if it is one."""
    name, outcome, observed = workload.scenario.name, trial.outcome, trial.observed
    # A sample that was accepted before may be denied when it is created again.
    denied = "liveness: step Apply" if 0 < workload.since_s < inf else ""
    has_panicked = is_covered_by(outcome.signature, "program: panics")
    if outcome.signature not in {"", denied, BUSY_LOOP} and not has_panicked:
        text = f"{name} does not hold even without faults: {outcome.violations[0].text}"
        return text + causes(observed)
    # kopf records the failure of a handler in the resource, which is no work.
    has_worked = observed.writes and not (
        failed_handlers(observed.log)
        and all(event.is_custom and event.effect == "changed" for _, event in observed.writes)
    )
    if workload.needs_writes and not (has_worked or outcome.violations):
        reasons = causes(observed) or ": check the namespace that it watches"
        return f"{component} changes nothing in {name}{reasons}"
    return ""
