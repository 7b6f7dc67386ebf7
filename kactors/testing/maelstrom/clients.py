"""The clients that execute the requests of a workload, and record the results."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import attrs
import orjson

from kactors.actors import Actor, handles
from kactors.checking.events import Event as HistoryEvent
from kactors.runtime import Event, current_time_ns, move_on_after, sleep
from kactors.testing.maelstrom.messages import Line, NodeFailed, Shape, check_answer, line_of
from kactors.testing.maelstrom.workloads.workload import PRECONDITION_FAILED

if TYPE_CHECKING:
    from kactors.testing.maelstrom.cluster import Cluster
    from kactors.testing.maelstrom.settings import Settings
    from kactors.testing.maelstrom.workloads.workload import Workload

Body = dict[str, Any]
TIMEOUT_S: Final = 5.0
#: Between the end of the faults and the last reads.
_RECOVERY_S: Final = 10.0
_FINAL_S: Final = 10.0
#: Errors after which a request was not carried out, and never will be.
_PRECONDITION_FAILED: Final = 22
_DEFINITE: Final = frozenset({1, 10, 11, 12, 14, 20, 21, 22, 30})


class RequestFailed(Exception):
    """A node has answered with an error, or not at all.

    Attributes:
        code: as the protocol numbers errors; 0 for a timeout.
        definite: whether the request was certainly not carried out.
    """

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code
        self.definite = code in _DEFINITE


class Client:
    """Sends one request at a time to one node.

    Attributes:
        name: under which the node knows it.
        node: whom it asks.
        offsets: the next offset of a log's consumer by key.
    """

    def __init__(self, clients: Clients, name: str, node: str) -> None:
        self._clients = clients
        self.name = name
        self.node = node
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
    """A request without an answer."""

    answered: Event = attrs.field(factory=Event)
    body: Body | None = None


class Clients(Actor):
    """All clients of a run, which execute its phases.

    Args:
        workload: the operations of the clients.
        settings: the rate and the duration of requests.

    Attributes:
        history: every event, as Jepsen writes them.
        final_from: the position of the first event after the recovery.
        last_acknowledger: the node that has last acknowledged an operation other than a read.
    """

    def __init__(self, cluster: Cluster, workload: Workload, settings: Settings) -> None:
        self._cluster = cluster
        self._workload = workload
        self._settings = settings
        self._pending: dict[tuple[str, int], _Pending] = {}
        self._last_id = 0
        self._last_client = 0
        self._crashes = [0] * settings.concurrency
        self._free = list(range(settings.concurrency))
        self._freed = Event()
        self.history: list[HistoryEvent] = []
        self.final_from = 0
        self.last_acknowledger = ""

    async def on_start(self) -> None:
        """Start when all nodes are initialised."""
        self._chance = self.random("requests")
        self._workers = [self._new_client(number) for number in range(self._settings.concurrency)]
        self.start_soon(self._run)

    @handles
    def deliver(self, line: Line) -> None:
        """Process a response; late ones are ignored."""
        message = orjson.loads(line.text)
        pending = self._pending.pop((message["dest"], message["body"].get("in_reply_to")), None)
        if pending is not None:
            pending.body = message["body"]
            pending.answered.set()

    async def call(self, client: Client, body: Body, timeout: float) -> Body:
        """Send a request for a client; see `Client.call`."""
        self._last_id += 1
        key = client.name, self._last_id
        pending = self._pending[key] = _Pending()
        address = self._cluster.address(client.node)
        assert address is not None
        self.send(address, Line(line_of(client.name, client.node, {**body, "msg_id": key[1]})))
        with move_on_after(timeout):
            await pending.answered.wait()
        self._pending.pop(key, None)
        if pending.body is None:
            raise RequestFailed(0, f"no answer within {timeout:g} s")
        if pending.body.get("type") == "error":
            code = pending.body.get("code")
            text = ": ".join(filter(None, [f"error {code}", str(pending.body.get("text") or "")]))
            raise RequestFailed(code if isinstance(code, int) else 13, text)
        return pending.body

    def _new_client(self, worker: int) -> Client:
        self._last_client += 1
        nodes = self._cluster.nodes
        return Client(self, f"c{self._last_client}", nodes[worker % len(nodes)])

    async def _run(self) -> None:
        """Prepare the nodes, generate operations, then run the final ones."""
        await self._cluster.ready.wait()
        try:
            for number in range(len(self._cluster.nodes)):
                await self._workload.prepare(self._new_client(number))
        except (NodeFailed, RequestFailed) as problem:
            self._cluster.fail(f"the nodes could not be prepared: {problem}")
            return
        self._cluster.begin_faults()
        with move_on_after(self._settings.time_limit):
            await self._generate()
        while len(self._free) < self._settings.concurrency:
            await self._wait_for_free()
        self._cluster.end_faults()
        self.final_from = len(self.history)
        if final := self._workload.final():
            await sleep(_RECOVERY_S)
            for worker in range(self._settings.concurrency):
                self._free.remove(worker)
                self.start_soon(self._finish, worker, final)
            while len(self._free) < self._settings.concurrency:
                await self._wait_for_free()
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

    def _release_worker(self, worker: int) -> None:
        self._free.append(worker)
        self._free.sort()
        self._freed.set()

    async def _work(self, worker: int, name: str, value: Any) -> None:
        """Execute one operation, then release its worker."""
        await self._invoke(worker, name, value)
        self._release_worker(worker)

    async def _finish(self, worker: int, final: list[tuple[str, Any]]) -> None:
        """Execute the final operations of a worker, with retries."""
        with move_on_after(_FINAL_S):
            for name, value in final:
                while not await self._invoke(worker, name, value):
                    await sleep(0.5)
        self._release_worker(worker)

    async def _invoke(self, worker: int, name: str, value: Any) -> bool:
        """Execute one operation, and record its events; return whether it succeeded."""
        process = worker + self._crashes[worker] * self._settings.concurrency
        self._record_event(process, "invoke", name, value)
        try:
            answer = await self._workload.invoke(self._workers[worker], name, value)
        except RequestFailed as problem:
            certain = problem.definite or name in self._workload.idempotent
            text = PRECONDITION_FAILED if problem.code == _PRECONDITION_FAILED else str(problem)
            self._record_event(process, "fail" if certain else "info", name, value, text)
            if not certain:  # Its process may still be at it: a new one goes on.
                self._crashes[worker] += 1
                self._workers[worker] = self._new_client(worker)
            return False
        except NodeFailed as failure:
            self._cluster.fail(str(failure))
            return True
        self._record_event(process, "ok", name, answer)
        if name != "read":
            self.last_acknowledger = self._workers[worker].node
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
