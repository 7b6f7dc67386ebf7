"""Fault patterns: combinations of a few faults that tend to find bugs.

Each pattern is a function from a `Draw` to faults with random targets, strengths and durations.
`FAULT_PATTERNS` contains them by name. If a pattern would stop more masters than the budget allows,
it returns no faults.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

import attrs

from kactors.cluster.addresses import APISERVER, CONTROLLER_MANAGER, ETCD, KUBELET, SCHEDULER
from kactors.faults import disk as disks
from kactors.faults import host as hosts
from kactors.faults import network, services
from kactors.faults.fault import PEER, Fault
from kactors.faults.shapes import flapping_link, rolling_bounce, swizzle_clog
from kactors.faults.when import At, Until
from kactors.scenario.storms import disk_fault_patterns, message_fault_patterns
from kactors.scenario.storms.draw import Draw, FaultPattern, milliseconds
from kactors.transport.latency import Exponential, Latency, LogNormal

_MASTER_ACTORS: Final = (ETCD, APISERVER, SCHEDULER, CONTROLLER_MANAGER)
_NODE_ACTORS: Final = (KUBELET, "kube-proxy")
_JUMPS_S: Final = (0.5, 5.0, 60.0, 3600.0)
#: The longest time without a message on a link in use: kubelets renew their leases every ten
#: seconds, and etcd sends heartbeats ten times in a second.
_NODE_SILENCE_S: Final = 10.5
_MASTER_SILENCE_S: Final = 0.2
#: The number of messages that a fault with a probability should affect.
_AFFECTED: Final = 2.0

# -- links ---------------------------------------------------------------------------------


def _draw_link(draw: Draw) -> tuple[str, str]:
    """Return the ends of a link with traffic: masters, a node and its master, or a host and all.

    A kubelet talks to one apiserver at a time, so the links to the other masters carry nothing.
    """
    master = draw.named_master()
    others = [name for name in draw.topology.master_names if name != master]
    nodes = draw.topology.node_names
    match draw.chance.below(3):
        case 0 if others:
            return master, draw.pick(others)
        case 1 if nodes:
            node = draw.pick(nodes)
            return (f"{PEER}{node}" if others else master), node
    return "*", draw.host()


@attrs.frozen
class _Stretch:
    """A link and a period in which messages cross it.

    Attributes:
        messages: about how many do so at the least.
    """

    link: tuple[str, str]
    period: dict[str, Any]
    messages: float

    def share(self, draw: Draw) -> float:
        """Return a random probability that is high enough to affect some of the messages."""
        return max(draw.probability(), min(0.9, round(_AFFECTED / self.messages, 2)))


def _stretch(draw: Draw, span: tuple[At, Until]) -> _Stretch:
    """Return a random link, with the span extended to the time between two heartbeats on it."""
    link, (begin, end) = _draw_link(draw), span
    silence_s = _NODE_SILENCE_S if link[1] in draw.topology.node_names else _MASTER_SILENCE_S
    end_s = max(end.seconds, milliseconds(begin.seconds + silence_s))
    period = {"start": begin, "end": Until(end_s)}
    return _Stretch(link, period, (end_s - begin.seconds) / silence_s)


def _draw_blockage(kind: Callable[..., Fault], draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that blocks a link, in one direction or in both."""
    span, one_way = draw.span(), bool(draw.chance.below(2))
    stretch = _stretch(draw, span)
    return (kind(*stretch.link, one_way=one_way, **stretch.period),)


def _draw_isolate(draw: Draw) -> tuple[Fault, ...]:
    begin, end = draw.span()
    direction = draw.pick(tuple(network.Direction))
    host = draw.pick((draw.host(), draw.master()))
    return (network.Isolate(host, direction, start=begin, end=end),)


def _draw_partition(draw: Draw) -> tuple[Fault, ...]:
    """Return a partition between masters and nodes, between zones, or between masters."""
    begin, end = draw.span()
    masters, nodes = draw.topology.master_names, draw.topology.node_names
    everybody = (*masters, *nodes)
    match draw.chance.below(3):
        case 0 if nodes:
            subset = tuple(name for name in nodes if draw.chance.below(2))
            groups = (masters, draw.pick((subset, nodes)))
        case 1 if len(draw.topology.zones) > 1:
            zone = draw.pick(draw.topology.zones)
            inside = draw.topology.hosts_in(zone)
            groups = (inside, tuple(name for name in everybody if name not in inside))
        case _:
            subset = tuple(name for name in masters if draw.chance.below(2))
            groups = (subset, tuple(name for name in masters if name not in subset))
    if not all(groups):
        return ()
    one_way = not draw.chance.below(4)
    return (network.Partition(groups, start=begin, end=end, one_way=one_way),)


