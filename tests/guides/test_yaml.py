"""Scenarios in YAML: the reference's example runs, and the commands take such files."""

import json
import re
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.scenario import deployment
from kactors.scenario.loader import load
from kactors.search.job_files import yaml_files_of
from tests.guides.programs import REFERENCE

HEADER = "apiVersion: kactors.dev/v1\nkind: Scenario\n"
EVENTS = f"""{HEADER}name: dies
topology: {{masters: 1, nodes: 1, dnsReplicas: 0, detail: fast}}
workload: app.yaml
faults: [{{pause: m1, at: 1s, for: 1s}}, {{bounce: n1, at: 2s, for: 2s}}]
goals: [{{always: {{running: web, pods: 1}}}}]
chaos: 5s
---
{HEADER}name: calm
"""


def blocks(page, language):
    return re.findall(
        rf"^```{language}\n(.*?)^```", (REFERENCE / page).read_text(), re.DOTALL | re.MULTILINE
    )


def kactors(*arguments):
    return CliRunner().invoke(main, arguments, catch_exceptions=False)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/events.yaml").write_text(EVENTS)
    (tmp_path / "tests/app.yaml").write_text(json.dumps(deployment("web", 1)))
    monkeypatch.chdir(tmp_path)
    return tmp_path / "tests"


@pytest.mark.slow
def test_the_example_holds_and_a_typo_gives_the_error_of_the_guide(folder):
    example = blocks("scenarios.md", "yaml")[0]
    Path("zone-down.yaml").write_text(example)
    result = kactors("run", "zone-down.yaml", "--strict")
    assert result.exit_code == 0, result.output
    Path("zone-down.yaml").write_text(example.replace("bounce", "bonce"))
    assert kactors("run", "zone-down.yaml").output == blocks("scenarios.md", "text")[0]


def test_the_fault_of_a_pods_network_is_valid():
    (faults,) = blocks("chaos_manifests.md", "yaml")
    assert load(Path("a.yaml"), text=HEADER + faults).scenario.plan.faults[0].probability == 0.3


@pytest.mark.slow
def test_a_failure_is_replayed_by_its_token_and_without_its_manifests(folder):
    output = kactors("run", "tests/events.yaml:dies").output
    digest = re.search(r"digest \w+", output)[0]
    assert digest in kactors(*shlex.split(re.search(r"replay: kactors (.*)", output)[1])).output
    assert "faults left: 1" in kactors("shrink", "tests/events.yaml:dies").output
    (folder / "app.yaml").unlink()
    (saved,) = Path("replays").glob("*.yaml")
    assert digest in kactors("replay", str(saved)).output
    assert kactors("replay", "tests/dies_shrunk.yaml").exit_code == 1


def test_a_folder_is_listed_without_its_manifests(folder):
    listed = json.loads(kactors("list", "--scenarios", "tests", "--json", "-").output)
    assert list(listed["scenarios"]) == ["tests/events.yaml:dies", "tests/events.yaml:calm"]


def test_a_job_depends_on_the_scenario_and_its_manifests(folder):
    assert yaml_files_of("tests/events.yaml:dies") == [folder / "events.yaml", folder / "app.yaml"]


@pytest.mark.parametrize("step", ["helmUpgrade", "helm-upgrade"])
def test_a_job_depends_on_both_releases_of_an_upgrade(folder, step):
    files = [folder / name for name in ("upgrade.yaml", "app.yaml", "old.yaml")]
    files[0].write_text(f"{HEADER}script: [{{{step}: app.yaml, previous: old.yaml}}]")
    files[2].touch()
    assert yaml_files_of("tests/upgrade.yaml") == files
