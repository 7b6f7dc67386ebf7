"""The life of an entity in a simulated world: activation, failures, moves and reminders."""

import asyncio
import sys
from dataclasses import dataclass, field
from functools import partial
from typing import Generic, TypeVar

import pytest

from kactors.actors import Request, RequestCycleError, World, message, serves, serves_later
from kactors.entities import (
    ClusterUnavailable,
    Entity,
    EntityClient,
    EntityConfigError,
    EntityFailed,
    OutcomeUnknown,
    deploy_entities,
)
from kactors.entities.record import FORMAT
from kactors.faults import At, Bounce, ClockJump, Drop, For, Isolate, Messages, Pause
from kactors.replication import ReplicaClient, ReplicaConfig, SnapshotPolicy
from kactors.runtime import open_nursery, sleep
from kactors.transport.hooks import Verdict
from kactors.wire import FrameTooLarge
from tests.entities.notebooks import (
    HOSTS,
    MEMBERS,
    Append,
    Erase,
    Missing,
    Note,
    Notebook,
    Page,
    Read,
    Schedule,
    Site,
)

pytestmark = pytest.mark.slow

T = TypeVar("T")
NOW = At(0)


@message("tests.entities.misbehave")
class Misbehave(Request[str]):
    """Names a way to fail."""

    how: str


@message("tests.entities.forward")
class Forward(Request[str]):
    """Asks the entities with these ids, one through the other."""

    ids: tuple[str, ...]
    seconds: float = 0.0


class Eventful(Notebook):
    """Records its starts and stops, and can fail in many ways."""

    def __init__(self, events=None):
        self.events = [] if events is None else events

    async def on_start(self):
        self.events.append(("start", self.id, "".join(self.state.lines)))
        if self.id == "broken":
            raise ValueError("no start")

    async def on_stop(self):
        self.events.append(("stop", self.id, "".join(self.state.lines)))

    @serves
    async def misbehave(self, request: Misbehave) -> str:
        self.state.lines.append("!")
        self.remind("never", Note("!"), 0)
        match request.how:
            case "raise":
                raise ValueError("poison")
            case "exit":
                sys.exit(2)
            case "wrong state":
                self.state.lines.append(1)
            case "huge state":
                self.state.lines.append("x" * 500_000)
            case "huge answer":
                return "x" * 500_000
            case "huge reminder":
                self.remind("huge", Note("x" * 2_000_000), 1)
            case "no answer":
                return None
            case "failed request":
                await self.request("a/nobody", Read())
            case "hang":
                await sleep(1000)
        return ""

    @serves
    async def forward(self, request: Forward) -> str:
        await sleep(request.seconds)
        if not request.ids:
            return self.id
        other = self.entity(Eventful, request.ids[0])
        return self.id + await other.request(Forward(request.ids[1:]))


@pytest.fixture(autouse=True)
def _close_worlds():
    yield
    while Site.worlds:
        Site.worlds.pop().close()


def eventful_site(**options):
    events = []
    site = Site(partial(Eventful, events), **options)
    site.kind = Eventful
    return site, events


def tables(site):
    return site.world.hosts["a"].system.cells["entity-store"].actor.machine


def together(site, *calls):
    """Run some calls at the same time; return their results or errors."""
    results = [None] * len(calls)

    async def one(position):
        try:
            results[position] = await calls[position]()
        except Exception as error:  # noqa: BLE001 - the test looks at it
            results[position] = error

    async def everything():
        async with open_nursery() as nursery:
            for position in range(len(calls)):
                nursery.start_soon(one, position)

    site.run(everything)
    return results


def call(site, entity_id, request, **options):
    return partial(site.client.ref(site.kind, entity_id).request, request, **options)


def test_each_id_has_its_own_state_and_all_hosts_get_a_share():
    site = Site()
    ids = ["", "a/b", "a%2Fb", "a:b", "\0", "ü", "\udc80", *map(str, range(40))]
    together(site, *(call(site, one, Append(ascii(one))) for one in ids))
    assert together(site, *(call(site, one, Read()) for one in ids)) == [*map(ascii, ids)]
    assert {host for [host] in site.active().values()} == set(HOSTS)


def test_an_entity_knows_its_id():
    site, _ = eventful_site()
    assert site.ask(Forward(("ü:\0",)), "a/%41") == "a/%41ü:\0"


def test_requests_are_served_one_at_a_time_however_long_they_take():
    site = Site()
    began = site.world.time
    assert together(site, *(call(site, "1", Append(x, 3)) for x in "aa")) in (
        ["a", "aa"],
        ["aa", "a"],
    )
    assert 6 < site.world.time - began < 6.1


