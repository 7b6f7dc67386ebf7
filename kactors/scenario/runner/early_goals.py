"""Finds the goals that were decided before anything disturbed the cluster, and words the advice."""

from collections.abc import Iterator, Sequence
from math import ceil, floor, inf
from typing import Final

import attrs

from kactors.evidence.notice import Notice
from kactors.faults.injector import Injector
from kactors.faults.when import At
from kactors.interpreter import classes
from kactors.scenario.assertions.goals import Always, Goal
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.runner.timeline import GoalOutcome
from kactors.scenario.why.fault_periods import fault_text

#: Goals are checked at whole seconds, and a fault at the same second has already struck then.
SAME_TIME_S: Final = 1e-6


@classes.frozen
class _Onset:
    """The beginning of a fault, a step or a load.

    Attributes:
        text: such as ``the fault Bounce('n1')``.
        over_s: a whole second at which it is over, whatever the seed.
    """

    at_s: float
    text: str
    over_s: int


def decided_s(goal: Goal, outcome: GoalOutcome) -> float:
    """Return the time of a goal's last check; infinity if it was open until the end."""
    if isinstance(goal, Always):
        return inf if goal.until is None or goal.until == inf else floor(goal.until)
    return inf if outcome.at_s is None else outcome.at_s


def has_seen(goal: Goal, outcome: GoalOutcome, at_s: float) -> bool:
    """Return whether something that began at a time could affect the result of a goal."""
    last_s = decided_s(goal, outcome)
    # In the instant itself the cluster has not reacted yet, unless the condition has just changed.
    has_changed = outcome.false_since_s is not None and outcome.true_since_s == last_s
    return last_s > at_s + (-SAME_TIME_S if has_changed else SAME_TIME_S)


def early_goals(
    environment: RunEnvironment,
    results: Sequence[tuple[Goal, GoalOutcome]],
    test_faults: Sequence[Injector] | None = None,
) -> Iterator[tuple[str, Notice | None]]:
    """Yield a key and a gap for each goal that held before the first fault or step began.

    If nothing has disturbed the run, the gap is None: the run has nothing to complain of, but
    it must not count as the one seed that has tested the goal.

    Args:
        results: the goals with their outcomes.
        test_faults: in a test of pytest, the injectors of the faults that the goals are about.
    """
    first = _first_onset(environment, environment.injectors if test_faults is None else test_faults)
    for goal, outcome in results:
        if goal.baseline or not (outcome.met and outcome.judged):
            continue
        last_s = decided_s(goal, outcome)
        if first is None and last_s < inf:
            yield f"goal {goal.name}", None
        elif first is not None and not has_seen(goal, outcome, first.at_s):
            if isinstance(goal, Always):
                remedy = "to check it from then on, remove its `until` or give a later one"
            elif test_faults is not None:
                remedy = "to check the recovery, call `require` after the fault has ended"
            else:
                remedy = (
                    f"to check the recovery, give it `after: {first.over_s}s` "
                    f"(after={first.over_s} in Python); to check it all along, use `always`"
                )
            text = (
                f"the goal {goal.name!r} was decided at {round(last_s, 1):g} s, before "
                f"{first.text} at {round(first.at_s, 1):g} s could affect it: {remedy}; if it is "
                "about the time before, give it `baseline: true` (baseline=True)"
            )
            yield f"goal {goal.name}", Notice("goal-decided-early", text, goal=goal.name)


def _first_onset(environment: RunEnvironment, injectors: Sequence[Injector]) -> _Onset | None:
    """Return the first fault that has struck, or the first step or load if that was earlier."""
    scenario, clock = environment.scenario, environment.clock
    healed_s = ceil(scenario.chaos_s)
    onsets = []
    for span in (span for injector in injectors for span in injector.spans()):
        fault, over_s = span.fault, healed_s
        is_fixed = isinstance(fault.start, At) and not scenario.is_drawn
        if is_fixed and fault.lasting and span.ended_ns is not None:
            over_s = ceil(clock.seconds(span.ended_ns) - SAME_TIME_S)
        if span.felt or fault.stops_host:
            text = f"the fault {fault_text(fault)}"
            onsets.append(_Onset(clock.seconds(span.began_ns), text, over_s))
    first_fault = min(onsets, key=_order, default=None)
    ends = {step: record.ended_s for step, record in environment.admin.performed.items()}
    onsets += [
        _Onset(step.at_s, f"the step {step.summary}", floor(ends.get(repr(step), step.at_s)) + 1)
        for step in scenario.script
    ]
    # A load from time 0 on is the background of the faults, unless it is all that happens.
    loads = [load for load in scenario.load if load.start_s > 0 or not onsets]
    onsets += [_Onset(load.start_s, f"the load `{load.name}`", healed_s) for load in loads]
    first = min((onset for onset in onsets if onset.at_s <= clock.now_s), key=_order, default=None)
    if first is None or first_fault is None:
        return first
    # A goal that has missed a step and a fault was probably meant for the fault.
    return attrs.evolve(first, over_s=max(first.over_s, first_fault.over_s))


def _order(onset: _Onset) -> tuple[float, int]:
    return onset.at_s, -onset.over_s
