"""`HelmUpgrade` and the real helm install, upgrade and roll back generated charts alike.

Each has a simulated cluster of its own, in which helm runs traced. For other seeds:

    KACTORS_HELM_SEEDS=1000:1200 pytest -s tests/scenario/test_real_helm.py -k generated
"""

import json
import os
import re
import shutil
import subprocess
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import pytest

from kactors.api.meta import is_being_deleted, labels_of, name_of, uid_of
from kactors.cluster import SimulatedCluster
from kactors.cluster.builtin_manifests import default_storage_class
from kactors.cluster.topology import Topology
from kactors.scenario.script import release_client
from kactors.scenario.script.helm import HelmFailed, HelmUpgrade
from kactors.scenario.script.hooks import RESOURCE_POLICY
from kactors.testing.maelstrom.process import why_no_tracer
from tests.scenario.generated_charts import API_VERSIONS, Chart, Draft, generate
from tests.scenario.test_helm import CHART, needs_helm
from tests.scenario.test_manifest_sources import write
from tests.seeds import usually

pytestmark = [
    pytest.mark.slow,
    needs_helm,
    pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler"),
]

SEEDS = os.environ.get("KACTORS_HELM_SEEDS", usually("0:3", nightly="0:200"))
ACTIONS = ("install", "upgrade", "rollback")
TIMEOUT_S = 30
#: Leaders renew their Leases rarely, which is most of the work of an idle cluster.
KNOBS = {
    "client.ping": 600,
    "election.lease_duration": 600,
    "election.renew_deadline": 300,
    "election.retry_period": 60,
}


class Outcome(NamedTuple):
    """The error of a command, which is empty after a success, and the objects that remain."""

    error: str
    objects: dict


@pytest.fixture(autouse=True)
def _in_a_folder_with_recent_helm(tmp_path, monkeypatch):
    version = subprocess.check_output(["helm", "version", "--short"], text=True)
    if [*map(int, re.findall(r"\d+", version)[:2])] < [4, 2]:
        pytest.skip("needs helm 4.2")
    monkeypatch.chdir(tmp_path)


def model(cluster, chart, action):
    objects = chart.new if action == "upgrade" else chart.old
    previous = {"install": (), "upgrade": chart.old, "rollback": chart.new}[action]
    step = HelmUpgrade(
        objects, previous=previous, rollback=action == "rollback", at_s=0, timeout_s=TIMEOUT_S,
        server_side=chart.server_side,
    )  # fmt: skip
    try:
        cluster.call(step.perform)
    except HelmFailed as error:
        return str(error)
    return ""


def helm(cluster, chart, action):
    target = {"install": "./old", "upgrade": "./new", "rollback": "1"}[action]
    options = f"--wait --timeout {TIMEOUT_S}s --server-side={str(chart.server_side).lower()}"
    executable = Path(shutil.which("helm")).resolve()  # a simulated host lacks the target of a link
    program = cluster.run_program(f"{executable} {action} release {target} {options}", name=action)
    program.on_output = lambda _: None
    cluster.world.run_until(lambda: bool(program.exits), timeout=20 * TIMEOUT_S)
    status = program.exits[0].status
    assert not status or "Error: " in program.output, "helm has not run"
    return program.output if status else ""


def outcomes(deploy, chart, actions):
    """Yield the outcome of each action, as long as helm has a revision for the next."""
    topology, births = Topology.of(1, 1, dns_replicas=0, detail="fast", knobs=KNOBS), {}
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(5)  # for the default ServiceAccount
        cluster.apply(default_storage_class("standard"), *chart.existing)
        remaining(cluster, births, "before")
        for revision, action in enumerate(actions, 1):
            yield Outcome(deploy(cluster, chart, action), remaining(cluster, births, action))
            record = f"sh.helm.release.v1.release.v{revision}"
            if deploy is helm and not cluster.observer.object("secrets", record, "default"):
                return


def remaining(cluster, births, action):
    """Let the cluster settle; return for each object what has created it, and what it holds."""
    cluster.world.run_for(25)
    return {
        f"{kind}/{name_of(obj)}": (
            births.setdefault(uid_of(obj), action),
            is_being_deleted(obj),
            labels_of(obj),
            obj.get("data"),
        )
        for kind in API_VERSIONS
        for obj in cluster.observer.objects(f"{kind.lower()}s", "default")
        if labels_of(obj).keys() & {"old", "new", "other"}
    }


def compare(chart, actions=ACTIONS):
    """Return whether helm has succeeded in each action, and the first difference of the model."""
    for folder, objects in (("old", chart.old), ("new", chart.new)):
        template = "\n---\n".join(map(json.dumps, objects))
        write(Path(folder), CHART | {"templates/all.yaml": template})
    expected = list(outcomes(helm, chart, actions))
    actual = list(outcomes(model, chart, actions[: len(expected)]))
    successes = [not outcome.error for outcome in expected]
    for action, real, ours in zip(actions, expected, actual, strict=False):
        objects = [
            f"{key} is {real.objects.get(key)} with helm, but {ours.objects.get(key)}"
            for key in real.objects | ours.objects
            if real.objects.get(key) != ours.objects.get(key)
        ]
        if objects or bool(real.error) != bool(ours.error):
            return successes, f"{action}: {objects}; errors: {real.error!r}, {ours.error!r}"
    return successes, ""


@pytest.mark.timeout(3600)
def test_the_model_agrees_with_helm_on_generated_charts():
    counts, differences = Counter(), []
    for seed in range(*map(int, SEEDS.split(":"))):
        successes, difference = compare(generate(seed))
        for subject, is_success in (
            ("chart", all(successes)),
            *zip(ACTIONS, successes, strict=False),
        ):
            counts[f"{subject}s that {'succeed' if is_success else 'fail'}"] += 1
        if difference:
            differences.append(f"seed {seed}: {difference}")
    print(dict(sorted(counts.items())))  # noqa: T201
    assert counts
    assert not differences, "\n".join(differences)


def test_the_comparison_objects_to_a_model_that_ignores_the_policy_keep(monkeypatch):
    monkeypatch.setattr(release_client, "is_kept", lambda _: False)
    old = Draft("ConfigMap", "a", {RESOURCE_POLICY: "keep"}).manifest("old")
    chart = Chart([], [old], [Draft("ConfigMap", "b").manifest("new")], server_side=True)
    assert compare(chart, ACTIONS[:2])[1].startswith('upgrade: ["ConfigMap/a is')


def test_the_comparison_objects_to_a_model_that_does_not_wait(monkeypatch):
    monkeypatch.setattr("kactors.scenario.script.helm.AWAITED", ())
    claim = Draft("PersistentVolumeClaim", "a", flaw="unhealthy").manifest("old")
    _, difference = compare(Chart([], [claim], [], server_side=True), ACTIONS[:1])
    assert difference.startswith("install: []")
