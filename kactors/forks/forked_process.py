"""Functions that run in a fork of this process, isolated from its memory and its crashes.

Results are pickled and returned through a pipe.
"""

import gc
import multiprocessing
import os
import select
import signal
import traceback
from collections.abc import Callable, Generator, Iterable
from contextlib import ExitStack, closing, suppress
from copy import copy as shallow_copy
from functools import partial
from multiprocessing.connection import Connection, wait
from multiprocessing.reduction import ForkingPickler
from typing import Any, Final, Generic, TypeVar

import attrs

from kactors.console.plain_text import file_and_line
from kactors.forks.stack_probe import OnUnfinished, StackProbe
from kactors.interpreter.preloading import preload
from kactors.system import platforms
from kactors.system.signals import uninterrupted

T = TypeVar("T")
Progress = Callable[[str], bool]
"""Receives the present activity; returns whether Ctrl-C or the time limit has ended the command."""

#: The time in which a fork that is interrupted has to return what it has.
_WIND_UP_S: Final = 10
#: The attribute in which an exception keeps its `users_lines`, because pickle drops tracebacks.
_LINES: Final = "_kactors_lines"


@attrs.frozen
class Death:
    """The result of a process that has died; ``why`` describes the reason."""

    why: str


class PipeClosed(Exception):
    """The process at the other end has ended; an `EOFError` could be its function's own."""


class _Pickler(ForkingPickler):
    """Also pickles exceptions whose constructor has other parameters than their ``args``."""

    def reducer_override(self, value: Any) -> Any:
        if not isinstance(value, Exception):
            return NotImplemented
        with suppress(Exception):  # whatever a user's constructor raises
            if shallow_copy(value).args == value.args:
                return NotImplemented
        return type(value).__new__, (type(value),), vars(value) | {"args": value.args}


class Copy(Generic[T]):
    """A fork of this process that calls a function and returns its result through a pipe.

    Args:
        function: the function to call; its result must support pickling.

    Attributes:
        pipe: becomes readable when the result is available or the process has died.
        pid: the ID of the process.
    """

    def __init__(self, function: Callable[[], T]) -> None:
        context = multiprocessing.get_context("fork")
        self.pipe, child_end = context.Pipe(duplex=False)
        silent, self._held = context.Pipe(duplex=False)

        def work() -> None:
            self._held.close()
            # A collection would write to every inherited object, and so copy all memory. While
            # programs run it is disabled, and which of their objects are collected must not change.
            if gc.isenabled():
                gc.freeze()
            leave_signals_to_parent()
            end_with_parent(silent.fileno())
            send(child_end, lambda: (function(),))

        self._process = context.Process(target=work)
        with ExitStack() as if_interrupted:
            with uninterrupted(), child_end, silent, platforms.forking():
                self._process.start()
                if_interrupted.callback(self.kill)
            self.pid = self._process.pid
            if_interrupted.pop_all()

    def result(self, timeout_s: float | None = None) -> T | Death:
        """Wait for the function's result, and return it.

        Args:
            timeout_s: the real seconds after which the process is killed.

        Raises:
            Exception: the exception of the function, with a note of its traceback.
        """
        with self.pipe, self._held:
            try:
                if timeout_s is not None and not self.pipe.poll(timeout_s):
                    self.kill()
                    return Death(f"has not ended within {timeout_s:.0f} s")
                result: T = receive(self.pipe)
            except PipeClosed:
                self._process.join()
                return Death(death_of(self._process.exitcode))
            except BaseException:
                self.kill()
                raise
            self._process.join()
        return result

    @uninterrupted()
    def kill(self) -> None:
        """Kill the process; no error if it has ended."""
        self.pipe.close()
        self._held.close()
        self._process.kill()
        self._process.join()


def in_copy(function: Callable[[], T], timeout_s: float | None = None) -> T | Death:
    """Call a function in a fork of this process, and return its result.

    Args:
        function: the function to call; its result must support pickling.
        timeout_s: the real seconds after which the fork is killed.

    Raises:
        Exception: the exception of the function, with a note of its traceback.
    """
    preload()
    return Copy(function).result(timeout_s)


