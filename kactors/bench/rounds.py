"""Repeated runs of one workload, and their comparison with earlier results."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

import attrs

from kactors.bench.comparison import RateComparison
from kactors.bench.config import Workload
from kactors.bench.data_items import DataItem
from kactors.bench.errors import BenchError
from kactors.bench.record import Record, rate_metric

_ROUND: Final = "Round"

#: From the name of a data item and its meter to the rates of all rounds.
Earlier = Mapping[tuple[str, str], tuple[float, ...]]


@attrs.define
class Rounds:
    """All runs of one workload.

    Attributes:
        records: the results of each run, including incomplete ones.
    """

    workload: Workload
    records: list[Record] = attrs.field(factory=list)

    @property
    def rates(self) -> tuple[float, ...]:
        """The throughput of each run with a result; see `Record.rate`."""
        return tuple(record.rate for record in self.records if record.rate)

    @property
    def typical(self) -> Record:
        """The run with the median throughput."""
        known = [record for record in self.records if record.throughput is not None]
        ordered = sorted(known or self.records, key=lambda record: record.rate)
        return ordered[len(ordered) // 2]

    def items(self) -> Iterator[DataItem]:
        """Yield the data items of the median run, with the throughput of all runs."""
        rates = self.rates
        for item in self.typical.items():
            if item.labels["Metric"] == rate_metric(self.typical.meter) and len(rates) > 1:
                data = {f"{_ROUND}{number}": rate for number, rate in enumerate(rates, 1)}
                yield attrs.evolve(item, data={"Average": sum(rates) / len(rates), **data})
            else:
                yield item

    def compared(self, earlier: Earlier) -> RateComparison | None:
        """Compare the runs with earlier ones; return None if there are none of this workload."""
        record = self.typical
        name = f"{self.workload.title}/{record.measured_namespace}"
        before = earlier.get((name, record.meter))
        return RateComparison(before, self.rates) if before and self.rates else None

    def compared_in_words(self, earlier: Earlier) -> str:
        """Return a line about the comparison with earlier runs."""
        comparison = self.compared(earlier)
        verdict = "not measured then" if comparison is None else comparison.verdict
        return f"{self.workload.title}, compared with earlier: {verdict}"


def read_earlier(file: Path) -> Earlier:
    """Read earlier results from a file that was written by ``--json``.

    Raises:
        BenchError: the file has another format, or contains no throughput.
    """
    earlier: dict[tuple[str, str], tuple[float, ...]] = {}
    try:
        for item in json.loads(file.read_bytes())["dataItems"]:
            labels, data = item["labels"], item["data"]
            if labels["Metric"] == rate_metric(labels.get("meter", "")):
                rounds = [float(data[key]) for key in data if key.startswith(_ROUND)]
                rates = rounds or [float(data["Average"])]
                earlier[labels["Name"], labels.get("meter", "")] = tuple(rates)
    except (ValueError, KeyError, TypeError, AttributeError) as problem:
        raise BenchError(
            f"{file} is not what `kactors bench scheduler --json` writes: {problem!r}"
        ) from problem
    if not earlier:
        raise BenchError(f"{file}: there is no {rate_metric('')} in it: write it with --json")
    return earlier
