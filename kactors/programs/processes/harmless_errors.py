"""Recognizes the unhandled errors that correct programs have, too.

Such an error gets a warning instead of a finding. `background_errors` uses this module.
"""

import asyncio
import dis
import errno
import inspect
import socket
import ssl
import traceback
from collections.abc import Container, Iterable, Iterator
from itertools import pairwise
from types import FrameType
from typing import Final

from kactors.runtime.frames import is_users

_NETWORK_ERRORS: Final = (
    *(ConnectionError, TimeoutError, EOFError),
    *(socket.gaierror, ssl.SSLEOFError, ssl.SSLZeroReturnError),
)
_NETWORK_NUMBERS: Final = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.ENOTCONN)
#: The modules whose frames lie between the start of a thread and the function that it was given.
_STARTERS: Final = ("threading", "concurrent.", "kactors.")
_COLLECTIONS: Final = (dict, list, set, tuple)


def is_of_network(error: BaseException | None) -> bool:
    """Return whether an error says that the network has failed, also in a library's own class."""
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_of_network, error.exceptions))
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        if isinstance(error, _NETWORK_ERRORS):
            return True
        if isinstance(error, OSError) and error.errno in _NETWORK_NUMBERS:
            return True
        # One of Python's own classes is no translation, but a mistake in an `except` clause.
        if type(error).__module__ == "builtins":
            error = error.__cause__
        else:
            error = error.__cause__ or error.__context__
    return False


def is_of_libraries(error: BaseException) -> bool:
    """Return whether an error has neither passed through the user's code nor cut it short.

    The timeout of `asyncio.wait_for` has that code only in the traceback of its cause.
    """
    tracebacks = (one.__traceback__ for one in (error, error.__cause__) if one is not None)
    return not any(is_users(frame) for one in tracebacks for frame, _ in traceback.walk_tb(one))


def is_likely_bug(error: BaseException) -> bool:
    """Return whether an error is of one of Python's classes that programs seldom expect."""
    return type(error).__module__ == "builtins" and not isinstance(error, OSError)


def has_ended_handler(error: BaseException, accepted: Container[socket.socket]) -> bool:
    """Return whether an error has ended a thread or a task that was begun for one connection.

    Args:
        accepted: the sockets that the process has got from ``accept``.
    """

    def is_connection(value: object) -> bool:
        # Not `isinstance`, which would run the code of proxies.
        if issubclass(type(value), asyncio.StreamWriter):
            return getattr(vars(value)["_protocol"], "_client_connected_cb", None) is not None
        if issubclass(type(value), ssl.SSLSocket):
            return bool(vars(value).get("server_side"))
        return issubclass(type(value), socket.socket) and value in accepted

    for frame, _ in traceback.walk_tb(error.__traceback__):
        if not str(frame.f_globals.get("__name__")).startswith(_STARTERS):
            serves_all = "accept" in frame.f_code.co_names  # and may have kept the latest one
            return not serves_all and any(map(is_connection, _given_to(frame)))
    return False


def _given_to(frame: FrameType) -> Iterator[object]:
    """Yield the arguments of a call, and their attributes."""
    call = inspect.getargvalues(frame)
    arguments = [call.locals.get(name) for name in call.args]
    for argument in arguments:
        yield argument
        if type(argument).__dictoffset__:
            yield from vars(argument).values()


def will_be_read(future: object, frames: Iterable[FrameType]) -> bool:
    """Return whether a waiting function has a future in a variable, and goes on to use its result.

    One that goes on to cancel anything keeps its tasks for its shutdown, and not for their results.
    """
    for frame in frames:
        holders = {name for name, value in frame.f_locals.items() if _holds(value, future)}
        if not holders:
            continue
        rest = [step for step in dis.get_instructions(frame.f_code) if step.offset > frame.f_lasti]
        if any(step.argval == "cancel" for step in rest):
            continue
        if any(_reads(step, following, holders) for step, following in pairwise(rest)):
            return True
    return False


def _holds(value: object, future: object) -> bool:
    if type(value) in _COLLECTIONS and isinstance(value, Iterable):
        return any(member is future for member in value)
    return value is future


def _reads(step: dis.Instruction, following: dis.Instruction, names: set[str]) -> bool:
    """Return whether an instruction loads a variable to await it, read it, or pass it on."""
    if "LOAD_FAST" not in step.opname and step.opname != "LOAD_DEREF":
        return False
    loaded = step.argval if isinstance(step.argval, tuple) else (step.argval,)
    if names.isdisjoint(loaded):
        return False
    return following.opname != "LOAD_ATTR" or following.argval in {"result", "exception"}
