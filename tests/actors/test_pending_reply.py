"""Requests that are answered later, without a task."""

import pytest

from kactors.actors import (
    Actor,
    ActorFailedError,
    ActorStoppedError,
    DeadlineExceededError,
    MailboxPolicy,
    OverloadedError,
    PendingReply,
    World,
    handles,
    serves,
    serves_later,
)
from kactors.actors.pending_reply import Deferred
from tests.actors.cast import Answer, Ask, DeclaredError, Fail, Note, ask, fail, serve, small_world
from tests.actors.cast import tell as send
from tests.actors.test_serial import ask_together
from tests.loops import every_world


class Clerk(Actor):
    """Answers what it was asked when it is told to.

    Attributes:
        waiting: who has asked, by number.
    """

    mailbox = MailboxPolicy(requests_max=3)

    def __init__(self) -> None:
        self.waiting: dict[int, PendingReply[Answer]] = {}

    @serves_later
    def ask(self, request: Ask, reply: PendingReply[Answer]) -> None:
        """Keep the asker waiting, unless the number is known."""
        if request.number == 0:
            reply.answer(Answer(0))
        else:
            self.waiting[request.number] = reply

    @serves_later
    def fails(self, request: Fail, reply: PendingReply[Answer]) -> None:
        """Raise."""
        fail(request.how)

    @handles
    def note(self, note: Note) -> None:
        """Answer the request of this number; stop for a negative one."""
        if note.number < 0:
            self.stop()
        else:
            self.waiting[note.number].answer(Answer(10 * note.number))


def asked(world: World, *numbers: int, timeout: float = 60.0) -> dict[int, object]:
    """Ask for numbers; return where their answers, or what came instead, will be."""
    answers: dict[int, object] = {}
    clerk = world.hosts["a"].system.ref("b/server")

    async def reply(number: int) -> None:
        try:
            answers[number] = (await clerk.request(Ask(number), timeout=timeout)).number
        except Exception as error:  # noqa: BLE001 - it is what was asked for
            answers[number] = type(error)

    for number in numbers:
        world.hosts["a"].machine.spawn(reply, number)
    world.run_for(0.1)
    return answers


@every_world
def test_answers_come_in_whatever_order_they_are_given() -> None:
    world = small_world()
    serve(world, Clerk)
    answers = asked(world, 1, 2, 0)
    assert answers == {0: 0}

    send(world, Note(2), Note(1))
    world.run_for(1)

    assert answers == {0: 0, 2: 20, 1: 10}


@every_world
def test_the_first_answer_counts() -> None:
    """Others are ignored, whatever they are; the asker hears of one."""
    world = small_world()
    clerk = serve(world, Clerk).last
    answers = asked(world, 1)

    reply = clerk.waiting[1]
    reply.answer(Answer(5))
    reply.answer(Answer(6))
    reply.refuse(ValueError("no"))
    reply.refuse(DeclaredError("no"))
    world.run_for(1)

    assert answers == {1: 5}
    assert len(clerk.life.owed) == clerk.life.serving == 0
    assert world.hosts["a"].system.dead_letters.counts == {}


@every_world
def test_an_error_that_travels_is_no_failure() -> None:
    """Raised by the handler or given to the asker, it arrives as what it is."""
    world = small_world()
    lives = serve(world, Clerk)
    answers = asked(world, 1)

    lives.last.waiting[1].refuse(DeclaredError("no"))
    world.run_for(1)

    assert answers == {1: DeclaredError}
    assert isinstance(ask(world, Fail("declared")), DeclaredError)
    assert len(lives) == 1


@every_world
def test_any_other_error_is_the_actors_failure() -> None:
    """Raised or given; all who wait are told."""
    world = small_world()
    lives = serve(world, Clerk)
    answers = asked(world, 1, 2)

    lives.last.waiting[1].refuse(ValueError("no"))
    world.run_for(1)

    assert answers == {1: ActorFailedError, 2: ActorFailedError}
    assert isinstance(ask(world, Fail("undeclared")), ActorFailedError)
    world.run_for(1)
    assert len(lives) == 3


@every_world
def test_who_waits_when_the_life_ends_is_told() -> None:
    """Nobody could answer any more; answers after the life are ignored."""
    world = small_world()
    clerk = serve(world, Clerk).last
    answers = asked(world, 1)
    reply = clerk.waiting[1]

    send(world, Note(-1))
    world.run_for(6)
    reply.answer(Answer(1))
    world.run_for(1)

    assert answers == {1: ActorStoppedError}


@every_world
def test_one_too_many_is_refused() -> None:
    world = small_world()
    serve(world, Clerk)
    assert asked(world, 1, 2, 3) == {}
    assert asked(world, 4) == {4: OverloadedError}

    send(world, Note(1))

    assert asked(world, 5) == {}


@every_world
def test_an_asker_who_has_given_up_throws_the_answer_away() -> None:
    """The handler does not notice; the answer is a dead letter."""
    world = small_world()
    serve(world, Clerk)
    answers = asked(world, 1, timeout=0.05)
    assert answers == {1: DeadlineExceededError}

    send(world, Note(1))
    world.run_for(1)

    assert answers == {1: DeadlineExceededError}
    assert world.hosts["a"].system.dead_letters.counts == {"answer that nobody waits for": 1}


@every_world
@pytest.mark.parametrize(("how", "failures"), [("undeclared", 1), ("declared", 0)])
def test_an_undeclared_error_after_the_answer_is_a_failure(how: str, failures: int) -> None:
    class Careless(Actor):
        @serves_later
        def fails(self, request: Fail, reply: PendingReply[Answer]) -> None:
            reply.answer(Answer(1))
            fail(request.how)

    world = small_world()
    serve(world, Careless)

    assert ask(world, Fail(how)) == Answer(1)
    assert world.hosts["b"].system.failures == failures


@every_world
def test_a_deferred_request_ends_its_turn_and_is_under_way_until_it_is_answered():
    replies, under_way = [], []

    class Collector(Actor):
        serial = True

        @serves
        async def on_ask(self, request: Ask):
            under_way.append(peers.under_way)
            if request.number:
                return Deferred(replies.append)
            replies[0].answer(Answer(1))
            replies[1].answer(Answer(2))
            return Answer(0)

    world = small_world()
    collector = serve(world, Collector, at="b/collector").last
    peers = world.hosts["b"].system.receiver.peers

    answers = ask_together(world, *(("b/collector", Ask(number), 9) for number in (1, 2, 0)))

    assert answers == [Answer(1), Answer(2), Answer(0)]
    assert under_way == [1, 2, 3]
    assert peers.under_way == collector.life.serving == 0


@every_world
def test_an_error_in_taking_a_deferred_reply_fails_the_request():
    class Careless(Actor):
        @serves
        async def on_ask(self, request: Ask):
            return Deferred(lambda _reply: 1 / 0)

    world = small_world()
    serve(world, Careless, at="b/careless")

    [error] = ask_together(world, ("b/careless", Ask(1), 9))

    assert isinstance(error, ActorFailedError)
    assert world.hosts["b"].system.receiver.peers.under_way == 0
