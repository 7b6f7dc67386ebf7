"""The level of detail at which a scenario really runs.

A run at ``fast`` must not pass because a fault had nothing to strike. So whatever ``fast`` cannot
express makes that run ``exact``, and the result says why.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final

import attrs

from kactors.cluster.detail import exact_fault, exact_knobs, exact_setting, parts_of
from kactors.cluster.topology import EXACT, FAST, Topology
from kactors.scenario.zones import initial_plan
lazy from kactors.scenario.scenario import Scenario

#: In a hunt at ``fast``, one of so many seeds is exact.
EXACT_ONE_IN: Final = 20


def with_detail(scenario: "Scenario", detail: str | None, lean: bool | None = None) -> "Scenario":
    """Return a scenario with another level of detail; None keeps that of its topology."""
    topology = scenario.topology
    chosen = (detail or topology.detail, topology.lean if lean is None else lean)
    if chosen == (topology.detail, topology.lean):
        return scenario
    return attrs.evolve(scenario, topology=attrs.evolve(topology, detail=chosen[0], lean=chosen[1]))


def is_exact_seed(seed: int) -> bool:
    """Return whether a hunt at ``fast`` runs a seed at ``exact``.

    The place of that seed moves from block to block, so that seeds with a regular distance, such as
    those of ``--runs 20``, get their share, too.

    Example:
        >>> [seed for seed in range(100) if is_exact_seed(seed)]
        [15, 34, 53, 72, 91]
    """
    return (seed + seed // EXACT_ONE_IN) % EXACT_ONE_IN == 15


def for_hunt(scenario: "Scenario", seed: int) -> "Scenario":
    """Return a scenario at the level of detail that a hunt uses for a seed."""
    if scenario.topology.detail == FAST and is_exact_seed(seed):
        return _made_exact(scenario, f"a hunt runs one seed in {EXACT_ONE_IN} at exact")
    return scenario


def at_needed_detail(scenario: "Scenario", oracles: Iterable[object] = ()) -> "Scenario":
    """Return a scenario with a fault plan at ``exact`` if it needs that; otherwise as it is.

    Args:
        oracles: the classes of the run's oracles, or partial functions of them.
    """
    if scenario.topology.detail == FAST:
        part = next(_exact_parts(scenario, oracles), "") or exact_setting(scenario.topology)
        if part:
            return _made_exact(scenario, f"fast cannot express {part}")
    return scenario


def with_drawn_knobs(scenario: "Scenario", before: Topology) -> "Scenario":
    """Return a storm's scenario without the drawn knobs that would be its only need for ``exact``.

    Nearly every storm turns a knob of Raft's log, so no seed would be left at ``fast``.

    Args:
        before: the topology with the user's own knobs.
    """
    topology = scenario.topology
    if topology.detail != FAST or exact_setting(before) or any(_exact_parts(scenario, ())):
        return scenario
    unused = exact_knobs(topology)
    knobs = {name: value for name, value in topology.knobs if name not in unused}
    return attrs.evolve(scenario, topology=attrs.evolve(topology, knobs=knobs))


def _made_exact(scenario: "Scenario", reason: str) -> "Scenario":
    topology = attrs.evolve(scenario.topology, detail=EXACT)
    return attrs.evolve(scenario, topology=topology, exact_because=reason)


def _exact_parts(scenario: "Scenario", oracles: Iterable[object]) -> Iterator[str]:
    """Yield a name for each fault, step, goal and oracle that needs ``exact``."""
    masters = scenario.topology.master_names
    yield from filter(None, (exact_fault(fault, masters) for fault in initial_plan(scenario)))
    for step in scenario.script:
        if getattr(step, "needs_exact", False):
            yield f"the step {type(step).__name__}"
    for goal in scenario.goals:
        if any(getattr(part, "needs_exact", False) for part in parts_of(goal)):
            yield f"the goal {goal.name!r}"
    for oracle in oracles:
        kind: Any = getattr(oracle, "func", oracle)
        if getattr(kind, "needs_exact", False):
            yield f"the oracle {kind.name!r}"
