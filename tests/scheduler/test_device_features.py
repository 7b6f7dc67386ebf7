"""Scores of alternatives, list and derived attributes, compatibility groups, claims of groups."""

import pytest

from kactors.api.objects import replaced, without
from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import WriteObject
from tests.scheduler.making import node, pod
from tests.scheduler.plugins.test_dynamic_resources import (
    COUNTERS,
    DRIVER,
    SHARED,
    SIZE,
    counted,
    device,
    first,
    offer,
    request,
    taken,
    wish,
)


def binding_of(claim, *slices, others=(), seed=0, vector=True, **spec):
    """Return the binding of a pod with a claim on the nodes a and b; None if it fits nowhere."""
    core = SchedulerCore(seed=seed, vector=vector)
    for name in "ab":
        core.node_changed(None, node(name), 0)
    objects = [("ResourceSlice", resource_slice) for resource_slice in slices]
    objects += [("DeviceClass", {"metadata": {"name": "gpu"}, "spec": {}}), *others]
    for kind, obj in (*objects, ("ResourceClaim", claim)):
        core.object_changed(kind, None, obj)
    uses = [{"name": "c", "resourceClaimName": "c"}]
    core.pod_changed(None, pod("p", resourceClaims=uses, **spec), 0)
    return core.schedule_one(0).binding


def status_of(binding):
    return [effect for effect in binding.effects if isinstance(effect, WriteObject)][-1].obj[
        "status"
    ]


def devices_of(binding):
    results = status_of(binding)["allocation"]["devices"]["results"] if binding else ()
    return "".join(result["device"] for result in results)


@pytest.mark.parametrize("vector", [False, True])
@pytest.mark.parametrize("seed", range(4))
def test_the_node_with_the_earlier_alternative_wins(seed, vector):
    claim = wish("c", first({"selectors": [{"cel": {"expression": f"{SIZE} == 2"}}]}, {}))
    slices = offer("a", device("0", size=1)), offer("b", device("0", size=2))

    assert binding_of(claim, *slices, seed=seed, vector=vector).pod.node_name == "b"


@pytest.mark.parametrize(
    ("rule", "count", "chosen"),
    [("matchAttribute", 2, "01"), ("matchAttribute", 3, ""), ("distinctAttribute", 2, "03")],
)
def test_lists_match_if_all_of_them_share_a_value(rule, count, chosen):
    lists = [[1, 2], [2, 3], [3, 1], [4]]
    devices = [{"name": str(n), "attributes": {"bus": {"ints": v}}} for n, v in enumerate(lists)]
    claim = wish("c", request(count=count), constraints=[{rule: f"{DRIVER}/bus"}])

    assert devices_of(binding_of(claim, offer("a", *devices))) == chosen


def test_a_constraint_compares_derived_attributes():
    derived = [{"name": "example.com/odd", "expression": f"{SIZE} % 2"}]
    rules = [{"matchAttribute": "example.com/odd"}]
    claim = wish("c", request(count=2, derivedAttributes=derived), constraints=rules)
    devices = (device(str(size), size=size) for size in (1, 2, 4))

    assert devices_of(binding_of(claim, offer("a", *devices))) == "24"


@pytest.mark.parametrize(("in_use", "chosen"), [("0", "2"), ("1", "2"), ("3", "4")])
def test_users_of_a_counter_set_share_a_compatibility_group(in_use, chosen):
    def partition(name, *groups):
        use = {"counterSet": "s", "counters": {"n": {"value": "1"}}, "compatibilityGroups": groups}
        return {"name": name, "consumesCounters": [use]}

    devices = [partition("0", "x"), partition("1", "y"), partition("2", "x", "y")]
    counters = [{"name": "s", "counters": {"n": {"value": "9"}}}]
    offered = offer("a", *devices, partition("3"), partition("4"), sharedCounters=counters)
    other = ("ResourceClaim", taken(wish("other"), "a", in_use))

    assert devices_of(binding_of(wish(), offered, others=[other])) == chosen


