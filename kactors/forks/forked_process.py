"""Calls functions in forks of this process, isolated from its memory and its crashes.

A fork, called a *copy* here, starts with all the state of this process. So a search can set up an
expensive simulation once and continue it in many ways, and the function can be any closure. Only
the result has to be pickled: it comes back through a pipe.

A call ends in one of three ways. The function's result is returned. Its exception is raised again
in the parent. Or, if the process has died, a `Death` is *returned*, because a crash of the code
under test is a result that the caller has to report.

`Copy` is one such process. `in_copy` makes one call and waits for it, `in_copy_with_progress` also
relays progress and Ctrl-C, and `in_copies` makes many calls concurrently. The worker processes of
`kactors.search.workers` use the same functions for their pipes and signals.

No copy outlives its parent. A copy ignores Ctrl-C and SIGTERM, and leaves it to the parent to kill
it. If the parent itself is killed, `end_with_parent` makes the kernel end the copy.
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
from typing import Any, Final

import attrs

from kactors.console.plain_text import file_and_line
from kactors.console.redaction.known import KNOWN
from kactors.forks.stack_probe import OnUnfinished, StackProbe
from kactors.interpreter.preloading import preload
from kactors.system import platforms
from kactors.system.signals import uninterrupted
lazy from kactors.runtime.frames import is_users

Progress = Callable[[str], bool]
"""A callback that shows the present activity, and returns True if the work must stop."""

#: The seconds that an interrupted fork gets to return a partial result, before it is killed.
_WIND_UP_S: Final = 10
#: The attribute in which an exception keeps its `users_lines`, because pickle drops tracebacks.
_LINES: Final = "_kactors_lines"


@attrs.frozen
class Death:
    """The result of a process that has died; ``why`` describes the reason."""

    why: str


class PipeClosed(Exception):
    """The process at the other end of a pipe has ended.

    This is not an `EOFError`, because the function in that process may raise one of its own.
    """


class _Pickler(ForkingPickler):
    """Also pickles exceptions whose constructor has other parameters than their ``args``."""

    def reducer_override(self, value: Any) -> Any:
        if not isinstance(value, Exception):
            return NotImplemented
        # Pickle restores an exception by calling its class with its `args`, and so does `copy`. If
        # that works, NotImplemented selects the usual way.
        with suppress(Exception):  # whatever a user's constructor raises
            if shallow_copy(value).args == value.args:
                return NotImplemented
        # Otherwise, create the exception without calling `__init__`, and set its attributes.
        return type(value).__new__, (type(value),), vars(value) | {"args": value.args}


class Copy[T]:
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
        # Nothing is ever sent through this second pipe. The parent holds its writing end open, so
        # the child sees it close when the parent ends, however that happens.
        parent_watch, self._parent_alive = context.Pipe(duplex=False)

        def work() -> None:
            self._parent_alive.close()  # the child's inherited end would keep the pipe open
            # A garbage collection would write to every inherited object, and so make the kernel
            # copy all memory. Freezing exempts these objects. If the collector is disabled,
            # simulated programs are running, and freezing would change which of their objects are
            # collected later.
            if gc.isenabled():
                gc.freeze()
            leave_signals_to_parent()
            end_with_parent(parent_watch.fileno())
            send(child_end, lambda: [function()])  # a series of one result

        self._process = context.Process(target=work)
        # Ctrl-C is put off while the process starts, and raised at the end of the inner block. The
        # caller then has no `Copy` to kill, so it is killed here. The inner block also closes the
        # child's ends of both pipes in this process.
        with ExitStack() as if_interrupted:
            with uninterrupted(), child_end, parent_watch, platforms.forking():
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
        with self.pipe, self._parent_alive:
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
        self._parent_alive.close()
        self._process.kill()
        self._process.join()


def in_copy[T](function: Callable[[], T], timeout_s: float | None = None) -> T | Death:
    """Call a function in a fork of this process, and return its result.

    Args:
        function: the function to call; its result must support pickling.
        timeout_s: the real seconds after which the fork is killed.

    Raises:
        Exception: the exception of the function, with a note of its traceback.
    """
    preload()  # import here once what each fork would otherwise import on demand
    return Copy(function).result(timeout_s)


def in_copy_with_progress[T](function: Callable[[Progress], T], progress: Progress) -> T | Death:
    """Call a function in a fork, and relay its progress and the interrupts of this process.

    The function gets a callback, each call of which is carried out by ``progress`` in this process.
    If this process gets a `KeyboardInterrupt`, one is raised in the function, too, which may catch
    it and return a partial result.

    Raises:
        Exception: the exception of the function, with a note of its traceback.
        KeyboardInterrupt: the function has not caught it.
    """
    parent_end, child_end = multiprocessing.Pipe()

    def relay_progress(activity: str) -> bool:
        child_end.send(activity)
        return bool(child_end.recv())

    def work() -> T | Death:
        # The parent passes an interrupt on as SIGALRM, which raises KeyboardInterrupt here. With
        # SIGINT, Ctrl-C would arrive twice: from the terminal and from the parent.
        with suppress(KeyboardInterrupt):
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            try:
                return function(relay_progress)
            finally:
                signal.signal(signal.SIGALRM, signal.SIG_IGN)
        return Death("was interrupted")

    with parent_end, child_end, ExitStack() as cleanup:
        copy = Copy(work)
        cleanup.callback(copy.kill)
        try:
            # Answer the calls of the callback until the result is there.
            while copy.pipe not in wait([copy.pipe, parent_end]):
                parent_end.send(progress(parent_end.recv()))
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
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])  # blocked in a fork server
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
    # As for kill(2), a negative number means a process group.
    platforms.kill_on_input(pipe, -os.getpgrp() if group else os.getpid())
    poll = select.poll()
    poll.register(pipe, select.POLLHUP)  # macOS reports only what is asked for
    if poll.poll(0):  # the parent had ended before the signal was set up
        os._exit(1)


def send(pipe: Connection, function: Callable[[], Iterable[Any]]) -> None:
    """Send each result that a function yields, or the exception that ends it, to `receive`.

    Each message has a result and an exception, of which at most one is not None, and the secrets
    that this process has learned, because the receiver prints the result.
    """
    # All of them: a waiting copy has learned some before the receiver got in touch with it.
    known = 0

    def send_one(result: Any, problem: Exception | None = None) -> None:
        nonlocal known
        secrets, known = KNOWN.since(known), len(KNOWN)
        pipe.send_bytes(_Pickler.dumps((result, problem, secrets)))

    with pipe:
        try:
            for result in function():
                send_one(result)
        except Exception as problem:  # noqa: BLE001 - raised again by the receiving process
            problem.add_note("in a worker:\n" + traceback.format_exc())
            # If kactors has wrapped an error of the user's code, the cause has the better lines.
            lines = users_lines(problem.__cause__) if problem.__cause__ else []
            vars(problem)[_LINES] = lines or users_lines(problem)
            send_one(None, problem)
        except SystemExit as problem:
            # The exit status alone would not tell the user which line has ended the process.
            if lines := users_lines(problem):
                why = f"called sys.exit({problem.code!r}) in {file_and_line(*lines[-1])}"
                send_one(Death(why))
            raise


def users_lines(problem: BaseException) -> list[tuple[str, int]]:
    """Return the files and lines of the user's code in a traceback, the innermost last.

    The user's code is all that does not belong to kactors, Python or an installed package. For an
    exception from a fork, the lines that it has passed there are included.
    """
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
    except EOFError, OSError:
        raise PipeClosed from None
    result, problem, secrets = _Pickler.loads(data)
    KNOWN.update(secrets)
    if problem is not None:
        raise problem
    return result


def death_of(status: int | None) -> str:
    """Describe how a process has ended; a negative status is the number of a signal."""
    if status is None or status >= 0:
        return f"ended with status {status}"
    try:
        return f"was killed by {signal.Signals(-status).name}"
    except ValueError:
        return f"was killed by signal {-status}"


def in_copies[T](
    functions: Iterable[Callable[[], T]],
    processes: int,
    on_unfinished: OnUnfinished = lambda _number, _place: None,
) -> Generator[tuple[int, T | Death]]:
    """Call several functions in forks of this process; yield each index with its result.

    Results are yielded as soon as they are available. Closing the generator kills the running
    processes, after a call of ``on_unfinished`` for each.

    Args:
        functions: the functions; each is taken from the iterable only when a process is free.
        processes: the maximum number of forks at a time.
        on_unfinished: called with the index of a function that is about to be killed, and with a
            callable that returns the line of the user's code at which it is, to locate an endless
            loop.
    """
    waiting = enumerate(functions)
    probe = StackProbe()  # lets this process ask a fork for its stack
    # The index and the process of each running function, by the pipe of its result.
    running: dict[Any, tuple[int, Copy[T]]] = {}
    try:
        while True:
            while len(running) < processes and (following := next(waiting, None)) is not None:
                number, function = following
                copy = Copy[T](partial(probe.call, function))
                running[copy.pipe] = (number, copy)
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
