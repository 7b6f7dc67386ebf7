"""Commands load what they use, so that they answer at once."""

import subprocess
import sys

import pytest
from click.testing import CliRunner

from kactors.bench.run import METERS
from kactors.bench.workloads.cases import CASES
from kactors.cli import bench
from kactors.cli.live_etcd import etcdctl_keys
from kactors.cli.main import COMMANDS, main
from kactors.etcd.messages import SortTarget

#: Of these each takes a part of a second.
SLOW = ("cryptography", "google", "numpy", "trio", "yaml", "kactors.api", "kactors.etcd.messages",
        "kactors.raft", "kactors.runtime", "kactors.scenario")  # fmt: skip

PROGRAM = f"""
import sys
from click.testing import CliRunner
from kactors.cli.main import main
for command in {sorted(COMMANDS)}:
    assert CliRunner().invoke(main, [command, "--help"]).exit_code == 0
    print(command, *(name for name in {SLOW} if name in sys.modules))
"""


@pytest.mark.slow
def test_help_loads_no_part_of_a_cluster() -> None:
    """Of any command; the first one that loads something slow is named with it."""
    printed = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, check=True, text=True
    ).stdout

    assert printed.splitlines() == sorted(COMMANDS)


def test_options_offer_what_there_is() -> None:
    """Their names stand twice, so that help need not load what they name."""
    assert tuple(CASES) == bench.CASES
    assert tuple(METERS) == bench.METERS
    assert sorted(etcdctl_keys.SORTED_BY) == sorted(target.name.lower() for target in SortTarget)


@pytest.mark.parametrize("command", sorted(COMMANDS))
def test_a_wrong_option_is_refused_in_a_line(command: str) -> None:
    result = CliRunner().invoke(main, [command, "--no-such-option"])

    assert result.exit_code == 2
    assert "No such option" in result.output
    assert "--help" in result.output


#: A small scenario that holds needs none of these.
ON_DEMAND = """
    numpy jwt re2 trio asyncio rich cattrs hypothesis google prometheus_client multiprocessing
    kactors.api.expressions kactors.api.kinds.batch kactors.api.validation.batch
    kactors.api.validation.webhooks kactors.scenario.charts.rendering
    kactors.cloud.messages kactors.faults.disk kactors.faults.network kactors.programs
    kactors.scenario.report.page kactors.scenario.storms.fault_patterns
    kactors.scheduler.plugins.gang_scheduling kactors.transport.http.client
"""

SMALL = """
apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 1}
workload: [{deployment: web, replicas: 1}]
faults: [{bounce: n1, at: 1s, for: 1s}]
chaos: 3s
"""

RUN_AND_FORK = """
import sys
from kactors.cli.main import main
assert main(["run", sys.argv[1]], standalone_mode=False) == 0
print(*sys.modules)
from kactors.forks.forked_process import in_copy
print(*in_copy(lambda: list(sys.modules)))
"""


@pytest.mark.slow
def test_a_small_scenario_loads_the_rest_only_before_a_fork(tmp_path):
    (file := tmp_path / "small.yaml").write_text(SMALL)
    printed = subprocess.check_output([sys.executable, "-c", RUN_AND_FORK, file], text=True)
    loaded, in_fork = (set(line.split()) for line in printed.splitlines()[-2:])

    assert loaded & set(ON_DEMAND.split()) == set()
    assert {name for name in ON_DEMAND.split() if "." in name} <= in_fork
    assert {"numpy", "jwt", "re2"} <= in_fork


INPUTS = {
    "misspelt.yaml": "apiVersion: kactors.dev/v1\nkind: Scenario\ntopolgy: {nodes: 3}\n",
    "jobs.csv": "name,arrival,duration,cpu,memory\nnotebook,0,2h,4,16Gi\n",
    "dump.yaml": """
        {apiVersion: v1, kind: List, items: [
          {apiVersion: v1, kind: Node, metadata: {name: n1},
           status: {allocatable: {cpu: "1", memory: 1Gi, pods: "10"}}},
          {apiVersion: v1, kind: Pod, metadata: {name: web, namespace: default},
           spec: {containers: [{name: web, image: web}]}}]}
    """,
}

RUN_COMMAND = """
import atexit, sys
from kactors.cli.main import main
atexit.register(lambda: print(*sys.modules))
main(sys.argv[1:])
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "status"),
    [
        ("list", 0),
        ("run misspelt.yaml", 2),
        ("explain dump.yaml web", 0),
        ("bench scheduler --trace jobs.csv --nodes 1", 0),
    ],
)
def test_a_command_that_simulates_no_cluster_loads_none(tmp_path, command, status):
    for name, text in INPUTS.items():
        (tmp_path / name).write_text(text)
    line = [sys.executable, "-c", RUN_COMMAND, *command.split()]
    done = subprocess.run(line, cwd=tmp_path, capture_output=True, text=True, check=False)

    loaded = done.stdout.splitlines()[-1].split()
    assert done.returncode == status, done.stderr
    assert "kactors.cli.main" in loaded
    assert {"kactors.apiserver.backend", "kactors.client.rest", "kactors.raft"}.isdisjoint(loaded)


@pytest.mark.slow
def test_pytest_loads_only_the_plugin_for_tests_that_do_not_use_kactors(tmp_path):
    (tmp_path / "test_plain.py").write_text("import sys\ndef test_it(): print(*sys.modules)")
    line = [sys.executable, "-m", "pytest", "-s", "-p", "no:cacheprovider"]
    loaded = subprocess.check_output(line, cwd=tmp_path, text=True).split()

    assert "kactors.pytest_plugin" in loaded
    assert {"kactors.actors", "kactors.operators", "kactors.runtime"}.isdisjoint(loaded)
