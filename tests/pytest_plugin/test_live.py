"""Programs in any language against a live cluster."""

import pytest

from kactors.errors import KactorsError

PASSWORDS = ("hunter1", "hunter2")


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.kactors(live=True, nodes=0, chaos=1.0)
def test_a_program_finds_a_live_cluster_by_its_kubeconfig(cluster, tmp_path):
    program = tmp_path / "program.sh"
    program.write_text('test -f "$KUBECONFIG" && echo alive >> "$0.log"; exec sleep 100')
    running = cluster.run_program(f"sh {program}")
    metadata = {"name": "one", "labels": {"a": "b"}}
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    cluster.settle(quiet=0.5)

    assert cluster.count("configmaps", "default", labels={"a": "b"}) == 1
    assert (tmp_path / "program.sh.log").read_text().split() == ["alive"] * running.lives
    cluster.delete("configmap", "one")
    assert cluster.get("cm", "one") is None


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.kactors(live=True, nodes=0)
def test_a_refused_update_shows_neither_the_old_nor_the_new_password(cluster):
    def pod(password):
        container = {"name": "c", "image": "web", "env": [{"name": "KEY", "value": password}]}
        spec = {"containers": [container]}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "login"}, "spec": spec}

    with pytest.raises(KactorsError, match="may not change") as raised:
        cluster.apply(*map(pod, PASSWORDS))

    assert "hunter" not in str(raised.getrepr(funcargs=True, truncate_args=False))
