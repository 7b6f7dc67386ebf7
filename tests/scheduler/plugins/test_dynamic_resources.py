"""DynamicResources, case by case."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.devices.allocator import Chosen
from kactors.scheduler.devices.claims import allocated, extended_claim, extended_requests
from kactors.scheduler.devices.device import Device, DeviceLocation
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import NodeStatuses
from kactors.scheduler.pod_info import PodInfo
from tests.scheduler.making import ZONE, Surroundings, info, node
from tests.scheduler.plugins.storage import answers

DRIVER = "gpu.example.com"
NONE_LEFT, ELSEWHERE = "cannot allocate all claims", "resourceclaim not available on the node"
ALL = {"a": "", "b": ""}
ON_A, ON_B = {"a": "", "b": NONE_LEFT}, {"a": NONE_LEFT, "b": ""}
NEITHER = {"a": NONE_LEFT, "b": NONE_LEFT}


def device(name: str, **attributes: Any) -> Object:
    """Return a device; numbers, texts and truths become attributes."""
    kinds = {int: "int", str: "string", bool: "bool"}
    found = {key: {kinds[type(value)]: value} for key, value in attributes.items()}
    return {"name": name, "attributes": found}


def offer(where: str, *devices: Object, count: int = 1, **spec: Any) -> Object:
    """Return the devices of a node, or of a zone if its name begins with z."""
    expression = {"key": ZONE, "operator": "In", "values": [where]}
    selector = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    place = {"nodeSelector": selector} if where.startswith("z") else {"nodeName": where}
    pool = {"name": where, "generation": 1, "resourceSliceCount": count}
    return {
        "metadata": {"name": f"slice-{where}"},
        "spec": {"driver": DRIVER, "pool": pool, "devices": list(devices), **place, **spec},
    }


def wish(name: str = "c", *requests: Object, **more: Any) -> Object:
    """Return a claim; one device of the class gpu unless requests are given."""
    wanted = list(requests) or [request()]
    metadata = {"name": name, "namespace": "default", "uid": name}
    return {"metadata": metadata, "spec": {"devices": {"requests": wanted, **more}}}


def request(name: str = "r", expression: str = "", **exactly: Any) -> Object:
    """Return a request for devices."""
    found = {"deviceClassName": "gpu", **exactly}
    if expression:
        found["selectors"] = [{"cel": {"expression": expression}}]
    return {"name": name, "exactly": found}


def first(*choices: Object) -> Object:
    """Return a request with alternatives."""
    found = [
        {"deviceClassName": "gpu", "name": f"s{n}", **choice} for n, choice in enumerate(choices)
    ]
    return {"name": "r", "firstAvailable": found}


def taken(claim: Object, where: str, *devices: str, users: tuple[str, ...] = ()) -> Object:
    """Return a claim that has devices of a pool."""
    results = [
        {"request": "r", "driver": DRIVER, "pool": where, "device": device} for device in devices
    ]
    names = {"key": "metadata.name", "operator": "In", "values": [where]}
    place = {"nodeSelectorTerms": [{"matchFields": [names]}]}
    status = {
        "allocation": {"devices": {"results": results}, "nodeSelector": place},
        "reservedFor": [{"resource": "pods", "name": user, "uid": user} for user in users],
    }
    return {**claim, "status": status}


def world(*objects: Object) -> Surroundings:
    """Return two nodes in two zones, a device class, and slices and claims."""
    around = Surroundings()
    around.add_nodes(node("a", zone="za"), node("b", zone="zb"))
    selectors = [{"cel": {"expression": f'device.driver == "{DRIVER}"'}}]
    gpu = {"selectors": selectors, "extendedResourceName": "example.com/gpu"}
    around.view.put("DeviceClass", {"metadata": {"name": "gpu"}, "spec": gpu})
    for obj in objects:
        around.view.put("ResourceSlice" if "driver" in obj["spec"] else "ResourceClaim", obj)
    return around


def needs(*claims: str, **arguments: Any) -> PodInfo:
    """Return a pod with claims."""
    found = [{"name": claim, "resourceClaimName": claim} for claim in claims]
    return info(resourceClaims=found, **arguments)


ONE, TWO = device("0", size=1), device("1", size=2)
SIZE = f'device.attributes["{DRIVER}"].size'
BROKEN = {"taints": [{"key": "broken", "effect": "NoSchedule"}]}
SHARED = {
    "name": "0",
    "allowMultipleAllocations": True,
    "capacity": {"memory": {"value": "10Gi", "requestPolicy": {"default": "1Gi"}}},
}


def memory(amount: str) -> Object:
    """Return how much of a shared device a request wants."""
    return {"capacity": {"requests": {"memory": amount}}}


def whole(amount: str) -> Object:
    """Return a device with memory that cannot be shared."""
    return {"name": "0", "capacity": {"memory": {"value": amount}}}


def counted(name: str, amount: int) -> Object:
    """Return a device that takes some of a shared counter."""
    return {
        "name": name,
        "consumesCounters": [{"counterSet": "s", "counters": {"n": {"value": str(amount)}}}],
    }


COUNTERS = {"sharedCounters": [{"name": "s", "counters": {"n": {"value": "4"}}}]}

INCOMPLETE = (
    'running "DynamicResources" filter plugin: claim default/c, request r: asks for all devices, '
    f"but resource pool {DRIVER}/a is currently being updated"
)
TOO_MANY = (
    'running "DynamicResources" filter plugin: claim default/c, request r: adding 33 devices '
    "exceeds the claim limit of 32, with 0 already accounted for"
)
GOING = wish()
GOING["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
ALL_OF = request(allocationMode="All")
SAME = {"constraints": [{"matchAttribute": f"{DRIVER}/size"}]}
DISTINCT = {"constraints": [{"distinctAttribute": f"{DRIVER}/size"}]}

#: What the case is, its objects, and what is said about the nodes.
ROWS: list[tuple[str, list[Object], Any]] = [
    ("no claim", [], 'resourceclaim.resource.k8s.io "c" not found'),
    ("no devices", [wish()], NEITHER),
    ("one on a", [wish(), offer("a", ONE)], ON_A),
    ("one on each", [wish(), offer("a", ONE), offer("b", ONE)], ALL),
    ("one in a zone", [wish(), offer("zb", ONE)], ON_B),
    ("in use", [wish(), offer("a", ONE), taken(wish("d"), "a", "0")], NEITHER),
    ("one is left", [wish(), offer("a", ONE, TWO), taken(wish("d"), "a", "0")], ON_A),
    ("two wanted", [wish("c", request(count=2)), offer("a", ONE), offer("b", ONE, TWO)], ON_B),
    (
        "two requests",
        [wish("c", request("x"), request("y")), offer("a", ONE), offer("b", ONE, TWO)],
        ON_B,
    ),
    ("all", [wish("c", ALL_OF), offer("a", ONE, TWO)], ON_A),
    (
        "all, and one is in use",
        [wish("c", ALL_OF), offer("a", ONE, TWO), taken(wish("d"), "a", "0")],
        NEITHER,
    ),
    (
        "all of a pool that is incomplete",
        [wish("c", ALL_OF), offer("a", ONE, count=2), offer("b", ONE)],
        INCOMPLETE,
    ),
    ("one of a pool that is incomplete", [wish(), offer("a", ONE, count=2)], NEITHER),
    *(
        (expression, [wish("c", request("r", expression)), offer("a", device("0"))], ON_A)
        for expression in (
            '!has(device.attributes["other.example.com"].size)',
            'device.capacity["other.example.com"].size() == 0',
            "device.attributes.other.size() == 0",
            "device.attributes == {} && type(device.attributes) == map",
            f'!("{DRIVER}" in device.attributes)',
        )
    ),
    (
        "a selector",
        [wish("c", request(expression=f"{SIZE} > 1")), offer("a", ONE), offer("b", TWO)],
        ON_B,
    ),
    (
        "a selector and a count",
        [wish("c", request(expression=f"{SIZE} > 1", count=2)), offer("a", ONE, TWO)],
        NEITHER,
    ),
    (
        "a bound name",
        [wish("c", request(expression=f"cel.bind(d, {SIZE}, d == 2)")), offer("b", TWO)],
        ON_B,
    ),
    (
        "another driver",
        [wish("c", request(expression='device.driver == "x"')), offer("a", ONE)],
        NEITHER,
    ),
    (
        "an unknown class",
        [wish("c", request(deviceClassName="x")), offer("a", ONE)],
        "request r: device class x does not exist",
    ),
    (
        "an unknown class in an alternative",
        [wish("c", first({}, {"deviceClassName": "x"}))],
        "request r/s1: device class x does not exist",
    ),
    (
        "equal attributes",
        [
            wish("c", request(count=2), **SAME),
            offer("a", ONE, TWO),
            offer("b", ONE, device("9", size=1)),
        ],
        ON_B,
    ),
    (
        "equal attributes after a first try",
        [wish("c", request(count=2), **SAME), offer("a", ONE, TWO, device("2", size=2))],
        ON_A,
    ),
    (
        "an attribute that is missing",
        [
            wish("c", request(), constraints=[{"matchAttribute": f"{DRIVER}/speed"}]),
            offer("a", ONE),
        ],
        NEITHER,
    ),
    (
        "different attributes",
        [
            wish("c", request(count=2), **DISTINCT),
            offer("a", ONE, TWO),
            offer("b", ONE, device("9", size=1)),
        ],
        ON_A,
    ),
    (
        "a constraint for one request",
        [
            wish(
                "c",
                request("x"),
                request("y"),
                constraints=[{"requests": ["x"], "matchAttribute": f"{DRIVER}/size"}],
            ),
            offer("a", ONE, TWO),
        ],
        ON_A,
    ),
    ("the first choice", [wish("c", first({"count": 2}, {})), offer("a", ONE, TWO)], ON_A),
    ("the second choice", [wish("c", first({"count": 2}, {})), offer("a", ONE)], ON_A),
    ("no choice", [wish("c", first({"count": 3}, {"count": 2})), offer("a", ONE)], NEITHER),
    ("a taint", [wish(), offer("a", {**ONE, **BROKEN})], NEITHER),
    (
        "a taint that is tolerated",
        [
            wish("c", request(tolerations=[{"key": "broken", "operator": "Exists"}])),
            offer("a", {**ONE, **BROKEN}),
        ],
        ON_A,
    ),
    (
        "for administration",
        [wish("c", request(adminAccess=True)), offer("a", ONE), taken(wish("d"), "a", "0")],
        ON_A,
    ),
    (
        "shared by two",
        [
            wish("c", request("x", **memory("6Gi")), request("y", **memory("4Gi"))),
            offer("a", SHARED),
        ],
        ON_A,
    ),
    (
        "shared by too many",
        [
            wish("c", request("x", **memory("6Gi")), request("y", **memory("5Gi"))),
            offer("a", SHARED),
        ],
        NEITHER,
    ),
    ("shared with the default", [wish("c", *map(request, "0123456789")), offer("a", SHARED)], ON_A),
    (
        "shared with more than the default",
        [wish("c", *map(request, "0123456789a")), offer("a", SHARED)],
        NEITHER,
    ),
    ("shared twice by one request", [wish("c", request(count=2)), offer("a", SHARED)], NEITHER),
    (
        "a capacity of a device that is not shared",
        [wish("c", request(**memory("2Gi"))), offer("a", whole("1Gi")), offer("b", whole("4Gi"))],
        ON_B,
    ),
    (
        "counters of a device that is shared by two",
        [wish("c", request("x"), request("y")), offer("a", counted("0", 4) | SHARED, **COUNTERS)],
        ON_A,
    ),
    (
        "more than a claim may have",
        [wish("c", request(count=33))],
        TOO_MANY,
    ),
    ("a choice within that limit", [wish("c", first({"count": 40}, {})), offer("a", ONE)], ON_A),
    (
        "a capacity that is not there",
        [wish("c", request(capacity={"requests": {"x": "1"}})), offer("a", SHARED)],
        NEITHER,
    ),
    (
        "counters",
        [wish("c", request(count=2)), offer("a", counted("0", 2), counted("1", 2), **COUNTERS)],
        ON_A,
    ),
    (
        "too few counters",
        [wish("c", request(count=2)), offer("a", counted("0", 3), counted("1", 2), **COUNTERS)],
        NEITHER,
    ),
    (
        "counters after a first try",
        [
            wish("c", request(count=2)),
            offer("a", counted("0", 3), counted("1", 2), counted("2", 2), **COUNTERS),
        ],
        ON_A,
    ),
    (
        "counters of devices in use",
        [
            wish(),
            offer("a", counted("0", 3), counted("1", 2), **COUNTERS),
            taken(wish("d"), "a", "0"),
        ],
        NEITHER,
    ),
    ("devices that it has", [taken(wish(), "b", "0"), offer("b", ONE)], {"a": ELSEWHERE, "b": ""}),
    (
        "devices that it shares",
        [taken(wish(), "b", "0", users=("x",)), offer("b", ONE)],
        {"a": ELSEWHERE, "b": ""},
    ),
    (
        "too many users",
        [taken(wish(), "b", "0", users=tuple(map(str, range(256))))],
        "resourceclaim in use",
    ),
    ("a claim that goes", [GOING], 'resourceclaim "c" is being deleted'),
]


@pytest.mark.parametrize(("objects", "expected"), [row[1:] for row in ROWS])
def test_one_claim(objects: list[Object], expected: Any) -> None:
    """Nodes will do where the claim has its devices, or can have them."""
    assert answers("DynamicResources", world(*objects), needs("c")) == expected


def test_a_selector_without_an_answer_ends_the_attempt() -> None:
    """Though other nodes may have a device for which it has one, as upstream."""
    objects = [wish("c", request(expression=f"{SIZE} > 1")), offer("a", {"name": "0"})]
    told = answers("DynamicResources", world(*objects, offer("b", TWO)), needs("c"))
    assert told == (
        f'running "DynamicResources" filter plugin: claim default/c: selector #0 on device {DRIVER}'
        "/a/0: CEL runtime error: no such key: size. consider using CEL optional chaining (.? "
        "followed by orValue()) or guarding the check with has() for optional fields"
    )


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([wish("c"), wish("d"), offer("a", ONE), offer("b", ONE, TWO)], ON_B),
        ([taken(wish("c"), "a", "0"), wish("d"), offer("a", ONE, TWO)], {"a": "", "b": ELSEWHERE}),
        (
            [taken(wish("c"), "a", "0"), wish("d"), offer("a", ONE), offer("b", ONE)],
            {"a": NONE_LEFT, "b": ELSEWHERE},
        ),
    ],
)
def test_two_claims(objects: list[Object], expected: Any) -> None:
    assert answers("DynamicResources", world(*objects), needs("c", "d")) == expected


GPU = {"example.com/gpu": "1"}
IMPLICIT = {"deviceclass.resource.kubernetes.io/gpu": "2"}


@pytest.mark.parametrize(
    ("requests", "expected"),
    [
        ({}, "skip"),
        ({"example.com/other": "1"}, "skip"),
        (GPU, ON_A),
        ({"example.com/gpu": "3"}, NEITHER),
        (IMPLICIT, ON_A),
    ],
)
def test_extended_resources_that_are_devices(requests: dict[str, str], expected: Any) -> None:
    """A class may stand for a resource; then a pod without claims gets devices, too."""
    around = world(offer("a", ONE, TWO))

    assert answers("DynamicResources", around, info(requests=requests)) == expected


def test_init_containers_use_the_devices_of_later_containers() -> None:
    """The requests and their users are those that kube-scheduler 1.37.3 has written."""

    def using(name: str, count: int) -> Object:
        return {"name": name, "resources": {"requests": {"example.com/gpu": str(count)}}}

    pod = info(initContainers=[using("i", 4)], containers=[using("x", 1), using("y", 2)])
    of_i, of_x, of_y = (f"container-{index}-request-0" for index in range(3))

    assert extended_requests(pod, "example.com/gpu") == (
        {of_i: 1, of_x: 1, of_y: 2},
        [("x", of_x), ("y", of_y), ("i", of_x), ("i", of_y), ("i", of_i)],
    )


def test_the_claim_of_a_failed_binding_is_used_again() -> None:
    """Its device is the only one, so the pod would otherwise wait for ever."""
    pod = info(requests=GPU)
    earlier = taken(extended_claim(pod, {"example.com/gpu": "gpu"}), "a", "0")

    told = answers("DynamicResources", world(offer("a", ONE), earlier), pod)

    assert told == {"a": "", "b": ELSEWHERE}


def test_a_claim_that_is_still_to_be_made() -> None:
    """Until the claim from a template is there, the pod does not enter the queue."""
    around = world(offer("a", ONE))
    framework = around.framework()
    claims = [{"name": "gpu", "resourceClaimTemplateName": "t"}]
    made = {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "c"}]}
    plugin = framework.plugins.get("DynamicResources")
    (gate,) = (enabled for enabled in framework.plugins.pre_enqueue if enabled is plugin)

    before = gate.pre_enqueue(info(resourceClaims=claims))
    around.view.put("ResourceClaim", wish())
    after = gate.pre_enqueue(info(resourceClaims=claims, status=made))

    assert before is not None
    assert before.message == 'pod "default/pod": ResourceClaim not created yet'
    assert after is None


def test_devices_in_the_wrong_place() -> None:
    """A claim that no pod uses loses devices on a node where its pod cannot run."""
    around = world(taken(wish(), "b", "0"), offer("b", ONE))
    framework, state = around.framework(), CycleState()
    pod = needs("c", nodeSelector={ZONE: "za"})
    nodes = around.cache.snapshot().nodes
    framework.run_pre_filter(state, pod, nodes)
    statuses = NodeStatuses()
    for node_object in nodes:
        status = framework.run_filters(state, pod, node_object)
        assert status is not None
        statuses.set(node_object.name, status)

    result = framework.run_post_filters(state, pod, statuses)

    (write,) = result.effects
    assert "allocation" not in write.obj["status"]  # type: ignore[union-attr]


def test_the_configuration_of_a_class_names_its_requests_unless_it_is_for_all() -> None:
    opaque = {"opaque": {"driver": DRIVER, "parameters": {}}}
    classes = {"gpu": {"spec": {"config": [opaque]}}}
    gpu = Device.of(DRIVER, "a", DeviceLocation("a"), device("d"))

    def config(*requests: Object) -> list[Object]:
        chosen = [Chosen(wanted["name"], gpu, False, None, ()) for wanted in requests]
        claim = allocated(wish("c", *requests), chosen, classes.get)
        return claim["status"]["allocation"]["devices"]["config"]

    assert config(request("r"), request("s")) == [{"source": "FromClass", **opaque}]
    assert config(request("r"), request("s", deviceClassName="nic")) == [
        {"source": "FromClass", "requests": ["r"], **opaque}
    ]


def allocation_among(*slices):
    """Return the allocation of one device on the node a."""
    core = SchedulerCore()
    core.node_changed(None, node("a", zone="za"), 0)
    core.object_changed("DeviceClass", None, {"metadata": {"name": "gpu"}, "spec": {}})
    core.object_changed("ResourceClaim", None, wish())
    for obj in slices:
        core.object_changed("ResourceSlice", None, obj)
    core.pod_changed(None, needs("c").pod, 0)
    core.schedule_one(0)
    return core.view.get("ResourceClaim", "default", "c")["status"]["allocation"]


def test_pools_are_tried_in_the_order_of_their_names():
    last = offer("a", ONE, pool={"name": "zz"})

    assert allocation_among(last, offer("za", ONE))["devices"]["results"][0]["pool"] == "za"


def test_an_allocation_keeps_the_match_fields_of_its_slice():
    names = {"key": "metadata.name", "operator": "NotIn", "values": ["b"]}
    selector = {"nodeSelectorTerms": [{"matchFields": [names]}]}

    assert allocation_among(offer("za", ONE, nodeSelector=selector))["nodeSelector"] == selector


def test_the_newest_class_provides_an_extended_resource():
    view = world().view
    for name, year in (("c", 2026), ("b", 2026), ("a", 2025)):
        metadata = {"name": name, "creationTimestamp": f"{year}-01-01T00:00:00Z"}
        view.put("DeviceClass", {"metadata": metadata, "spec": {"extendedResourceName": "x.io/y"}})

    assert view.class_of_resource("x.io/y") == "b"
