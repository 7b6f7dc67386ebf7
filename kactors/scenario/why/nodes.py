"""Explains hosts that do not answer, and tainted and unready nodes."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from math import inf
from typing import Final

from kactors.api.meta import get_condition, is_true
from kactors.api.objects import Object, field
from kactors.console.plain_text import listed
from kactors.controllers.taint_eviction import no_execute_taints, tolerated_for
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.fault_periods import FaultPeriod
from kactors.scenario.why.objects import author_text
from kactors.scenario.why.records import Records
from kactors.transport.envelope import Address
from kactors.transport.streams.sim.pod_links import LinkEnd

#: The components of the masters without which no other one works.
_STORAGE: Final = ("etcd", "kube-apiserver")
#: The faults of a master's disk that hold etcd up.
_DISK_FAULTS: Final = ("DiskFull", "DiskSyncError", "DiskWriteError", "SlowDisk", "StalledDisk")
#: A node gives a sign of life within this time after its trouble has ended.
_RECOVERY_S: Final = 20.0
#: A fault and the crash that it causes are at one instant, but for rounding.
_SAME_S: Final = 0.002
_OF_THE_SYSTEM: Final = "node.kubernetes.io/"

#: The advice for each kind of overload.
OVERLOAD_REMEDIES: Final = {
    "cpu": "make these requests rarer or cheaper, or give the masters more cores",
    "memory": "make these responses smaller, limit concurrent requests with the knob "
    "apiserver.flow_control.requests_max, or give the masters more memory",
}


# -- hosts and links -----------------------------------------------------------------------------


def effect_of(
    records: Records,
    span: tuple[float, float],
    fits: Callable[[FaultPeriod], object],
    text: str,
) -> Cause | None:
    """Return an effect with the latest fault in a time span that has it; None if none has."""
    faults = list(filter(fits, records.faults_between(*span)))
    if not faults:
        return None
    fault = max(faults, key=lambda period: period.begin_s)
    text += _until(fault.end_s) if fault.fault.lasting else ""
    return Cause(fault.begin_s, text, "effect", records.beginning(fault))


def _until(end_s: float | None) -> str:
    return "" if end_s is None else f" until {end_s:.1f} s"


def host_down(
    records: Records, host: str, begin_s: float, end_s: float, *, pauses: bool = True
) -> Cause | None:
    """Return the latest period within a time span in which a host was down or paused."""
    for span in reversed([*records.host_spans()]):
        over = span.end_s is not None and span.end_s < begin_s
        if span.host != host or span.begin_s > end_s or over or not (pauses or span.what == "down"):
            continue
        faults = (
            fault
            for fault in records.faults()
            if abs(fault.begin_s - span.begin_s) <= _SAME_S
            and fault.fault.stops_host
            and host in fault.fault.hosts()
        )
        text = f"host {host} was {span.what}{_until(span.end_s)}"
        return Cause(span.begin_s, text, "host", next(map(records.beginning, faults), None))
    return None


def actor_down(
    records: Records, host: str, actors: Sequence[str], begin_s: float, end_s: float
) -> Cause | None:
    """Return the fault that has stopped one of a host's components, or cut it off from the API."""
    span = begin_s, end_s
    storage = [Address(master, name) for master in records.masters for name in _STORAGE]
    for actor in actors:
        address = Address(host, actor)
        stops = partial(FaultPeriod.stops, address=f"{host}/{actor}")
        withholds = partial(FaultPeriod.withholds, address=address, others=storage)
        if cause := effect_of(records, span, stops, f"{actor} on {host} was stopped") or effect_of(
            records, span, withholds, f"{actor} on {host} was cut off"
        ):
            return cause
    return None


def cut(records: Records, host: str, other: str, begin_s: float, end_s: float) -> Cause | None:
    """Return the fault that has cut the link between two hosts in a time span."""
    text = f"the link between {host} and {other} was cut"
    return effect_of(records, (begin_s, end_s), lambda fault: fault.parts(host, [other]), text)