def in_copy_with_progress(function: Callable[[Progress], T], progress: Progress) -> T | Death:
    """Call a function in a fork, with the progress and the interrupts of this process.

    A `KeyboardInterrupt` is raised in the function, which may catch it and return what it has.

    Raises:
        Exception: the exception of the function, with a note of its traceback.
        KeyboardInterrupt: the function has not caught it.
    """
    ours, theirs = multiprocessing.Pipe()

    def ask(activity: str) -> bool:
        theirs.send(activity)
        return bool(theirs.recv())

    def work() -> T | Death:
        # Ctrl-C would reach the fork twice, from the terminal and from here.
        with suppress(KeyboardInterrupt):
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            try:
                return function(ask)
            finally:
                signal.signal(signal.SIGALRM, signal.SIG_IGN)
        return Death("was interrupted")

    with ours, theirs, ExitStack() as cleanup:
        copy = Copy(work)
        cleanup.callback(copy.kill)
        try:
            while copy.pipe not in wait([copy.pipe, ours]):
                ours.send(progress(ours.recv()))
        except KeyboardInterrupt:
            assert copy.pid is not None, "it has started"
            os.kill(copy.pid, signal.SIGALRM)
            if isinstance(result := copy.result(_WIND_UP_S), Death):
                raise
            return result
        return copy.result()


def leave_signals_to_parent() -> None:
    """Ignore Ctrl-C and SIGTERM, which the parent handles by killing this process."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])  # the fork server blocks it
    # A handler, unlike SIG_IGN, is not inherited by programs that this process starts.
    signal.signal(signal.SIGTERM, lambda _number, _frame: None)


def end_with_parent(pipe: int, *, group: bool = False) -> None:
    """Kill this process as soon as its parent has ended for any reason.

    The kernel sends a signal, so this works even while the process is busy.

    Args:
        pipe: the reading end of a pipe that only the parent has open for writing, and never writes
            to.
        group: whether to kill the whole process group.
    """
    platforms.kill_on_input(pipe, -os.getpgrp() if group else os.getpid())
    poll = select.poll()
    poll.register(pipe, select.POLLHUP)  # macOS reports only what is asked for
    if poll.poll(0):  # it had ended before
        os._exit(1)


def send(pipe: Connection, function: Callable[[], Iterable[Any]]) -> None:
    """Send the results of a generator function, or the exception that ends it."""
    with pipe:
        try:
            for result in function():
                pipe.send_bytes(_Pickler.dumps((result, None)))
        except Exception as problem:  # noqa: BLE001 - raised again by the receiving process
            problem.add_note("in a worker:\n" + traceback.format_exc())
            vars(problem)[_LINES] = users_lines(problem.__cause__ or problem) or users_lines(
                problem
            )
            pipe.send_bytes(_Pickler.dumps((None, problem)))
        except SystemExit as problem:
            if lines := users_lines(problem):
                why = f"called sys.exit({problem.code!r}) in {file_and_line(*lines[-1])}"
                pipe.send_bytes(_Pickler.dumps((Death(why), None)))
            raise


def users_lines(problem: BaseException) -> list[tuple[str, int]]:
    """Return the user's files and lines that an exception has passed, also in other processes."""
    from kactors.runtime.frames import is_users  # --help must not load the runtime

    calls = traceback.walk_tb(problem.__traceback__)
    lines = [(frame.f_code.co_filename, line) for frame, line in calls if is_users(frame)]
    # Generated code, such as the methods of a dataclass, has no file to look at.
    in_files = [(file, line) for file, line in lines if not file.startswith("<")]
    return [*(in_files or lines), *vars(problem).get(_LINES, ())]


def receive(pipe: Connection) -> Any:
    """Return the next result from a pipe, or raise the received exception.

    Raises:
        PipeClosed: the process has ended, maybe within a message.
    """
    try:
        data = pipe.recv_bytes()
    except (EOFError, OSError):
        raise PipeClosed from None
    result, problem = _Pickler.loads(data)
    if problem is not None:
        raise problem
    return result


def death_of(status: int | None) -> str:
    """Return a description of an exit status."""
    if status is None or status >= 0:
        return f"ended with status {status}"
    try:
        return f"was killed by {signal.Signals(-status).name}"
    except ValueError:
        return f"was killed by signal {-status}"


def in_copies(
    functions: Iterable[Callable[[], T]],
    processes: int,
    on_unfinished: OnUnfinished = lambda _number, _place: None,
) -> Generator[tuple[int, T | Death]]:
    """Call several functions in forks of this process; yield each index with its result.

    Results are yielded as soon as they are available. Closing the generator kills the running
    processes, after a call of ``on_unfinished`` for each.
    """
    waiting, probe = enumerate(functions), StackProbe()
    running: dict[Any, tuple[int, Copy[T]]] = {}
    try:
        while True:
            while len(running) < processes and (following := next(waiting, None)) is not None:
                copy = Copy[T](partial(probe.call, following[1]))
                running[copy.pipe] = (following[0], copy)
            if not running:
                return
            for pipe in wait(list(running)):
                number, copy = running.pop(pipe)
                yield number, copy.result()
    finally:
        try:
            for number, copy in running.values():
                on_unfinished(number, partial(probe.place, copy.pid))
        finally:
            with uninterrupted(), closing(probe):
                for _, copy in running.values():
                    copy.kill()
