"""The security contexts of pods and containers for the runtime.

Source: kubernetes pkg/kubelet/kuberuntime/security_context.go, pkg/securitycontext/util.go.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from kactors.api.objects import Object
from kactors.node.pods.security import check_user, extra_groups, security_context

_POD, _CONTAINER, _NODE, _TARGET = range(4)
_RUNTIME_DEFAULT, _UNCONFINED, _LOCALHOST = range(3)
_PROFILES: Final = {"RuntimeDefault": _RUNTIME_DEFAULT, "Localhost": _LOCALHOST}
_PROFILES_DIRECTORY: Final = "/var/lib/kubelet/seccomp"
_MASKED: Final = (
    "/proc/asound", "/proc/acpi", "/proc/interrupts", "/proc/kcore", "/proc/keys",
    "/proc/latency_stats", "/proc/timer_list", "/proc/timer_stats", "/proc/sched_debug",
    "/proc/scsi", "/sys/firmware", "/sys/devices/virtual/powercap",
)  # fmt: skip
_READ_ONLY: Final = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")

_APPARMOR_ENABLED: Final = Path("/sys/module/apparmor/parameters/enabled")

Fields = dict[str, Any]


def namespaces_of(pod: Object, target: str = "") -> Fields:
    """Return the namespace options of a pod.

    Args:
        target: the container whose process namespace an ephemeral one shares; empty for none.
    """
    spec = pod["spec"]
    if spec.get("hostPID"):
        pid = _NODE
    elif spec.get("shareProcessNamespace"):
        pid = _POD
    else:
        pid = _TARGET if target else _CONTAINER
    options: Fields = {
        "network": _NODE if spec.get("hostNetwork") else _POD,
        "ipc": _NODE if spec.get("hostIPC") else _POD,
        "pid": pid,
    }
    return {**options, "target_id": target} if pid == _TARGET else options


def _optional_values(context: Mapping[str, Any], **names: str) -> Fields:
    return {
        to: {"value": context[name]} for to, name in names.items() if context.get(name) is not None
    }


def _group_policy(pod: Object) -> int:
    """Return 1 if the groups of the image's user are ignored, else 0."""
    context = pod["spec"].get("securityContext") or {}
    return int(context.get("supplementalGroupsPolicy") == "Strict")


def _selinux_fields(context: Mapping[str, Any]) -> Fields:
    options = context.get("seLinuxOptions")
    return {"selinux_options": options} if options else {}


def _apparmor(pod: Object, container: Object) -> Fields:
    """Return the AppArmor profile of a container or its pod; empty if none is set.

    Source: kubernetes pkg/kubelet/kuberuntime/helpers.go (getAppArmorProfile).
    """
    profile: Object = {}
    for owner in (pod["spec"], container):
        profile = (owner.get("securityContext") or {}).get("appArmorProfile") or profile
    if not profile:
        return {}
    kind, name = profile["type"], profile.get("localhostProfile") or ""
    fields: Fields = {"profile_type": _PROFILES.get(kind, _UNCONFINED)}
    if kind == "Localhost":
        fields["localhost_ref"] = name
    older = {"RuntimeDefault": "runtime/default", "Localhost": f"localhost/{name}"}
    return {"apparmor": fields, "apparmor_profile": older.get(kind, "unconfined")}


def without_apparmor(enabled: Path = _APPARMOR_ENABLED, *, own_runtime: bool) -> str:
    """Return why containers cannot have AppArmor profiles; empty if they can.

    Args:
        enabled: the file in which the kernel says ``Y`` if AppArmor is enabled.
        own_runtime: the runtime is the node's own containerd, which never loads profiles into the
            kernel that all nodes share.

    Source: ``validateHost`` in kubernetes pkg/security/apparmor/validate.go.
    """
    if not enabled.exists() or not enabled.read_text("ascii").startswith("Y"):
        return "AppArmor is not enabled on the host"
    if own_runtime:
        return "the node's own containerd runs without it; use a runtime of the host (--cri-socket)"
    return ""


def sandbox_security(pod: Object) -> Fields:
    """Return the security context of a pod's sandbox."""
    context = pod["spec"].get("securityContext") or {}
    containers = (*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ()))
    return {
        "namespace_options": namespaces_of(pod),
        "privileged": any(
            (container.get("securityContext") or {}).get("privileged") for container in containers
        ),
        "supplemental_groups": extra_groups(pod),
        "supplemental_groups_policy": _group_policy(pod),
        "seccomp": {"profile_type": _RUNTIME_DEFAULT},
        **_selinux_fields(context),
        **_optional_values(context, run_as_user="runAsUser", run_as_group="runAsGroup"),
    }


def _seccomp_fields(context: Mapping[str, Any]) -> Fields:
    profile = context.get("seccompProfile") or {}
    kind = _PROFILES.get(profile.get("type") or "", _UNCONFINED)
    fields: Fields = {"profile_type": kind}
    if kind == _LOCALHOST:
        fields["localhost_ref"] = f"{_PROFILES_DIRECTORY}/{profile.get('localhostProfile') or ''}"
    return fields


def container_security(
    pod: Object, container: Object, image_uid: int | None, image_user: str, target: str = ""
) -> Fields:
    """Return the security context of a container.

    Args:
        container: the container's entry in the pod's spec.
        image_uid: the user ID of the image; ``None`` if it is missing or a name.
        target: see `namespaces_of`.

    Raises:
        ContainerNotStarted: the container must not run as root, but would.
    """
    context = security_context(pod, container)
    check_user(pod, container, image_uid, image_user)
    capabilities = context.get("capabilities") or {}
    masks = context.get("procMount") != "Unmasked"
    fields: Fields = {
        "namespace_options": namespaces_of(pod, target),
        "privileged": bool(context.get("privileged")),
        "readonly_rootfs": bool(context.get("readOnlyRootFilesystem")),
        "no_new_privs": context.get("allowPrivilegeEscalation") is False,
        "supplemental_groups": extra_groups(pod),
        "supplemental_groups_policy": _group_policy(pod),
        "capabilities": {
            "add_capabilities": capabilities.get("add") or (),
            "drop_capabilities": capabilities.get("drop") or (),
        },
        "masked_paths": _MASKED if masks else (),
        "readonly_paths": _READ_ONLY if masks else (),
        "seccomp": _seccomp_fields(context),
        **_selinux_fields(context),
        **_apparmor(pod, container),
        **_optional_values(context, run_as_user="runAsUser", run_as_group="runAsGroup"),
    }
    if "run_as_user" not in fields:
        if image_uid is None and image_user:
            fields["run_as_username"] = image_user
        else:  # root is named, too: containerd refuses a group without a user
            fields["run_as_user"] = {"value": image_uid or 0}
    return fields
