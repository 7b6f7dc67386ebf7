"""Queries for names are answered, whatever they contain."""

from hypothesis import example, given
from hypothesis import strategies as st

from kactors.programs.network.name_server import answer_to

QUERY = bytes.fromhex("abcd 0100 0001 0000 0000 0000 01 61 00 0001 0001")


def addresses_of(name: str) -> list[str]:
    return ["10.0.0.1", "10.0.0.2", "fd00::1"] if name == "a" else []


def test_a_name_has_its_addresses() -> None:
    """Of the family that was asked for; one that means nothing does not exist."""
    answer = answer_to(QUERY, addresses_of)

    assert answer[:4] == bytes.fromhex("abcd 8580")
    assert answer[6:8] == b"\0\2"
    assert answer.endswith(bytes([10, 0, 0, 2]))
    assert answer_to(QUERY.replace(b"a", b"b"), addresses_of)[3] & 15 == 3


@given(st.binary(max_size=64) | st.binary(max_size=40).map(lambda rest: QUERY[:12] + rest))
@example(QUERY[:-1])
def test_any_bytes_are_answered_or_dropped(query: bytes) -> None:
    answer = answer_to(query, addresses_of)

    assert not answer or answer[:2] == query[:2]
