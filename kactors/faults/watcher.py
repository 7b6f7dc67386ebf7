"""Waits for triggers: counts what happens and calls back at the occurrence asked for.

It receives events of the world only while a trigger is pending, so that otherwise messages have no
overhead.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from functools import partial
from typing import Any

import msgpack

from kactors import wire
from kactors.faults.fault import FaultTarget
from kactors.faults.when import (
    ActorDied,
    ActorStarted,
    Delivered,
    Messages,
    Point,
    ProbeHit,
    Sent,
    Trigger,
    has_fields,
    matches,
    matches_address,
    may_cross,
)
from kactors.transport.envelope import Address, Envelope
from kactors.transport.hooks import Verdict
lazy from kactors.faults.points import Operation, Points
lazy from kactors.programs.current import current


class AwaitedTrigger:
    """One trigger that is waited for.

    Attributes:
        trigger: the event to wait for.
        left: the number of remaining occurrences.
        fire: called when it has.
    """

    __slots__ = ("fire", "left", "trigger")

    def __init__(self, trigger: Trigger, occurrence: int, fire: Callable[[], None]) -> None:
        self.trigger = trigger
        self.left = occurrence
        self.fire = fire


class _Source:
    """One source of events, and the triggers that wait for events from it."""

    def __init__(self, hooks: list[Any], handler: Callable[..., Any]) -> None:
        self._hooks = hooks
        self._handler = handler
        self.watches: list[AwaitedTrigger] = []

    def add(self, watch: AwaitedTrigger, *, first: bool) -> None:
        if not self.watches:
            self._hooks.append(self._handler)
        self.watches.insert(0 if first else len(self.watches), watch)

    def remove(self, watch: AwaitedTrigger) -> None:
        if watch in self.watches:
            self.watches.remove(watch)
            if not self.watches:
                self._hooks.remove(self._handler)

    def concerns(self, source: str, target: str) -> bool:
        """Return whether an awaited message may go from one host to another."""
        patterns: list[Any] = [watch.trigger for watch in self.watches]
        return any(may_cross(pattern, source, target) for pattern in patterns)

    def hit(
        self,
        matches_trigger: Callable[[Any], bool],
        call: Callable[[Callable[[], None]], None] = operator.call,
    ) -> None:
        """Count one event for all whose trigger it matches; fire those that have waited enough."""
        for watch in tuple(self.watches):
            if matches_trigger(watch.trigger):
                watch.left -= 1
                if not watch.left:
                    self.remove(watch)
                    call(watch.fire)


class TriggerWatcher:
    """Waits for triggers in one world."""

    def __init__(self, target: FaultTarget) -> None:
        self._target = target
        hooks = target.hooks
        self._sent = _Source(hooks.on_send, self._on_send)
        self._before = _Source(hooks.on_deliver, self._on_deliver)
        self._after = _Source(hooks.on_delivered, self._on_delivered)
        hooks.scopes[self._on_send] = self._sent.concerns
        hooks.scopes[self._on_deliver] = self._before.concerns
        hooks.scopes[self._on_delivered] = self._after.concerns
        self._probes = _Source([], self._on_probe)
        self._started = _Source(target.on_actor_started, self._on_started)
        self._died = _Source(target.on_actor_died, self._on_died)
        self._operations: _Source | None = None

    def watch(
        self, trigger: Trigger, occurrence: int, fire: Callable[[], None], *, first: bool = False
    ) -> AwaitedTrigger:
        """Call ``fire`` at the n-th ``trigger`` from now on; if ``first``, before all others."""
        watch = AwaitedTrigger(trigger, occurrence, fire)
        self._source_of(trigger).add(watch, first=first)
        return watch

    def forget(self, watch: AwaitedTrigger) -> None:
        """Stop waiting for a trigger; no effect if it has fired."""
        self._source_of(watch.trigger).remove(watch)

    def hold_program_at(self, trigger: Trigger) -> bool:
        """Let a program wait at the probe that it has just hit; return whether there is one.

        A thread cannot be killed from within, and would go on with its next writes.
        """
        if not isinstance(trigger, ProbeHit) or (probes := self._target.probes) is None:
            return False
        if (thread := current.thread) and not (thread.ended or thread.process.dead):
            probes.after_hit = thread.hold_process
        return thread is not None

    def _source_of(self, trigger: Trigger) -> _Source:
        match trigger:
            case Sent():
                return self._sent
            case Delivered(before=True):
                return self._before
            case Delivered():
                return self._after
            case ActorStarted():
                return self._started
            case ActorDied():
                return self._died
            case ProbeHit():
                return self._probe_source()
            case Point():
                points = self._target.points()
                handler = partial(self._on_operation, points)
                self._operations = self._operations or _Source(points.listeners, handler)
                return self._operations

    def _probe_source(self) -> _Source:
        # The probes of a run may be switched on after this watcher was made.
        probes = self._target.probes
        if probes is not None and not self._probes.watches:
            self._probes = _Source(probes.on_hit, self._on_probe)
        return self._probes

    def _on_send(self, envelope: Envelope) -> Verdict:
        self._sent.hit(lambda trigger: matches_envelope(trigger, envelope))
        return Verdict.PASS

    def _on_deliver(self, envelope: Envelope) -> Verdict:
        self._before.hit(lambda trigger: matches_envelope(trigger, envelope))
        return Verdict.PASS

    def _on_delivered(self, envelope: Envelope) -> None:
        self._after.hit(lambda trigger: matches_envelope(trigger, envelope))

    def _on_operation(self, points: Points, operation: Operation) -> None:
        assert self._operations is not None, "it has added this listener"
        self._operations.hit(
            lambda point: (
                point.operation == operation.kind
                and matches(point.host, operation.host)
                and matches(point.peer, operation.peer)
            ),
            points.due.append,
        )

    def _on_probe(self, name: str) -> None:
        self._probes.hit(lambda trigger: matches(trigger.name, name))

    def _on_started(self, address: Address) -> None:
        self._started.hit(lambda trigger: matches_address(trigger.address, *address))

    def _on_died(self, address: Address) -> None:
        self._died.hit(lambda trigger: matches_address(trigger.address, *address))


def matches_envelope(messages: Messages, envelope: Envelope) -> bool:
    """Return whether an envelope matches a pattern, whose fields are compared last."""
    return (
        matches_address(messages.source, *envelope.source)
        and matches_address(messages.target, *envelope.target)
        and (messages.tag == "*" or matches(messages.tag, tag_of(envelope.payload)))
        and (not messages.where or has_fields(decode_or_none(envelope.payload), messages.where))
    )


def tag_of(payload: bytes) -> str:
    """Return the tag of an encoded message; empty if it is none."""
    unpacker = msgpack.Unpacker()
    unpacker.feed(payload)
    try:
        tag = unpacker.unpack() if unpacker.read_array_header() else ""
    except ValueError, msgpack.UnpackException:
        return ""
    return tag if isinstance(tag, str) else ""


def decode_or_none(payload: bytes) -> object:
    """Return an encoded message; None if it is none, such as a segment of a connection."""
    try:
        return wire.decode(payload)
    except wire.WireError:
        return None
