"""The codec benchmark runs, and measures all its rows."""

import pytest

from benchmarks import codec
from tests.benchmarks.quick_runs import quick_report


@pytest.mark.slow
def test_every_case_is_measured_both_ways_against_every_baseline() -> None:
    """Four messages, three ways, three baselines; and a plain object."""
    report = quick_report(codec)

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
