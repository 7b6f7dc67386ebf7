"""Promises of every kind: valid objects are stored, and stay valid."""

import pytest

from kactors.api.objects import Object, deep_copy
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.api.rest import before_update
from kactors.api.schema import conform
from kactors.api.schema.types import fill_written
from tests.api.kinds.objects import VALID, created

EVERY = pytest.mark.parametrize("resource", tuple(REGISTRY), ids=lambda resource: resource.plural)


def test_every_kind_has_an_example() -> None:
    """A further kind needs one, too."""
    assert sorted(VALID) == sorted(resource.kind for resource in REGISTRY)


@EVERY
def test_a_valid_object_is_accepted(resource: Resource) -> None:
    obj = created(resource.kind)
    assert conform(resource.schema, obj).unknown == ()
    generation = obj["metadata"].get("generation")
    assert generation == (1 if resource.strategy.has_generation else None)
    assert obj["metadata"].get("namespace") == ("ns" if resource.namespaced else None)


@EVERY
def test_defaults_are_filled_in_once(resource: Resource) -> None:
    """Filling in what was filled in changes nothing."""
    obj = created(resource.kind)
    again = conform(resource.schema, obj).obj
    resource.strategy.default(again)
    fill_written(resource.schema, again)
    assert again == obj


@EVERY
def test_an_update_that_changes_nothing(resource: Resource) -> None:
    old = created(resource.kind)
    new: Object = deep_copy(old)
    before_update(resource, new, old)
    assert new == old
    if resource.strategy.has_status:
        before_update(resource, new, old, status=True)
        assert new == old


@EVERY
def test_an_update_of_the_client_s_object(resource: Resource) -> None:
    """The object that a client sent first can be sent again: it equals the stored one."""
    old = created(resource.kind)
    new = created(resource.kind)
    new.pop("status", None)
    for name in ("uid", "creationTimestamp", "generation"):
        new["metadata"].pop(name, None)
    before_update(resource, new, old)
    assert new == old


@EVERY
def test_old_objects_are_left_alone(resource: Resource) -> None:
    """The object that is stored may be shared: no step of an update changes it."""
    old = created(resource.kind)
    kept = deep_copy(old)
    new: Object = deep_copy(old)
    new["metadata"]["labels"] = {"a": "b"}
    before_update(resource, new, old)
    if resource.strategy.has_status:
        before_update(resource, new, old, status=True)
    new["metadata"].pop("labels", None)
    for name in ("spec", "status"):
        new.get(name, {}).clear()
    assert old == kept


def test_updates_of_webhooks_and_policies_need_a_resource_version() -> None:
    for resource in REGISTRY:
        if resource.group == "admissionregistration.k8s.io":
            assert not resource.strategy.allow_unconditional_update, resource.kind


def test_replica_sets_cannot_be_selected_by_their_replicas() -> None:
    assert "status.replicas" not in REGISTRY.by_name("ReplicaSet").field_labels


@pytest.mark.parametrize("kind", ["CustomResourceDefinition", "APIService"])
def test_updates_of_api_extensions_need_a_resource_version(kind: str) -> None:
    assert not REGISTRY.by_name(kind).strategy.allow_unconditional_update


def test_an_update_of_a_definition_warns_only_of_new_formats() -> None:
    old = created("CustomResourceDefinition")
    new = deep_copy(old)
    schema = new["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema["properties"] = {"a": {"type": "string", "format": "colour"}}
    strategy = REGISTRY.of_object(old).strategy
    assert strategy.update_warnings(new, old) == ['unrecognized format "colour"']
    assert strategy.update_warnings(new, new) == []


def test_the_first_pod_range_of_a_node_is_its_single_one() -> None:
    node = created("Node", ("spec", {"podCIDRs": ["10.9.0.0/24"]}))
    assert node["spec"]["podCIDR"] == "10.9.0.0/24"


def test_zero_queues_mean_the_default() -> None:
    limited = {"limitResponse": {"type": "Queue", "queuing": {"queues": 0}}}
    level = created("PriorityLevelConfiguration", ("spec", {"type": "Limited", "limited": limited}))
    assert level["spec"]["limited"]["limitResponse"]["queuing"]["queues"] == 64


def test_the_first_change_of_a_storage_driver_is_generation_one() -> None:
    old = created("CSIDriver")
    new = created("CSIDriver", ("spec.requiresRepublish", True))
    before_update(REGISTRY.of_object(old), new, old)
    assert new["metadata"]["generation"] == 1


def test_a_client_may_set_the_time_of_a_volume_s_new_phase() -> None:
    old = created("PersistentVolume")
    status = {"phase": "Failed", "lastPhaseTransitionTime": "2020-01-01T00:00:00Z"}
    new = {**old, "status": dict(status)}
    REGISTRY.of_object(old).strategy.set_times(new, old, "2021-01-01T00:00:00Z")
    assert new["status"] == status
