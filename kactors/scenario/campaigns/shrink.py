"""Shrinking: simplifies a failing scenario, as long as it fails in the same way.

Faults are removed first, because that makes everything else faster; then steps, goals, clients,
objects and programs. Knobs get their defaults, and faults, the run and the number of hosts are
reduced. The result is always a scenario that was run and failed.

A goal also fails if its subject is removed, such as the Deployment of ``Ready("web")``, or the step
or the time that it needs. So these are removed only if the smaller scenario passes without faults.
It may even need a fault: then faults are removed only while it fails for the same reason.

Source: Zeller's delta debugging for lists; FoundationDB's and TigerBeetle's users have only seeds,
which a schedule that shrinks is meant to better.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, Final

import attrs

from kactors.cluster.errors import InvalidTopology
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At, For, Until
from kactors.scenario.assertions.goals import Eventually
from kactors.scenario.clients import ApiClients
from kactors.scenario.errors import InvalidScenario, ScenarioError
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import run
from kactors.scenario.scenario import Scenario
from kactors.search.delta_debugging import RUNS_MAX, Search, ddmin
from kactors.search.subject import with_ideal_timing

__all__ = ["RUNS_MAX", "Attempt", "Shrunk", "shrink"]


#: Pools with more nodes are shrunk by halves.
_NODES_FEW: Final = 4

Attempt = Callable[[Scenario, int], Outcome]
"""Runs a scenario with a seed."""


class _OutOfTime(Exception):
    """Ends a search whose time is over."""


@attrs.frozen
class Shrunk:
    """The simplest scenario that fails in the same way.

    Attributes:
        scenario: the smallest that failed in the same way.
        runs: that it took.
        complete: False if Ctrl-C ended the search: a smaller one may exist.
    """

    scenario: Scenario
    outcome: Outcome
    runs: int
    complete: bool = True


def shrink(
    scenario: Scenario,
    seed: int,
    *,
    runs_max: int = RUNS_MAX,
    attempt: Attempt | None = None,
    on_smaller: Callable[[Outcome, int], None] = lambda _outcome, _runs: None,
    has_time: Callable[[], bool] = lambda: True,
) -> Shrunk | None:
    """Return the simplest scenario that fails in the same way; None if the run does not fail.

    Args:
        runs_max: the maximum number of runs.
        attempt: runs a scenario; by default `run` without options.
        on_smaller: called with each simpler failing run, beginning with the original one, and the
            number of runs so far.
        has_time: returns False to end the search before its next run, as Ctrl-C does.
    """
    attempt = attempt or (lambda case, number: run(case, number)[0])
    outcome = attempt(scenario, seed)
    if not outcome.violations:
        return None

    def again(smaller: Scenario) -> Outcome | None:
        """Run a smaller scenario; return its outcome if it fails in the same way."""
        if not has_time():
            raise _OutOfTime
        try:
            repeated = attempt(smaller, seed)
        except InvalidTopology, ScenarioError:  # such as a goal whose object was left out
            return None
        if _cause_of(repeated) != _cause_of(outcome):
            return None
        on_smaller(repeated, runs_max - search.left)
        return repeated

    on_smaller(outcome, 1)
    search = Search(outcome.scenario, outcome, again, runs_max - 1)
    complete = True
    try:
        _run_shrink_passes(search, lambda smaller: attempt(smaller, seed).signature)
    except KeyboardInterrupt, _OutOfTime:
        complete = False
    return Shrunk(search.failure.scenario, search.failure, runs_max - search.left, complete)


def _cause_of(outcome: Outcome) -> list[tuple[str, str]]:
    return [(first.signature, first.finding.id) for first in outcome.violations[:1]]


#: Fields of which a failure may not need all values. Those of one group are given up together.
_PARTS: Final = (
    ("calls", "clients", "api_clients", "load"),
    ("workload", "controllers", "plugins", "programs"),
)


def _run_shrink_passes(
    search: Search[Scenario, Outcome], signature_of: Callable[[Scenario], str]
) -> None:
    guard = partial(_unless_missed, search, signature_of)
    fault_guard = _drop_faults(search, signature_of)
    search.descend(with_ideal_timing)
    _drop(search, search.best.later_seeds, _field_replacer("later_seeds"))
    _drop(search, search.best.script, _field_replacer("script"), guard)
    _drop_goals(search)
    # Any object may be needed by the clients of an application, whose code is not searched.
    for fields in _PARTS[:1] if search.best.clients else _PARTS:
        with guard():
            for name in fields:
                _drop_unnamed(search, name)
    _drop(search, search.best.topology.knobs, _with_knobs)
    with fault_guard():
        search.descend(_with_shorter_fault)
    for smaller in (_with_shorter_chaos, _fewer_hosts):
        with guard():
            search.descend(smaller)


def _drop[T](
    search: Search[Scenario, Outcome],
    items: Sequence[T],
    rebuilt: Callable[[Scenario, tuple[T, ...]], Scenario],
    guard: Callable[[], AbstractContextManager[None]] = nullcontext,
) -> None:
    """Remove the unnecessary items of a field; ``guard`` may undo each removal."""
    whole = search.best

    def fails_with_subset(subset: tuple[T, ...]) -> bool:
        try:
            smaller = rebuilt(whole, subset)
        except InvalidScenario, InvalidTopology:  # such as a fault at a program that was left out
            return False
        with guard():
            has_failed = search.tries(smaller)
        return has_failed and search.best is smaller

    ddmin(items, fails_with_subset)


def _drop_faults(
    search: Search[Scenario, Outcome], signature_of: Callable[[Scenario], str]
) -> Callable[[], AbstractContextManager[None]]:
    """Remove the unnecessary faults; return the guard for further changes of the others."""
    whole, with_faults = search.best, _field_replacer("faults", FaultPlan)
    guard: Callable[[], AbstractContextManager[None]] = nullcontext
    if search.failure.violations[0].by == "goal":
        guard = partial(_unless_reason_changes, search, signature_of)
    with guard():
        fails_without_faults = bool(whole.plan.faults) and search.tries(with_faults(whole, ()))
    if not fails_without_faults:  # then a goal needs none of them
        guard = nullcontext

    def with_some(scenario: Scenario, faults: tuple[Any, ...]) -> Scenario:
        return with_faults(scenario, faults) if faults else search.best  # none were just tried

    _drop(search, search.best.plan.faults, with_some, guard)
    return guard


@contextmanager
def _unless_reason_changes(
    search: Search[Scenario, Outcome], signature_of: Callable[[Scenario], str]
) -> Iterator[None]:
    """Undo changes in the context after which a goal fails in other words, or is never met."""
    best, failure = search.best, search.failure

    def is_only_late(scenario: Scenario) -> bool:
        goals = tuple(
            attrs.evolve(goal, within=None)
            if isinstance(goal, Eventually) and failure.signature == f"goal: {goal.name}"
            else goal
            for goal in scenario.goals
        )
        if goals != tuple(scenario.goals) and search.left > 0:
            search.left -= 1
            with suppress(ScenarioError):
                return signature_of(attrs.evolve(scenario, goals=goals)) != failure.signature
        return False

    is_same = False
    try:
        yield
        is_same = search.best is best or (
            _wording(search.failure) == _wording(failure)
            and (is_only_late(search.best) or not is_only_late(best))
        )
    finally:
        if not is_same:
            search.best, search.failure = best, failure


def _drop_goals(search: Search[Scenario, Outcome]) -> None:
    """Remove all goals except for the violated one."""
    violated = search.failure.signature.removeprefix("goal: ")
    goals = tuple(goal for goal in search.best.goals if goal.name == violated)
    if not search.tries(attrs.evolve(search.best, goals=goals)):
        _drop(search, search.best.goals, _field_replacer("goals"))


def _drop_unnamed(search: Search[Scenario, Outcome], name: str) -> None:
    """Remove the values of a field that nothing else in the scenario refers to."""
    if name == "api_clients":
        if search.best.api_clients.count:
            search.tries(attrs.evolve(search.best, api_clients=ApiClients(0)))
        return
    best = search.best
    others = repr((best.goals, best.plan, best.script, () if name == "calls" else best.calls))
    words, called = _names_in(others), _names_in(repr(best.calls))
    # A Service has the name of the workload behind it: only its clients need it.
    named = {
        id(part)
        for part in getattr(best, name)
        if (called if _is_service(part) else words) & set(_names_of(part))
    }

    def scenario_with(whole: Scenario, subset: tuple[Any, ...]) -> Scenario:
        chosen = {id(part) for part in subset} | named
        values: Any = [part for part in getattr(whole, name) if id(part) in chosen]
        return attrs.evolve(whole, **{name: values})

    free = [part for part in getattr(best, name) if id(part) not in named]
    if free:
        _drop(search, free, scenario_with, partial(_unless_newly_blocked, search))


def _names_in(text: str) -> set[str]:
    """Return the words of a text that may name an object; ``web.shop`` also names ``web``."""
    words = set(re.findall(r"[\w.-]+", text))
    return words | {word.partition(".")[0] for word in words}


@contextmanager
def _unless_newly_blocked(search: Search[Scenario, Outcome]) -> Iterator[None]:
    """Undo a removal in the context after which the explanation of the failure has a new blocker.

    The text of a violation may not show that: calls are "not served" if their Service lacks the
    port, and also if it is gone. With faults, blockers vary with the timing, and `_unless_missed`
    compares with a run without faults instead.
    """
    best, failure = search.best, search.failure
    yield
    if not best.plan.faults and not _blockers_of(search.failure) <= _blockers_of(failure):
        search.best, search.failure = best, failure


def _blockers_of(outcome: Outcome) -> set[tuple[object, ...]]:
    return {blocker.likeness for blocker in outcome.violations[0].explanation.blockers}


def _is_service(value: Any) -> bool:
    return isinstance(value, dict) and value.get("kind") == "Service"


def _names_of(value: Any) -> Iterator[str]:
    """Yield the names under which other parts of a scenario can refer to a value."""
    if isinstance(value, dict):
        metadata = value.get("metadata") or {}
        yield str(metadata.get("name"))
        yield from map(str, (metadata.get("labels") or {}).values())
        return
    for name in ("service", "name"):
        if hasattr(value, name):
            yield str(getattr(value, name))


@contextmanager
def _unless_missed(
    search: Search[Scenario, Outcome], signature_of: Callable[[Scenario], str]
) -> Iterator[None]:
    """Undo removals in the context if they alone cause the failure."""
    best, failure = search.best, search.failure
    is_caused_by_faults = False
    try:
        yield
        smaller = search.best
        # What fails without faults anyway must still do so in the same words.
        is_caused_by_faults = smaller == best or (
            not smaller.plan.faults and _wording(search.failure) == _wording(failure)
        )
        if not is_caused_by_faults and (smaller.plan.faults or smaller.script) and search.left > 0:
            search.left -= 1
            # Steps are suspected only if there are no faults, because a goal may need them.
            script = smaller.script if smaller.plan.faults else ()
            with suppress(InvalidTopology, ScenarioError):
                calm = attrs.evolve(smaller, faults=FaultPlan(), script=script)
                is_caused_by_faults = signature_of(calm) != failure.signature
    finally:
        if not is_caused_by_faults:
            search.best, search.failure = best, failure


def _wording(outcome: Outcome) -> str:
    return re.sub(r"\d+", "0", outcome.violations[0].text)


def _field_replacer(
    name: str, build: Callable[[tuple[Any, ...]], Any] = tuple
) -> Callable[[Scenario, tuple[Any, ...]], Scenario]:
    """Return a function that replaces one field of a scenario."""
    return lambda whole, subset: attrs.evolve(whole, **{name: build(subset)})


def _with_knobs(whole: Scenario, knobs: tuple[tuple[str, Any], ...]) -> Scenario:
    return attrs.evolve(whole, topology=attrs.evolve(whole.topology, knobs=dict(knobs)))


def _with_shorter_fault(scenario: Scenario) -> Iterator[Scenario]:
    """Yield scenarios in which one fault lasts half as long."""
    for plan in scenario.plan.milder():
        yield attrs.evolve(scenario, faults=plan)


def _with_shorter_chaos(scenario: Scenario) -> Iterator[Scenario]:
    """Yield the scenario with a chaos phase that ends with the last fault or step."""
    ends = [step.at_s + 1 for step in scenario.script]
    for fault in scenario.plan:
        if not isinstance(fault.start, At):
            return
        match fault.end:
            case For(seconds=seconds):
                ends.append(fault.start.seconds + seconds + 1)
            case Until(seconds=seconds):
                ends.append(seconds + 1)
            case _:
                ends.append(fault.start.seconds + 1)
    end_s = float(round(max(ends, default=1.0) + 0.5))
    if end_s < scenario.chaos_s:
        later_seeds = [pair for pair in scenario.later_seeds if pair[0] < end_s]
        yield attrs.evolve(scenario, chaos_s=end_s, later_seeds=later_seeds)


def _fewer_hosts(scenario: Scenario) -> Iterator[Scenario]:
    """Yield the scenario with fewer masters or nodes, unless faults name the removed ones."""
    topology = scenario.topology
    changes: list[dict[str, Any]] = []
    if topology.masters > 1:
        changes.append({"masters": 1})
    for index, pool in enumerate(topology.pools):
        others = (*topology.pools[:index], *topology.pools[index + 1 :])
        if others:
            changes.append({"pools": others})
        if pool.count > 1:
            count = pool.count // 2 if pool.count > _NODES_FEW else pool.count - 1
            smaller = attrs.evolve(pool, count=count)
            pools = (*topology.pools[:index], smaller, *topology.pools[index + 1 :])
            changes.append({"pools": pools})
    for change in changes:
        try:
            yield attrs.evolve(scenario, topology=attrs.evolve(topology, **change))
        except InvalidScenario, InvalidTopology:
            continue
