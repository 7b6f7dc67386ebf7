"""The benchmark of requests runs, and measures all its rows."""

import pytest

from benchmarks import requests
from tests.benchmarks.quick_runs import quick_report


@pytest.mark.slow
def test_every_way_of_talking_is_measured() -> None:
    """Requests one by one and many at once, plain and async; messages; streams; the floor."""
    report = quick_report(requests)

    assert report["benchmark"] == "requests"
    assert [(row["what"], row["baseline_name"]) for row in report["rows"]] == [
        ("request and reply, one asker", "bare prototype"),
        ("request and reply, 100 askers", "bare prototype"),
        ("request and reply, async handler", "bare prototype"),
        ("request and reply, sleeping handler", "bare prototype"),
        ("one-way messages", "bare prototype"),
        ("events of a stream", "bare prototype"),
        ("request and reply, one asker", "the floor"),
    ]
