"""The codec benchmark runs, compares like with like, and keeps its contract."""

from typing import Any

import pytest

from benchmarks import codec
from tests.benchmarks.quick_runs import follows, quick_report


@pytest.fixture(scope="module")
def report() -> Any:
    """Return the JSON of one quick run."""
    return quick_report(codec)


@pytest.mark.slow
def test_every_case_is_measured_both_ways_against_every_baseline(report: Any) -> None:
    """Four messages, three ways, three baselines; and a plain object."""
    assert report["benchmark"] == "codec"
    found = [(row["what"], row["baseline_name"]) for row in report["rows"]]
    messages = ["small flat message", "nested message", "list of 100 entries", "64 KiB of bytes"]
    expected = [
        (f"{what}, {way}", name)
        for what in messages
        for way in ("encode", "decode", "both")
        for name in ("cattrs", "by hand", "bare tuples")
    ]
    assert found == [
        *expected,
        ("plain pod, encode", "bare msgpack"),
        ("plain pod, decode", "bare msgpack"),
    ]


@pytest.mark.slow
def test_every_row_has_a_ratio_that_follows_from_its_numbers(report: Any) -> None:
    """Above one is better: fewer nanoseconds."""
    for row in report["rows"]:
        assert row["unit"] == "ns/call"
        assert row["ours"] > 0
        assert follows(row, "lower")
