"""Checks, when an actor's class is defined, that its handlers reply as their requests declare.

Python's type system cannot relate a method's return type to a base class of its argument, so type
checkers miss such a mismatch. Annotations have no effect when a program runs, and a wrong one may
be harmless. So a mismatch is an error only if the handler cannot work, and otherwise a warning.
"""

import dis
import inspect
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache
from itertools import pairwise
from types import SimpleNamespace, UnionType
from typing import Any, Final, Union, get_args, get_origin, get_type_hints

from msgpack import Unpacker

from kactors.actors.errors import HandlerError, ReplyTypeWarning
from kactors.actors.request import Request, StreamRequest
from kactors.wire import REGISTRY, EncodeError
from kactors.wire.any_value import ENCODABLE, can_pack
from kactors.wire.plain import described
from kactors.wire.records import is_typeddict

_TAG_BYTES_MAX: Final = 80
"""The tag of an encoded message is within so many bytes."""
_COMPUTED: Final = object()
_LITERALS: Final = frozenset(
    {"LOAD_CONST", "LOAD_SMALL_INT", "BUILD_STRING", "BUILD_LIST", "BUILD_MAP", "BUILD_TUPLE"}
)
"""The instructions whose result is certainly no message."""


def check_reply_type(function: Callable[..., Any], name: str, *, returns_reply: bool) -> bool:
    """Compare the reply that a handler is annotated with to that of its request.

    Args:
        name: the name of the handler, for messages.
        returns_reply: whether it returns its reply; otherwise the reply's type is the argument of
            the type of its last parameter, as in ``StreamWriter[Event]``.

    Returns:
        Whether the annotations could be read; they may name a class that is defined later.

    Raises:
        HandlerError: the types differ, and all that the handler returns are literals; or the
            request is declared with an answer that cannot be encoded.
    """
    try:
        hints = get_type_hints(function)
    except Exception:  # noqa: BLE001 - an annotation may be any expression
        return False
    _, *parameters = inspect.signature(function).parameters or [""]
    if not parameters:
        return True
    reply = hints.get("return") if returns_reply else _argument_of(hints.get(parameters[-1]))
    given = [kind for kind in _alternatives(reply) if kind is not type(None)]
    for request in _alternatives(hints.get(parameters[0])):
        _refuse_unencodable(request, _declared_reply(request))
        expected = _alternatives(_declared_reply(request))
        if not given or any(_may_be(one, other) for one in given for other in expected):
            continue
        problem = (
            f"{name} replies with {_names(given)}, but {request.__qualname__} is answered by "
            f"{_names(expected)}: correct the handler, or the base class of the request"
        )
        if returns_reply and _returns_only_literals(function):
            raise HandlerError(problem)
        code = inspect.unwrap(function).__code__
        warnings.warn_explicit(problem, ReplyTypeWarning, code.co_filename, code.co_firstlineno)
    return True


def _refuse_unencodable(request: Any, annotation: Any) -> None:
    """Refuse classes of the standard library only; any other may be the base of a message."""
    for argument in get_args(annotation):
        _refuse_unencodable(request, argument)
    cls = get_origin(annotation) or annotation
    if not isinstance(cls, type) or cls is object or issubclass(cls, BaseException):
        return
    is_standard = cls.__module__.partition(".")[0] in sys.stdlib_module_names
    is_abstract = cls.__module__ in ("typing", "types", "abc", "collections.abc")
    if is_standard and not is_abstract and not can_pack(cls):
        raise HandlerError(
            f"{request.__qualname__} is answered by a {cls.__qualname__}, which cannot be "
            f"encoded: use {ENCODABLE}"
        )


def check_plain_answer(request: bytes, answer: Any) -> None:
    """Check that an encoded request is declared with an answer like this, which is no message.

    Otherwise a handler that forgets to return its answer would reply with None.

    Raises:
        EncodeError: it is not.
    """
    reader = Unpacker(read_size=_TAG_BYTES_MAX)
    reader.feed(request[:_TAG_BYTES_MAX])
    reader.read_array_header()
    cls: Any = REGISTRY.class_of(reader.unpack())
    if not _is_answered_by(cls, answer.__class__):
        raise EncodeError(
            f"{cls.__qualname__} is answered by {_names(_alternatives(_declared_reply(cls)))}, "
            f"not by {described(answer)}: correct the handler, or the base class of the request"
        ) from None


@cache
def _is_answered_by(request: Any, kind: Any) -> bool:
    declared = SimpleNamespace(__annotations__={"reply": _declared_reply(request) or Any})
    with suppress(NameError):  # in ``Request["Pong"]`` the name may be one for type checkers only
        reply = get_type_hints(
            declared, getattr(sys.modules.get(request.__module__), "__dict__", {})
        )["reply"]
        return any(_may_be(kind, expected) for expected in _alternatives(reply))
    return True


def _alternatives(annotation: Any) -> tuple[Any, ...]:
    if get_origin(annotation) in (Union, UnionType):
        return get_args(annotation)
    return (annotation,)


def _argument_of(annotation: Any) -> Any:
    return next(iter(get_args(annotation)), None)


def _declared_reply(request: Any) -> Any:
    """Return the ``X`` of a request's base ``Request[X]`` or ``StreamRequest[X]``, or None."""
    for base in getattr(request, "__mro__", ()):
        for generic in vars(base).get("__orig_bases__", ()):
            if get_origin(generic) in (Request, StreamRequest):
                return _argument_of(generic)
    return None


def _may_be(given: Any, expected: Any) -> bool:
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


def _names(kinds: Iterable[Any]) -> str:
    return " or ".join(
        getattr(kind, "__forward_arg__", None) or getattr(kind, "__qualname__", str(kind))
        for kind in kinds
    )


def _returns_only_literals(function: Callable[..., Any]) -> bool:
    """Return whether a function returns numbers, strings or the like, and never a message."""
    returned = list(_returned_literals(function))
    return _COMPUTED not in returned and any(value is not None for value in returned)


def _returned_literals(function: Callable[..., Any]) -> Iterator[object]:
    for before, step in pairwise(dis.get_instructions(function)):
        if step.opname == "RETURN_CONST":
            yield step.argval
        elif step.opname == "RETURN_VALUE":
            literal = before.opname in _LITERALS and not step.is_jump_target
            yield before.argval if literal else _COMPUTED
