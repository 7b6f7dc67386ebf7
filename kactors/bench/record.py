"""The results of a run, which are kept if the run is interrupted."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.bench.config import Workload
from kactors.bench.data_items import DataItem
from kactors.bench.histogram import Histogram
from kactors.bench.plugin_times import PluginTimes
from kactors.bench.throughput import Throughput

LIVE: Final = "live"


def rate_metric(meter: str) -> str:
    """Return the name of the data item with `Record.rate`."""
    return "SchedulingThroughputOverall" if meter == LIVE else "SchedulingThroughputPerCPUSecond"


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


@attrs.define
class Record:
    """The results of one run of a workload.

    Attributes:
        meter: the mode, ``algorithm``, ``end-to-end`` or ``live``.
        throughput: the throughput of the measured pods; None before they are created.
        cpu_seconds: the CPU time of the measurement; live, that of the control plane, or 0.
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
    """

    workload: Workload
    meter: str
    throughput: Throughput | None = None
    cpu_seconds: float = 0.0
    attempts: dict[str, Histogram] = attrs.field(factory=lambda: defaultdict(Histogram))
    waits: Histogram = attrs.field(factory=Histogram)
    nodes: list[Object] = attrs.field(factory=list)
    pods: list[Object] = attrs.field(factory=list)
    evicted: list[Object] = attrs.field(factory=list)
    deleted: int = 0
    baseline: Baseline | None = None
    complete: bool = False
    profile: PluginTimes | None = None
    devices: frozenset[str] = frozenset()
    warnings: list[str] = attrs.field(factory=list)
    meter_cpu_seconds: float = 0.0
    events: int = 0
    seconds_with_events: float = 0.0
    resized: frozenset[str] = frozenset()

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

    def items(self) -> Iterator[DataItem]:
        """Yield the results as data items."""
        if self.throughput is None or not self.throughput.count:
            return
        name = f"{self.workload.title}/{self.measured_namespace}"
        labels = {"Name": name, "meter": self.meter}

        def data_item(metric: str, data: dict[str, float], unit: str, **more: str) -> DataItem:
            return DataItem(data, unit, {**labels, "Metric": metric, **more})

        data = self.throughput.buckets()
        if self.workload.threshold is not None:
            data["AverageThreshold"] = self.workload.threshold
        yield data_item("SchedulingThroughput", data, "pods/s")
        if self.cpu_seconds:
            rate = {"Average": self.pods_per_cpu_second}
            yield data_item("SchedulingThroughputPerCPUSecond", rate, "pods/s")
        if self.meter == LIVE:
            yield data_item(rate_metric(LIVE), {"Average": self.rate}, "pods/s")
        if self.seconds_with_events:
            rate = {"Average": self.rate_with_events}
            yield data_item("SchedulingThroughputWithEvents", rate, "pods/s")
            yield data_item("Events", {"Count": self.events}, "events")
            times = {"ControlPlane": self.cpu_seconds, "Meter": self.meter_cpu_seconds}
            yield data_item("CPUTime", {name: time for name, time in times.items() if time}, "s")
        yield data_item("SchedulingDuration", {"Duration": self.throughput.seconds}, "s")
        for result, histogram in sorted(self.attempts.items()):
            buckets = histogram.milliseconds()
            metric = "scheduler_scheduling_attempt_duration_seconds"
            yield data_item(metric, buckets, "ms", result=result)
        if self.waits.count:
            metric = "scheduler_pod_scheduling_sli_duration_seconds"
            yield data_item(metric, self.waits.milliseconds(), "ms")
        if self.baseline is not None:
            rate = {"Average": self.baseline.rate}
            yield data_item(self.baseline.metric, rate, self.baseline.unit)
