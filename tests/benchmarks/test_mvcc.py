"""The benchmark of the store runs, and measures all its rows."""

import pytest

from benchmarks import mvcc
from tests.benchmarks.quick_runs import quick_report


@pytest.mark.slow
def test_everything_a_store_does_is_measured() -> None:
    """Writes, reads of the present and of the past, snapshots, compaction."""
    report = quick_report(mvcc)

    assert report["benchmark"] == "mvcc"
    assert [(row["what"], row["unit"]) for row in report["rows"]] == [
        ("put a new key", "us/put"),
        ("put over a key", "us/put"),
        ("get", "us/get"),
        ("list in pages of 500", "us/key"),
        ("list in pages of 500, in the past", "us/key"),
        ("compare revision and put, as a command", "us/txn"),
        ("delete a key", "us/delete"),
        ("write a snapshot", "us/key"),
        ("read a snapshot", "us/key"),
        ("compact and scrub", "us/version"),
    ]
