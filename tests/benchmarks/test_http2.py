"""The benchmark of HTTP/2 serves the same calls with both, and keeps its contract."""

import pytest

from benchmarks import http2
from benchmarks.http2 import ours, theirs, traffic
from tests.benchmarks.quick_runs import follows, quick_report


def test_both_answer_every_call() -> None:
    pieces = traffic(4, 2, message=b"put")
    for serve in (ours, theirs):
        assert 4000 < serve(pieces, bytes(1000)) < 4600


@pytest.mark.slow
def test_every_row_has_a_ratio_that_follows_from_its_numbers() -> None:
    """Above one is better: fewer nanoseconds."""
    report = quick_report(http2)
    assert (report["benchmark"], len(report["rows"])) == ("http2", 4)
    for row in report["rows"]:
        assert (row["unit"], row["baseline_name"]) == ("ns/call", "h2")
        assert follows(row, "lower")
