"""The reasons why a pod fits nowhere, in upstream's words."""

import pytest

from kactors.scheduler.algorithm import FitError
from kactors.scheduler.effects import PatchPodStatus, RecordEvent
from kactors.scheduler.framework.plugin import Code, NodeStatuses, Status
from tests.scheduler.making import info, node, pod
from tests.scheduler.test_core import attempted, core

TAINT = {"key": "special", "value": "x", "effect": "NoSchedule"}


def statuses(*reasons: str, absent: str = "") -> NodeStatuses:
    """Return statuses of nodes with one reason each."""
    found = NodeStatuses(Status(Code.UNSCHEDULABLE, (absent,)) if absent else None)
    for number, reason in enumerate(reasons):
        found.set(f"n{number}", Status(Code.UNSCHEDULABLE, (reason,)))
    return found


@pytest.mark.parametrize(
    ("nodes", "found", "of_all", "text"),
    [
        (0, statuses(), "", "no nodes available to schedule pods"),
        (2, statuses("b", "a"), "", "0/2 nodes are available: 1 a, 1 b."),
        (12, statuses(*"a" * 2, *"b" * 10), "", "0/12 nodes are available: 10 b, 2 a."),
        (5, statuses("a", absent="z"), "", "0/5 nodes are available: 1 a, 4 z."),
        (3, statuses(), "", "0/3 nodes are available:"),
        (3, statuses(absent="z"), "no claim", "0/3 nodes are available: no claim."),
    ],
)
def test_the_counts_by_reason(nodes: int, found: NodeStatuses, of_all: str, text: str) -> None:
    error = FitError(info(), nodes, found, rejected_by=frozenset(), pre_filter_message=of_all)

    assert str(error) == text


def test_taints_are_not_told_apart() -> None:
    """Nodes with different taints are one group; then follows what preemption says."""
    other = {"key": "other", "effect": "NoExecute"}
    scheduler = core(node("a", taints=[TAINT]), node("b", taints=[other]), node("c", cpu="1"))
    scheduler.pod_changed(None, pod("p", cpu="2"), 0)

    *_, patch = attempted(scheduler).effects

    assert isinstance(patch, PatchPodStatus)
    assert patch.message.startswith(
        "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had untolerated taint(s). "
    )
    assert patch.message.endswith(
        "preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling."
    )


def test_a_long_message_is_cut_in_the_event_only() -> None:
    """An event has at most 1,024 bytes; the condition has the whole message."""
    wants = {f"example.com/{'x' * 50}{number}": "1" for number in range(30)}
    scheduler = core(node("n"))
    scheduler.pod_changed(None, pod("p", requests=wants), 0)

    event, patch = attempted(scheduler).effects

    assert isinstance(event, RecordEvent)
    assert isinstance(patch, PatchPodStatus)
    assert len(patch.message) > 1500
    assert len(event.message) == 1024
    assert event.message == f"{patch.message[:1020]} ..."