def _draw_bridge(draw: Draw) -> tuple[Fault, ...]:
    masters = list(draw.topology.master_names)
    if len(masters) < 3:
        return ()
    begin, end = draw.span()
    middle = masters.pop(draw.chance.below(len(masters)))
    half = len(masters) // 2
    left, right = tuple(masters[:half]), tuple(masters[half:])
    return (network.Bridge(left, (middle,), right, start=begin, end=end),)


def _draw_ring(draw: Draw) -> tuple[Fault, ...]:
    members = (*draw.topology.master_names, *draw.topology.node_names[:2])
    if len(members) < 3:
        return ()
    begin, end = draw.span()
    return (network.Ring(members, start=begin, end=end),)


def _draw_delay(draw: Draw) -> tuple[Fault, ...]:
    span, mean = draw.span(), draw.pick((0.005, 0.05, 0.2, 0.5))
    choices: tuple[Latency, ...] = (Exponential(mean), LogNormal(mean, 1.0))
    latency = draw.pick(choices)
    stretch = _stretch(draw, span)
    return (network.Delay(*stretch.link, latency, **stretch.period),)


def _draw_loss(draw: Draw) -> tuple[Fault, ...]:
    stretch = _stretch(draw, draw.span())
    return (network.Loss(*stretch.link, stretch.share(draw), **stretch.period),)


