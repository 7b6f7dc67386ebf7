"""The orderly end of actors: stop accepting, finish what is in flight, stop in reverse order."""

from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from math import inf
from operator import contains, itemgetter
from typing import Final

from kactors.actors.cell import Cell
from kactors.actors.family import POLL_SECONDS, stop_siblings, wait_for_start
from kactors.actors.life import Life
from kactors.actors.logs import LOGGER
from kactors.actors.system import System
from kactors.actors.system_messages import SYSTEM
from kactors.actors.world_host import WorldHost
from kactors.runtime import current_time, move_on_after, sleep

SHUTDOWN_SECONDS: Final = 20.0
"""The default time for a shutdown, which fits into the 30 seconds that Kubernetes allows."""

_NAMED_MAX: Final = 20
"""The number of actors that the warning about a late shutdown names."""


async def shut_down(hosts: Collection[WorldHost], seconds: float) -> None:
    """Stop the actors of some hosts, which continue to serve each other; return within ``seconds``.

    Work in flight gets at most half of the time, so that the rest is left for `Actor.on_stop`.
    One-way messages are accepted until their actor stops, because work in flight may need them.
    """
    own = {host.name for host in hosts}
    deadline = current_time() + seconds / 2
    with move_on_after(seconds) as scope:
        for host in hosts:
            host.system.receiver.close_to_all_but(own)
            host.system.shutdown_deadline = host.system.now() + seconds / 2
        for host in hosts:
            for listener in tuple(host.system.on_shutdown):
                listener(own)
        await _wait_while([partial(_is_booting, host) for host in hosts], deadline)
        if cells := _in_order_of_deployment(hosts):
            await sleep(POLL_SECONDS)  # for what was sent last to arrive
            await _wait_while(
                [work for host in hosts for work in _in_flight(host.system)], deadline
            )
        await _wait_while([partial(_has_unfinished_work, hosts)], deadline)
        if cells:
            while cells and current_time() < deadline:
                # Not `end_at_rest`, after which the next would stop before a last message arrives.
                await wait_for_start(cell := cells.pop())
                cell.dismiss()
                await cell.wait_until_ended()
            await stop_siblings(cells)  # one by one, the others might not get their turn
        await _wait_while([partial(_owes_large_answer, host.system) for host in hosts], deadline)
    if scope.cancelled_caught:
        left = [str(cell.address) for cell in _in_order_of_deployment(hosts)]
        names = ", ".join(left[:_NAMED_MAX])
        if len(left) > _NAMED_MAX:
            names += f" and {len(left) - _NAMED_MAX} more"
        LOGGER.warning("the shutdown has taken %g s, so these are cancelled: %s", seconds, names)


def _is_booting(host: WorldHost) -> bool:
    return host.machine.up and not host.system.running and bool(host.deployment_numbers())


def _has_unfinished_work(hosts: Iterable[WorldHost]) -> bool:
    return any(host.system.unfinished and not host.system.has_ended for host in hosts)


def _in_order_of_deployment(hosts: Iterable[WorldHost]) -> list[Cell]:
    """Return the top-level actors; those that were started without a deployment come last."""
    order: dict[Cell, float] = {}
    for host in hosts:
        numbers = host.deployment_numbers()
        for name, cell in host.system.cells.items():
            if name != SYSTEM and not isinstance(cell.family.owner, Life):
                order[cell] = numbers.get(name, inf)
    return [cell for cell, _ in sorted(order.items(), key=itemgetter(1))]


def _in_flight(system: System) -> Iterator[Callable[[], bool]]:
    """Yield a function for each request and mailbox, which tells whether it is still unfinished."""
    for peer in system.receiver.peers:
        yield from (partial(contains, peer.serving, number) for number in peer.serving)
    for cell in system.cells.values():
        if cell.is_awaited():
            yield cell.is_awaited
        if (life := cell.life) is not None and (life.owed or _has_messages(life)):
            yield from (partial(contains, life.owed, reply) for reply in life.owed)
            yield partial(_has_messages, life)


def _owes_large_answer(system: System) -> bool:
    return bool(system.large_answers.kept_bytes or system.fetches)


def _has_messages(life: Life) -> bool:
    return life.is_running and not life.mailbox.idle


async def _wait_while(conditions: Iterable[Callable[[], bool]], deadline: float) -> None:
    """Wait until each condition has been false once, or until the deadline."""
    while (conditions := [holds for holds in conditions if holds()]) and current_time() < deadline:
        await sleep(POLL_SECONDS)
