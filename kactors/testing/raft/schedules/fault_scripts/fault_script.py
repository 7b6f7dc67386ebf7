"""A fault script: its name, the kinds of faults that it needs, and its steps."""

from collections.abc import Callable

import attrs

from kactors.testing.raft.adapters.protocol import Rng
from kactors.testing.raft.schedules.schedule import Kind, RaftFault

Steps = Callable[[Rng, int], list[RaftFault]]


@attrs.frozen
class FaultScript:
    """A sequence of faults in the shape of a known failure.

    Attributes:
        kinds: the kinds of fault that it needs.
        steps: draws the faults; the second argument is an election timeout in milliseconds.
        leases: whether it leads to reads that rely on a leader's lease.
    """

    name: str
    kinds: frozenset[Kind]
    steps: Steps
    leases: bool = False


def fault_script(*kinds: Kind, leases: bool = False) -> Callable[[Steps], FaultScript]:
    """Return a decorator that makes a script of a function that draws its faults."""
    return lambda steps: FaultScript(
        steps.__name__.replace("_", " "), frozenset(kinds), steps, leases
    )
