"""Generates random schedules.

Theory of operation
===================

Every choice is a call of `Rng.below`, whose result 0 is always the mildest. With a seeded stream
this generates arbitrary schedules; with hypothesis, the schedules shrink towards no faults, three
members and one entry per append.

Three rules matter more than the number of runs (see docs/results/planted_bugs.md): the length of a
schedule is chosen first; each run has only some kinds of faults, and knobs with extreme values
(swarm testing; Groce et al., ISSTA 2012); and some faults are *scripts*, a few steps like those of
a known failure, which random faults hardly ever produce. Half of the runs consist of one such
script, so that they are short and nothing else interferes.
"""

from collections.abc import Sequence
from typing import Final

import attrs

from kactors.testing.raft.adapters.protocol import Capability, Rng
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.schedules.fault_scripts import FAULT_SCRIPTS
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Calm, Kind, Origin, RaftFault, Schedule, Target

#: Kinds that need a capability or a trait.
_NEEDS: Final[dict[Kind, Capability | Trait]] = {
    Kind.LOSE_DISK: Capability.REJOIN,
    Kind.CHANGE: Capability.MEMBERSHIP,
    Kind.TRANSFER: Capability.TRANSFER,
    Kind.COMPACT: Capability.SNAPSHOTS,
    Kind.BIT_ROT: Capability.REJOIN,
    Kind.ANY_CHANGE: Trait.CHANGES_AT_COMMIT,
    Kind.ANY_TRANSFER: Trait.TIMEOUT_NOW,
    Kind.READS: Capability.READS,
    Kind.BATCH: Trait.HINTS,
    Kind.HINT: Trait.HINTS,
}
#: The kinds that storms draw. The others are left to `schedules.aimed_storm`.
_STORM_KINDS: Final = tuple(Kind)[: tuple(Kind).index(Kind.HEAL) + 1]
_LENGTHS: Final = (0, 5, 5, 20, 20, 20, 60, 60)
_TARGETS: Final = (
    Target.LEADER,
    Target.ANY,
    Target.LEADER,
    Target.ANY,
    Target.OLD_LEADER,
    Target.MOST_BEHIND,
    Target.MOST_AHEAD,
    Target.LAST_VOTER,
)


def storm(rng: Rng, capabilities: frozenset[Capability]) -> Schedule:
    """Return a random schedule for an implementation with these ``capabilities``."""
    length = random_choice(rng, _LENGTHS)
    knobs = draw_knobs(rng, capabilities)
    offered = [kind for kind in offered_kinds(capabilities) if kind in _STORM_KINDS]
    kinds = _draw_kinds(rng, offered)
    timeout_ms = knobs.election_ticks * knobs.tick_ms
    faults: list[RaftFault] = []
    style = rng.below(4)
    if style > 1:
        script = random_choice(
            rng, [script for script in FAULT_SCRIPTS if script.kinds <= set(offered)]
        )
        if script.leases and Capability.READS in capabilities:
            knobs = attrs.evolve(knobs, check_quorum=True, lease_reads=True)
        for _ in range(1 + rng.below(3)):
            faults.extend(step for step in script.steps(rng, timeout_ms) if step.kind in offered)
        length = 0
    scripts = [script for script in FAULT_SCRIPTS if style and script.kinds <= set(kinds)]
    while len(faults) < length:
        if scripts and rng.below(3) == 0:
            steps = random_choice(rng, scripts).steps(rng, timeout_ms)
            faults.extend(fault for fault in steps if fault.kind in offered)
        else:
            faults.append(_draw_fault(rng, kinds, timeout_ms))
    return Schedule(
        knobs=knobs,
        faults=tuple(faults),
        calm=(Calm.ALL, Calm.ALL, Calm.MAJORITY, Calm.BRIDGE)[rng.below(4)],
        warm_up_ms=(3, 1, 6)[rng.below(3)] * timeout_ms,
        wind_down_ms=(1, 0, 3)[rng.below(3)] * timeout_ms,
        seed=rng.below(1 << 32),
        origin=Origin.DRAWN,
    )


