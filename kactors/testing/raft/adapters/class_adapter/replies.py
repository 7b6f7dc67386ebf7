"""The requests of clients to a class under test, and the reading of its replies.

Each request comes from a client of its own. One number, its *ticket*, serves as the address of that
client and as the identifier of the request, so that any member can reply.
"""

import asyncio
import inspect
import re
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final, NoReturn

from kactors.testing.raft.adapters.class_adapter.disk import FIRST_TICKET, command_of
from kactors.testing.raft.adapters.class_adapter.names import (
    CLIENT_PARAMETERS,
    REQUEST_ID,
    UnknownShape,
    field,
    is_sequence,
    snake_case,
)
from kactors.testing.raft.adapters.descriptions import fields_of
from kactors.testing.raft.simulation.machine import command, number_of

_FAILURE: Final = re.compile(r"redirect|not.?leader|error|fail|retry|refus|reject", re.IGNORECASE)
_VALUE: Final = ("value", "result", "data", "commands", "index", "read_index")
NO_EVENT_LOOP: Final = (
    "waits for asyncio, but no event loop runs: let each method return at once or wait for a "
    "future, and let tick() do what timers and tasks do"
)

#: The command of a write, or the number of a read.
Request = bytes | int


def request_of(ticket: Any) -> Request | None:
    """Return the request that has a ticket; None if the value is no ticket."""
    if type(ticket) is not int or ticket < FIRST_TICKET:
        return None
    number, is_read = divmod(ticket - FIRST_TICKET, 2)
    return number if is_read else command(number, 0)


def request_in(message: Any) -> Request | None:
    """Return the request that a reply names; None if it names none."""
    parts = message if is_sequence(message) else [field(message, REQUEST_ID)]
    return next((found for part in parts if (found := request_of(part)) is not None), None)


class ClientMethod:
    """The method for commands or for reads, with the parameters by which it can reply."""

    def __init__(self, method: Callable[..., Any]) -> None:
        self._method = method
        #: The name of each parameter that is given, its meaning, and whether it is given by place.
        self._parameters: list[tuple[str, str | None, bool]] = []
        for name, parameter in inspect.signature(method).parameters.items():
            meaning = CLIENT_PARAMETERS.get(snake_case(name))
            is_placed = parameter.default is parameter.empty and parameter.kind in {
                parameter.POSITIONAL_ONLY,
                parameter.POSITIONAL_OR_KEYWORD,
            }
            if meaning or is_placed:
                self._parameters.append((name, meaning, is_placed))
        self.replies_apart = any(meaning for _, meaning, _ in self._parameters)

    def __str__(self) -> str:
        names = ", ".join(name for name, _, _ in self._parameters)
        return f"{getattr(self._method, '__name__', 'a function')}({names})"

    def __call__(self, request: Request, tell: Callable[[Any], None]) -> Any:
        """Make a request; ``tell`` receives what the method gives to its callback."""
        number = 2 * number_of(request) if isinstance(request, bytes) else 2 * request + 1
        known = {
            None: request,
            "ticket": FIRST_TICKET + number,
            "sequence": 1,
            "callback": lambda *parts, **named: tell(named or parts or True),
        }
        return self._method(
            *(known[meaning] for _, meaning, is_placed in self._parameters if is_placed),
            **{name: known[meaning] for name, meaning, placed in self._parameters if not placed},
        )


def result_in(reply: Any) -> Any:
    """Return the part of a reply that says how a write has ended.

    Example:
        >>> result_in(("reply", True, 7)), result_in((None, False)), result_in(("ok",))
        (True, False, 'ok')
    """
    if type(reply) is not tuple:
        return reply
    parts = [part for part in reply if part is not None and request_of(part) is None]
    for kind in (BaseException, bool):
        for part in parts:
            if isinstance(part, kind):
                return part
    return parts[-1] if parts else None


def position_in(reply: Any, base: int) -> int | bytes | None:
    """Return the index or the last command that a read has seen; None if it shows neither.

    Args:
        reply: an index, a command or a list of commands, alone or as part of a message.
        base: 1 if the class counts its log from 0.

    Example:
        >>> position_in([b"1", b"2", None], 0), position_in({"ok": True, "index": 4}, 1)
        (b'2', 5)
        >>> position_in(("not_leader", 2), 0)
    """
    if isinstance(reply, bytes):
        return reply
    if type(reply) is int:
        return reply + base
    if isinstance(reply, list):
        last = next(filter(None, map(command_of, reversed(reply))), b"")
        return last if last or not any(isinstance(entry, int | str) for entry in reply) else None
    if isinstance(reply, BaseException):
        return None
    is_tuple = type(reply) is tuple
    named = reply if isinstance(reply, Mapping) else fields_of(reply)
    for part in reply if is_tuple else named.values():
        is_failure = isinstance(part, str) and _FAILURE.search(part)
        if is_failure or part is False or isinstance(part, BaseException):
            return None
    if not is_tuple:
        value = field(named or reply, _VALUE)
        return None if value is None or callable(value) else position_in(value, base)
    if reply and all(isinstance(part, bytes | None) for part in reply):
        return position_in(list(reply), base) or None
    parts = [part for part in reply if request_of(part) is None]
    positions = [found for part in parts if (found := position_in(part, base)) is not None]
    # Of two numbers, one may be a term.
    commands = [position for position in positions if isinstance(position, bytes)]
    return commands[-1] if commands else positions[0] if len(positions) == 1 else None


def run_at_once(coroutine: Any) -> Any:
    """Run an ``async`` method, which may only await results that are available immediately.

    Raises:
        UnknownShape: the coroutine waits for something else.
    """
    name = coroutine.__qualname__
    try:
        coroutine.send(None)
    except StopIteration as done:
        return done.value
    finally:
        coroutine.close()
    raise UnknownShape(f"{name}() {NO_EVENT_LOOP}; only commands and reads may wait")


class FutureLoop:
    """As much of an event loop as the futures, events and locks of asyncio need."""

    def __init__(self) -> None:
        self.callbacks: deque[tuple[Callable[..., Any], tuple[Any, ...]]] = deque()

    def create_future(self) -> "asyncio.Future[Any]":
        """Return a new future."""
        return asyncio.Future(loop=self)  # type: ignore[arg-type]

    def call_soon(self, callback: Callable[..., Any], *arguments: Any, **_context: Any) -> None:
        """Keep a callback until the present method has returned."""
        self.callbacks.append((callback, arguments))

    def get_debug(self) -> bool:
        """Return False, so that futures record no tracebacks."""
        return False

    def call_exception_handler(self, _context: Any) -> None:
        """Ignore an exception that no client has fetched, because its member has crashed."""

    def __getattr__(self, name: str) -> NoReturn:
        raise UnknownShape(f"a method that uses {name}() {NO_EVENT_LOOP}")