def test_a_claim_that_a_group_lists_is_reserved_for_the_group():
    metadata = {"name": "g", "namespace": "default", "uid": "of-g"}
    spec = {"resourceClaims": [{"name": "c", "resourceClaimName": "c"}]}

    binding = binding_of(
        wish(),
        offer("a", device("0")),
        others=[("PodGroup", {"metadata": metadata, "spec": spec})],
        schedulingGroup={"podGroupName": "g"},
    )

    assert [user["resource"] for user in status_of(binding)["reservedFor"]] == ["podgroups"]


@pytest.mark.parametrize("vector", [False, True])
@pytest.mark.parametrize(("strategy", "best"), [("LeastAllocated", "b"), ("MostAllocated", "a")])
def test_devices_count_in_the_score_of_their_extended_resource(strategy, best, vector):
    gpu = "example.com/gpu"
    scoring = {"scoringStrategy": {"type": strategy, "resources": [{"name": gpu}]}}
    config = SchedulerConfig(profiles=(Profile(plugin_args={"NodeResourcesFit": scoring}),))
    core = SchedulerCore(config, vector=vector)
    device_class = {"metadata": {"name": "gpu"}, "spec": {"extendedResourceName": gpu}}
    core.object_changed("DeviceClass", None, device_class)
    for name in "ab":
        core.node_changed(None, node(name), 0)
        core.object_changed("ResourceSlice", None, offer(name, device("0"), device("1")))
    core.object_changed("ResourceClaim", None, taken(wish(), "a", "0"))
    core.pod_changed(None, pod("p", requests={gpu: "1"}), 0)

    assert core.schedule_one(0).binding.pod.node_name == best


@pytest.mark.parametrize("plugin", ["NodeResourcesFit", "NodeResourcesBalancedAllocation"])
def test_both_forms_follow_devices_in_their_scores_while_they_are_taken(plugin):
    gpu = "example.com/gpu"
    resources = {"resources": [{"name": "cpu"}, {"name": gpu}]}
    arguments = {"scoringStrategy": resources} if plugin == "NodeResourcesFit" else resources
    config = SchedulerConfig(profiles=(Profile(plugin_args={plugin: arguments}),), ties="first")

    def placements(vector, scored):
        core = SchedulerCore(config if scored else SchedulerConfig(ties="first"), vector=vector)
        device_class = {"metadata": {"name": "gpu"}, "spec": {"extendedResourceName": gpu}}
        core.object_changed("DeviceClass", None, device_class)
        for name, count in (("a", 2), ("b", 9), ("c", 5)):
            core.node_changed(None, node(name), 0)
            core.object_changed(
                "ResourceSlice", None, offer(name, *map(device, "012345678"[:count]))
            )
        chosen = ""
        for number in range(12):
            core.pod_changed(None, pod(f"p{number}", cpu="300m", requests={gpu: "1"}), 0)
            chosen += core.schedule_one(0).binding.pod.node_name
        assert not vector or core.algorithm.counted["scalar"] == 0
        return chosen

    assert placements(vector=True, scored=True) == placements(vector=False, scored=True)
    assert placements(vector=True, scored=True) != placements(vector=True, scored=False)


def with_one_device():
    """Return a scheduler with one device, for which the claims c and d ask."""
    core = SchedulerCore()
    core.node_changed(None, node("a"), 0)
    device_class = {"metadata": {"name": "gpu"}, "spec": {"extendedResourceName": "a.io/gpu"}}
    core.object_changed("DeviceClass", None, device_class)
    core.object_changed("ResourceSlice", None, offer("a", device("0")))
    for name in "cd":
        core.object_changed("ResourceClaim", None, at_version(wish(name), "1"))
    return core


def at_version(claim, version):
    return replaced(claim, version, "metadata", "resourceVersion")


def schedule(core, name, claim):
    """Return the binding of a new pod with a claim, or else with an extended resource."""
    uses = {"resourceClaims": [{"name": "c", "resourceClaimName": claim}]}
    core.pod_changed(None, pod(name, **(uses if claim else {"requests": {"a.io/gpu": "1"}})), 0)
    return core.schedule_one(0).binding


