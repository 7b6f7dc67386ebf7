"""Calls of a test's functions on a simulated host, and the description of their errors."""

from __future__ import annotations

import asyncio
import inspect
import linecache
import os
import queue
import traceback
import warnings
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Any, Final, Self, cast
from unittest import SkipTest

from kactors.console.screens import screening
from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.notice import Notice, as_warning
from kactors.programs.current import current
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import awaiting, is_users
from kactors.runtime.sim.findings import BackgroundError
from kactors.runtime.sim.unhandled import Unhandled, assertion_in, is_outcome_of
from kactors.search.error_locations import users_line
from kactors.testing.sweeps.causes import finding_of, parts_of
from kactors.testing.sweeps.report import Failure
from kactors.testing.sweeps.timeline import CLIENT, Event, functions_of
lazy from kactors.actors import System, World
lazy from kactors.programs.lives import Lives

#: The parameters that they get by name.
GIVEN: Final = ("world", "system")
RUNNING_CALL: Final[ContextVar[Call]] = ContextVar("RUNNING_CALL")
"""In the main thread of a program that a `Call` has started, that call."""
_WAITS_SHOWN: Final = 8
_IN_KACTORS: Final = f" at {Path(__file__).parents[2]}/"
_OnEnd = Callable[[BaseException | None], None]


