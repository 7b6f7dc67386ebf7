"""Tests of the taints that a node's conditions ask for."""

import pytest

from kactors.api.objects import Object, replaced
from kactors.controllers.node_lifecycle.decisions import (
    NOT_READY,
    UNREACHABLE,
    adding,
    no_execute_key,
    removing,
    with_no_execute,
    with_no_schedule,
)
from tests.controllers.objects import T0, node


def with_ready(status: str, **spec: object) -> Object:
    """Return a node of some readiness."""
    conditions = [{"type": "Ready", "status": status}, {"type": "DiskPressure", "status": "True"}]
    return node("n", status={"conditions": conditions}, spec=spec)


def keys(taints: list[Object] | None) -> list[tuple[str, str]]:
    """Return key and effect of each taint."""
    return [(point["key"], point["effect"]) for point in taints or ()]


def test_conditions_become_taints() -> None:
    """Each bad condition keeps new pods away; other people's taints stay."""
    own = {"key": "dedicated", "effect": "NoSchedule"}
    taints = with_no_schedule(with_ready("Unknown", taints=[own], unschedulable=True), T0)
    assert keys(taints) == [
        ("dedicated", "NoSchedule"),
        (UNREACHABLE, "NoSchedule"),
        ("node.kubernetes.io/disk-pressure", "NoSchedule"),
        ("node.kubernetes.io/unschedulable", "NoSchedule"),
    ]
    settled = with_ready("Unknown", taints=taints, unschedulable=True)
    assert with_no_schedule(settled, T0) is None
    well = replaced(settled, [], "status", "conditions")
    assert keys(with_no_schedule(replaced(well, False, "spec", "unschedulable"), T0)) == [
        ("dedicated", "NoSchedule")
    ]


@pytest.mark.parametrize(
    ("ready", "more", "expected"),
    [
        ("True", {}, []),
        ("True", {"NetworkUnavailable": "True"}, ["node.kubernetes.io/network-unavailable"]),
        ("True", {"NetworkUnavailable": "False"}, []),
        ("False", {}, [NOT_READY]),
        ("Unknown", {}, [UNREACHABLE]),
    ],
)
def test_each_bad_condition_has_its_taint(
    ready: str, more: dict[str, str], expected: list[str]
) -> None:
    """The rows of upstream's ``TestTaintsNodeByCondition``."""
    conditions = [{"type": kind, "status": status}
                  for kind, status in {"Ready": ready, **more}.items()]  # fmt: skip
    found = with_no_schedule(node("n", status={"conditions": conditions}), T0)
    assert keys(found) == [(key, "NoSchedule") for key in expected]


def test_one_taint_at_a_time_sends_pods_away() -> None:
    """Not-ready and unreachable replace each other, and leave the same keys of other effects."""
    blocked = {"key": NOT_READY, "effect": "NoSchedule"}
    first = with_no_execute(node("n", spec={"taints": [blocked]}), NOT_READY, T0)
    assert keys(first) == [(NOT_READY, "NoSchedule"), (NOT_READY, "NoExecute")]
    tainted = node("n", spec={"taints": first})
    assert with_no_execute(tainted, NOT_READY, T0) is None
    assert keys(with_no_execute(tainted, UNREACHABLE, T0)) == [
        (NOT_READY, "NoSchedule"),
        (UNREACHABLE, "NoExecute"),
    ]
    assert keys(with_no_execute(tainted, None, T0)) == [(NOT_READY, "NoSchedule")]


def test_which_taint() -> None:
    """A node that says that it is not ready is not-ready, a silent one unreachable."""
    assert [no_execute_key(status) for status in ("True", "False", "Unknown")] == [
        None,
        NOT_READY,
        UNREACHABLE,
    ]


@pytest.mark.parametrize(
    ("present", "wanted", "first", "then"),
    [
        ("a", "a", None, None),
        ("a", "ab", "ab", None),
        ("ab", "b", None, "b"),
        ("ab", "bc", "abc", "b"),
    ],
)
def test_taints_come_and_go_in_writes_of_their_own(
    present: str, wanted: str, first: str | None, then: str | None
) -> None:
    """As ``SwapNodeControllerTaint`` writes them: those that come, then those that go."""

    def taints(names: str | None) -> list[Object] | None:
        return None if names is None else [{"key": key, "effect": "NoSchedule"} for key in names]

    assert adding(taints(present) or [], taints(wanted) or []) == taints(first)
    assert removing(taints(present) or [], taints(wanted) or []) == taints(then)
