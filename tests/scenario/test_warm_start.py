"""Workers that start warm have the results of cold ones."""

import json
import subprocess
import sys

import pytest

from tests.scenario.tiny import QUICK_LINES

pytestmark = pytest.mark.slow

#: Prints the digest and the probes of each run of a hunt, and whether the command has warmed up.
_HUNT = """
import json, sys
from pathlib import Path
from kactors.scenario.campaigns import hunt
from kactors.search.failure_files import FailureFiles
from kactors.search.runner import Runner

if __name__ == "__main__":
    if sys.argv[2] == "cold":
        hunt._WARM, hunt._is_only_data = hunt._PRELOAD, lambda *_: False
    runs = []
    hunt.ScenarioHunt._save_at_once = lambda _self, _until, _group, run: runs.append(run)
    search = hunt.ScenarioHunt(runner=Runner(), files=FailureFiles(None))
    search.run([Path(sys.argv[1])], [*range(9), 10])
    results = [[run.digest, run.probes] for run in runs]
    print(json.dumps([results, "kactors.scenario.campaigns.warm_start" in sys.modules]))
"""
_YAML = """
apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 1, dnsReplicas: 0}
workload: [deployment: web]
chaos: 1
"""


@pytest.mark.parametrize(
    ("name", "text"),
    [("a.yaml", _YAML), pytest.param("a.py", QUICK_LINES, marks=pytest.mark.nightly)],
    ids=["yaml", "python"],
)
def test_warm_workers_have_the_results_of_cold_ones(tmp_path, name, text):
    (tmp_path / name).write_text(text)

    def hunt(start):
        command = [sys.executable, "-c", _HUNT, str(tmp_path / name), start]
        return json.loads(subprocess.run(command, capture_output=True, check=True).stdout)

    (warm, has_forked), (cold, _) = hunt("warm"), hunt("cold")
    assert len(warm) == 10
    assert warm == cold
    assert has_forked == (name == "a.yaml")  # which leaves no code of the user in the command