def refuse_generator(part: str, function: object) -> None:
    """Raise `KactorsError` for a generator function, whose call would run none of its code."""
    __tracebackhide__ = True
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise KactorsError(f"the {part} is a generator, and would never run: remove its `yield`")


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
    """Starts a function on the host `CLIENT`, as a program with the test's environment.

    The function gets the world and the host's actor system if it has parameters with these names.
    With the system, it is a task beside the actors instead, as in `World.call`.

    Args:
        part: its name in messages, such as ``workload``.

    Attributes:
        result, error: what it has returned or raised, once it `is_done`.
        has_left_threads: whether daemon threads of its program were running when it ended, or
            when `wait` gave up.
    """

    def __init__(self, world: World, part: str, function: Callable[..., Any]) -> None:
        self.is_done = self.has_left_threads = self._is_awaited = self._has_begun = False
        self.result: Any = None
        self.error: BaseException | None = None
        self._world, self._simulation = world, world.simulation
        self._part, self._timeout = part, 0.0
        self._threads: Collection[Any] = ()
        arguments = self._arguments_of(function)
        if is_beside_actors(function):
            self._spawn(function, arguments, self._record)
        else:
            main = partial(self._call, partial(function, **arguments))
            # Python's own variables have had their effect on this interpreter.
            variables = {k: v for k, v in os.environ.items() if not k.startswith("PYTHON")}
            world.hosts[CLIENT].run_program(main, name=part, environment=variables, may_exit=True)

    def nest(self, function: Callable[..., Any]) -> None:
        """Call a further function in the same way, from within the program of this call."""
        arguments = self._arguments_of(function)
        if not is_beside_actors(function):
            self._run(partial(function, **arguments))
            self._refuse_generator()
            return
        ending = queue.Queue[BaseException | None]()
        self._spawn(function, arguments, ending.put)
        if (error := ending.get()) is not None:
            raise error

    def _arguments_of(self, function: Callable[..., Any]) -> dict[str, Any]:
        parameters = inspect.signature(function).parameters
        given = zip(GIVEN, (self._world, self._world.hosts[CLIENT].system), strict=True)
        return {name: value for name, value in given if name in parameters}

    def _spawn(
        self, function: Callable[..., Any], arguments: dict[str, Any], on_end: _OnEnd
    ) -> None:
        async def run(_: System, function: Callable[..., Any]) -> None:
            with _ending_with(on_end):
                self.result = function(**arguments)  # which shows where it waits
                self.result = await self.result

        run.__qualname__ = f"the {self._part}"  # which names its task
        # The function is an argument, so that the host finds out whether it needs asyncio.
        self._world.hosts[CLIENT].spawn(run, function)

    def wait(self, timeout: float, extension: float = 0.0) -> Self:
        """Run the world until the function has ended, at most for some virtual seconds.

        Args:
            extension: further seconds, for which faults may hold it up.
        """
        kernel = self._simulation.kernel
        self._is_awaited, self._timeout = True, timeout
        # Not `run_until`, whose condition between all events makes a run slower.
        kernel.run(kernel.now_ns + round((timeout + extension) * NANOSECONDS))
        self._is_awaited = False
        if not self.is_done:
            self._note_threads()
        return self

    def require_success(self) -> None:
        """Raise the function's error, or `Unfinished` if `wait` has not seen its end."""
        if self.error is not None:
            raise self.error
        self._refuse_generator()
        if not self.is_done:
            lines = self._simulation.waiting()
            lines = [line for line in lines if _IN_KACTORS not in line] or lines
            counts = Counter(sorted(lines, key=lambda line: not line.startswith(f"{CLIENT}:")))
            lines = [
                f"{line} ({count} times)" if count > 1 else line for line, count in counts.items()
            ]
            if hidden := sum(list(counts.values())[_WAITS_SHOWN:]):
                lines[_WAITS_SHOWN:] = [f"and {hidden} more"]
            waits = "".join(f"\n    {line}" for line in lines)
            text = (
                f"the {self._part} has not ended within its `timeout` of {self._timeout:g} s of "
                f"virtual time. These tasks wait:{waits}"
            )
            function = functions_of(filter(is_users, awaiting(self.result)))
            raise Unfinished(Notice("test-unfinished", text, part=self._part, function=function))

    def _refuse_generator(self) -> None:
        if inspect.isgenerator(self.result) or inspect.isasyncgen(self.result):
            raise KactorsError(f"the {self._part} has returned a generator: run it in a loop")

    def _call(self, function: Callable[[], Any]) -> None:
        RUNNING_CALL.set(self)
        assert current.thread is not None, "this is a program"
        self._threads = current.thread.process.interpreter.threads
        with _ending_with(self._record):
            # A host starts a killed program again, and a second attempt could pass.
            if self._has_begun:
                raise KactorsError(
                    f"the {self._part} was killed before its end. A cancelled scope or nursery of "
                    "kactors.runtime does that in a function without the parameter `system`: add "
                    "the parameter, or use asyncio's timeouts and task groups. The host "
                    f"{CLIENT!r} must not crash either."
                )
            self._has_begun = True
            self._run(function)

    def _note_threads(self) -> None:
        self.has_left_threads = any(thread.daemon for thread in self._threads)

    def _run(self, function: Callable[[], Any]) -> None:
        self.result = function()
        if inspect.iscoroutine(self.result):
            loop = _loop_of_fixtures()
            run = asyncio.run if loop is None else loop.run_until_complete
            self.result = run(self._named(self.result))

    async def _named(self, coroutine: Awaitable[object]) -> object:
        cast("asyncio.Task[object]", asyncio.current_task()).set_name(f"the {self._part}")
        return await coroutine

    def _record(self, error: BaseException | None) -> None:
        self.is_done, self.error = True, error
        self._note_threads()
        kernel = self._simulation.kernel
        kernel.call_at(kernel.now_ns, self._end_wait, None)

    def _end_wait(self, _: None) -> None:
        if self._is_awaited:
            self._simulation.kernel.halt()


@contextmanager
def _ending_with(on_end: _OnEnd) -> Iterator[None]:
    """Call a function with the error of a test, or with None if it has passed."""
    try:
        yield
    except BaseException as error:
        if not _is_of_test(error):
            raise
        on_end(error)
    else:
        on_end(None)


def is_beside_actors(function: Callable[..., Any]) -> bool:
    """Return whether a `Call` runs a function as a task of its host, outside of any program."""
    is_async = inspect.iscoroutinefunction(function)
    return is_async and "system" in inspect.signature(function).parameters


