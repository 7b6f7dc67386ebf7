"""Schedules of steps that the benchmark polls: background churn, and steps at a fixed rate.

Background churn are objects that are created and deleted during a measurement.

Source: kubernetes test/integration/scheduler_perf/operations.go (``churnOp``).
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.bench.workloads import making
from kactors.bench.workloads.operations import Churn


class Ticks:
    """The schedule of a churn operation, which the benchmark polls.

    Args:
        now_ns: the start time.

    Attributes:
        next_ns: the time of the next step; None if there is none.
    """

    def __init__(self, churn: Churn, now_ns: int) -> None:
        self._churn = churn
        self._interval_ns = int(churn.interval_seconds * 1e9)
        self._tick = 0
        self._there: list[list[Object]] = []
        self._deleting = False
        self.next_ns: int | None = now_ns + self._interval_ns

    def due(self, now_ns: int) -> Iterator[tuple[bool, Object]]:
        """Yield the steps that are due: whether to create or to delete, and the object."""
        while self.next_ns is not None and self.next_ns <= now_ns:
            self.next_ns += self._interval_ns
            yield from self._one_tick()

    def _one_tick(self) -> Iterator[tuple[bool, Object]]:
        churn = self._churn
        if self._deleting:
            for obj in self._there.pop(0):
                yield False, obj
            self._deleting = bool(self._there)
            return
        objects = [
            self._name_object(index, template.object(self._tick, churn.number))
            for index, template in enumerate(churn.templates)
        ]
        self._tick += 1
        for obj in objects:
            yield True, obj
        if churn.recreate:
            self._there.append(objects)
            self._deleting = len(self._there) == churn.number
        elif churn.number and self._tick == churn.number:
            self.next_ns = None

    def _name_object(self, index: int, obj: Object) -> Object:
        number = f"{self._churn.index}-{index}-{self._tick:05}"
        resource = REGISTRY.find_kind(obj.get("apiVersion") or "v1", obj["kind"])
        space = "" if resource and not resource.namespaced else self._churn.namespace
        return making.named(obj, number, prefix="churn-", namespace=space)


_SECOND: Final = 1_000_000_000


class Paced:
    """A schedule of steps, which the benchmark polls.

    Args:
        steps: the steps in order.
        per_second: the rate; 0 for no limit.
        now_ns: the start time.

    Attributes:
        next_ns: the time of the next step; None if there is none.
    """

    def __init__(self, steps: Iterable[Callable[[], object]], per_second: int, now_ns: int) -> None:
        self._steps = iter(steps)
        self._interval_ns = _SECOND // per_second if per_second else 0
        self.next_ns: int | None = now_ns

    def work(self, now_ns: int) -> None:
        """Execute the steps that are due."""
        while self.next_ns is not None and self.next_ns <= now_ns:
            step = next(self._steps, None)
            if step is None:
                self.next_ns = None
                return
            step()
            self.next_ns += self._interval_ns
