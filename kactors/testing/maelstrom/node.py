"""A node as an actor, which forwards messages from and to its process."""

from __future__ import annotations

from signal import NSIG
from typing import Any, Final

from kactors.actors import Actor, handles
from kactors.evidence.notice import Notice, without_details
from kactors.programs.native.supervisor import TracerError
from kactors.runtime import sleep
from kactors.search.signatures import LAST_WORDS
from kactors.testing.maelstrom.messages import (
    CannotStart,
    Line,
    NodeFailed,
    json_text,
    line_of,
    parse,
    why_ignored,
)
from kactors.testing.maelstrom.shapes import field_problem
lazy from kactors.testing.maelstrom.cluster import Cluster
lazy from kactors.testing.maelstrom.process import NodeProcess

_INIT_TIMEOUT_S: Final = 10
_INIT_ID: Final = 1


class Node(Actor):
    """A node of the cluster, whose process starts whenever its host does."""

    def __init__(self, cluster: Cluster, process: NodeProcess) -> None:
        self._cluster = cluster
        self._process = process
        self._initialised = False
        self._ignored = ""

    async def on_start(self) -> None:
        """Start the process, and send it its name."""
        process = self._process
        process.on_line = self._take_line
        try:
            process.start()
        except CannotStart as problem:
            self._cluster.fail(Notice("node-not-ready", str(problem), step="start"))
            return
        names = self._cluster.nodes
        body = {"type": "init", "msg_id": _INIT_ID, "node_id": process.name, "node_ids": names}
        process.write(line_of(self._cluster.starter, process.name, body))
        self.start_soon(self._run)
        self.start_soon(self._check_initialised)

    @handles
    def deliver(self, line: Line) -> None:
        """Send the process a message."""
        self._process.write(line.text)

    async def _run(self) -> None:
        """Run the node's process, and fail the run if it ends although its disk works."""
        try:
            status = await self._process.run()
        except NodeFailed as problem:
            self._cluster.fail(problem.finding)
            return
        except (CannotStart, TracerError) as problem:
            self._cluster.fail(Notice("node-not-ready", str(problem), step="start"))
            return
        self._cluster.exited.add(self._process.name)
        if self._cluster.has_broken_disk(self._process.name):
            return
        ending = f"signal {status - 128}" if 0 < status - 128 < NSIG else f"exit status {status}"
        errors = self._process.last_errors()
        stderr_text = f"; it wrote to standard error:\n{errors}" if errors else ""
        text = f"{self._process.name} exited unexpectedly, with {ending}{stderr_text}"
        last_words = LAST_WORDS.search(errors)
        message = without_details(" ".join(last_words[0].split())) if last_words else ""
        finding = Notice("member-exited", text, status=status, message=message)
        self._cluster.fail(finding, can_go_on=self._initialised)

    def _take_line(self, text: str) -> None:
        try:
            self._route_message(text)
        except NodeFailed as problem:
            self._cluster.fail(problem.finding, can_go_on=True)
            if self._cluster.ended_early:
                raise

    def _route_message(self, text: str) -> None:
        message = parse(self._process.name, text)
        source, target = message["src"], message["dest"]
        if self._cluster.address(source) is None:
            raise NodeFailed(
                f"{self._process.name} has sent a message whose 'src' is {source!r:.200}, and "
                f"there is none; give the 'node_id' of 'init': {text[:200]}",
                "unknown source",
            )
        if target == self._cluster.starter:
            if not self._initialised:
                self._take_answer_to_init(message["body"])
            return
        address = self._cluster.address(target)
        if address is None:
            # The advice has its own line, because the first one makes the failure's signature.
            raise NodeFailed(
                f"{self._process.name} has sent a message to {target!r}, and there is none: "
                f"{text[:200]}\nSend only to the 'node_ids' of 'init', to the 'src' of a request, "
                "or to one of Maelstrom's services",
                "unknown destination",
            )
        self._cluster.count(self._process.name, target)
        self.send(address, Line(text))

    def _take_answer_to_init(self, body: dict[str, Any]) -> None:
        """Check the answer, which unlike the others may have further fields."""
        cluster, name = self._cluster, self._process.name
        self._ignored = why_ignored(body, _INIT_ID)
        if self._ignored:
            return
        if not (problem := field_problem(body, "type", "init_ok")):
            self._initialised = True
            cluster.initialised(name)
        elif not cluster.has_broken_disk(name):
            text = f"{name} has answered 'init' with {json_text(body):.300}: {problem}"
            cluster.fail(Notice("node-not-ready", text, step="init"))

    async def _check_initialised(self) -> None:
        """Fail the run unless ``init`` is answered; time with faults does not count."""
        cluster, name, calm_s = self._cluster, self._process.name, 0
        while not self._initialised and not cluster.has_broken_disk(name):
            if calm_s == _INIT_TIMEOUT_S:
                text = f"{name} has not answered 'init' with 'init_ok' within {calm_s} s"
                cluster.fail(Notice("node-not-ready", text + self._ignored, step="init"))
                return
            await sleep(1)
            calm_s += cluster.injector is None or not cluster.injector.active()
