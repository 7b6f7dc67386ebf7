"""Quick runs of benchmarks, whose reports can be checked however busy the machine is."""

import json
from types import ModuleType
from typing import Any

import pytest
from click.testing import CliRunner

from benchmarks.report import Better, Row, compare


def _compare_once(*arguments: Any, **options: Any) -> Row:
    return compare(*arguments, **options | {"rounds": 1})


def quick_report(benchmark: ModuleType, *helpers: ModuleType) -> Any:
    """Return the JSON of a quick run with one round of each comparison, also in `helpers`.

    Of several rounds, the ratio and the two numbers are three medians, which need not agree.
    """
    with pytest.MonkeyPatch.context() as patch:
        for module in (benchmark, *helpers):
            patch.setattr(module, "compare", _compare_once)
        result = CliRunner().invoke(benchmark.main, ["--quick", "--json"])
    assert result.exit_code == 0, result.output
    return json.loads(result.output)


def follows(row: Any, better: Better) -> bool:
    """Tell whether a round's ratio is that of its numbers, and above one if ours is better."""
    expected: float = row["baseline"] / row["ours"]
    return bool(row["ratio"] == pytest.approx(1 / expected if better == "higher" else expected))
