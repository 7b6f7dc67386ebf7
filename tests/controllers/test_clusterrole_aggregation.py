"""Tests of ClusterRoles that consist of others."""

import pytest

from kactors.api.objects import Object
from kactors.controllers.clusterrole_aggregation import (
    ClusterRoleAggregationController,
    aggregated_rules,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make

GROUP = "rbac.authorization.k8s.io/v1"


def rule(resource: str) -> Object:
    """Return a rule that lets a resource be read."""
    return {"apiGroups": [""], "resources": [resource], "verbs": ["get"]}


def role(name: str, labels: dict[str, str], *resources: str) -> Object:
    """Return a ClusterRole."""
    made = make(GROUP, "ClusterRole", name, rules=[rule(resource) for resource in resources])
    made["metadata"] = {"name": name, "uid": name, "labels": labels}
    return made


def whole(*labels: dict[str, str]) -> Object:
    """Return a ClusterRole that takes its rules from those with any of these labels."""
    selectors = [{"matchLabels": label} for label in labels]
    return {**role("whole", {"a": "1"}), "aggregationRule": {"clusterRoleSelectors": selectors}}


def test_rules_come_in_the_order_of_selectors_and_names_once_each() -> None:
    """A role is no part of itself."""
    roles = [role("z", {"a": "1"}, "pods", "nodes"), role("b", {"b": "1"}, "secrets"),
             role("c", {"a": "1"}, "nodes"), role("d", {}, "services"), whole()]  # fmt: skip
    found = aggregated_rules(whole({"b": "1"}, {"a": "1"}), roles)
    assert found == [rule("secrets"), rule("nodes"), rule("pods")]


HAMMER, CHISEL, SAW = ("nails", "wedges"), ("mortises",), ("boards",)
YES, NO = {"foo": "bar"}, {"foo": "not-bar"}


@pytest.mark.parametrize(
    ("tools", "selectors", "expected"),
    [
        ({"hammer": (YES, HAMMER)}, [YES], HAMMER),
        ({"hammer": (NO, HAMMER)}, [YES], ()),
        ({"hammer": (YES, HAMMER), "chisel": (YES, CHISEL), "saw": (NO, SAW)}, [YES],
         CHISEL + HAMMER),
        ({"hammer": (YES, HAMMER), "chisel": (YES, CHISEL), "saw": (NO, SAW)}, [YES, NO],
         CHISEL + HAMMER + SAW),
        ({"hammer": (YES, HAMMER), "chisel": (YES, CHISEL), "saw": (YES, SAW),
          "other-saw": (NO, SAW)}, [YES, NO], CHISEL + HAMMER + SAW),
    ],
)  # fmt: skip
def test_selected_rules_replace_what_was_there(
    tools: dict[str, tuple[dict[str, str], tuple[str, ...]]],
    selectors: list[dict[str, str]],
    expected: tuple[str, ...],
) -> None:
    """The rows of upstream's ``TestSyncClusterRole``."""
    roles = [role(name, labels, *resources) for name, (labels, resources) in tools.items()]
    before = {**whole(*selectors), "rules": [rule("old")]}
    assert aggregated_rules(before, [*roles, before]) == [rule(word) for word in expected]


def test_a_new_part_is_added_and_a_lost_one_taken_away() -> None:
    """The controller follows every ClusterRole."""
    with ControlPlane() as plane:
        plane.run(ClusterRoleAggregationController)

        def rules() -> list[Object]:
            found: list[Object] = plane.objects("clusterroles")["whole"]["rules"]
            return found

        plane.create("clusterroles", whole({"a": "1"}))
        plane.create("clusterroles", role("part", {"a": "1"}, "pods"))
        plane.settle()
        assert rules() == [rule("pods")]
        plane.delete("clusterroles", "part")
        plane.settle()
        assert rules() == []
