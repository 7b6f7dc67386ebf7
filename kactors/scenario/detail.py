"""The level of detail at which a scenario really runs.

A run at ``fast`` must not pass because a fault had nothing to strike. So whatever ``fast`` cannot
express makes that run ``exact``, and the result says why.
"""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, Final

import attrs

from kactors.cluster.addresses import ETCD
from kactors.cluster.detail import exact_knobs, exact_setting
from kactors.cluster.topology import EXACT, FAST, Topology
from kactors.etcd.server.membership import HasStarted, PeerMessages, Publish
from kactors.faults.disk import DiskFault, LoseDisk
from kactors.faults.fault import SYMBOL, Fault
from kactors.faults.when import Messages, matches, matches_address
from kactors.wire import tag_of

if TYPE_CHECKING:
    from kactors.scenario.scenario import Scenario

#: In a hunt at ``fast``, one of so many seeds is exact.
EXACT_ONE_IN: Final = 20
#: The messages between members of etcd, which a shared store does not send.
_PEER_TAGS: Final = tuple(map(tag_of, (PeerMessages, HasStarted, Publish)))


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
    those of ``--seeds 20``, get their share, too.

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
    for fault in scenario.plan:
        if _strikes_disk(fault, masters):
            yield f"the fault {fault.kind} on a master"
        for part in _parts_of(fault):
            if isinstance(part, Messages) and _matches_raft(part, masters):
                yield f"the fault {fault.kind}, whose pattern matches Raft's messages"
    for step in scenario.script:
        if getattr(step, "needs_exact", False):
            yield f"the step {type(step).__name__}"
    for goal in scenario.goals:
        if any(getattr(part, "needs_exact", False) for part in _parts_of(goal)):
            yield f"the goal {goal.name!r}"
    for oracle in oracles:
        kind: Any = getattr(oracle, "func", oracle)
        if getattr(kind, "needs_exact", False):
            yield f"the oracle {kind.name!r}"


def _strikes_disk(fault: Fault, masters: tuple[str, ...]) -> bool:
    """Return whether a fault may change the disk of a master."""
    return isinstance(fault, DiskFault | LoseDisk) and (
        fault.host in masters
        or (fault.host.startswith(SYMBOL) and not fault.host.startswith("@pod:"))
    )


def _matches_raft(pattern: Messages, masters: tuple[str, ...]) -> bool:
    """Return whether a pattern may match a message from one member of etcd to another."""
    return any(matches(pattern.tag, tag) for tag in _PEER_TAGS) and any(
        matches_address(pattern.source, source, ETCD)
        and matches_address(pattern.target, target, ETCD)
        for source in masters
        for target in masters
        if source != target
    )


def _parts_of(value: object) -> Iterator[object]:
    """Yield a value and all that it consists of, such as triggers and nested conditions."""
    yield value
    if isinstance(value, tuple):
        parts: Iterable[object] = value
    else:
        kind = type(value)
        parts = attrs.astuple(value, recurse=False) if attrs.has(kind) else ()  # type: ignore[arg-type]  # `has` has checked it
    for part in parts:
        yield from _parts_of(part)
