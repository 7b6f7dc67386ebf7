"""Forks of a process that wait, and call a function in a fork of their own whenever asked.

A process leaves such copies at instants to which others may want to go back; it may itself be a
fork of the process that asks, or of an earlier copy. Copies connect to a `CopyServer`, and belong
to its process when the one that has left them ends.
"""

import fcntl
import os
import signal
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from shutil import rmtree
from tempfile import mkdtemp
from typing import Any, Self

import attrs

from kactors.forks.forked_process import (
    Death,
    PipeClosed,
    end_with_parent,
    in_copy,
    leave_signals_to_parent,
    receive,
    send,
)
from kactors.interpreter.preloading import preload
from kactors.system import platforms
from kactors.system.signals import uninterrupted

__all__ = ["CopyServer", "WaitingCopy", "leave_copy"]


@attrs.define(eq=False)
class WaitingCopy[T]:
    """A forked process that waits for calls.

    Attributes:
        about: the description that was passed to `leave_copy`.
        pid: the ID of its process.
    """

    about: Any
    pid: int
    _pipe: Connection

    def call(self, argument: Any) -> T | Death:
        """Call the copy's function in a fork of it, and return the result.

        Raises:
            Exception: the exception of the function, with a note of its traceback.
        """
        with suppress(OSError):  # which `receive` reports
            self._pipe.send(argument)
        try:
            result: T | Death = receive(self._pipe)
        except PipeClosed:
            return Death("had been killed while it waited")
        return result

    def end(self) -> None:
        """End the process."""
        self._pipe.close()
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        with suppress(ChildProcessError):
            os.waitpid(self.pid, 0)

    def forget(self) -> None:
        """Close a fork's own end of the pipe, which belongs to the parent."""
        self._pipe.close()


class CopyServer:
    """Accepts waiting forks of other processes; a context manager that ends them all.

    Attributes:
        address: the address to pass to `leave_copy`.
        copies: those that wait.
    """

    def __init__(self) -> None:
        self.copies: list[WaitingCopy[Any]] = []
        self._folder = Path(mkdtemp(prefix="kactors-"))
        self.address = str(self._folder / "copies")
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.bind(self.address)
        self._socket.listen(128)
        self._socket.setblocking(False)

    def __enter__(self) -> Self:
        platforms.adopt_orphans(True)
        return self

    @uninterrupted()
    def __exit__(self, *_: object) -> None:
        self.accept()
        while self.copies:
            self.copies.pop().end()
        self._socket.close()
        rmtree(self._folder, ignore_errors=True)
        platforms.adopt_orphans(False)

    @uninterrupted()
    def accept(self) -> list[WaitingCopy[Any]]:
        """Return the copies that were left since the last call, and keep them."""
        new = []
        while True:
            try:
                connected, _ = self._socket.accept()
            except BlockingIOError:
                break
            connected.setblocking(True)
            pipe = Connection(connected.detach())
            with suppress(EOFError, OSError):
                about, pid = pipe.recv()
                new.append(WaitingCopy[Any](about, pid, pipe))
        self.copies += new
        return new

    @uninterrupted()
    def end(self, copy: WaitingCopy[Any]) -> None:
        """End one copy."""
        self.copies.remove(copy)
        copy.end()

    def forget(self) -> None:
        """Close the descriptors that a fork of this process has inherited and does not need."""
        self._socket.close()
        for copy in self.copies:
            copy.forget()


@uninterrupted()
def leave_copy(address: str, about: Any, function: Callable[[Any], Any]) -> None:
    """Fork a copy of this process that waits at this instant; return at once in the original.

    Args:
        address: the address of a `CopyServer`.
        about: a description of the copy for the server; it must be picklable.
        function: is called with each argument in a fork of the copy.
    """
    preload()
    connected = socket.socket(socket.AF_UNIX)
    connected.connect(address)  # before the fork: the server finds it when the original has ended
    pipe = Connection(connected.detach())
    with platforms.forking():
        pid = os.fork()
    if pid:
        pipe.send((about, pid))
        pipe.close()
        return
    try:
        leave_signals_to_parent()
        _serve_calls(pipe, function)
    finally:
        os._exit(0)


def _serve_calls(pipe: Connection, function: Callable[[Any], Any]) -> None:
    def answer(argument: Any) -> list[Any]:
        end_with_parent(pipe.fileno())
        try:
            return [in_copy(partial(function, argument))]
        finally:
            flags = fcntl.fcntl(pipe, fcntl.F_GETFL)
            fcntl.fcntl(pipe, fcntl.F_SETFL, flags & ~os.O_ASYNC)

    with suppress(EOFError, OSError):
        while True:  # `send` closes the connection that it gets
            send(Connection(os.dup(pipe.fileno())), partial(answer, pipe.recv()))
