"""Mounts and devices of containers, by the rows of upstream's tests.

Source: kubernetes pkg/kubelet/kubelet_pods_linux_test.go (TestMakeMounts, TestMakeBlockVolumes).
"""

from pathlib import Path
from unittest.mock import AsyncMock

import pytest
import trio  # noqa: TID251 - the volumes are those of real containers

from kactors.api.objects import Object
from kactors.cluster.live.cri.node_filesystem import NodeFilesystem
from kactors.cluster.live.cri.volumes import PodVolumes
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.folders import read_inside
from kactors.node.runtime.cri import VolumeDir


def pod(container: Object, *volumes: Object) -> Object:
    """Return a pod."""
    return {"metadata": {"name": "a", "uid": "u"},
            "spec": {"containers": [container], "volumes": list(volumes)}}  # fmt: skip


def volumes_in(root: Path) -> PodVolumes:
    """Return the volumes of a node that has its files in a directory."""
    filesystem = NodeFilesystem(0, str(root), str(root / "claimed"), str(root / "images"), "")
    return PodVolumes(filesystem)


def test_a_container_has_its_volumes_with_their_protection(tmp_path: Path) -> None:
    disk, empty = {"name": "disk", "hostPath": {"path": "/mnt/disk"}}, {"name": "e", "emptyDir": {}}
    image = {"name": "image", "image": {"reference": "web:1"}}
    mounts: list[Object] = [
        {"mountPath": "/etc/hosts", "name": "disk", "mountPropagation": "HostToContainer"},
        {"mountPath": "/mnt/path3", "name": "disk", "readOnly": True, "mountPropagation": "None"},
        {"mountPath": "/mnt/both", "name": "disk", "mountPropagation": "Bidirectional"},
        {"mountPath": "relative", "name": "e"}, {"mountPath": "/image", "name": "image"},
    ]  # fmt: skip
    container = {"name": "main", "volumeMounts": mounts}
    made = volumes_in(tmp_path).mounts(pod(container, disk, empty, image), container, {})
    found = [(mount["container_path"], mount["readonly"], mount["propagation"]) for mount in made]
    assert found == [
        ("/etc/hosts", False, 1), ("/mnt/path3", True, 0), ("/mnt/both", False, 2),
        ("/relative", False, 0), ("/image", True, 0),
    ]  # fmt: skip
    assert [mount["host_path"] for mount in made][:3] == ["/mnt/disk"] * 3


@pytest.mark.parametrize(
    ("more", "problem"),
    [
        ({"subPath": "/must/not/be/absolute"},
         "error SubPath `/must/not/be/absolute` must not be an absolute path"),
        ({"subPath": "no/backsteps/../allowed"},
         r"unable to provision SubPath `no/backsteps/\.\./allowed`: must not contain '\.\.'"),
        ({"name": "other"}, 'cannot find volume "other" to mount into container "main"'),
    ],
)  # fmt: skip
def test_a_mount_that_cannot_be_made(tmp_path: Path, more: Object, problem: str) -> None:
    container = {"name": "main", "volumeMounts": [{"mountPath": "/x", "name": "disk", **more}]}
    disk = {"name": "disk", "hostPath": {"path": str(tmp_path)}}
    with pytest.raises(ContainerNotStarted, match=problem):
        volumes_in(tmp_path).mounts(pod(container, disk), container, {})


@pytest.mark.parametrize(("claim", "rights"), [({}, "mrw"), ({"readOnly": True}, "r")])
def test_a_device_may_be_read_only(tmp_path: Path, claim: Object, rights: str) -> None:
    volumes = volumes_in(tmp_path)
    spec = {"volumeMode": "Block", "local": {"path": "/dev/loop9"}}
    source = {"metadata": {"name": "pv"}, "spec": spec}
    volumes.contents = {"u": {"disk": VolumeDir(source=source)}}
    container = {"name": "main", "volumeDevices": [{"devicePath": "/dev/xvda", "name": "disk"}]}
    disk = {"name": "disk", "persistentVolumeClaim": {"claimName": "disk", **claim}}
    (made,) = trio.run(volumes.devices, pod(container, disk), container)
    assert made == {
        "container_path": "/dev/xvda", "host_path": "/dev/loop9", "permissions": rights,
    }  # fmt: skip


def test_a_file_is_read_from_its_volume_and_from_nowhere_else(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("x")
    volume = tmp_path / "volume"
    (volume / "data").mkdir(parents=True)
    (volume / "data/a.env").write_text("A='1'")
    (volume / "link").symlink_to("data/a.env")
    (volume / "out").symlink_to("../secret")
    (volume / "absolute").symlink_to(tmp_path / "secret")
    assert read_inside(volume, "link") == b"A='1'"
    for path in ("out", "absolute", "../secret", "missing"):
        with pytest.raises(FileNotFoundError):
            read_inside(volume, path)


def test_a_volume_in_memory_is_mounted_again_after_a_reboot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = AsyncMock()
    monkeypatch.setattr(NodeFilesystem, "run", run)
    volumes, volume = volumes_in(tmp_path), {"name": "e", "emptyDir": {"medium": "Memory"}}
    Path(volumes.path("u", volume)).mkdir(parents=True)
    trio.run(volumes.prepare, pod({"name": "main"}, volume))
    assert [call.args[:3] for call in run.call_args_list] == [("mount", "-t", "tmpfs")]
