"""The figures in which each job counts once, however many pods it has."""

from collections import Counter
from collections.abc import Mapping
from typing import Any, Final

import attrs

from kactors.bench.traces.events import SECOND, PodArrival
from kactors.bench.traces.results.job_classes import JobClasses
from kactors.bench.traces.results.summaries import Sketch

#: In the bounded slowdown a job runs at least this long, or the shortest would decide the mean.
_THRESHOLD_NS: Final = 10 * SECOND
#: Plugins may give any number of different reasons.
_CAUSES_MAX: Final = 256
OTHER_CAUSES: Final = "other causes"


@attrs.define
class _Job:
    """The pods of a job that have left so far.

    Attributes:
        started, finished: whether all of them have.
        is_stuck: whether one of them would wait forever, perhaps after an eviction.
        waited_ns, causes: those of the pod that has waited longest.
        first_wait_ns: the longest wait for a first start, which is what traces record.
        undelayed_end_ns: the time at which the job would have ended without waits and evictions.
        team, priority, requests: the first by name, the highest, and the sum among its pods.
    """

    arrival_ns: int
    team: str
    priority: int
    requests: Counter[str] = attrs.field(factory=Counter)
    pods: int = 0
    started: bool = True
    finished: bool = True
    is_stuck: bool = False
    waited_ns: int = 0
    causes: Mapping[str, int] = attrs.field(factory=dict)
    first_wait_ns: int = 0
    recorded_ns: int | None = 0
    end_ns: int = 0
    undelayed_end_ns: int = 0


class JobFigures:
    """Sums up jobs; one is kept only from the end of its first pod to that of its last."""

    def __init__(self) -> None:
        self._open: dict[str, _Job] = {}
        self._only_recorded = 0
        self._classes = JobClasses()
        self._recorded, self._simulated = Sketch(), Sketch()
        self._causes: Counter[str] = Counter()

    def pod_left(
        self,
        arrival: PodArrival,
        causes: Mapping[str, int],
        first_wait_ns: int,
        start_ns: int | None,
        end_ns: int | None,
        requests: Mapping[str, int],
        *,
        is_stuck: bool = False,
    ) -> None:
        """Record a pod, with its waiting time by cause, its last start, and when it finished.

        Args:
            is_stuck: whether it still waits when nothing more can happen.
        """
        namespace, priority = (
            arrival.pod["metadata"]["namespace"],
            arrival.pod["spec"].get("priority") or 0,
        )
        team = arrival.team or ("" if namespace == "default" else namespace)
        job = self._open.pop(arrival.job, None) or _Job(arrival.at_ns, team, priority)
        job.team, job.priority = min(job.team, team), max(job.priority, priority)
        job.requests.update(requests)
        job.pods += 1
        job.is_stuck |= is_stuck
        job.arrival_ns = min(job.arrival_ns, arrival.at_ns)
        if (waited_ns := sum(causes.values())) > job.waited_ns:
            job.waited_ns, job.causes = waited_ns, causes
        job.first_wait_ns = max(job.first_wait_ns, first_wait_ns)
        if job.recorded_ns is None or arrival.recorded_wait_ns is None:
            job.recorded_ns = None
        else:
            job.recorded_ns = max(job.recorded_ns, arrival.recorded_wait_ns)
        if start_ns is None or end_ns is None:
            job.started &= start_ns is not None
            job.finished = False
        else:
            job.end_ns = end_ns
            job.undelayed_end_ns = max(job.undelayed_end_ns, arrival.at_ns + end_ns - start_ns)
        if arrival.job and job.pods < arrival.job_size:
            self._open[arrival.job] = job
        else:
            self._close(job)

    def finish(self) -> None:
        """Count the jobs of which only some pods have arrived before an interrupt."""
        while self._open:
            self._close(attrs.evolve(self._open.popitem()[1], finished=False))

    def _close(self, job: _Job) -> None:
        for name, waited_ns in job.causes.items():
            has_room = name in self._causes or len(self._causes) < _CAUSES_MAX
            self._causes[name if has_room else OTHER_CAUSES] += waited_ns
        if not job.started:
            self._only_recorded += job.recorded_ns is not None
        elif job.recorded_ns is not None:
            self._recorded.add(job.recorded_ns / SECOND)
            self._simulated.add(job.first_wait_ns / SECOND)
        run_ns = max(job.undelayed_end_ns - job.arrival_ns, _THRESHOLD_NS)
        for times in self._classes.of_job(job.requests, job.team, job.priority):
            times.all_waits.add(job.waited_ns / SECOND)
            if job.is_stuck:
                times.stuck += 1
            if job.started:
                times.waits.add(job.waited_ns / SECOND)
            if job.finished:
                times.completions.add((job.end_ns - job.arrival_ns) / SECOND)
                times.slowdowns.add(max((job.end_ns - job.arrival_ns) / run_ns, 1.0))

    def result(self) -> dict[str, Any]:
        """Return the figures as plain data."""
        waited_ns = self._causes.total()
        recorded = {
            "waiting_s": self._recorded.summary(),
            "simulated_waiting_s": self._simulated.summary(),
            "never_started": self._only_recorded,
        }
        return {
            **self._classes.everyone.summary(),
            "classes": self._classes.result(),
            "waited_for": {name: ns / waited_ns for name, ns in self._causes.most_common()},
            "recorded": recorded if self._recorded.count or self._only_recorded else None,
        }
