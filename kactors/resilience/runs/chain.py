"""The explanation of an event's effect on a workload, in the terms of the table."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.cluster.traffic import Call
from kactors.resilience.runs.events import BEGIN_S, CHANGES, Event
from kactors.scenario.why.calls import explain_calls
from kactors.scenario.why.explanation import Cause, Explanation
from kactors.scenario.why.records import Records
from kactors.scenario.why.workloads import Shortage, workloads_of

_BEGINNINGS: Final = {
    "rollout": "the rollout begins",
    "bad-rollout": "the rollout of a version that never listens begins",
    "helm-upgrade": "the upgrade from the old release begins",
    "helm-rollback": "the rollback to the old release begins",
    "drain": "the drain of node {place} begins",
    "drain-all": "the nodes are drained one after another, and new pods are slow to start",
    "node-loss": "node {place} loses power",
    "zone-loss": "the nodes of zone {place} lose power",
    "control-plane": "the control plane loses power",
}
_LOSSES_MAX: Final = 3
#: The sentence about an update of a pod template, which ends with the workload's kind and name.
_TEMPLATE_UPDATE: Final = re.compile(r"\S+ changed spec\.template\..* of (?P<workload>\S+ \S+)")


def explain_impact(
    records: Records,
    event: Event,
    pods: Sequence[Object],
    down: Sequence[bool],
    calls: Sequence[Call],
) -> Explanation:
    """Explain the first outage of a workload, or else its lost calls, or what it waits for.

    Times are counted from the beginning of the event. There are no changes: the check verifies its
    own, in a run.

    Args:
        pods: its pods before the event.
        down: whether it was down at the end of each second.
        calls: the calls that were lost outside of outages.
    """
    outage = list(_first_outage(down))
    if calls and not outage:
        explanation = explain_calls(records, calls)
    else:
        end_s = (outage[1].at_s or 0.0) - 1 if outage[1:] else records.now_s
        middle_s = ((outage[0].at_s or 0.0) + end_s) / 2 if outage[1:] else end_s
        # All losses are known at its end, but there only the start of the new pods is left to do.
        triggers = _shortage(records, pods, end_s).triggers
        explanation = Explanation(triggers, _shortage(records, pods, middle_s).blockers)
    beginning = Cause(BEGIN_S, _beginning(event, pods), "step")

    def in_the_table(link: Cause) -> Cause:
        link = beginning if link is link.origin else link
        # Only an upgrade writes the user's own fields. Those of a rollout, such as a preference
        # for another node, are in none of the user's manifests.
        is_by_event = link.cause is not None and link.cause is link.origin
        update = _TEMPLATE_UPDATE.fullmatch(link.text)
        if is_by_event and update and event.kind not in CHANGES:
            link = attrs.evolve(link, text=f"{update['workload']} got a new pod template")
        at_s = None if link.at_s is None else max(0.0, round(link.at_s - BEGIN_S, 1))
        return attrs.evolve(link, at_s=at_s, file=None, line=None, edits=())

    losses = explanation.mapped(in_the_table)
    first = (Explanation.of(losses.triggers).triggers or (in_the_table(beginning),))[:_LOSSES_MAX]
    return Explanation((*first, *map(in_the_table, outage)), losses.blockers)


def _shortage(records: Records, pods: Sequence[Object], at_s: float) -> Explanation:
    workloads = workloads_of(records, pods, at_s)
    return Explanation.merged(Shortage(records, one, at_s).explanation() for one in workloads)


def _beginning(event: Event, pods: Sequence[Object]) -> str:
    text = _BEGINNINGS[event.kind].format(place=event.place)
    struck = sum(field(pod, "spec", "nodeName") in (event.place, *event.hosts) for pod in pods)
    if not (event.place and struck):
        return text
    return f"{text}, with {f'{struck} of the {len(pods)} pods' if pods[1:] else 'the only pod'}"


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
