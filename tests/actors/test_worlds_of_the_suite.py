"""The suite's world with shortcuts does take them, and its other simulated world does not."""

from typing import Any

import pytest

from kactors.actors import PendingReply, System, serves_later
from tests.actors.cast import Answer, Ask, Count, Server, SlowAsk, ask, serve, small_world


class Later(Server):
    """Answers through a `PendingReply`."""

    @serves_later
    def ask(self, request: Ask, reply: PendingReply[Answer]) -> None:  # type: ignore[override]
        reply.answer(Answer(request.number))


async def count(system: System) -> list[int]:
    async with system.ref("b/server").open_stream(Count(100, 0.01)) as notes:
        return [note.number async for note in notes]


def test_requests_and_events_need_envelopes_only_without_shortcuts(
    request: pytest.FixtureRequest,
) -> None:
    with small_world() as world:
        serve(world, Later)
        assert [ask(world, SlowAsk(1, 0.0)), ask(world, Ask(2))] == [Answer(1), Answer(2)]
        hosts: Any = world.hosts.values()
        for_requests = sum(host.system.transport.statistics()["sent"] for host in hosts)
        assert len(world.call("a", count)) == 100
        in_all = sum(host.system.transport.statistics()["sent"] for host in hosts)
    if "shortcuts" in request.node.callspec.id:
        assert (for_requests, in_all < 10) == (0, True)
    else:
        assert (for_requests, in_all > 100) == (4, True)
