"""Tests of for whom endpoints are meant first, and of when their change was caused."""

import pytest

from kactors.api.objects import Object
from kactors.api.times import format_time
from kactors.controllers.service_endpoints import (
    LAST_CHANGE,
    TriggerTimes,
    endpoint_of,
    with_trigger_time,
)
from tests.controllers.objects import at, make, node, pod

ZONE = {"forZones": [{"name": "a"}]}


@pytest.mark.parametrize(
    ("distribution", "hints"),
    [
        (None, None),
        ("PreferClose", ZONE),
        ("PreferSameZone", ZONE),
        ("PreferSameNode", {**ZONE, "forNodes": [{"name": "n1"}]}),
    ],
)
def test_hints_follow_the_traffic_distribution(
    distribution: str | None, hints: Object | None
) -> None:
    """Source: TestReconcileHints in kubernetes staging/src/k8s.io/endpointslice/trafficdist."""
    service = make("v1", "Service", "web", spec={"trafficDistribution": distribution})
    there = node("n1", labels={"topology.kubernetes.io/zone": "a"})
    found = endpoint_of(pod("a", node="n1", ready=True), there, service, "10.0.0.1")
    assert found.body.get("hints") == hints
    unready = endpoint_of(pod("a", node="n1", ready=False), there, service, "10.0.0.1")
    assert "hints" not in unready.body


def test_the_first_change_since_the_last_look_counts() -> None:
    """At first that is the making of the Service; without a change there is none."""
    times = TriggerTimes()
    service = make("v1", "Service", "web", spec={})
    one, two = (pod(name, ready=True, ready_at=seconds) for name, seconds in (("a", 30), ("b", 20)))
    assert times.note("web", service, [one]) == format_time(at(0))
    assert times.note("web", service, [one]) == ""
    assert times.note("web", service, [one, two]) == format_time(at(20))
    later = pod("a", ready=True, ready_at=50)
    assert times.note("web", service, [later, two]) == format_time(at(50))
    times.forget("web")
    assert times.note("web", service, []) == format_time(at(0))
    noted = with_trigger_time(service, "now")
    assert noted["metadata"]["annotations"] == {LAST_CHANGE: "now"}
    assert with_trigger_time(noted, "")["metadata"]["annotations"] == {}
    assert with_trigger_time(service, "") is service
