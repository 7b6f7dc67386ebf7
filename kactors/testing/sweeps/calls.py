"""Calls of a test's functions on a simulated host, and the description of their errors."""

from __future__ import annotations

import asyncio
import inspect
import linecache
import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from kactors.runtime.frames import is_users
from kactors.runtime.sim.unhandled import assertion_in

if TYPE_CHECKING:
    from kactors.actors import System, World

#: The host on which the functions of a test run.
CLIENT: Final = "client"
_GIVEN: Final = ("world", "system")


def wanted_parameters(function: Callable[..., object]) -> list[str]:
    """Return the parameters of a function that have no default, and that `Call` does not give."""
    return [
        name
        for name, parameter in inspect.signature(function).parameters.items()
        if parameter.default is parameter.empty
        and parameter.kind not in {parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD}
        and name not in _GIVEN
    ]


class Call:
    """Starts a function on the host `CLIENT`: a coroutine function as a task, another as a program.

    The function gets the world and the host's actor system if it has parameters with these names.

    Args:
        arguments: its further arguments, by name.

    Attributes:
        result, error: what it has returned or raised, once it `is_done`.
    """

    def __init__(self, world: World, function: Callable[..., Any], **arguments: Any) -> None:
        self.is_done = False
        self.result: Any = None
        self.error: BaseException | None = None
        host = world.hosts[CLIENT]
        parameters = inspect.signature(function).parameters
        given = zip(_GIVEN, (world, host.system), strict=True)
        arguments |= {name: value for name, value in given if name in parameters}
        if inspect.iscoroutinefunction(function):
            # The function is an argument, so that the host finds out whether it needs asyncio.
            host.spawn(partial(self._await, arguments), function)
        else:
            host.run_program(partial(self._call, partial(function, **arguments)))

    async def _await(
        self, arguments: dict[str, Any], _: System, function: Callable[..., Any]
    ) -> None:
        try:
            self.result = await function(**arguments)
        except BaseException as error:
            if not is_of_test(error):
                raise
            self.error = error
        self.is_done = True

    def _call(self, function: Callable[[], Any]) -> None:
        try:
            self.result = function()
            if inspect.iscoroutine(self.result):  # as of a lambda
                self.result = asyncio.run(self.result)
        except BaseException as error:
            if not is_of_test(error):
                raise
            self.error = error
        self.is_done = True


def is_of_test(error: BaseException) -> bool:
    """Return whether an exception is a test's result, unlike Ctrl-C or the end of its host."""
    return isinstance(error, Exception) or assertion_in(error) is not None


def origin_of(error: BaseException) -> str:
    """Return the class of an error, and the innermost line of the user's code that it has left."""
    error = assertion_in(error) or error
    steps = [step for step in traceback.walk_tb(error.__traceback__) if is_users(step[0])]
    places = [f" at {Path(frame.f_code.co_filename).name}:{line}" for frame, line in steps]
    return type(error).__name__ + "".join(places[-1:])


def message_of(error: BaseException) -> str:
    """Return the text of an error with its notes; for a bare ``assert``, its line."""
    error = assertion_in(error) or error
    text = str(error)
    for frame, line in [*traceback.walk_tb(error.__traceback__)][-1:] if not text else ():
        text = linecache.getline(frame.f_code.co_filename, line).strip()
    return "\n".join((text, *getattr(error, "__notes__", ()))).strip()
