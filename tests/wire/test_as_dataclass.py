"""The idioms of dataclasses work in messages, or are refused where the class is declared."""

import copy
import dataclasses
import pickle
from dataclasses import KW_ONLY, InitVar, dataclass, field
from typing import Any, ClassVar

import attrs
import msgpack
import pytest

from kactors.wire import DeclarationError, Malformed, Registry, evolve, message, remote_error

OWN = Registry()


@message("test.job", registry=OWN)
class Job:
    """Uses the idioms of dataclasses."""

    kind: ClassVar[str] = "job"
    name: str
    tags: list[str] = field(default_factory=list)
    limits: dict[str, list[int]] = {"cpu": [1]}  # noqa: RUF012 - the point of a test
    _token: str = field(default="", repr=False, compare=False, metadata={"secret": True})
    _: KW_ONLY
    tries: int


@message("test.urgent", registry=OWN)
class Urgent(Job):
    """Inherits, and checks and changes its fields."""

    level: int = field(kw_only=True)

    def __post_init__(self) -> None:
        if self.level < 0:
            raise ValueError("the level is negative")
        object.__setattr__(self, "level", self.level * 10)
        self.tags.append("urgent")


@dataclass(frozen=True)
class Stamped:
    """A base that is no message."""

    stamp: int


@message("test.stacked", registry=OWN)
@dataclass(frozen=True, slots=True, order=True)
class Stacked(Stamped):
    """A dataclass that was made a message."""

    tags: list[str] = field(default_factory=list)


@remote_error("test.full", registry=OWN)
class FullError(Exception):
    """There is no room."""

    waiting: list[str] = field(default_factory=list)


def test_the_functions_of_dataclasses_work() -> None:
    job = Job("a", _token="t", tries=1)
    assert dataclasses.replace(job, tries=2) == Job("a", tries=2)
    assert dataclasses.astuple(dataclasses.replace(job)) == ("a", [], {"cpu": [1]}, "t", 1)
    assert list(dataclasses.asdict(job)) == ["name", "tags", "limits", "_token", "tries"]
    assert dataclasses.fields(Job)[3].metadata == {"secret": True}
    assert dataclasses.replace(FullError(), waiting=["a"]).waiting == ["a"]
    assert repr(job) == "Job(name='a', tags=[], limits={'cpu': [1]}, tries=1)"


def test_keyword_only_fields_are_left_out_of_calls_and_patterns_by_position() -> None:
    with pytest.raises(TypeError, match="positional"):
        Job("a", [], {}, "", 1)  # type: ignore[call-arg]
    assert Job.__match_args__ == ("name", "tags", "limits", "_token")
    only: Any = message("test.only", registry=OWN, kw_only=True)(declaration(number=int))
    assert only.__match_args__ == ()


def test_mutable_defaults_are_never_shared() -> None:
    job = Job("a", tries=1)
    job.tags.append("x")
    job.limits["cpu"].append(2)
    assert dataclasses.astuple(Job("a", tries=1))[1:3] == ([], {"cpu": [1]})


@pytest.mark.parametrize(
    "sent", [Job("a", tries=1), Urgent("a", tries=1, level=2), Stacked(1, ["x"])]
)
def test_a_message_survives_the_wire_copies_and_pickle(sent: object) -> None:
    assert OWN.decode(OWN.encode(sent)) == sent
    assert copy.copy(sent) == copy.deepcopy(sent) == pickle.loads(pickle.dumps(sent)) == sent


def test_post_init_checks_a_message_where_it_is_made_and_where_it_arrives() -> None:
    with pytest.raises(ValueError, match="negative"):
        Urgent("a", tries=1, level=-1)
    data = OWN.encode(Urgent("a", tries=1, level=2))
    with pytest.raises(Malformed, match="negative"):
        OWN.decode(data[:-1] + b"\xff")
    assert OWN.exact(strict=True).decode(data[:-1] + b"\xff", Urgent).level == -1  # a replica's log


