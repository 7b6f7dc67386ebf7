"""Channels with the policy ``pick_first``, and the connections that they share.

Source: ``doc/connectivity-semantics-and-api.md``, ``src/core/client_channel/subchannel.cc`` and
``src/core/util/backoff.cc`` of grpc/grpc.
"""

from __future__ import annotations

import math
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from enum import IntEnum
from typing import Any, Final

from kactors.programs.grpcio.calls import ClientCall
from kactors.programs.grpcio.engine import Engine, Link, Timer
from kactors.programs.grpcio.settings import address_text, read_options, read_target, refuse
from kactors.programs.network.resolver import resolve
from kactors.transport.grpc.status import StatusCode

_MULTIPLIER: Final = 1.6
_JITTER: Final = 0.2
_BACKOFF_MS_MIN: Final = 100
_NEXT_ADDRESS_SECONDS: Final = 0.25
"""The time after which the next address of a target is tried as well."""
_IDLE_SECONDS: Final = 30 * 60
_PROXIES: Final = ("grpc_proxy", "https_proxy", "http_proxy")


class State(IntEnum):
    """The connectivity of a channel, with grpcio's numbers."""

    IDLE = 0
    CONNECTING = 1
    READY = 2
    TRANSIENT_FAILURE = 3
    SHUTDOWN = 4


class Subchannel:
    """The connection to a target, with its attempts and their back-off, while channels use it.

    Attributes:
        link: the connection, in the state ``READY``.
        problem: the reason why the latest attempt has failed.
    """

    def __init__(self, channel: Channel, key: object) -> None:
        self.state = State.IDLE
        self.link: Link | None = None
        self.problem = ""
        self.channels: dict[Channel, None] = {}
        self._engine, self._key, self._target = channel.engine, key, channel.addresses
        self._backoff, self._patience, self._backoff_max = (
            max(channel.options[f"grpc.{name}_reconnect_backoff_ms"], _BACKOFF_MS_MIN) / 1000
            for name in ("initial", "min", "max")
        )
        self._retry_at = 0.0
        self._addresses: list[Any] = []
        self._attempts: dict[Link, str] = {}
        self._timer = self._next_address = Timer()

    def _enter(self, state: State) -> None:
        self.state = state
        for channel in tuple(self.channels):
            channel.follow(self)

    def connect(self) -> None:
        """Begin an attempt to connect to the addresses of the target."""
        engine = self._engine
        backoff = min(self._backoff, self._backoff_max)
        self._backoff = backoff * _MULTIPLIER
        backoff *= engine.random.uniform(1 - _JITTER, 1 + _JITTER)
        self._retry_at = engine.process.monotonic() + backoff
        self._timer = engine.after(max(backoff, self._patience), self._give_up)
        self._enter(State.CONNECTING)
        for host, port in self._target:
            try:
                self._addresses += resolve(engine.process, host or "?", port)
            except socket.gaierror as error:
                self.problem = f"DNS resolution failed for {host}:{port}: {error.strerror}"
        self._try_next_address()

    def _try_next_address(self) -> None:
        self._next_address.action = None
        while self._addresses:
            family, *_, address = self._addresses.pop(0)
            sock, simulated = self._engine.open_socket(family)
            try:
                with suppress(BlockingIOError):
                    simulated.connect(sock, address)
            except (OSError, OverflowError) as error:
                sock.close()
                self._note_failure(address_text(address), str(error))
                continue
            link = Link(self._engine, sock, self._on_change)
            self._attempts[link] = address_text(address)
            calls = (call for channel in self.channels for call in channel.waiting)
            link.queue = next((call.queue for call in calls), None)
            if self._addresses:
                self._next_address = self._engine.after(
                    _NEXT_ADDRESS_SECONDS, self._try_next_address
                )
            return
        if not self._attempts:
            self._timer.action = None
            self._enter(State.TRANSIENT_FAILURE)
            seconds = self._retry_at - self._engine.process.monotonic()
            self._timer = self._engine.after(max(0.0, seconds), self.connect)

    def _note_failure(self, address: str, problem: str) -> None:
        self.problem = (
            f"failed to connect to all addresses; last error: UNKNOWN: {address}: "
            f"Failed to connect to remote host: {problem}"
        )

    def _give_up(self) -> None:
        self._addresses.clear()
        for link in tuple(self._attempts):
            link.close("Timeout occurred: FD Shutdown")

    def _stop_attempts(self) -> None:
        self._timer.action = self._next_address.action = None
        self._addresses.clear()
        while self._attempts:
            self._attempts.popitem()[0].drain()

    def _on_change(self, link: Link) -> None:
        if link is self.link:
            self.link = None
            self._enter(State.IDLE)
        elif link in self._attempts:
            address = self._attempts.pop(link)
            if link.http.closing:
                self._note_failure(address, link.problem or "GOAWAY received")
                self._try_next_address()
            else:
                self._stop_attempts()
                self.link = link
                self._enter(State.READY)

    def release(self, channel: Channel) -> None:
        """Remove a channel; the connection and the back-off end with the last one."""
        del self.channels[channel]
        if not self.channels:
            del self._engine.subchannels[self._key]
            self._stop_attempts()
            if self.link is not None:
                self.link.drain()
                self.link = None


