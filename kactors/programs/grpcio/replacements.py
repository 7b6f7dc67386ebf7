"""The places at which grpcio's Python layer calls its core, and what programs get there.

Outside of programs, each replacement calls the original.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from typing import Any, Final, NoReturn

import grpc
import grpc._channel
from grpc import _common, _server, _utilities, aio
from grpc._cython import cygrpc

from kactors.programs.current import current
from kactors.programs.errors import NotSimulated
from kactors.programs.grpcio import blocking
from kactors.programs.grpcio.aio_channel import AioChannel
from kactors.programs.grpcio.aio_server import AioServer, auth_context
from kactors.programs.grpcio.engine import Engine
from kactors.programs.grpcio.settings import refuse
from kactors.programs.patches.in_place import allow_changes
from kactors.programs.patches.ordering import WeakList
from kactors.programs.patches.refusals import unknown_grpcio
from kactors.programs.patches.replacing import for_all_code, for_programs, replacements_in
from kactors.programs.plain_code import NEEDS_LOOP
lazy from kactors.programs.processes.thread import ProgramThread

_CLASSES: Final = {
    "Channel": blocking.Channel,
    "Server": blocking.Server,
    "CompletionQueue": blocking.CompletionQueue,
    "AioChannel": AioChannel,
    "AioServer": AioServer,
}
_WITHOUT_EFFECT: Final = (
    *("fork_register_channel", "fork_unregister_channel", "block_if_fork_in_progress"),
    *("enter_user_request_generator", "return_from_user_request_generator"),
    *("install_context_from_request_call_event", "peer_identities", "peer_identity_key"),
)
"""Functions for forks, tracing and TLS, which return None without these."""
_SERVER_CREDENTIALS: Final = (
    *("ssl_server_credentials", "dynamic_ssl_server_credentials", "xds_server_credentials"),
    *("ssl_server_certificate_configuration", "alts_server_credentials"),
)
"""Functions that would start the real threads of the core."""

_block: Final = _utilities._ChannelReadyFuture._block
_unary_request: Final = _server._unary_request
_initialize_channel: Final = aio._channel.Channel.__init__


def _create(kind: Callable[..., Any], thread: ProgramThread, *arguments: Any) -> Any:
    if current.thread is None:
        raise NotSimulated(f"{thread.process!r} uses grpcio: {NEEDS_LOOP}")
    try:
        return kind(Engine.of(thread.process), *arguments)
    except TypeError as error:
        if error.__traceback__ and error.__traceback__.tb_next:  # the arguments have fitted
            raise
    return _refuse_unknown(kind.__name__)


def _refuse_unknown(name: str, *_: object, **__: object) -> NoReturn:
    raise unknown_grpcio(grpc, f"it uses `{name}` of its core in another way")


def _dispatching_class(original: type, kind: Callable[..., Any]) -> type:
    """Return a class, as annotations need one, whose calls create either kind of object."""
    for name in vars(original):
        if not (name.startswith("_") or hasattr(kind, name)):
            setattr(kind, name, partial(_refuse_unknown, name))
    create = for_all_code(original, partial(_create, kind))
    return type(original.__name__, (), {"__new__": lambda _, *arguments: create(*arguments)})


def _do_nothing(*_: object) -> None:
    """Replace a function that has no effect in programs."""


class _DaemonThread(threading.Thread):
    """A thread that the core does not count for its handling of forks."""

    def __init__(self, _: ProgramThread, target: Any, args: Any = ()) -> None:
        super().__init__(target=copy_context().run, args=(target, *args), daemon=True)

    def setDaemon(self, daemonic: bool) -> None:  # noqa: N802 - grpcio calls it
        """Set the flag, without the warning of the standard library."""
        self.daemon = daemonic


def _wait(
    thread: ProgramThread,
    wait_fn: Callable[..., object],
    wait_complete_fn: Callable[[], bool],
    timeout: float | None = None,
    spin_cb: object = None,
) -> bool:
    """Wait without waking ten times a second; return whether the time has run out."""
    del spin_cb
    end = thread.process.monotonic() + (math.inf if timeout is None else timeout)
    while not wait_complete_fn():
        if (left := end - thread.process.monotonic()) <= 1e-9:
            return True
        wait_fn(timeout=left if left < threading.TIMEOUT_MAX else None)
    return False


def _wait_until_ready(thread: ProgramThread, future: Any, timeout: float | None) -> None:
    """Wait for a channel; the original would spin if the clock stands exactly at its deadline."""
    with future._condition:
        if _wait(thread, future._condition.wait, future.done, timeout):
            raise grpc.FutureTimeoutError
    _block(future, None)


def _read_directly(_: ProgramThread, event: Any, state: Any, deserialize: Any) -> Any:
    """Let a handler's thread read its request, without two switches to the server's thread."""

    def read() -> Any:
        request = event.call.take_request(deserialize)
        return _unary_request(event, state, deserialize)() if request is None else request

    return read


def _initialize_in_order(_: ProgramThread, channel: Any, *arguments: Any, **options: Any) -> None:
    """Let a channel cancel its calls in the order of their start, and not of their addresses."""
    _initialize_channel(channel, *arguments, **options)
    channel._active_calls = WeakList()


def _refuse(feature: str, instead: str, thread: ProgramThread, *_: Any, **__: Any) -> None:
    refuse(thread.process, feature, instead)


def install() -> None:
    """Change the imported grpcio, so that programs get the simulated core."""
    real = partial(
        _refuse, "a gRPC channel from outside of the simulation", "open it in the program"
    )
    allow_changes(cygrpc.Channel)
    allow_changes(cygrpc.AioChannel)
    calls = ("segregated_call", "integrated_call", "call", "check_connectivity_state")
    no_tls = {
        name: partial(_refuse, f"`grpc.{name}`", "use `add_insecure_port`")
        for name in _SERVER_CREDENTIALS
    }
    tables: list[tuple[Any, dict[str, Any]]] = [
        (cygrpc.Channel, dict.fromkeys(calls, real)),
        (cygrpc.AioChannel, dict.fromkeys(calls, real)),
        (cygrpc, dict.fromkeys(_WITHOUT_EFFECT, _do_nothing)),
        (cygrpc, {"ForkManagedThread": _DaemonThread, "auth_context": lambda *_: auth_context()}),
        (aio, dict.fromkeys(("init_grpc_aio", "shutdown_grpc_aio"), _do_nothing)),
        (aio._channel.Channel, {"__init__": _initialize_in_order}),
        (_common, {"wait": _wait}),
        (_server, {"_unary_request": _read_directly}),
        (_utilities._ChannelReadyFuture, {"_block": _wait_until_ready}),
        (grpc, no_tls),
    ]
    for owner, functions in tables:
        for _, name, replacement in tuple(replacements_in(owner, functions, for_programs)):
            setattr(owner, name, replacement)
    for name, kind in _CLASSES.items():
        setattr(cygrpc, name, _dispatching_class(getattr(cygrpc, name), kind))
