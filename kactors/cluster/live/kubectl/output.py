"""The output of objects: tables, names, YAML and JSON."""

import json
from collections.abc import Sequence
from typing import Any, Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.api.printers.tables import columns_of, row
from kactors.api.resource import Resource
from kactors.cluster.live.kubectl.manifests import label_of
from kactors.cluster.live.kubectl.output_format import OutputFormat
from kactors.wire.yaml_writer import yaml_text

_GAP: Final = 3


def document(value: Any, form: OutputFormat) -> str:
    """Return an object or a list as YAML or JSON, with a final newline."""
    if form is OutputFormat.JSON:
        return json.dumps(value, indent=4) + "\n"
    return yaml_text(value)


@attrs.define
class Printer:
    """Prints objects of one resource as table rows.

    Columns are as wide as their longest text. Later lines keep these widths, so that the output of
    a watch stays aligned.

    Attributes:
        wide: whether to show the columns that take much room.
        namespaces: whether to show them, too.
        prefix: whether names begin with their resource.
    """

    resource: Resource
    wide: bool = False
    namespaces: bool = False
    prefix: bool = False
    _widths: list[int] = attrs.field(factory=list, init=False)

    def lines(self, objects: Sequence[Object], now_ns: int) -> list[str]:
        """Return a line for each object, with the header before the first one."""
        columns = columns_of(self.resource, wide=self.wide, listed=objects)
        table = []
        if not self._widths:
            heading = ["NAMESPACE"] if self.namespaces else []
            table.append([*heading, *(column.title for column in columns)])
            self._widths = [0] * len(table[0])
        for obj in objects:
            cells = row(obj, columns, now_ns)
            if self.prefix:
                cells = [
                    label_of(self.resource, cell) if column.title == "NAME" else cell
                    for column, cell in zip(columns, cells, strict=True)
                ]
            if self.namespaces:
                cells = [namespace_of(obj), *cells]
            table.append(cells)
        for cells in table:
            self._widths = [max(pair) for pair in zip(self._widths, map(len, cells), strict=True)]
        return [self._format_row(cells) for cells in table]

    def name(self, obj: Object) -> str:
        """Return an object's name, such as ``pod/web``."""
        return label_of(self.resource, name_of(obj))

    def _format_row(self, cells: list[str]) -> str:
        padded = (cell.ljust(width + _GAP) for cell, width in zip(cells, self._widths, strict=True))
        return "".join(padded).rstrip()
