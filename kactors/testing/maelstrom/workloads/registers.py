"""``lin-kv``: a linearizable key-value store."""

from __future__ import annotations

from typing import Any, Final

from kactors.checking.any_history import history_of
from kactors.checking.events import invocations
from kactors.checking.linearizability import check
from kactors.evidence.notice import Notice
from kactors.testing.maelstrom.messages import RequestFailed
from kactors.testing.maelstrom.workloads.workload import (
    PRECONDITION_FAILED,
    Finding,
    OperationHistory,
    Workload,
)
lazy from kactors.testing.maelstrom.clients import Client

_KEYS_AT_ONCE: Final = 2
_OPERATIONS_PER_KEY: Final = 60
#: The codes of errors.
_NO_SUCH_KEY: Final = 20
_OTHER_VALUE: Final = 22


class Registers(Workload):
    """Reads, writes and compare-and-set operations on a few keys, which are replaced over time."""

    _operations = 0

    def next(self) -> tuple[str, Any]:
        """Return an operation on one of the present keys."""
        age = self._operations // (_KEYS_AT_ONCE * _OPERATIONS_PER_KEY)
        key = age * _KEYS_AT_ONCE + self.chance.below(_KEYS_AT_ONCE)
        self._operations += 1
        match self.chance.below(4):
            case 0:
                return "write", [key, self.chance.below(5)]
            case 1:
                return "cas", [key, [self.chance.below(5), self.chance.below(5)]]
            case _:
                return "read", [key, None]

    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Execute an operation."""
        key, argument = value
        timeout = max(10 * self.settings.latency_ms / 1000, 1.0)
        request = {"type": name, "key": key}
        try:
            if name == "read":
                return [key, (await client.call(request, timeout, value={int, None}))["value"]]
            if name == "write":
                await client.call({**request, "value": argument}, timeout)
            else:
                await client.call({**request, "from": argument[0], "to": argument[1]}, timeout)
        except RequestFailed as error:
            if name == "read" and error.code == _NO_SUCH_KEY:
                return [key, None]  # a result like any other, which shows lost writes
            if name == "cas" and error.code in {_NO_SUCH_KEY, _OTHER_VALUE}:
                raise RequestFailed(error.code, PRECONDITION_FAILED) from error
            raise
        return value

    def check(self, history: OperationHistory) -> Finding:
        """Return why the history is not linearizable."""
        operations = history_of("a test", list(invocations(history.events)), "register")
        may_go_on = bool(self.settings.accepted)
        outcome = check(operations.operations, more_symptoms=True, all_parts=may_go_on)
        facts = {"operations": outcome.operations, "keys": outcome.parts}
        if outcome.undecided:
            facts["undecided keys"] = outcome.undecided
        problems = tuple(
            Notice("not-linearizable", f"not linearizable: {failure}", symptom=failure.symptom)
            for failure in outcome.failures
        )
        signatures = {str(one): f"not linearizable: {one.fields['symptom']}" for one in problems}
        return Finding(problems, facts, outcome.undecided, signatures)