class Channel:
    """The state of a channel, and its calls.

    Attributes:
        waiting: the calls that wait for a connection.
        watchers: called after each change of the state; one that returns True is removed.
    """

    def __init__(self, engine: Engine, target: bytes, options: Any, credentials: object) -> None:
        if credentials is not None:
            refuse(engine.process, "gRPC's `secure_channel`", "use `insecure_channel`")
        self.engine = engine
        self.options = read_options(engine, options)
        self.addresses = read_target(engine, target.decode())
        self.authority = self.options["grpc.default_authority"] or target.decode().split("/")[-1]
        agents = (self.options[f"grpc.{name}_user_agent"] for name in ("primary", "secondary"))
        self.agent = " ".join(filter(None, agents))
        self.state = State.IDLE
        self.waiting: dict[ClientCall, None] = {}
        self.watchers: list[Callable[[], bool]] = []
        self._calls: dict[ClientCall, None] = {}
        self._subchannel: Subchannel | None = None
        self._is_released = False
        self._unused_since = math.inf
        # As in the original, an option counts even if it has its default value.
        shared = (target.removeprefix(b"dns:///"), frozenset(map(tuple, options or ())))
        self._shared_key = None if self.options["grpc.use_local_subchannel_pool"] else shared
        if self.options.get("grpc.enable_http_proxy", True):
            for name in filter(os.environ.get, _PROXIES):
                engine.warn(name, f"gRPC with the environment variable {name}")

    def new_call(self, method: bytes, deadline: float | None, credentials: object) -> ClientCall:
        """Return a call that has not started yet."""
        if credentials is not None:
            refuse(self.engine.process, "gRPC's call credentials", "pass them as `metadata`")
        is_idle = self.engine.process.monotonic() - self._unused_since > _IDLE_SECONDS
        if is_idle and not self._calls and self.state is not State.IDLE:
            self.engine.warn_of_missing(
                "grpc-idle-channels",
                "leaves a channel unused for 30 minutes",
                "would reconnect",
                case="assumed",
            )
        self._calls[call := ClientCall(self, method, deadline)] = None
        return call

    def check_state(self, try_to_connect: bool) -> int:
        """Return the state; if that is ``IDLE``, optionally begin to connect."""
        state = self.state
        if try_to_connect and state is State.IDLE:
            key, subchannels = self._shared_key or self, self.engine.subchannels
            if key not in subchannels:
                subchannels[key] = Subchannel(self, key)
            self._subchannel = subchannel = subchannels[key]
            subchannel.channels[self] = None
            if subchannel.state is State.IDLE:
                subchannel.connect()
            else:
                self.follow(subchannel)
        return int(state)

    def add(self, call: ClientCall) -> None:
        """Give a call a connection, let it wait for one, or fail it."""
        self.waiting[call] = None
        if self._subchannel is None:
            self.check_state(try_to_connect=True)
        else:
            self._serve(call, self._subchannel)

    def remove(self, call: ClientCall) -> None:
        """Forget a call that is over."""
        self._calls.pop(call, None)
        self.waiting.pop(call, None)
        self._unused_since = self.engine.process.monotonic()
        if self._is_released and not self._calls:
            self.engine.soon(self.close)  # not while its connection is being read

    def _serve(self, call: ClientCall, subchannel: Subchannel) -> None:
        if subchannel.link is not None:
            del self.waiting[call]
            call.open(subchannel.link)
        elif self.state is State.TRANSIENT_FAILURE and not call.waits_for_ready:
            call.cancel(StatusCode.UNAVAILABLE, subchannel.problem)

    def follow(self, subchannel: Subchannel) -> None:
        """Take the state of the subchannel; a failure lasts until an attempt has succeeded."""
        if (self.state, subchannel.state) != (State.TRANSIENT_FAILURE, State.CONNECTING):
            self._enter(subchannel.state)
            for call in tuple(self.waiting):
                self._serve(call, subchannel)

    def _enter(self, state: State) -> None:
        self.state = state
        if state in {State.IDLE, State.SHUTDOWN} and self._subchannel is not None:
            self._subchannel.release(self)
            self._subchannel = None
        self.watchers = [watcher for watcher in self.watchers if not watcher()]

    def release(self) -> None:
        """Close the channel as soon as all of its calls are over."""
        self._is_released = True
        if not self._calls:
            self.close()

    def close(self, code: int = StatusCode.CANCELLED, details: str = "") -> None:
        """Cancel all calls, and release the connection."""
        if self.state is not State.SHUTDOWN and not self.engine.process.dead:
            for call in tuple(self._calls):
                call.cancel(code, details)
            self._enter(State.SHUTDOWN)
            self.engine.flush()
