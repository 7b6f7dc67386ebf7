"""The pods on all nodes, by row, in order of descending importance."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from kactors.api.labels import LabelSelector
from kactors.api.pods import HostPort, ports_conflict
from kactors.scheduler.cache import Cache
from kactors.scheduler.label_index import LabelledNumbers
from kactors.scheduler.node_info import ClusterSnapshot, NodeInfo
from kactors.scheduler.plugins.victims import by_importance
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import Nominator
from kactors.scheduler.requirements import Requirements
from kactors.scheduler.vector.columns import Rearrangement

# Kinds of pods: those that are the same to all other pods have one number.
#
# What a pod asks of others is answered once for each kind, and looked up for thousands of pods.


Table = NDArray[np.int64]
"""A number for each kind; the last one is for no pod at all."""
More = Callable[[Table], NDArray[np.int64]]
"""Maps a table to each row's additional amount: the sum over the changed pods."""


_ALWAYS: Final = ("anti-affinity", "pods", "priority", "cpu", "memory", "disk")


class PodKinds:
    """Numbers pods so that equal requirements, namespace and labels give equal numbers."""

    _FIRST: Final = 64

    def __init__(self) -> None:
        self.examples: list[PodInfo] = []
        self._numbers: dict[tuple[object, ...], int] = {}
        self._labels = LabelledNumbers()
        self._of_needs: dict[Requirements, list[int]] = {}
        self._ports: dict[tuple[str, int], list[int]] = {}
        self._amounts: dict[str, Table] = {
            name: np.zeros(self._FIRST, np.int64) for name in _ALWAYS
        }

    def __len__(self) -> int:
        return len(self.examples)

    def of(self, pod: PodInfo) -> int:
        """Return the number of a pod's kind."""
        needs = pod.needs
        key = (needs, pod.namespace, *pod.labels.items())
        kind_number = self._numbers.get(key)
        if kind_number is None:
            kind_number = self._numbers[key] = len(self.examples)
            self.examples.append(pod)
            self._labels.add(pod, kind_number)
            self._of_needs.setdefault(needs, []).append(kind_number)
            for protocol, _, number in needs.host_ports:
                self._ports.setdefault((protocol, number), []).append(kind_number)
            self._write_kind(kind_number, needs)
        return kind_number

    def _write_kind(self, number: int, needs: Requirements) -> None:
        wanted = needs.requests
        if number + 1 >= len(self._amounts["priority"]):
            self._amounts = {
                name: np.concatenate((column, np.zeros_like(column)))
                for name, column in self._amounts.items()
            }
        for name, table in self._amounts.items():
            match name:
                case "pods":
                    table[number] = 1
                case "anti-affinity":
                    table[number] = bool(needs.anti_affinity)
                case "priority":
                    table[number] = needs.priority
                case "cpu":
                    table[number] = wanted.cpu_milli
                case "memory":
                    table[number] = wanted.memory_bytes
                case "disk":
                    table[number] = wanted.ephemeral_bytes
                case _:
                    table[number] = wanted.scalars.get(name, 0)

    def amounts(self, name: str) -> Table:
        """Return an amount for each kind: its priority, requests, or the number of pods."""
        column = self._amounts.get(name)
        if column is None:
            column = self._amounts[name] = np.zeros_like(self._amounts["cpu"])
            for needs, numbers in self._of_needs.items():
                if name in needs.requests.scalars:
                    column[numbers] = needs.requests.scalars[name]
        return column

    def matching(
        self,
        namespaces: Iterable[str] | None,
        selector: LabelSelector,
        matches: Callable[[PodInfo], bool],
    ) -> Table:
        """Return 1 for the selected kinds, and 0 for others.

        Args:
            namespaces: the namespaces of the pods; None for all.
            selector: a selector that all selected pods match.
            matches: decides whether a pod with a matching selector counts.
        """
        examples = self.examples
        numbers = self._labels.candidates(namespaces, selector)
        return self._indicator_table([number for number in numbers if matches(examples[number])])

    def with_needs(self, needs: Requirements) -> Table:
        """Return 1 for the kinds with these requirements, 0 for others."""
        return self._indicator_table(self._of_needs.get(needs, ()))

    def with_ports(self, ports: Sequence[HostPort]) -> Table:
        """Return 1 for the kinds that have one of these host ports, 0 for others."""
        numbers = {
            number: None
            for port in ports
            for number in self._ports.get((port[0], port[2]), ())
            for other in self.examples[number].needs.host_ports
            if ports_conflict(port, other)
        }
        return self._indicator_table([*numbers])

    def _indicator_table(self, numbers: Sequence[int]) -> Table:
        table = np.zeros(len(self.examples) + 1, np.int64)
        table[np.array(numbers, np.intp)] = 1
        return table


