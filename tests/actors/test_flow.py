"""Addresses as text, the order of messages and requests, losses, and senders that wait for room."""

import logging

import pytest

from kactors.actors import (
    Actor,
    ActorFailedError,
    Address,
    AddressError,
    DeadlineExceededError,
    HandlerError,
    LiveWorld,
    MailboxPolicy,
    NoSuchActorError,
    NotRunningError,
    OverloadedError,
    RequestError,
    UnhandledError,
    World,
    handles,
    serves,
)
from kactors.actors.requester import HostRequester
from kactors.runtime import checkpoint, open_nursery, sleep
from kactors.transport.losses import BURST_MAX
from tests.actors.cast import (
    Answer,
    Ask,
    Count,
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
from tests.loops import every_world, run_on_loop

pytestmark = every_world


class Slow(Server):
    """Takes a tenth of a second for each note."""

    mailbox = MailboxPolicy(capacity=3)

    @handles
    async def note(self, note: Note) -> None:
        await sleep(0.1)
        self.notes.append(note.number)
        self.asked.append(-note.number)


class Ordered(Slow):
    """The same, but requests wait for notes."""

    mailbox = MailboxPolicy(capacity=3, ordered=True)


def warnings(caplog):
    return [record.getMessage() for record in caplog.records if record.levelno == logging.WARNING]


@pytest.mark.slow
@pytest.mark.parametrize("form", [str, tuple, "ref"])
def test_an_address_may_be_a_text_or_a_reference_everywhere(form):
    found = []

    class Client(Idle):
        async def on_start(self):
            address = Address("b", "server")
            target = self.ref(address) if form == "ref" else form(address)
            self.watch(target)
            self.send(target, Note(1))
            self.request_later(target, Ask(2), found.append, source="a/other")
            found.append(await self.request(target, Ask(3)))
            found.append(await HostRequester(self.life.system).request(target, Ask(4)))
            async with self.open_stream(target, Count(1)) as stream:
                found.append(await anext(stream))
            self.unwatch(target)

    with small_world() as world:
        servers = serve(world)
        clients = serve(world, Client, at="a/client")
        world.run_for(1)
        now(world, lambda: world.hosts["b"].system.kill("server", "a test"))
        world.run_for(1)

        assert found == [Answer(2), Answer(3), Answer(4), Note(1)]
        assert (servers.actors[0].notes, clients.last.downs) == ([1], [])


def test_what_is_no_address_is_refused_with_the_forms_of_one():
    with small_world() as world, pytest.raises(AddressError, match="pass 'host/name'"):
        world.hosts["a"].system.ref(7)


@pytest.mark.slow
@pytest.mark.parametrize("request_", [Ask(9), SlowAsk(9, 0.0)])
@pytest.mark.parametrize(("actor", "order"), [(Slow, [9, -1, -2]), (Ordered, [-1, -2, 9])])
def test_a_request_overtakes_async_handlers_unless_the_mailbox_is_ordered(actor, order, request_):
    with small_world() as world:
        lives = serve(world, actor)
        tell(world, Note(1), Note(2))

        assert ask(world, request_) == Answer(9)
        world.run_for(1)
        assert lives.last.asked == order


def test_a_request_does_not_overtake_plain_handlers_while_their_actor_starts():
    class Late(Server):
        async def on_start(self):
            await sleep(1)

        def admit(self, request, sender):
            self.asked += self.notes

    with small_world() as world:
        lives = serve(world, Late)
        tell(world, Note(1))
        ask(world, Ask(9))

        assert lives.last.asked == [1, 9]


def test_a_request_that_cannot_wait_in_an_ordered_mailbox_is_not_executed():
    with small_world() as world:
        lives = serve(world, Ordered)
        tell(world, *map(Note, range(1, 5)))
        assert str(ask(world, Ask(7))) == "b/server is overloaded: try again later"
        world.run_for(0.1)
        assert isinstance(ask(world, Ask(8), timeout=0.01), DeadlineExceededError)
        world.run_for(1)

        assert lives.last.asked == [-1, -2, -3, -4]


def test_the_first_loss_of_each_kind_is_logged(caplog):
    with small_world() as world:
        serve(world, Slow)
        tell(world, *map(Note, range(10)))
        tell(world, Note(1), Note(2), to="b/sevrer")
        tell(world, Note(1), Note(2), to="c/server")
        ask(world, Ask(1), to="b/sevrer")  # its sender gets an error

        assert [text.partition(":")[0] for text in warnings(caplog)] == [
            "a message 'test.note' to b/server was dropped (mailbox full)",
            "a message 'test.note' to b/sevrer was dropped (no such actor)",
            "a message from a to c was dropped (no such host",
        ]


class Sink(Actor):
    """Counts notes."""

    count = 0

    @handles
    def take(self, _: Note) -> None:
        self.count += 1


@pytest.mark.slow
@pytest.mark.parametrize(("pauses", "lost"), [(False, 10), (True, 0)])
def test_the_same_burst_is_lost_in_every_world(world_kind, caplog, pauses, lost):
    lives = Lives(Sink)

    async def burst(system):
        await sleep(0.1)
        sink = system.ref("b/sink")
        for number in range(BURST_MAX + 10):
            sink.send(Note(number))
            if pauses and number % 1000 == 0:
                await checkpoint()
        await sleep(0.1)

    def build(world):
        world.add_host("a")
        world.add_host("b").deploy(lives, "sink")
        return world.call("a", burst)

    async def main():
        async with LiveWorld() as world:
            await build(world)

    if world_kind == "sim":
        with World() as world:
            build(world)
    else:
        run_on_loop(world_kind, main, jumping=True)

    assert lives.last.count == BURST_MAX + 10 - lost
    assert ["enqueue" in text for text in warnings(caplog)] == [True] * bool(lost)


def test_senders_that_wait_for_room_lose_nothing_and_keep_their_order():
    async def produce(system, numbers):
        for number in numbers:
            await system.ref("b/server").enqueue(Note(number))

    async def producers(system):
        async with open_nursery() as nursery:
            nursery.start_soon(produce, system, range(10))
            nursery.start_soon(produce, system, range(100, 110))

    with small_world() as world:
        lives = serve(world, Slow)
        world.call("a", producers)
        assert world.time > 1.5
        world.run_for(1)

        notes = lives.last.notes
        assert sorted(notes, key=lambda number: number >= 100) == [*range(10), *range(100, 110)]


def test_room_that_a_message_does_not_use_goes_to_the_next_sender():
    class Mixed(Slow):
        mailbox = MailboxPolicy(capacity=1)

        @handles
        def at_once(self, answer: Answer) -> None:
            self.notes.append(answer.number)

    async def produce(system):
        server = system.ref("b/server")
        await server.enqueue(Note(1))
        await server.enqueue(Answer(2))
        async with open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(server.enqueue, Answer(3))

    with small_world() as world:
        lives = serve(world, Mixed)
        world.call("a", produce)

        assert lives.last.notes == [1, 2, 3, 3, 3]


def test_a_sender_that_waits_for_room_learns_why_there_is_none():
    def enqueue(target, sent, **options):
        async def send(system):
            try:
                await system.ref(target).enqueue(sent, **options)
            except RequestError as error:
                return error

        return world.call("a", send)

    with small_world() as world:
        lives = serve(world, Slow)
        assert isinstance(enqueue("b/nobody", Note(1)), NoSuchActorError)
        assert isinstance(enqueue("b/server", Answer(1)), UnhandledError)
        tell(world, *map(Note, range(4)))
        assert "b/server has not answered 'test.note'" in str(
            enqueue("b/server", Note(8), timeout=0.01)
        )
        later(world, 0.01, lambda: world.hosts["b"].system.kill("server", "a test"))
        assert isinstance(enqueue("b/server", Note(9)), NotRunningError)
        world.run_for(1)

        assert [actor.notes for actor in lives.actors] == [[], []]


@pytest.mark.parametrize(
    ("target", "problem"), [("b/nobody", "no actor is at b/nobody"), ("b/server", "no handler")]
)
def test_the_refusal_of_a_handlers_own_request_does_not_say_that_the_handler_has_not_run(
    target, problem
):
    class Relay(Actor):
        @serves
        async def relay(self, _: Ask) -> Answer:
            return await self.request(target, SlowAsk(1, 0))

    with small_world() as world:
        lives = serve(world, Relay)
        error = ask(world, Ask(1))
        world.run_for(1)

        assert isinstance(error, ActorFailedError)
        assert problem in error.problem
        assert len(lives) == 1


def test_a_refusal_that_an_actor_raises_itself_reaches_the_client():
    class Busy(Server):
        def admit(self, _request, _sender):
            raise OverloadedError("the database", 5)

    with small_world() as world:
        serve(world, Busy)

        assert isinstance(ask(world, Ask(1)), OverloadedError)


def test_an_error_without_a_text_still_reaches_the_client():
    class MuteError(Exception):
        def __str__(self):
            raise RuntimeError

    class Clumsy(Actor):
        @serves
        def ask(self, _: Ask) -> Answer:
            raise MuteError

    with small_world() as world:
        serve(world, Clumsy)

        assert ask(world, Ask(1)).problem == "MuteError"


@pytest.mark.parametrize("name", ["admit", "on_down"])
def test_an_async_method_that_would_never_run_is_refused(name):
    with pytest.raises(HandlerError, match=f"{name} is async"):
        type("Guard", (Actor,), {name: Actor.on_stop})
    type("Guard", (Actor,), {name: Slow.note})  # a handler of messages may have the name


def test_a_handler_named_admit_is_not_asked_to_admit_requests():
    class Door(Actor):
        @handles
        def admit(self, _: Note) -> None:
            pass

        @serves
        def ask(self, _: Ask) -> Answer:
            return Answer(7)

    with small_world() as world:
        serve(world, Door)

        assert ask(world, Ask(1)) == Answer(7)


def test_a_handler_named_on_down_is_not_told_about_a_watched_actor():
    class Lift(Actor):
        async def on_start(self):
            self.watch(Address("a", "nobody"))

        @handles
        def on_down(self, _: Note) -> None:
            pass

    with World() as world:
        world.add_host("a").deploy(Lift, "lift")
        with pytest.raises(HandlerError, match=r"Lift.on_down handles messages.*rename it"):
            world.run_for(1)


def test_a_timer_refuses_an_async_function():
    class Sleeper(Actor):
        async def on_start(self):
            self.after(0.1, self.on_stop)

    with World() as world:
        world.add_host("a").deploy(Sleeper, "sleeper")
        with pytest.raises(HandlerError, match="on_stop is async"):
            world.run_for(1)
