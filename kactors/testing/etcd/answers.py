"""Checks the responses to clients against the committed log.

The history is checked in three ways: every response against the `Model` at the revision that it
names; single keys against the order of the log (`kactors.checking.ground_truth`); and single keys
for linearizability, without knowledge of the log.
"""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from itertools import count
from typing import Any

import attrs

from kactors.checking import DeleteKey, Get, Operation, check
from kactors.checking import Put as PutAction
from kactors.checking import Txn as SeveralActions
from kactors.checking.actions import keys_of
from kactors.checking.ground_truth import Applied, check_ground_truth
from kactors.checking.operation import time_text
from kactors.checking.timeline import timeline
from kactors.etcd.client_errors import ClusterUnavailable
from kactors.etcd.errors import EtcdError
from kactors.etcd.messages.kv import (
    DeleteRange,
    DeleteRangeResponse,
    Put,
    PutResponse,
    Range,
    RangeResponse,
    Txn,
    TxnResponse,
)
from kactors.testing.etcd.model import Facts, Model, ModelRevision
from kactors.testing.etcd.violation import Promise, Violation, shown

#: Steps of the search for an order; a history that needs more is left to the other checks.
_BUDGET = 20_000


@attrs.define(eq=False)
class RecordedRequest:
    """One request of a client, with its response.

    Attributes:
        return_ns: when it was answered; None if it was not, or was refused.
        refused: whether the request was certainly not executed.
        call_sequence, return_sequence: as in `Operation`.
    """

    client: str
    request: Any
    call_ns: int
    return_ns: int | None = None
    answer: Any = None
    refused: bool = False
    call_sequence: int | None = None
    return_sequence: int | None = None

    def __str__(self) -> str:
        return (
            f"Client {self.client} sent {shown(self.request)} at {time_text(self.call_ns)}, and "
            f"got {shown(self.answer)}"
        )


class Answers:
    """Records requests and responses.

    Args:
        now_ns: returns the true time.
    """

    def __init__(self, now_ns: Callable[[], int]) -> None:
        self._now_ns = now_ns
        self._sequence = count(1)
        self.all: list[RecordedRequest] = []

    async def note[AnswerT](
        self, client: str, request: object, work: Awaitable[AnswerT]
    ) -> AnswerT:
        """Wait for the response to a request, and record both."""
        asked = RecordedRequest(client, request, self._now_ns(), call_sequence=next(self._sequence))
        self.all.append(asked)
        try:
            answer = await work
        except EtcdError, ClusterUnavailable:
            asked.refused = True
            raise
        asked.answer = answer
        asked.return_ns, asked.return_sequence = self._now_ns(), next(self._sequence)
        return answer

    @property
    def answered(self) -> list[RecordedRequest]:
        """The requests that were answered."""
        return [asked for asked in self.all if asked.return_ns is not None]

    def violations(self, model: Model) -> Iterator[Violation]:
        """Yield the violations in all responses."""
        yield from self._check_against_model(model)
        yield from self._real_time(model)
        yield from _check_single_keys([*filter(None, map(_operation, self.all))], model)

    def _check_against_model(self, model: Model) -> Iterator[Violation]:
        claimed: dict[int, RecordedRequest] = {}
        for asked in self.answered:
            revision = asked.answer.header.revision
            facts = _compared_parts(asked.answer)
            change = model.at(revision)
            if revision > model.revision:
                yield Violation(
                    Promise.ANSWER, f"{asked}, but there is no such revision.", "future"
                )
            elif not _has_all_responses(asked.request, facts):
                text = f"{asked}, but its branch has another number of operations."
                yield Violation(Promise.ANSWER, text, "write")
            elif _must_have_changed(asked.request, facts):
                if change is None or change.command != asked.request:
                    yield Violation(
                        Promise.ACKNOWLEDGED, f"{asked}, but the log has no such write.", "lost"
                    )
                elif change.facts != facts:
                    text = f"{asked}, but the log gives {shown(change.facts)}."
                    yield Violation(Promise.ANSWER, text, "write")
                elif revision in claimed:
                    text = f"{asked}, with a revision that another write has: {claimed[revision]}."
                    yield Violation(Promise.ACKNOWLEDGED, text, "shared")
                claimed[revision] = asked
            elif isinstance(asked.request, Range):
                true = model.look(asked.request, revision)
                if true != facts:
                    text = f"{asked}, but the log gives {shown(true)}."
                    yield Violation(Promise.ANSWER, text, "read")

    def _real_time(self, model: Model) -> Iterator[Violation]:
        """Yield responses that are older than earlier ones, or newer than the log at their time."""
        floor, answered = 0, self.answered
        for event in timeline([_as_operation(asked, None) for asked in answered]).events:
            asked = answered[max(event, ~event)]
            revision = asked.answer.header.revision
            if event < 0:
                floor = max(floor, revision)
                change = model.at(revision)
                if change is not None and change.at_ns > (asked.return_ns or 0):
                    text = f"{asked}, before the revision existed, at {time_text(change.at_ns)}."
                    yield Violation(Promise.REAL_TIME, text, "early")
            elif revision < floor and not getattr(asked.request, "serializable", False):
                text = f"{asked}, although revision {floor} had been answered before."
                yield Violation(Promise.REAL_TIME, text, "stale")


