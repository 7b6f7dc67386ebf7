"""Commands, results and snapshots come back as they were, or are refused."""

from collections import Counter, defaultdict, deque
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.replication.messages import Query
from kactors.replication.values import COMMAND_LIMITS, pack, unpack
from kactors.wire import EncodeError, WireError

KEYS = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text() | st.binary() | st.builds(Query),
    lambda keys: st.tuples(keys, keys) | st.frozensets(keys, max_size=3),
    max_leaves=4,
)
VALUES = st.recursive(
    KEYS | st.floats(allow_nan=False) | st.sets(KEYS, max_size=3),
    lambda values: (
        st.lists(values, max_size=3)
        | st.lists(values, max_size=3).map(tuple)
        | st.builds(deque, st.lists(values, max_size=3), st.none() | st.integers(0, 5))
        | st.dictionaries(KEYS, values, max_size=3)
    ),
    max_leaves=8,
)


def typed(value: Any) -> Any:
    """Return a form of a value in which types, the order of keys and the bound of a deque count."""
    if isinstance(value, dict):
        return dict, [(typed(key), typed(item)) for key, item in value.items()]
    if isinstance(value, list | tuple | deque):
        return type(value), getattr(value, "maxlen", None), [typed(item) for item in value]
    return type(value), value


@given(VALUES)
def test_a_value_comes_back_with_its_types_and_its_order(value: Any) -> None:
    assert typed(unpack(pack(value, COMMAND_LIMITS), COMMAND_LIMITS)) == typed(value)


def test_equal_sets_have_equal_bytes() -> None:
    assert list({0, 8}) != list({8, 0})
    assert pack({0, 8}, COMMAND_LIMITS) == pack({8, 0}, COMMAND_LIMITS)


@pytest.mark.parametrize("value", [defaultdict(list), Counter("a"), object(), range(3)], ids=type)
def test_what_would_come_back_as_another_type_is_refused_by_name(value: object) -> None:
    with pytest.raises(EncodeError, match=f"a {type(value).__name__} cannot be replicated"):
        pack({"state": [value]}, COMMAND_LIMITS)


def test_a_value_that_contains_itself_or_is_not_unicode_is_refused() -> None:
    loop: list[Any] = []
    loop.append((loop,))
    for value in (loop, "\ud800"):
        with pytest.raises(EncodeError):
            pack(value, COMMAND_LIMITS)


@given(VALUES, st.integers(0), st.binary(max_size=3))
def test_damaged_bytes_are_a_value_or_an_error(value: Any, position: int, noise: bytes) -> None:
    data = pack(value, COMMAND_LIMITS)
    position %= len(data)
    with suppress(WireError):
        result = unpack(data[:position] + noise + data[position + 1 :], COMMAND_LIMITS)
        assert data[position : position + 1] != noise or result == value
