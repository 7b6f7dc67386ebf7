"""Bindings that are ready at the same moment, written by one request.

A scheduler binds dozens of pods at a time, each in a task of its own. The first of these tasks lets
the others run once, and then sends the bindings of all.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple

from kactors.api.errors import ApiError
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.client.errors import ClientError, Unavailable, WriteOutcomeUnknown
from kactors.client.session import UNKNOWN_CODES
from kactors.runtime import Waiter, checkpoint, waiter

TOGETHER_MAX: Final = 16
"""The maximum of bindings in one request."""

CreateAll = Callable[[Sequence[Object]], Awaitable[Sequence[ApiError | None]]]
"""Creates bindings of one namespace; see `kactors.client.resource_client.ResourceClient`."""

_Problem = ApiError | ClientError | None


class _Waiting(NamedTuple):
    binding: Object
    outcome: Waiter[_Problem]


class Binder:
    """Binds pods: bindings that are ready at the same moment share a request.

    Args:
        create_all: creates them.
    """

    def __init__(self, create_all: CreateAll) -> None:
        self._create_all = create_all
        self._gathering: dict[str, list[_Waiting]] = {}

    async def bind(self, binding: Object) -> None:
        """Bind a pod, together with others that are bound at the same moment.

        Raises:
            ApiError, Unavailable, WriteOutcomeUnknown: as for a request of its own.
        """
        namespace = namespace_of(binding)
        gathered = self._gathering.get(namespace)
        if gathered is not None:
            own_waiter: Waiter[_Problem] = waiter()
            gathered.append(_Waiting(binding, own_waiter))
            if len(gathered) == TOGETHER_MAX - 1:
                del self._gathering[namespace]
            problem = await own_waiter.wait()
        else:
            problem = await self._write(namespace, binding)
        if problem is not None:
            raise problem

    async def _write(self, namespace: str, first: Object) -> _Problem:
        """Write a binding together with others of the same moment; return the error of this one."""
        others = self._gathering[namespace] = []
        problems: Sequence[_Problem] = ()
        try:
            try:
                await checkpoint()
            finally:
                if self._gathering.get(namespace) is others:
                    del self._gathering[namespace]
            problems = await self._bind_all([first, *(other.binding for other in others)])
        finally:
            if not problems:  # this task was cancelled
                problems = [WriteOutcomeUnknown("the request was given up")] * (1 + len(others))
            for binding, problem in zip(others, problems[1:], strict=True):
                binding.outcome.wake(problem)
        return problems[0]

    async def _bind_all(self, bindings: Sequence[Object]) -> list[_Problem]:
        try:
            refusals = await self._create_all(bindings)
        except (ApiError, ClientError) as problem:
            return [problem] * len(bindings)
        return [
            _judged(refusal, binding) for refusal, binding in zip(refusals, bindings, strict=True)
        ]


def _judged(refusal: ApiError | None, binding: Object) -> _Problem:
    """Convert the refusal of one binding in a batch, as `kactors.client.session` would."""
    if refusal is None:
        return None
    message = f"the binding of {namespace_of(binding)}/{name_of(binding)}: {refusal}"
    if refusal.code in UNKNOWN_CODES:
        return WriteOutcomeUnknown(message)
    return Unavailable(message) if refusal.code == 503 else refusal
