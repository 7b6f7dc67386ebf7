"""The limits of the simulation that a container meets, as warnings for the result of a run.

Only limits that can hide a bug are reported: a container that fails because of one is noticed
anyway. What nearly every manifest has, such as a CPU limit or the default seccomp profile, is left
to docs/reference/images.md.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import Final

from kactors.api.objects import Object, field
from kactors.api.pods import workload_of
from kactors.evidence.notice import Notice
from kactors.images import Image, Images
from kactors.node.pods.folders import is_nfs
from kactors.node.pods.mounts import clean_path, is_read_only
from kactors.node.pods.volumes import is_written_by_cluster
from kactors.node.runtime.cri import VolumeDir
from kactors.node.runtime.programs.container import ProgramContainer
from kactors.node.runtime.programs.launch import CAPABILITIES
from kactors.node.runtime.programs.volumes import is_in_memory
from kactors.programs.native.keeper import keeper
from kactors.runtime import sleep

_MEASURE_SECONDS: Final = 10.0
_KNOWN_VOLUMES: Final = frozenset(
    {"emptyDir", "ephemeral", "hostPath", "image", "nfs", "persistentVolumeClaim"}
)
#: Paths at which a real node has files of its own, which agents come to read.
_SYSTEM_PATH: Final = re.compile(
    r"/|/var|/var/lib|/run|/var/run|/var/log"
    r"|/(boot|dev|etc|lib|proc|sys|usr|var/log/(pods|containers|journal)"
    r"|(run|var/run|var/lib)/(containerd|crio|docker|kubelet|systemd))([/.].*)?"
)
#: Base images bring these with capabilities, and applications do not run them.
_UTILITIES: Final = frozenset(
    {"arping", "clockdiff", "gst-ptp-helper", "mtr-packet", "newgidmap", "newuidmap", "ping",
     "ping4", "ping6", "suexec", "traceroute6.iputils"}
)  # fmt: skip
_POD_FIELDS: Final = {
    "hostPID": "has hostPID, but does not see the node's processes, so what it would do to them",
    "hostIPC": "has hostIPC, but shares no memory with other pods, so a conflict with them",
    "runtimeClassName": "has a RuntimeClass, which is ignored, so a failure under that runtime",
}

#: The advice for features for which the user can do more than test on a real cluster.
_REMEDIES: Final = {
    "file-capabilities": "If it runs that file, add these capabilities to its securityContext.",
    "file-owners": "Add a range for your user to /etc/subuid and /etc/subgid, and install uidmap.",
    "fsGroup": "If it writes there, set securityContext.fsGroup in the pod.",
    "image-volume": "Give an archive of that image in the same way as the other images.",
}

#: Features that are assumed to work, as they nearly always do; they get a warning, and no gap.
_ASSUMED: Final = frozenset({"file-capabilities", "huge-pages", "mountOptions", "nfs"})

#: Features that are not simulated, each with the middle of its warning.
_Limits = Iterator[tuple[str, str]]


def watch_limits(
    program: ProgramContainer,
    pod: Object,
    image: Image,
    images: Images,
    contents: Mapping[str, VolumeDir],
) -> None:
    """Report the limits that a container meets by its spec, and begin to watch its memory.

    Args:
        program: the container, which has just been started.
        images: all images of the cluster, for volumes.
        contents: the pod's mounted directories, by the names of its volumes.
    """
    subject = f"Container {program.spec['name']} of {workload_of(pod)}"
    volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
    limits = [*_of_security(program, pod), *_of_capabilities(program, image)]
    in_memory: dict[str, None] = {}
    for mount in program.spec.get("volumeMounts") or ():
        volume = volumes[mount["name"]]
        limits += _of_volume(volume, contents[mount["name"]].source, images)
        limits += _of_mount(program, pod, mount, volume)
        if is_in_memory(volume):
            in_memory[mount["name"]] = None
    for feature, clause in limits:
        remedy = _REMEDIES.get(feature, "Test that on a real cluster.")
        text = f"{subject} {clause} would go unnoticed. {remedy}"
        case = "assumed" if feature in _ASSUMED else ""
        limit = Notice("not-simulated", text, case=case, feature=feature, of=subject)
        program.host.report_limit(limit)
    if in_memory and program.options.memory_limit:
        name = f"memory of {program.label}"
        program.host.spawn(_watch_memory, program, subject, list(in_memory), name=name)


def _of_security(program: ProgramContainer, pod: Object) -> _Limits:
    spec = pod["spec"]
    yield from ((name, text) for name, text in _POD_FIELDS.items() if spec.get(name))
    if spec.get("hostUsers") is False:
        text = "has hostUsers: false, which is ignored, so a failure in a user namespace"
        yield "hostUsers", text
    if sysctls := field(spec, "securityContext", "sysctls"):
        names = ", ".join(sysctl["name"] for sysctl in sysctls)
        yield "sysctls", f"has sysctls ({names}), which are ignored, so a refused or harmful value"
    for key, kind in (("seccompProfile", "seccomp"), ("appArmorProfile", "AppArmor")):
        profile = field(program.spec, "securityContext", key) or field(spec, "securityContext", key)
        if profile and profile.get("type") == "Localhost":
            text = (
                f"has its own {kind} profile, which is not enforced, so an action that it forbids"
            )
            yield key, text
    if program.launch.user and not keeper().has_all_users:
        text = (
            "is not root, but owns all files because you have no range in /etc/subuid, so a "
            "missing file permission"
        )
        yield "file-owners", text


def _of_capabilities(program: ProgramContainer, image: Image) -> _Limits:
    for path, required in sorted(image.file_capabilities.items()):
        missing = required & ~program.launch.capabilities
        if missing and posixpath.basename(path) not in _UTILITIES:
            names = ", ".join(name for bit, name in enumerate(CAPABILITIES) if missing >> bit & 1)
            text = (
                f"lacks the file capabilities of {path} ({names}), which are ignored, so Linux's "
                "refusal to execute that file"
            )
            yield "file-capabilities", text


def _of_volume(volume: Object, persistent: Object, images: Images) -> _Limits:
    source, name = persistent.get("spec") or volume, volume["name"]
    if _KNOWN_VOLUMES.isdisjoint(volume) and not is_written_by_cluster(volume):
        kind = ", ".join(key for key in volume if key != "name")
        text = f"gets an empty folder for the {kind} volume {name}, so a problem with its files"
        yield kind, text
    if "image" in volume:
        image = images.find(reference := volume["image"]["reference"])
        if image is None or not image.root:
            text = (
                f"gets an empty folder for the volume {name} because the image {reference} was "
                "not given, so a problem with its files"
            )
            yield "image-volume", text
    if "hostPath" in volume and _SYSTEM_PATH.fullmatch(clean_path(volume["hostPath"]["path"])):
        text = (
            f"mounts the hostPath {volume['hostPath']['path']}, which is empty on a simulated "
            "node, so a problem with a real node's files"
        )
        yield "hostPath", text
    if is_nfs(volume, persistent):
        text = (
            f"mounts the NFS volume {name}, which behaves like a local disk, so a problem with "
            "stale caches or locks"
        )
        yield "nfs", text
    if source.get("mountOptions"):
        text = f"mounts the volume {name}, whose mountOptions are ignored, so a problem with them"
        yield "mountOptions", text
    if str(field(volume, "emptyDir", "medium")).startswith("HugePages"):
        text = f"gets an ordinary folder for the volume {name}, so a problem with huge pages"
        yield "huge-pages", text


def _of_mount(program: ProgramContainer, pod: Object, mount: Object, volume: Object) -> _Limits:
    name = mount["name"]
    if mount.get("mountPropagation") == "Bidirectional":
        text = (
            f"mounts {name} with mountPropagation, which is ignored, so a problem with its mounts"
        )
        yield "mountPropagation", text
    has_group = field(pod, "spec", "securityContext", "fsGroup") is not None
    writes_as_user = program.launch.user and not is_read_only(mount, volume)
    if writes_as_user and not has_group and program.volumes.is_open_to_all(name):
        text = (
            f"is not root and has no fsGroup for the volume {name}, which everybody may write here "
            "but only root on most block storage, so a denied write"
        )
        yield "fsGroup", text


async def _watch_memory(program: ProgramContainer, subject: str, volumes: list[str]) -> None:
    """Report a container that exceeds its memory limit if its files in memory are counted."""
    await sleep(_MEASURE_SECONDS)
    while program.is_alive:
        files = sum(map(program.volumes.size_of, volumes))
        limit = program.options.memory_limit
        if files and 0 < limit < files + program.first.process.memory_bytes():
            program.host.report_limit(
                Notice(
                    "not-simulated",
                    f"{subject} exceeds its memory limit together with its emptyDir volumes in "
                    "memory, whose files are not counted, so an OOM kill would go unnoticed. "
                    "Raise the limit, or keep these volumes on disk.",
                    feature="emptyDir-memory",
                    of=subject,
                )
            )
            return
        await sleep(_MEASURE_SECONDS)
