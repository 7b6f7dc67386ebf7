"""Hooks on single messages, by which tests and faults inspect, hold, release and drop them."""

from collections import Counter
from collections.abc import Callable
from enum import Enum, auto

import attrs

from kactors.interpreter import classes
from kactors.transport.envelope import Envelope
lazy from kactors.transport.link import Link


class Verdict(Enum):
    """The verdict of a hook on a message."""

    PASS = auto()
    HOLD = auto()
    DROP = auto()


Hook = Callable[[Envelope], Verdict]
"""Sees a message before it is sent or delivered, and may hold or drop it."""


def ask_hooks(hooks: list[Hook], envelope: Envelope, asked: list[Hook]) -> Verdict:
    """Show a message to the hooks, even those added meanwhile, until one does not let it pass.

    Args:
        asked: collects the hooks that have seen it, so that a released message meets only the rest.
    """
    for hook in (before := hooks.copy()):
        if hook not in asked and hook in hooks:
            asked.append(hook)
            if (verdict := hook(envelope)) is not Verdict.PASS:
                return verdict
    return Verdict.PASS if hooks == before else ask_hooks(hooks, envelope, asked)


@classes.frozen(eq=False)
class HeldMessage:
    """A message that waits to be released or dropped.

    Attributes:
        number: its place in the order in which messages were held.
        since_ns: when it was held.
        reason: ``clogged``, or which hook has held it: ``sent`` or ``arrived``.
        go_on: lets the message continue where it was held.
    """

    number: int
    envelope: Envelope
    since_ns: int
    reason: str
    link: "Link"
    go_on: Callable[[], None] = attrs.field(repr=False)

    @property
    def holder(self) -> str:
        """The host at which the message waits."""
        return self.link.target if self.reason == "arrived" else self.link.source


class MessageHooks:
    """The hooks of a network, and the messages that they hold.

    Args:
        now_ns: reads the true time, which no host's drift affects.

    Attributes:
        on_send: hooks that see each message before its link does. The first that does not
            let it pass decides.
        on_deliver: hooks that see each message before its receiver does.
        on_delivered: called after a receiver was given a message.
        scopes: for hooks that concern only some links, a function of a link's two hosts that says
            whether it is one of them. The other links can keep their shortcuts.
        held_counts: the number of held messages at each host.
    """

    def __init__(self, now_ns: Callable[[], int]) -> None:
        self.on_send: list[Hook] = []
        self.on_deliver: list[Hook] = []
        self.on_delivered: list[Callable[[Envelope], None]] = []
        self.scopes: dict[object, Callable[[str, str], bool]] = {}
        self.now_ns = now_ns
        self._held: dict[int, HeldMessage] = {}
        self.held_counts: Counter[str] = Counter()
        self._numbers = 0

    def is_hooked(self, source: str, target: str) -> bool:
        """Return whether a hook may concern messages between two hosts, in either direction."""
        for hook in (*self.on_send, *self.on_deliver, *self.on_delivered):
            concerns = self.scopes.get(hook)
            if concerns is None or concerns(source, target) or concerns(target, source):
                return True
        return False

    @property
    def held(self) -> tuple[HeldMessage, ...]:
        """The held messages, the oldest first."""
        return tuple(self._held.values())

    def hold(
        self, envelope: Envelope, reason: str, link: "Link", go_on: Callable[[], None]
    ) -> HeldMessage:
        """Keep a message until it is released or dropped, or its clogged link is free."""
        self._numbers = number = self._numbers + 1
        message = HeldMessage(number, envelope, self.now_ns(), reason, link, go_on)
        self._held[number] = message
        self.held_counts[message.holder] += 1
        return message

    def release(self, message: HeldMessage) -> None:
        """Release a held message, even over a link that is still clogged.

        Does nothing if the message was already released.
        """
        if self._held.pop(message.number, None) is not None:
            self.held_counts[message.holder] -= 1
            message.go_on()

    def drop(self, message: HeldMessage) -> None:
        """Drop a held message; do nothing if it was released already."""
        if self._held.pop(message.number, None) is not None:
            self.held_counts[message.holder] -= 1
            message.link.lose("dropped")

    def release_clogged(self, link: "Link") -> None:
        """Release the messages that a link has held, in order, unless it is still clogged."""
        if self._held and not link.clogged:
            for message in self.held:
                if message.link is link and message.reason == "clogged":
                    self.release(message)