def slow_link(
    records: Records, host: str, others: Iterable[str], begin_s: float, end_s: float
) -> Cause | None:
    """Return the fault that has lost or delayed packets between a host and one of some others."""
    delays = (
        effect_of(
            records,
            (begin_s, end_s),
            partial(FaultPeriod.slows, host=host, others=[other]),
            f"packets between {host} and {other} were lost or delayed",
        )
        for other in others
    )
    return next(filter(None, delays), None)


def way_trouble(
    records: Records, source: str, host: str, begin_s: float, end_s: float
) -> Cause | None:
    """Return why a host could not answer another one: it was down, or disconnected."""
    return host_down(records, host, begin_s, end_s) or cut(records, source, host, begin_s, end_s)


def pod_network_trouble(
    records: Records, end: LinkEnd, is_peer: Callable[[LinkEnd], bool], begin_s: float, end_s: float
) -> Cause | None:
    """Return the fault that packets between a pod or a node and some peers have met in a span."""
    owners = {
        owner
        for ends, met in records.pod_faults.items()
        for own, other in (ends, ends[::-1])
        if own == end and is_peer(other)
        for owner in met
    }
    text = "packets were lost or delayed in a pod's network"
    return effect_of(records, (begin_s, end_s), lambda fault: fault.owner in owners, text)


# -- the control plane ---------------------------------------------------------------------------


def master_troubles(
    records: Records, begin_s: float, end_s: float, *components: str
) -> list[Cause]:
    """Return the trouble of each master that had any in a time span, and their overloads.

    Args:
        components: those that count besides etcd and the apiservers.
    """
    troubles = (
        _master_trouble(records, name, begin_s, end_s, components) for name in records.masters
    )
    return [*filter(None, troubles), *overloads(records, begin_s, end_s)]


def _master_trouble(
    records: Records, master: str, begin_s: float, end_s: float, components: Sequence[str]
) -> Cause | None:
    span, masters = (begin_s, end_s), records.masters
    return (
        host_down(records, master, *span)
        or actor_down(records, master, (*_STORAGE, *components), *span)
        or effect_of(
            records, span, lambda fault: fault.parts(master, masters), "masters were partitioned"
        )
        or effect_of(
            records,
            span,
            lambda fault: fault.fault.kind in _DISK_FAULTS and master in fault.fault.hosts(),
            f"the disk of {master} held etcd up",
        )
    )


def control_plane_outage(records: Records, at_s: float, *components: str) -> Cause | None:
    """Return why most masters did not work at a time; see `master_troubles`."""
    troubles = [_master_trouble(records, name, at_s, at_s, components) for name in records.masters]
    if _are_most(troubles):
        return max(filter(None, troubles), key=lambda trouble: trouble.at_s or 0.0)
    return next(reversed(overloads(records, at_s, at_s)), None)


def _are_most(lost: Sequence[object]) -> bool:
    """Return whether the masters that are left are no majority, given a truth value for each."""
    return any(lost) and 2 * len([*filter(None, lost)]) >= len(lost)


def overloads(records: Records, begin_s: float, end_s: float) -> list[Cause]:
    """Return the periods of overload of masters that overlap a time span."""
    return [
        Cause(overload.begin_s, overload.text, overload.kind)
        for overload in records.overloads()
        if overload.begin_s <= end_s and (overload.end_s is None or overload.end_s >= begin_s)
    ]


# -- nodes ---------------------------------------------------------------------------------------


def lost_node(records: Records, host: str, at_s: float) -> Cause | None:
    """Return why a node itself did not work at a time: its host, its kubelet or its links."""
    return _host_trouble(records, host, at_s, ["kubelet"])


def out_of_touch(records: Records, host: str, at_s: float, *components: str) -> Cause | None:
    """Return why no change could reach a host at a time, through some components."""
    return _host_trouble(records, host, at_s, components) or control_plane_outage(
        records, at_s, *components
    )


def _host_trouble(records: Records, host: str, at_s: float, actors: Sequence[str]) -> Cause | None:
    faults = records.faults_between(at_s, at_s)
    cuts = [any(fault.parts(host, [name]) for fault in faults) for name in records.masters]
    return (
        host_down(records, host, at_s, at_s)
        or (_cut_off(records, host, at_s, at_s) if _are_most(cuts) else None)
        or actor_down(records, host, actors, at_s, at_s)
    )


