"""Batches for other members, and messages that are held for a moment."""

from collections.abc import Sequence
from itertools import pairwise

from hypothesis import example, given
from hypothesis import strategies as st

from kactors.raft.messages import AppendEntries, AppendEntriesReply, Entry, Heartbeat, Message
from kactors.replication.peer_batcher import (
    BATCH_BYTES_MAX,
    HOLD_SECONDS,
    REPEATED_SECONDS,
    PeerBatcher,
    batches,
)
from kactors.runtime import current_time, open_nursery, sim, sleep

NEWS = AppendEntries(3, 7, 2, (), 7)
MORE = AppendEntries(3, 7, 2, (Entry(8, 3, b"x"),), 7)
HEARTBEAT = Heartbeat(3, 7, 1)

Sent = list[tuple[int, list[Message]]]


def mail() -> tuple[PeerBatcher, Sent]:
    """Mail, and what it has sent."""
    sent: Sent = []

    def send(to: int, messages: Sequence[Message]) -> None:
        sent.append((to, list(messages)))

    return PeerBatcher(send), sent


def test_what_goes_to_one_member_goes_together() -> None:
    """In its order, and nothing leaves before it is flushed."""

    async def main() -> None:
        post, sent = mail()
        post.put([(2, HEARTBEAT), (3, HEARTBEAT), (2, MORE)])
        assert sent == []

        post.flush()
        post.flush()

        assert sent == [(2, [HEARTBEAT, MORE]), (3, [HEARTBEAT])]

    sim.run(main)


def test_news_of_the_commit_index_are_left_out_where_the_next_append_has_them() -> None:
    async def main() -> None:
        post, sent = mail()

        post.put([(2, NEWS)])
        post.flush()
        assert sent == []
        post.put([(2, MORE)])
        post.flush()

        assert sent == [(2, [MORE])]

    sim.run(main)


def test_news_leave_before_whatever_does_not_say_the_same() -> None:
    """Another kind of message, a smaller commit index, another place in the log or another term."""
    others: list[Message] = [
        HEARTBEAT,
        AppendEntries(3, 7, 2, MORE.entries, 6),
        AppendEntries(3, 6, 2, MORE.entries, 7),
        AppendEntries(4, 7, 2, MORE.entries, 7),
    ]

    async def main() -> None:
        for other in others:
            post, sent = mail()
            post.put([(2, NEWS), (2, other)])
            post.flush()
            assert sent == [(2, [NEWS, other])]

    sim.run(main)


def test_news_that_come_after_something_else_go_with_it() -> None:
    async def main() -> None:
        post, sent = mail()
        post.put([(2, HEARTBEAT), (2, NEWS)])
        post.flush()
        assert sent == [(2, [HEARTBEAT, NEWS])]

    sim.run(main)


def test_news_that_nothing_follows_leave_by_themselves() -> None:
    """After a moment, the latest of them, and to nobody twice."""
    later = AppendEntries(3, 7, 2, (), 8)

    async def main() -> float:
        post, sent = mail()
        async with open_nursery() as nursery:
            nursery.start_soon(post.run)
            post.put([(2, NEWS), (3, NEWS)])
            post.put([(2, later)])
            began = current_time()
            while not sent:
                await sleep(HOLD_SECONDS / 100)
            took = current_time() - began
            await sleep(1.0)
            assert sent == [(2, [later]), (3, [NEWS])]
            nursery.cancel_scope.cancel()
        return took

    assert HOLD_SECONDS * 0.99 < sim.run(main) < HOLD_SECONDS * 1.1


def test_each_news_are_held_for_their_own_time() -> None:
    """Those that were left out do not hurry, nor delay, what comes after them."""

    async def main() -> float:
        post, sent = mail()
        async with open_nursery() as nursery:
            nursery.start_soon(post.run)
            post.put([(2, NEWS)])
            await sleep(HOLD_SECONDS / 2)
            post.put([(2, MORE)])
            post.flush()
            post.put([(2, NEWS)])
            began = current_time()
            while len(sent) < 2:
                await sleep(HOLD_SECONDS / 100)
            took = current_time() - began
            nursery.cancel_scope.cancel()
        return took

    assert HOLD_SECONDS * 0.99 < sim.run(main) < HOLD_SECONDS * 1.1


def test_an_acknowledgement_is_not_repeated_at_once() -> None:
    """Another one is sent, also of another term only; so is one that is repeated later."""
    first = AppendEntriesReply(3, success=True, index=7)
    others = [
        AppendEntriesReply(3, success=True, index=8),
        AppendEntriesReply(4, success=True, index=8),
    ]

    async def main() -> None:
        post, sent = mail()
        for message in (first, first, *others):
            post.put([(2, message)])
            post.flush()
        post.put([(3, others[-1])])
        post.flush()
        await sleep(REPEATED_SECONDS * 1.01)
        post.put([(2, others[-1])])
        post.flush()

        expected = [(2, first), (2, others[0]), (2, others[1]), (3, others[1]), (2, others[1])]
        assert sent == [(to, [message]) for to, message in expected]

    sim.run(main)


def test_a_refusal_is_repeated() -> None:
    """The leader waits for each of them."""
    refusal = AppendEntriesReply(3, success=False, index=7)

    async def main() -> None:
        post, sent = mail()
        for _ in range(2):
            post.put([(2, refusal)])
            post.flush()
        assert sent == [(2, [refusal])] * 2

    sim.run(main)


@given(st.lists(st.sampled_from([0, 0.3, 0.6, 1.5]), min_size=1, max_size=8))
@example([1.5])
def test_batches_are_in_order_never_empty_and_too_large_only_with_one_message(shares) -> None:
    def size(batch):
        return sum(len(message.entries[0].data) for message in batch)

    payloads = (bytes(int(share * BATCH_BYTES_MAX)) for share in shares)
    messages = [
        AppendEntries(3, n, 3, (Entry(n + 1, 3, one),), 0) for n, one in enumerate(payloads)
    ]
    split = list(batches(messages))

    assert [message for batch in split for message in batch] == messages
    assert all(len(batch) == 1 or (batch and size(batch) <= BATCH_BYTES_MAX) for batch in split)
    assert all(size((*one, other[0])) > BATCH_BYTES_MAX for one, other in pairwise(split))
