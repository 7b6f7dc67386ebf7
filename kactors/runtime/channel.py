"""Bounded channels between the tasks of one host, equivalent to ``trio.open_memory_channel``.

Tasks that wait to send or receive are served in order of arrival. The implementation uses only
`Waiter`, so it is the same in both worlds.
"""

import math
from abc import ABC, abstractmethod
from collections import OrderedDict, deque
from typing import Self

from kactors.interpreter import classes
from kactors.runtime.errors import (
    BrokenResourceError,
    ClosedResourceError,
    EndOfChannel,
    WouldBlock,
)
from kactors.runtime.functions import (
    cancel_shielded_checkpoint,
    checkpoint,
    checkpoint_if_cancelled,
    waiter,
)
from kactors.runtime.interface import Waiter

type Answer[T] = tuple[T] | Exception
"""The result that wakes a waiting task: a value, or an error to raise."""


@classes.frozen
class ChannelStatistics:
    """Statistics about a channel, at one moment.

    Attributes:
        current_buffer_used: the number of items in the buffer.
        max_buffer_size: the maximum number of items in the buffer; ``math.inf`` if unbounded.
        open_send_channels: the number of open sending ends, including clones.
        open_receive_channels: the number of open receiving ends, including clones.
        tasks_waiting_send: the number of tasks that wait in `SendChannel.send`.
        tasks_waiting_receive: the number of tasks that wait in `ReceiveChannel.receive`.
        peak_buffer_used: the largest number of items that were in the buffer.
    """

    current_buffer_used: int
    max_buffer_size: float
    open_send_channels: int
    open_receive_channels: int
    tasks_waiting_send: int
    tasks_waiting_receive: int
    peak_buffer_used: int


class _Channel[T]:
    """The state that both ends of a channel share."""

    __slots__ = ("capacity", "items", "peak", "receive_ends", "receivers", "send_ends", "senders")

    def __init__(self, capacity: float) -> None:
        self.capacity = capacity
        self.items: deque[T] = deque()
        self.peak = 0
        self.send_ends = 0
        self.receive_ends = 0
        # The waiting senders and receivers, longest wait first. One of the two is always empty.
        self.senders: OrderedDict[Waiter[Answer[None]], tuple[T, SendChannel[T]]] = OrderedDict()
        self.receivers: OrderedDict[Waiter[Answer[T]], ReceiveChannel[T]] = OrderedDict()

    def statistics(self) -> ChannelStatistics:
        return ChannelStatistics(
            current_buffer_used=len(self.items),
            max_buffer_size=self.capacity,
            open_send_channels=self.send_ends,
            open_receive_channels=self.receive_ends,
            tasks_waiting_send=len(self.senders),
            tasks_waiting_receive=len(self.receivers),
            peak_buffer_used=self.peak,
        )


class _End[T](ABC):
    """One end of a channel; ``with`` and ``async with`` close it."""

    __slots__ = ("_channel", "_closed")

    def __init__(self, channel: _Channel[T]) -> None:
        self._channel = channel
        self._closed = False

    def statistics(self) -> ChannelStatistics:
        """Return statistics about the channel, which are the same for all ends."""
        return self._channel.statistics()

    @abstractmethod
    def close(self) -> None:
        """Close this end, but not its clones."""

    async def aclose(self) -> None:
        """Close this end, and execute a checkpoint."""
        self.close()
        await checkpoint()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()


class SendChannel[T](_End[T]):
    """The sending end of a channel; see `open_channel`."""

    __slots__ = ()

    def __init__(self, channel: _Channel[T]) -> None:
        super().__init__(channel)
        channel.send_ends += 1

    def send_nowait(self, value: T) -> None:
        """Send ``value`` without waiting: to a waiting receiver, or into the buffer.

        Raises:
            WouldBlock: the buffer is full and no receiver waits.
            BrokenResourceError: every receiving end was closed.
            ClosedResourceError: this end was closed.
        """
        if self._closed:
            raise _closed_error("sending")
        channel = self._channel
        if not channel.receive_ends:
            raise _broken_error()
        while channel.receivers:
            receiver, _ = channel.receivers.popitem(last=False)
            if receiver.wake((value,)):
                return
        if len(channel.items) < channel.capacity:
            channel.items.append(value)
            if len(channel.items) > channel.peak:
                channel.peak = len(channel.items)
        else:
            raise WouldBlock(f"no task receives and the buffer of {channel.capacity} is full")

    async def send(self, value: T) -> None:
        """Send ``value``; wait while the buffer is full.

        If the call is cancelled, the value was not sent.

        Raises:
            BrokenResourceError: every receiving end is closed.
            ClosedResourceError: this end is closed.
        """
        await checkpoint_if_cancelled()
        try:
            self.send_nowait(value)
        except WouldBlock:
            pass  # a wait in here would show this error in the traceback of every timeout
        else:
            await cancel_shielded_checkpoint()
            return
        sleeper: Waiter[Answer[None]] = waiter()
        senders = self._channel.senders
        senders[sleeper] = (value, self)
        try:
            answer = await sleeper.wait()
        finally:
            senders.pop(sleeper, None)
        if not isinstance(answer, tuple):
            raise answer

    def clone(self) -> "SendChannel[T]":
        """Return another sending end of the same channel.

        Raises:
            ClosedResourceError: this end was closed.
        """
        if self._closed:
            raise _closed_error("sending")
        return SendChannel(self._channel)

    def close(self) -> None:
        """Close this end. After the last one, receivers get `EndOfChannel`."""
        if self._closed:
            return
        self._closed = True
        channel = self._channel
        own_senders = [sender for sender, (_, end) in channel.senders.items() if end is self]
        for sender in own_senders:
            del channel.senders[sender]
            sender.wake(_closed_error("sending"))
        channel.send_ends -= 1
        if not channel.send_ends:
            while channel.receivers:
                receiver, _ = channel.receivers.popitem(last=False)
                receiver.wake(_end_of_channel_error())


