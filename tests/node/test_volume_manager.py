"""Updates of the volumes of running pods."""

from kactors.node.volume_manager import _Token
from tests.node.cluster import NodeCluster
from tests.node.objects import container


def test_a_deleted_configmap_does_not_hold_up_the_other_volumes() -> None:
    with NodeCluster() as cluster:
        for name in "ab":
            metadata = {"name": name, "namespace": "default"}
            cluster.put({"kind": "ConfigMap", "metadata": metadata, "data": {"key": "old"}})
        mounts = [{"name": name, "mountPath": f"/{name}"} for name in "ab"]
        volumes = [{"name": name, "configMap": {"name": name}} for name in "ab"]
        cluster.run_pod(containers=[container(volumeMounts=mounts)], volumes=volumes)
        cluster.until_ready("web")
        files = cluster.life().runtime.files(cluster.containers()[0].id)
        cluster.store.write(cluster.key("ConfigMap", "a"), None)
        cluster.change("ConfigMap", "b", "new", "data", "key")
        cluster.until(lambda: files.read("/b/key") == b"new", 125)
        assert files.read("/a/key") == b"old"


def test_a_token_is_renewed_after_a_day_at_the_latest() -> None:
    hour = 3600 * 10**9
    token = _Token("", 0, 1000 * hour)
    assert token.fresh(23 * hour)
    assert not token.fresh(25 * hour)
