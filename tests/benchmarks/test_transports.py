"""The transports benchmark runs, compares like with like, and keeps its contract."""

from typing import Any

import pytest

from benchmarks import transport_requests, transports
from benchmarks.transports import KINDS
from tests.benchmarks.quick_runs import follows, quick_report

pytestmark = [pytest.mark.slow, pytest.mark.live]


@pytest.fixture(scope="module")
def report() -> Any:
    """Return the JSON of one quick run."""
    return quick_report(transports, transport_requests)


WAYS = ("round trip", "one way", "request", "request, 64 askers")


def test_every_kind_is_measured_every_way(report: Any) -> None:
    """Envelopes and requests over each transport; and the codec of frames."""
    assert report["benchmark"] == "transports"
    assert [row["what"] for row in report["rows"]] == [
        "encode an envelope",
        "decode an envelope",
        *[f"{kind}, {way}" for kind in KINDS for way in WAYS],
    ]


def test_every_row_has_a_ratio_that_follows_from_its_numbers(report: Any) -> None:
    """Above one is better: less time."""
    for row in report["rows"]:
        assert row["ours"] > 0
        assert row["baseline_name"] in ("bare msgpack", "bare trio", "trio channels")
        assert follows(row, "lower")
