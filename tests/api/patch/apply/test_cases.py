"""Server-side apply as the tests of structured-merge-diff have it (Apache License 2.0).

``cases/merge.jsonl`` has sequences of updates and applies by several managers, in several versions,
with the object and the managers in the end; ``cases/types.jsonl`` what is done with single values.
"""

from pathlib import Path
from typing import Any

import attrs

from kactors.api.objects import same
from kactors.api.patch.apply.compare import compare, fields_in
from kactors.api.patch.apply.managers import Manager, Managers, OneForm, fields_of, to_fields_v1
from kactors.api.patch.apply.managers import Path as Place
from kactors.api.patch.apply.merge import find_fault, merge, without_fields
from kactors.api.patch.apply.ownership import ApplyConflict, Writer, applied, reconciled, updated
from kactors.api.patch.apply.shapes import Shape
from tests.api.patch.apply.converters import KINDS
from tests.api.patch.apply.schemas import Types, shape
from tests.tables import rows

CASES = Path(__file__).parent / "cases"


@attrs.frozen
class Author(Writer):
    """The author of a write; one name is one manager.

    Attributes:
        ignored: the fields of each version that never have an owner, with all in them.
    """

    ignored: dict[str, Any] = attrs.field(factory=dict, kw_only=True)

    def owns(self, path: Place) -> bool:
        """Return whether a field gets an owner."""
        return self.reaches(path)

    def reaches(self, path: Place) -> bool:
        """Return whether a field gets an owner."""
        ignored = fields_of(self.ignored.get(self.api_version, {}))
        return bool(path) and not any(path[: len(prefix)] == prefix for prefix in ignored)

    def manager(self, operation: str) -> Manager:
        """Return the same manager for updates and for applies."""
        del operation
        return Manager("", self.name, "", "")


def _of(table: str) -> tuple[dict[int, Types], list[list[Any]]]:
    """Return the schemas of a table, and its other rows."""
    schemas, found = {}, []
    for name, *row in rows(CASES / table):
        if name == "schema":
            number, types = row
            schemas[number] = {kind["name"]: kind for kind in types}
        else:
            found.append([name, *row])
    return schemas, found


def _shape(types: Types, name: str) -> Shape:
    return shape(types, {"namedType": name})


def _after(
    schemas: dict[int, Types], kind: str, ignored: dict[str, Any], steps: list[Any]
) -> tuple[Any, Managers, list[str]]:
    """Return the object and its managers after all steps, and the conflicts of each step."""
    live: Any = {}
    managers, conflicts = Managers(), []
    before = steps[0][2]
    for operation, name, version, served, number, type_name, obj in steps:
        types = schemas[number]

        def form(asked: str, types: Types = types, type_name: str = type_name) -> Shape:
            return _shape(types, asked if asked in types else type_name)

        versions = KINDS[kind](form, tuple(served))
        gone = served and before not in served
        live = versions.convert(live, version if gone else before, version)
        before, author = version, Author(name, version, "", "", ignored=ignored)
        owners = reconciled(versions, managers)
        found = ""
        if operation == "Update":
            managers = updated(form(version), live, obj, owners, author, versions=versions)
            live = obj
        elif not (found := find_fault(form(version), obj)):
            force = operation == "ForceApply"
            try:
                live, managers = applied(
                    form(version), live, obj, owners, author, force=force, versions=versions
                )
            except ApplyConflict as conflict:
                found = " ".join(sorted(cause.field for cause in conflict.details.causes))
        conflicts.append(found)
    return live, managers, conflicts


def test_managers_share_an_object_as_upstreams_do() -> None:
    """Who owns what in the end, and what is left of the object, is what upstream's tests say."""
    schemas, cases = _of("merge.jsonl")
    wrong = []
    for row, kind, ignored, steps, expected, owners, conflicts in cases:
        live, managers, found = _after(schemas, kind, ignored, steps)
        fields = {
            manager.name: [owned.api_version, to_fields_v1(owned.fields)]
            for manager, owned in managers.items()
        }
        if not same(live, expected) or fields != owners or found != conflicts:
            wrong.append((row, steps, live, fields, found))
    assert not wrong
    assert len(cases) > 200


def _result(form: Shape, operation: str, value: Any, *more: Any) -> Any:
    """Return what an operation of a row of ``types.jsonl`` makes of a value."""
    match operation:
        case "check":  # the faults of one map come in any order
            return sorted(find_fault(form, value).split("\n"))
        case "compare":
            found = compare(form, value, *more)
            return [to_fields_v1(fields) for fields in (found.added, found.modified, found.removed)]
        case "merge":
            return merge(form, value, *more)
        case "fields":
            return to_fields_v1(fields_in(form, value))
        case "remove":
            return without_fields(form, value, fields_of(*more))
    manager, owned = Manager("", "", "", ""), Managers()
    owned |= Managers.read(
        [{"operation": "Apply", "fieldsType": "FieldsV1", "apiVersion": "v1", "fieldsV1": value}]
    )
    (manager,) = owned
    return to_fields_v1(reconciled(OneForm(form), owned)[manager].fields)


def test_values_are_handled_by_their_types() -> None:
    """Checked, compared, merged, and split into fields, as upstream's tests have it."""
    schemas, cases = _of("types.jsonl")
    wrong = []
    for operation, number, name, *given, expected in cases:
        found = _result(_shape(schemas[number], name), operation, *given)
        if operation == "check":
            expected = sorted(expected.split("\n"))
        if not same(found, expected):
            wrong.append((operation, given, found, expected))
    assert not wrong
    assert len({operation for operation, *_ in cases}) == 6
