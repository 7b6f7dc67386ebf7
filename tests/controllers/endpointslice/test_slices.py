"""Tests of slices: what is wanted is in them, and little is written."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.meta import labels_of, uid_of
from kactors.api.objects import Object, replaced
from kactors.controllers.endpointslice.slices import MANAGED_BY, Changes, desired, plan
from tests.controllers.objects import make, node, pod


def anywhere(name: str) -> Object:
    """Return a node of any name."""
    return node(name)


def service(**spec: Any) -> Object:
    """Return a Service with one port."""
    wanted = {"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80}], **spec}
    return make("v1", "Service", "web", spec=wanted, uid="service")


def backend(number: int, *, ready: bool = True, **more: Any) -> Object:
    """Return a pod with an address."""
    return pod(f"web-{number}", uid=f"pod-{number}", ready=ready, node="n1",
               status={"podIP": f"10.0.{number // 250}.{number % 250}"}, **more)  # fmt: skip


class Store:
    """Carries out changes, and counts them."""

    def __init__(self) -> None:
        self.slices: dict[str, Object] = {}
        self.writes = 0
        self._names = 0

    def apply(self, changes: Changes) -> None:
        """Carry out changes as the apiserver would."""
        for deleted in changes.delete:
            del self.slices[deleted["metadata"]["name"]]
        for updated in changes.update:
            assert updated["metadata"]["name"] in self.slices
            self.slices[updated["metadata"]["name"]] = updated
        for created in changes.create:
            self._names += 1
            name = f"slice-{self._names}"
            self.slices[name] = replaced(created, name, "metadata", "name")
        self.writes += len(changes.create) + len(changes.update) + len(changes.delete)

    def sync(self, pods: list[Object], most: int = 100, of: Object | None = None) -> Changes:
        """Plan and apply once."""
        owner = of or service()
        changes = plan(owner, desired(owner, pods, anywhere), list(self.slices.values()), most)
        self.apply(changes)
        return changes

    def uids(self) -> list[str]:
        """Return the pods in all slices."""
        return sorted(end["targetRef"]["uid"] for endpoint_slice in self.slices.values()
                      for end in endpoint_slice["endpoints"])  # fmt: skip


@pytest.mark.slow
@given(rounds=st.lists(st.sets(st.integers(0, 30)), min_size=1, max_size=6), most=st.integers(1, 8))
def test_slices_hold_what_is_wanted(rounds: list[set[int]], most: int) -> None:
    """After any changes each wanted endpoint is in one slice, none is too large, none empty."""
    store = Store()
    for wanted in rounds:
        pods = [backend(number) for number in sorted(wanted)]
        store.sync(pods, most)
        assert store.uids() == sorted(uid_of(pod) for pod in pods)
        sizes = [len(endpoint_slice["endpoints"]) for endpoint_slice in store.slices.values()]
        assert max(sizes) <= most
        assert sizes == [0] if not wanted else 0 not in sizes
        assert store.sync(pods, most) == Changes()


@given(st.sets(st.integers(0, 40)), st.integers(0, 40))
def test_one_more_endpoint_costs_one_write(there: set[int], extra: int) -> None:
    """Adding or removing one endpoint writes one slice."""
    store = Store()
    others = sorted(there - {extra})
    store.sync([backend(number) for number in others], 7)
    before = store.writes
    store.sync([backend(number) for number in [*others, extra]], 7)
    assert store.writes == before + 1
    store.sync([backend(number) for number in others], 7)
    assert store.writes == before + 2


def test_what_new_slices_cannot_hold_in_full_goes_where_there_is_room() -> None:
    """As upstream's reconciler does it: full slices are new ones, the rest joins others."""
    store = Store()
    store.sync([backend(number) for number in range(4)], 10)
    store.sync([backend(number) for number in range(19)], 10)
    assert sorted(len(endpoint_slice["endpoints"]) for endpoint_slice in store.slices.values()) == [
        9,
        10,
    ]


def test_what_an_endpoint_says() -> None:
    """Address, node, zone, and whether to use it."""
    place = node("n1", labels={"topology.kubernetes.io/zone": "z"})
    found = desired(service(), [backend(1)], {"n1": place}.get)
    ((group, (endpoint,)),) = found.items()
    assert group == ("IPv4", (("http", "TCP", 80, ""),))
    assert endpoint.body == {
        "addresses": ["10.0.0.1"],
        "conditions": {"ready": True, "serving": True, "terminating": False},
        "targetRef": {"kind": "Pod", "namespace": "default", "name": "web-1", "uid": "pod-1"},
        "nodeName": "n1",
        "zone": "z",
    }


def test_conditions_of_endpoints() -> None:
    """A pod that is leaving serves but is not ready; one may be published all the same."""

    def conditions(backend: Object, **spec: Any) -> tuple[bool, bool, bool]:
        ((endpoint,),) = desired(service(**spec), [backend], anywhere).values()
        found = endpoint.body["conditions"]
        return found["ready"], found["serving"], found["terminating"]

    assert conditions(backend(1, ready=False)) == (False, False, False)
    assert conditions(backend(1, deleted=True)) == (False, True, True)
    assert conditions(backend(1, ready=False, deleted=True)) == (False, False, True)
    anyway = {"publishNotReadyAddresses": True}
    assert conditions(backend(1, ready=False), **anyway) == (True, False, False)