def _loop_of_fixtures() -> asyncio.AbstractEventLoop | None:
    """Return the loop that pytest-asyncio or unittest has set, without creating one."""
    loop: asyncio.AbstractEventLoop | None = vars(asyncio.events)["_event_loop_policy"]._local._loop
    return None if loop is None or loop.is_closed() else loop


def run_to_end(
    world: World, test: Callable[[], object]
) -> tuple[list[BaseException], tuple[Notice, ...]]:
    """Call a test and end its world; return its errors, and its gaps and warnings.

    There is one error for each cause. The first has ended the run, unless it is a
    `BackgroundError`; those come last.
    """
    failure = None
    own: list[BaseException] = []
    unhandled: list[Unhandled] = []
    in_background: list[BaseException] = []

    def collect(error: Exception) -> bool:
        if is_collected := isinstance(error, BackgroundError):
            in_background.append(error)
        return is_collected

    with warnings.catch_warnings(record=True) as caught, screening(collect):
        warnings.simplefilter("always", UntestedWarning)
        try:
            with world:
                try:
                    test()
                except BaseException as error:  # which the error of a dead program may replace
                    own = list(filter(assertion_in, parts_of(error)))
                    raise
                finally:
                    unhandled = world.simulation.unhandled.so_far()
        except BaseException as error:
            if not _is_of_test(error):
                raise
            failure = error
    untested: list[str] = []
    for entry in caught:
        if type(entry.message) is UntestedWarning:
            untested += entry.message.args
        else:
            warnings.warn_explicit(entry.message, entry.category, entry.filename, entry.lineno)
    causes = in_background
    if failure is not None:
        assertions = [AssertionError(one.notice) for one in unhandled if one.is_assertion]
        causes = [failure, *parts_of(failure), *own, *assertions, *in_background]
        untested += [one.notice for one in unhandled if one.case]
    errors: dict[str, BaseException] = {}
    for cause in causes:
        errors.setdefault(finding_of(cause).id, cause)
    return list(errors.values()), tuple(map(as_warning, (*untested, *world.simulation.limits_met)))


def is_skip(error: BaseException | None) -> bool:
    """Return whether an exception ends a test without a verdict, as that of `pytest.skip` does."""
    return isinstance(error, SkipTest) or is_outcome_of(error, "skip", "xfail")


def _is_of_test(error: BaseException) -> bool:
    """Return whether an exception is a test's result, unlike Ctrl-C or the end of its host."""
    is_plain = isinstance(error, Exception | SystemExit | asyncio.CancelledError)
    return is_plain or is_skip(error) or assertion_in(error) is not None


def programs_of(world: World) -> list[Lives]:
    """Return the programs of all hosts."""
    return [program for host in world.hosts.values() for program in host.programs]


def failure_of(part: str, error: BaseException, events: Sequence[Event], world: World) -> Failure:
    """Return the description of an error that has ended a run."""
    programs = programs_of(world)
    logs = {f"{program.name} on {program.host.name}": program.output for program in programs}
    title = f"the {part} failed"
    return Failure(title, origin_of(error), _message_of(error), events, logs, finding_of(error))


def origin_of(error: BaseException) -> str:
    """Return the class of an error, and the innermost line of the user's code that it has left."""
    if isinstance(error, BackgroundError):
        return f"the finding {finding_of(error).code}"
    error = assertion_in(error) or error
    return " at ".join(filter(None, (type(error).__name__, users_line(error))))


def _message_of(error: BaseException) -> str:
    """Return the text of an error with its notes; for a bare ``assert``, its line."""
    error = assertion_in(error) or error
    text = str(error)
    if not text and error.__traceback__ is not None:
        *_, (frame, line) = traceback.walk_tb(error.__traceback__)
        text = linecache.getline(frame.f_code.co_filename, line).strip()
    return "\n".join((text, *getattr(error, "__notes__", ()))).strip()
