"""A graceful stop finishes what is in flight, and everybody learns how an actor has ended."""

from math import inf

import pytest

from kactors.actors import (
    Actor,
    ActorFailedError,
    ActorStoppedError,
    Address,
    GaveUpError,
    LiveWorld,
    NameTakenError,
    NotRunningError,
    PendingReply,
    RestartCondition,
    RestartPolicy,
    World,
    cell,
    family,
    handles,
    serves_later,
)
from kactors.runtime import cancel_scope, current_host, sleep, sleep_forever
from tests.actors.cast import (
    Answer,
    Ask,
    Fail,
    Idle,
    Lives,
    Note,
    Server,
    SlowAsk,
    ask,
    later,
    now,
    serve,
    small_world,
    tell,
)
from tests.actors.test_cell import Parent, Stop, Stopping
from tests.actors.test_life import Diary, Pause
from tests.actors.test_serial import ask_together
from tests.actors.test_watching import watched
from tests.loops import every_world, run_on_loop

CHILD = "b/parent/child"
TEMPORARY = RestartPolicy(RestartCondition.TEMPORARY)


@pytest.fixture(autouse=True, params=["awake", "resting"])
def _kind_of_actors(request, monkeypatch):
    if request.param == "resting":
        monkeypatch.setattr(cell, "AWAKE_MAX", 1)


class Saving(Diary):
    """Notes when its `on_stop` begins, which takes a second."""

    async def on_stop(self):
        self.entries.append("on_stop")
        await sleep(1)


class SerialSaving(Saving):
    """The same, one request at a time."""

    serial = True


def same(outcome: object, expected: object) -> bool:
    """Compare answers or errors; errors are equal only to themselves."""
    return repr(outcome) == repr(expected)


def with_parent(world: World, make=Saving, policy=None):
    """Start `CHILD`; return it and its parent."""
    children = Lives(make)
    parent = serve(world, lambda: Parent(children, policy), at="b/parent").last
    return children.last, parent


@every_world
@pytest.mark.parametrize("how", ["stop", "stop_child", "parent", "undeploy"])
def test_requests_in_flight_finish_before_on_stop_and_later_ones_are_refused(how):
    world = small_world()
    child, parent = with_parent(world)
    stop = {
        "stop": child.stop,
        "stop_child": lambda: parent.stop_child("child"),
        "parent": parent.stop,
        "undeploy": lambda: world.hosts["b"].undeploy("parent"),
    }
    later(world, 0.005, stop[how])

    answer, refusal = ask_together(world, (CHILD, SlowAsk(1, 2), 9), (CHILD, Ask(2), 9))

    assert answer == Answer(1)
    assert same(refusal, NotRunningError(CHILD, "ending", restarts=False))
    assert child.entries == ["slow 1 begins", "slow 1 ends", "on_stop"]


@every_world
def test_a_serial_actor_finishes_its_turn_and_refuses_the_waiting_requests():
    world = small_world()
    child, parent = with_parent(world, SerialSaving)
    later(world, 0.5, lambda: parent.stop_child("child"))

    answer, refusal = ask_together(world, (CHILD, SlowAsk(1, 2), 9), (CHILD, SlowAsk(2, 2), 1))

    assert (answer, type(refusal)) == (Answer(1), NotRunningError)
    assert child.entries == ["slow 1 begins", "slow 1 ends", "on_stop"]


@every_world
@pytest.mark.parametrize("make", [Saving, SerialSaving])
def test_work_in_flight_is_cancelled_after_five_seconds(make):
    world = small_world()
    child, parent = with_parent(world, make)
    later(world, 1, lambda: parent.stop_child("child"))
    later(world, 0.5, lambda: parent.send(CHILD, Pause(100)))

    assert same(ask(world, SlowAsk(1, 6.5), to=CHILD), ActorStoppedError(CHILD, restarts=False))
    assert world.time == pytest.approx(6, abs=0.1)
    world.run_for(1.1)
    assert child.entries[-1] == "on_stop"
    assert not world.hosts["b"].has_actor("parent/child")


@every_world
def test_a_stop_without_a_time_limit_ends_after_the_last_request():
    world = small_world()
    child, _ = with_parent(world)
    later(world, 1, lambda: world.hosts["b"].system.stop("parent/child", seconds=inf))

    assert ask(world, SlowAsk(1, 8), to=CHILD) == Answer(1)
    assert child.entries[-1] == "on_stop"


