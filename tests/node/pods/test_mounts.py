"""The volume mounts of containers."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.environment import environment_of
from kactors.node.pods.folders import memory_volume_size
from kactors.node.pods.mounts import (
    mount_statuses,
    mounts_of,
    part_of_volume,
    recursive_read_only,
)
from kactors.node.runtime.cri import VolumeDir
from kactors.node.runtime.files import ContainerFiles
from tests.node.objects import container, pod

NAMES = {"POD_NAME": "bar", "ANNOTATION": ""}
POD = pod(volumes=[{"name": "v", "emptyDir": {}}])


def test_mounts_are_by_path() -> None:
    """A volume that is not mounted yet is absent."""
    there = VolumeDir()
    mounts = [{"name": "v", "mountPath": "/etc/x/"}, {"name": "w", "mountPath": "/y"}]
    assert mounts_of(POD, container(volumeMounts=mounts), {"v": there}, {}) == {"/etc/x": there}


def test_a_part_of_a_volume_is_mounted_by_its_path() -> None:
    """A directory, or one file; what is written there is in the volume."""
    volume = VolumeDir({"app.yaml": b"one", "data/x": b"two"})
    mounts = [
        {"name": "v", "mountPath": "/etc/app.yaml", "subPath": "app.yaml"},
        {"name": "v", "mountPath": "/data", "subPath": "data/"},
    ]
    files = ContainerFiles(mounts_of(POD, container(volumeMounts=mounts), {"v": volume}, {}))
    assert (files.read("/etc/app.yaml"), files.read("/data/x")) == (b"one", b"two")
    assert list(files.below("/")) == ["/data/x", "/etc/app.yaml"]
    assert (files.is_directory("/data"), files.is_directory("/etc/app.yaml")) == (True, False)
    files.write("/data/y", b"three")
    files.write("/etc/app.yaml", b"four")
    files.remove("/data/x")
    assert volume.files == {"app.yaml": b"four", "data/y": b"three"}


@pytest.mark.parametrize(
    ("mount", "expected"),
    [
        ({"subPathExpr": "foo"}, "foo"), ({"subPathExpr": "foo/$(POD_NAME)"}, "foo/bar"),
        ({"subPathExpr": ""}, ""), ({}, ""), ({"subPath": "$(POD_NAME)"}, "$(POD_NAME)"),
        ({"subPathExpr": "$(POD_NAME)/bar"}, "bar/bar"), ({"subPathExpr": "$$(X)"}, "$(X)"),
        ({"subPathExpr": "foo/$(POD_NAME)/$(ANNOTATION)"}, ["ANNOTATION"]),
        ({"subPathExpr": "$()"}, [""]), ({"subPathExpr": "$(A$(POD_NAME))"}, [r"A\$\(POD_NAME"]),
        ({"subPathExpr": "foo/$(ODD_NAME)/$(A_NAME)"}, ["A_NAME, ODD_NAME"]),
    ],
)  # fmt: skip
def test_the_part_of_a_volume_may_depend_on_the_environment(mount: Object, expected: Any) -> None:
    """A container does not get another part because a variable has no value.

    Source: kubernetes pkg/kubelet/container/helpers_test.go (TestExpandVolumeMountsWithSubpath).
    """
    if isinstance(expected, list):
        with pytest.raises(ContainerNotStarted, match=f"missing value for {expected[0]}$"):
            part_of_volume(mount, NAMES)
    else:
        assert part_of_volume(mount, NAMES) == expected


SHARED = {"mountPropagation": "HostToContainer"}


@pytest.mark.parametrize(
    ("mode", "more", "supported", "expected"),
    [
        (None, {}, True, False), ("Disabled", {}, True, False), ("IfPossible", {}, True, True),
        ("IfPossible", {}, False, False), ("IfPossible", {"mountPropagation": "None"}, True, True),
        ("IfPossible", SHARED, True, 'compatible with propagation "HostToContainer"'),
        ("IfPossible", {"readOnly": False}, False, "read-only"), ("Enabled", {}, True, True),
        ("Enabled", {"mountPropagation": "None"}, True, True),
        ("Enabled", SHARED, True, 'compatible with propagation "HostToContainer"'),
        ("Enabled", {"readOnly": False}, True, "read-only"),
        ("Enabled", {}, False, "supported by the runtime"),
    ],
)  # fmt: skip
def test_what_is_below_a_read_only_volume(
    mode: str | None, more: Object, supported: bool, expected: bool | str
) -> None:
    """A container that asks for more than it can have is not started.

    Source: kubernetes pkg/kubelet/kubelet_pods_test.go (TestResolveRecursiveReadOnly).
    """
    mount = {"name": "data", "mountPath": "/data", "readOnly": True, **more}
    mount |= {"recursiveReadOnly": mode} if mode else {}
    if isinstance(expected, str):
        with pytest.raises(ContainerNotStarted, match=f"read-only mode, but it is not {expected}"):
            recursive_read_only(mount, supported=supported)
    else:
        assert recursive_read_only(mount, supported=supported) is expected
    (said,) = mount_statuses({"volumeMounts": [mount]}, supported=supported)
    wanted = ("Enabled" if expected is True else "Disabled") if mount["readOnly"] else None
    assert said.get("recursiveReadOnly") == wanted


def test_limits_in_the_downward_api_and_of_memory_volumes_default_to_those_of_the_pod():
    limit = {"name": "LIMIT", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}
    main = {"name": "main", "env": [limit]}
    limited = {"name": "other", "resources": {"limits": {"memory": "300"}}}

    def sizes(*containers, size_limit="1000", **spec):
        whole = {"metadata": {}, "spec": {"containers": [*containers], **spec}}
        variables = environment_of(whole, main, lambda _: None, allocatable={"memory": "9000"})
        return variables["LIMIT"], memory_volume_size(
            whole, {"emptyDir": {"sizeLimit": size_limit}}
        )

    assert sizes(main, limited) == ("9000", 1000)
    assert sizes(main, resources={"limits": {"memory": "500"}}) == ("500", 500)
    assert sizes(limited, limited, size_limit="0") == ("9000", 600)
