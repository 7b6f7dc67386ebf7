"""The thresholds of workloads: minimum or maximum results, as in scheduler_perf.

Source: kubernetes test/integration/scheduler_perf/scheduler_perf.go (``applyThreshold``).
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final, Self

import attrs

from kactors.bench.data_items import DataItem
from kactors.bench.notices import omission
from kactors.bench.workloads.document import Part
from kactors.evidence.notice import Notice
lazy from kactors.bench.workloads.config import Workload

ALGORITHM: Final = "algorithm"
#: Upstream has no such metric, so a threshold for it is one that was chosen for kactors.
PER_CPU_SECOND: Final = "SchedulingThroughputPerCPUSecond"


@attrs.frozen
class ThresholdSelector:
    """Selects the result that a threshold applies to.

    Attributes:
        bucket: the value of the metric, such as ``Average`` or ``Perc99``.
        labels: the labels that the metric must have.
        expect_lower: whether the threshold is a maximum.
    """

    metric: str = "SchedulingThroughput"
    bucket: str = "Average"
    labels: Mapping[str, str] = attrs.field(factory=dict)
    expect_lower: bool = False

    @classmethod
    def of(cls, workload: Part, case: Part, notes: list[Notice]) -> Self:
        """Return the selector of a workload, or the default of its test case.

        Args:
            notes: receives warnings about unknown fields.

        Raises:
            BrokenConfig: the selector has no metric or no bucket.
        """
        selector = workload.part("thresholdMetricSelector") or case.part(
            "defaultThresholdMetricSelector"
        )
        if selector is None:
            return cls()
        known = ("name", "dataBucket", "labels", "expectLower")
        unknown = selector.unknown_fields("a selector of metrics", known)
        notes += [
            omission(
                f"selector.{name}",
                f"the unknown field {name!r} of a metric selector is ignored: correct or remove it",
            )
            for name in unknown
        ]
        metric, bucket = selector.text("name", ""), selector.text("dataBucket", "")
        if not (metric and bucket):
            raise selector.broken("a selector of metrics needs a name and a dataBucket")
        lower = selector.part("expectLower")
        return cls(metric, bucket, selector.mapping("labels"), bool(lower and lower.value))

    def matches(self, item: DataItem) -> bool:
        """Return whether a data item is the selected metric."""
        labels = item.labels
        return labels.get("Metric") == self.metric and all(
            labels.get(name) == value for name, value in self.labels.items()
        )


def threshold_of(workload: "Workload", meter: str) -> float | None:
    """Return the threshold of a workload, unless it says nothing about a meter's results.

    Upstream's metrics include an API server, which the meter ``algorithm`` does not have.
    """
    if meter == ALGORITHM and workload.selector.metric != PER_CPU_SECOND:
        return None
    return workload.threshold


def missed_thresholds(
    items: Iterable[DataItem], threshold: float | None, selector: ThresholdSelector
) -> Iterator[str]:
    """Yield a line for each result that misses the threshold; 0 and None are always met."""
    if not threshold:
        return
    for item in items:
        if not selector.matches(item):
            continue
        name, bucket = item.labels["Name"], selector.bucket
        value = item.data.get(bucket)
        if value is None:
            yield f"{name}: {selector.metric} has no {bucket}"
        elif not (value < threshold if selector.expect_lower else value > threshold):
            side = "below" if selector.expect_lower else "above"
            yield (
                f"{name}: the {bucket} of {selector.metric} is {value:,.6g}, and has to be "
                f"{side} {threshold:,.10g}"
            )
