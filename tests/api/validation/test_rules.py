"""The vocabulary of validation tables, and the fields that the tables name."""

import ast
import json
from importlib.resources import files
from pathlib import Path

import pytest

from kactors.api.errors import Invalid
from kactors.api.features import VALIDATED_MINOR
from kactors.api.registry import REGISTRY
from kactors.api.schema import definition
from kactors.api.validation import rules as k8s
from tests.api.kinds.objects import changed, created

REFUSED = k8s.rejected("no")
ROWS = {"required", "required_pointer", "optional", "pointer", "text", "number", "struct",
        "items_of", "when", "having"}  # fmt: skip


def texts(rule: k8s.Rule, value: object, **options: object) -> list[str]:
    return [str(error) for error in rule(value, "spec", **options)]


@pytest.mark.parametrize(
    ("row", "absent", "empty"),
    [
        (k8s.required, "Required value", "Required value"),
        (k8s.required_pointer, "Required value", 'Invalid value: "": no'),
        (k8s.optional, None, None),
        (k8s.pointer, None, 'Invalid value: "": no'),
        (k8s.text, 'Invalid value: "": no', 'Invalid value: "": no'),
    ],
)
def test_rows_differ_in_absent_and_empty_fields(row, absent, empty) -> None:
    for rule in (row("a", REFUSED), k8s.table(k8s.optional("b"), row("a", REFUSED))):
        assert texts(rule, {}) == ([f"spec.a: {absent}"] if absent else [])
        assert texts(rule, {"a": ""}) == ([f"spec.a: {empty}"] if empty else [])
        assert texts(rule, {"a": "x"}) == ['spec.a: Invalid value: "x": no']


def test_errors_have_the_order_of_rows_not_of_keys() -> None:
    rule = k8s.non_negative("a", "b")
    for extra in range(300):  # more sets of keys than a table keeps plans for
        errors = rule({"b": -0.5, f"other{extra}": 1, "a": -1})
        assert [error.field for error in errors] == ["a", "b"]


def test_each_list_has_its_own_duplicates() -> None:
    rule = k8s.items(k8s.items_of("ports", k8s.unique()), k8s.text("name", k8s.unique()))
    containers = [{"name": "a", "ports": [1, 2]}, {"name": "a", "ports": [2, 2]}]
    assert texts(rule, containers) == [
        "spec[1].ports[1]: Duplicate value: 2",
        'spec[1].name: Duplicate value: "a"',
    ]


def test_options_reach_nested_rules() -> None:
    rule = k8s.struct("a", k8s.items_of("b", k8s.unless("lenient", REFUSED)))
    assert texts(rule, {"a": {"b": [1]}}) == ["spec.a.b[0]: Invalid value: 1: no"]
    assert texts(rule, {"a": {"b": [1]}}, lenient=True) == []


def test_a_valid_value_is_remembered_for_its_options_and_release() -> None:
    checked = []
    rule = k8s.remembered(
        k8s.using(lambda value, _path: checked.append(value) or []),
        k8s.unless("lenient", REFUSED),
        wanted=["lenient"],
    )
    for _ in range(2):
        assert texts(rule, 1, lenient=True) == []
    assert checked == [1]

    for _ in range(2):
        assert texts(rule, 1) == ["spec: Invalid value: 1: no"]
    token = VALIDATED_MINOR.set(30)
    try:
        assert texts(rule, 1, lenient=True) == []
    finally:
        VALIDATED_MINOR.reset(token)
    assert checked == [1] * 4


def unknown_rows(source: str) -> list[set[str]]:
    """Return the sets of neighbouring rows whose fields are in no struct of the API."""
    names = json.loads((files("kactors.api.schema") / "structure.json").read_bytes())
    structs = [{*definition(name).fields} for name in names]
    tables = [
        {
            row.args[0].value
            for row in call.args
            if isinstance(row, ast.Call) and ast.unparse(row.func).removeprefix("k8s.") in ROWS
            if isinstance(row.args[0], ast.Constant)
        }
        for call in ast.walk(ast.parse(source))
        if isinstance(call, ast.Call) and ast.unparse(call.func).startswith("k8s.")
    ]
    return [rows for rows in tables if not any(rows <= fields for fields in structs)]


@pytest.mark.slow
def test_the_rows_of_a_table_are_fields_of_one_struct() -> None:
    """A misspelled optional field would never be checked."""
    sources = [path.read_text("utf-8") for path in Path(k8s.__file__).parent.glob("*.py")]
    assert unknown_rows("\n".join(sources)) == []
    assert unknown_rows('k8s.table(k8s.optional("hostPrt"))') == [{"hostPrt"}]


def test_a_capacity_with_a_step_of_zero_is_invalid() -> None:
    policy = {"default": "1", "validRange": {"min": "1", "step": "0"}}
    capacity = {"memory": {"value": "9", "requestPolicy": policy}}
    device = {"name": "d", "allowMultipleAllocations": True, "capacity": capacity}
    with pytest.raises(Invalid, match='step: Invalid value: "0": must be greater than zero'):
        created("ResourceSlice", ("spec.devices", [device]))


def test_a_volume_whose_affinity_loses_a_key_is_invalid() -> None:
    terms = [{"matchExpressions": [{"key": "a", "operator": "Exists"}]}]
    path = "spec.nodeAffinity.required.nodeSelectorTerms"
    old = created("PersistentVolume", (path, terms))
    new = changed(old, (f"{path}.0.matchExpressions.0.key", ...))
    errors = REGISTRY.by_name("PersistentVolume").strategy.validate_update(new, old)
    assert errors[-1].field == "nodeAffinity"
