"""The base classes of requests, for one answer or a stream of events, and what they declare."""

import sys
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from types import SimpleNamespace, UnionType
from typing import (
    Annotated,
    Any,
    Final,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

from msgpack import Unpacker

from kactors.wire import REGISTRY, EncodeError
from kactors.wire.plain import described
from kactors.wire.records import is_typeddict

_TAG_BYTES_MAX: Final = 80
"""The tag of an encoded message is within so many bytes."""

_SHORT_TEXT: Final = 0xA0
"""A text of under 32 bytes begins with this plus its length; a short array with less."""


class Request[AnswerT]:
    """Base of messages that ask for one answer of type ``AnswerT``.

    The answer may be a message or any value that can be encoded, as in ``Request[list[int]]``.

    Example:
        >>> from kactors.actors import message
        >>> @message("example.pong")
        ... class Pong:
        ...     number: int
        >>> @message("example.ping")
        ... class Ping(Request[Pong]):
        ...     number: int
    """

    __slots__ = ()


class StreamRequest[EventT]:
    """Base of messages that ask for a stream of events of type ``EventT``."""

    __slots__ = ()


def check_plain_answer(request: bytes, answer: Any) -> None:
    """Check that an encoded request is declared with an answer like this, which is no message.

    Otherwise a handler that forgets to return its answer would reply with None.

    Raises:
        EncodeError: it is not.
    """
    if request[0] < _SHORT_TEXT and (length := request[1] - _SHORT_TEXT) < 32:
        tag = request[2 : 2 + length].decode()
    else:
        reader = Unpacker(read_size=_TAG_BYTES_MAX)
        reader.feed(request[:_TAG_BYTES_MAX])
        reader.read_array_header()
        tag = reader.unpack()
    cls: Any = REGISTRY.class_of(tag)
    if not is_answered_by(cls, answer.__class__):
        raise EncodeError(
            f"{cls.__qualname__} is answered by {type_names(alternatives(declared_reply(cls)))}, "
            f"not by {described(answer)}: correct the handler, or the base class of the request"
        ) from None


@cache
def is_answered_by(request: Any, kind: Any) -> bool:
    """Return whether a class of requests declares that its answer may have a class."""
    declared = SimpleNamespace(__annotations__={"reply": declared_reply(request) or Any})
    with suppress(NameError):  # in ``Request["Pong"]`` the name may be one for type checkers only
        reply = get_type_hints(
            declared, getattr(sys.modules.get(request.__module__), "__dict__", {})
        )["reply"]
        return any(may_be(kind, expected) for expected in alternatives(reply))
    return True


def alternatives(annotation: Any) -> tuple[Any, ...]:
    """Return the members of a union, or the annotation itself, without ``Annotated``."""
    if get_origin(annotation) is Annotated:
        return alternatives(argument_of(annotation))
    if get_origin(annotation) in (Union, UnionType):
        return tuple(kind for member in get_args(annotation) for kind in alternatives(member))
    return (annotation,)


def argument_of(annotation: Any) -> Any:
    """Return the ``X`` of ``Something[X]``, or None."""
    return next(iter(get_args(annotation)), None)


def declared_reply(request: Any) -> Any:
    """Return the ``X`` of a request's base ``Request[X]`` or ``StreamRequest[X]``, or None."""
    for base in getattr(request, "__mro__", ()):
        for generic in vars(base).get("__orig_bases__", ()):
            if get_origin(generic) in (Request, StreamRequest):
                return argument_of(generic)
    return None


def may_be(given: Any, expected: Any) -> bool:
    """Return whether a value can have both types; True for whatever is not a plain class."""
    given, expected = get_origin(given) or given, get_origin(expected) or expected
    if not all(isinstance(kind, type) and kind is not Any for kind in (given, expected)):
        return True
    if getattr(given, "_is_protocol", False) or getattr(expected, "_is_protocol", False):
        return True
    given, expected = (dict if is_typeddict(kind) else kind for kind in (given, expected))
    if expected is float and issubclass(given, int):
        return True
    return given.__module__ == "collections.abc" or (
        issubclass(given, expected) or issubclass(expected, given)
    )


def type_names(kinds: Iterable[Any]) -> str:
    """Return some types as text for an error."""
    return " or ".join(
        getattr(kind, "__forward_arg__", None) or getattr(kind, "__qualname__", str(kind))
        for kind in kinds
    )