#: The start time of pods that have not started: later than all others.
NOT_STARTED = np.iinfo(np.int64).max


class Occupants:
    """The kinds and start times of the pods on each node.

    Attributes:
        numbers: the numbers of each row and place; -1 where there is no pod.
        started: nanoseconds since the epoch.
        pods: the pods of each row.
        nodes: the node of each row.
    """

    def __init__(self, cache: Cache, nodes: Sequence[NodeInfo], kinds: PodKinds) -> None:
        self.kinds = kinds
        self._cache = cache
        self._position = len(cache.restarts)
        self._forgotten = cache.forgotten
        self.nodes = nodes
        self._versions = [-1] * len(nodes)
        self._dirty: dict[int, None] = dict.fromkeys(range(len(nodes)))
        self.pods: list[Sequence[PodInfo]] = [()] * len(nodes)
        width = max([len(node.pods) for node in nodes], default=0)
        self.numbers: NDArray[np.int32] = np.full((len(nodes), width), -1, np.int32)
        self.started: NDArray[np.int64] = np.zeros((len(nodes), width), np.int64)

    def touch(self, row: int) -> None:
        """Record that a pod was added to or removed from a row."""
        self._dirty[row] = None

    def recheck(self) -> None:
        """Compare all rows with the cache, because changes may have been missed."""
        versions = self._versions
        self._dirty = {
            row: None for row, node in enumerate(self.nodes) if node.version != versions[row]
        }
        self._forgotten, self._position = self._cache.forgotten, len(self._cache.restarts)

    def rearrange(self, change: Rearrangement) -> None:
        """Move the results to the new rows of their nodes."""
        self.nodes = change.nodes
        take, dirty = change.take.tolist(), self._dirty
        self.pods = [self.pods[row] for row in take]
        self._versions = [self._versions[row] for row in take]
        self.numbers, self.started = self.numbers[change.take], self.started[change.take]
        self._dirty = {row: None for row, before in enumerate(take) if before in dirty}
        for row in change.fresh:
            self._dirty[row] = None
            self._versions[row] = -1  # `recheck` must not trust the version of another node

    def refresh(self) -> None:
        """Update the changed rows."""
        restarts = self._cache.restarts
        if self._forgotten != self._cache.forgotten:
            self.recheck()
        for position in range(self._position, len(restarts)):
            if restarts[position].row >= 0:
                self._dirty[restarts[position].row] = None
        self._position = len(restarts)
        if self._dirty:
            self._read_rows([*self._dirty])
            self._dirty = {}

    def _read_rows(self, rows: list[int]) -> None:
        pods: list[PodInfo] = []
        counts = []
        for row in rows:
            node = self.nodes[row]
            self.pods[row], self._versions[row] = by_importance(node.pods.values()), node.version
            pods += self.pods[row]
            counts.append(len(node.pods))
        count, width = max(counts), self.numbers.shape[1]
        if count > width:
            more = ((0, 0), (0, max(count - width, width // 2)))
            self.numbers = np.pad(self.numbers, more, constant_values=-1)
            self.started = np.pad(self.started, more)
        indices, slots = (np.arange(count) < np.array(counts)[:, None]).nonzero()
        places = np.array(rows)[indices], slots
        self.numbers[rows] = -1
        self.numbers[places] = [*map(self.kinds.of, pods)]
        self.started[places] = [
            NOT_STARTED if pod.started_ns is None else pod.started_ns for pod in pods
        ]


Numbers = NDArray[np.int64]


_NOWHERE: Final = -1


class Nominations:
    """The nominated pods as arrays, kept up to date with a `Nominator`.

    Attributes:
        most_volumes: no nominated pod has more volumes than this.
    """

    _FIRST: Final = 64

    def __init__(self, nominator: Nominator, kinds: PodKinds) -> None:
        self.nominator = nominator
        self._kinds = kinds
        self._epoch = -1
        self._rebuild()

    def _rebuild(self) -> None:
        nominator = self.nominator
        self._forgotten, self._position = nominator.forgotten, len(nominator.changes)
        self._places: dict[str, int] = {}
        self.most_volumes = 0
        self._free: list[int] = []
        self._nodes: list[str] = []
        self._table: Numbers = np.full((3, self._FIRST), _NOWHERE, np.int64)
        for node in tuple(nominator.nodes()):
            for pod in nominator.pods_of(node):
                self._add_nomination(pod, node)
        self._epoch = -1

    def beside(self, pod: PodInfo, snapshot: ClusterSnapshot) -> tuple[Numbers, Numbers]:
        """Return the row and kind of each nominated pod at least as important as ``pod``."""
        self._apply_changes(snapshot)
        rows, kinds, priorities = self._table[:, : len(self._nodes)]
        counts = (rows >= 0) & (priorities >= pod.priority)
        own = self._places.get(pod.uid)
        if own is not None:
            counts[own] = False
        return rows[counts], kinds[counts]

    def _apply_changes(self, snapshot: ClusterSnapshot) -> None:
        nominator = self.nominator
        if nominator.forgotten != self._forgotten:
            self._rebuild()
        changes = nominator.changes
        for position in range(self._position, len(changes)):
            pod, node = changes[position]
            if node is None:
                self._remove_nomination(pod.uid)
            else:
                self._add_nomination(pod, node)
                if snapshot.epoch == self._epoch:
                    self._update_row_of(self._places[pod.uid], snapshot)
        self._position = len(changes)
        if snapshot.epoch != self._epoch:
            self._epoch = snapshot.epoch
            for slot in self._places.values():
                self._update_row_of(slot, snapshot)

    def _add_nomination(self, pod: PodInfo, node: str) -> None:
        self._remove_nomination(pod.uid)
        if self._free:
            slot = self._free.pop()
            self._nodes[slot] = node
        else:
            slot = len(self._nodes)
            self._nodes.append(node)
            if slot >= self._table.shape[1]:
                more = np.full_like(self._table, _NOWHERE)
                self._table = np.concatenate((self._table, more), axis=1)
        self._places[pod.uid] = slot
        if pod.volumes is not None:
            self.most_volumes = max(self.most_volumes, volume_count(pod))
        self._table[1:, slot] = self._kinds.of(pod), pod.priority

    def _update_row_of(self, slot: int, snapshot: ClusterSnapshot) -> None:
        node = snapshot.get(self._nodes[slot])
        self._table[0, slot] = _NOWHERE if node is None else node.row

    def _remove_nomination(self, uid: str) -> None:
        slot = self._places.pop(uid, None)
        if slot is not None:
            self._table[0, slot] = _NOWHERE
            self._free.append(slot)


def volume_count(pod: PodInfo) -> int:
    """Return the most attachments that a pod can need."""
    return 0 if pod.volumes is None else len(pod.volumes.claims) + len(pod.volumes.disks)


def more_beside(beside: tuple[Numbers, Numbers], rows: Numbers, count: int) -> More:
    """Return the amounts that nominated pods add to some rows.

    Args:
        beside: the result of `Nominations.beside`.
        count: the number of all rows.
    """
    indices, kinds = beside

    def more(table: Table) -> Numbers:
        """Return the sums of a table by node."""
        sums = np.zeros(count, np.int64)
        np.add.at(sums, indices, table[kinds])
        return sums[rows]

    return more
