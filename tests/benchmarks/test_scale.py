"""The benchmark of large clusters."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from benchmarks import cpu_time, scale
from benchmarks.cluster_life import Phase
from benchmarks.scale import Checkout


@pytest.mark.slow
def test_a_cluster_starts_idles_is_updated_and_loses_a_zone() -> None:
    done = CliRunner().invoke(scale.main, ["--quick", "--json", "--masters", "1"])

    assert done.exit_code == 0, done.output
    rows = json.loads(done.stdout)["rows"]
    assert rows[0]["what"] == "3 nodes, 30 pods: from nothing to ready"
    assert rows[-1]["what"] == "3 nodes, 30 pods: loss of a zone (120 virtual s)"
    assert all(row["ours"] > 0 and row["baseline"] is None for row in rows)


def test_another_checkout_is_the_baseline(monkeypatch: pytest.MonkeyPatch) -> None:
    """In this case its pods cost more with more nodes, and ours do not."""

    def life(checkout: Checkout, nodes: int) -> list[Phase]:
        pods_s = nodes * (nodes / 10 if checkout.name == "other" else 1)
        return [Phase("nodes", 1, 1, 1, 1, 1), Phase("pods", 1, pods_s, 1, 1, 1)]

    monkeypatch.setattr(Checkout, "life", life)
    checkouts = [Checkout(name, Path(), Path()) for name in ("ours", "other")]

    rows = {row.what: row for row in scale.measure(checkouts, (10, 40), (), scenario=False)}

    pod, growth = rows["40 nodes, 400 pods: a pod"], rows["a pod with 40 nodes against 10"]
    assert (pod.ours, pod.baseline, pod.ratio, pod.baseline_name) == (100, 400, 4, "other")
    assert (growth.ours, growth.baseline) == (1, 4)


def test_a_folder_that_is_no_checkout_is_refused(tmp_path: Path) -> None:
    done = CliRunner().invoke(scale.main, ["--against", str(tmp_path)])

    assert done.exit_code == 2
    assert "is no checkout of kactors" in done.output


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lets a process adopt orphans")
def test_the_cpu_time_of_a_command_includes_a_process_that_nobody_waits_for() -> None:
    orphan = "import os, time\nwhile not os.fork():\n while time.process_time() < 0.2: pass\n break"
    words = [sys.executable, "-P", cpu_time.__file__, sys.executable, "-c", orphan]

    assert float(subprocess.run(words, capture_output=True, check=True).stdout) >= 0.19