def test_a_plain_message_is_handled_with_or_without_waiting():
    site = Site()
    assert site.ask(Note("a")) is None

    async def send():
        site.client.ref(Notebook, "1").send(Note("b"))
        await sleep(1)

    site.run(send)
    assert site.ask(Read()) == "ab"


def test_an_idle_entity_leaves_memory_and_comes_back_with_its_state():
    site, events = eventful_site(idle_seconds=5)
    site.ask(Append("a"))
    site.world.run_for(4)
    assert site.active()
    site.world.run_for(3)
    assert not site.active()
    assert site.ask(Append("b")) == "ab"
    assert events == [("start", "1", ""), ("stop", "1", "a"), ("start", "1", "a")]


def test_a_host_with_too_many_entities_removes_the_idlest():
    site = Site(active_max=3)
    for number in range(40):
        site.ask(Append("a"), str(number))
        site.ask(Read(), "favourite")
    site.world.run_for(0.1)
    assert len(site.active()) == 3 * len(HOSTS)
    assert "Notebook:favourite" in site.active()


def test_a_read_stores_nothing():
    site = Site()
    site.ask(Append("a"), "written")
    assert [site.ask(Read(), one) for one in ("written", "unknown")] == ["a", ""]
    site.world.run_for(1)
    assert tables(site).versions == {"Notebook:written": 1}


def test_the_writes_of_many_entities_share_commits():
    site = Site()
    replica = site.world.hosts["a"].system.cells["entity-store"].actor
    before = replica._state.applied_index
    together(site, *(call(site, str(number), Append("a")) for number in range(400)))
    assert replica._state.applied_index - before < 40


def test_large_states_are_loaded_and_saved_in_several_batches():
    site = Site(idle_seconds=1)
    text, ids = "x" * 390_000, [*map(str, range(8))]
    assert together(site, *(call(site, one, Append(text)) for one in ids)) == [text] * 8
    site.world.run_for(3)
    assert together(site, *(call(site, one, Read()) for one in ids)) == [text] * 8
    with pytest.raises(FrameTooLarge):
        site.ask(Append(text * 2))


def test_a_declared_error_reaches_the_caller_and_changes_nothing():
    site, events = eventful_site()
    site.ask(Append("a"))
    with pytest.raises(Missing):
        site.ask(Erase("b"))
    assert site.ask(Read()) == "a"
    assert len(events) == 1, "the activation has gone on"


@pytest.mark.parametrize(
    ("how", "problem"),
    [
        ("raise", "ValueError: poison"),
        ("exit", "SystemExit"),
        ("wrong state", "lines"),
        ("huge state", "409600"),
        ("huge answer", "409600"),
        ("huge reminder", "409600"),
        ("no answer", "is answered by str"),
        ("failed request", "no actor is at a/nobody"),
    ],
)
def test_a_handler_that_fails_changes_nothing_and_harms_nobody(how, problem, caplog):
    site, _ = eventful_site()
    site.ask(Append("a"))
    for _ in range(12):
        failed, other = together(site, call(site, "1", Misbehave(how)), call(site, "1", Read()))
        assert isinstance(failed, EntityFailed)
        assert problem in str(failed)
        assert other == "a"
    site.world.run_for(2)
    assert site.ask(Read()) == "a"
    assert not site.world.given_up
    assert sum(bool(record.exc_info) for record in caplog.records) == 12


def test_a_handler_that_hangs_is_cancelled_with_its_request():
    site, _ = eventful_site()
    with pytest.raises(OutcomeUnknown, match="Eventful:1 within 5 s"):
        site.ask(Misbehave("hang"), timeout=5)
    assert site.ask(Read(), timeout=1) == ""


def test_a_failed_start_and_an_unknown_message_are_errors_of_the_request():
    site, _ = eventful_site()
    with pytest.raises(EntityFailed, match="no start"):
        site.ask(Read(), "broken")
    with pytest.raises(EntityFailed, match="Eventful has no handler for"):
        site.ask(Missing())


def test_a_failed_assertion_fails_a_simulation():
    class Doubtful(Notebook):
        def read(self, _: Read) -> str:
            raise AssertionError("a bug")

    with pytest.raises(AssertionError, match="a bug"):
        Site(Doubtful).ask(Read())


def test_a_change_outside_of_a_handler_is_reported_when_it_is_lost(caplog):
    class Restless(Notebook):
        async def on_start(self):
            self.after(1, self.state.lines.append, "late")

    site = Site(Restless, idle_seconds=2)
    site.ask(Read())
    site.world.run_for(5)
    assert "changed outside of a handler" in caplog.text


