"""The life of an entity in a simulated world: activation, failures and moves."""

import asyncio
import sys
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle

import pytest

from kactors.actors import (
    Actor,
    Request,
    RequestCycleError,
    message,
    serves,
)
from kactors.entities import (
    ClusterUnavailable,
    Entity,
    EntityClient,
    EntityFailed,
    OutcomeUnknown,
    deploy_entities,
)
from kactors.faults import At, Bounce, ClockJump, Drop, For, Isolate, Messages, Pause
from kactors.replication import ReplicaClient, ReplicaConfig, SnapshotPolicy
from kactors.runtime import move_on_after, open_nursery, sleep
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
    Read,
    Schedule,
    Site,
    call,
    tables,
    together,
)

pytestmark = pytest.mark.slow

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


def eventful_site(**options):
    events = []
    site = Site(partial(Eventful, events), **options)
    site.kind = Eventful
    return site, events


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
    starts = []

    class Counted(Notebook):
        async def on_start(self):
            starts.append(self.id)

    site = Site(Counted)
    site.ask(Append("a"))
    with pytest.raises(Missing):
        site.ask(Erase("b"))
    assert site.ask(Read()) == "a"
    assert len(starts) == 1, "the activation has gone on"


@pytest.mark.parametrize(("change", "activations"), [("", 1), ("!", 2)])
def test_an_attribute_still_refers_to_the_state_after_a_declared_error(change, activations):
    starts = []

    class Indexed(Notebook):
        async def on_start(self):
            starts.append(self.id)
            self.lines = self.state.lines

        def note(self, note: Note) -> None:
            self.lines.append(note.text)

        def erase(self, _: Erase) -> None:
            self.lines.extend(change)
            raise Missing

    site = Site(Indexed)
    site.ask(Note("a"))
    with pytest.raises(Missing):
        site.ask(Erase("c"))
    site.ask(Note("b"))
    assert site.ask(Read()) == "ab"
    assert len(starts) == activations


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


def test_a_burst_of_failing_requests_is_answered_soon():
    site = Site()
    began = site.world.time
    errors = together(site, *[call(site, "1", Erase("a"))] * 60)
    assert {type(error) for error in errors} == {Missing}
    assert site.world.time - began < 2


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


@pytest.mark.parametrize("in_task", [False, True])
def test_a_failed_assertion_fails_a_simulation(in_task):
    async def fail():
        raise AssertionError("a bug")

    class Doubtful(Notebook):
        async def read(self, _: Read) -> str:
            if in_task:
                async with open_nursery() as nursery:
                    nursery.start_soon(fail)
            await fail()

    with pytest.raises(AssertionError, match="a bug"):
        Site(Doubtful).ask(Read())


class Restless(Notebook):
    """Changes its state in a timer."""

    async def on_start(self):
        self.after(1, self.state.lines.append, "late")


class Tardy(Notebook):
    """Changes its state when it stops."""

    async def on_stop(self):
        self.state.lines.append("late")


class Careless(Tardy):
    """Loses its state in a timer."""

    async def on_start(self):
        self.after(1, delattr, self, "state")


@pytest.mark.parametrize("kind", [Restless, Tardy, Careless])
def test_a_change_outside_of_a_handler_is_reported_when_it_is_lost(kind, caplog):
    site = Site(kind, idle_seconds=2)
    site.ask(Read())
    site.world.run_for(5)
    assert caplog.text.count("changed outside of a handler") == 1


def test_an_exit_in_on_stop_ends_no_host(caplog):
    class Quitting(Notebook):
        async def on_stop(self):
            sys.exit("bye")

    site = Site(Quitting, idle_seconds=1)
    site.ask(Append("a"))
    site.world.run_for(3)
    assert site.ask(Read()) == "a"
    assert "bye" in caplog.text


@pytest.mark.parametrize("choices", [3, 1000])
def test_each_entity_gets_its_own_first_state_which_is_stored_before_it_is_shown(choices):
    numbers = cycle(range(choices))

    @dataclass
    class Numbered:
        lines: list[str] = field(default_factory=lambda: [str(next(numbers))])

    class Ticket(Entity[Numbered]):
        read = Notebook.read

    site = Site(Ticket, idle_seconds=1)
    calls = [call(site, str(number), Read()) for number in range(10)]
    first = together(site, *calls)
    assert len(set(first)) == min(choices, 10)
    site.world.run_for(5)
    assert together(site, *calls) == first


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


@pytest.mark.parametrize("has_view", [False, True])
@pytest.mark.parametrize(("timeout", "cancel_after"), [(0.2, 30), (30, 0.2)])
def test_an_impatient_client_gets_past_a_lost_host(has_view, timeout, cancel_after):
    site = Site()
    site.world.inject(Isolate(site.host_of() if has_view else "a", start=NOW, end=For(60)))
    site.world.run_for(8)

    async def read():
        with move_on_after(cancel_after):
            return await call(site, "1", Read(), timeout=timeout)()

    together(site, read)
    site.world.run_for(3)
    assert site.run(read) == ""


def test_a_process_that_is_killed_during_a_request_harms_no_host():
    class Caller(Actor):
        async def on_start(self):
            await EntityClient(self, MEMBERS).ref(Notebook, "2").request(Append("a", 20))

    site = Site()
    host = site.world.hosts["client"]
    host.deploy_process(Caller, "caller")
    site.world.run_for(0.1)
    [owner] = site.active()["Notebook:2"]
    site.world.crash(owner)
    site.world.run_for(1)
    assert host.system.cells["caller"].kill("a test")
    site.world.run_for(3)
    assert site.ask(Read()) == ""
    assert not site.world.given_up


def test_a_request_without_time_does_not_blame_others():
    with pytest.raises(ClusterUnavailable, match="no time for an attempt"):
        Site().ask(Read(), timeout=0)


def test_an_entity_with_an_attribute_named_ref_reaches_others():
    class Order(Eventful):
        kind, ref = "Eventful", "order 1"

    assert Site(Order).ask(Forward(("2",))) == "12"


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


def test_the_refusal_of_a_duplicate_after_a_restart_does_not_deny_the_original():
    site = Site()
    host, hooks = site.world.hosts[site.host_of()], site.world.network

    def duplicate(envelope):
        if envelope.target.name.startswith("entities/") and not hooks.held:
            host.system.receiver.deliver(envelope)
            return Verdict.HOLD
        return Verdict.DROP if envelope.target.host == "client" else Verdict.PASS

    async def restart_without_a_majority():
        await sleep(0.1)
        assert tables(site).versions == {"Notebook:1": 1}
        for name in HOSTS:
            site.world.crash(name)
        host.machine.restart()
        await sleep(0.1)
        hooks.on_deliver.remove(duplicate)
        hooks.release(*hooks.held)

    hooks.on_deliver.append(duplicate)
    error, _ = together(site, call(site, "1", Append("a"), timeout=5), restart_without_a_majority)
    assert isinstance(error, OutcomeUnknown)
    assert "just started" in str(error)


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


def test_the_coroutine_of_a_plain_handler_with_the_name_of_a_hook_is_awaited():
    class Unusual(Entity[int]):
        @serves
        def on_start(self, _: Read) -> str:
            return self.read()

        async def read(self):
            return "awaited"

    assert Site(Unusual).ask(Read()) == "awaited"
