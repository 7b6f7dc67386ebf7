"""Recording of client operations, as a history that `kactors.checking` can verify.

Only operations that its model covers are recorded: puts, reads and deletions of single keys.
"""

from collections.abc import Awaitable
from itertools import count
from typing import Any

import attrs

from kactors.checking.actions import Action, DeleteKey, Get
from kactors.checking.actions import Put as PutAction
from kactors.checking.operation import Operation
from kactors.etcd.client_errors import ClusterUnavailable
from kactors.etcd.errors import EtcdError
from kactors.etcd.messages.kv import (
    DeleteRange,
    DeleteRangeResponse,
    Put,
    PutResponse,
    Range,
    RangeResponse,
)
from kactors.runtime import current_time_ns


class History:
    """The recorded operations of any number of clients, whose hosts share one clock.

    Attributes:
        operations: the operations in the order in which they ended.
    """

    def __init__(self) -> None:
        self.operations: list[Operation] = []
        self._sequence = count(1)

    async def record[AnswerT](
        self, client: str, request: object, work: Awaitable[AnswerT]
    ) -> AnswerT:
        """Wait for the response to a request, and record both."""
        action = action_of(request)
        if action is None:
            return await work
        operation = Operation(
            client=client,
            action=action,
            call_ns=current_time_ns(),
            return_ns=None,
            call_sequence=next(self._sequence),
        )
        try:
            answer = await work
        except (EtcdError, ClusterUnavailable) as refused:
            operation = self._ended(operation, error=str(refused))
            raise
        else:
            result, revision = _result_and_revision(answer)
            serializable = isinstance(request, Range) and request.serializable
            operation = self._ended(
                operation, result=result, revision=revision, serializable=serializable
            )
            return answer
        finally:
            self.operations.append(operation)

    def _ended(self, operation: Operation, **outcome: Any) -> Operation:
        return attrs.evolve(
            operation, return_ns=current_time_ns(), return_sequence=next(self._sequence), **outcome
        )


def action_of(request: object) -> Action | None:
    """Return a request as an action of the checker's model; None if the model does not cover it."""
    match request:
        case Put(key=key, value=value, ignore_value=False):
            return PutAction(key, value)
        case Range(
            range_end=b"",
            keys_only=False,
            count_only=False,
            min_mod_revision=0,
            max_mod_revision=0,
            min_create_revision=0,
            max_create_revision=0,
        ) if request.revision <= 0:
            return Get(request.key)
        case DeleteRange(key=key, range_end=b""):
            return DeleteKey(key)
        case _:
            return None


def _result_and_revision(answer: object) -> tuple[bytes | int | None, int | None]:
    match answer:
        case RangeResponse(kvs=kvs, header=header):
            return (kvs[0].value if kvs else None), header.revision
        case DeleteRangeResponse(deleted=deleted, header=header):
            return deleted, header.revision
        case PutResponse(header=header):
            return None, header.revision
        case _:
            return None, None