@pytest.mark.parametrize(
    ("phase", "status", "there"),
    [
        ("Failed", {"podIP": "10.0.0.1"}, False), ("Succeeded", {"podIP": "10.0.0.1"}, False),
        ("Running", {}, False), ("Running", {"podIPs": []}, False),
        ("Pending", {"podIP": "10.0.0.1"}, True), ("Unknown", {"podIP": "10.0.0.1"}, True),
        ("Running", {"podIP": "10.0.0.1"}, True),
        ("Running", {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]}, True),
    ],
)  # fmt: skip
def test_pods_that_are_endpoints(phase: str, status: Object, there: bool) -> None:
    """Rows of upstream's ``TestShouldPodBeInEndpoints``: others have ended or have no address."""
    found = desired(service(), [pod(phase=phase, node="n1", status=status)], anywhere)
    assert bool(found) is there


@pytest.mark.parametrize(
    ("hostname", "subdomain", "said"),
    [("foo", "web", "foo"), ("", "web", None), ("foo", "other", None)],
)
def test_names_of_endpoints(hostname: str, subdomain: str, said: str | None) -> None:
    """Rows of upstream's ``TestShouldSetHostname``."""
    one = backend(1, spec={"hostname": hostname, "subdomain": subdomain})
    ((endpoint,),) = desired(service(), [one], anywhere).values()
    assert endpoint.body.get("hostname") == said


def test_named_ports_make_groups() -> None:
    """Pods that name the same port differently are in different slices."""
    named = service(ports=[{"name": "http", "port": 80, "targetPort": "web"}])
    one = [{"ports": [{"name": "web", "containerPort": 8080}]}]
    two = [{"ports": [{"name": "web", "containerPort": 9090}]}]
    pods = [backend(1, spec={"containers": one}), backend(2, spec={"containers": two}), backend(3)]
    store = Store()
    store.sync(pods, of=named)
    ports = [
        [port["port"] for port in endpoint_slice["ports"]]
        for endpoint_slice in store.slices.values()
    ]
    assert ports == [[8080], [9090], []]


def test_labels_follow_the_service() -> None:
    """Slices have the Service's labels, its name, and their manager's."""
    store = Store()
    store.sync([backend(1)])
    headless = service(clusterIP="None", ipFamilies=["IPv4"])
    labelled = replaced(headless, {"team": "a"}, "metadata", "labels")
    store.sync([backend(1)], of=labelled)
    (found,) = store.slices.values()
    assert labels_of(found) == {
        "team": "a",
        "service.kubernetes.io/headless": "",
        "kubernetes.io/service-name": "web",
        MANAGED_BY: "endpointslice-controller.k8s.io",
    }


def test_two_families() -> None:
    """A dual-stack Service has slices of both families."""
    both = service(ipFamilies=["IPv4", "IPv6"])
    two = pod(ready=True, status={"podIP": "10.0.0.1",
                                  "podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]})  # fmt: skip
    store = Store()
    store.sync([two], of=both)
    assert {endpoint_slice["addressType"] for endpoint_slice in store.slices.values()} == {
        "IPv4",
        "IPv6",
    }


@pytest.mark.parametrize(
    ("spec", "families"),
    [
        ({"ipFamilies": ["IPv4"]}, {"IPv4"}),
        ({"ipFamilies": ["IPv6"]}, {"IPv6"}),
        ({"ipFamilies": ["IPv4", "IPv6"]}, {"IPv4", "IPv6"}),
        ({"ipFamilies": ["IPv6", "IPv4"]}, {"IPv4", "IPv6"}),
        ({"clusterIP": "None", "ipFamilies": ["IPv4", "IPv6"]}, {"IPv4", "IPv6"}),
        ({"clusterIP": "None"}, {"IPv4", "IPv6"}),
        ({"clusterIP": "10.96.0.1"}, {"IPv4"}),
        ({"clusterIP": "fd00::1"}, {"IPv6"}),
    ],
)
def test_a_service_has_slices_of_its_families(spec: Object, families: set[str]) -> None:
    """Rows of upstream's ``TestSupportedServiceAddressType``, and of its fallbacks."""
    created = plan(service(**spec), {}, []).create
    assert {endpoint_slice["addressType"] for endpoint_slice in created} == families


def test_addresses_in_slices_have_one_spelling() -> None:
    """Proxies and DNS compare them; the row of several addresses of ``TestPodToEndpoint``."""
    ips = [{"ip": "1.2.3.4"}, {"ip": "1234::5678:0000:0000:9abc:def0"}]
    both = replaced(backend(1), {"podIP": "1.2.3.4", "podIPs": ips}, "status")
    wanted = desired(service(ipFamilies=["IPv4", "IPv6"]), [both], anywhere)
    addresses = [end.body["addresses"] for ends in wanted.values() for end in ends]
    assert addresses == [["1.2.3.4"], ["1234::5678:0:0:9abc:def0"]]


def test_the_empty_slice_of_an_earlier_service_stays_until_there_are_endpoints() -> None:
    store = Store()
    store.sync([], of=replaced(service(), "earlier", "metadata", "uid"))
    assert store.sync([]) == Changes()
    store.sync([backend(1)])
    assert list(store.slices) == ["slice-2"]
