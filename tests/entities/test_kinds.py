"""The classes of entities: the types of their states, later versions, and mistakes."""

from dataclasses import dataclass, field, make_dataclass
from typing import Generic, TypeVar

import pydantic
import pytest

from kactors.actors import (
    MailboxPolicy,
    World,
    serves,
    serves_later,
)
from kactors.entities import (
    ClusterUnavailable,
    Entity,
    EntityClient,
    EntityConfigError,
    EntityFailed,
    deploy_entities,
)
from kactors.entities.entity import Kind
from kactors.entities.record import FORMAT
from kactors.wire import EncodeError
from tests.entities.notebooks import (
    HOSTS,
    MEMBERS,
    Append,
    Notebook,
    Page,
    Read,
    Site,
)

pytestmark = pytest.mark.slow

T = TypeVar("T")


@dataclass
class LaterPage:
    """`Page` in a later version, and under another name."""

    title: str = "none"
    lines: list[str] = field(default_factory=list)


class LaterNotebook(Entity[LaterPage]):
    """`Notebook` in a later version."""

    kind = "Notebook"

    @serves
    def append(self, request: Append) -> str:
        self.state.title = request.text or self.state.title
        return f"{self.state.title}: {''.join(self.state.lines)}"


def upgrade(site, kind):
    for name in HOSTS:
        site.world.hosts[name].undeploy("entities")
        site.world.run_for(1)
        deploy_entities(site.world.hosts[name], [kind], MEMBERS)


def test_a_state_opens_after_a_field_was_added_and_old_code_does_not_drop_the_field():
    site = Site()
    site.ask(Append("a"))
    site.ask(Append("b"), "untitled")
    upgrade(site, LaterNotebook)
    assert site.ask(Append(""), "untitled") == "none: b"
    assert site.ask(Append("Title")) == "Title: a"
    upgrade(site, Notebook)
    assert site.ask(Read(), "untitled") == "b"
    with pytest.raises(EntityFailed, match=r"a Page has another field\): upgrade this host"):
        site.ask(Append("c"))


def test_a_record_of_a_later_format_is_left_alone(monkeypatch):
    site = Site(idle_seconds=0)
    with monkeypatch.context() as patch:
        patch.setattr("kactors.entities.record.Record.encode", lambda _: bytes([FORMAT + 1]))
        site.ask(Append("a"))
    site.world.run_for(2)
    with pytest.raises(ClusterUnavailable, match=r"stored in format 3.*upgrade kactors"):
        site.ask(Append("b"), timeout=1)


def test_a_host_with_another_store_is_refused():
    class Other:
        name, load, versions, save = "another store", None, None, None

        def close(self):
            pass

    site = Site()
    deploy_entities(site.world.add_host("e"), [Notebook], MEMBERS, store=Other)
    site.world.run_for(1)
    [(host, reason)] = site.world.given_up
    assert host == "e"
    assert "another store, but they are in the built-in store" in reason


@dataclass
class Unready:
    """A state without a first value."""

    name: str


class Stateless(Entity):
    """An entity without the type of its state."""


class Unborn(Entity[Unready]):
    """An entity without a first state."""


class Late(Entity[Page]):
    """An entity that would answer after its turn."""

    @serves_later
    def read(self, request: Read, reply) -> None:
        pass


class Crowded(Notebook):
    """An entity with a setting of plain actors."""

    mailbox = MailboxPolicy(capacity=1)


@pytest.mark.parametrize(
    ("kinds", "options", "problem"),
    [
        ([Stateless], {}, r"derive it from Entity\[State\]"),
        ([Unborn], {}, "no usable first state"),
        ([Late], {}, "Late.read would outlast"),
        ([Crowded], {}, "Crowded.mailbox has no effect"),
        ([Notebook, LaterNotebook], {}, "two classes are the kind Notebook"),
        ([lambda: Notebook()], {}, "functools.partial"),  # noqa: PLW0108 - that is the mistake
        ([Notebook], {"active_max": 0}, "active_max is 0"),
        ([Notebook], {"store": "postgresql://"}, "lambda"),
    ],
)
def test_a_mistake_is_reported_at_deployment(kinds, options, problem):
    with World(1) as world, pytest.raises(EntityConfigError, match=problem):
        deploy_entities(world.add_host("a"), kinds, ["a"], **options)


@pytest.mark.parametrize(
    ("kind", "entity_id", "problem"),
    [(Notebook, 1, "str()"), (Notebook, "x" * 2000, "too long"), (Page, "1", "not a kind")],
)
def test_a_wrong_reference_is_refused(kind, entity_id, problem):
    with World(1) as world, pytest.raises(EntityConfigError, match=problem):
        EntityClient(world.add_host("a").system, ["a"]).ref(kind, entity_id)


class Parcel(pydantic.BaseModel, Generic[T]):
    """A generic model."""

    items: set[T] = set()


class Holder(Entity[T], Generic[T]):
    """A generic base."""


class ListHolder(Entity[list[T]]):
    """A generic base whose state contains its argument."""


@pytest.mark.parametrize(
    ("base", "state"),
    [
        (Holder[Page], Page(["a"])),
        (Entity[Parcel[int]], Parcel[int](items={1, 2})),
        (ListHolder[Page], [Page(["a"])]),
        (Entity["Page"], Page(["a"])),
        (Entity[dict[str, "Page"]], {"a": Page()}),
    ],
)
def test_the_type_of_the_state_can_be_a_string_or_come_through_a_generic_base(base, state):
    class Book(base):
        pass

    kind = Kind(Book)
    assert kind.decode(kind.encode(state)) == state


@pytest.mark.parametrize(
    ("part", "factory", "is_constant"),
    [(list[int], list, True), (Page, Page, True), (int, lambda: 7, False)],
)
def test_only_a_first_state_without_a_computed_default_needs_no_row(part, factory, is_constant):
    state = make_dataclass("State", [("part", part, field(default_factory=factory))])

    class Book(Entity[state]):
        pass

    assert (Kind(Book).initial is not None) == is_constant


def test_a_state_that_the_constructor_sets_is_not_silently_replaced():
    class Eager(Notebook):
        def __init__(self):
            self.state = Page(["first"])

    with pytest.raises(EntityFailed, match="Eager sets `state` before"):
        Site(Eager).ask(Read())


def test_the_class_of_a_message_is_not_taken_for_one():
    with pytest.raises(EncodeError, match="a class is not a message"):
        Site().ask(Read)
