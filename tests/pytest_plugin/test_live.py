"""Programs in any language against a live cluster."""

import os

import pytest

from kactors.errors import KactorsError, UntestedWarning
from kactors.operators.scripted.live import live_cluster
from kactors.operators.scripted.options import Options
from kactors.scenario import Storm, Topology
from kactors.scenario.oracles import ORACLES

pytestmark = pytest.mark.slow

PASSWORDS = ("hunter1", "hunter2")


@pytest.fixture(autouse=True)
def _patient_start(monkeypatch):
    monkeypatch.setattr("kactors.operators.scripted.live._START_S", 600.0)


def pod(password):
    container = {"name": "c", "image": "web", "env": [{"name": "KEY", "value": password}]}
    spec = {"containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "login"}, "spec": spec}


@pytest.mark.live
@pytest.mark.kactors(live=True, nodes=0, chaos=1.0)
def test_a_program_finds_a_live_cluster_and_a_refused_update_shows_no_password(cluster, tmp_path):
    program, pipe = tmp_path / "program.sh", tmp_path / "program.sh.pipe"
    os.mkfifo(pipe)
    program.write_text('test -f "$KUBECONFIG" && echo $$ > "$0.pipe"; exec sleep 1000')
    running = cluster.run_program(f"sh {program}")
    metadata = {"name": "one", "labels": {"a": "b"}}
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    cluster.settle(quiet=0.5)

    assert cluster.count("configmaps", "default", labels={"a": "b"}) == 1
    assert (running.lives, int(pipe.read_text())) == (3, running.process.pid)
    assert cluster.count("deployments.apps", "default") == 0
    cluster.delete("configmap", "one")
    assert cluster.get("cm", "one") is None

    with pytest.raises(KactorsError, match="may not change") as raised:
        cluster.apply(*map(pod, PASSWORDS))
    assert "hunter" not in str(raised.getrepr(funcargs=True, truncate_args=False))


@pytest.mark.filterwarnings("error::kactors.errors.UntestedWarning")
@pytest.mark.parametrize(
    "marker",
    [
        {"seeds": 5},
        {"oracles": ORACLES},
        {"storm": Storm()},
        {"topology": Topology(scheduler=False)},
    ],
)
def test_arguments_that_a_live_cluster_ignores_get_a_warning(marker, tmp_path):
    with pytest.raises(UntestedWarning, match="ignores"), live_cluster(Options(**marker), tmp_path):
        pass
