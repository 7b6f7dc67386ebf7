"""The benchmark of HTTP/2 runs, and measures all its rows."""

import pytest

from benchmarks import http2
from tests.benchmarks.quick_runs import follows, quick_report


@pytest.mark.slow
def test_every_row_has_a_ratio_that_follows_from_its_numbers() -> None:
    """Above one is better: fewer nanoseconds."""
    report = quick_report(http2)
    assert (report["benchmark"], len(report["rows"])) == ("http2", 4)
    for row in report["rows"]:
        assert (row["unit"], row["baseline_name"]) == ("ns/call", "h2")
        assert follows(row, "lower")
