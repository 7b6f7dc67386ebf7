"""The commands in the guide to other schedulers are understood.

They need programs and clusters that may be missing; tests/bench runs the like with its own.
"""

import re
import shlex
from pathlib import Path

from tests.cli.test_bench import run

GUIDE = Path(__file__).parents[2] / "docs" / "guides" / "scheduler_executables.md"


def test_the_options_of_each_command_go_together(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("jobs.csv", "test-cluster.yaml"):
        Path(name).touch()
    Path("crds").mkdir()
    meters = []
    monkeypatch.setattr("kactors.cli.bench.compare_on_trace", lambda _: meters.append("trace"))
    monkeypatch.setattr(
        "kactors.cli.bench.measure_workloads", lambda options: meters.append(options.meter)
    )

    for command in re.findall(r"^\$ kactors bench scheduler (.*)", GUIDE.read_text(), re.MULTILINE):
        run(*shlex.split(command))

    assert meters == ["trace", "trace", *["live"] * 5]
