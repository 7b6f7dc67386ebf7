"""Hints by zone: zones have their share of the endpoints, and little is written.

Source of the tables: kubernetes staging/src/k8s.io/endpointslice/topologycache, its tests.
"""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.objects import Object, replaced
from kactors.controllers.endpointslice.slices import Changes, desired
from kactors.controllers.endpointslice.zone_hints import (
    Allocation,
    allocate,
    cpu_ratios,
    exchange,
    plan_by_zone,
    wants_zone_hints,
)
from tests.controllers.objects import make, node, pod

ZONE = "topology.kubernetes.io/zone"
MASTER = "node-role.kubernetes.io/control-plane"


def machine(
    zone: str, cpu: str = "1", *, ready: bool = True, name: str = "", **labels: str
) -> Object:
    """Return a node in a zone."""
    made = node(name or f"n-{zone}", labels={ZONE: zone, **labels} if zone else labels)
    status = {
        "allocatable": {"cpu": cpu},
        "conditions": [{"type": "Ready", "status": "True" if ready else "False"}],
    }
    return {**made, "status": status}


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [
        ([], {}),
        ([machine("a"), machine("a")], {}),
        ([machine("a"), machine("b")], {"a": 0.5, "b": 0.5}),
        ([machine("a", ready=False), machine("b")], {}),
        ([machine("a"), machine("b", **{MASTER: ""})], {}),
        ([machine("a"), machine("b"), machine("b", ready=False)], {"a": 0.5, "b": 0.5}),
        ([machine("a"), machine("b"), machine("")], {}),
        ([machine("a"), machine("b", "0")], {}),
        ([*[machine("a")] * 3, machine("a", "2"), machine("b", "3"), machine("b", "1500m"),
          machine("c", "500m")], {"a": 0.5, "b": 0.45, "c": 0.05}),
    ],
)  # fmt: skip
def test_the_share_of_each_zone_in_the_processors(
    nodes: list[Object], expected: dict[str, float]
) -> None:
    """Of nodes that are ready and no masters; unknown if one of them says too little."""
    assert cpu_ratios(nodes) == expected


@pytest.mark.parametrize(
    ("wanted", "hinted", "giving", "receiving"),
    [
        ({}, {}, {}, {}),
        ({"a": 1.2, "b": 1.1, "c": 1.0}, {"a": 1, "b": 1, "c": 1}, {}, {}),
        ({"a": 5.1, "b": 5.1, "c": 5.8}, {"a": 16}, {"a": 10}, {"b": 5, "c": 5}),
        ({"a": 5.0, "b": 5.6, "c": 5.4}, {"a": 16}, {"a": 11}, {"b": 6, "c": 5}),
        ({"a": 5.0, "b": 5.6, "c": 5.4}, {"b": 8, "c": 8}, {"b": 2, "c": 3}, {"a": 5}),
        ({"a": 5.0, "b": 5.0, "c": 5.0}, {"a": 6, "b": 6, "c": 6}, {}, {}),
    ],
)
def test_zones_with_more_than_their_share_give_to_others(
    wanted: dict[str, float], hinted: dict[str, int], giving: Any, receiving: Any
) -> None:
    """Whole endpoints only, and none for less than half of one."""
    allocations = {zone: Allocation(desired=number) for zone, number in wanted.items()}
    assert exchange(allocations, hinted) == (giving, receiving)


@pytest.mark.parametrize(
    ("ratios", "count", "expected"),
    [
        ({}, 4, "Insufficient Node information"),
        ({"a": 0.3, "b": 0.4, "c": 0.3}, 2, "Insufficient number of endpoints (2 endpoints, 3"),
        ({"a": 0.8, "b": 0.2}, 2, "Unable to allocate minimum"),
    ],
)  # fmt: skip
def test_without_an_allocation_there_is_a_reason(
    ratios: dict[str, float], count: int, expected: str
) -> None:
    found = allocate(ratios, count)
    assert isinstance(found, str)
    assert found.startswith(expected)


def test_zones_without_endpoints_get_some_of_others() -> None:
    pods = [
        pod(f"web-{number}", uid=f"pod-{number}", ready=True, node="a",
            status={"podIP": f"10.0.0.{number}"})
        for number in range(1, 11)
    ]  # fmt: skip
    wanted = desired(SERVICE, pods, NODES.get)
    changes, _ = plan_by_zone(SERVICE, wanted, (), {"a": 0.5, "b": 0.3, "c": 0.2})
    (piece,) = changes.create
    hints = [end["hints"]["forZones"][0]["name"] for end in piece["endpoints"]]
    assert {zone: hints.count(zone) for zone in "abc"} == {"a": 5, "b": 3, "c": 2}


SERVICE = make(
    "v1", "Service", "web", uid="service",
    spec={"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80}]},
)  # fmt: skip
NODES = {name: machine(name, name=name) for name in "abc"}


@given(
    rounds=st.lists(st.dictionaries(st.integers(0, 25), st.sampled_from("abc")), max_size=5),
    cpus=st.tuples(*[st.integers(1, 9)] * 3),
)
def test_every_endpoint_is_meant_for_a_zone_after_any_changes(
    rounds: list[dict[int, str]], cpus: tuple[int, ...]
) -> None:
    ratios = {zone: cpu / sum(cpus) for zone, cpu in zip("abc", cpus, strict=True)}
    slices: dict[str, Object] = {}
    for number, placed in enumerate(rounds):
        pods = [
            pod(f"web-{number}", uid=f"pod-{number}", ready=True, node=zone,
                status={"podIP": f"10.0.0.{number}"})
            for number, zone in placed.items()
        ]  # fmt: skip
        wanted = desired(SERVICE, pods, NODES.get)
        changes, reasons = plan_by_zone(SERVICE, wanted, list(slices.values()), ratios)
        for deleted in changes.delete:
            del slices[deleted["metadata"]["name"]]
        for updated in changes.update:
            slices[updated["metadata"]["name"]] = updated
        for place, created in enumerate(changes.create):
            name = f"slice-{number}-{place}"
            slices[name] = replaced(created, name, "metadata", "name")
        again, _ = plan_by_zone(SERVICE, wanted, list(slices.values()), ratios)
        assert again == Changes()
        ends = [end for endpoint_slice in slices.values() for end in endpoint_slice["endpoints"]]
        assert len(ends) == len(pods)
        hints = [end["hints"]["forZones"][0]["name"] for end in ends if "hints" in end]
        allocations = allocate(ratios, len(pods))
        if isinstance(allocations, str):
            assert (hints, reasons) == ([], {"IPv4": allocations})
            continue
        assert len(hints) == len(ends)
        assert set(hints) <= set(allocations)


HINTS, MODE = "service.kubernetes.io/topology-aware-hints", "service.kubernetes.io/topology-mode"


@pytest.mark.parametrize(
    ("annotations", "wanted"),
    [
        ({}, False),
        ({"topology-hints": "enabled"}, False),
        *[
            ({name: text}, False)
            for name in (HINTS, MODE)
            for text in ("enabled", "aUto", "disabled")
        ],
        *[({name: text}, True) for name in (HINTS, MODE) for text in ("auto", "Auto")],
        ({MODE: "disabled", HINTS: "auto"}, True),
        ({MODE: "auto", HINTS: "disabled"}, False),
    ],
)
def test_the_older_annotation_goes_first(annotations: dict[str, str], wanted: bool) -> None:
    """Rows of upstream's ``Test_hintsEnabled``."""
    assert wants_zone_hints({"metadata": {"annotations": annotations}}) is wanted
