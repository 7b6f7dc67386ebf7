"""Explains tainted, unready and unresponsive nodes by faults."""

from collections.abc import Iterable, Iterator
from typing import Final

from kactors.api.meta import get_condition, is_true
from kactors.api.objects import Object, field
from kactors.plain_text import listed
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.objects import Cause, author_text, deletion, marks
from kactors.scenario.why.overload import overload_causes
from kactors.scenario.why.records import FaultPeriod, Records

#: A node is called lost this long after its last sign of life, and a little more.
_GRACE_S: Final = 60.0
#: A fault and the crash that it causes are at one instant, but for rounding.
_SAME_S: Final = 0.002
_NO_EXECUTE: Final = "NoExecute"


def taints(records: Records, node: str, at_ns: int) -> list[Cause]:
    """Return the causes of a node's NoExecute taints at a time."""
    for change in reversed(records.history("nodes", "", node)):
        if change.at_ns > at_ns:
            continue
        new = [
            taint
            for taint in _no_execute_taints(change.after)
            if taint not in _no_execute_taints(change.before)
        ]
        if not new:
            continue
        author = records.author(change)
        at_s, named = records.seconds(change.at_ns), " and ".join(map(_taint_text, new))
        text = f"{author_text(author)} gave node {node} the taint {named}"
        lost = any(taint["key"].startswith("node.kubernetes.io/") for taint in new)
        before = not_ready(records, node, change.at_ns) if lost else []
        return [*before, Cause(at_s, text, "audit" if author else "etcd")]
    return []


def _no_execute_taints(node: Object | None) -> list[Object]:
    all_taints = field(node or {}, "spec", "taints", default=())
    return [taint for taint in all_taints if taint.get("effect") == _NO_EXECUTE]


def _taint_text(taint: Object) -> str:
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint['key']}{value}:{taint['effect']}"


def not_ready(records: Records, node: str, at_ns: int) -> list[Cause]:
    """Return the causes for which a node became unready before a time."""
    for change in reversed(records.history("nodes", "", node)):
        ready = get_condition(change.after or {}, "Ready")
        before = get_condition(change.before or {}, "Ready")
        if change.at_ns > at_ns or ready is None or ready.get("status") == "True":
            continue
        if before is not None and before.get("status") != "True":
            continue
        at_s, message = records.seconds(change.at_ns), ready.get("message") or ready.get("reason")
        cause = Cause(at_s, f"node {node} became not ready: {message}", "condition Ready")
        return [*silence(records, node, at_s - _GRACE_S, at_s), cause]
    return []


def gone(records: Records, node: str, at_ns: int) -> list[Cause]:
    """Return the causes of a node's deletion before a time."""
    ends: list[Change] = [
        change
        for change in records.history("nodes", "", node)
        if marks(change) and change.at_ns <= at_ns
    ]
    return deletion(records, ends[-1]) if ends else []


def silence(records: Records, host: str, begin_s: float, end_s: float) -> list[Cause]:
    """Return the faults that kept a host from responding in a time span.

    Failures of the host itself come first, then partitions between it and the masters, then
    failures of masters, then their overload.
    """
    if causes := down_or_cut_off(records, host, begin_s, end_s):
        return causes
    others = [name for name in records.masters if name != host]
    down = [cause for name in others for cause in host_down(records, name, begin_s, end_s)]
    return down or overload_causes(records, begin_s, end_s)


def down_or_cut_off(records: Records, host: str, begin_s: float, end_s: float) -> list[Cause]:
    """Return the failures of a host itself, and the partitions between it and the masters."""
    faults = records.faults_between(begin_s, end_s)
    return [*host_down(records, host, begin_s, end_s), *_cut(records, faults, host)]


def host_down(records: Records, host: str, begin_s: float, end_s: float) -> list[Cause]:
    """Return the periods in which a host was down or paused, preceded by the faults."""
    causes: list[Cause] = []
    for span in records.host_spans():
        over = span.end_s is not None and span.end_s < begin_s
        if span.host != host or span.begin_s > end_s or over:
            continue
        for fault in records.faults():
            same = abs(fault.begin_s - span.begin_s) <= _SAME_S
            if same and host in fault.fault.hosts():
                causes.append(Cause(fault.begin_s, f"the fault {fault.text} began", "fault"))
                break
        until = "" if span.end_s is None else f" until {span.end_s:.1f} s"
        causes.append(Cause(span.begin_s, f"host {host} was {span.what}{until}", "host"))
    return causes


def _cut(records: Records, faults: list[FaultPeriod], host: str) -> Iterator[Cause]:
    """Yield the faults that disconnected a host from the masters."""
    for fault in faults:
        if fault.parts(host, records.masters):
            until = "" if fault.end_s is None else f" until {fault.end_s:.1f} s"
            text = f"the fault {fault.text} cut {host} off from masters{until}"
            yield Cause(fault.begin_s, text, "fault")


def node_trouble(records: Records, node: str, at_s: float) -> list[Cause]:
    """Return the problems of a node's host or its connection at a time."""
    return silence(records, node, at_s, at_s)


def lasting_pressure(records: Records, hosts: Iterable[str]) -> Iterator[str]:
    """Yield the conditions that still keep pods away from nodes at the end, with a remedy."""
    nodes = {host: last.after for host in hosts for last in records.history("nodes", "", host)[-1:]}
    for condition in ("DiskPressure", "MemoryPressure"):
        if names := [name for name, node in nodes.items() if node and is_true(node, condition)]:
            yield (
                f"there is still {condition} on {listed(names, 3)}, which by default lasts for "
                "five minutes after the shortage: if that is over, set a longer `converge`"
            )