def _draw_disorder(kind: Callable[..., Fault], draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that delivers some messages twice, or out of order."""
    span, spread = draw.span(), draw.pick((0.01, 0.1, 1.0))
    stretch = _stretch(draw, span)
    return (kind(*stretch.link, stretch.share(draw), spread=spread, **stretch.period),)


def _draw_throttle(draw: Draw) -> tuple[Fault, ...]:
    span, rate = draw.span(), draw.pick((5e3, 2e4, 2e5))
    stretch = _stretch(draw, span)
    return (network.Throttle(*stretch.link, rate, **stretch.period),)


def _draw_swizzle(draw: Draw) -> tuple[Fault, ...]:
    several = draw.pick((draw.topology.master_names, draw.topology.node_names))
    return swizzle_clog(draw.chance, several, at=draw.start(), seconds=draw.length() + 1.0)


def _draw_flapping(draw: Draw) -> tuple[Fault, ...]:
    times = 2 + draw.chance.below(6)
    down, up = draw.pick((0.2, 1.0, 3.0)), draw.pick((0.2, 1.0, 5.0))
    link = _draw_link(draw)
    if link[1] in draw.topology.node_names:  # too quiet to notice a short cut
        link = ("*", draw.topology.master_names[times % len(draw.topology.master_names)])
    return flapping_link(*link, at=draw.start(), times=times, down=down, up=up)


# -- hosts and clocks ----------------------------------------------------------------------


def _draw_downtime(kind: Callable[..., Fault], draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that takes a host down for a while, if that is permitted."""
    host, (begin, end) = draw.host(), draw.span()
    forgets = kind is disks.LoseDisk
    if not draw.budget.permits(host, begin.seconds, end.seconds, forgets=forgets):
        return ()
    return (kind(host, start=begin, end=end),)


def _draw_crash(draw: Draw) -> tuple[Fault, ...]:
    """Return a crash of a host, which is restarted later or at the end."""
    host, (begin, end) = draw.host(), draw.span()
    for_good = not draw.chance.below(3)
    until_s = draw.chaos_s if for_good else end.seconds
    if not draw.budget.permits(host, begin.seconds, max(until_s, end.seconds)):
        return ()
    crash = hosts.Crash(host, start=begin)
    return (crash,) if for_good else (crash, hosts.Restart(host, start=At(end.seconds)))


def _draw_rolling_restart(draw: Draw) -> tuple[Fault, ...]:
    """Return a rolling restart of all nodes, or of all masters."""
    begin = draw.start()
    if draw.chance.below(2) and draw.topology.nodes:
        return rolling_bounce(draw.chance, draw.topology.node_names, at=begin, down=2.0, up=3.0)
    shaped = rolling_bounce(draw.chance, draw.topology.master_names, at=begin, down=3.0, up=20.0)
    return tuple(
        fault
        for fault in shaped
        if isinstance(fault.start, At)
        and isinstance(fault.end, Until)
        and draw.budget.permits(fault.hosts()[0], fault.start.seconds, fault.end.seconds)
    )


def _draw_pause(draw: Draw) -> tuple[Fault, ...]:
    begin, end = draw.span()
    return (hosts.Pause(draw.pick((draw.host(), draw.master())), start=begin, end=end),)


def _draw_component(draw: Draw) -> tuple[str, str]:
    """Return a host and the name of one of its components."""
    host = draw.host()
    return host, draw.pick(_NODE_ACTORS if host in draw.topology.node_names else _MASTER_ACTORS)


def _kill_actor(draw: Draw) -> tuple[Fault, ...]:
    """Return the failure of one component; for etcd, its whole process fails."""
    (host, name), begin = _draw_component(draw), draw.start()
    if name == ETCD and not draw.budget.permits(host, begin, begin + 5.0):
        return ()
    return (hosts.KillActor(f"{host}/{name}", start=At(begin)),)


def _stop_actor(draw: Draw) -> tuple[Fault, ...]:
    """Return a time in which one component is down, while its host refuses the callers."""
    (host, name), (begin, end) = _draw_component(draw), draw.span()
    if name == ETCD and not draw.budget.permits(host, begin.seconds, end.seconds + 5.0):
        return ()
    return (hosts.StopActor(f"{host}/{name}", start=begin, end=end),)


def _draw_clock_jump(draw: Draw) -> tuple[Fault, ...]:
    seconds = draw.pick(_JUMPS_S) * draw.pick((1, -1))
    return (hosts.ClockJump(draw.host(), seconds, start=At(draw.start())),)


def _draw_clock_drift(draw: Draw) -> tuple[Fault, ...]:
    begin, end = draw.span()
    ppm = draw.pick((100, 1_000, 10_000)) * draw.pick((1, -1))
    return (hosts.ClockDrift(draw.host(), ppm, start=begin, end=end),)


# -- pods ----------------------------------------------------------------------------------


def _draw_pod_fault(kind: Callable[..., Fault], draw: Draw) -> tuple[Fault, ...]:
    """Return a fault of some of the pods on a random node."""
    if not draw.topology.node_names:
        return ()
    pods = f"*/?nodes={draw.pick(draw.topology.node_names)}&percent={draw.pick((1, 50, 100))}"
    return (kind(pods, start=At(draw.start())),)


def _draw_reset(draw: Draw) -> tuple[Fault, ...]:
    if not draw.topology.node_names:
        return ()
    return (network.Reset(draw.pick(draw.topology.node_names), "*", start=At(draw.start())),)


def _draw_full_volume(draw: Draw) -> tuple[Fault, ...]:
    begin, end = draw.span_of_chaos()
    # The claims of a StatefulSet end with the numbers of its pods.
    return (services.VolumeFull(draw.pick(("*", "*-0", "*-1")), start=begin, end=end),)


POD_PATTERNS: Final[Mapping[str, FaultPattern]] = {
    "kill": partial(_draw_downtime, hosts.Kill),
    "reset": _draw_reset,
    "kill-process": partial(_draw_pod_fault, services.KillProcess),
    "out-of-memory": partial(_draw_pod_fault, services.OutOfMemory),
    "volume-full": _draw_full_volume,
}
"""Patterns for applications, by name; a storm uses them only if it names them."""

FAULT_PATTERNS: Final[Mapping[str, FaultPattern]] = {
    "cut": partial(_draw_blockage, network.Cut),
    "isolate": _draw_isolate,
    "partition": _draw_partition,
    "bridge": _draw_bridge,
    "ring": _draw_ring,
    "delay": _draw_delay,
    "loss": _draw_loss,
    "duplicate": partial(_draw_disorder, network.Duplicate),
    "reorder": partial(_draw_disorder, network.Reorder),
    "throttle": _draw_throttle,
    "clog": partial(_draw_blockage, network.Clog),
    "swizzle-clog": _draw_swizzle,
    "flapping-link": _draw_flapping,
    "drop": message_fault_patterns.drop,
    "lost-answers": message_fault_patterns.lost_answers,
    "hold": message_fault_patterns.hold,
    "late-writes": message_fault_patterns.late_writes,
    "late-cache": message_fault_patterns.late_cache,
    "late-informer": message_fault_patterns.late_informer,
    "crash": _draw_crash,
    "bounce": partial(_draw_downtime, hosts.Bounce),
    "reboot": partial(_draw_downtime, hosts.Reboot),
    "rolling-bounce": _draw_rolling_restart,
    "pause": _draw_pause,
    "kill-actor": _kill_actor,
    "stop-actor": _stop_actor,
    "clock-jump": _draw_clock_jump,
    "clock-drift": _draw_clock_drift,
    "slow-disk": disk_fault_patterns.slow_disk,
    "stalled-disk": disk_fault_patterns.stalled_disk,
    "disk-full": disk_fault_patterns.full_disk,
    "disk-read-error": disk_fault_patterns.read_error,
    "disk-write-error": partial(disk_fault_patterns.disk_error, disks.DiskWriteError),
    "disk-sync-error": partial(disk_fault_patterns.disk_error, disks.DiskSyncError),
    "torn-write": disk_fault_patterns.torn_write,
    "lose-disk": partial(_draw_downtime, disks.LoseDisk),
    "lost-write": partial(disk_fault_patterns.lying_disk, disks.LostWrite),
    "misdirected-write": partial(disk_fault_patterns.lying_disk, disks.MisdirectedWrite),
    "bit-rot": disk_fault_patterns.bit_rot,
}
"""Every pattern, by its name."""