@pytest.mark.parametrize("claim", ["c", None])
def test_a_device_stays_taken_between_the_two_writes_of_its_claim(claim):
    core = with_one_device()
    effects = schedule(core, "first", claim).effects
    write = next(effect for effect in effects if isinstance(effect, WriteObject))
    unallocated = without(write.obj, "status")

    for _ in ("watched", "listed again"):
        core.object_changed("ResourceClaim", None, at_version(unallocated, "2"))
    assert schedule(core, "second", "d") is None

    core.object_changed("ResourceClaim", None, at_version(unallocated, "4"))
    assert schedule(core, "third", "d") is not None


def test_a_device_stays_taken_if_the_second_user_of_its_claim_is_not_bound():
    core = with_one_device()
    schedule(core, "first", "c")

    core.cycles.take_back(schedule(core, "second", "c"))

    assert schedule(core, "other", "d") is None
    users = status_of(schedule(core, "third", "c"))["reservedFor"]
    assert [user["name"] for user in users] == ["first", "third"]


def test_a_recreated_pod_keeps_its_device_when_the_claim_of_its_predecessor_goes():
    core = with_one_device()
    old = replaced(pod("db-0", requests={"a.io/gpu": "1"}), "older", "metadata", "uid")
    core.pod_changed(None, old, 0)
    binding = core.schedule_one(0).binding
    write = next(effect for effect in binding.effects if isinstance(effect, WriteObject))
    core.cycles.take_back(binding)
    core.pod_changed(old, None, 0)
    core.object_changed("ResourceClaim", None, released := without(write.obj, "status"))
    assert schedule(core, "db-0", None) is not None

    core.object_changed("ResourceClaim", released, None)

    assert schedule(core, "other", "d") is None


def test_a_device_with_admin_access_is_not_given_to_the_same_pod_again():
    claim = wish("c", request("r", adminAccess=True), request("s"))

    assert devices_of(binding_of(claim, offer("a", device("0"), device("1")))) == "01"


def test_no_selector_is_asked_about_a_device_that_the_pod_has_taken():
    claim = wish("c", request("r"), request("s", f"{SIZE} == 1"))

    assert devices_of(binding_of(claim, offer("a", device("0"), device("1", size=1)))) == "01"


def test_a_broken_constraint_of_all_devices_is_an_error_despite_alternatives():
    rules = [{"matchAttribute": f"{DRIVER}/size"}]
    claim = wish("c", first({"allocationMode": "All"}, {}), constraints=rules)

    assert binding_of(claim, offer("a", device("0"), device("1", size=1))) is None


def test_all_devices_are_those_that_have_the_capacity_left():
    full = taken(wish("other"), "a", "0")
    (result,) = full["status"]["allocation"]["devices"]["results"]
    result |= {"shareID": "s", "consumedCapacity": {"memory": "10Gi"}}
    claim = wish("c", request(allocationMode="All"))
    slices = offer("a", SHARED, device("1"))

    assert devices_of(binding_of(claim, slices, others=[("ResourceClaim", full)])) == "1"


def test_admin_access_takes_a_used_device_if_the_free_one_of_its_kind_is_needed():
    claim = wish("c", request("r", adminAccess=True), request("s"))
    others = [("ResourceClaim", taken(wish("other"), "a", "1"))]
    slices = offer("a", device("0"), device("1"))

    assert devices_of(binding_of(claim, slices, others=others)) == "10"


@pytest.mark.parametrize(("amount", "chosen"), [(2, "0"), (3, "")])
def test_admin_access_to_a_used_device_needs_its_counters_again(amount, chosen):
    claim = wish("c", request(adminAccess=True))
    others = [("ResourceClaim", taken(wish("other"), "a", "0"))]
    slices = offer("a", counted("0", amount), **COUNTERS)

    assert devices_of(binding_of(claim, slices, others=others)) == chosen
