"""The managed fields of new objects, which are remembered for equal ones."""

from kactors.api.codec import paranoid
from kactors.api.registry import REGISTRY
from kactors.apiserver.authentication.user import admin_user
from kactors.apiserver.registry.field_manager import FieldManager


def entry_of(name, key="a", manager="me", now="2026-01-01T00:00:00Z"):
    obj = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {key: ""}}
    resource = REGISTRY.by_name("configmaps")
    FieldManager(resource, "", manager, admin_user(), now, always=False).update(obj, None)
    (entry,) = obj["metadata"]["managedFields"]
    return entry


def test_only_objects_that_differ_in_nothing_but_their_names_get_equal_entries():
    first = entry_of("first")

    assert entry_of("second") == first
    assert "f:b" in entry_of("third", key="b")["fieldsV1"]["f:data"]
    assert entry_of("fourth", manager="other")["manager"] == "other"
    assert entry_of("fifth", now="2026-01-02T00:00:00Z")["time"] == "2026-01-02T00:00:00Z"


def test_a_change_of_one_entry_does_not_reach_the_next_object():
    for name in ("first", "second"):
        entry_of(name)["manager"] = "other"

    assert entry_of("third")["manager"] == "me"


def test_equal_objects_share_their_fields_except_in_the_paranoid_mode():
    shared = entry_of("first")["fieldsV1"]

    assert entry_of("second")["fieldsV1"] is shared
    with paranoid():
        entry_of("third")["fieldsV1"].clear()
        assert entry_of("fourth")["fieldsV1"] == shared != {}
