"""Objects of custom kinds are checked quickly, whatever they hold, and read with all defaults."""

import pytest

from kactors.api.custom.columns import columns_of
from kactors.api.custom.definition_status import status_of
from kactors.api.custom.rules import RULES, OldValue
from kactors.api.custom.schema import CustomStructure
from kactors.api.custom.schema_validation import Allowed, validate_schema
from kactors.api.custom.strategy import CustomStrategy
from kactors.api.custom.validation import validate_replicas
from kactors.api.errors import BadRequest
from kactors.api.objects import Object
from kactors.api.patch.apply.merge import find_fault

UNTYPED: Object = {"x-kubernetes-preserve-unknown-fields": True}


def faults_of(schema: Object, value: object) -> list[str]:
    """Return what is wrong with a field that has a schema."""
    structure = CustomStructure({"type": "object", "properties": {"a": schema}})
    strategy = CustomStrategy(structure, namespaced=False, has_status=False)
    obj = {"apiVersion": "e.com/v1", "kind": "A", "metadata": {"name": "a"}, "a": value}
    made = structure.conform(obj).obj
    strategy.default(made)
    return [str(error) for error in strategy.validate(made)]


@pytest.mark.parametrize(
    ("schema", "value", "good"),
    [
        ({"type": "string", "pattern": "^(a+)+$"}, "a" * 50_000 + "!", False),
        ({"type": "string", "pattern": "^a$"}, "a\n", False),
        ({"type": "array", "items": {"type": "integer"}, "x-kubernetes-list-type": "set"},
         [*range(20_000)], True),
        ({"type": "integer", "format": "int32"}, 2**31, False),
        ({"type": "number", "multipleOf": 0.1}, 0.3, True),
        ({"type": "string", "format": "cidr"}, "10.0.0.0/33", False),
        ({"type": "object", "additionalProperties": True, "required": ["b"]}, {"b": None}, True),
        ({"type": "object", "properties": {"b": {"type": "string", "nullable": True}},
          RULES: [{"rule": "self.?b.orValue('x') == 'x'"}]}, {"b": None}, True),
        ({**UNTYPED, "properties": {"b": {"type": "integer", RULES: [{"rule": "false"}]}}},
         {"b": 1}, True),
    ],
)  # fmt: skip
def test_values(schema: Object, value: object, good: bool) -> None:
    """Patterns, sets and numbers are Go's; what is hostile has its answer within a moment."""
    assert (faults_of(schema, value) == []) == good


def test_newer_defaults() -> None:
    """An object that is older than a default has it when it is read; the stored one stays."""
    structure = CustomStructure(
        {"type": "object", "properties": {"a": {"type": "integer", "default": 3}}}
    )
    stored: Object = {"apiVersion": "e.com/v1", "kind": "A", "metadata": {"name": "a"}}
    assert structure.decoded(stored) == {**stored, "a": 3}
    assert "a" not in stored
    whole = {**stored, "a": 1}
    assert structure.decoded({**whole, "removed": 1}) == whole


@pytest.mark.parametrize(
    ("stored", "read"),
    [
        ({"apiVersion": "v1", "kind": 1}, {"apiVersion": "v1"}),
        ({"metadata": {"name": "a", "labels": {"b": 1}}}, {"metadata": {"name": "a"}}),
    ],
)
def test_a_malformed_embedded_object_is_refused_unless_it_is_stored(
    stored: Object, read: Object
) -> None:
    embedded = {"type": "object", "x-kubernetes-embedded-resource": True}
    structure = CustomStructure({"type": "object", "properties": {"a": embedded}})
    obj = {"apiVersion": "e.com/v1", "a": stored}
    assert structure.decoded(obj)["a"] == read
    with pytest.raises(BadRequest):
        structure.conform(obj)


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ({"unknown": 1}, ".unknown: field not declared in schema"),
        ({"metadata": {"unknown": 1}}, ".metadata.unknown: field not declared in schema"),
        ({"a": {"kind": "B", "metadata": {"unknown": 1}}},
         ".a.metadata.unknown: field not declared in schema"),
        ({"a": {"apiVersion": "v1", "kind": "B", "metadata": {"labels": {"b": "c"}}}}, ""),
    ],
)  # fmt: skip
def test_undeclared_fields(config: Object, expected: str) -> None:
    """An applied configuration has only fields of its kind, in embedded objects, too."""
    embedded = {"type": "object", "x-kubernetes-embedded-resource": True}
    structure = CustomStructure({"type": "object", "properties": {"a": embedded}})
    assert find_fault(structure.shape, config) == expected


