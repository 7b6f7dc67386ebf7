"""Calls between members without sockets, for Rafts whose RPC can be replaced by a function."""

import asyncio
import io
import pickle
import sys
from concurrent.futures import Future
from functools import partial, reduce
from operator import attrgetter
from types import FunctionType
from typing import Any

from kactors.testing.raft.hosted.glue import BadGlue
from kactors.testing.raft.hosted.network import Packet
lazy from kactors.testing.raft.hosted.member import HostedProcess, Life


class _Copy(pickle.Pickler):
    """A value on its way to another member, which has its own copies of the user's classes.

    Raises:
        BadGlue: the value cannot be pickled.
    """

    def __init__(self, value: Any) -> None:
        super().__init__(file := io.BytesIO())
        self._references: list[Any] = []
        try:
            self.dump(value)
        except Exception as error:
            raise BadGlue(
                f"rpc() cannot carry {value!r}: {error}; pass only values that can be pickled"
            ) from error
        self.data = file.getvalue()

    def persistent_id(self, obj: Any) -> int | None:
        """Pass by reference what this member cannot import by its name.

        Such are protobuf's classes, and the functions that the test's own process has registered
        with `copyreg`, as tblib does for all exceptions.
        """
        if not isinstance(obj, type | FunctionType):
            return None
        owner: Any = sys.modules.get(obj.__module__)
        names = obj.__qualname__.split(".")
        if reduce(lambda outer, name: getattr(outer, name, None), names, owner) is obj:
            return None
        self._references.append(obj)
        return len(self._references) - 1

    def load(self) -> Any:
        """Return a copy of the value, or raise it if it is an exception."""
        references = self._references

        class Unpickler(pickle.Unpickler):
            def persistent_load(self, pid: Any) -> Any:
                return references[int(pid)]

        value = Unpickler(io.BytesIO(self.data)).load()
        if isinstance(value, BaseException):
            raise value
        return value


def rpc(caller: "HostedProcess", peer: Any, method: str, /, *arguments: Any, **named: Any) -> Any:
    """Call a method of another member; within an event loop, return an awaitable.

    Raises:
        TimeoutError: no result has come within an election timeout.
    """
    world, life = caller.world, caller.core
    try:
        target, request = _member_at(caller, peer), _Copy((arguments, named))
    except BadGlue as error:
        life.failed(error)  # the Raft may take any exception for a lost message
        raise
    reply: Future[_Copy] = Future()

    def serve(server: "Life") -> Any:
        try:
            function = attrgetter(method)(server.node)
        except AttributeError as error:
            raise BadGlue(f"rpc() was given the method {method!r}, but {error}") from None
        arguments, named = request.load()
        return function(*arguments, **named)

    def answer(server: "Life", result: Any) -> None:
        if isinstance(result, Exception):
            server.answered_with(result)
        try:
            copy = _Copy(result)
        except BadGlue as error:
            server.failed(error)
        else:
            target.send(caller.member, Packet(copy.data, partial(end, copy), f"{method} returns"))

    def arrive() -> None:
        server: Life | None = target.core
        if server is not None and server.node is not None:
            server.call(partial(serve, server), partial(answer, server))

    def end(copy: _Copy) -> None:
        if caller.core is life and not reply.done():
            reply.set_result(copy)

    caller.send(target.member, Packet(request.data, arrive, method))
    late = _Copy(TimeoutError(f"{target.address} has not answered {method}"))
    world.after(world.timeout_ns, caller.do, end, late)
    if (loop := asyncio._get_running_loop()) is None:
        return reply.result().load()

    async def wait() -> Any:
        return (await asyncio.wrap_future(reply)).load()

    task = loop.create_task(wait())
    # The sender of a one-way message does not await it, and the peer has reported its exception.
    task.add_done_callback(lambda _: task.cancelled() or task.exception())
    return task


def _member_at(caller: "HostedProcess", peer: Any) -> "HostedProcess":
    for member in map(caller.world.member, caller.world.processes):
        if peer in (member.member, member.address, member.address.name, str(member.address)):
            return member
    raise BadGlue(f"rpc() needs the address, the name or the number of a member, not {peer!r}")