def _cut_off(records: Records, host: str, begin_s: float, end_s: float) -> Cause | None:
    masters, text = records.masters, f"{host} was cut off from masters"
    return effect_of(records, (begin_s, end_s), lambda fault: fault.parts(host, masters), text)


def silence(
    records: Records, host: str, begin_s: float, end_s: float, *components: str
) -> Cause | None:
    """Return why a host has lost touch with the masters in a time span.

    Failures of the host itself and partitions come first, then those of masters, then slow links.

    Args:
        components: the components of the host and of the masters that count.
    """
    span = begin_s, end_s
    return (
        host_down(records, host, *span)
        or _cut_off(records, host, *span)
        or actor_down(records, host, components, *span)
        or next(iter(master_troubles(records, *span, *components)), None)
        or slow_link(records, host, records.masters, *span)
    )


def not_ready(records: Records, node: str, at_s: float) -> Cause | None:
    """Return why a node was not ready at a time."""
    for change in records.past("nodes", "", node, at_s):
        ready = get_condition(change.after or {}, "Ready")
        if ready is None or ready.get("status") == "True":
            break
        if is_true(change.before or {}, "Ready"):
            since_s = records.seconds(change.at_ns)
            text = f"node {node} became not ready: {ready.get('message') or ready.get('reason')}"
            cause = lost_node(records, node, since_s) or silence(
                records, node, since_s - _RECOVERY_S, since_s, "kubelet"
            )
            return Cause(since_s, text.rstrip("."), "condition Ready", cause)
    return None


def evicting_taint(records: Records, node: str, pod: Object, at_s: float) -> Cause | None:
    """Return how a node has got the taint that evicts a pod first."""
    present = no_execute_taints(records.state("nodes", "", node, at_s))
    shortest_s = tolerated_for(pod, present)
    evicting = [taint for taint in present if tolerated_for(pod, [taint]) == shortest_s < inf]
    return tainting(records, node, evicting, at_s)


def tainting(records: Records, node: str, taints: Sequence[Object], at_s: float) -> Cause | None:
    """Return how a node has got the latest of some taints; None if it has always had them."""
    for change in records.past("nodes", "", node, at_s):
        new = [taint for taint in taints if taint not in taints_of(change.before)]
        if new and change.before is not None:
            author, since_s = records.author(change), records.seconds(change.at_ns)
            names = listed(map(taint_text, new))
            cause = records.beginning_of(author.origin) if author else None
            keys = [taint["key"].removeprefix(_OF_THE_SYSTEM) for taint in new]
            if "disk-pressure" in keys:
                cause = full_disk(records, node, since_s)
            elif "not-ready" in keys or "unreachable" in keys:
                cause = cause or not_ready(records, node, since_s)
            text = f"{author_text(author)} gave node {node} the taint {names}"
            return Cause(since_s, text, "audit" if author else "etcd", cause)
    return None


def full_disk(records: Records, node: str, at_s: float) -> Cause | None:
    """Return the fault that had filled the disk of a node at a time, if one had."""
    return effect_of(
        records,
        (at_s, at_s),
        lambda fault: fault.fault.kind == "DiskFull" and node in fault.fault.hosts(),
        f"the disk of {node} was full",
    )


def taints_of(node: Object | None) -> list[Object]:
    """Return the taints of a node."""
    return list(field(node or {}, "spec", "taints", default=()))


def taint_text(taint: Object) -> str:
    """Return a taint as ``kubectl taint`` takes it."""
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint['key']}{value}:{taint['effect']}"


def lasting_pressure(records: Records, hosts: Iterable[str]) -> Iterator[str]:
    """Yield the conditions that still keep pods away from nodes at the end, with a remedy."""
    nodes = {host: records.state("nodes", "", host, inf) for host in hosts}
    for condition in ("DiskPressure", "MemoryPressure"):
        if names := [name for name, node in nodes.items() if is_true(node, condition)]:
            yield (
                f"there is still {condition} on {listed(names, 3)}, which by default lasts for "
                "five minutes after the shortage: if that is over, set a longer `converge`"
            )
