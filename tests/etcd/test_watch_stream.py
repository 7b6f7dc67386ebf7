"""The fragments of a watch's response."""

import pytest

from kactors.etcd.messages import Event, EventType, Header, KeyValue, WatchResponse
from kactors.etcd.mvcc.watch_stream import fragments


def response_of(sizes: list[int]) -> WatchResponse:
    """A response with events of these sizes."""
    events = tuple(
        Event(EventType.PUT, KeyValue(b"k", 2, 2, 1, b"x" * (size - 1))) for size in sizes
    )
    return WatchResponse(Header(revision=2), 7, events=events)


@pytest.mark.parametrize(
    ("sizes", "parts"),
    [([40, 40, 40], [2, 1]), ([100, 1], [1, 1]), ([300, 10], [1, 1]), ([10], [1]), ([], [0])],
)
def test_fragments_are_small_and_together_the_whole(sizes: list[int], parts: list[int]) -> None:
    """All but the last say that more is to come; one event is not cut."""
    whole = response_of(sizes)

    pieces = list(fragments(whole, 100))

    assert [len(piece.events) for piece in pieces] == parts
    assert [piece.fragment for piece in pieces] == [True] * (len(parts) - 1) + [False]
    assert sum((piece.events for piece in pieces), ()) == whole.events
    assert {piece.watch_id for piece in pieces} == {7}
