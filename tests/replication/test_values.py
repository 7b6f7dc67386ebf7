"""Commands, results and snapshots come back as they were, or are refused."""

import dataclasses
from collections import Counter, OrderedDict, defaultdict, deque
from contextlib import suppress
from enum import IntEnum, StrEnum
from typing import Any, NamedTuple

import attrs
import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.replication.messages import Query
from kactors.replication.values import COMMAND_LIMITS, pack, pack_snapshot, unpack
from kactors.wire import EncodeError, Registry, UnknownTag, WireError, message
from kactors.wire.any_value import pack_value


class Level(IntEnum):
    """An enumeration whose members are ints."""

    LOW = 1


class Colour(StrEnum):
    """An enumeration whose members are strings."""

    RED = "red"


class Name(str):
    """A subclass of a built-in."""

    __slots__ = ()


class Pair(NamedTuple):
    """A record that can be a key."""

    left: Any
    right: Any = None


@dataclasses.dataclass
class Box:
    """A mutable record."""

    content: Any


@message("test.values.account")
class Account:
    """A message whose fields accept more than one type."""

    balance: float
    owner: str = ""


@message("test.values.ledger")
class Ledger:
    """A message with other messages in it."""

    accounts: dict[str, Account]
    limit: float | str | None
    levels: tuple[int, ...] = ()
    notes: Any = None


NAMES = st.sampled_from(["a", Colour.RED])
NUMBERS = st.sampled_from([0, 0.0, -3, 2**70, 1.5, Level.LOW])
ACCOUNTS = st.builds(Account, NUMBERS, NAMES | st.just(""))
LEDGERS = st.builds(
    Ledger, st.dictionaries(NAMES, ACCOUNTS), NUMBERS | NAMES, st.sampled_from([(), (1, Level.LOW)])
)
OTHERS = st.one_of(
    st.binary().map(bytearray), LEDGERS, st.datetimes(), st.uuids(), st.decimals(allow_nan=False)
)

