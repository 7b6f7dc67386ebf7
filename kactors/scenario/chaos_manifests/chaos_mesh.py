"""Converts the experiments of Chaos Mesh to faults.

Source: controllers/chaosimpl, controllers/podnetworkchaos (``mergeNetem``), pkg/netem.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, TypeAlias

import attrs

from kactors.faults import (
    At,
    BitRot,
    Bounce,
    ClockJump,
    Cut,
    Delay,
    DeletePods,
    DiskFull,
    DiskReadError,
    DiskSyncError,
    DiskWriteError,
    Duplicate,
    For,
    Isolate,
    KillContainers,
    Loss,
    PodCorrupt,
    PodDelay,
    PodDuplicate,
    PodLoss,
    PodPartition,
    PodReorder,
    PodThrottle,
    Reorder,
    SlowDisk,
    Throttle,
)
from kactors.faults.fault import Fault
from kactors.scenario.chaos_manifests.selection import ChaosTargets
from kactors.scenario.chaos_manifests.values import (
    InvalidManifest,
    NoCounterpart,
    bytes_per_second,
    probability,
    seconds,
    whole,
)
from kactors.scenario.omissions import Harmless
from kactors.transport.latency import Constant, Uniform

Spec = Mapping[str, Any]
Result: TypeAlias = Fault | str
"""A fault, or a note about an ignored part of an experiment."""

#: Every host, as one end of a link.
EVERYWHERE: Final = ChaosTargets(("*",))
#: A pod that is killed is started again by its kubelet after some such time.
_RESTART_S: Final = 5.0
#: A container that is killed once is not killed again when it has been started.
AT_ONCE_S: Final = 0.05
#: The duration of a typical operation of a simulated disk.
_DISK_OPERATION_S: Final = 1e-4
_ENOSPC: Final = 28
_SIDES: Final = {"to": "out", "from": "in", "both": "both"}
_NETEM: Final = ("delay", "loss", "duplicate", "corrupt", "rate")
_METHODS: Final = frozenset({"read", "write", "flush", "fsync"})
_REALTIME: Final = frozenset({"CLOCK_REALTIME", "CLOCK_REALTIME_COARSE"})


@attrs.frozen
class Span:
    """The start and the duration of a fault, in seconds."""

    start_s: float
    length_s: float

    @property
    def times(self) -> dict[str, Any]:
        """The start and end, as arguments of a fault."""
        return {"start": At(self.start_s), "end": For(self.length_s)}


def network_chaos(
    spec: Spec, sources: ChaosTargets, targets: ChaosTargets | None, span: Span
) -> Iterator[Result]:
    """Yield the faults for a ``NetworkChaos``."""
    direction, action = spec.get("direction") or "to", spec.get("action")
    if direction not in _SIDES:
        raise InvalidManifest(f"direction is {direction!r}: give to, from or both")
    if action not in {"partition", "bandwidth", "netem", *_NETEM[:-1]}:
        raise InvalidManifest(
            f"there is no action {action!r} of NetworkChaos: "
            "give partition, bandwidth, netem, delay, loss, duplicate or corrupt"
        )
    if spec.get("externalTargets") and targets is None:
        raise NoCounterpart("externalTargets: there is nothing outside of the cluster")
    if direction != "to" and targets is None and action != "partition":
        raise InvalidManifest(f"direction {direction!r} needs a target with action {action!r}")
    if sources.pods or (targets is not None and targets.pods):
        yield from _of_pods(spec, sources, targets, span)
        return
    if action == "partition" and targets is None:
        for source in sources.hosts:
            yield Isolate(source, _SIDES[direction], **span.times)
        return
    others = (targets or EVERYWHERE).hosts
    pairs = [(source, other) for source in sources.hosts for other in others if source != other]
    if direction == "both":  # a link between hosts that are at both ends is struck only once
        pairs = [pair for index, pair in enumerate(pairs) if pair[::-1] not in pairs[:index]]
    if not pairs:
        raise NoCounterpart(
            "selector and target select the same host: there is no link between them"
        )
    for of_link, _, arguments in _network_effects(spec):
        for source, other in pairs:
            ends = (other, source) if direction == "from" else (source, other)
            yield of_link(*ends, one_way=direction != "both", **arguments, **span.times)


def _of_pods(
    spec: Spec, sources: ChaosTargets, targets: ChaosTargets | None, span: Span
) -> Iterator[Result]:
    """Yield the faults for a ``NetworkChaos`` that has pods at one end or both."""
    side = _SIDES[spec.get("direction") or "to"]
    if targets is not None and not sources.pods:
        sources, targets = targets, sources
        side = {"in": "out", "out": "in"}.get(side, side)
    options: dict[str, Any] = {"direction": side, **span.times}
    if targets is not None and targets.pods:
        options["peers"] = tuple(map(str, targets.pods))
    elif targets is not None:
        options["peer_hosts"] = targets.hosts
    for _, of_pods, arguments in _network_effects(spec):
        for pods in sources.pods:
            yield of_pods(str(pods), **arguments, **options)


#: The fault of a link, the same fault for pods, and the arguments that say how much.
NetworkEffect: TypeAlias = tuple[Callable[..., Fault], Callable[..., Fault], dict[str, Any]]
#: A damaged packet fails its checksum, so on the links of hosts it is a lost one.
_BY_SHARE: Final[Mapping[str, tuple[Callable[..., Fault], Callable[..., Fault]]]] = {
    "loss": (Loss, PodLoss),
    "duplicate": (Duplicate, PodDuplicate),
    "corrupt": (Loss, PodCorrupt),
}


def _network_effects(spec: Spec) -> Iterator[NetworkEffect]:
    """Yield the effects of an action; all specified netem actions apply."""
    action = spec["action"]
    if action == "partition":
        yield Cut, PodPartition, {}
        return
    parts = ("bandwidth",) if action == "bandwidth" else _NETEM
    if not any(spec.get(part) for part in parts):
        raise InvalidManifest(
            f"action {action} needs the field {' or '.join(parts)} with its settings"
        )
    for part in parts:
        settings = spec.get(part)
        if not settings:
            continue
        match part:
            case "delay":
                mean = seconds(settings.get("latency"))
                jitter = seconds(settings.get("jitter") or "0ms")
                shortest, longest = round(max(0.0, mean - jitter), 9), round(mean + jitter, 9)
                if longest > 0:
                    latency = Uniform(shortest, longest) if jitter else Constant(mean)
                    yield Delay, PodDelay, {"latency": latency}
                reorder = settings.get("reorder")
                if reorder and (share := probability(reorder, "reorder")):
                    yield Reorder, PodReorder, {"probability": share}
            case "loss" | "duplicate" | "corrupt":
                if share := probability(settings, part):
                    yield *_BY_SHARE[part], {"probability": share}
            case "bandwidth" | "rate":
                rate = bytes_per_second(settings.get("rate"))
                backlog = whole(settings.get("limit") or 1 << 24, f"{part}.limit", 1)
                yield Throttle, PodThrottle, {"bytes_per_second": rate, "backlog_bytes": backlog}


def pod_chaos(
    spec: Spec, sources: ChaosTargets, _targets: ChaosTargets | None, span: Span
) -> Iterator[Result]:
    """Yield the faults for a ``PodChaos``; for control plane pods, they affect the host."""
    action = spec.get("action")
    if action not in {"pod-kill", "pod-failure", "container-kill"}:
        raise InvalidManifest(
            f"there is no action {action!r} of PodChaos: "
            "give pod-kill, pod-failure or container-kill"
        )
    containers = [str(name) for name in spec.get("containerNames") or ()]
    if action == "container-kill" and not containers:
        raise InvalidManifest("action container-kill needs containerNames")
    if not sources.pods:
        length = span.length_s if action == "pod-failure" else _RESTART_S
        for name in sources.hosts:
            yield Bounce(name, start=At(span.start_s), end=For(length))
        return
    for pods in map(str, sources.pods):
        if action == "pod-kill":
            grace = whole(spec.get("gracePeriod") or 0, "gracePeriod")
            yield DeletePods(pods, grace=grace, start=At(span.start_s))
        elif action == "pod-failure":
            yield KillContainers(pods, **span.times)
            yield (
                "the pause image of action pod-failure: the containers crash instead, whereas a "
                "real pod without a command and probes stays ready and loses its calls; test that "
                "with podPartition"
            )
        else:
            for name in containers:
                yield KillContainers(pods, name, start=At(span.start_s), end=For(AT_ONCE_S))


def time_chaos(
    spec: Spec, sources: ChaosTargets, _targets: ChaosTargets | None, span: Span
) -> Iterator[Result]:
    """Yield the faults for a ``TimeChaos``: a jump of the wall clock, and one back."""
    clocks = set(map(str, spec.get("clockIds") or _REALTIME))
    if not clocks & _REALTIME:
        raise NoCounterpart(f"clockIds {', '.join(sorted(clocks))}: only the wall clock jumps")
    if others := sorted(clocks - _REALTIME):
        yield f"clockIds {', '.join(others)}: only the wall clock jumps"
    offset = seconds(spec.get("timeOffset"))
    if not offset:
        raise InvalidManifest("timeOffset is 0: no clock would jump; give an offset such as -10m")
    if sources.pods:
        raise NoCounterpart(
            "pods have their node's clock: to move it for the whole node, use selector.nodes alone"
        )
    for name in sources.hosts:
        yield ClockJump(name, offset, start=At(span.start_s))
        yield ClockJump(name, -offset, start=At(round(span.start_s + span.length_s, 6)))


def disk_hosts(selection: ChaosTargets) -> tuple[str, ...]:
    """Return the hosts whose disks an experiment strikes. Raises `NoCounterpart` for pods."""
    if selection.pods:
        raise NoCounterpart(
            "pods have no disk of their own: use the faults VolumeFull, VolumeReadOnly and "
            "VolumeLost for their PVCs, or an experiment for whole nodes"
        )
    return selection.hosts


def slow_disk(host: str, delay_s: float, span: Span) -> SlowDisk:
    """Return a disk fault that delays a typical operation by this time."""
    return SlowDisk(host, max(2, 1 + round(delay_s / _DISK_OPERATION_S)), **span.times)


def io_chaos(
    spec: Spec, sources: ChaosTargets, _targets: ChaosTargets | None, span: Span
) -> Iterator[Result]:
    """Yield the faults for an ``IOChaos``."""
    action = spec.get("action")
    share = probability(spec, "percent")
    if action not in {"latency", "fault", "attrOverride", "mistake"}:
        raise InvalidManifest(
            f"there is no action {action!r} of IOChaos: give latency, fault or mistake"
        )
    if action == "attrOverride":
        raise NoCounterpart("action attrOverride: files have no attributes that change")
    if not share:
        raise InvalidManifest(
            "percent is 0: no operation would be affected; give a number from 1 to 100"
        )
    errno = whole(spec.get("errno") or 0, "errno")
    if action == "fault" and not errno:
        raise InvalidManifest("action fault needs an errno, such as 5")
    if action == "latency" and not spec.get("delay"):
        raise InvalidManifest("action latency needs a delay")
    is_partial = share < 1 or spec.get("methods")
    if is_partial and action == "latency":
        yield Harmless("percent, methods: with action latency all operations take longer")
    if is_partial and action == "fault" and errno == _ENOSPC:
        yield Harmless("percent, methods: with errno 28 the disk is full for all writes")
    for name in disk_hosts(sources):
        if action == "latency":
            yield slow_disk(name, seconds(spec["delay"]), span)
        elif action == "fault" and errno == _ENOSPC:
            yield DiskFull(name, **span.times)
        else:
            yield from _failing_operations(spec, name, share, span)


def _failing_operations(spec: Spec, host: str, share: float, span: Span) -> Iterator[Result]:
    methods = {str(method).lower() for method in spec.get("methods") or ()}
    if others := sorted(methods - _METHODS):
        text = f"methods {', '.join(others)}: only {', '.join(sorted(_METHODS))} fail"
        if not methods & _METHODS:
            raise NoCounterpart(text)
        yield text
    if spec.get("action") == "mistake":
        if methods and "read" not in methods:
            raise NoCounterpart("action mistake without the method read")
        yield BitRot(host, share, **span.times)
        return
    if not methods or "read" in methods:
        yield DiskReadError(host, share, **span.times)
    if not methods or "write" in methods:
        yield DiskWriteError(host, share, **span.times)
    if not methods or methods & {"fsync", "flush"}:
        yield DiskSyncError(host, share, **span.times)


def block_chaos(
    spec: Spec, sources: ChaosTargets, _targets: ChaosTargets | None, span: Span
) -> Iterator[Result]:
    """Yield the faults for a ``BlockChaos``."""
    if spec.get("action") != "delay":
        raise InvalidManifest(
            f"there is no action {spec.get('action')!r} of BlockChaos: give delay"
        )
    latency = seconds((spec.get("delay") or {}).get("latency"))
    for name in disk_hosts(sources):
        yield slow_disk(name, latency, span)


Translator: TypeAlias = Callable[[Spec, ChaosTargets, ChaosTargets | None, Span], Iterator[Result]]
KINDS: Final[Mapping[str, Translator]] = {
    "BlockChaos": block_chaos,
    "IOChaos": io_chaos,
    "NetworkChaos": network_chaos,
    "PodChaos": pod_chaos,
    "TimeChaos": time_chaos,
}
"""The kinds that have a counterpart."""
