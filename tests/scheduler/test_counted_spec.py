"""Requests and selectors as they count, where the spec alone does not say it."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.pod_info import PodInfo, counted_spec
from tests.scheduler.making import info, pod


def resized(
    spec: str, allocated: str | None = None, actual: str | None = None, **status: Any
) -> Object:
    """Return a pod on a node, with a container's status."""
    found: Object = {"name": "main"}
    if actual is not None:
        found["resources"] = {"requests": {"cpu": actual, "memory": "200Mi"}}
    if allocated is not None:
        found["allocatedResources"] = {"cpu": allocated, "memory": "200Mi"}
    return pod("p", cpu=spec, node_name="n", status={"containerStatuses": [found], **status})


INFEASIBLE = {
    "conditions": [{"type": "PodResizePending", "status": "True", "reason": "Infeasible"}]
}


@pytest.mark.parametrize(
    ("given", "counted"),
    [
        (resized("1"), 1000),
        (resized("1", "1", "1"), 1000),
        (resized("2", "1", "1"), 2000),
        (resized("1", "2", "1"), 2000),
        (resized("1", "1", "2"), 2000),
        (resized("1", "3", "2"), 3000),
        (resized("1", "1000m", "1.0"), 1000),
        (resized("1", "2", None), 2000),
        (resized("4", "1", "1", **INFEASIBLE), 1000),
        (resized("4", "1", "2", **INFEASIBLE), 2000),
    ],
)
def test_a_pod_that_is_being_resized(given: Object, counted: int) -> None:
    """The largest of what is wanted, allocated and there counts, but for hopeless wishes."""
    assert PodInfo.of(given).needs.requests.cpu_milli == counted


def test_a_resize_between_containers_needs_no_more_room() -> None:
    def containers(first: str, second: str) -> list[Object]:
        return [
            {"name": name, "resources": {"requests": {"cpu": cpu}}}
            for name, cpu in (("a", first), ("b", second))
        ]

    status = {"containerStatuses": containers("1", "3")}
    moving = info(containers=containers("3", "1"), overhead={"cpu": "10m"}, status=status)

    assert moving.needs.requests.cpu_milli == 4010


def test_a_pod_that_has_grown_is_read_again() -> None:
    """What was known of the pod before does not hide its new size."""
    before = PodInfo.of(resized("1", "1", "1"))

    after = PodInfo.of(resized("1", "2", "2"), before)

    assert after.needs.requests.cpu_milli == 2000


def near(**term: Any) -> Object:
    """Return an affinity with one term."""
    made = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "web"}}, **term}
    return {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [made]}}


@pytest.mark.parametrize(
    ("term", "labels", "expected"),
    [
        ({}, {"app": "web", "v": "2"}, True),
        ({"matchLabelKeys": ["v"]}, {"app": "web", "v": "1"}, True),
        ({"matchLabelKeys": ["v"]}, {"app": "web", "v": "2"}, False),
        ({"matchLabelKeys": ["v"]}, {"app": "web"}, False),
        ({"mismatchLabelKeys": ["v"]}, {"app": "web", "v": "1"}, False),
        ({"mismatchLabelKeys": ["v"]}, {"app": "web", "v": "2"}, True),
        ({"mismatchLabelKeys": ["v"]}, {"app": "web"}, True),
        ({"matchLabelKeys": ["unknown"]}, {"app": "web"}, True),
        ({"matchLabelKeys": ["v"], "labelSelector": None}, {"v": "1"}, False),
    ],
)
def test_label_keys_of_pod_affinity(term: Object, labels: dict[str, str], expected: bool) -> None:
    """They stand for the pod's own values; a key that it does not have says nothing."""
    mine = info(labels={"app": "web", "v": "1"}, affinity=near(**term))
    (found,) = mine.needs.affinity

    assert found.matches("default", labels, lambda _: {}) is expected


def test_pods_of_one_template_share_merged_requirements() -> None:
    """Equal labels and specs still mean one signature."""
    one, other = (
        info(name, labels={"v": "1"}, affinity=near(matchLabelKeys=["v"])) for name in "ab"
    )
    later = info("c", labels={"v": "2"}, affinity=near(matchLabelKeys=["v"]))

    assert one.needs is other.needs
    assert one.needs is not later.needs


def test_a_relabelled_pod_keeps_the_selector_that_was_merged_at_its_creation() -> None:
    selector = {"matchExpressions": [{"key": "v", "operator": "In", "values": ["1"]}]}
    term = {"topologyKey": "zone", "labelSelector": selector, "matchLabelKeys": ["v"]}
    apart = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    spec = {"affinity": {"podAntiAffinity": apart}}

    assert counted_spec({"metadata": {"labels": {"v": "2"}}, "spec": spec}) == spec
