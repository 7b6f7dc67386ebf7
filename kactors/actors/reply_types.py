"""Checks, when an actor's class is defined, that its handlers reply as their requests declare.

Python's type system cannot relate a method's return type to a base class of its argument, so type
checkers miss such a mismatch. Annotations have no effect when a program runs, and a wrong one may
be harmless. So a mismatch is an error only if the handler cannot work, and otherwise a warning.
"""

import dis
import inspect
import sys
import warnings
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Any, Final, get_args, get_origin, get_type_hints

from kactors.actors.errors import HandlerError, ReplyTypeWarning
from kactors.actors.request import alternatives, argument_of, declared_reply, may_be, type_names
from kactors.wire.any_value import ENCODABLE, can_pack

_COMPUTED = sentinel("_COMPUTED")
_LITERALS: Final = frozenset(
    {"LOAD_CONST", "LOAD_SMALL_INT", "BUILD_STRING", "BUILD_LIST", "BUILD_MAP", "BUILD_TUPLE"}
)
"""The instructions whose result is certainly no message."""


def check_reply_type(function: Callable[..., Any], name: str, *, returns_reply: bool) -> bool:
    """Compare the reply that a handler is annotated with to that of its request.

    Args:
        name: the name of the handler, for messages.
        returns_reply: whether it returns its reply; otherwise the reply's type is the argument of
            the type of the parameter after the request, as in ``StreamWriter[Event]``.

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
    if len(parameters) < (1 if returns_reply else 2):
        return True
    reply = hints.get("return") if returns_reply else argument_of(hints.get(parameters[1]))
    given = [kind for kind in alternatives(reply) if kind is not type(None)]
    for request in alternatives(hints.get(parameters[0])):
        _refuse_unencodable(request, declared_reply(request))
        expected = alternatives(declared_reply(request))
        if not given or any(may_be(one, other) for one in given for other in expected):
            continue
        problem = (
            f"{name} replies with {type_names(given)}, but {request.__qualname__} is answered by "
            f"{type_names(expected)}: correct the handler, or the base class of the request"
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


def _returns_only_literals(function: Callable[..., Any]) -> bool:
    """Return whether a function returns numbers, strings or the like, and never a message."""
    returned = list(_returned_literals(function))
    return _COMPUTED not in returned and any(value is not None for value in returned)


def _returned_literals(function: Callable[..., Any]) -> Iterator[object]:
    for before, step in pairwise(dis.get_instructions(function)):
        if step.opname == "RETURN_VALUE":
            literal = before.opname in _LITERALS and not step.is_jump_target
            yield before.argval if literal else _COMPUTED
