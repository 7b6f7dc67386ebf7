"""The benchmark of watches runs, and measures all its rows."""

import pytest

from benchmarks import watch
from tests.benchmarks.quick_runs import quick_report


@pytest.mark.slow
def test_every_fan_out_is_measured_in_both_ways(monkeypatch: pytest.MonkeyPatch) -> None:
    """Three kinds, three numbers of watchers: the put alone, and with delivery."""
    monkeypatch.setattr(watch, "WORK_MAX", watch.WORK_MAX // 10)

    report = quick_report(watch)

    assert report["benchmark"] == "watch"
    who = [
        f"{watchers} of {kind}"
        for kind in ("one key", "one prefix", "distinct prefixes")
        for watchers in ("1 watcher", "100 watchers", "10,000 watchers")
    ]
    assert [row["what"] for row in report["rows"]] == [
        f"{what}, {one}" for one in who for what in ("put", "put and deliver")
    ]
