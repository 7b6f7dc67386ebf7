"""The orders of messages and of the turns of tasks that the default timing explores."""

import pytest

from kactors import runtime
from kactors.actors import Actor, Request, World, handles, message, serves

pytestmark = pytest.mark.slow


@message("turns.note")
class Note:
    """A text to record."""

    text: str


@message("turns.begin")
class Begin:
    """The order to start a method as a task."""

    method: str


@message("turns.ask")
class Ask(Request):
    """A request that is answered at once."""


class Subject(Actor):
    """Records what happens to it, in order."""

    seen: list

    @handles
    def note(self, note: Note):
        self.seen.append(note.text)

    @handles
    def begin(self, begin: Begin):
        self.start_soon(getattr(self, begin.method))

    @serves
    def ask(self, _: Ask):
        if "wants a note" in self.seen:
            self.send(self.address, Note("note"))
        else:
            self.stop()
        return "answer"

    async def count(self):
        for number in range(3):
            self.seen.append(number)
            await runtime.checkpoint()

    async def send_in_some_turns(self):
        for turns in range(15):
            await runtime.sleep(0.01)
            for _ in range(turns):
                await runtime.checkpoint()
            self.send(self.address, Note("message"))
            await runtime.checkpoint()
            self.seen.append("next turn")

    async def ask_itself(self):
        self.seen.append(await self.request(self.address, Ask()))

    async def ask_for_a_note(self):
        self.seen.append("wants a note")
        await self.ask_itself()

    async def sleep_beside_counting(self):
        self.start_soon(self.count)
        await runtime.sleep(0)
        self.seen.append("slept")


def orders(*messages, uses_asyncio, base=Subject, seeds=20, **settings):
    """Return what the actor has seen, with each seed, after another host has sent the messages."""

    async def send(system):
        await runtime.sleep(0.1)
        for one in messages:
            system.ref("a/x").send(one)

    seen_orders = set()
    for seed in range(seeds):
        actor = type("Configured", (base,), {"seen": [], "uses_asyncio": uses_asyncio})
        with World(seed, **settings) as world:
            world.add_host("a").deploy(actor, "x")
            world.add_host("client")
            world.call("client", send)
            world.run_for(1)
        seen_orders.add(tuple(actor.seen))
    return seen_orders


on_both = pytest.mark.parametrize("uses_asyncio", [False, True])


@on_both
def test_a_message_can_come_between_any_two_turns_of_a_task(uses_asyncio):
    seen_orders = orders(Begin("count"), Note("note"), uses_asyncio=uses_asyncio, seeds=100)
    assert {order.index("note") for order in seen_orders} == {0, 1, 2, 3}


@on_both
def test_a_message_never_overtakes_the_next_turn_of_its_sender(uses_asyncio):
    seen_orders = orders(Begin("send_in_some_turns"), uses_asyncio=uses_asyncio)
    assert seen_orders == {("next turn", "message") * 15}


@on_both
def test_an_answer_within_a_host_can_arrive_before_its_actor_has_stopped(uses_asyncio):
    assert ("answer",) in orders(Begin("ask_itself"), uses_asyncio=uses_asyncio)


@on_both
def test_an_answer_within_a_host_stays_behind_an_earlier_message(uses_asyncio):
    seen_orders = orders(Begin("ask_for_a_note"), uses_asyncio=uses_asyncio)
    assert seen_orders == {("wants a note", "note", "answer")}


def test_a_sleep_of_no_time_takes_one_turn_unless_the_timing_is_ideal():
    begin = Begin("sleep_beside_counting")
    assert {order.index("slept") for order in orders(begin, uses_asyncio=False)} == {1, 3}
    assert orders(begin, uses_asyncio=False, timing="ideal") == {(0, 1, 2, "slept")}


@message("turns.hint")
class Hint(Request):
    """A request that takes a shortcut."""


def test_an_answer_within_a_host_stays_behind_a_request_on_a_shortcut():
    class Hinted(Subject):
        @serves
        async def ask(self, _: Ask):
            self.start_soon(self.request, self.address, Hint())
            await runtime.sleep(1e-9)
            return "answer"

        @serves
        def hint(self, _: Hint):
            self.seen.append("hint")

    seen_orders = orders(Begin("ask_itself"), base=Hinted, uses_asyncio=False, shortcuts=(Hint,))
    assert seen_orders == {("hint", "answer")}
