"""The benchmark of large clusters."""

import json

import pytest
from click.testing import CliRunner

from benchmarks import scale


@pytest.mark.slow
def test_a_cluster_starts_idles_is_updated_and_loses_a_zone() -> None:
    done = CliRunner().invoke(scale.main, ["--quick", "--json", "--masters", "1"])

    assert done.exit_code == 0, done.output
    rows = json.loads(done.stdout)["rows"]
    assert rows[0]["what"] == "3 nodes, 30 pods: from nothing to ready"
    assert rows[-1]["what"] == "3 nodes, 30 pods: loss of a zone (120 virtual s)"
    assert all(row["ours"] > 0 and row["baseline"] is None for row in rows)
