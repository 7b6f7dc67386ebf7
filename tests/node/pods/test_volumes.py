"""Files in the directories that a pod mounts."""

from base64 import b64encode

import pytest

from kactors.api.objects import Object
from kactors.node.errors import ConfigMissing, VolumeNotReady
from kactors.node.pods.environment import environment_of, environment_references
from kactors.node.pods.volumes import (
    Reference,
    needs_objects,
    references_of,
    tokens_of,
    volume_files,
)
from tests.node.objects import container, pod

OBJECTS: dict[Reference, Object] = {
    Reference("configmaps", "conf"): {
        "metadata": {"name": "conf"},
        "data": {"a": "1", "b": "2"},
        "binaryData": {"c": b64encode(b"\x00").decode()},
    },
    Reference("secrets", "key"): {
        "metadata": {"name": "key"},
        "data": {"tls.key": b64encode(b"secret").decode()},
    },
}


def files(volume: Object, one: Object | None = None) -> dict[str, bytes]:
    """Return what is in a volume."""
    found = volume_files(one or pod(), volume, OBJECTS.get, lambda wanted: f"for {wanted.audience}")
    return dict(found)


def test_configmaps_and_secrets_are_files() -> None:
    """All their keys, or those that are picked, under other names."""
    assert files({"configMap": {"name": "conf"}}) == {"a": b"1", "b": b"2", "c": b"\x00"}
    picked = {"configMap": {"name": "conf", "items": [{"key": "a", "path": "x/a"}]}}
    assert files(picked) == {"x/a": b"1"}
    assert files({"secret": {"secretName": "key"}}) == {"tls.key": b"secret"}
    assert files({"emptyDir": {}}) == {}


def test_a_limit_that_is_not_set_is_what_the_node_offers() -> None:
    """A request that is not set is nothing."""
    items = [
        {"path": part, "resourceFieldRef": {"containerName": "main", "resource": f"{part}.cpu"}}
        for part in ("limits", "requests")
    ]
    found = volume_files(
        pod(), {"downwardAPI": {"items": items}}, OBJECTS.get, str, {"cpu": "3500m"}
    )
    assert dict(found) == {"limits": b"4", "requests": b"0"}


def test_what_is_missing_holds_up_the_pod_unless_it_is_optional() -> None:
    """Objects and keys alike."""
    with pytest.raises(VolumeNotReady, match='secret "gone" not found'):
        files({"secret": {"secretName": "gone"}})
    assert files({"configMap": {"name": "gone", "optional": True}}) == {}
    with pytest.raises(VolumeNotReady, match="conf has no key z"):
        files({"configMap": {"name": "conf", "items": [{"key": "z", "path": "z"}]}})


def test_projected_volumes_are_made_of_many_things() -> None:
    """Tokens, fields of the pod, and objects: what every pod has by default."""
    sources = [
        {"serviceAccountToken": {"path": "token", "audience": "x"}},
        {"configMap": {"name": "conf", "items": [{"key": "a", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [
            {"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}},
            {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}},
            {"path": "app", "fieldRef": {"fieldPath": "metadata.labels['app']"}},
        ]}},
    ]  # fmt: skip
    volume = {"name": "v", "projected": {"sources": sources}}
    one = pod(metadata={"labels": {"app": "web"}}, volumes=[volume])
    assert files(volume, one) == {
        "token": b"for x",
        "ca.crt": b"1",
        "namespace": b"default",
        "labels": b'app="web"',
        "app": b"web",
    }
    assert references_of(one) == (Reference("configmaps", "conf"),)
    assert [token.seconds for token in tokens_of(one)] == [3600]
    assert needs_objects(one)
    assert not needs_objects(pod(volumes=[{"name": "v", "emptyDir": {}}]))


def test_an_environment_needs_its_objects_and_keys() -> None:
    from_map = {"valueFrom": {"configMapKeyRef": {"name": "conf", "key": "a"}}}
    good = container(env=[from_map], envFrom=[{"secretRef": {"name": "key"}}])
    assert environment_references(good) == (
        Reference("secrets", "key"), Reference("configmaps", "conf"),
    )  # fmt: skip
    environment_of(pod(), good, OBJECTS.get)
    no_key = container(env=[{"valueFrom": {"secretKeyRef": {"name": "key", "key": "z"}}}])
    with pytest.raises(ConfigMissing, match="couldn't find key z in Secret"):
        environment_of(pod(), no_key, OBJECTS.get)
    with pytest.raises(ConfigMissing, match='configmap "gone" not found'):
        environment_of(pod(), container(envFrom=[{"configMapRef": {"name": "gone"}}]), OBJECTS.get)
    optional = {"name": "gone", "key": "z", "optional": True}
    environment_of(
        pod(), container(env=[{"valueFrom": {"configMapKeyRef": optional}}]), OBJECTS.get
    )
