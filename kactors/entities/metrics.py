"""The counts of a host's requests to entities and of their handlers, for Prometheus."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator
from itertools import accumulate
from typing import Final
from weakref import WeakKeyDictionary

lazy from prometheus_client import Metric
lazy from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily

from kactors.actors.errors import RequestError, travels
from kactors.actors.system import System
from kactors.entities.messages import EntityFailed
from kactors.replication.errors import ClusterUnavailable, OutcomeUnknown
from kactors.wire import tag_of

_BOUNDS: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
_LABELS: Final = ("kind", "message", "outcome")

#: The name of a kind, the class of a message, and an outcome.
_Series = tuple[str, type, str]

_by_system: Final[WeakKeyDictionary[System, Metrics]] = WeakKeyDictionary()


class Metrics:
    """Counts by kind, message and outcome.

    The metrics of Prometheus' library take locks and read the real clock, so it is used only to
    export these counts.
    """

    def __init__(self) -> None:
        self._buckets: dict[_Series, list[int]] = {}
        self._seconds: dict[_Series, float] = {}
        self._handlers: Counter[_Series] = Counter()
        self._undelivered: Counter[_Series] = Counter()

    @classmethod
    def of(cls, system: System) -> Metrics:
        """Return the metrics that the region and all clients of a host share."""
        return _by_system.setdefault(system, cls())

    def count_request(
        self, kind: str, message: object, error: BaseException | None, seconds: float
    ) -> None:
        """Count a request of a client, with the time for all its attempts."""
        outcome = _outcome(error)
        if isinstance(error, OutcomeUnknown):
            outcome = "unknown"
        elif isinstance(error, ClusterUnavailable):
            outcome = "unavailable"
        series = kind, type(message), outcome
        if series not in self._buckets:
            self._seconds[series] = 0.0
            self._buckets[series] = [0] * (len(_BOUNDS) + 1)
        self._buckets[series][bisect_left(_BOUNDS, seconds)] += 1
        self._seconds[series] += seconds

    def count_handler(self, kind: str, message: object, error: BaseException | None) -> None:
        """Count one run of a handler; the message is None if it cannot be decoded."""
        self._handlers[kind, type(message), _outcome(error)] += 1

    def count_undelivered(self, kind: str, message: object, *, is_returned: bool) -> None:
        """Count a post that was given up, under the kind of its receiver."""
        self._undelivered[kind, type(message), "returned" if is_returned else "dropped"] += 1

    def collect(self) -> Iterator[Metric]:
        """Yield the families of metrics. It works on copies, so any thread may call it."""
        requests = HistogramMetricFamily(
            "kactors_entity_request_seconds", "The requests of this host.", labels=_LABELS
        )
        for series, counts in self._buckets.copy().items():
            buckets = zip([*map(str, _BOUNDS), "+Inf"], accumulate(counts), strict=True)
            requests.add_metric(_labels(series), list(buckets), self._seconds[series])
        yield requests
        for name, text, counter in (
            ("kactors_entity_handled", "The runs of handlers on this host.", self._handlers),
            ("kactors_entity_undelivered", "The posts that were given up.", self._undelivered),
        ):
            family = CounterMetricFamily(name, text, labels=_LABELS)
            for series, count in dict(counter).items():
                family.add_metric(_labels(series), count)
            yield family


def _outcome(error: BaseException | None) -> str:
    if error is None:
        return "ok"
    if travels(error) and not isinstance(error, EntityFailed | RequestError):
        return "refused"
    return "failed" if isinstance(error, Exception | SystemExit) else "cancelled"


def _labels(series: _Series) -> list[str]:
    kind, message_class, outcome = series
    return [kind, "unreadable" if message_class is type(None) else tag_of(message_class), outcome]
