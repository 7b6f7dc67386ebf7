"""The CPU time of a pod in a live control plane, by the work that is done.

The process of the control plane node samples its own stack, in two runs of the scheduler's
benchmark that differ only in the number of pods. Their difference is what the further pods cost,
without the start and the nodes.

Run with ``python -m benchmarks.live_pod [--quick] [--json]``.
"""

import json
import os
import shutil
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import click

from benchmarks import work_sampler
from benchmarks.report import Row, command
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.run import run_workload
from kactors.bench.workloads.cases import workload_of


def rows(quick: bool) -> Iterator[Row]:
    """Yield the microseconds of each kind of work for one pod, and then their sum."""
    nodes, few, many = (100, 20, 2000) if quick else (5000, 100, 20_000)
    seconds_of_few, pods_of_few = _sampled_run(nodes, few)
    seconds, pods = _sampled_run(nodes, many)
    seconds.subtract(seconds_of_few)
    for work, spent in [*seconds.most_common(), ("all", seconds.total())]:
        yield Row(work, 1e6 * spent / (pods - pods_of_few), "µs/pod")


def _sampled_run(nodes: int, pods: int) -> tuple[Counter[str], int]:
    """Return the CPU seconds of a whole run by the work, and the number of all its pods."""
    record = WorkloadRecord(workload_of("basic", nodes, pods), "live")
    with tempfile.TemporaryDirectory(prefix="kactors-live-pod-") as directory:
        # The meter starts the control plane, so only Python's own hook reaches its process.
        shutil.copy(work_sampler.__file__, Path(directory, "sitecustomize.py"))
        search_path = os.pathsep.join(filter(None, (directory, os.environ.get("PYTHONPATH"))))
        with patch.dict(os.environ, PYTHONPATH=search_path):
            problems = run_workload(record, lambda _: None)
        # A slow machine has an account, too.
        if failures := [problem for problem in problems if problem.code != "threshold-missed"]:
            raise click.ClickException("; ".join(failures))
        seconds = json.loads(Path(directory, work_sampler.RESULT).read_text(encoding="utf-8"))
    return Counter(seconds), len(record.pods)


main = command("live_pod", rows, about=__doc__)

if __name__ == "__main__":
    main()
