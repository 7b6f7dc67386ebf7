"""Updates of Services: what a client leaves out is kept.

Rows of upstream's ``TestNormalizeClusterIPs`` and ``TestPatchAllocatedValues``, for both steps
together. Source: kubernetes pkg/registry/core/service/storage/storage_test.go.
"""

from typing import Any

import pytest

from kactors.api.kinds.service import SERVICE
from kactors.api.objects import Object, deep_copy

ONE, TWO, SIX = "10.0.0.10", "10.0.0.11", "2000::1"


def updated(before: Object, after: Object) -> Object:
    """Return the spec that an update stores, before it is validated."""
    old = {"metadata": {"name": "web"}, "spec": {"type": "ClusterIP", **before}}
    new = {"metadata": {"name": "web"}, "spec": {"type": "ClusterIP", **deep_copy(after)}}
    SERVICE.strategy.prepare_for_update(new, old)
    spec: Object = new["spec"]
    return spec


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ((ONE, [ONE]), (ONE, [ONE]), (ONE, [ONE])),
        ((ONE, [ONE]), (TWO, [TWO]), (TWO, [TWO])),
        ((ONE, [ONE, SIX]), (TWO, [TWO, "3000::1"]), (TWO, [TWO, "3000::1"])),
        ((ONE, [ONE]), (ONE, [ONE, SIX]), (ONE, [ONE, SIX])),
        ((ONE, [ONE, SIX]), (ONE, [ONE]), (ONE, [ONE])),
        ((ONE, [ONE]), ("", [ONE]), (ONE, [ONE])),
        ((ONE, [ONE]), (ONE, None), (ONE, [ONE])),
        ((ONE, [ONE]), ("", None), (ONE, [ONE])),
        ((ONE, [ONE]), ("", [TWO]), (ONE, [TWO])),
        ((ONE, [ONE, SIX]), (TWO, None), (TWO, [TWO])),
        (("None", ["None"]), (ONE, ["None"]), (ONE, [ONE])),
        ((ONE, [ONE]), ("None", [ONE]), ("None", ["None"])),
        ((ONE, [ONE, SIX]), ("None", [TWO, SIX]), ("None", [TWO, SIX])),
    ],
)
def test_the_list_of_addresses_follows_the_single_one(
    before: tuple[str, list[str]], after: tuple[str, list[str] | None], expected: Any
) -> None:
    """For clients that know only that one; what contradicts itself is left to validation."""
    spec = updated(
        {"clusterIP": before[0], "clusterIPs": before[1]},
        {"clusterIP": after[0], **({} if after[1] is None else {"clusterIPs": after[1]})},
    )
    assert (spec["clusterIP"], spec["clusterIPs"]) == expected


def ports(**numbers: int) -> list[Object]:
    """Return ports by name, each with its node port; 0 for none."""
    return [
        {"name": name, "port": 80 + place, **({"nodePort": number} if number else {})}
        for place, (name, number) in enumerate(numbers.items())
    ]


@pytest.mark.parametrize(
    ("kind", "after", "expected"),
    [
        ("LoadBalancer", ports(a=0, b=0), [30001, 30002]),
        ("NodePort", ports(b=0, a=0), [30002, 30001]),
        ("NodePort", ports(a=0, c=0), [30001, None]),
        ("NodePort", ports(a=0, b=30001), [None, 30001]),
        ("ClusterIP", ports(a=30001, b=30002), [None, None]),
        ("ClusterIP", ports(a=30001, b=30003), [30001, 30003]),
    ],
)
def test_node_ports_are_kept_by_the_names_of_their_ports(
    kind: str, after: list[Object], expected: list[int | None]
) -> None:
    """Whatever else of a port has changed; they go with the type, unless one was chosen anew."""
    spec = updated(
        {"type": "NodePort", "ports": ports(a=30001, b=30002)}, {"type": kind, "ports": after}
    )
    assert [port.get("nodePort") for port in spec["ports"]] == expected


@pytest.mark.parametrize(("allocate", "expected"), [(True, [30001, 30002]), (False, [30001, None])])
def test_node_ports_of_load_balancers_can_be_given_up(
    allocate: bool, expected: list[int | None]
) -> None:
    common = {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": allocate}
    before = {**common, "ports": ports(a=30001, b=30002)}
    spec = updated(before, {**common, "ports": ports(a=30001, b=0)})
    assert [port.get("nodePort") for port in spec["ports"]] == expected


@pytest.mark.parametrize(
    ("name", "value", "kept"),
    [
        ("loadBalancerSourceRanges", ["10.0.0.0/8"], True),
        ("loadBalancerClass", "example.com/a", False),
        ("externalTrafficPolicy", "Cluster", False),
    ],
)
def test_a_change_of_type_leaves_only_source_ranges_to_validation(
    name: str, value: Any, kept: bool
) -> None:
    before = {"type": "LoadBalancer", "externalIPs": [ONE], name: value}
    assert (name in updated(before, {**before, "type": "ExternalName"})) == kept
