"""Tests of slices and Endpoints before an apiserver."""

from kactors.api.errors import Forbidden
from kactors.api.meta import is_being_deleted, name_of
from kactors.api.objects import Object, replaced
from kactors.controllers.endpoints import EndpointsController
from kactors.controllers.endpointslice.controller import EndpointSliceController
from tests.controllers.cluster import ControlPlane
from tests.controllers.endpointslice.test_zone_hints import MODE, SERVICE, machine
from tests.controllers.objects import make, node, pod
from tests.controllers.test_with_apiserver import RealPlane


def ready(plane: ControlPlane) -> tuple[list[str], list[str]]:
    """Return the addresses that are ready: in slices, and in Endpoints."""
    slices = sorted(
        end["addresses"][0]
        for obj in plane.objects("endpointslices").values()
        for end in obj["endpoints"]
        if end["conditions"]["ready"]
    )
    whole = sorted(
        address["ip"]
        for obj in plane.objects("endpoints").values()
        for subset in obj["subsets"]
        for address in subset.get("addresses", ())
    )
    return slices, whole


def test_endpoints_follow_pods() -> None:
    """Ready pods are in both kinds; pods that are unready, leaving or ended are not."""
    with ControlPlane() as plane:
        plane.run(EndpointSliceController, EndpointsController)
        spec = {"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80}]}
        plane.create("services", make("v1", "Service", "web", spec=spec))
        plane.create("nodes", node("n1"))
        plane.settle()
        assert ready(plane) == ([], [])
        assert len(plane.names("endpointslices")) == 1
        for number in range(3):
            plane.create("pods", pod(f"web-{number}", labels={"app": "web"}))
        plane.create("pods", pod("other", labels={"app": "other"}))
        plane.kubelet(ready=False)
        plane.settle()
        assert ready(plane) == ([], [])
        plane.kubelet()
        plane.settle()
        expected = sorted(pod["status"]["podIP"] for key, pod in plane.objects("pods").items()
                          if "web" in key)  # fmt: skip
        assert ready(plane) == (expected, expected)
        assert len(plane.names("endpointslices")) == 1
        plane.delete("pods", "default/web-0")
        plane.settle()
        assert ready(plane) == (expected[1:], expected[1:])
        plane.update("services", "default/web", lambda it: replaced(it, {}, "spec", "selector"))
        plane.kubelet(ready=False)
        plane.settle()
        assert ready(plane) == (expected[1:], expected[1:])
        plane.delete("services", "default/web")
        plane.settle()
        assert plane.names("endpoints") == []


def test_a_pod_without_its_node_is_no_endpoint() -> None:
    """It leaves with the node, and an event says so; it comes with the node as well."""
    with ControlPlane() as plane:
        plane.run(EndpointSliceController)
        spec = {"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80}]}
        plane.create("services", make("v1", "Service", "web", spec=spec))
        plane.create("nodes", node("n1"))
        for name in ("n1", "n2"):
            plane.create("pods", pod(f"on-{name}", labels={"app": "web"}, node=name))
        plane.kubelet()
        plane.settle()
        assert len(ready(plane)[0]) == 1
        (event,) = plane.objects("events").values()
        assert event["message"] == (
            "Error updating Endpoint Slices for Service default/web: skipping Pod on-n2 for "
            "Service default/web: Node n2 Not Found"
        )
        plane.create("nodes", node("n2"))
        plane.settle(10.0)
        assert len(ready(plane)[0]) == 2


def test_a_service_that_waits_for_its_finalizers_keeps_true_endpoints() -> None:
    """Its slices follow the pods, but there are no new ones; those of its predecessor go."""
    with ControlPlane() as plane:
        plane.run(EndpointSliceController)
        spec = {"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80}]}
        balanced = make("v1", "Service", "web", spec=spec)
        balanced["metadata"]["finalizers"] = ["service.kubernetes.io/load-balancer-cleanup"]
        plane.create("nodes", node("n1"))
        for number in range(2):
            plane.create("pods", pod(f"web-{number}", labels={"app": "web"}, node="n1"))
        plane.kubelet()
        plane.create("services", balanced)
        plane.settle()
        (before,) = plane.names("endpointslices")
        plane.delete("services", "default/web")
        plane.delete("pods", "default/web-0")
        plane.kubelet()
        plane.settle()
        assert len(ready(plane)[0]) == 1
        plane.delete("endpointslices", f"default/{before}")
        plane.settle()
        assert plane.names("endpointslices") == []

        plane.set("services", "default/web", [], "metadata", "finalizers")
        plane.create("services", make("v1", "Service", "web", spec=spec))
        plane.settle()
        (old,) = plane.names("endpointslices")
        plane.store.write(("", "services", "default", "web"), None)
        plane.create("services", make("v1", "Service", "web", spec=spec))
        plane.settle()
        (new,) = plane.names("endpointslices")
        assert new != old


def test_a_slice_that_loses_its_owner_is_left_alone() -> None:
    with ControlPlane() as plane:
        plane.run(EndpointSliceController)
        spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
        plane.create("services", make("v1", "Service", "web", spec=spec))
        plane.create("nodes", node("n1"))
        plane.create("pods", pod("web", labels={"app": "web"}))
        plane.kubelet()
        plane.settle()
        (key,) = plane.objects("endpointslices")
        plane.set("endpointslices", key, [], "metadata", "ownerReferences")
        plane.settle()
        assert list(plane.objects("endpointslices")) == [key]


def test_a_deleted_slice_is_replaced_while_a_finalizer_holds_it() -> None:
    def slices() -> list[Object]:
        plane.cluster.world.run_for(3.0)
        listed = plane.call(lambda client: client.resource("endpointslices").list("default"))
        return [obj for obj in listed.items if name_of(obj).startswith("web-")]

    spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    service = {"metadata": {"name": "web", "namespace": "default"}, "spec": spec}
    plane = RealPlane()
    with plane.cluster:
        plane.call(lambda client: client.resource("services").create(service))
        held = replaced(slices()[0], ["test/hold"], "metadata", "finalizers")
        plane.call(lambda client: client.resource("endpointslices").update(held))
        plane.call(
            lambda client: client.resource("endpointslices").delete(name_of(held), "default")
        )
        assert sorted(map(is_being_deleted, slices())) == [False, True]


def test_a_deleted_slice_returns_after_a_second() -> None:
    with ControlPlane() as plane:
        plane.run(EndpointSliceController)
        plane.create("services", SERVICE)
        plane.settle()
        plane.delete("endpointslices", *plane.objects("endpointslices"))
        plane.settle(0.9)
        assert not plane.names("endpointslices")
        plane.settle(0.2)
        assert plane.names("endpointslices")


def test_a_refused_slice_is_reported() -> None:
    refusal = Forbidden("endpointslices", "", "exceeded quota")
    with ControlPlane() as plane:
        plane.create("services", SERVICE)
        plane.all[0].before = lambda request: (
            refusal if (request.verb, request.resource) == ("create", "endpointslices") else None
        )
        plane.run(EndpointSliceController)
        plane.settle()
        (event,) = plane.objects("events").values()
        assert event["reason"] == "FailedToUpdateEndpointSlices"


def test_a_node_can_end_zone_hints_but_only_a_pod_brings_them_back() -> None:
    def hinted() -> int:
        plane.settle()
        (found,) = plane.objects("endpointslices").values()
        return sum("hints" in endpoint for endpoint in found["endpoints"])

    with ControlPlane() as plane:
        plane.run(EndpointSliceController)
        for zone in "ab":
            plane.create("nodes", machine(zone))
            plane.create("pods", pod(zone, labels={"app": "web"}, node=f"n-{zone}"))
        plane.kubelet()
        plane.create("services", replaced(SERVICE, {MODE: "Auto"}, "metadata", "annotations"))
        assert hinted() == 2
        plane.create("nodes", machine("c"))
        assert hinted() == 0
        plane.delete("nodes", "n-c")
        assert hinted() == 0
        plane.set("pods", "default/a", "yes", "metadata", "labels", "changed")
        assert hinted() == 2