def test_a_random_first_state_is_stored_before_it_is_shown():
    numbers = iter(range(1000))

    @dataclass
    class Numbered:
        lines: list[str] = field(default_factory=lambda: [str(next(numbers))])

    class Ticket(Entity[Numbered]):
        read = Notebook.read

    site = Site(Ticket, idle_seconds=1)
    first = site.ask(Read())
    site.world.run_for(5)
    assert site.ask(Read()) == first


def test_a_handler_can_use_asyncio():
    class Sleepy(Notebook):
        async def read(self, _: Read) -> str:
            return await asyncio.wait_for(asyncio.sleep(2, "awake"), 5)

    assert Site(Sleepy).ask(Read()) == "awake"


@pytest.mark.parametrize("seconds", [0, 2])
def test_a_cycle_of_entities_is_named(seconds):
    site, _ = eventful_site()
    assert site.ask(Forward(("2", "3"))) == "123"
    with pytest.raises(RequestCycleError, match=r"Eventful:1 .*Eventful:2 .*Eventful:1"):
        site.ask(Forward(("2", "1"), seconds), timeout=3)


@pytest.mark.parametrize("fault", [Bounce, Pause, Isolate])
def test_the_entities_of_a_lost_host_move_within_seconds(fault):
    site = Site()
    site.ask(Append("a"))
    site.world.inject(fault(site.host_of(), start=NOW, end=For(20)))
    site.world.run_for(0.01)
    assert site.ask(Append("b"), timeout=8) == "ab"


def test_a_host_that_leaves_hands_its_entities_over_at_once():
    site = Site()
    site.ask(Append("a"))
    site.world.hosts[site.host_of()].undeploy("entities")
    assert site.ask(Append("b"), timeout=0.3) == "ab"


def test_a_new_host_takes_only_its_share():
    site = Site()
    calls = [call(site, str(number), Append("a")) for number in range(100)]
    together(site, *calls)
    before = site.active()
    deploy_entities(site.world.add_host("e"), [Notebook], MEMBERS)
    site.world.run_for(3)
    assert set(together(site, *calls)) == {"aa"}
    moved = [hosts for key, hosts in site.active().items() if hosts != before[key]]
    assert moved == [["e"]] * len(moved)
    assert 10 < len(moved) < 35


def test_a_kind_runs_only_on_the_hosts_that_have_it():
    site = Site()
    site.kind = Eventful
    with pytest.raises(ClusterUnavailable, match="no host runs the kind Eventful"):
        site.ask(Read(), timeout=1)
    deploy_entities(site.world.add_host("e"), [Eventful], MEMBERS)
    assert {site.host_of(str(number)) for number in range(5)} == {"e"}


def test_a_member_of_the_raft_group_can_be_replaced():
    site = Site(replicas=ReplicaConfig(snapshots=SnapshotPolicy(entries=5)))
    site.ask(Append("a"))
    site.ask(Schedule("b", 20))
    deploy_entities(site.world.add_host("e"), [Notebook], ["b", "c", "e"])
    group = ReplicaClient(site.world.hosts["client"].system, "entity-store", MEMBERS)
    site.run(group.add_member, "e")
    site.run(group.remove_member, "a")
    site.world.run_for(1)
    site.world.crash("a")
    site.world.crash("b")
    site.world.run_for(25)
    assert site.ask(Read()) == "ab"


def test_without_a_majority_nothing_is_answered_from_memory():
    site = Site()
    host = site.host_of()
    for other in [member for member in MEMBERS if member != host][:2]:
        site.world.crash(other)
    site.world.run_for(3)
    with pytest.raises((ClusterUnavailable, OutcomeUnknown)):
        site.ask(Read(), timeout=10)


def test_a_delayed_attempt_has_no_effect_after_its_repetition_had_none():
    site = Site()
    site.ask(Read())
    copies = []

    def hold_the_first(envelope):
        if not envelope.target.name.startswith("entities/") or copies:
            return Verdict.PASS
        copies.append(envelope)
        return Verdict.HOLD

    hooks = site.world.network
    hooks.on_deliver.append(hold_the_first)
    with pytest.raises(Missing):
        site.ask(Erase("a"))
    site.client = EntityClient(site.world.hosts["client"].system, MEMBERS)
    site.ask(Append("a"))
    [first] = hooks.held
    hooks.release(first)
    site.world.run_for(1)
    assert site.ask(Read()) == "a"


