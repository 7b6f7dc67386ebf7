"""Tests of the kinds of volumes that StorageClasses provide."""

import pytest

from kactors.api.objects import Object, field, replaced
from kactors.api.volume_binding import SELECTED_NODE
from kactors.controllers.persistentvolume.controller import PersistentVolumeBinder
from kactors.controllers.persistentvolume.provisioner import (
    SimulatedProvisioner,
    provisioned_volume,
)
from kactors.runtime.sim.host import SimHost
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import node
from tests.controllers.persistentvolume.test_binding import claim
from tests.controllers.persistentvolume.test_controllers import storage_class

ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"


@pytest.mark.parametrize(
    ("provisioner", "mode", "waits", "driver", "label"),
    [
        ("csi.example.com", "ReadWriteOnce", True, "csi.example.com", ZONE),
        ("csi.example.com", "ReadWriteMany", True, "csi.example.com", None),
        ("kubernetes.io/aws-ebs", "ReadWriteOnce", True, "ebs.csi.aws.com", ZONE),
        ("kubernetes.io/gce-pd", "ReadWriteOnce", False, "pd.csi.storage.gke.io", ZONE),
        ("rancher.io/local-path", "ReadWriteOnce", True, None, HOST),
        ("topolvm.io", "ReadWriteOnce", True, "topolvm.io", HOST),
        pytest.param(
            *("zfs.csi.openebs.io", "ReadWriteOnce", False, "zfs.csi.openebs.io", ZONE),
            marks=pytest.mark.filterwarnings("ignore::kactors.errors.UntestedWarning"),
            id="a local volume that may move is a gap",
        ),
        ("csi.example.com", "ReadWriteOnce ReadOnlyMany", True, "csi.example.com", ZONE),
        ("example.com/nfs", "ReadWriteOnce", False, None, None),
    ],
)
def test_the_provisioner_decides_where_a_volume_can_be_used(
    provisioner: str, mode: str, waits: bool, driver: str | None, label: str | None
) -> None:
    labels = {ZONE: "a", HOST: "first"}
    binding = "WaitForFirstConsumer" if waits else "Immediate"
    selected = {SELECTED_NODE: "n1"} if waits else {}
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder, SimulatedProvisioner)
        plane.create("nodes", node("n1", labels=labels))
        plane.create("storageclasses", storage_class(provisioner, volumeBindingMode=binding))
        wanted = replaced(claim(accessModes=mode.split()), selected, "metadata", "annotations")
        plane.create("persistentvolumeclaims", wanted)
        plane.settle()
        (volume,) = plane.objects("persistentvolumes").values()
    assert field(volume, "spec", "csi", "driver") == driver
    terms = field(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms", default=())
    places = [(rule["key"], *rule["values"]) for term in terms for rule in term["matchExpressions"]]
    assert places == ([(label, labels[label])] if label else [])


@pytest.mark.parametrize(
    ("provisioner", "spec", "words"),
    [
        ("csi.example.com", {}, None),
        (
            "csi.example.com",
            {"dataSource": {"kind": "PersistentVolumeClaim", "name": "a"}},
            "empty",
        ),
        ("zfs.csi.openebs.io", {}, "WaitForFirstConsumer"),
    ],
)
def test_a_volume_that_differs_from_a_real_one_gives_a_warning(
    provisioner: str, spec: Object, words: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    warnings: list[str] = []
    monkeypatch.setattr(SimHost, "report_limit", lambda _, text: warnings.append(text))
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder, SimulatedProvisioner)
        plane.create("storageclasses", storage_class(provisioner))
        plane.create("persistentvolumeclaims", claim(**spec))
        plane.settle()
    assert [str(words) in text for text in warnings] == ([True] if words else [])


def test_a_volume_has_the_mount_options_of_its_class() -> None:
    volume = provisioned_volume(claim(), storage_class("csi.example.com", mountOptions=["ro"]))
    assert volume["spec"]["mountOptions"] == ["ro"]
