"""Explains tainted, unready and unresponsive nodes by faults."""

from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from math import inf
from typing import Final

from kactors.api.meta import get_condition, is_true
from kactors.api.objects import Object, field
from kactors.controllers.taint_eviction import no_execute_taints, tolerated_for
from kactors.faults.host import StopActor
from kactors.plain_text import listed
from kactors.scenario.why.objects import Cause, author_text, beginning
from kactors.scenario.why.overload import overload_causes
from kactors.scenario.why.records import Records

#: A node gives a sign of life within this time after its trouble has ended.
_RECOVERY_S: Final = 20.0
#: A fault and the crash that it causes are at one instant, but for rounding.
_SAME_S: Final = 0.002


def taints(records: Records, node: str, pod: Object, at_s: float) -> list[Cause]:
    """Return the causes of a node's taints that evict a pod at a time."""
    present = no_execute_taints(records.state("nodes", "", node, at_s))
    shortest_s = tolerated_for(pod, present)
    evicting = [taint for taint in present if tolerated_for(pod, [taint]) == shortest_s < inf]
    for change in records.past("nodes", "", node, at_s):
        if new := [taint for taint in evicting if taint not in taints_of(change.before)]:
            author, since_s = records.author(change), records.seconds(change.at_ns)
            text = (
                f"{author_text(author)} gave node {node} the taint {listed(map(_taint_text, new))}"
            )
            lost = any(taint["key"].startswith("node.kubernetes.io/") for taint in new)
            before = not_ready(records, node, since_s) if lost else []
            return [*before, Cause(since_s, text, "audit" if author else "etcd")]
    return []


def taints_of(node: Object | None) -> list[Object]:
    """Return the taints of a node."""
    return list(field(node or {}, "spec", "taints", default=()))


def _taint_text(taint: Object) -> str:
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint['key']}{value}:{taint['effect']}"


def not_ready(records: Records, node: str, at_s: float) -> list[Cause]:
    """Return the causes for which a node was not ready at a time."""
    for change in records.past("nodes", "", node, at_s):
        ready = get_condition(change.after or {}, "Ready")
        if ready is None or ready.get("status") == "True":
            break
        if is_true(change.before or {}, "Ready"):
            since_s = records.seconds(change.at_ns)
            why = ready.get("message") or ready.get("reason")
            cause = Cause(since_s, f"node {node} became not ready: {why}", "condition Ready")
            lasting = down_or_cut_off(records, node, since_s) + [
                beginning(period)
                for period in records.faults_between(since_s, since_s)
                if isinstance(period.fault, StopActor) and period.fault.address == f"{node}/kubelet"
            ]
            lasting.sort(key=lambda trouble: trouble.at_s or 0.0)
            return [*(lasting or silence(records, node, since_s - _RECOVERY_S, since_s)), cause]
    return []


def silence(records: Records, host: str, begin_s: float, end_s: float) -> list[Cause]:
    """Return the likeliest causes for which a host is known to have lost touch with the masters.

    Failures of the host itself and partitions come first, then failures of masters, then their
    overload, then slow links.
    """
    span = begin_s, end_s
    return (
        [*host_down(records, host, *span), *_cuts(records, host, *span)]
        or [cause for master in records.masters for cause in host_down(records, master, *span)]
        or overload_causes(records, *span)
        or [
            Cause(fault.begin_s, f"the fault {fault.text} lost or delayed packets", "fault")
            for fault in records.faults_between(*span)
            if fault.slows(host, records.masters)
        ]
    )


def down_or_cut_off(records: Records, host: str, at_s: float) -> list[Cause]:
    """Return the failures of a host itself at a time, and its partitions from most masters."""
    faults = records.faults_between(at_s, at_s)
    is_cut = _most_masters(records, lambda master: any(f.parts(host, (master,)) for f in faults))
    cuts = _cuts(records, host, at_s, at_s) if is_cut else ()
    return [*host_down(records, host, at_s, at_s), *cuts]


def node_trouble(records: Records, node: str, at_s: float) -> list[Cause]:
    """Return the problems of a node or of the control plane that keep it from working at a time."""
    down = {master: host_down(records, master, at_s, at_s) for master in records.masters}
    outage = [*chain(*down.values())] if _most_masters(records, down.get) else []
    return down_or_cut_off(records, node, at_s) or outage or overload_causes(records, at_s, at_s)


def _most_masters(records: Records, is_lost: Callable[[str], object]) -> bool:
    """Return whether the masters that are left are no majority."""
    return 2 * len([*filter(is_lost, records.masters)]) >= len(records.masters)


def host_down(
    records: Records, host: str, begin_s: float, end_s: float, *, pauses: bool = True
) -> list[Cause]:
    """Return the periods in which a host was down or paused, preceded by the faults."""
    causes: list[Cause] = []
    for span in records.host_spans():
        over = span.end_s is not None and span.end_s < begin_s
        if span.host != host or span.begin_s > end_s or over or not (pauses or span.what == "down"):
            continue
        for fault in records.faults():
            same = abs(fault.begin_s - span.begin_s) <= _SAME_S
            if same and fault.fault.stops_host and host in fault.fault.hosts():
                causes.append(beginning(fault))
                break
        text = f"host {host} was {span.what}{_until(span.end_s)}"
        causes.append(Cause(span.begin_s, text, "host"))
    return causes


def _cuts(records: Records, host: str, begin_s: float, end_s: float) -> Iterator[Cause]:
    """Yield the faults that disconnected a host from masters."""
    for fault in records.faults_between(begin_s, end_s):
        if fault.parts(host, records.masters):
            text = f"the fault {fault.text} cut {host} off from masters{_until(fault.end_s)}"
            yield Cause(fault.begin_s, text, "fault")


def _until(end_s: float | None) -> str:
    return "" if end_s is None else f" until {end_s:.1f} s"


def lasting_pressure(records: Records, hosts: Iterable[str]) -> Iterator[str]:
    """Yield the conditions that still keep pods away from nodes at the end, with a remedy."""
    nodes = {host: records.state("nodes", "", host, inf) for host in hosts}
    for condition in ("DiskPressure", "MemoryPressure"):
        if names := [name for name, node in nodes.items() if is_true(node, condition)]:
            yield (
                f"there is still {condition} on {listed(names, 3)}, which by default lasts for "
                "five minutes after the shortage: if that is over, set a longer `converge`"
            )
