"""The benchmark of event loops runs, and says what it has left out."""

import json

import pytest
from click.testing import CliRunner

from benchmarks import event_loops
from tests.benchmarks.quick_runs import follows

pytestmark = pytest.mark.slow


@pytest.mark.live
def test_asyncio_is_compared_with_trio_locally_and_over_tcp(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(event_loops, "find_spec", lambda _: None)

    result = CliRunner().invoke(event_loops.main, ["--quick", "--json"], catch_exceptions=False)

    rows = json.loads(result.stdout)["rows"]
    assert [row["what"] for row in rows if row["unit"] == "a second"] == [
        "local, asyncio: requests",
        "TCP, asyncio: requests",
    ]
    assert len(rows) == 8
    assert all(follows(row, "higher" if row["unit"] == "a second" else "lower") for row in rows)
    assert "xoscar is not installed" in result.stderr
