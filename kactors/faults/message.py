"""Faults of single messages: those that match a pattern are lost, or delayed."""

from collections.abc import Collection
from functools import partial

import attrs

from kactors.faults.checks import Field, check_count, refuse
from kactors.faults.fault import Effect, Fault, FaultTarget, Overlaps, kind_of_fault
from kactors.faults.watcher import matches_envelope
from kactors.faults.when import Messages, may_cross
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict


class _Intercepted(Effect["Drop | Hold"]):
    """Drops or holds messages just before they are delivered."""

    def __init__(
        self, target: FaultTarget, fault: "Drop | Hold", owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        self._hooks = target.hooks
        self._left = fault.count if isinstance(fault, Drop) else None
        self._verdict = Verdict.DROP if isinstance(fault, Drop) else Verdict.HOLD
        self._held: list[Envelope] = []
        self._spared: frozenset[str] = frozenset()

    def begin(self) -> bool:
        """Inspect every delivery from now on."""
        self._hooks.on_deliver.append(self._inspect)
        self._hooks.scopes[self._inspect] = partial(may_cross, self._fault.messages)
        return True

    def end(self) -> None:
        """Stop, and deliver the held messages in their order."""
        self._remove_hook()
        self._release_held(self._held)
        self._held = []

    def heal(self, core: Collection[str] | None) -> None:
        """End; or, for a core of hosts, spare and deliver only the messages among these."""
        if core is None:
            self.end()
            return
        self._spared = frozenset(core)
        self._release_held([envelope for envelope in self._held if self._is_spared(envelope)])

    def _inspect(self, envelope: Envelope) -> Verdict:
        """Return the fault's verdict for a matching message, and count it."""
        if self._is_spared(envelope) or not matches_envelope(self._fault.messages, envelope):
            return Verdict.PASS
        self._felt = True
        if self._verdict is Verdict.HOLD:
            self._held.append(envelope)
        if self._left is not None:
            self._left -= 1
            if not self._left:
                self._remove_hook()
        return self._verdict

    def _is_spared(self, envelope: Envelope) -> bool:
        return envelope.source.host in self._spared and envelope.target.host in self._spared

    def _release_held(self, envelopes: list[Envelope]) -> None:
        wanted = {id(envelope) for envelope in envelopes}
        for message in self._hooks.held:
            if id(message.envelope) in wanted and message.reason == "arrived":
                self._hooks.release(message)

    def _remove_hook(self) -> None:
        if self._inspect in self._hooks.on_deliver:
            self._hooks.on_deliver.remove(self._inspect)
            del self._hooks.scopes[self._inspect]


def _check_messages(instance: object, field: Field, value: object) -> None:
    if type(value) is not Messages:
        remedy = "select the messages with Messages(tag, source, target, where)"
        raise refuse(instance, field, value, remedy)


@kind_of_fault
@attrs.frozen(repr=False)
class Drop(Fault):
    """Messages that match a pattern are lost; TCP does not repeat them.

    Attributes:
        messages: the pattern of the messages.
        count: the maximum number of lost messages. [default: no limit]
    """

    effect = _Intercepted

    messages: Messages = attrs.field(validator=_check_messages)
    count: int | None = attrs.field(
        default=None, kw_only=True, validator=attrs.validators.optional(check_count)
    )


@kind_of_fault
@attrs.frozen(repr=False)
class Hold(Fault):
    """Messages that match a pattern are delayed until the fault ends.

    Finds readers that mishandle late updates.
    """

    effect = _Intercepted

    messages: Messages = attrs.field(validator=_check_messages)
