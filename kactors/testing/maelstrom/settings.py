"""The settings of a test, with the names and defaults of Maelstrom's options."""

from pathlib import Path

import attrs

from kactors.faults import FaultPlan
from kactors.runtime.sim.timing import TimingName


@attrs.frozen(kw_only=True)
class Settings:
    """All settings that determine a run of the program.

    Attributes:
        workload: the name of one of `kactors.testing.maelstrom.workloads.WORKLOADS`.
        command: the program and its arguments.
        folder: the folder for the nodes' files.
        seed: decides messages, faults and requests.
        node_count: the number of nodes.
        rate: requests in a second, of all clients together.
        time_limit: seconds of virtual time in which they are made.
        concurrency: the number of clients.
        latency_ms: mean latency between nodes.
        latency_dist: ``constant``, ``uniform`` or ``exponential``.
        nemesis: kinds of faults, see `kactors.testing.maelstrom.nemesis`.
        nemesis_interval: mean seconds between two steps of each.
        plan: faults instead of those.
        topology: the neighbours that ``broadcast`` tells.
        key_count, max_txn_length, max_writes_per_key: the limits of transactions and logs.
        consistency_model: the consistency models of transactions, separated by commas.
        availability: the share of requests that must succeed; None if any will do.
        timing: the races that the seed explores, as for `kactors.actors.World`.
        accepted: the values of ``--accept``; the run goes on after these findings if it can.
    """

    workload: str
    command: tuple[str, ...]
    folder: Path
    seed: int = 0
    node_count: int = 5
    rate: float = 5.0
    time_limit: float = 60.0
    concurrency: int = 5
    latency_ms: float = 0.0
    latency_dist: str = "constant"
    nemesis: tuple[str, ...] = ()
    nemesis_interval: float = 10.0
    plan: FaultPlan | None = None
    topology: str = "grid"
    key_count: int = 10
    max_txn_length: int = 4
    max_writes_per_key: int = 16
    consistency_model: str = "strict-serializable"
    availability: float | None = None
    timing: TimingName = "ideal"
    accepted: tuple[str, ...] = ()

    @property
    def nodes(self) -> list[str]:
        """The names of the nodes: ``n0`` and so on."""
        return [f"n{number}" for number in range(self.node_count)]
