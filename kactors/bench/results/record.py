"""The results of a run, which are kept if the run is interrupted."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

import attrs

from kactors.api.objects import Object
from kactors.bench.data_items import DataItem
from kactors.bench.results.histogram import FINE_BOUNDS, Histogram
from kactors.bench.results.plugin_times import PluginTimes
from kactors.bench.results.throughput import Throughput
from kactors.bench.workloads.config import Workload
from kactors.bench.workloads.thresholds import PER_CPU_SECOND, threshold_of
from kactors.evidence.notice import Notice

LIVE: Final = "live"
#: The parts of a live measurement, by their names in data items.
SCHEDULER: Final = "Scheduler"
CONTROL_PLANE: Final = "ControlPlane"
METER: Final = "Meter"
CPU_PER_POD: Final = "SchedulerCPUTimePerPod"
#: A part that is busy for this share of the time can be the bottleneck; if others were not
#: measured, it takes the second share.
_BUSY: Final = 0.5
_SATURATED: Final = 0.8


class Series(NamedTuple):
    """The name and the labels of a histogram in ``/metrics``."""

    metric: str
    labels: tuple[tuple[str, str], ...] = ()


ALGORITHM_LATENCY: Final = Series("scheduler_scheduling_algorithm_duration_seconds")
ATTEMPT_LATENCY: Final = Series(
    "scheduler_scheduling_attempt_duration_seconds", (("result", "scheduled"),)
)


def rate_metric(meter: str) -> str:
    """Return the name of the data item with `WorkloadRecord.rate`."""
    return "SchedulingThroughputOverall" if meter == LIVE else PER_CPU_SECOND


@attrs.frozen
class Baseline:
    """A reference value for the throughput, measured in the same process.

    Attributes:
        metric: the name of the metric in data items.
        name: a readable name.
        rate: the rate per second of CPU time.
        unit: the unit of the rate.
    """

    metric: str
    name: str
    rate: float
    unit: str = "pods/s"


@attrs.frozen
class SchedulerUsage:
    """The resource usage and the latencies of a scheduler executable, for the measured pods.

    Attributes:
        memory_bytes: its largest resident memory since its start; None on macOS.
        histograms: the durations that it has reported at ``/metrics`` during the measurement.
    """

    cpu_seconds: float
    memory_bytes: int | None = None
    histograms: Mapping[Series, Histogram] = attrs.field(factory=dict)


@attrs.define
class WorkloadRecord:
    """The results of one run of a workload.

    Attributes:
        meter: the mode, ``algorithm``, ``end-to-end`` or ``live``.
        throughput: the throughput of the measured pods; None before they are created.
        cpu_seconds: the CPU time of the measurement; live, that of the control plane and the
            scheduler, as far as their processes are known.
        meter_cpu_seconds: the CPU time of the live meter itself.
        events, seconds_with_events: the number of Events that a live meter has seen, and the time
            until the last of them.
        attempts: the durations of scheduling attempts by result: ``scheduled``,
            ``unschedulable`` or ``error``.
        waits: the times from the creation of each measured pod until its node is reported.
        nodes, pods: the objects at the end of the run.
        evicted: the preempted pods.
        deleted: the number of pods that the workload itself has deleted.
        baseline: a reference value for the throughput, or None.
        complete: whether the run was completed.
        devices: extended resources that DeviceClasses provide.
        profile: the time of each plugin, if it was measured.
        warnings: the input that was ignored, and the parts that were not measured.
        resized: the nodes on which the workload has resized a pod.
        scheduler: the share of an executable in a live measurement; None without one.
    """

    workload: Workload
    meter: str
    throughput: Throughput | None = None
    cpu_seconds: float = 0.0
    attempts: dict[str, Histogram] = attrs.field(factory=lambda: defaultdict(Histogram))
    waits: Histogram = attrs.field(factory=lambda: Histogram(FINE_BOUNDS))
    nodes: list[Object] = attrs.field(factory=list)
    pods: list[Object] = attrs.field(factory=list)
    evicted: list[Object] = attrs.field(factory=list)
    deleted: int = 0
    baseline: Baseline | None = None
    complete: bool = False
    profile: PluginTimes | None = None
    devices: frozenset[str] = frozenset()
    warnings: list[Notice] = attrs.field(factory=list)
    meter_cpu_seconds: float = 0.0
    events: int = 0
    seconds_with_events: float = 0.0
    resized: frozenset[str] = frozenset()
    scheduler: SchedulerUsage | None = None

    @property
    def measured_namespace(self) -> str:
        """The name of the measured pods: their namespace, or the name in the file."""
        return self.workload.collected.name

    @property
    def pods_per_cpu_second(self) -> float:
        """The number of scheduled pods per second of CPU time; 0 if there are none."""
        if self.throughput is None or not self.cpu_seconds:
            return 0.0
        return self.throughput.count / self.cpu_seconds

    @property
    def rate(self) -> float:
        """The throughput by which runs are compared: live per second, otherwise per CPU second."""
        if self.meter != LIVE:
            return self.pods_per_cpu_second
        return 0.0 if self.throughput is None else self.throughput.overall

    @property
    def rate_with_events(self) -> float:
        """The pods per second until the last Event was stored; 0 if that was not measured."""
        if self.throughput is None or not self.seconds_with_events:
            return 0.0
        return self.throughput.count / self.seconds_with_events

    @property
    def scheduler_cpu_per_pod(self) -> float:
        """The seconds of CPU time that an executable has used for each pod; 0 without one."""
        if self.scheduler is None or self.throughput is None or not self.throughput.count:
            return 0.0
        return self.scheduler.cpu_seconds / self.throughput.count

    @property
    def cpu_times(self) -> dict[str, float]:
        """The CPU seconds of each part of a live measurement that is known."""
        own = {} if self.scheduler is None else {SCHEDULER: self.scheduler.cpu_seconds}
        others = {
            CONTROL_PLANE: round(self.cpu_seconds - own.get(SCHEDULER, 0.0), 6),
            METER: self.meter_cpu_seconds,
        }
        return own | {part: seconds for part, seconds in others.items() if seconds > 0}

    @property
    def busy_shares(self) -> dict[str, float]:
        """The share of a live measurement in which each part was busy; 1 is one whole core."""
        if not self.seconds_with_events:
            return {}
        times = self.cpu_times
        if self.scheduler and (choosing := self.scheduler.histograms.get(ALGORITHM_LATENCY)):
            # It chooses nodes for one pod at a time, and is also busy while it waits for extenders.
            times[SCHEDULER] = max(times[SCHEDULER], choosing.total)
        return {part: seconds / self.seconds_with_events for part, seconds in times.items()}

    @property
    def bottleneck(self) -> str:
        """The part that has limited the rate of a live measurement; empty if none stands out.

        Without an executable, the control plane is what is measured, and so is never named.
        """
        shares = self.busy_shares
        if shares.get(SCHEDULER, 0.0) >= _SATURATED:
            return SCHEDULER  # the others may use several cores, and still have more to spare
        part = max(shares, key=shares.__getitem__, default="")
        needed = _SATURATED if part == METER and CONTROL_PLANE not in shares else _BUSY
        is_ours = part == METER or (part == CONTROL_PLANE and self.scheduler is not None)
        return part if is_ours and shares[part] >= needed else ""

    def items(self) -> Iterator[DataItem]:
        """Yield the results as data items; the one that the threshold applies to contains it."""
        threshold, selector = threshold_of(self.workload, self.meter), self.workload.selector
        for item in self._items():
            if threshold is not None and selector.matches(item):
                data = {**item.data, f"{selector.bucket}Threshold": threshold}
                item = attrs.evolve(item, data=data)
            yield item

    def _items(self) -> Iterator[DataItem]:
        if self.throughput is None or not self.throughput.count:
            return
        name = f"{self.workload.title}/{self.measured_namespace}"
        labels = {"Name": name, "meter": self.meter}

        def data_item(metric: str, data: dict[str, float], unit: str, **more: str) -> DataItem:
            return DataItem(data, unit, {**labels, "Metric": metric, **more})

        yield data_item("SchedulingThroughput", self.throughput.buckets(), "pods/s")
        if self.cpu_seconds:
            yield data_item(PER_CPU_SECOND, {"Average": self.pods_per_cpu_second}, "pods/s")
        if self.meter == LIVE:
            yield data_item(rate_metric(LIVE), {"Average": self.rate}, "pods/s")
        if self.seconds_with_events:
            rate = {"Average": self.rate_with_events}
            yield data_item("SchedulingThroughputWithEvents", rate, "pods/s")
            yield data_item("Events", {"Count": self.events}, "events")
            yield data_item("CPUTime", self.cpu_times, "s")
            yield data_item("BusyShare", self.busy_shares, "cores")
        if (usage := self.scheduler) is not None:
            yield data_item(CPU_PER_POD, {"Average": 1000 * self.scheduler_cpu_per_pod}, "ms")
            if usage.memory_bytes:
                yield data_item("SchedulerMemory", {"Max": usage.memory_bytes / 2**20}, "MiB")
            for series, histogram in usage.histograms.items():
                data = {**histogram.milliseconds(), "Count": histogram.count}
                yield data_item(series.metric, data, "ms", source="/metrics", **dict(series.labels))
        yield data_item("SchedulingDuration", {"Duration": self.throughput.seconds}, "s")
        for result, histogram in sorted(self.attempts.items()):
            yield data_item(ATTEMPT_LATENCY.metric, histogram.milliseconds(), "ms", result=result)
        if self.waits.count:
            metric = "scheduler_pod_scheduling_sli_duration_seconds"
            yield data_item(metric, self.waits.milliseconds(), "ms")
        if self.baseline is not None:
            rate = {"Average": self.baseline.rate}
            yield data_item(self.baseline.metric, rate, self.baseline.unit)
