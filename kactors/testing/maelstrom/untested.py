"""The faults that the user has asked for, and that a test has not tested or could not inject."""

from __future__ import annotations

from math import inf
from typing import Final

from kactors.evidence.notice import Notice
from kactors.faults import Bounce, ClockDrift, ClockJump, Crash
from kactors.faults.disk import DiskFault, LoseDisk
from kactors.faults.network_fault import NetworkFault
from kactors.faults.reasons import why_missed, worth_a_warning
from kactors.testing.evidence import named_without_effect
from kactors.testing.maelstrom.nemesis import draw_strikes
from kactors.testing.maelstrom.process import why_no_tracer
lazy from kactors.faults import FaultPlan
lazy from kactors.faults.fault import Fault
lazy from kactors.testing.maelstrom.cluster import Cluster
lazy from kactors.testing.maelstrom.settings import Settings

#: The faults that need the simulation's disks or clocks.
_SIMULATED: Final = (Bounce, Crash, DiskFault, LoseDisk, ClockJump, ClockDrift)


def untested_faults(cluster: Cluster, settings: Settings) -> dict[str, Notice]:
    """Return a notice for each fault without an effect, by a key that is the same for all seeds."""
    if cluster.injector is None or cluster.ended_early:
        return {}
    entries = worth_a_warning(cluster.injector.without_effect(), cluster.injector.plan.faults)
    needless = on_unused_links(cluster)
    reasons = {
        entry.fault: why_missed(entry, cluster.world.hosts)
        for entry in entries
        if entry.fault not in needless
    }
    if settings.plan is None:
        return _of_names(settings, reasons)
    case = "drawn" if settings.nemesis else ""  # the replay of random faults has them as its plan
    return {key: gap.in_case(case) for key, gap in _of_plan(settings.plan, reasons).items()}


def on_unused_links(cluster: Cluster) -> list[Fault]:
    """Return the faults of links during which nodes that never talk have served their clients.

    These affect no message, but they are tested: the nodes have shown that they need no links.
    """
    if cluster.injector is None or cluster.have_talked:
        return []
    faults = []
    for span in cluster.injector.spans():
        if not span.felt and isinstance(span.fault, NetworkFault):
            end_ns = inf if span.ended_ns is None else span.ended_ns
            if any(span.began_ns <= time_ns < end_ns for time_ns in cluster.served_ns):
                faults.append(span.planned or span.fault)
    return faults


def links_not_needed(kind: str) -> Notice:
    """Return the warning about a class of faults in `on_unused_links`."""
    text = (
        f"the nodes sent each other nothing, so {kind} affected no message; "
        "they served their clients while it lasted"
    )
    return Notice("fault-without-effect", text, case="unused", fault=kind)


def _of_names(settings: Settings, missed: dict[Fault, str]) -> dict[str, Notice]:
    """Return the gaps of ``--fault``; a name is tested if one of its random faults is."""
    gaps: dict[str, Notice] = {}
    tested: set[str] = set()
    times = (settings.time_limit, settings.nemesis_interval)
    for name, faults in draw_strikes(settings.nemesis, settings.nodes, settings.seed, *times):
        # Any faults of other classes only go with the first, as a restart does with bit rot.
        if any(fault.kind == faults[0].kind and fault not in missed for fault in faults):
            tested.add(name)
        elif faults:
            gaps[name] = named_without_effect(name, faults[0].kind)
    return {name: gap for name, gap in gaps.items() if name not in tested}


def _of_plan(plan: FaultPlan, missed: dict[Fault, str]) -> dict[str, Notice]:
    """Return the gaps of ``--fault-plan``, in which a fault of several links counts as one."""
    # A ring, or the loss of packets on all links, is a fault for each link, of which some are idle.
    tested = {_group_of(fault) for fault in plan if fault not in missed}
    gaps: dict[str, Notice] = {}
    for fault, reason in missed.items():
        if (key := _group_of(fault)) not in tested:
            text = f"the fault {fault!r} {reason}"
            gaps.setdefault(key, Notice("fault-without-effect", text, fault=fault.kind))
    return gaps


def _group_of(fault: Fault) -> str:
    """Return a key that is the same for the faults of links with one class and period."""
    if isinstance(fault, NetworkFault):
        return f"{fault.kind} {fault.start!r} {fault.end!r}"
    return repr(fault)


def ran_in_real_time(plan: FaultPlan) -> Notice:
    """Return the notice of a test without the tracer; a gap if its faults need that."""
    text = f"the test ran in real time, and may differ when it is repeated: {why_no_tracer()}"
    kinds = dict.fromkeys(fault.kind for fault in plan if isinstance(fault, _SIMULATED))
    if not kinds:
        return Notice("ran-in-real-time", text, case="timing")
    advice = (
        f"The nodes had the machine's disk and clocks, so {', '.join(kinds)} did not affect these: "
        "run the test on Linux, or choose other faults, such as reboot and partition"
    )
    return Notice("ran-in-real-time", f"{text.removesuffix('.')}. {advice}")
