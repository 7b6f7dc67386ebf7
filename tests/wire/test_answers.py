"""The short ways for plain answers give the same bytes and errors as msgpack itself."""

import attrs
import pytest
from msgpack import packb

from kactors.actors import Request
from kactors.actors.request import check_plain_answer
from kactors.wire import DEFAULT_LIMITS, EncodeError, FrameTooLarge, Limits, Malformed, Registry
from kactors.wire.answers import decode_plain_answer, encode_answer


def test_plain_answers_of_every_size_keep_their_format():
    texts = [one * size for one in (b"x", "x") for size in (*range(260), 4096, 4097, 70_000)]
    for value in [None, True, 0.5, 0, -(2**63), 2**63 - 1, 2**64 - 1, [1], {"a": 1}, *texts]:
        data = encode_answer(value, DEFAULT_LIMITS)

        assert data == packb(["kactors.value", packb(value)])
        assert repr(decode_plain_answer(data, DEFAULT_LIMITS)) == repr(value)


def test_a_short_answer_is_refused_if_it_is_cut_extended_or_over_the_limit():
    data = encode_answer(1000, DEFAULT_LIMITS)

    for damaged in (data[:-1], data[:-3], data + b"\0"):
        with pytest.raises(Malformed):
            decode_plain_answer(damaged, DEFAULT_LIMITS)
    with pytest.raises(FrameTooLarge):
        decode_plain_answer(data, Limits(size_bytes=len(data) - 1))


@pytest.mark.parametrize("tag", ["t", "t" * 31, "t" * 32, "t" * 64])
@pytest.mark.parametrize("fields", [0, 14, 15])
def test_the_declared_answer_is_found_behind_any_tag_and_number_of_fields(monkeypatch, tag, fields):
    @attrs.frozen
    class Count(Request[int]):
        pass

    registry = Registry()
    registry.add(Count, tag)
    monkeypatch.setattr("kactors.actors.request.REGISTRY", registry)

    with pytest.raises(EncodeError, match="Count is answered by int"):
        check_plain_answer(packb([tag, *range(fields)]), "text")
