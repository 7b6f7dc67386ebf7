"""Objects drawn from the structure of their kind: right in their types, and otherwise anything.

A seeded stream draws them, since hypothesis needs many times longer for such deep objects.
"""

from typing import Any

from kactors.api.objects import Object
from kactors.api.schema.types import Field, definition
from kactors.runtime.random import Random

__all__ = ["drawn"]

_WORDS = ["", "a", "b", "A", "-", "web", "TCP", "In", "Exists", "Always", "Never", "None", "25%",
          "RollingUpdate", "ClientIP", "Localhost", "NoExecute", "metadata.name", "10.0.0.1",
          "ClusterIP", "LoadBalancer", "ExternalName", "Indexed", "/", "a/b", "v1"]  # fmt: skip
_NUMBERS = [-1, 0, 1, 2, 80, 70_000]
_SCALARS: dict[str, list[Any]] = {
    "s": _WORDS, "i": _NUMBERS, "l": _NUMBERS, "f": _NUMBERS, "b": [False, True],
    "y": ["", "YQ=="], "q": ["-1", "0", "1", "500m", "1Gi"],
    "t": ["2020-01-01T00:00:00Z"], "u": ["2020-01-01T00:00:00.000000Z"],
    "x": _NUMBERS * 4 + _WORDS,
}  # fmt: skip
_FIELDS_AT_ONCE = 5


def drawn(random: Random, name: str, depth: int = 7) -> Object:
    """Return an object of a definition, with a few of its fields."""
    fields = definition(name).fields
    chosen = random.sample(sorted(fields), min(len(fields), random.below(_FIELDS_AT_ONCE + 1)))
    return {
        key: _value(random, field.type, field, depth)
        for key, field in fields.items()
        if key in chosen or field.required
    }


def _value(random: Random, kind: str, field: Field, depth: int) -> Any:
    if kind[0] in "[{":
        size = random.below(3) if depth else 0
        items = [_value(random, kind[1:], field, depth) for _ in range(size)]
        if kind[0] == "{":
            return {random.choice(_WORDS): item for item in items}
        # Values that are merged are a set, whatever their list says.
        return list(dict.fromkeys(items)) if field.merge and not field.merge_key else items
    if kind[0] == "@":
        return drawn(random, kind[1:], depth - 1) if depth else {}
    return {} if kind == "*" else random.choice(_SCALARS[kind])