@pytest.mark.parametrize(("status", "count"), [(None, 0), ({"replicas": None}, 1), ("text", 1)])
def test_a_null_above_the_replicas_counts_as_their_absence(status: object, count: int) -> None:
    assert len(list(validate_replicas({"status": status}, ("", ".status.replicas")))) == count


@pytest.mark.parametrize(
    ("path", "cells"),
    [
        (".spec[-]", ["A"]),
        (".spec[?(@.a=1)].a", ["A", None]),
        (".spec[?(@.a==Ready)].a", ["A", None]),
        (".spec[0].a}/{.kind", ["A", "<"]),
        (".spec[0]", ["A", r'{"a":"\u003c"}']),
    ],
)
def test_an_odd_path_does_not_affect_earlier_columns(path: str, cells: list[object]) -> None:
    listed = [{"name": "N", "type": "string", "jsonPath": text} for text in (".kind", path)]
    obj = {"kind": "A", "spec": [{"a": "<"}]}
    assert [column.cell(obj, 0) for column in columns_of(listed)[1:]] == cells


def test_rules_at_the_root_do_not_see_the_default_status_of_a_new_object() -> None:
    properties = {"status": {"type": "object", "default": {}}}
    schema = {"type": "object", "properties": properties, RULES: [{"rule": "has(self.status)"}]}
    strategy = CustomStrategy(CustomStructure(schema), namespaced=False, has_status=True)
    obj: Object = {"metadata": {"name": "a"}}
    strategy.prepare_for_create(obj)
    (error,) = strategy.validate(obj)
    assert str(error).startswith("<nil>: Invalid value")


@pytest.mark.parametrize(("before", "generation"), [(False, 2), (0.0, 1)])
def test_zero_differs_from_false_in_a_spec(before: object, generation: int) -> None:
    strategy = CustomStrategy(CustomStructure({}), namespaced=False, has_status=False)
    new: Object = {"spec": {"a": 0}}
    strategy.count_generation(new, {"metadata": {"generation": 1}, "spec": {"a": before}})
    assert new["metadata"]["generation"] == generation


def test_a_value_is_unchanged_if_all_its_parts_have_equal_old_ones() -> None:
    schema = {
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["k"],
        "items": {"properties": {"k": {"type": "integer"}}},
    }
    assert OldValue(schema, [{"k": 1}, {"k": 2}], [{"k": 2}, {"k": 1}]).is_equal
    assert not OldValue(UNTYPED, {"a": 1}, {"a": 1}).is_equal


def test_embedded_metadata_must_be_an_object() -> None:
    with pytest.raises(BadRequest, match="must be an object"):
        faults_of({"type": "object", "x-kubernetes-embedded-resource": True}, {"metadata": 3})


@pytest.mark.parametrize(
    ("properties", "good"),
    [
        ({"metadata": {"type": "object", "example": {"name": "a"}}}, True),
        ({"a": {"type": "integer", "anyOf": [{"default": 0}]}}, False),
        ({"a": {**UNTYPED, RULES: [{"rule": "self == oldSelf"}]}}, False),
    ],
)
def test_unusual_schemas_are_judged_as_upstream(properties: Object, good: bool) -> None:
    schema = {"type": "object", "properties": properties}
    assert (validate_schema(schema, "s", has_status=False, allowed=Allowed()) == []) == good


def test_conditions_report_a_taken_name_and_preserved_fields() -> None:
    spec = {"group": "e.com", "names": {"singular": "foo"}, "preserveUnknownFields": True}
    own, other = (
        {"metadata": {"name": name}, "spec": spec, "status": {"acceptedNames": {"singular": name}}}
        for name in ("food", "foo")
    )
    reasons = [condition["reason"] for condition in status_of(own, [other], "")["conditions"]]
    assert reasons == ["SingularConflict", "NotAccepted", "Violations"]
