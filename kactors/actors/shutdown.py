"""The orderly end of actors: stop accepting, finish what is in flight, stop in reverse order."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from math import inf
from operator import contains, itemgetter
from typing import Final

from kactors.actors.cell import Cell
from kactors.actors.life import Life
from kactors.actors.logs import LOGGER
from kactors.actors.system import System
from kactors.actors.system_messages import SYSTEM
from kactors.actors.world_host import WorldHost
from kactors.runtime import current_time, move_on_after, sleep

# Polling keeps all bookkeeping for a shutdown out of the path of each request.
_POLL_SECONDS: Final = 0.001

_Tree = defaultdict[Cell | None, list[Cell]]


async def shut_down(hosts: Collection[WorldHost], seconds: float) -> None:
    """Stop the actors of some hosts, which continue to serve each other; return within ``seconds``.

    Work in flight gets at most half of the time, so that the rest is left for `Actor.on_stop`.
    One-way messages are accepted until their actor stops, because work in flight may need them.
    """
    names = {host.name for host in hosts}
    deadline = current_time() + seconds / 2
    with move_on_after(seconds) as scope:
        for host in hosts:
            host.system.receiver.close_to_all_but(names)
        await _wait_while([partial(_is_booting, host) for host in hosts], deadline)
        if cells := _in_order_of_deployment(hosts):
            await sleep(_POLL_SECONDS)  # for what was sent last to arrive
            await _wait_while(
                [work for host in hosts for work in _in_flight(host.system)], deadline
            )
            await _stop_children(_by_parent(cells), None, deadline)
    if scope.cancelled_caught:
        left = ", ".join(str(cell.address) for cell in _in_order_of_deployment(hosts))
        LOGGER.warning("the shutdown has taken %g s, so these are cancelled: %s", seconds, left)


def _is_booting(host: WorldHost) -> bool:
    return host.machine.up and not host.system.running and bool(host.deployment_numbers())


def _in_order_of_deployment(hosts: Iterable[WorldHost]) -> dict[Cell, float]:
    """Return the actors with the numbers of their deployments; infinity if they have none."""
    order: dict[Cell, float] = {}
    for host in hosts:
        numbers = host.deployment_numbers()
        for name, cell in host.system.cells.items():
            if name != SYSTEM:
                order[cell] = numbers.get(name, inf)
    return dict(sorted(order.items(), key=itemgetter(1)))


def _in_flight(system: System) -> Iterator[Callable[[], bool]]:
    """Yield a function for each request and mailbox, which tells whether it is still unfinished."""
    for peer in system.receiver.peers:
        yield from (partial(contains, peer.serving, number) for number in peer.serving)
    for cell in system.cells.values():
        yield cell.is_awaited
        if (life := cell.life) is not None:
            yield from (partial(contains, life.owed, reply) for reply in life.owed)
            yield partial(_has_messages, life)


def _has_messages(life: Life) -> bool:
    return life.is_running and not life.mailbox.idle


def _by_parent(cells: Mapping[Cell, float]) -> _Tree:
    tree: _Tree = defaultdict(list)
    for cell, number in cells.items():
        parent = cell.system.cells.get(cell.address.name.rpartition("/")[0])
        tree[parent if number == inf else None].append(cell)
    return tree


async def _stop_children(tree: _Tree, parent: Cell | None, deadline: float) -> None:
    if parent is not None and tree[parent]:
        await sleep(_POLL_SECONDS)  # for the parent's last messages to arrive
    for cell in reversed(tree[parent]):
        await _stop(cell, tree, deadline)


async def _stop(cell: Cell, tree: _Tree, deadline: float) -> None:
    """Let an actor finish its work until the deadline, and stop it and then its children."""
    await _wait_while([cell.is_awaited], deadline)
    if (life := cell.life) is not None:
        life.stop_children = partial(_stop_children, tree, cell, deadline)
        cell.refuse_requests()
        await _wait_while([lambda: life.serving > life.streaming], deadline)
        if cell.life is life:
            cell.end_running()
        await _wait_while([partial(_has_messages, life)], deadline)
        if requests := life.serving - life.streaming:
            LOGGER.warning("%s is stopped with %d unanswered requests", cell.address, requests)
    cell.dismiss()
    if cell.life is not None:
        await cell.end_of_life()


async def _wait_while(conditions: Iterable[Callable[[], bool]], deadline: float) -> None:
    """Wait until each condition has been false once, or until the deadline."""
    while (conditions := [holds for holds in conditions if holds()]) and current_time() < deadline:
        await sleep(_POLL_SECONDS)
