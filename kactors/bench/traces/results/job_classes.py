"""Sums up the waits of jobs by their size, their team and their priority."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from math import inf
from typing import Any, Final, NamedTuple

import attrs

from kactors.bench.traces.events import GPU
from kactors.bench.traces.gpu_sharing import GPU_MILLI
from kactors.bench.traces.results.summaries import Sketch
from kactors.scheduler.resources import is_extended

#: A class starves if it waits so many times as long as the other jobs, and at least so long.
STARVING_FACTOR: Final = 10
_STARVING_SECONDS: Final = 300
#: Further teams or priorities are one class, since a column may have any number of values.
_CLASSES_MAX: Final = 1000
_UNITS: Final = {"cpu": "core", GPU: "GPU", GPU_MILLI: "GPU"}


class _Key(NamedTuple):
    """A class of jobs, in the order of tables; ``resource`` is the one that gives its size."""

    has_devices: bool = False
    resource: str = ""
    place: float = 0
    name: str = ""


@attrs.define
class JobTimes:
    """The times of some jobs, in seconds.

    Attributes:
        all_waits: also those of jobs that never started, as far as they have lasted.
        stuck: the number of jobs that can never start.
    """

    waits: Sketch = attrs.field(factory=Sketch)
    all_waits: Sketch = attrs.field(factory=Sketch)
    completions: Sketch = attrs.field(factory=Sketch)
    slowdowns: Sketch = attrs.field(factory=Sketch)
    stuck: int = 0

    def summary(self) -> dict[str, Any]:
        """Return the figures as plain data."""
        slowdown = self.slowdowns.summary()
        return {
            "arrived": self.all_waits.count,
            "finished": self.slowdowns.count,
            "never_started": self.all_waits.count - self.waits.count,
            "waiting_s": self.waits.summary(),
            "completion_s": self.completions.summary(),
            # The sketch would give a slowdown of 1 as 0.99.
            "bounded_slowdown": {key: value and max(value, 1.0) for key, value in slowdown.items()},
        }


class JobClasses:
    """The times of all jobs, and of each class of them."""

    def __init__(self) -> None:
        self.everyone = JobTimes()
        self._by_resource: defaultdict[str, JobTimes] = defaultdict(JobTimes)
        self._kinds: defaultdict[str, dict[_Key, JobTimes]] = defaultdict(
            lambda: defaultdict(JobTimes)
        )

    def of_job(self, requests: Mapping[str, int], team: str, priority: int) -> Iterator[JobTimes]:
        """Yield all times in which a job with these total requests counts."""
        size = _size_class(requests)
        yield from (self.everyone, self._by_resource[size.resource])
        for kind, key in (
            ("size", size),
            ("team", _Key(name=" ".join(["team", *team.split()]) if team else "no team")),
            ("priority", _Key(place=-priority, name=f"priority {priority}")),
        ):
            classes = self._kinds[kind]
            has_room = key in classes or len(classes) < _CLASSES_MAX
            yield classes[key if has_room else _Key(place=inf, name=f"any other {kind}")]

    def result(self) -> list[dict[str, Any]]:
        """Return the figures of each class as plain data."""
        starving = {key for classes in self._kinds.values() for key in self._starving(classes)}
        return [
            {"by": kind, "name": key.name, **times.summary(), "starves": key in starving}
            for kind, classes in self._kinds.items()
            for key, times in sorted(classes.items())
        ]

    def _starving(self, classes: Mapping[_Key, JobTimes]) -> Iterator[_Key]:
        """Yield the classes that starve; those found first do not hide the others."""
        waits = {key: times.all_waits for key, times in classes.items()}
        left: dict[str, Sketch] = {}
        for key in sorted(waits, key=lambda key: (-waits[key].total / waits[key].count, key)):
            # Jobs without GPUs pass a queue for GPUs, which says nothing about the sizes in it.
            rivals = self._by_resource.get(key.resource, self.everyone).all_waits
            resource = key.resource
            if rivals.count == waits[key].count:
                resource, rivals = "", self.everyone.all_waits
            others = left.get(resource, rivals).without(waits[key])
            # Their waits end with the replay, and so are short if they arrive last.
            most_are_stuck = len(classes) > 1 and 2 * classes[key].stuck > waits[key].count
            if most_are_stuck or _starves(waits[key].summary(), others.summary()):
                left[resource] = others
                yield key


def _starves(own: Mapping[str, float], others: Mapping[str, float]) -> bool:
    # A median near 0 is soon exceeded, so it counts only if the mean stands out, too.
    stands_out = others["count"] > 0 and own["mean"] >= 2 * others["mean"]
    return stands_out and any(
        own[name] >= max(STARVING_FACTOR * others[name], _STARVING_SECONDS)
        for name in ("mean", "p50")
    )


def _size_class(requests: Mapping[str, int]) -> _Key:
    """Return the class of a job by its devices, or else by its cores; each ends at a power of two.

    Example:
        >>> [_size_class({"cpu": 2500, GPU: gpus}).name for gpus in (0, 1, 8)]
        ['3 to 4 cores', '1 GPU', '5 to 8 GPUs']
    """
    devices = [name for name, amount in requests.items() if amount and is_extended(name)]
    resource = min(devices, key=lambda name: name not in _UNITS, default="cpu")
    count = -(-requests[resource] // (1000 if resource in {"cpu", GPU_MILLI} else 1))
    most = count and 1 << (count - 1).bit_length()
    unit = _UNITS[resource] + "s" * (most != 1) if resource in _UNITS else resource
    amounts = f"{most // 2 + 1:,} to {most:,}" if most > 2 else most
    return _Key(bool(devices), resource, most, f"{amounts} {unit}")
