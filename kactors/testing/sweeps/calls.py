"""Calls of a test's functions on a simulated host, and the description of their errors."""

from __future__ import annotations

import asyncio
import inspect
import linecache
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self

from kactors.errors import KactorsError
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import is_users
from kactors.runtime.sim.unhandled import assertion_in

if TYPE_CHECKING:
    from kactors.actors import System, World

#: The host on which the functions of a test run.
CLIENT: Final = "client"
#: The parameters that they get by name.
GIVEN: Final = ("world", "system")
_WAITS_SHOWN: Final = 8


def wanted_parameters(function: Callable[..., object]) -> list[str]:
    """Return the parameters of a function that have no default, and that `Call` does not give."""
    return [
        name
        for name, parameter in inspect.signature(function).parameters.items()
        if parameter.default is parameter.empty
        and parameter.kind not in {parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD}
        and name not in GIVEN
    ]


class Unfinished(KactorsError):
    """A function of a test has not ended within its limit of virtual time."""


class Call:
    """Starts a function on the host `CLIENT`: a coroutine function as a task, another as a program.

    The function gets the world and the host's actor system if it has parameters with these names.

    Args:
        part: its name in messages, such as ``workload``.
        arguments: its further arguments, by name.

    Attributes:
        result, error: what it has returned or raised, once it `is_done`.
    """

    def __init__(
        self, world: World, part: str, function: Callable[..., Any], /, **arguments: Any
    ) -> None:
        self.is_done = self._is_awaited = False
        self.result: Any = None
        self.error: BaseException | None = None
        self._simulation, self._part, self._timeout = world.simulation, part, 0.0
        host = world.hosts[CLIENT]
        parameters = inspect.signature(function).parameters
        given = zip(GIVEN, (world, host.system), strict=True)
        arguments |= {name: value for name, value in given if name in parameters}
        if inspect.iscoroutinefunction(function):

            async def run(_: System, function: Callable[..., Any]) -> None:
                with self._recorded():
                    self.result = await function(**arguments)

            run.__qualname__ = f"the {part}"  # which names its task
            # The function is an argument, so that the host finds out whether it needs asyncio.
            host.spawn(run, function)
        else:
            main = partial(self._call, partial(function, **arguments))
            host.run_program(main, name=part, may_exit=True)

    def wait(self, timeout: float) -> Self:
        """Run the world until the function has ended, at most for some virtual seconds."""
        kernel = self._simulation.kernel
        self._is_awaited, self._timeout = True, timeout
        # Not `run_until`, whose condition between all events makes a run slower.
        kernel.run(kernel.now_ns + round(timeout * NANOSECONDS))
        self._is_awaited = False
        return self

    def require_success(self) -> None:
        """Raise the function's error, or `Unfinished` if `wait` has not seen its end."""
        if self.error is not None:
            raise self.error
        if not self.is_done:
            waits = "".join(f"\n    {line}" for line in self._simulation.waiting()[:_WAITS_SHOWN])
            raise Unfinished(
                f"the {self._part} has not ended within its `timeout` of {self._timeout:g} s of "
                f"virtual time. These tasks wait:{waits}"
            )

    def _call(self, function: Callable[[], Any]) -> None:
        with self._recorded():
            self.result = function()
            if inspect.iscoroutine(self.result):  # as of a lambda
                self.result = asyncio.run(self.result)

    @contextmanager
    def _recorded(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            if not is_of_test(error):
                raise
            self.error = error
        self.is_done, kernel = True, self._simulation.kernel
        kernel.call_at(kernel.now_ns, lambda _: self._is_awaited and kernel.halt(), None)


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
