"""The transports benchmark runs, and measures all its rows."""

import pytest

from benchmarks import transport_requests, transports
from benchmarks.transports import KINDS
from tests.benchmarks.quick_runs import quick_report

pytestmark = [pytest.mark.slow, pytest.mark.live]


WAYS = ("round trip", "one way", "request", "request, 64 askers")


def test_every_kind_is_measured_every_way() -> None:
    """Envelopes and requests over each transport; and the codec of frames."""
    report = quick_report(transports, transport_requests)

    assert report["benchmark"] == "transports"
    assert [row["what"] for row in report["rows"]] == [
        "encode an envelope",
        "decode an envelope",
        *[f"{kind}, {way}" for kind in KINDS for way in WAYS],
    ]
