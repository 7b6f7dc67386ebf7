"""Objects of custom kinds are checked quickly, whatever they hold, and read with all defaults."""

import pytest

from kactors.api.custom.schema import CustomStructure
from kactors.api.custom.strategy import CustomStrategy
from kactors.api.custom.validation import validate_replicas
from kactors.api.errors import BadRequest
from kactors.api.objects import Object
from kactors.api.patch.apply.merge import find_fault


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
