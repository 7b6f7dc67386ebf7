"""Parses mappings of columns: the texts of ``--column``, and YAML files.

The functions raise `ValueError` with a remedy, except for `read_mappings`.
"""

import re
from decimal import Decimal
from pathlib import Path
from typing import Any, Final

from kactors.bench.traces import cells
from kactors.bench.traces.events import GPU, TraceError
from kactors.bench.traces.readers.files import HEAD_BYTES, open_source
from kactors.bench.traces.readers.layouts import FIELDS, Column, Layout, normal_name, units_of
from kactors.system.decoding import decode_text
from kactors.wire.plain_scalars import MalformedDocument
from kactors.wire.yaml_values import yaml_documents

_KEYS: Final = (
    *("columns", "rows", "header", "files", "ignore"),
    *("missing", "require", "skip", "priorities", "identity", "title"),
)
_BUILT_IN_KEYS: Final = ("family", "marks", "pattern", "converter", "reads")
_SCOPES: Final = {"per-pod": "pod", "per-worker": "pod", "per-job": "job", "per-cpu": "cpu"}
_UNIT: Final = re.compile(r"(\d{1,18}(?:\.\d{1,18})?)? *(\D*)")


def parse_field(text: str) -> str:
    """Return the field that a text names."""
    name = normal_name(text)
    field = name if name in FIELDS else cells.resource_name(name)
    if field is None:
        known = ", ".join("gpu" if field == GPU else field for field in FIELDS)
        raise ValueError(f"{text!r} is not a field: write {known}, or example.com/RESOURCE")
    return field


def parse_column(field: str, text: str) -> Column:
    """Return the column of ``NAME[,NAME][:UNIT][:per-job]``; a name may end with its unit.

    Example:
        >>> parse_column("memory", "Req Mem:2KiB:per-cpu")
        Column(names=('req_mem',), unit=Decimal('2048'), per='cpu')
    """
    listed, *options = (part.strip() for part in text.split(":"))
    names = tuple(map(normal_name, listed.split(",")))
    if not all(names):
        raise ValueError("the name of a column is missing: write, for example, cpu=req_cpu:cores")
    per = _SCOPES[options.pop().lower()] if options and options[-1].lower() in _SCOPES else ""
    if per and (not cells.resource_name(field) or per == field):
        raise ValueError(f"{field} cannot be per-{per}: remove this")
    units = units_of(field)
    if not options:
        suffix = names[0].rpartition("_")[2] if "_" in names[0] else None
        return Column(names, units.get(suffix) if suffix else None, per)
    parts = _UNIT.fullmatch(":".join(options).lower())
    if parts is None or parts[2] not in units or not Decimal(parts[1] or 1):
        if not units:
            raise ValueError(f"{field} has no unit: remove {':'.join(options)!r}")
        raise ValueError(
            f"{':'.join(options)!r} is not a unit of {field}: write one of "
            f"{', '.join(filter(None, units))}, perhaps after a factor, and then perhaps :per-job "
            "or :per-cpu"
        )
    return Column(names, Decimal(parts[1] or 1) * units[parts[2]], per)


def parse_pattern(text: str) -> str:
    """Return the name of a column, in which ``*`` stands for any text."""
    return "*".join(map(normal_name, text.split("*")))


def read_mappings(file: Path, *, built_in: bool = False) -> list[Layout]:
    """Return the layouts of a YAML file, one for each document.

    Raises:
        TraceError: the file cannot be read, or is invalid.
    """
    with open_source(file) as source:
        if len(source.head) == HEAD_BYTES:
            raise TraceError(f"{file}: this is too large for a mapping: give a trace with --trace")
        text = decode_text(source.head)
    layouts, line = [], 1
    try:
        for document in yaml_documents(text):
            line = document.line
            if document.value is not None:
                layouts.append(_layout(document.value, f"mapped by {file}", built_in=built_in))
    except MalformedDocument as problem:
        raise TraceError(f"{file}:{problem.line}: {problem.problem}") from None
    except ValueError as problem:
        raise TraceError(f"{file}:{line}: {problem}") from None
    if not layouts:
        raise TraceError(f"{file}: the mapping is empty: write, for example, columns: {{cpu: c}}")
    return layouts


def _layout(value: Any, title: str, *, built_in: bool) -> Layout:
    if not isinstance(value, dict):
        raise ValueError(f"a mapping has the keys {', '.join(_KEYS)}: give a trace with --trace")  # noqa: TRY004 - it is the user's text
    for key in value:
        if key not in _KEYS and not (built_in and key in _BUILT_IN_KEYS):
            raise ValueError(f"the key {key!r} is unknown: write {', '.join(_KEYS)}")
    rows = value.get("rows", "pods")
    if rows not in ("pods", "nodes"):
        raise ValueError("write rows: pods, or rows: nodes")
    columns: dict[str, Column] = {}
    for key, texts in _table(value, "columns").items():
        field = parse_field(key)
        field = "node" if (rows, field) == ("nodes", "name") else field
        if field in columns:
            raise ValueError(f"columns: {field} is given twice: keep one")
        try:
            columns[field] = parse_column(field, ",".join(texts))
        except ValueError as problem:
            raise ValueError(f"columns: {key}: {problem}") from None
    if not isinstance(value.get("missing", {}), dict):
        value = {**value, "missing": {"*": value["missing"]}}
    texts_of = {
        key: {
            parse_pattern(name): tuple(map(str.lower, texts))
            for name, texts in _table(value, key).items()
        }
        for key in ("missing", "skip")
    }
    return Layout(
        title=", ".join(_texts(value, "title")) or title,
        columns=columns,
        nodes=rows == "nodes",
        files="".join(_texts(value, "files")) or "*",
        header=tuple(map(normal_name, _listed(value, "header"))),
        ignore=tuple(map(parse_pattern, _listed(value, "ignore"))),
        missing=texts_of["missing"],
        require=tuple(map(parse_field, _listed(value, "require"))),
        skip=texts_of["skip"],
        priorities={
            name.lower(): cells.priority(",".join(texts))
            for name, texts in _table(value, "priorities").items()
        },
        identity=tuple(map(normal_name, _listed(value, "identity"))),
        family=value.get("family", ""),
        marks=_texts(value, "marks"),
        pattern=value.get("pattern", ""),
        converter=value.get("converter", ""),
        reads=_texts(value, "reads"),
    )


def _texts(parent: dict[str, Any], key: str) -> tuple[str, ...]:
    """Return the value of a key, which is one text or number or a list of them."""
    value = parent.get(key, [])
    items = value if isinstance(value, list) else [value]
    if any(type(item) not in {str, int, float} for item in items):
        raise ValueError(f"{key}: write a text or a list of texts, in quotation marks")
    return tuple(map(str, items))


def _listed(parent: dict[str, Any], key: str) -> list[str]:
    """Return a list of names, which may also be written as one text with commas."""
    texts = _texts(parent, key)
    return texts[0].split(",") if len(texts) == 1 else list(texts)


def _table(parent: dict[str, Any], key: str) -> dict[str, tuple[str, ...]]:
    table = parent.get(key, {})
    if not isinstance(table, dict):
        raise ValueError(f"{key}: write lines of the form `name: value` below it")  # noqa: TRY004 - it is the user's text
    return {name: _texts(table, name) for name in table}
