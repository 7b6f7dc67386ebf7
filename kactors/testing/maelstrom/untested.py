"""The faults that the user has asked for, and that a test has not tested or could not inject."""

from __future__ import annotations

from typing import Final

from kactors.evidence.notice import Notice
from kactors.faults import Bounce, ClockDrift, ClockJump, Crash
from kactors.faults.disk import DiskFault, LoseDisk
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
    reasons = {entry.fault: why_missed(entry, cluster.world.hosts) for entry in entries}
    if settings.plan is None:
        return _of_names(settings, reasons)
    case = "drawn" if settings.nemesis else ""  # the replay of random faults has them as its plan
    return {key: gap.in_case(case) for key, gap in _of_plan(settings.plan, reasons).items()}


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
    """Return the gaps of ``--fault-plan``, whose faults of one class and period count as one."""
    # A ring, or the loss of packets on all links, is a fault for each link, of which some are idle.
    tested = {_class_and_period(fault) for fault in plan if fault not in missed}
    gaps: dict[str, Notice] = {}
    for fault, reason in missed.items():
        if (key := _class_and_period(fault)) not in tested:
            text = f"the fault {fault!r} {reason}"
            gaps.setdefault(key, Notice("fault-without-effect", text, fault=fault.kind))
    return gaps


def _class_and_period(fault: Fault) -> str:
    return f"{fault.kind} {fault.start!r} {fault.end!r}"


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
