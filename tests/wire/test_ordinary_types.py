"""Fields and plain answers of everyday types arrive equal and with their types, or are refused."""

from __future__ import annotations

import dataclasses
import datetime as dt
import enum
import subprocess
import sys
from contextlib import suppress
from decimal import Decimal
from functools import cached_property
from typing import Annotated, Any, Generic, NamedTuple, NotRequired, TypedDict, TypeVar
from uuid import UUID  # noqa: TID251 - the class
from zoneinfo import ZoneInfo

import attrs
import msgpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.replication.values import COMMAND_LIMITS, pack, unpack
from kactors.wire import (
    DEFAULT_LIMITS,
    EncodeError,
    Malformed,
    Registry,
    TooDeep,
    UnknownClass,
    UnknownTag,
    UnsupportedField,
    WireError,
    decode,
    encode,
    message,
)
from kactors.wire.answers import encode_answer
from kactors.wire.extensions import RECORD
from kactors.wire.sharing import decode_shared, encode_shared

pydantic = pytest.importorskip("pydantic")
T = TypeVar("T")


class Access(enum.IntFlag):
    """Combines."""

    READ = 1
    WRITE = 2


class Planet(enum.Enum):
    """Has values that msgpack could not hold."""

    EARTH = (5.97e24, 6.37e6)
    MARS = (6.42e23, 3.39e6)


@dataclasses.dataclass
class Price:
    """Changes a field when it is made."""

    cents: int
    tags: set[str] = dataclasses.field(default_factory=set)
    twice: int = dataclasses.field(init=False)

    def __post_init__(self) -> None:
        self.cents += 1
        self.twice = 2 * self.cents

    @cached_property
    def text(self) -> str:
        """The price for people."""
        return f"{self.cents} cents"


@attrs.frozen(cache_hash=True)
class Key:
    """Has a private field, whose converter changes it."""

    _number: int = attrs.field(converter=lambda number: number + 1)


@dataclasses.dataclass(frozen=True, slots=True)
class Box(Generic[T]):
    """Generic and recursive."""

    content: T
    inner: Box[T] | None = None


@dataclasses.dataclass(frozen=True)
class Calendar(Box[list[T]]):
    """Gives its base another meaning of the same variable."""

    today: T | None = None


class Span(NamedTuple):
    """Holds an extension type."""

    length: dt.timedelta


class Options(TypedDict):
    """Has an optional key."""

    price: Decimal
    note: NotRequired[str]
    code: Annotated[NotRequired[str], "of a voucher"]


class Order(pydantic.BaseModel):
    """Has an alias, a constraint, a mutable default and a validator that changes a field."""

    amount: int = pydantic.Field(alias="Amount")
    lines: list[Annotated[int, pydantic.Field(ge=0)]] = []  # noqa: RUF012 - pydantic copies it
    at: dt.datetime | None = None
    _seen: int = 0

    @pydantic.field_validator("amount")
    @classmethod
    def _doubled(cls, amount: int) -> int:
        return 2 * amount


@message("test.ordinary.all")
class Everything:
    """Each kind of field, alone, in unions and in containers."""

    scalar: dt.datetime | dt.date | dt.time | UUID | Decimal | bytearray | Access | int | str | None
    record: Price | Key | Order | Options | list[Key] | None
    by_key: dict[Key | UUID | Planet, Span]
    keys: frozenset[Key]
    box: Box[float] | Calendar[dt.date] | Everything


ZONES = st.sampled_from(
    [None, dt.UTC, ZoneInfo("Europe/Berlin"), dt.timezone(dt.timedelta(seconds=-90), "odd")]
)
NUMBERS = st.integers(0, 9)
KEYS = st.builds(Key, NUMBERS)
SCALARS = st.one_of(
    st.datetimes(timezones=ZONES),
    st.times(timezones=ZONES),
    st.dates(),
    st.uuids(),
    st.decimals(),
    st.binary().map(bytearray),
    NUMBERS.map(Access),
    NUMBERS,
)
RECORDS = st.one_of(
    KEYS,
    st.lists(KEYS, max_size=2),
    st.builds(Price, NUMBERS, st.sets(st.text(), max_size=1)),
    st.fixed_dictionaries({"price": st.decimals()}, optional={"note": st.text()}),
    st.fixed_dictionaries({"Amount": NUMBERS}, optional={"lines": st.lists(NUMBERS)}).map(
        Order.model_validate
    ),
)
EVERYTHING = st.builds(
    Everything,
    SCALARS,
    RECORDS,
    st.dictionaries(
        KEYS | st.uuids() | st.sampled_from(Planet), st.timedeltas().map(Span), max_size=2
    ),
    st.frozensets(KEYS, max_size=1),
    st.floats().map(lambda x: Box(x, Box(x))) | st.dates().map(lambda x: Calendar([x], None, x)),
)
WAYS = {
    "answer": (
        lambda value: encode_answer(value, DEFAULT_LIMITS),
        lambda data: decode_shared(data, DEFAULT_LIMITS),
    ),
    "replicated": (
        lambda value: pack(value, COMMAND_LIMITS),
        lambda data: unpack(data, COMMAND_LIMITS),
    ),
}


