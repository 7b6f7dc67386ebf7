"""The tables that generated functions use: other functions, and classes by tag.

Encoders and decoders call each other through these tables, so that classes may refer to each other
in cycles, and each is compiled when it is first needed.
"""

from collections.abc import Callable
from typing import Any

from kactors.interpreter import classes

Encoder = Callable[[Any, int], Any]
"""Converts an object for msgpack; the number is the remaining depth of arrays and maps."""

Decoder = Callable[[Any, int], Any]
"""Converts msgpack's result to an object; the number is as in `Encoder`."""


class Memo[K, V](dict[K, V]):
    """A table whose values are computed on first use; a hit costs no call."""

    def __init__(self, make: Callable[[K], V]) -> None:
        super().__init__()
        self._make = make

    def __missing__(self, key: K) -> V:
        self[key] = value = self._make(key)
        return value


@classes.frozen(eq=False)
class Tables:
    """The classes of one registry, with the functions generated so far.

    Attributes:
        classes: the classes by tag.
        tags: the tags by class; a class that was replaced under its tag keeps it.
        encoders: the encoders by message class; compiles on a miss.
        decoders: the decoders by tag; compiles on a miss, raises `UnknownTag` if no class has the
            tag.
        record_encoders: the encoders by NamedTuple or `Struct`; compiles on a miss.
        record_decoders: the decoders by NamedTuple or `Struct`; compiles on a miss.
        exact: whether the functions are for the variant of `kactors.wire.exact`.
        strict: whether that variant refuses unknown fields, and keeps the types of values.
    """

    classes: dict[str, type]
    tags: dict[type, str]
    encoders: dict[type, Encoder]
    decoders: dict[str, Decoder]
    record_encoders: dict[Any, Encoder]
    record_decoders: dict[Any, Decoder]
    exact: bool
    strict: bool

    def only_tag(self, bases: tuple[type, ...]) -> str | None:
        """Return the tag if ``bases`` allow only one registered class; otherwise ``None``."""
        return self.tags.get(bases[0]) if len(bases) == 1 else None
