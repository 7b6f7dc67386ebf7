"""The clients that execute the requests of a workload, and record the results."""

from __future__ import annotations

import json
from collections.abc import Iterable
from itertools import count
from typing import Any, Final

import attrs

from kactors.actors import Actor, handles
from kactors.checking.events import Event as HistoryEvent
from kactors.evidence.notice import Notice
from kactors.runtime import Event, current_time_ns, move_on_after, open_nursery, sleep
from kactors.runtime.clock import NANOSECONDS
from kactors.testing.maelstrom.messages import (
    Line,
    NodeFailed,
    RequestFailed,
    check_answer,
    failure_of,
    line_of,
    why_ignored,
)
lazy from kactors.testing.maelstrom.cluster import Cluster
lazy from kactors.testing.maelstrom.settings import Settings
lazy from kactors.testing.maelstrom.shapes import Shape
lazy from kactors.testing.maelstrom.workloads.workload import Workload

Body = dict[str, Any]
TIMEOUT_S: Final = 5.0
#: Between the end of the faults and the last reads.
_RECOVERY_S: Final = 10.0
#: For how long each of the last operations is repeated until it succeeds.
_FINAL_S: Final = 10.0


class Client:
    """Sends one request at a time to one node.

    Attributes:
        name: under which the node knows it.
        node: whom it asks.
        message_ids: start at 1 for each client, as in Maelstrom.
        offsets: the next offset of a log's consumer by key.
    """

    def __init__(self, clients: Clients, name: str, node: str) -> None:
        self._clients = clients
        self.name = name
        self.node = node
        self.message_ids = count(1)
        self.offsets: dict[str, int] = {}

    async def call(self, body: Body, timeout: float = TIMEOUT_S, **fields: Shape) -> Body:
        """Send a request and return the body of the answer.

        Args:
            timeout: the timeout in seconds.
            fields: the schema of the response; see `check_answer`.

        Raises:
            RequestFailed: the answer was an error, or did not come in time.
            NodeFailed: the answer has another schema.
        """
        answer = await self._clients.call(self, body, timeout)
        check_answer(self.node, body, answer, **fields)
        return answer


@attrs.define
class _Pending:
    """A request without an answer.

    Attributes:
        ignored: why the latest message to its client was not the answer.
    """

    message_id: int
    ignored: str = ""
    answered: Event = attrs.field(factory=Event)
    body: Body | None = None


