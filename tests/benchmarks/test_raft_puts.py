"""The parts of the benchmark of replicated puts that need no cluster of others."""

import json
from itertools import count
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from benchmarks import watch_member
from benchmarks.raft_load import loop
from benchmarks.raft_load.loop import Result, closed_loop
from tests.benchmarks.quick_runs import follows


class Echo:
    """A wire whose other end answers everything at once."""

    def request(self, number: int) -> bytes:
        """Return a request."""
        return number.to_bytes(4, "big")

    def exchange(self, data: bytes) -> list[int]:
        """Answer whatever was sent."""
        return [int.from_bytes(data[at : at + 4], "big") for at in range(0, len(data), 4)]


def test_a_closed_loop_counts_what_was_answered(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every request is answered once, and the rate and the latencies follow."""
    monkeypatch.setattr(loop, "time", SimpleNamespace(perf_counter=count(step=0.125).__next__))

    result = closed_loop(Echo(), in_flight=5, seconds=2, warm_up=1)

    assert result == Result(per_second=40, p50_ms=125, p99_ms=125)


def test_fan_out_of_a_member_is_measured() -> None:
    """The benchmark of a member's watches runs and keeps its contract."""
    result = CliRunner().invoke(watch_member.main, ["--quick", "--json"])
    assert result.exit_code == 0, result.output
    report = json.loads(result.output)
    assert [row["unit"] for row in report["rows"]] == ["events/s"] * 2
    assert all(row["ours"] > 0 and follows(row, "higher") for row in report["rows"])