@every_world
def test_a_handler_that_outlasts_its_cancellation_is_not_acknowledged():
    class Stubborn(Saving):
        async def slow_ask(self, request: SlowAsk) -> Answer:
            with cancel_scope(shield=True):
                return await super().slow_ask(request)

    world = small_world()
    child, parent = with_parent(world, Stubborn)
    later(world, 1, lambda: parent.stop_child("child"))

    assert isinstance(ask(world, SlowAsk(1, 7.5), to=CHILD), ActorStoppedError)
    assert child.entries == ["slow 1 begins", "on_stop", "slow 1 ends"]


@every_world
@pytest.mark.parametrize("is_sent", [True, False])
def test_a_pending_reply_may_wait_for_a_message_but_not_for_on_stop(is_sent):
    class Clerk(Actor):
        @serves_later
        def ask(self, _: Ask, reply: PendingReply[Answer]) -> None:
            self.reply = reply

        @handles
        def note(self, note: Note) -> None:
            self.reply.answer(Answer(note.number))

        async def on_stop(self):
            self.note(Note(0))

    world = small_world()
    _, parent = with_parent(world, Clerk)
    later(world, 1, lambda: parent.stop_child("child"))
    if is_sent:
        later(world, 2, lambda: parent.send(CHILD, Note(7)))

    expected = Answer(7) if is_sent else ActorStoppedError(CHILD, restarts=False)
    assert same(ask(world, Ask(1), to=CHILD), expected)


@every_world
@pytest.mark.parametrize(
    ("policy", "restarts", "reason"),
    [
        (RestartPolicy(), True, ""),
        (TEMPORARY, False, "; it is not restarted"),
        (RestartPolicy(intensity=0), False, "; its supervisor has given up"),
    ],
)
def test_callers_and_watchers_learn_of_a_failure_and_of_the_restart(policy, restarts, reason):
    world = small_world()
    serve(world, policy=policy)
    watcher = watched(world).last

    bystander, culprit = ask_together(
        world, ("b/server", SlowAsk(1, 5), 9), ("b/server", Fail("undeclared"), 9)
    )
    world.run_for(0.05)

    problem = "ValueError: as asked, undeclared"
    assert same(culprit, ActorFailedError("b/server", problem, restarts))
    assert same(bystander, ActorFailedError("b/server", problem, restarts, interrupted=True))
    assert watcher.downs == [("b/server", f"failed: {problem}{reason}")]
    assert bool(world.given_up) == ("given up" in reason)


@every_world
def test_a_caller_learns_of_the_failure_of_a_task():
    async def give_up():
        raise GaveUpError("no disk")

    world = small_world()
    child, _ = with_parent(world)
    later(world, 1, lambda: child.start_soon(give_up))

    error = ask(world, SlowAsk(1, 5), to=CHILD)

    assert same(error, ActorFailedError(CHILD, "GaveUpError: no disk", False, interrupted=True))


@every_world
def test_a_child_of_a_failed_parent_answers_nothing_after_on_stop():
    world = small_world()
    child, _ = with_parent(world)
    later(world, 1, lambda: world.hosts["b"].system.kill("parent", "a test"))

    assert same(ask(world, SlowAsk(1, 1.5), to=CHILD), ActorStoppedError(CHILD, restarts=False))
    assert child.entries == ["slow 1 begins", "on_stop"]


@every_world
def test_on_stop_is_not_called_if_the_last_request_in_flight_fails():
    class Failing(Saving):
        async def slow_ask(self, request: SlowAsk) -> Answer:
            await sleep(request.seconds)
            raise ValueError("no")

    world = small_world()
    child, parent = with_parent(world, Failing)
    later(world, 1, lambda: parent.stop_child("child"))

    assert same(
        ask(world, SlowAsk(1, 2), to=CHILD), ActorFailedError(CHILD, "ValueError: no", False)
    )
    assert child.entries == []


@every_world
def test_a_task_that_misses_a_stopped_child_does_not_restart_its_actor(caplog):
    world = small_world()
    child, parent = with_parent(world)
    watcher = watched(world, parent.address).last
    now(world, lambda: parent.after(0.5, parent.start_soon, parent.request, CHILD, Ask(1)))

    now(world, parent.stop)
    world.run_for(3)

    assert watcher.downs == [("b/parent", "stopped")]
    assert child.entries == ["on_stop"]
    assert "has cancelled its children after on_stop: NotRunningError" in caplog.text