class Clients(Actor):
    """All clients of a run, which execute its phases.

    Args:
        workload: the operations of the clients.
        settings: the rate and the duration of requests.

    Attributes:
        names: of all clients that there have been.
        history: every event, as Jepsen writes them.
        final_from: the position of the first event after the recovery.
        last_acknowledger: the node that has last acknowledged an operation other than a read.
        unread_nodes: the nodes on which no client has completed its final operations.
    """

    def __init__(self, cluster: Cluster, workload: Workload, settings: Settings) -> None:
        self._cluster = cluster
        self._workload = workload
        self._settings = settings
        self._pending: dict[str, _Pending] = {}
        self.names = {cluster.starter}
        # Workers beyond the concurrency make only the final reads, so that every node is read.
        self._processes = list(range(max(settings.concurrency, settings.node_count)))
        self._workers = [self._new_client(worker) for worker in self._processes]
        self._free = list(range(settings.concurrency))
        self._freed = Event()
        self.history: list[HistoryEvent] = []
        self.final_from = 0
        self.last_acknowledger = ""
        self.unread_nodes: set[str] = set()

    async def on_start(self) -> None:
        """Start when all nodes are initialised."""
        self._chance = self.random("requests")
        self.start_soon(self._run)

    @handles
    def deliver(self, line: Line) -> None:
        """Process a response; late ones are ignored."""
        message = json.loads(line.text)
        if (pending := self._pending.get(message["dest"])) is None:
            return
        pending.ignored = why_ignored(message["body"], pending.message_id)
        if not pending.ignored:
            del self._pending[message["dest"]]
            pending.body = message["body"]
            pending.answered.set()

    async def call(self, client: Client, body: Body, timeout: float) -> Body:
        """Send a request for a client; see `Client.call`."""
        pending = self._pending[client.name] = _Pending(next(client.message_ids))
        address = self._cluster.address(client.node)
        assert address is not None
        request = {**body, "msg_id": pending.message_id}
        self.send(address, Line(line_of(client.name, client.node, request)))
        with move_on_after(timeout):
            await pending.answered.wait()
        self._pending.pop(client.name, None)
        if pending.body is None:
            raise RequestFailed(0, f"no answer within {timeout:g} s{pending.ignored}")
        if pending.body.get("type") == "error":
            raise failure_of(pending.body)
        return pending.body

    def _new_name(self) -> str:
        name = f"c{len(self.names)}"
        self.names.add(name)
        return name

    def _new_client(self, worker: int) -> Client:
        nodes = self._cluster.nodes
        return Client(self, self._new_name(), nodes[worker % len(nodes)])

    async def _run(self) -> None:
        """Prepare the nodes, generate operations, then run the final ones."""
        await self._cluster.ready.wait()
        try:
            for number in range(len(self._cluster.nodes)):
                await self._workload.prepare(self._new_client(number))
        except (NodeFailed, RequestFailed) as problem:
            text = f"the nodes could not be prepared: {problem}"
            self._cluster.fail(Notice("node-not-ready", text, step="topology"))
            return
        self._cluster.begin_faults()
        with move_on_after(self._settings.time_limit):
            await self._generate()
        while len(self._free) < self._settings.concurrency:
            await self._wait_for_free()
        self._cluster.end_faults()
        self.final_from = len(self.history)
        finals = [self._workload.final(client) for client in self._workers]
        if any(finals):
            await sleep(_RECOVERY_S)
            self.unread_nodes.update(self._cluster.nodes)
            async with open_nursery() as nursery:
                for worker, final in enumerate(finals):
                    nursery.start_soon(self._finish, worker, final)
        self._cluster.end()

    async def _generate(self) -> None:
        """Start operations at the configured rate until the time limit."""
        if not self._settings.rate:
            await sleep(self._settings.time_limit)
        while True:
            await sleep(self._chance.random() * 2 / self._settings.rate)
            while not self._free:
                await self._wait_for_free()
            worker = self._free.pop(self._chance.below(len(self._free)))
            name, value = self._workload.next()
            self.start_soon(self._work, worker, name, value)

    async def _wait_for_free(self) -> None:
        self._freed = Event()
        await self._freed.wait()

    async def _work(self, worker: int, name: str, value: Any) -> None:
        """Execute one operation, then release its worker."""
        await self._invoke(worker, name, value)
        self._free = sorted([*self._free, worker])
        self._freed.set()

    async def _finish(self, worker: int, final: Iterable[tuple[str, Any]]) -> None:
        """Execute the final operations of a worker, with retries."""
        for name, value in final:
            end_ns = current_time_ns() + _FINAL_S * NANOSECONDS
            while not await self._invoke(worker, name, value):
                if current_time_ns() >= end_ns:
                    return
                await sleep(0.5)
        self.unread_nodes.discard(self._workers[worker].node)

    async def _invoke(self, worker: int, name: str, value: Any) -> bool:
        """Execute one operation, and record its events; return whether it succeeded."""
        process, client = self._processes[worker], self._workers[worker]
        self._record_event(process, "invoke", name, value)
        try:
            answer = await self._workload.invoke(client, name, value)
        except (RequestFailed, NodeFailed) as problem:
            if isinstance(problem, NodeFailed):
                self._cluster.fail(problem.finding, can_go_on=True)
                if self._cluster.ended_early:
                    return True
            is_refused = isinstance(problem, RequestFailed) and problem.definite
            certain = is_refused or name in self._workload.idempotent
            self._record_event(process, "fail" if certain else "info", name, value, str(problem))
            if not certain:  # Its process may still be at it: a new one goes on.
                self._processes[worker] += len(self._processes)
                client.name = self._new_name()
            return False
        self._record_event(process, "ok", name, answer)
        self._cluster.count_success()
        if name != "read":
            self.last_acknowledger = client.node
        return True

    def _record_event(
        self, process: int, kind: str, name: str, value: Any, error: Any = None
    ) -> None:
        self.history.append(
            HistoryEvent(
                line=len(self.history) + 1,
                process=process,
                type=kind,
                f=name,
                value=value,
                time_ns=current_time_ns(),
                error=error,
            )
        )
