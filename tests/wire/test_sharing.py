"""Equal values are kept once."""

from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.wire import encode, message
from kactors.wire.sharing import (
    _Messages,
    decode_shared,
    encode_shared,
    first_equal,
    separate,
    shared,
)


class Pair(NamedTuple):
    """A tuple with a class of its own."""

    key: bytes
    number: int


@message("test.sharing.batch", shared=True)
class Batch:
    """A message that cannot change."""

    pairs: tuple[Pair, ...]


@message("test.sharing.query")
class Query:
    """A message with a dict."""

    options: dict[str, str]


BATCH = Batch((Pair(b"body", 7),))


@pytest.fixture(autouse=True)
def _no_remembered_messages() -> None:
    """Empty the cache, in which an earlier test may have left an equal message."""
    with separate():
        pass


@given(st.binary(max_size=300))
def test_what_is_shared_is_equal(data: bytes) -> None:
    """The same bytes come back, for any size."""
    assert shared(data) == data


def test_copies_of_a_value_become_one_object() -> None:
    """Of usual sizes there is one object, of tiny and of huge ones there are many."""
    for size, alike in ((10, False), (128, True), (8192, True), (8193, False)):
        first, second = (bytes([7]) * size + bytes([0]), bytes([7]) * size + bytes([0]))
        first, second = first[:size], second[:size]
        assert (shared(first) is shared(second)) is alike


def test_equal_tuples_become_one_object() -> None:
    first, second, plain = Pair(b"a" * 9, 1), Pair(b"a" * 9, 1), (b"a" * 9, 1)

    assert first_equal(first) is first_equal(second) is first
    assert type(first_equal(plain)) is tuple


def test_what_was_seen_long_ago_is_forgotten() -> None:
    """The table is bounded: after thousands of others, a copy is an object of its own."""
    value = bytes(200)
    before = shared(value)
    for number in range(5000):
        shared(number.to_bytes(200, "big") + b"x")

    assert shared(bytes(bytearray(200))) is not before


def test_a_receiver_in_the_same_process_gets_the_message_that_was_sent() -> None:
    """The bytes are the usual ones; an equal copy of them does as well."""
    data = encode_shared(BATCH)

    assert data == encode(BATCH)
    assert decode_shared(bytes(bytearray(data))) is BATCH


def test_apart_each_receiver_gets_a_message_of_its_own() -> None:
    before = encode_shared(BATCH)
    with separate():
        for data in (before, encode_shared(BATCH)):
            assert decode_shared(data) == BATCH
            assert decode_shared(data) is not BATCH


def test_a_message_that_can_change_is_not_shared() -> None:
    """A request has a dict."""
    request = Query({"limit": "1"})
    received = decode_shared(encode_shared(request))
    assert received == request
    assert received is not request


def test_what_is_remembered_is_bounded() -> None:
    """The oldest messages are forgotten, and decoded then."""
    first = encode_shared(BATCH)
    for revision in range(3000):
        encode_shared(Batch((Pair(b"", revision),)))

    assert len(_Messages.young) + len(_Messages.old) <= 2048
    assert decode_shared(first) == BATCH
    assert decode_shared(first) is not BATCH
