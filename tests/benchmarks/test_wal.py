"""The benchmark of the log runs, and measures all its rows."""

import pytest

from benchmarks import wal
from tests.benchmarks.quick_runs import quick_report


@pytest.mark.slow
def test_every_way_of_appending_is_measured() -> None:
    """Three batch sizes, three ways; over zeros; in a group; and the recovery."""
    report = quick_report(wal)

    assert report["benchmark"] == "wal"
    assert [(row["what"], row["baseline_name"]) for row in report["rows"]] == [
        ("append 1 x 256 B", "pwrite"),
        ("append 16 x 256 B", "pwrite"),
        ("append 100 x 256 B", "pwrite"),
        ("append 1 x 256 B and sync", "pwrite + fdatasync"),
        ("append 16 x 256 B and sync", "pwrite + fdatasync"),
        ("append 100 x 256 B and sync", "pwrite + fdatasync"),
        ("append 1 x 256 B and sync on the loop", "pwrite + fdatasync"),
        ("append 16 x 256 B and sync on the loop", "pwrite + fdatasync"),
        ("append 100 x 256 B and sync on the loop", "pwrite + fdatasync"),
        ("append 16 x 256 B and sync, over zeros", "pwrite + fdatasync over zeros"),
        ("append 16 x 256 B and sync, over zeros", "ours, growing the file"),
        ("100 tasks append and sync", "a bare sync each"),
        ("recover 2000 x 256 B", "read + one crc32c"),
    ]