KEYS = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text() | st.binary() | st.builds(Query) | NAMES,
    lambda keys: (
        st.tuples(keys, keys) | st.builds(Pair, keys, keys) | st.frozensets(keys, max_size=3)
    ),
    max_leaves=4,
)
VALUES = st.recursive(
    KEYS | OTHERS | st.floats(allow_nan=False) | st.sets(KEYS, max_size=3),
    lambda values: (
        st.lists(values, max_size=3)
        | st.lists(values, max_size=3).map(tuple)
        | st.builds(deque, st.lists(values, max_size=3), st.none() | st.integers(0, 5))
        | st.builds(Box, values)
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
    if attrs.has(type(value)):
        return type(value), typed(attrs.astuple(value, recurse=False))
    if isinstance(value, Box):
        return Box, typed(value.content)
    return type(value), value


@given(VALUES)
def test_a_value_comes_back_with_its_types_and_its_order(value: Any) -> None:
    assert typed(unpack(pack_snapshot(value), COMMAND_LIMITS)) == typed(value)


@pytest.mark.parametrize("owner", [Colour.RED, Name("red")])
def test_the_fields_of_a_command_get_their_declared_types_in_the_first_format(owner: str) -> None:
    expected = msgpack.packb(["test.values.account", 5.0, "red"])
    assert pack(Account(5, owner), COMMAND_LIMITS) == msgpack.packb(msgpack.ExtType(0, expected))


def test_equal_sets_have_equal_bytes() -> None:
    assert list({0, 8}) != list({8, 0})
    assert pack({0, 8}, COMMAND_LIMITS) == pack({8, 0}, COMMAND_LIMITS)


@pytest.mark.parametrize(
    "value",
    [
        defaultdict(list),
        Counter("a"),
        OrderedDict(),
        object(),
        range(3),
        memoryview(b""),
        Name(),
        msgpack.Timestamp(1),
    ],
    ids=type,
)
def test_what_would_come_back_as_another_type_is_refused_by_name(value: object) -> None:
    with pytest.raises(EncodeError, match=f"a {type(value).__name__} cannot be encoded"):
        pack({"state": [value]}, COMMAND_LIMITS)


@pytest.mark.parametrize(
    "value",
    [
        Account(1.0, Name("a")),
        Ledger({}, None, [1]),
        Ledger({}, None, (), [bytearray()]),
        Ledger({}, None, (), (1,)),
    ],  # type: ignore[arg-type]
)
def test_a_field_that_would_come_back_as_another_type_is_refused_by_name(value: object) -> None:
    with pytest.raises(EncodeError, match=rf"{type(value).__name__}\.(owner|levels|notes)"):
        pack_snapshot(value)


def test_data_of_the_first_format_is_read() -> None:
    stored = bytes.fromhex(
        "8293c7000201a1619593c70003010292c70004c4017893c700050301c70901400000000000000000"
        "c71f0093b3746573742e76616c7565732e6163636f756e74cb3ff8000000000000a0c7200093b374"
        "6573742e76616c7565732e6163636f756e74cb4000000000000000a162c0"
    )
    parts = [{2, 1}, frozenset({b"x"}), deque([1], 3), 2**70, Account(1.5)]
    expected = {(1, "a"): parts, Account(2.0, "b"): None}
    assert typed(unpack(stored, COMMAND_LIMITS)) == typed(expected)


NEWER = Registry()


@message("test.values.account", registry=NEWER)
class NewerAccount:
    """`Account` with two more fields, and another default."""

    balance: float
    owner: str = "nobody"
    overdraft: int = 0
    cards: list[str] = attrs.Factory(list)


@message("test.values.ledger", registry=NEWER)
class NewerLedger:
    """`Ledger` with newer accounts."""

    accounts: dict[str, NewerAccount]
    limit: float | None


def from_newer(account: NewerAccount) -> bytes:
    return pack_value([NewerLedger({"a": account}, None)], NEWER.exact(strict=True), COMMAND_LIMITS)


@pytest.mark.parametrize(
    "account", [NewerAccount(1.0, overdraft=5), NewerAccount(1.0, cards=["x"])]
)
def test_a_field_of_a_newer_version_is_refused_like_an_unknown_message(
    account: NewerAccount,
) -> None:
    with pytest.raises(UnknownTag, match="Account has a field that this program does not know"):
        unpack(from_newer(account), COMMAND_LIMITS)
    assert unpack(from_newer(account), COMMAND_LIMITS, strict=False)[0].accounts["a"].balance == 1


def test_new_fields_at_their_defaults_are_skipped_and_a_changed_default_changes_nothing() -> None:
    (ledger,) = unpack(from_newer(NewerAccount(1.0)), COMMAND_LIMITS)
    assert ledger == Ledger({"a": Account(1.0, "nobody")}, None)


def test_a_new_field_of_a_dataclass_is_refused_unless_it_has_its_default(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    newer = dataclasses.make_dataclass("Box", [("content", int), ("weight", int, 0)])
    newer.__module__ = __name__
    with monkeypatch.context() as patch:
        patch.setitem(globals(), "Box", newer)
        unused, used = (pack(newer(1, weight), COMMAND_LIMITS) for weight in (0, 2))
    assert unpack(unused, COMMAND_LIMITS) == Box(1)
    with pytest.raises(UnknownTag, match="Box has a field"):
        unpack(used, COMMAND_LIMITS)


def test_a_value_that_contains_itself_or_is_not_unicode_is_refused() -> None:
    loop: list[Any] = []
    loop.append((loop,))
    for value in (loop, "\ud800"):
        with pytest.raises(EncodeError):
            pack(value, COMMAND_LIMITS)


@given(VALUES, st.integers(0), st.binary(max_size=3))
def test_damaged_bytes_are_a_value_or_an_error(value: Any, position: int, noise: bytes) -> None:
    data = pack_snapshot(value)
    position %= len(data)
    with suppress(WireError):
        result = unpack(data[:position] + noise + data[position + 1 :], COMMAND_LIMITS)
        assert data[position : position + 1] != noise or result == value
