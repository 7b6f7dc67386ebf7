"""Fields that are there though nothing was said."""

import pytest

from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.rest import before_update
from kactors.api.schema.types import fill_written
from tests.api.kinds.objects import changed, created

TEMPLATE = {"metadata": {}, "spec": {"containers": None}}
WRITTEN: list[tuple[str, Object, Object]] = [
    ("apps.v1.ReplicaSet", {}, {"metadata": {}, "spec": {"selector": None, "template": TEMPLATE},
                                "status": {"replicas": 0}}),
    ("apps.v1.StatefulSetOrdinals", {}, {"start": 0}),
    ("core.v1.HTTPHeader", {"name": "X"}, {"value": ""}),
    ("core.v1.SleepAction", {}, {"seconds": 0}),
    ("core.v1.ISCSIVolumeSource", {"iqn": "a", "targetPortal": "b"}, {"lun": 0}),
    ("core.v1.PodSpec", {"containers": [{"name": "c"}], "volumes": [{"projected": {}}]},
     {"containers": [{"name": "c", "resources": {}}],
      "volumes": [{"name": "", "projected": {"sources": None}}]}),
    ("flowcontrol.v1.LimitedPriorityLevelConfiguration",
     {"nominalConcurrencyShares": 0, "limitResponse": {"type": "Reject"}}, {}),
    ("resource.v1.ResourceClaimSpec", {}, {"devices": {"requests": None}}),
    ("resource.v1.ResourcePool", {"name": "p", "resourceSliceCount": 1}, {"generation": 0}),
    ("rbac.v1.Role", {"rules": []}, {"metadata": {}, "rules": None}),
    ("core.v1.PodTemplate", {"template": {}}, {"metadata": {}, "template": TEMPLATE}),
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


def test_an_object_that_was_stored_without_such_a_field_can_be_updated() -> None:
    """The spec of a pod cannot change, and has not."""
    new = created("Pod", ("spec.containers.0.lifecycle", {"preStop": {"sleep": {}}}))
    old = changed(new, ("spec.containers.0.lifecycle.preStop.sleep.seconds", ...))
    before_update(REGISTRY.by_name("pods"), new, old)
    assert new["metadata"]["generation"] == 1
