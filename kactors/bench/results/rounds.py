"""Repeated runs of one workload, and their comparison with earlier results."""

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from statistics import fmean, stdev
from typing import Any, Final

import attrs

from kactors.bench.data_items import DataItem
from kactors.bench.errors import BenchError
from kactors.bench.results.comparison import Change, RateComparison, Ratio, require_same_setup
from kactors.bench.results.record import CPU_PER_POD, LIVE, WorkloadRecord, rate_metric
from kactors.bench.workloads.config import Workload

_ROUND: Final = "Round"

#: The values of all rounds, by the name of a data item and by `CPU_PER_POD` or, for rates, the
#: meter. If a file has several executables, the name ends with that of one.
Earlier = Mapping[tuple[str, str], tuple[float, ...]]


@attrs.define
class Rounds:
    """All runs of one workload.

    Attributes:
        records: the results of each run, including incomplete ones.
        scheduler: the name of the executable of a live measurement, if there is one.
    """

    workload: Workload
    records: list[WorkloadRecord] = attrs.field(factory=list)
    scheduler: str = ""

    @property
    def title(self) -> str:
        """The name of the workload, and of the executable."""
        return self.workload.title + (f" with {self.scheduler}" if self.scheduler else "")

    @property
    def measured(self) -> list[WorkloadRecord]:
        """The runs that have scheduled pods; incomplete ones only if there are no others."""
        runs = [record for record in self.records if record.throughput and record.throughput.count]
        return [record for record in runs if record.complete] or runs

    @property
    def rates(self) -> tuple[float, ...]:
        """The throughput of each run with a result; see `WorkloadRecord.rate`."""
        return tuple(record.rate for record in self.measured if record.rate)

    @property
    def typical(self) -> WorkloadRecord:
        """The run with the median throughput."""
        ordered = sorted(self.measured or self.records, key=lambda record: record.rate)
        return ordered[len(ordered) // 2]

    @property
    def _item_name(self) -> str:
        return f"{self.workload.title}/{self.workload.collected.name}"

    def ratios(self, first: "Rounds") -> dict[str, Ratio]:
        """Compare an executable's CPU time per pod and its rate with another's, round by round."""
        pairs = zip(first.records, self.records, strict=False)
        whole = [pair for pair in pairs if all(run.complete for run in pair)]
        costs = ([pair[side].scheduler_cpu_per_pod for pair in whole] for side in (0, 1))
        rates = ([pair[side].rate for pair in whole] for side in (0, 1))
        return {CPU_PER_POD: Ratio.of(*costs), rate_metric(LIVE): Ratio.of(*rates)}

    def items(self, first: "Rounds | None" = None) -> Iterator[DataItem]:
        """Yield the data items of the median run, with the mean and the spread of all runs.

        Args:
            first: the runs of the executable that this one is compared with.
        """
        record, named = self.typical, {"scheduler": self.scheduler} if self.scheduler else {}
        runs = [{_key(item): item.data for item in run.items()} for run in self.measured]
        for item in record.items():
            rounds = [run[_key(item)] for run in runs if _key(item) in run]
            is_compared = item.labels["Metric"] in {rate_metric(record.meter), CPU_PER_POD}
            data = _with_spread(item.data, rounds, lists_rounds=is_compared)
            yield DataItem(data, item.unit, {**item.labels, **named})
        labels = {"Name": self._item_name, "meter": record.meter, **named}
        if limits := Counter(run.bottleneck or "None" for run in self.measured if run.busy_shares):
            yield DataItem(limits, "rounds", {**labels, "Metric": "Bottleneck"})
        if first is None or first is self:
            return
        for metric, ratio in self.ratios(first).items():
            if ratio.estimate is not None:
                data = {
                    key.title(): float(x) for key, x in ratio.as_json().items() if x is not None
                }
                more = {"Metric": f"{metric}Ratio", "compared_with": first.scheduler}
                yield DataItem(data, "ratio", {**labels, **more})

    def before(self, earlier: Earlier, figure: str) -> tuple[float, ...]:
        """Return the earlier rates of a meter, or the earlier `CPU_PER_POD`; empty if unknown."""
        own = earlier.get((f"{self._item_name} {self.scheduler}", figure))
        return own or earlier.get((self._item_name, figure), ())

    def compared(self, earlier: Earlier) -> RateComparison | None:
        """Compare the runs with earlier ones; return None if there are none of this workload."""
        before = self.before(earlier, self.typical.meter)
        return RateComparison(before, self.rates) if before and self.rates else None

    def cost_compared(self, earlier: Earlier) -> Change | None:
        """Compare an executable's own CPU time with an earlier one; None unless both are known."""
        before = tuple(1000 * value for value in self.before(earlier, CPU_PER_POD))
        now = tuple(1e6 * run.scheduler_cpu_per_pod for run in self.measured if run.scheduler)
        label = "own CPU time per pod in µs"
        return Change(label, before, now, more_is_better=False) if before and now else None

    def compared_in_words(self, earlier: Earlier) -> str:
        """Return a line about the comparison with earlier runs."""
        comparison = self.compared(earlier)
        meters = [meter for name, meter in earlier if name == self._item_name]
        if comparison is not None:
            verdict = comparison.verdict
        elif meters and self.typical.meter not in meters:
            verdict = f"not comparable, because the baseline is of --meter {meters[0]}"
        else:
            verdict = "not measured then"
        return f"{self.title}, compared with earlier: {verdict}"


def _key(item: DataItem) -> tuple[tuple[str, str], ...]:
    return tuple(item.labels.items())


def _with_spread(
    data: Mapping[str, float], rounds: list[Mapping[str, float]], *, lists_rounds: bool
) -> dict[str, float]:
    """Add the mean and the standard deviation of each bucket, and perhaps each round's value."""
    result = dict(data)
    for bucket in data:
        values = [run[bucket] for run in rounds if bucket in run]
        if len(values) > 1 and not bucket.endswith("Threshold"):
            result |= {f"{bucket}Mean": fmean(values), f"{bucket}StdDev": stdev(values)}
            if lists_rounds:
                result[bucket] = fmean(values)
                result |= {f"{_ROUND}{number}": value for number, value in enumerate(values, 1)}
    return result


def read_earlier(file: Path, setup: Mapping[str, Any]) -> Earlier:
    """Read earlier results from a file that was written by ``--json``.

    Args:
        setup: the facts that must be the same as under the file's key ``setup``, if it has them.

    Raises:
        BenchError: the file has another format or setup, or contains no throughput.
    """
    earlier: dict[tuple[str, str], tuple[float, ...]] = {}
    try:
        content = json.loads(file.read_bytes())
        items, before = content["dataItems"], dict(content.get("setup", {}))
        has_several = len({item["labels"].get("scheduler") for item in items}) > 1
        for item in items:
            labels, data = item["labels"], item["data"]
            meter, metric = labels.get("meter", ""), labels["Metric"]
            if metric in {rate_metric(meter), CPU_PER_POD}:
                rounds = [float(data[key]) for key in data if key.startswith(_ROUND)]
                name = labels["Name"] + (f" {labels['scheduler']}" if has_several else "")
                figure = metric if metric == CPU_PER_POD else meter
                earlier[name, figure] = tuple(rounds or [float(data["Average"])])
    except (ValueError, KeyError, TypeError, AttributeError) as problem:
        raise BenchError(
            f"{file} is not what `kactors bench scheduler --json` writes: {problem!r}"
        ) from problem
    if not earlier:
        raise BenchError(f"{file}: there is no {rate_metric('')} in it: write it with --json")
    require_same_setup(file, before, setup)
    return earlier