@every_world
def test_a_request_that_waits_behind_a_failure_is_not_executed():
    class Failing(SerialSaving):
        def ask(self, request: Ask) -> Answer:
            return Answer(1 // request.number)

    world = small_world()
    serve(world, Failing)

    outcomes = ask_together(world, *(("b/server", r, 9) for r in (SlowAsk(1, 1), Ask(0), Ask(1))))

    assert [type(outcome) for outcome in outcomes] == [Answer, ActorFailedError, NotRunningError]


@every_world
def test_an_actor_that_was_cancelled_cannot_be_killed_during_on_stop():
    world = small_world()
    child, _ = with_parent(world)
    system = world.hosts["b"].system
    system.kill("parent", "a test")
    world.run_for(0.5)

    assert child.entries == ["on_stop"]
    assert not system.kill("parent/child", "a test")


@every_world
def test_a_watcher_learns_that_a_stopped_actor_is_restarted():
    world = small_world()
    serve(world, Stopping, policy=RestartPolicy(RestartCondition.PERMANENT))
    watcher = watched(world).last

    ask(world, Stop())

    assert same(ask(world, Ask(1)), NotRunningError("b/server", "waiting to be restarted", True))
    assert watcher.downs == [("b/server", "stopped; it is restarted")]


class FailsToStart(Actor):
    """Fails in `on_start`, without having waited."""

    async def on_start(self):
        raise ValueError("no")


class FailsToStop(Actor):
    """Stops at once, and fails in `on_stop`."""

    async def on_start(self):
        self.stop()

    async def on_stop(self):
        raise ValueError("no")


class NeverStarts(Actor):
    """Never returns from `on_start`."""

    async def on_start(self):
        await sleep_forever()


def broken_factory():
    raise ValueError("no")


@pytest.mark.slow
@every_world
@pytest.mark.parametrize(
    ("make", "stop_after", "reason"),
    [
        (FailsToStart, None, "failed: ValueError: no; it is not restarted"),
        (FailsToStop, None, "failed: ValueError: no; it is not restarted"),
        (broken_factory, None, "failed: ValueError: no; it is not restarted"),
        (NeverStarts, 1, "stopped"),
        (Server, 0, "stopped"),
    ],
)
def test_a_parent_learns_how_a_short_life_has_ended_when_the_name_is_free(make, stop_after, reason):
    class Replacing(Idle):
        async def on_start(self):
            self.watch(self.spawn(make, "child", policy=TEMPORARY))
            if stop_after:
                await sleep(stop_after)
            if stop_after is not None:
                self.stop_child("child")
                with pytest.raises(NameTakenError, match="still stopping"):
                    self.spawn(Server, "child")

        def on_down(self, address, reason):
            super().on_down(address, reason)
            self.spawn(Server, "child")

    world = small_world()
    parent = serve(world, Replacing, at="b/parent").last
    world.run_for(2)

    assert parent.downs == [(CHILD, reason)]
    assert ask(world, Ask(1), to=CHILD) == Answer(1)


@every_world
@pytest.mark.parametrize("is_graceful", [True, False])
@pytest.mark.parametrize("fails", [True, False])
def test_an_on_stop_without_await_runs_once_on_its_own_host(is_graceful, fails):
    hosts = []

    class Brief(Actor):
        async def on_stop(self):
            hosts.append(current_host().name)
            if fails:
                raise ValueError("no")

    world = small_world()
    _, parent = with_parent(world, Brief)
    watcher = watched(world, Address("b", "parent/child")).last

    now(world, parent.stop if is_graceful else lambda: parent.life.fail(ValueError()))
    world.run_for(0.05)

    stopped = "stopped" if is_graceful else "stopped; an ancestor has failed"
    assert hosts == ["b"]
    assert watcher.downs == [
        (CHILD, "failed: ValueError: no; it is not restarted" if fails else stopped)
    ]


@every_world
def test_a_resting_actor_handles_messages_and_timers_and_can_be_killed():
    world = small_world()
    lives = serve(world, Diary)
    diary = lives.last

    for _ in range(2):
        tell(world, Pause(1), Note(1))
        now(world, lambda: diary.after(2, diary.note, Note(2)))
        world.run_for(5)
    world.hosts["b"].system.kill("server", "a test")
    world.run_for(1)

    assert diary.entries == ["pause begins", "pause ends", "note 1", "note 2"] * 2
    assert len(lives) == 2


@every_world
def test_start_soon_calls_a_lambda_before_its_variables_change():
    class Starter(Server):
        async def on_start(self):
            for number in range(2):
                self.start_soon(lambda: self.slow_ask(SlowAsk(number, 0)))  # noqa: B023 - under test

    assert sorted(serve(small_world(), Starter).last.asked) == [0, 1]


class Cart(Actor):
    """Needs a second to save itself."""

    async def on_stop(self):
        await self.request("b/shop/store", SlowAsk(int(self.name.rpartition("/")[2]), 1))


class Store(Server):
    """Is a sibling of the carts, and has an `on_stop` too."""

    async def on_stop(self):
        self.asked.append(-1)


def shop_of(stores: Lives, carts: int):
    class Shop(Actor):
        async def on_start(self):
            self.spawn(stores, "store")
            for number in range(carts):
                self.spawn(Cart, str(number))

    return Shop


@every_world
def test_siblings_stop_together_up_to_a_limit_and_before_an_earlier_class(monkeypatch):
    monkeypatch.setattr(family, "STOPPING_MAX", 5)
    world, stores = small_world(), Lives(Store)
    serve(world, shop_of(stores, 10), at="b/shop")

    world.hosts["b"].undeploy("shop")
    world.run_for(0.5)
    assert len(stores.last.asked) == 5
    world.run_for(1.6)

    assert (sorted(stores.last.asked[:-1]), stores.last.asked[-1]) == ([*range(10)], -1)
    assert not world.hosts["b"].has_actor("shop")


@pytest.mark.slow
@pytest.mark.ordinary_way("the world is live")
@pytest.mark.parametrize("loop", ["asyncio", "trio"])
@pytest.mark.parametrize("are_children", [True, False])
def test_a_shutdown_lets_more_actors_save_than_fit_one_after_another(loop, are_children):
    stores = Lives(Store)

    async def main():
        async with LiveWorld(shutdown_seconds=6) as world:
            host = world.add_host("b")
            host.deploy(shop_of(stores, 20 if are_children else 0), "shop")
            for number in range(0 if are_children else 20):
                host.deploy(Cart, f"cart/{number}")
            await sleep(0.1)

    run_on_loop(loop, main, jumping=True)

    assert sorted(stores.last.asked) == [-1, *range(20)]
    assert stores.last.cancelled == []


@pytest.mark.ordinary_way("the world is live")
@pytest.mark.parametrize("loop", ["asyncio", "trio"])
@pytest.mark.parametrize("are_children", [True, False])
def test_a_shutdown_delivers_the_last_message_to_an_earlier_actor(loop, are_children):
    stores = Lives(Store)

    class Sending(Actor):
        async def on_stop(self):
            self.send("b/shop/store", Note(1))

    class Shop(Actor):
        async def on_start(self):
            self.spawn(stores, "store")
            self.spawn(Sending, "cart")

    async def main():
        async with LiveWorld() as world:
            host = world.add_host("b")
            if are_children:
                host.deploy(Shop, "shop")
            else:
                host.deploy(stores, "shop/store")
                host.deploy(Sending, "cart")
            await sleep(0.1)

    run_on_loop(loop, main, jumping=True)

    assert stores.last.notes == [1]


@pytest.mark.ordinary_way("the world is live")
@pytest.mark.parametrize("loop", ["asyncio", "trio"])
def test_a_shutdown_is_announced_and_waits_for_work_that_came_before_the_system_ran(loop):
    events = []

    async def work(system):
        await sleep(0.05)
        events.append("done")
        system.unfinished -= 1

    async def main():
        async with LiveWorld() as world:
            system = world.add_host("b").system
            system.on_shutdown.append(events.append)
            system.unfinished += 1
            system.start_soon(work, system, name="work")
            assert not system.has_ended
        assert system.has_ended

    run_on_loop(loop, main, jumping=True)

    assert events == [{"b"}, "done"]