def holding(**fields: Any) -> Everything:
    return dataclasses.replace(Everything(None, None, {}, frozenset(), Box(0.0)), **fields)


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
@settings(max_examples=40)
@given(EVERYTHING)
def test_values_arrive_as_they_were_in_a_message_and_on_their_own(
    way: str, sent: Everything
) -> None:
    """The text of a value shows its types, zones, folds and the digits of decimals."""
    write, read = WAYS[way]
    for value in (sent, holding(box=sent), attrs.astuple(sent, recurse=False)):
        assert repr(read(write(value))) == repr(value)


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
@settings(max_examples=10)
@given(EVERYTHING, st.integers(0, 255))
def test_damaged_bytes_are_a_value_or_an_error(way: str, sent: Everything, noise: int) -> None:
    write, read = WAYS[way]
    for data in (write(sent), write(attrs.astuple(sent, recurse=False))):
        for position, byte in enumerate(data):
            for other in (noise, byte ^ 1):
                with suppress(WireError):
                    read(data[:position] + bytes([other]) + data[position + 1 :])


def test_a_model_that_was_parsed_from_json_arrives_equal_and_knows_what_was_set() -> None:
    order = Order.model_validate_json('{"Amount": 1, "at": "2024-05-01T10:00:00+02:00"}')
    arrived = decode(encode(holding(record=order)), Everything).record
    assert arrived == order
    assert arrived.model_fields_set == {"amount", "at"}


class Summer(dt.tzinfo):
    """A zone without a name that a reader would know."""

    def utcoffset(self, when: dt.datetime | None) -> dt.timedelta | None:
        return when and dt.timedelta(hours=when.month // 6)

    dst = tzname = None  # type: ignore[assignment]


def changed(value: T, name: str) -> T:
    setattr(value, name, 1)
    return value


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"record": changed(Price(1), "note")}, "attribute note, which is not a field"),
        ({"record": changed(Order(Amount=1), "_seen")}, "attribute _seen, which is not a field"),
        (
            {"record": type("Bargain", (Price,), {})(1)},
            r"Everything\.record must be .* found Bargain",
        ),
        ({"record": {"note": ""}}, "'price' of a Options is missing"),
        ({"record": {"price": Decimal(1), "tip": 1}}, "'tip' of a Options is not declared"),
        ({"box": Box("text")}, r"Box\.content must be float"),
        ({"box": Calendar([dt.datetime.min])}, "must be date, found datetime"),
        ({"scalar": dt.datetime(2024, 1, 1, tzinfo=Summer())}, "use ZoneInfo"),
    ],
)
def test_what_would_arrive_changed_is_refused(fields: dict[str, Any], problem: str) -> None:
    with pytest.raises(EncodeError, match=problem):
        encode(holding(**fields))


@dataclasses.dataclass(frozen=True, slots=True)
class Pending:
    """Has no fields, like the base of a family of messages."""


def test_a_dataclass_without_fields_is_a_record_and_may_be_the_base_of_messages() -> None:
    @message("test.ordinary.waiting")
    class Waiting(Pending): ...

    @message("test.ordinary.states")
    class States:
        states: list[Pending | Key | None]

    sent = States([Pending(), Waiting(), Key(1), None])
    assert decode(encode(sent)) == sent


def test_a_cached_property_is_no_obstacle() -> None:
    price = Price(1)
    assert price.text == decode(encode(holding(record=price)), Everything).record.text