def offered_kinds(
    capabilities: frozenset[Capability], traits: frozenset[Trait] = frozenset()
) -> list[Kind]:
    """Return the kinds of faults that an implementation can be given."""
    offers = {*capabilities, *traits}
    return [kind for kind in Kind if kind not in _NEEDS or _NEEDS[kind] in offers]


def random_choice[T](rng: Rng, choices: Sequence[T]) -> T:
    """Return one of the choices; the first is the mildest."""
    return choices[rng.below(len(choices))]


def draw_knobs(rng: Rng, capabilities: frozenset[Capability]) -> Knobs:
    """Return random settings, many of them extreme."""
    snapshots = Capability.SNAPSHOTS in capabilities
    election = random_choice(rng, (10, 4, 20, 6))
    check_quorum = rng.below(3) != 2
    in_order = rng.below(2) == 1
    lease = Capability.READS in capabilities and check_quorum and rng.below(2) == 1
    mib = 1 << 20
    return Knobs(
        members=random_choice(rng, (3, 3, 3, 5, 5, 4, 2, 7, 1)),
        election_ticks=election,
        heartbeat_ticks=random_choice(rng, (1, 1, 2, 3)),
        pre_vote=rng.below(3) != 2,
        check_quorum=check_quorum,
        lease_reads=lease,
        append_entries=random_choice(rng, (1, 1, 2, 8, 1024)),
        append_bytes=random_choice(rng, (mib, mib, 1, 64)),
        # A wide window over links that reorder makes storms of repetitions, not bugs.
        inflight=random_choice(rng, (4, 1, 2))
        if not in_order
        else random_choice(rng, (16, 1, 2, 256)),
        inflight_bytes=random_choice(rng, (mib, mib, 40)),
        uncommitted_bytes=random_choice(rng, (mib, mib, 60, 200)),
        applying_bytes=random_choice(rng, (mib, mib, 1)),
        chunk_bytes=random_choice(rng, (1 << 18, 5, 11)),
        chunk_window=random_choice(rng, (8, 1, 2)),
        snapshot_every=random_choice(rng, (0, 0, 40, 5)) if snapshots else 0,
        snapshot_keep=random_choice(rng, (0, 3, 20)),
        durable_state=rng.below(3) == 2,
        latency_ms=random_choice(rng, (1, 10, 50, 50, 150, 400)),
        in_order=in_order,
        loss=random_choice(rng, (0, 0, 10, 80)),
        repeat=random_choice(rng, (0, 0, 100)),
        echo=random_choice(rng, (0, 0, 0, 30)),
        sync_ms=random_choice(rng, (0, 0, 5, 60, 300)),
        drain_ms=random_choice(rng, (0, 0, 0, 5, 40)),
        apply_ms=random_choice(rng, (0, 0, 0, 20)),
        load_ms=random_choice(rng, (200, 50, 200, 500, 1000)),
        payload_bytes=random_choice(rng, (0, 0, 30)),
        forward=rng.below(3) == 2,
    )


def _draw_kinds(rng: Rng, offered: Sequence[Kind]) -> list[Kind]:
    """Return a random selection of fault kinds, at least one."""
    share = random_choice(rng, (4, 2, 8))
    chosen = [kind for kind in offered if rng.below(8) < share]
    return chosen or [random_choice(rng, offered)]


def _draw_fault(rng: Rng, kinds: Sequence[Kind], timeout_ms: int) -> RaftFault:
    kind = random_choice(rng, kinds)
    tenth = max(1, timeout_ms // 10)
    return RaftFault(
        kind,
        random_choice(rng, _TARGETS),
        after_ms=random_choice(
            rng, (0, tenth, timeout_ms // 2, timeout_ms, 2 * timeout_ms, tenth // 5)
        ),
        span_ms=random_choice(
            rng, (timeout_ms, tenth, 2 * timeout_ms, timeout_ms // 2, 4 * timeout_ms)
        ),
        pick=rng.below(192) if kind is Kind.CHANGE else rng.below(24),
    )
