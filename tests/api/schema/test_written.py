"""Fields that are there though nothing was said."""

import pytest

from kactors.api.objects import Object
from kactors.api.schema.types import fill_written

WRITTEN: list[tuple[str, Object, Object]] = [
    ("apps.v1.Deployment", {"spec": {"replicas": 1}}, {"metadata": {}, "status": {}}),
    ("apps.v1.ReplicaSet", {}, {"metadata": {}, "spec": {}, "status": {"replicas": 0}}),
    ("rbac.v1.Role", {"rules": []}, {"metadata": {}, "rules": None}),
    ("core.v1.PodTemplate", {"template": {}}, {"metadata": {}, "template": {"metadata": {}}}),
    (
        "apps.v1.DeploymentStatus",
        {"conditions": [{"type": "a", "status": "True"}]},
        {"conditions": [{"type": "a", "status": "True", "lastUpdateTime": None,
                         "lastTransitionTime": None}]},
    ),
    ("core.v1.ConfigMap", {"data": {"a": ""}}, {"metadata": {}}),
    ("core.v1.AzureFilePersistentVolumeSource", {"secretName": "a", "shareName": "b"},
     {"secretNamespace": None}),
    ("core.v1.TypedLocalObjectReference", {"apiGroup": "", "kind": "A", "name": "a"}, {}),
]  # fmt: skip


@pytest.mark.parametrize(("name", "obj", "added"), WRITTEN, ids=lambda value: str(value)[:30])
def test_what_is_empty_is_written_as_upstream_writes_it(
    name: str, obj: Object, added: Object
) -> None:
    """A second time changes nothing."""
    expected = {**obj, **added}
    fill_written(name, obj)
    assert obj == expected
    fill_written(name, obj)
    assert obj == expected


def test_objects_do_not_share_what_is_filled_in() -> None:
    """A change of one object leaves the others alone."""
    first: Object = {}
    second: Object = {}
    fill_written("core.v1.Service", first)
    fill_written("core.v1.Service", second)
    first["status"]["loadBalancer"]["ingress"] = []
    assert second["status"] == {"loadBalancer": {}}
