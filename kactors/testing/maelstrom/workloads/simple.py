"""The simple workloads ``echo``, ``unique-ids``, ``g-counter`` and ``pn-counter``."""

from __future__ import annotations

from typing import Any

from kactors.checking.edn import plain
from kactors.checking.events import invocations
from kactors.evidence.notice import Notice
from kactors.testing.maelstrom.workloads.workload import Finding, OperationHistory, Workload
lazy from kactors.testing.maelstrom.clients import Client


class Echo(Workload):
    """``echo``: a node returns what it receives."""

    def next(self) -> tuple[str, Any]:
        """Return a random text to send."""
        return "echo", f"Please echo {self.chance.below(128)}"

    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Return the answer."""
        del name
        return (await client.call({"type": "echo", "echo": value}, echo=object))["echo"]

    def check(self, history: OperationHistory) -> Finding:
        """Return the first answer that differs, and without faults the first that is missing."""
        may_fail = self.settings.nemesis or self.settings.plan
        facts = {"echoes": len(list(history.ended("echo")))}
        problems: dict[str, Notice] = {}
        for call in invocations(history.events):
            end, text = call.end, call.invoke.value
            if end and (end.value != text or (end.error and not may_fail)):
                answer = end.error or repr(end.value)
                sentence = f"process {end.process} sent {text!r} and got {answer}"
                flaw = "missing" if end.error else "different"
                problems.setdefault(flaw, Notice("wrong-echo", sentence, answer=flaw))
        return Finding(tuple(problems.values()), facts)


class UniqueIds(Workload):
    """``unique-ids``: every identifier is unique."""

    def next(self) -> tuple[str, Any]:
        """Return a request for an identifier."""
        return "generate", None

    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Return the identifier."""
        del name, value
        return (await client.call({"type": "generate"}, id=object))["id"]

    def check(self, history: OperationHistory) -> Finding:
        """Return the first duplicate identifier."""
        first: dict[Any, Any] = {}
        for event in history.ended("generate"):
            earlier = first.setdefault(plain(event.value), event)
            if earlier is not event:
                text = f"process {earlier.process} and process {event.process} both got the id "
                problem = Notice("duplicate-value", f"{text}{event.value!r}")
                return Finding((problem,), {"ids": len(first)})
        return Finding((), {"ids": len(first)})


class Counter(Workload):
    """``pn-counter``: finally, every node returns the sum of all additions."""

    reads_finally = True
    lowest = -5

    def next(self) -> tuple[str, Any]:
        """Return an addition or a read."""
        if self.chance.chance(0.5):
            return "add", self.lowest + self.chance.below(5 - self.lowest)
        return "read", None

    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Execute an operation."""
        if name == "read":
            return (await client.call({"type": "read"}, value=int))["value"]
        await client.call({"type": "add", "delta": value})
        return value

    def check(self, history: OperationHistory) -> Finding:
        """Return final reads that no subset of the unacknowledged additions can explain."""
        total = sum(event.value for event in history.ended("add"))
        possible = {total}
        for addition in history.ended("add", "info"):
            possible |= {known + addition.value for known in possible}
        reads = list(history.final("read"))
        wrong = [read for read in reads if read.value not in possible]
        expected = str(total) if len(possible) == 1 else f"{min(possible)} to {max(possible)}"
        problems = []
        if wrong:
            text = f"process {wrong[0].process} read {wrong[0].value} after the recovery"
            problems.append(Notice("wrong-sum", f"{text}, instead of {expected}"))
        if not reads:
            problems.append(Notice("no-final-read", "no read was answered after the recovery"))
        return Finding(tuple(problems), {"sum": total, "last reads": len(reads)})


class GrowOnlyCounter(Counter):
    """``g-counter``: the same without negative numbers."""

    lowest = 0