class ReceiveChannel[T](_End[T]):
    """The receiving end of a channel, and an async iterator over its items; see `open_channel`."""

    __slots__ = ()

    def __init__(self, channel: _Channel[T]) -> None:
        super().__init__(channel)
        channel.receive_ends += 1

    def receive_nowait(self) -> T:
        """Return the oldest item without waiting.

        Raises:
            WouldBlock: no item is available.
            EndOfChannel: no item is available, and every sending end was closed.
            ClosedResourceError: this end was closed.
        """
        if self._closed:
            raise _closed_error("receiving")
        channel = self._channel
        while channel.senders:
            sender, (value, _) = channel.senders.popitem(last=False)
            if sender.wake((None,)):
                channel.items.append(value)
                break
        if channel.items:
            return channel.items.popleft()
        if not channel.send_ends:
            raise _end_of_channel_error()
        raise WouldBlock("there is nothing to receive")

    async def receive(self) -> T:
        """Return the oldest item, after waiting for one if necessary.

        If the call is cancelled, no item was removed.

        Raises:
            EndOfChannel: every sending end is closed, and no item is left.
            ClosedResourceError: this end is closed.
        """
        await checkpoint_if_cancelled()
        try:
            value = self.receive_nowait()
        except WouldBlock:
            pass  # as in `SendChannel.send`
        else:
            await cancel_shielded_checkpoint()
            return value
        sleeper: Waiter[Answer[T]] = waiter()
        channel = self._channel
        channel.receivers[sleeper] = self
        try:
            answer = await sleeper.wait()
        finally:
            channel.receivers.pop(sleeper, None)
        if not isinstance(answer, tuple):
            raise answer
        return answer[0]

    def clone(self) -> "ReceiveChannel[T]":
        """Return another receiving end of the same channel; each item goes to only one of them.

        Raises:
            ClosedResourceError: this end was closed.
        """
        if self._closed:
            raise _closed_error("receiving")
        return ReceiveChannel(self._channel)

    def close(self) -> None:
        """Close this end. After the last one, buffered items are discarded and sending fails."""
        if self._closed:
            return
        self._closed = True
        channel = self._channel
        own_receivers = [receiver for receiver, end in channel.receivers.items() if end is self]
        for receiver in own_receivers:
            del channel.receivers[receiver]
            receiver.wake(_closed_error("receiving"))
        channel.receive_ends -= 1
        if not channel.receive_ends:
            while channel.senders:
                sender, _ = channel.senders.popitem(last=False)
                sender.wake(_broken_error())
            channel.items.clear()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        try:
            return await self.receive()
        except EndOfChannel:
            raise StopAsyncIteration from None


class open_channel[T](tuple[SendChannel[T], ReceiveChannel[T]]):  # noqa: N801 - called as a function
    """Open a channel and return its two ends, ``(send_channel, receive_channel)``.

    This is a class so that ``open_channel[int](5)`` can declare the type of the items.

    Args:
        capacity: the size of the buffer. With 0, every sender waits for a receiver; with
            ``math.inf``, senders never wait.

    Raises:
        ValueError: ``capacity`` is neither a non-negative integer nor ``math.inf``.
    """

    __slots__ = ()

    def __new__(  # type: ignore[misc]  # noqa: D102 - a function in disguise
        cls, capacity: float
    ) -> "tuple[SendChannel[T], ReceiveChannel[T]]":
        if capacity != math.inf and not (isinstance(capacity, int) and capacity >= 0):
            raise ValueError(f"a capacity is a whole number or math.inf, not {capacity!r}")
        channel = _Channel[T](capacity)
        return SendChannel(channel), ReceiveChannel(channel)

    def __init__(self, capacity: float) -> None: ...


def _closed_error(end: str) -> ClosedResourceError:
    """Return the error for the use of a closed end of a channel."""
    return ClosedResourceError(f"this {end} end was closed: use another clone")


def _broken_error() -> BrokenResourceError:
    return BrokenResourceError("every receiving end was closed: nothing will be received")


def _end_of_channel_error() -> EndOfChannel:
    return EndOfChannel("every sending end was closed and nothing is left")
