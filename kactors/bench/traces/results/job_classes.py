"""Sums up the waits of jobs by their size, their team and their priority."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Any, Final, NamedTuple

import attrs

from kactors.bench.traces.events import GPU
from kactors.bench.traces.gpu_sharing import GPU_MILLI
from kactors.bench.traces.results.summaries import Sketch
from kactors.console.terminal_text import printable
from kactors.scheduler.resources import is_extended

#: A class starves if it waits so many times as long as the other jobs, and at least so long.
STARVING_FACTOR: Final = 10
_STARVING_SECONDS: Final = 300
#: The classes that wait less need this share of the jobs, or a few lucky ones would be the norm.
_LEAST_SHARE: Final = 0.2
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
        stuck: the number of jobs that would wait forever, for their first start or another.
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
        team_name = printable(" ".join(["team", *team.split()])) if team else "no team"
        yield from (self.everyone, self._by_resource[size.resource])
        for kind, key in (
            ("size", size),
            ("team", _Key(name=team_name)),
            ("priority", _Key(place=-priority, name=f"priority {priority}")),
        ):
            classes = self._kinds[kind]
            has_room = key in classes or len(classes) < _CLASSES_MAX
            yield classes[key if has_room else _Key(place=inf, name=f"any other {kind}")]

    def result(self) -> list[dict[str, Any]]:
        """Return the figures of each class as plain data."""
        return [
            {"by": kind, "name": key.name, **classes[key].summary(), **self._verdict(key, classes)}
            for kind, classes in self._kinds.items()
            for key in sorted(classes, key=_with_numbers_in_order)
        ]

    def _verdict(self, key: _Key, classes: Mapping[_Key, JobTimes]) -> dict[str, Any]:
        """Return whether a class starves, for which reasons, and the waits that decide it."""
        waits = classes[key].all_waits
        # Jobs without GPUs pass a queue for GPUs, which says nothing about the sizes in it.
        peers = [it.all_waits for other, it in classes.items() if other.resource == key.resource]
        whole = self._by_resource.get(key.resource, self.everyone).all_waits
        if len(peers) == 1:
            peers, whole = [it.all_waits for it in classes.values()], self.everyone.all_waits
        own, others = (
            {"count": it.count, "mean": it.mean, "p50": it.percentile(50)}
            for it in (waits, whole.without(waits))
        )
        reasons = [
            name
            for name in ("mean", "p50")
            if own[name] >= max(STARVING_FACTOR * others[name], _STARVING_SECONDS)
            and _stands_out(waits, peers)
        ]
        # Their waits end with the replay, and so are short if they arrive last.
        if len(classes) > 1 and 2 * classes[key].stuck > waits.count:
            reasons.insert(0, "stuck")
        return {
            "starves": bool(reasons),
            "starvation": {"reasons": reasons, "waiting_s": own, "others_waiting_s": others},
        }


def _stands_out(waits: Sketch, classes: Sequence[Sketch]) -> bool:
    """Return whether the classes with a shorter mean wait are many jobs, and wait half as long.

    A median near 0 is soon exceeded, so it counts only if the mean stands out, too. Worse classes
    are left out here, because they would hide this one.
    """
    better = [it for it in classes if it.mean < waits.mean]
    count = sum(it.count for it in better)
    if count / sum(it.count for it in classes) < _LEAST_SHARE:
        return False
    return waits.mean >= 2 * sum(it.total for it in better) / count


def _with_numbers_in_order(key: _Key) -> _Key:
    """Return a key by which team 4 comes before team 22."""
    return key._replace(name=re.sub(r"\d+", lambda digits: digits[0].zfill(20), key.name))


def _size_class(requests: Mapping[str, int]) -> _Key:
    """Return the class of a job by its devices, or else by its cores; each ends at a power of two.

    Example:
        >>> [_size_class({"cpu": 2500, GPU: gpus}).name for gpus in (0, 1, 8)]
        ['3 to 4 cores', '1 GPU', '5 to 8 GPUs']
    """
    devices = [name for name, amount in requests.items() if amount and is_extended(name)]
    resource = min(devices, key=lambda name: name not in _UNITS, default="cpu")
    count = -(-requests[resource] // (1000 if resource in {"cpu", GPU_MILLI} else 1))
    if not count:
        return _Key(resource=resource, name="no cores or GPUs")
    most = 1 << (count - 1).bit_length()
    unit = _UNITS.get(resource, resource)
    if resource in _UNITS and most != 1:
        unit += "s"
    amounts = f"{most // 2 + 1:,} to {most:,}" if most > 2 else most
    return _Key(bool(devices), resource, most, f"{amounts} {unit}")