def test_a_frozen_dataclass_keeps_its_fields_and_its_order_as_a_message() -> None:
    assert OWN.schema(Stacked) == "test.stacked(stamp: int, tags: list[str] = list())"
    assert Stacked(1) < Stacked(2)
    with pytest.raises(attrs.exceptions.FrozenInstanceError):
        Stacked(1).stamp = 2  # type: ignore[misc]


def declaration(*bases: type, namespace: dict[str, Any] | None = None, **annotations: Any) -> Any:
    return type("Declared", bases, {"__annotations__": annotations, **(namespace or {})})


def test_annotations_may_be_strings() -> None:
    cls = declaration(kind="ClassVar[int]", name="str", _="dataclasses.KW_ONLY", tries="int")
    declared: Any = message("test.strings", registry=OWN)(cls)
    assert OWN.decode(OWN.encode(declared("a", tries=1))) == declared("a", tries=1)
    assert declared.__match_args__ == ("name",)


@pytest.mark.parametrize(
    ("cls", "remedy"),
    [
        (declaration(seed=InitVar[int]), "use a classmethod"),
        (declaration(seed="InitVar[int]"), "use a classmethod"),
        (dataclass(frozen=True)(declaration(seed=InitVar[int])), "use a classmethod"),
        (dataclass(declaration(number=int)), "give it frozen=True"),
        (declaration(Stamped, number=int), "would not get the fields of the dataclass Stamped"),
        (declaration(total=int, namespace={"total": field(init=False)}), "make it a property"),
        (declaration(namespace={"__post_init__": id, "__attrs_post_init__": id}), "keep one"),
    ],
)
def test_other_idioms_are_refused_with_a_remedy(cls: type, remedy: str) -> None:
    with pytest.raises(DeclarationError, match=remedy):
        message("test.refused", registry=Registry())(cls)


def test_a_private_field_is_changed_under_either_of_its_names() -> None:
    job: Any = Job("a", tries=1)
    assert evolve(job, _token="t")._token == dataclasses.replace(job, token="t")._token == "t"


@dataclass
class Route:
    """A mutable record."""

    stops: list[str]


@message("test.trip", registry=OWN)
class Trip:
    """Changes a part deep in a field, and has gained two fields."""

    routes: dict[str, Route]
    seats: int = 1
    meals: int = attrs.Factory(lambda trip: 2 * trip.seats, takes_self=True)

    def __post_init__(self) -> None:
        self.routes["back"].stops.append("home")


def test_post_init_does_not_change_nested_parts_a_second_time() -> None:
    data = OWN.encode(Trip({"back": Route([])}))
    assert OWN.decode(data, Trip).routes == {"back": Route(["home"])}


def test_post_init_cannot_reject_what_was_stored_before_a_field_was_added() -> None:
    trip = OWN.exact(strict=True).decode(msgpack.packb(["test.trip", {}]), Trip)
    assert dataclasses.astuple(trip) == ({}, 1, 2)


def test_post_init_computes_a_field_that_a_stored_message_lacks() -> None:
    @message("test.sale", registry=OWN)
    class Sale:
        net: int
        gross: int | None = None

        def __post_init__(self) -> None:
            object.__setattr__(self, "gross", self.gross or self.net)

    assert OWN.exact(strict=True).decode(msgpack.packb(["test.sale", 5]), Sale).gross == 5


def test_kw_only_above_a_dataclass_gives_a_warning() -> None:
    cls = dataclasses.make_dataclass("Positional", [("size", int)], frozen=True)
    with pytest.warns(UserWarning, match="give it to @dataclass"):
        message("test.positional", registry=OWN, kw_only=True)(cls)


def test_an_error_keeps_its_keyword_fields_and_one_named_args() -> None:
    @remote_error("test.command-failed", registry=OWN)
    class CommandError(Exception):
        args: list[str]
        status: int = field(kw_only=True)

    error = copy.copy(OWN.decode(OWN.encode(CommandError(["ls"], status=2)), CommandError))
    assert (error.args, error.status) == (["ls"], 2)
