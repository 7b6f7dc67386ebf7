"""Columns and selectable fields of custom kinds.

Source: ``pkg/registry/customresource/tableconvertor/tableconvertor.go`` and
``pkg/registry/customresource/strategy.go`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import attrs

from kactors.api.custom.paths import MalformedPath, compile_path
from kactors.api.fields import Getter
from kactors.api.go_text import json_text, printed
from kactors.api.objects import Object
from kactors.api.printers.columns import AGE, NAME, Column, Table, Value, since


def columns_of(listed: Sequence[Object]) -> Table:
    """Return the columns of a kind, up to the first one whose path is malformed."""
    if not listed:
        return (NAME, attrs.evolve(AGE, type="date"))
    columns: Table = (NAME,)
    with suppress(MalformedPath):
        for column in listed:
            columns = (*columns, _compile_column(column))
    return columns


def _compile_column(column: Object) -> Column:
    path, kind = compile_path(column["jsonPath"]), column["type"]

    def cell(obj: Object, now_ns: int) -> Value:
        """Return the cell of an object in this column."""
        matches = path.find(obj)
        return _cell(matches[0], kind, now_ns) if matches else None

    return Column(
        column["name"],
        cell,
        wide=bool(column.get("priority")),
        priority=column.get("priority") or 0,
        type=kind,
        format=column.get("format") or "",
        description=column.get("description")
        or f"Custom resource definition column (in JSONPath format): {column['jsonPath']}",
    )


def _cell(value: Any, kind: str, now_ns: int) -> Value:
    """Return the text of a table cell for a value; empty if the value has another type."""
    if kind == "string":
        if isinstance(value, dict | list):
            return json_text(value, sort_keys=True)
        return "<no value>" if value is None else printed(value)
    if kind == "boolean":
        return value if isinstance(value, bool) else None
    if kind == "date":
        return since(value, now_ns) if isinstance(value, str) else None
    if isinstance(value, bool) or not isinstance(value, int | float):
        return None
    # A cell may be a float, which the type of values leaves out.
    return int(value) if kind == "integer" or value == int(value) else value  # type: ignore[return-value]


def label_of(path: str) -> Getter:
    """Return a function that reads a selectable field as field selectors compare it."""
    compiled = compile_path(path)

    def read_label(obj: Object) -> str:
        matches = compiled.find(obj)
        return printed(matches[0]) if matches and matches[0] is not None else ""

    return read_label