def test_a_lost_answer_is_repeated_from_the_receipt():
    site = Site()
    site.world.inject(
        Drop(Messages(source=site.host_of(), target="client"), count=1, start=NOW, end=For(1))
    )
    assert site.ask(Append("a")) == "a"
    assert site.ask(Read()) == "a"


def test_a_client_whose_clock_is_far_behind_is_served():
    site = Site()
    for text in "ab":
        site.client = EntityClient(site.world.hosts["client"].system, MEMBERS)
        site.ask(Append(text))
        for host in site.world.hosts:
            site.world.inject(ClockJump(host, 1000, start=NOW))
        site.world.run_for(0.1)
    site.world.inject(ClockJump("client", -100_000, start=NOW))
    site.world.run_for(0.1)
    site.client = EntityClient(site.world.hosts["client"].system, MEMBERS)
    assert site.ask(Append("c")) == "abc"


def test_a_reminder_outlives_its_activation_and_all_hosts():
    site = Site(idle_seconds=1, replicas=ReplicaConfig(snapshots=SnapshotPolicy(entries=5)))
    site.ask(Schedule("a", 20))
    site.world.run_for(5)
    for host in HOSTS:
        site.world.hosts[host].machine.crash()
        site.world.hosts[host].machine.restart()
    site.world.run_for(14)
    assert site.ask(Read()) == ""
    site.world.run_for(2.1)
    assert site.ask(Read()) == "a"
    site.world.run_for(3)
    assert not tables(site).due


def test_a_reminder_repeats_until_it_is_cancelled():
    site = Site()
    site.ask(Schedule("a", 100))
    site.ask(Schedule("a", 2, every=3))
    site.world.run_for(9.5)
    site.ask(Schedule("a", None))
    site.world.run_for(10)
    assert site.ask(Read()) == "aaa"


def test_a_reminder_that_fails_is_repeated_and_holds_up_no_other(caplog):
    class Choosy(Notebook):
        def note(self, note: Note) -> None:
            super().note(note)
            if self.state.lines == ["a"]:
                raise ValueError("not first")

    site = Site(Choosy)
    site.ask(Schedule("a", 1))
    site.ask(Schedule("b", 1))
    site.world.run_for(5)
    assert site.ask(Read()) == "b"
    assert "not first" in caplog.text
    site.world.run_for(30)
    assert site.ask(Read()) == "ba"


def test_more_reminders_than_one_poll_returns_are_handled_without_delay():
    site = Site()
    for host in HOSTS[1:]:
        site.world.hosts[host].undeploy("entities")
    together(site, *(call(site, str(number), Schedule("a", 2)) for number in range(800)))
    site.world.run_for(3.5)
    assert not tables(site).due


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


def upgrade(site, kind, **options):
    for name in HOSTS:
        site.world.hosts[name].undeploy("entities")
    site.world.run_for(1)
    deploy_entities(site.world.add_host(f"new-{site.world.time}"), [kind], MEMBERS, **options)


def test_a_state_opens_after_a_field_was_added_and_old_code_does_not_drop_the_field():
    site = Site()
    site.ask(Append("a"))
    site.ask(Append("b"), "untitled")
    upgrade(site, LaterNotebook)
    assert site.ask(Append(""), "untitled") == "none: b"
    assert site.ask(Append("Title")) == "Title: a"
    site.world.hosts[list(site.world.hosts)[-1]].undeploy("entities")
    upgrade(site, Notebook)
    assert site.ask(Read(), "untitled") == "b"
    with pytest.raises(EntityFailed, match="a field that this program does not know"):
        site.ask(Append("c"))


def test_a_record_of_a_later_format_is_left_alone(monkeypatch):
    site = Site(idle_seconds=0)
    with monkeypatch.context() as patch:
        patch.setattr("kactors.entities.record.FORMAT", FORMAT + 1)
        site.ask(Append("a"))
    site.world.run_for(2)
    with pytest.raises(ClusterUnavailable, match=r"stored in format 2.*upgrade kactors"):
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


@pytest.mark.parametrize(
    ("kinds", "options", "problem"),
    [
        ([Stateless], {}, r"derive it from Entity\[State\]"),
        ([Unborn], {}, "no usable first state"),
        ([Late], {}, "Late.read would outlast"),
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


def test_the_type_of_the_state_can_come_through_a_generic_base():
    class Readable(Entity[T], Generic[T]):
        read = Notebook.read

    class Book(Readable[Page]):
        pass

    assert Site(Book).ask(Read()) == ""
