"""The names by which a reader finds the records and enumerations in values without a declaration.

Nothing is imported to find a class. It is looked up in its module, and otherwise among the classes
that requests declare as their answers. So it may be local to a function, or be in a file that
is ``__main__`` for the sender and an ordinary module for the reader.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from enum import Enum
from functools import cache
from typing import Any, Final, get_args, get_origin

from msgpack import ExtType

from kactors.wire.errors import EncodeError, Malformed, UnknownClass, UnresolvedName
from kactors.wire.extensions import MEMBER, members_of
from kactors.wire.records import field_types, is_typeddict, record_of

#: By qualified name, and then by module.
_mentioned: Final[dict[str, dict[str, type]]] = {}


def mention(annotation: Any, is_message: Callable[[type], bool]) -> None:
    """Note the records and enumerations to which the annotation of an answer refers."""
    for argument in get_args(annotation):
        mention(argument, is_message)
    cls = get_origin(annotation) or annotation
    if not isinstance(cls, type) or is_message(cls):
        return
    if issubclass(cls, Enum) or is_typeddict(cls) or record_of(cls):
        namesakes = _mentioned.setdefault(cls.__qualname__, {})
        if namesakes.get(cls.__module__) is not cls:
            namesakes[cls.__module__] = cls
            with suppress(UnresolvedName):  # those classes are found in their modules
                for part in field_types(cls).values():
                    mention(part, is_message)


@cache
def name_of(cls: type) -> str:
    """Return the name of a record or an enumeration.

    Raises:
        EncodeError: a reader would not find the class by it.
    """
    if _find(cls.__module__, cls.__qualname__) is not cls:
        raise EncodeError(
            f"a {cls.__qualname__} cannot be encoded, because a reader would not find its class "
            f"by that name in {cls.__module__}: define it at the top level of a module"
        )
    return f"{cls.__module__}:{cls.__qualname__}"


def class_named(name: str) -> Any:
    """Return the record or the enumeration with a name.

    Raises:
        UnknownClass: this program has none.
    """
    module, _, qualified = name.partition(":")
    cls = _find(module, qualified)
    if cls is None and len(namesakes := _mentioned.get(qualified, {})) == 1:
        (cls,) = namesakes.values()
    if cls is None or not (issubclass(cls, Enum) or record_of(cls)):
        raise UnknownClass(name)
    return cls


def _find(module: str, qualified: str) -> type | None:
    found: object = sys.modules.get(module)
    for part in qualified.split("."):
        found = getattr(found, "__dict__", {}).get(part)  # a module's `__getattr__` may import
    return found if isinstance(found, type) else _mentioned.get(qualified, {}).get(module)


def encode_member(member: Enum) -> ExtType:
    """Return the member of an enumeration with the name of its class."""
    enum = type(member)
    return ExtType(MEMBER, b"%s %s" % (name_of(enum).encode(), members_of(enum).to_bytes(member)))


def decode_member(data: bytes) -> Any:
    """Return the member that `encode_member` was given.

    Raises:
        Malformed: this program has no such member.
    """
    name, _, member = data.partition(b" ")
    enum = class_named(name.decode(errors="replace"))
    if not issubclass(enum, Enum):
        raise Malformed(f"{enum.__qualname__} is not an enumeration")
    return members_of(enum).decode(f"a member of {enum.__qualname__}", member)