def _compared_parts(answer: object) -> Facts:
    """Return the parts of a response that are compared with the model."""
    match answer:
        case PutResponse():
            return ("put", answer.prev_kv)
        case DeleteRangeResponse():
            return ("delete", answer.deleted, answer.prev_kvs)
        case RangeResponse():
            return ("range", answer.kvs, answer.more, answer.count)
        case TxnResponse():
            return ("txn", answer.succeeded, tuple(map(_compared_parts, answer.responses)))
        case _:
            return ()


def _has_all_responses(request: object, facts: Facts) -> bool:
    """Return whether each transaction has one response for each operation of its branch."""
    if not isinstance(request, Txn):
        return True
    _, succeeded, responses = facts
    branch = request.success if succeeded else request.failure
    if len(branch) != len(responses):
        return False
    return all(map(_has_all_responses, branch, responses, strict=True))


def _must_have_changed(request: object, facts: Facts) -> bool:
    """Return whether a request must have changed something, given these facts."""
    match request:
        case Put():
            return True
        case DeleteRange():
            return bool(facts[1])
        case Txn():
            branch = request.success if facts[1] else request.failure
            return any(map(_must_have_changed, branch, facts[2], strict=True))
        case _:
            return False


def _operation(asked: RecordedRequest) -> Operation | None:
    """Return an operation for the checkers; None unless it is a simple one on a single key."""
    request, answer = asked.request, asked.answer
    result: bytes | int | None = None
    match request:
        case Put(lease=0):
            action: object = PutAction(request.key, request.value)
        case Range(range_end=b"", revision=0):
            action = Get(request.key)
            result = answer.kvs[0].value if answer is not None and answer.kvs else None
        case DeleteRange(range_end=b""):
            action = DeleteKey(request.key)
            result = None if answer is None else answer.deleted
        case _:
            return None
    return _as_operation(asked, action, result)


def _as_operation(asked: RecordedRequest, action: object, result: object = None) -> Operation:
    request, answer = asked.request, asked.answer
    return Operation(
        client=asked.client,
        action=action,
        result=result,
        call_ns=asked.call_ns,
        return_ns=asked.call_ns if asked.refused else asked.return_ns,
        error="refused" if asked.refused else None,
        revision=None if answer is None else answer.header.revision,
        serializable=isinstance(request, Range) and request.serializable,
        call_sequence=asked.call_sequence,
        return_sequence=asked.return_sequence,
    )


def _check_single_keys(operations: Sequence[Operation], model: Model) -> Iterator[Violation]:
    log = [_entry(happened) for happened in model.history]
    for breach in check_ground_truth(log, operations, complete=False):
        yield Violation(Promise.ACKNOWLEDGED, _as_sentence(str(breach)), breach.breach.name)
    strangers = {  # the keys that other operations than simple ones have changed
        key
        for entry in log
        if isinstance(entry.action, SeveralActions)
        for key in keys_of(entry.action)
    }
    alone = [
        operation
        for operation in operations
        if not operation.serializable and getattr(operation.action, "key", b"") not in strangers
    ]
    # Only a second opinion: the log has decided the history, even if this search does not.
    outcome = check(alone, budget=_BUDGET)
    for failure in outcome.failures:
        yield Violation(Promise.LINEARIZABLE, _as_sentence(str(failure)), failure.symptom)


def _as_sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."


def _entry(happened: ModelRevision) -> Applied:
    """Return a revision as an entry of the reference log."""
    actions = tuple(
        PutAction(kv.key, kv.value) if kv.version else DeleteKey(kv.key)
        for kv, _ in happened.changes
    )
    alone = isinstance(happened.command, Put) or (
        isinstance(happened.command, DeleteRange) and not happened.command.range_end
    )
    action = actions[0] if alone else SeveralActions(success=actions)
    return Applied(revision=happened.revision, action=action, at_ns=happened.at_ns)
