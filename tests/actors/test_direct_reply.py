"""Requests within one live host that are handed over without bytes."""

import pytest

from kactors.actors.actor import Actor
from kactors.actors.errors import ActorFailedError, NoSuchActorError, OverloadedError, RequestError
from kactors.actors.handlers import serves_later
from kactors.actors.live_world import LiveWorld
from kactors.actors.mailbox import MailboxPolicy
from kactors.actors.pending_reply import PendingReply
from kactors.transport.envelope import Address
from kactors.transport.memory import MemoryHub
from tests.actors.test_request_later import Double, Doubled
from tests.actors.test_sender import runs, until
from tests.loops import both_loops, run_chosen

SERVER = Address("a", "server")


class Keeper(Actor):
    """Keeps what it is asked, answers to 1, and fails at 0."""

    mailbox = MailboxPolicy(requests_max=2)

    def __init__(self) -> None:
        self.kept: list[tuple[Double, PendingReply[Doubled]]] = []

    @serves_later
    def double(self, request: Double, reply: PendingReply[Doubled]) -> None:
        """Keep the request, or answer."""
        if request.number == 0:
            raise ValueError("zero")
        if request.number == 1:
            reply.answer(Doubled(2))
        else:
            self.kept.append((request, reply))


@both_loops
def test_a_direct_request_is_served_as_any_other() -> None:
    """The message is the same object; limits, withdrawal and failures count as always."""
    keepers: list[Keeper] = []
    answers: list[object] = []

    def keeper() -> Keeper:
        keepers.append(Keeper())
        return keepers[-1]

    async def main() -> None:
        async with LiveWorld(seed=1) as world:
            host = world.add_host("a", lambda _: MemoryHub().transport("a"))
            host.deploy(keeper, "server")
            host.deploy(Actor, "caller")
            await until(lambda: runs(world, "a/server") and runs(world, "a/caller"))
            caller = host.system.cells["caller"].actor
            assert caller is not None

            def ask(number: int, target: Address = SERVER) -> tuple[Double, int]:
                message = Double(number)
                asked = caller.request_later(target, message, answers.append, directly=True)
                return message, asked

            ask(1)
            assert answers == [Doubled(2)]
            (message, first), (_, second) = ask(2), ask(3)
            assert keepers[0].kept[0][0] is message
            ask(4)  # one too many
            assert type(answers.pop()) is OverloadedError
            caller.withdraw(second)
            for _, reply in keepers[0].kept:
                reply.answer(Doubled(first))
                reply.answer(Doubled(0))  # only the first counts
            assert answers == [Doubled(2), Doubled(first)]
            # The withdrawal is a message, and others wait behind it.
            await until(lambda: host.system.sender.is_direct(SERVER))
            ask(5)
            ask(0)
            assert type(answers.pop()) is ActorFailedError
            await until(lambda: len(answers) == 3)  # the end of that life answers what it owes
            assert isinstance(answers.pop(), RequestError)
            ask(1, Address("a", "nobody"))
            await until(lambda: len(answers) == 3)
            assert type(answers.pop()) is NoSuchActorError
            assert host.system.pending == 0

    run_chosen(main)


@both_loops
def test_a_refusal_that_a_relay_passes_on_does_not_say_that_the_relay_has_not_run() -> None:
    class Busy(Actor):
        @serves_later
        def double(self, _request: Double, _reply: PendingReply[Doubled]) -> None:
            raise OverloadedError(str(SERVER), 5)

    class Relay(Actor):
        @serves_later
        def double(self, request: Double, reply: PendingReply[Doubled]) -> None:
            self.request_later(SERVER, request, reply.refuse, directly=True)

    async def main() -> None:
        async with LiveWorld(seed=1) as world:
            host = world.add_host("a")
            host.deploy(Busy, "server")
            host.deploy(Relay, "relay")
            await until(lambda: runs(world, "a/server") and runs(world, "a/relay"))
            with pytest.raises(ActorFailedError):
                await host.system.ref("a/relay").request(Double(1))

    run_chosen(main)


@both_loops
def test_a_direct_refusal_leaves_the_error_of_the_server_as_it_is() -> None:
    raised: list[Exception] = []
    answers: list[object] = []

    class Busy(Actor):
        @serves_later
        def double(self, _request: Double, _reply: PendingReply[Doubled]) -> None:
            raised.append(OverloadedError(str(SERVER), 5))
            raise raised[0]

    async def main() -> None:
        async with LiveWorld(seed=1) as world:
            host = world.add_host("a")
            host.deploy(Busy, "server")
            host.deploy(Actor, "caller")
            await until(lambda: runs(world, "a/server") and runs(world, "a/caller"))
            caller = host.system.cells["caller"].actor
            caller.request_later(SERVER, Double(1), answers.append, directly=True)

    run_chosen(main)

    assert [type(answer) for answer in answers] == [OverloadedError]
    assert raised[0].__traceback__ is not None
