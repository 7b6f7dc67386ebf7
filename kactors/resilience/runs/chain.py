"""The chain of events from the start of a run to its effect on a workload, from the records."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kactors.api.meta import annotations_of, get_condition, is_true, name_of
from kactors.api.objects import Object, field
from kactors.plain_text import listed
from kactors.resilience.inputs.release import Workload
from kactors.resilience.runs.events import BEGIN_S, Event
from kactors.resilience.runs.installation import WORKLOAD
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.objects import Cause, marks
from kactors.scenario.why.records import Records
from kactors.scenario.why.unready import short

_BEGINNINGS: Final = {
    "rollout": "the rollout begins",
    "bad-rollout": "the rollout of a version that never listens begins",
    "helm-upgrade": "the upgrade from the old release begins",
    "helm-rollback": "the rollback to the old release begins",
    "drain": "the drain of node {place} begins",
    "upgrade": "the nodes are drained one after another, and new pods are slow to start",
    "node-loss": "node {place} loses power",
    "zone-loss": "the nodes of zone {place} lose power",
    "control-plane": "the control plane loses power",
}
_DELETIONS: Final = {
    "EvictionByEvictionAPI": "evicted from {node}",
    "DeletionByTaintManager": "evicted from {node}, as the toleration for the lost node expired",
}
_LENGTH_MAX: Final = 12


def chain_of(
    records: Records,
    event: Event,
    workload: Workload,
    nodes: Sequence[str],
    down: Sequence[bool],
    calls: Iterable[Cause],
) -> tuple[Cause, ...]:
    """Return what happened to a workload until its first outage ended, or a call was lost.

    Times are counted from the beginning of the event.

    Args:
        nodes: the node of each of its pods before the event.
        down: whether it was down at the end of each second.
        calls: examples of lost calls.
    """
    outage = list(_first_outage(down))
    effects = [*outage, *(() if outage else calls)]
    until_s = max((cause.at_s or 0.0 for cause in effects), default=records.now_s)
    until_s = records.now_s if len(outage) == 1 else until_s  # the outage has not ended
    causes = [*_nodes_marked(records, event), *_merged(_pod_causes(records, workload))]
    causes = [cause for cause in causes if BEGIN_S <= (cause.at_s or 0.0) <= until_s]
    beginning = _BEGINNINGS[event.kind].format(place=event.place)
    if event.place:
        struck = sum(node in (event.place, *event.hosts) for node in nodes)
        share = f"{struck} of the {len(nodes)} pods" if nodes[1:] else "the only pod"
        beginning += f", with {share}" if struck else ""
    first = Cause(BEGIN_S, beginning, "event")
    chain = [first, *causes[: _LENGTH_MAX - len(effects)], *effects]
    chain.sort(key=lambda cause: cause.at_s or 0.0)
    return tuple(Cause(round((c.at_s or 0.0) - BEGIN_S, 1), c.text, c.source) for c in chain)


def _first_outage(down: Sequence[bool]) -> Iterator[Cause]:
    if True in down:
        begin = down.index(True)
        yield Cause(begin + 1.0, "too few pods serve: the outage has begun", "outage")
        if False in down[begin:]:
            end, text = down.index(False, begin), "the outage has ended"
            if later_s := sum(down[end:]):
                again_s = down.index(True, end) + 1.0 - BEGIN_S
                text += f"; another {later_s} s of outage follow, beginning at {again_s:.1f} s"
            yield Cause(end + 1.0, text, "outage")


def _nodes_marked(records: Records, event: Event) -> Iterator[Cause]:
    """Yield the moment at which the first of the lost nodes was marked as not ready."""
    for change in records.history("nodes", "", event.hosts[0]) if event.hosts else ():
        if records.seconds(change.at_ns) > 0 and not is_true(change.after or {}, "Ready"):
            text = f"node {event.hosts[0]} is marked as not ready, and its pods get no more calls"
            yield Cause(records.seconds(change.at_ns), text, "node")
            return


def _pod_causes(records: Records, workload: Workload) -> Iterator[tuple[float, str, str]]:
    """Yield the time, the pod and the predicate of each turn in the lives of a workload's pods."""
    for namespace, name in records.names("pods"):
        history = records.history("pods", namespace, name)
        pod = history[-1].after or history[-1].before or {}
        if annotations_of(pod).get(WORKLOAD) != workload.label:
            continue
        seen = set()
        for change in history:
            text = _turn(change)
            if text and text not in seen and records.seconds(change.at_ns) >= BEGIN_S:
                seen.add(text)
                yield records.seconds(change.at_ns), name_of(pod), text
        for recorded in records.events("Pod", namespace, name):
            if recorded.reason == "FailedAttachVolume":
                yield recorded.at_s, name, f"waiting for a disk: {recorded.message}"
                break


def _turn(change: Change) -> str:
    before: Object = change.before or {}
    pod = change.after or before
    node = field(pod, "spec", "nodeName", default="")
    if marks(change):
        reason = (get_condition(pod, "DisruptionTarget") or {}).get("reason", "")
        return _DELETIONS.get(reason, "deleted, and told to stop").format(node=node)
    if node and not field(before, "spec", "nodeName"):
        return f"created on {node}"
    scheduled = get_condition(pod, "PodScheduled") or {}
    if scheduled.get("reason") == "Unschedulable":
        return f"created, but not scheduled: {short(scheduled.get('message', ''))}"
    return "marked as ready" if is_true(pod, "Ready") and not is_true(before, "Ready") else ""


def _merged(turns: Iterable[tuple[float, str, str]]) -> Iterator[Cause]:
    """Yield one cause for pods to which the same happened within a second or so."""
    alike: dict[tuple[int, str], list[tuple[float, str]]] = {}
    for at_s, pod, text in sorted(turns, key=lambda turn: turn[0]):
        alike.setdefault((int(at_s), text), []).append((at_s, pod))
    for (_, text), group in sorted(alike.items(), key=lambda item: item[1]):
        names = listed((pod for _, pod in group), 2)
        subject = f"pods {names} are" if group[1:] else f"pod {names} is"
        yield Cause(group[0][0], f"{subject} {text}", "pod")
