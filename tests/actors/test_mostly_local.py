"""Live actors share messages only in a process that asks for it."""

from typing import Any

import pytest

from kactors.actors import Actor, Request, serves
from kactors.actors.system import System
from kactors.transport.envelope import Address
from kactors.wire import message
from kactors.wire.sharing import separate
from tests.actors.test_isolation import run_in


@message("test.mostly-local.question", shared=True)
class Question(Request[bool]):
    """A message that nobody changes."""


@pytest.mark.live
@pytest.mark.parametrize("mostly_local", [False, True])
def test_a_receiver_gets_the_senders_object_only_in_a_mostly_local_process(
    mostly_local: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(System, "mostly_local", mostly_local)
    sent = Question()

    class Receiver(Actor):
        @serves
        def answer(self, received: Question) -> bool:
            return received is sent

    async def ask(system: System, _world: Any) -> bool:
        return await system.outgoing.request(
            Address("client", "test"), Address("server", "receiver"), sent
        )

    with separate():  # empties the table, in which the other case may have left the message
        pass
    answer = run_in("asyncio", lambda w: w.add_host("server").deploy(Receiver, "receiver"), ask)

    assert answer is mostly_local
