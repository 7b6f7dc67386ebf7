"""The parameters of a workload, which operations refer to as ``$name``.

Source: kubernetes test/integration/scheduler_perf/operations.go (``resolveTemplateParams``).
"""

from collections.abc import Mapping
from typing import Any

from kactors.api.times import duration_or_none
from kactors.bench.errors import BrokenConfig
from kactors.bench.workloads.document import Part, read_document


class Params:
    """The parameters of a workload; records which of them were used."""

    def __init__(self, values: Mapping[str, object]) -> None:
        self._values = values
        self._unused = dict.fromkeys(values)

    @property
    def unused(self) -> tuple[str, ...]:
        """The names of unused parameters."""
        return tuple(self._unused)

    def integer(self, op: Part, name: str, default: int | None = None) -> int:
        """Return an integer field, given directly or as the name of a parameter.

        Raises:
            BrokenConfig: the value is not an integer, or is missing without a default.
        """
        parameter = op.part(f"{name}Param")
        if parameter is None:
            return op.integer(name) if default is None else op.integer(name, default)
        value = self._substitute_parameter(parameter)
        if isinstance(value, float) and value.is_integer():
            value = int(value)
        if not isinstance(value, int) or isinstance(value, bool) or value < 0:
            raise parameter.broken(
                f"the parameter {parameter.value!r} is {value!r}: give an integer from 0"
            )
        return value

    def truth(self, op: Part, name: str) -> bool:
        """Return a boolean field, given directly or as the name of a parameter."""
        parameter = op.part(f"{name}Param")
        if parameter is None:
            return op.truth(name)
        value = self._substitute_parameter(parameter)
        if not isinstance(value, bool):
            raise parameter.broken(
                f"the parameter {parameter.value!r} is {value!r}: give true or false"
            )
        return value

    def values(self, op: Part) -> dict[str, Any]:
        """Return ``templateParams``, in which names of parameters are replaced by their values.

        ``$name|64`` has a default, written in YAML, for workloads without that parameter.
        """
        parameters = op.part("templateParams") or op
        return {name: self._value(parameters.part(name)) for name in op.mapping("templateParams")}

    def _value(self, part: Part | None) -> object:
        if part is None or not (isinstance(part.value, str) and part.value.startswith("$")):
            return part and part.value
        name, bar, default = part.value[1:].partition("|")
        if not bar or name in self._values:
            return self._substitute_parameter(part)
        try:
            return read_document(part.file, default).value
        except BrokenConfig as problem:
            raise part.broken(f"the default {default!r} of {name!r} is not valid YAML") from problem

    def seconds(self, op: Part, name: str) -> float:
        """Return a duration in seconds, given directly or as the name of a parameter."""
        parameter = op.part(f"{name}Param")
        value = op.text(name) if parameter is None else self._substitute_parameter(parameter)
        source = parameter or op.part(name) or op
        text = str(value)
        nanoseconds = duration_or_none(text)
        if nanoseconds is None or nanoseconds < 0:
            raise source.broken(f"{name} is {text!r}: write a duration such as 500ms, 10s or 1m30s")
        return nanoseconds / 1e9

    def _substitute_parameter(self, parameter: Part) -> object:
        text = parameter.value
        if not isinstance(text, str) or not text.startswith("$"):
            raise parameter.broken(f"a parameter is written {text!r}: write $ and its name")
        name = text[1:].partition("|")[0]
        if name not in self._values:
            raise parameter.broken(
                f"the parameter {name!r} is not among the workload's params "
                f"({', '.join(self._values) or 'none'}): add it there"
            )
        self._unused.pop(name, None)
        return self._values[name]