def test_records_count_towards_the_depth() -> None:
    box = Box(0.0)
    for _ in range(DEFAULT_LIMITS.depth // 2):
        box = Box(0.0, box)
    with pytest.raises(TooDeep):
        encode(holding(box=box))


def version(*fields: Any) -> tuple[Registry, Any, Any]:
    """Return a program's registry, with a message that holds a dataclass with these fields."""
    registry, record = Registry(), dataclasses.make_dataclass("Job", fields)
    holder = type("Holder", (), {"__annotations__": {"job": record}})
    return registry, message("test.holder", registry=registry)(holder), record


def test_the_fields_of_a_record_may_be_reordered_and_added_with_defaults() -> None:
    old, old_holder, old_job = version(("a", int), ("b", str))
    new, new_holder, new_job = version(("b", str), ("a", int), ("c", int, 7))
    assert new.decode(old.encode(old_holder(old_job(1, "x")))) == new_holder(new_job("x", 1, 7))
    assert old.decode(new.encode(new_holder(new_job("x", 1, 2)))) == old_holder(old_job(1, "x"))
    with pytest.raises(Malformed, match=r"Job\.c is missing"):
        version(("c", int))[0].decode(old.encode(old_holder(old_job(1, "x"))))


def test_a_record_with_a_field_without_a_wire_form_is_refused_with_its_message() -> None:
    with pytest.raises(UnsupportedField, match=r"Job\.work is annotated complex"):
        version(("work", complex))


def test_a_class_that_a_reader_could_not_find_is_refused_unless_a_request_names_it() -> None:
    @dataclasses.dataclass
    class Local:
        number: int

    with pytest.raises(EncodeError, match="at the top level of a module"):
        pack(Local(1), COMMAND_LIMITS)

    class Asks(Generic[T]):
        __slots__ = ()

    @message("test.ordinary.asks", registry=Registry())
    class _List(Asks[list[Local]]): ...

    data = pack(Local(1), COMMAND_LIMITS)
    assert unpack(data.replace(b"tests.wire", b"other.name"), COMMAND_LIMITS) == Local(1)


@dataclasses.dataclass
class Unlink:
    """Acts on its field when it is collected."""

    path: str

    def __del__(self) -> None:
        pass


@message("test.ordinary.parcel")
class Parcel:
    """Was a dataclass in an earlier version."""

    grams: int


def as_record(name: str, **fields: object) -> bytes:
    return msgpack.packb([msgpack.ExtType(RECORD, f"{__name__}:{name}".encode()), fields, [], []])


def test_a_message_that_arrives_as_a_record_has_its_fields_checked() -> None:
    assert unpack(as_record("Parcel", grams=1), COMMAND_LIMITS) == Parcel(1)
    with pytest.raises(Malformed, match=r"Parcel\.grams must be int"):
        unpack(as_record("Parcel", grams="many"), COMMAND_LIMITS)


def test_a_class_with_a_finalizer_is_neither_sent_nor_built() -> None:
    with pytest.raises(EncodeError, match="without __del__"):
        pack(Unlink("a"), COMMAND_LIMITS)
    with pytest.raises(UnknownClass):
        unpack(as_record("Unlink", path="a"), COMMAND_LIMITS)


@pytest.mark.parametrize("name", [b"Nobody", b"Summer"])
def test_only_records_and_enumerations_are_made_from_a_name(name: bytes) -> None:
    with pytest.raises(UnknownClass, match=name.decode()):
        unpack(pack(Planet.MARS, COMMAND_LIMITS).replace(b"Planet", name), COMMAND_LIMITS)


def test_a_plain_answer_is_not_taken_for_a_message() -> None:
    with pytest.raises(UnknownTag):
        decode_shared(encode_answer(3, DEFAULT_LIMITS))


@message("test.ordinary.shared", shared=True)
class Shared:
    """Asks to be shared, but holds a mutable record within another message."""

    content: Everything


def test_a_message_that_holds_a_record_is_not_shared() -> None:
    price = Price(1)
    arrived: Any = decode_shared(encode_shared(Shared(holding(record=price))))
    assert arrived.content.record == price
    assert arrived.content.record is not price


def test_pydantic_is_not_imported() -> None:
    program = "import sys, kactors.wire.sharing; sys.exit('pydantic' in sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)


def stored(value: T) -> T:
    return unpack(pack(value, COMMAND_LIMITS), COMMAND_LIMITS)


class Fruit(enum.StrEnum):
    """Makes members for unknown values."""

    APPLE = "apple"

    @classmethod
    def _missing_(cls, value: Any) -> Fruit:
        member = str.__new__(cls, value)
        member._name_ = member._value_ = value
        return member


class Stock(NamedTuple):
    """Is stored as the state of an entity is."""

    counts: dict[str, int]
    best: Fruit = Fruit.APPLE


def test_a_stored_state_may_have_a_member_as_a_key_that_is_declared_as_str() -> None:
    strict, stock = Registry().exact(strict=True), Stock({Fruit.APPLE: 1})
    assert repr(strict.decode_record(strict.encode_record(stock), Stock)) == repr(stock)


@pytest.mark.parametrize("write", [stored, Registry().encode_record], ids=["value", "field"])
def test_a_member_that_no_reader_would_know_is_refused(write: Any) -> None:
    with pytest.raises(EncodeError, match="pear"):
        write(Stock({}, Fruit("pear")))


class Diary(pydantic.BaseModel):
    """Checks and changes a field when it is made, and has fields with awkward names."""

    lines: list[str]
    cls: str = ""
    keys: list[Price] = []  # noqa: RUF012 - pydantic copies it

    def model_post_init(self, _: object) -> None:
        if not self.lines:
            raise ValueError("there is no title")
        self.lines.append("opened")


class IndexedDiary(Diary):
    """Has a private attribute that refers to the parts of a field."""

    _by_cents: dict[int, Price]

    def model_post_init(self, context: object) -> None:
        super().model_post_init(context)
        self._by_cents = {price.cents: price for price in self.keys}


@pytest.mark.parametrize("model", [Diary, IndexedDiary])
def test_model_post_init_changes_neither_the_original_nor_the_copy(model: type[Diary]) -> None:
    diary = model(lines=["title"])
    assert stored(diary) == diary
    assert diary.lines == ["title", "opened"]


def test_model_post_init_cannot_reject_what_was_stored() -> None:
    diary = Diary(lines=["title"])
    diary.lines.clear()
    assert stored(diary) == diary


def test_private_attributes_refer_to_the_fields_of_their_own_model() -> None:
    diary = stored(IndexedDiary(lines=["title"], keys=[Price(1)]))
    assert diary._by_cents[2] is diary.keys[0]


@pydantic.dataclasses.dataclass
class Basket:
    """Has its default in a field of pydantic."""

    items: list[str] = pydantic.Field(default_factory=list)


@attrs.frozen(slots=False, cache_hash=True)
class Fee:
    """Converts its default, and has its hash among its attributes."""

    amount: Decimal = attrs.field(default="1.5", converter=Decimal)


@pytest.mark.parametrize("cls", [Basket, Fee])
def test_a_missing_field_gets_the_value_that_the_constructor_would_give(cls: type) -> None:
    assert unpack(as_record(cls.__name__), COMMAND_LIMITS) == cls()


def test_a_cached_hash_is_no_obstacle() -> None:
    assert stored({Fee()}) == {Fee()}


class Noted(Pending):
    """Has a slot that is not a field."""

    __slots__ = ("note",)


def test_a_slot_that_is_not_a_field_is_left_out_with_a_warning() -> None:
    noted = stored(Noted())
    object.__setattr__(noted, "note", 1)
    with pytest.warns(UserWarning, match=r"Noted\.note is not encoded"):
        assert not hasattr(stored(noted), "note")


class Word(pydantic.BaseModel):
    """Has a cache in a slot."""

    __slots__ = ("length",)
    text: str

    def model_post_init(self, _: object) -> None:
        object.__setattr__(self, "length", len(self.text))


def test_model_post_init_fills_the_slots_of_a_model_again() -> None:
    word: Any = Word(text="abc")
    with pytest.warns(UserWarning, match="unless it is a cache"):
        assert stored(word).length == 3


class Pages(pydantic.RootModel[list[int]]):
    """Is a root model with a private attribute."""

    _position: int = 0


def test_a_root_model_is_refused_only_if_a_private_attribute_would_be_lost() -> None:
    pages = stored(Pages([1]))
    assert pages == Pages([1])
    pages._position = 1
    with pytest.raises(EncodeError, match="attribute _position"):
        stored(pages)
