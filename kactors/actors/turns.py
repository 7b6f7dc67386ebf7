"""Turns of serial actors, and the detection of requests that wait for each other in a cycle.

A *turn* is one run of a handler that keeps a serial actor busy: its own handler, or that of another
actor whose answer it awaits. A turn records its unanswered requests, and marks their envelopes.

Only a marked request that has to wait for a serial actor can close a cycle. Its host then sends a
probe along the unanswered requests of that actor's turn, and from there along those of the turns
that they wait for. If the probe comes back to the request, that is refused. Unlike a list of
callers in each request, this also finds chains that have begun independently, and the envelope
keeps its format. Source: the edge chasing of Chandy, Misra and Haas.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextvars import ContextVar, copy_context
from typing import Any, Final

from kactors.actors.system_messages import SYSTEM, CycleProbe, WaitingRequest
from kactors.runtime.sim.user_tasks import InContext
from kactors.transport.envelope import Address, Envelope

IN_TURN: Final = 1
"""The `Envelope.number` of a request that a turn waits for."""

Turn = dict[int, tuple[Address, Address]]
"""The source and the target of each unanswered request of a turn, by its number."""

TURN: Final[ContextVar[Turn | None]] = ContextVar("TURN", default=None)
"""The turn to which the running code belongs."""


def in_turn(turn: Turn, handler: Awaitable[None]) -> InContext:
    """Wrap the coroutine of a handler, so that it records its unanswered requests in ``turn``."""
    # The simulated tasks of kactors' own actors share one context, so the handler gets its own.
    context = copy_context()
    context.run(TURN.set, turn)
    return InContext(context, handler)


def outside_of_turn[T](function: Callable[..., T], *args: Any, **options: Any) -> T:
    """Call a function that starts a task for which the present turn does not wait."""
    if TURN.get() is None:
        return function(*args, **options)
    token = TURN.set(None)
    try:
        return function(*args, **options)
    finally:
        TURN.reset(token)


def first_probe(envelope: Envelope) -> CycleProbe:
    """Return the probe for a request that has to wait."""
    source, target = str(envelope.source), str(envelope.target)
    return CycleProbe((WaitingRequest(source, envelope.source_incarnation, envelope.id, target),))


def next_probes(
    probe: CycleProbe, turn: Turn, incarnation: int
) -> list[tuple[Address, CycleProbe]]:
    """Return a longer probe for each request of a turn, with the address to send it to."""
    probes = []
    for number, (source, target) in turn.items():
        request = WaitingRequest(str(source), incarnation, number, str(target))
        if request not in probe.path[1:]:  # or the probe would circle in a cycle of others
            probes.append((Address(target.host, SYSTEM), CycleProbe((*probe.path, request))))
    return probes
