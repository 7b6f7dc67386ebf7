"""Equal values have one canonical form, and different values have different ones."""

import copy
import dataclasses
import os
import subprocess
import sys
from collections import OrderedDict, deque, namedtuple
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Any

import attrs
import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from kactors.replication.canonical import Canonicalizer, TooLargeError, first_difference, to_text
from kactors.wire import message


class Colour(Enum):
    """An enumeration whose members equal nothing else."""

    RED = 1
    BLUE = 2


class Level(IntEnum):
    """An enumeration whose members equal numbers."""

    LOW = 1


@dataclasses.dataclass
class Data:
    """A dataclass."""

    value: Any


@attrs.define
class Attrs:
    """An attrs class."""

    value: Any = None


@message("test.canonical.job")
class Job:
    """A message."""

    tags: frozenset[str]


def text(value: object) -> str:
    return to_text(Canonicalizer(100_000).form(value))


NUMBERS = st.integers() | st.booleans() | st.floats(allow_nan=False) | st.decimals(allow_nan=False)
ZONES = st.sampled_from([None, UTC, timezone(timedelta(hours=2))])
KEYS = st.one_of(
    NUMBERS,
    st.none(),
    st.text(),
    st.binary(),
    st.uuids(),
    st.dates(),
    st.timedeltas(),
    st.datetimes(datetime(2, 1, 1), datetime(9998, 1, 1), timezones=ZONES),
    st.sampled_from([*Colour, *Level]),
    st.builds(Job, st.frozensets(st.text())),
)
VALUES = st.recursive(
    KEYS | st.sets(KEYS),
    lambda values: st.one_of(
        st.lists(values),
        st.dictionaries(KEYS, values),
        st.builds(Data, values),
        st.builds(Attrs, values),
    ),
    max_leaves=8,
)


def disguised(value: Any, random: Any) -> Any:
    """Return an equal value with other orders, other types of numbers, and no shared parts."""
    match value:
        case list():
            return [disguised(item, random) for item in value]
        case dict():
            items = random.sample(list(value.items()), len(value))
            return {disguised(key, random): disguised(item, random) for key, item in items}
        case set():
            return frozenset(disguised(item, random) for item in reversed(list(value)))
        case Data():
            return Data(disguised(value.value, random))
        case Attrs():
            return Attrs(disguised(value.value, random))
        case datetime() if value.tzinfo:
            return value.astimezone(timezone(timedelta(hours=-5)))
        case int() | float() | Decimal():
            others = [Decimal(value), float(Decimal(value)), bool(value), -0.0]
            return random.choice([other for other in others if other == value])
    return copy.deepcopy(value)


@pytest.mark.slow
@given(VALUES, st.randoms())
def test_equal_values_have_one_form(value: Any, random: Any) -> None:
    other = disguised(value, random)
    assert other == value
    assert text([other, disguised(value, random)]) == text([value, value])


@pytest.mark.slow
@settings(max_examples=40)
@given(VALUES, VALUES)
def test_forms_differ_exactly_if_values_do(one: Any, other: Any) -> None:
    assume("set()" not in repr((one, other)))  # an empty set is like an empty dictionary
    assert (text(one) == text(other)) == (one == other)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (float("nan"), -float("nan")),
        (Decimal("NaN"), float("nan")),
        (Decimal("0.10"), Decimal("0.1000")),
        (Decimal("1e30"), 10**30),
        (1 << 20_000, 1 << 20_000),
        (deque([1, 2], maxlen=5), (1, 2)),
        (bytearray(1000), bytes(1000)),
    ],
    ids=lambda value: type(value).__name__,
)
def test_these_are_equal(one: object, other: object) -> None:
    assert text(one) == text(other)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ([1, 2], [2, 1]),
        ("1", 1),
        ("a", b"a"),
        (Decimal("0.1"), 0.1),
        (Decimal("0.1"), Decimal("0.1" + "0" * 40 + "1")),
        (Colour.RED, 1),
        (Data(1), Attrs(1)),
        ("x" * 1000 + "a", "x" * 1000 + "b"),
        (OrderedDict(a=1, b=2), OrderedDict(b=2, a=1)),
    ],
    ids=lambda value: type(value).__name__,
)
def test_these_differ(one: object, other: object) -> None:
    assert text(one) != text(other)


def test_a_pydantic_model_is_its_fields() -> None:
    pydantic = pytest.importorskip("pydantic")
    model = pydantic.create_model("Order", tags=(set[str], ...), count=(int, 0))
    assert text(model(tags={"a", "b"})) == text(model(tags={"b", "a"}, count=0))
    assert text(model(tags={"a"})) != text(model(tags={"a"}, count=1))


def test_a_class_may_gain_a_field_with_a_default() -> None:
    old = dataclasses.make_dataclass("Job", ["id"])
    notes = dataclasses.field(default_factory=list)
    new = dataclasses.make_dataclass("Job", ["id", ("priority", int, 0), ("notes", list, notes)])
    assert text(old(1)) == text(new(1)) != text(new(1, priority=2))


def test_a_named_tuple_may_gain_fields_with_defaults() -> None:
    old = namedtuple("old", "id")
    new = namedtuple("new", "id priority note", defaults=(0, ""))
    assert text(old(1)) == text(new(1))
    assert len({text(new(1)), text(new(1, priority=2)), text(new(1, note=2))}) == 3


def test_the_work_is_bounded_even_if_parts_are_shared() -> None:
    value: list[Any] = []
    for _ in range(100):
        value = [value, value]
    with pytest.raises(TooLargeError):
        text(value)


def test_the_first_difference_is_named_by_its_path() -> None:
    one, other = (Canonicalizer(100).form({"a": 1, "b": [0, Data(n)]}) for n in (5, 6))
    assert first_difference("state", one, other) == ("state['b'][1].value", "5", "6")


PROGRAM = """
import pickle
from kactors.replication.fingerprint import fingerprint, version_of

class Club:
    def __init__(self):
        self.members = {f"member {number}" for number in range(20)}
        self.dues = {name: 0 for name in self.members if name not in {"member 1", "member 2"}}
    def snapshot(self):
        return [name.upper() for name in self.members], self.dues

club = Club()
print(list(club.members))
print(fingerprint(club, club.snapshot(), 1000).hashed(), version_of(club))
"""


@pytest.mark.slow
def test_processes_with_other_hash_seeds_compute_the_same_fingerprint_and_version() -> None:
    (order, hashes), (other_order, other_hashes) = (
        subprocess.check_output(
            [sys.executable, "-c", PROGRAM], env=os.environ | {"PYTHONHASHSEED": seed}
        ).splitlines()
        for seed in "12"
    )
    assert order != other_order
    assert hashes == other_hashes
