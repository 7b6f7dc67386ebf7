"""Answers that are encoded by hand."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.etcd.grpc.kv import (
    encode_delete_range,
    encode_put,
    encode_range,
    of_delete_range,
    of_put,
    of_range,
)
from kactors.etcd.grpc.messages import MESSAGES
from kactors.etcd.messages.kv import (
    DeleteRangeResponse,
    Header,
    KeyValue,
    PutResponse,
    RangeResponse,
)

numbers = st.integers(0, 2**63 - 1)
headers = st.builds(Header, numbers, numbers, numbers, numbers)


@given(headers, st.one_of(st.none(), st.just(KeyValue(b"a", 1, 2, 3, b"b"))))
def test_the_answer_to_a_put_reads_as_protobuf_would_write_it(
    header: Header, before: KeyValue | None
) -> None:
    """The bytes are equal for any numbers; all of them together have fewer than 128 bytes."""
    answer = PutResponse(header, before)
    assert MESSAGES["PutResponse"].FromString(encode_put(answer)) == of_put(answer)


@pytest.mark.slow
@given(headers, st.lists(st.sampled_from([0, 1000, 300_000, 1_100_000]), max_size=12))
def test_the_pieces_of_an_answer_read_as_one_message(header: Header, sizes: list[int]) -> None:
    """In the order of the keys; only a single large value makes a piece long."""
    kvs = tuple(KeyValue(b"%d" % place, 1, 2, 3, bytes(size)) for place, size in enumerate(sizes))
    deleted = DeleteRangeResponse(header, len(kvs), kvs)
    found = RangeResponse(header, kvs, more=True, count=99)
    for name, encoded, whole in (
        ("DeleteRangeResponse", encode_delete_range(deleted), of_delete_range(deleted)),
        ("RangeResponse", encode_range(found), of_range(found)),
    ):
        pieces = [encoded] if isinstance(encoded, bytes) else list(encoded)
        assert MESSAGES[name].FromString(b"".join(pieces)) == whole
        assert max(map(len, pieces)) <= max([1 << 20, *sizes]) + 200
