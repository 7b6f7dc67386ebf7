"""Definitions of custom resources are refused for upstream's reasons.

Each case of ``cases/definitions.jsonl`` has a definition, perhaps the one before, and the faults;
the first line names the source and its licence.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from kactors.api.kinds.on_demand import CUSTOM_RESOURCE_DEFINITION
from kactors.api.objects import Object, deep_copy
from kactors.api.schema import conform

CASES = [
    json.loads(line)
    for line in (Path(__file__).parent / "cases/definitions.jsonl")
    .read_text("utf-8")
    .splitlines()[1:]
]
STRATEGY: Any = CUSTOM_RESOURCE_DEFINITION.strategy
SPEC: Object = {
    "group": "example.com",
    "scope": "Namespaced",
    "names": {"plural": "webs", "kind": "Web"},
}


def read(obj: Object) -> Object:
    """Return a definition with its defaults."""
    found = conform(CUSTOM_RESOURCE_DEFINITION.schema, deep_copy(obj)).obj
    STRATEGY.default(found)
    return found


def faults_of(new: Object, old: Object | None = None) -> list[str]:
    """Return the paths and kinds of what is wrong."""
    new = read(new)
    if old is None:
        STRATEGY.prepare_for_create(new)
        errors = STRATEGY.validate(new)
    else:
        old = read(old)
        STRATEGY.prepare_for_update(new, old)
        errors = STRATEGY.validate_update(new, old)
    return sorted({f"{error.field}: {error.type.value[10:]}" for error in errors})


def with_schema(schema: Object, **version: Any) -> Object:
    """Return a definition whose objects have a schema."""
    first = {"name": "v1", "served": True, "storage": True, **version}
    first["schema"] = {"openAPIV3Schema": {"type": "object", "properties": schema}}
    return {"metadata": {"name": "webs.example.com"}, "spec": {**SPEC, "versions": [first]}}


@pytest.mark.parametrize("case", CASES, ids=range(len(CASES)))
def test_definition(case: Object) -> None:
    """The faults are upstream's."""
    assert faults_of(case["new"], case.get("old")) == sorted(set(case["errors"]))


@pytest.mark.parametrize(
    ("schema", "version", "expected"),
    [
        ({"a": {"type": "integer"}}, {}, None),
        ({"a": {"type": "string", "pattern": "^(?i)\\p{L}+$"}}, {}, None),
        ({"a": {"type": "string", "pattern": "(?=a)"}}, {}, "pattern"),
        ({}, {"additionalPrinterColumns": [{"name": "A", "type": "string", "jsonPath": "spec"}]},
         "JSONPath"),
        ({"a": {"type": "object", "x-kubernetes-validations": [{"rule": "self.b > 0"}]}}, {},
         "rule"),
        ({"a": {"type": "array", "items": {"type": "string"}, "x-kubernetes-validations": [
            {"rule": "self.all(x, self.all(y, self.all(z, x + y != z)))"}]}}, {}, "rule"),
    ],
)  # fmt: skip
def test_schema(schema: Object, version: Object, expected: str | None) -> None:
    """Patterns are Go's, and rules are checked for their types and their costs."""
    found = faults_of(with_schema(schema, **version))
    assert bool(found) == (expected is not None)
    assert not found or any(str(expected) in fault.split(":")[0] for fault in found)


def test_deep_schemas() -> None:
    """A deep schema is checked in a moment."""
    schema: Object = {"type": "string"}
    for _ in range(60):
        schema = {"type": "object", "properties": {"a": schema}}
    assert faults_of(with_schema({"a": schema})) == []
