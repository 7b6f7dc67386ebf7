"""Validation of security contexts, and of pods for Windows.

Source: kubernetes pkg/apis/core/validation/validation.go, ``validateOS``, ``validateWindows``,
``validateWindowsSecurityContextOptions``, ``validateWindowsHostProcessPod``.
"""

import re
from collections.abc import Iterable
from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, forbidden, invalid, not_supported, required
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import RELATIVE_PATH

_SYSCTL: Final = r"([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_NOT_A_SYSCTL: Final = f"must have at most 253 characters and match regex ^{_SYSCTL}$"
_OF_IPC: Final = (
    "kernel.sem",
    "kernel.shmall",
    "kernel.shmmax",
    "kernel.shmmni",
    "kernel.shm_rmid_forced",
    "kernel.shm",
    "kernel.msgmax",
    "kernel.msgmnb",
    "kernel.msgmni",
    "kernel.msg",
)
_LONGEST_DOMAIN, _LONGEST_USER = 256, 104
_NET_BIOS: Final = re.compile(r'[^\\/:*?"<>|.][^\\/:*?"<>|]{0,14}')
_DNS_LABEL: Final = "[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_DNS: Final = re.compile(rf"{_DNS_LABEL}(?:\.{_DNS_LABEL})*")
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f]")
_NOT_IN_USERS: Final = re.compile(r'["/\\:;|=,+*?<>@\[\]]')
_ONLY_LINUX_PODS: Final = (
    "securityContext.appArmorProfile", "securityContext.seLinuxOptions", "hostUsers", "hostPID",
    "hostIPC", "securityContext.seccompProfile", "securityContext.fsGroup",
    "securityContext.fsGroupChangePolicy", "securityContext.sysctls", "shareProcessNamespace",
    "securityContext.runAsUser", "securityContext.runAsGroup",
    "securityContext.supplementalGroups", "securityContext.supplementalGroupsPolicy",
    "securityContext.seLinuxChangePolicy",
)  # fmt: skip
_ONLY_LINUX_CONTAINERS: Final = (
    "appArmorProfile", "seLinuxOptions", "seccompProfile", "capabilities",
    "readOnlyRootFilesystem", "privileged", "allowPrivilegeEscalation", "procMount", "runAsUser",
    "runAsGroup",
)  # fmt: skip
_FLAGS: Final = ("hostPID", "hostIPC")


def host_sysctl_fault(name: str, spec: Object) -> str:
    """Return why a sysctl cannot be set: its namespace is shared with the host."""
    first = re.search(r"[./]", name)
    if first is not None and first[0] == "/":
        name = name.translate({ord("."): "/", ord("/"): "."})
    name = name.partition("*")[0]
    if spec.get("hostNetwork") and name.startswith("net."):
        return "may not be specified when 'hostNetwork' is true"
    if spec.get("hostIPC") and (name in _OF_IPC or name.startswith("fs.mqueue.")):
        return "may not be specified when 'hostIPC' is true"
    return ""


def validate_operating_system(
    spec: Object, path: str, containers: Iterable[tuple[str, Object]]
) -> list[FieldError]:
    """Return errors for fields that the pod's operating system does not support.

    Args:
        containers: all of them, with their paths.
        path: the path of the spec.
    """
    name = spec["os"].get("name") or ""
    if not name:
        return [required(f"{path}.os.name")]
    contexts = [
        (f"{field_path}.securityContext", container.get("securityContext") or {})
        for field_path, container in containers
    ]
    if name == "linux":
        contexts.insert(0, (f"{path}.securityContext", spec.get("securityContext") or {}))
        detail = "windows options cannot be set for a linux pod"
        return [
            forbidden(f"{field_path}.windowsOptions", detail)
            for field_path, context in contexts
            if "windowsOptions" in context
        ]
    if name != "windows":
        return [not_supported(f"{path}.os", name, ("linux", "windows"))]
    errors = []
    detail = "cannot be set for a windows pod"
    # Upstream's internal form had the fields about the host in the security context.
    is_apart = validated_with("InternalStructs")
    for field in sorted(_ONLY_LINUX_PODS, key=lambda field: is_apart and "." not in field):
        parent, dot, inner = field.partition(".")
        value = (spec.get(parent) or {}).get(inner) if dot else spec.get(field)
        if value or (value is not None and field not in _FLAGS and value != []):
            errors.append(forbidden(f"{path}.{field}", detail))
    return errors + [
        forbidden(f"{field_path}.{name}", detail)
        for field_path, context in contexts
        for name in _ONLY_LINUX_CONTAINERS
        if name in context
    ]


def _user_faults(name: str) -> list[str]:
    """Return the errors in a Windows user name, which may contain a domain."""
    if not name:
        return [" cannot be an empty string"]
    if _CONTROL.search(name):
        return [" cannot contain control characters"]
    if name.count("\\") > 1:
        return [" cannot contain more than one backslash"]
    domain, has_domain, user = name.rpartition("\\")
    named = not has_domain or _NET_BIOS.fullmatch(domain) or _DNS.fullmatch(domain)
    rules = (
        (
            len(domain) >= _LONGEST_DOMAIN,
            f"Domain length must be under {_LONGEST_DOMAIN} characters",
        ),
        (not named, "Domain doesn't match the NetBios nor the DNS format"),
        (not user, "User cannot be empty"),
        (
            len(user) > _LONGEST_USER,
            f"User length must not be longer than {_LONGEST_USER} characters",
        ),
        (user and not user.strip(". "), "User cannot contain only periods or spaces"),
        (
            _NOT_IN_USERS.search(user),
            'User cannot contain the following characters: "/\\:;|=,+*?<>@[]',
        ),
    )
    return [f"'s {fault}" for broken, fault in rules if broken]


def validate_host_processes(
    spec: Object, path: str, containers: Iterable[tuple[str, Object]]
) -> list[FieldError]:
    """Return the errors in HostProcess containers of a Windows pod."""
    of_pod = _host_process(spec)
    errors = []
    inside = outside = 0
    for field_path, container in containers:
        own = _host_process(container)
        if own is not None and of_pod is not None and own != of_pod:
            shown = str(of_pod).lower()
            detail = f"pod hostProcess value must be identical if both are specified, was {shown}"
            field = f"{field_path}.securityContext.windowsOptions.hostProcess"
            errors.append(invalid(field, own, detail))
        if of_pod if own is None else own:
            inside += 1
        else:
            outside += 1
    if inside and outside:
        detail = (
            "If pod contains any hostProcess containers then all containers must be HostProcess "
            "containers"
        )
        errors.append(invalid(path, "", detail))
    if inside and not spec.get("hostNetwork"):
        detail = "hostNetwork must be true if pod contains any hostProcess containers"
        errors.append(invalid(f"{path}.hostNetwork", False, detail))
    return errors


def _host_process(holder: Object) -> bool | None:
    options = (context := holder.get("securityContext")) and context.get("windowsOptions")
    host_process: bool | None = options.get("hostProcess") if options else None
    return host_process


def _check_host_sysctl(name: str, path: str, spec: Object) -> list[FieldError]:
    return [invalid(path, name, fault)] if (fault := host_sysctl_fault(name, spec)) else []


def _check_unmasked(mount: str, path: str, spec: Object) -> list[FieldError]:
    if mount != "Unmasked" or spec.get("hostUsers") is False:
        return []
    return [invalid(path, mount, "`hostUsers` must be false to use `Unmasked`")]


def _check_no_escalation(context: Object, path: str) -> list[FieldError]:
    added = (context.get("capabilities") or {}).get("add") or []
    conflicts = ["`privileged` to true"] if context.get("privileged") else []
    conflicts += ["`capabilities.Add` CAP_SYS_ADMIN"] * added.count("CAP_SYS_ADMIN")
    detail = "cannot set `allowPrivilegeEscalation` to false and "
    return [
        invalid(path, as_internal("core.SecurityContext", context), detail + conflict)
        for conflict in conflicts
    ]


def _shared_processes(_: Object, path: str, spec: Object) -> list[FieldError]:
    """Check fields of the spec that upstream's internal form had in the security context."""
    if not (spec.get("shareProcessNamespace") and spec.get("hostPID")):
        return []
    detail = "ShareProcessNamespace and HostPID cannot both be enabled"
    if validated_with("InternalStructs"):
        path = path.removesuffix(".securityContext")
    return [invalid(f"{path}.shareProcessNamespace", True, detail)]


def _check_selinux_change_policy(policy: str, path: str, any_policy: bool) -> list[FieldError]:
    may_mount = any_policy or validated_with("SELinuxMount")
    valid = ("MountOption", "Recursive") if may_mount else ("Recursive",)
    return k8s.enum(*valid)(policy, path)


def _forbid_seccomp_file(profile: Object, path: str) -> list[FieldError]:
    shown = as_internal("core.SeccompProfile", profile)
    detail = "can only be set when seccomp type is Localhost"
    return [invalid(f"{path}.localhostProfile", shown, detail)]


USER_OR_GROUP_ID: Final = k8s.between(0, 2**31 - 1)
_PROFILE_TYPE: Final = k8s.enum("Localhost", "RuntimeDefault", "Unconfined")
_SECCOMP_FILE: Final = k8s.required_pointer(
    "localhostProfile", RELATIVE_PATH, detail="must be set when seccomp type is Localhost"
)
_SECCOMP: Final = k8s.table(
    k8s.required("type", _PROFILE_TYPE, detail="type is required when seccompProfile is set"),
    k8s.when(
        "type",
        "Localhost",
        _SECCOMP_FILE,
        otherwise=k8s.having("localhostProfile", _forbid_seccomp_file),
    ),
)
_APP_ARMOR_NAME: Final = k8s.first(
    k8s.satisfies(lambda name: name == name.strip(), "must not be padded with whitespace"),
    k8s.max_length(4095),
)
_APP_ARMOR: Final = k8s.first(
    k8s.required("type", _PROFILE_TYPE, detail="type is required when appArmorProfile is set"),
    k8s.when(
        "type",
        "Localhost",
        k8s.required(
            "localhostProfile",
            _APP_ARMOR_NAME,
            detail="must be set when AppArmor type is Localhost",
        ),
        otherwise=k8s.pointer(
            "localhostProfile", k8s.rejected("can only be set when AppArmor type is Localhost")
        ),
    ),
)
_WINDOWS_OPTIONS: Final = k8s.table(
    k8s.pointer("gmsaCredentialSpecName", k8s.DNS_SUBDOMAIN),
    k8s.pointer(
        "gmsaCredentialSpec",
        k8s.satisfies(bool, "gmsaCredentialSpec cannot be an empty string"),
        k8s.max_length(64 * 1024, "gmsaCredentialSpec size must be under 64 KiB"),
    ),
    k8s.pointer(
        "runAsUserName",
        k8s.formatted(lambda name: [f"runAsUserName{fault}" for fault in _user_faults(name)]),
    ),
)
_SYSCTL_NAME: Final = k8s.first(
    k8s.max_length(253, _NOT_A_SYSCTL), k8s.pattern(_SYSCTL, _NOT_A_SYSCTL), k8s.unique()
)
_SYSCTLS: Final = k8s.items(
    k8s.required("name", _SYSCTL_NAME),
    k8s.unless("any_sysctl", k8s.text("name", k8s.using(_check_host_sysctl, "spec"))),
)
CONTAINER_SECURITY: Final = k8s.table(
    k8s.pointer("runAsUser", USER_OR_GROUP_ID),
    k8s.pointer("runAsGroup", USER_OR_GROUP_ID),
    k8s.pointer("procMount", k8s.enum("Default", "Unmasked"), k8s.using(_check_unmasked, "spec")),
    k8s.pointer("seccompProfile", _SECCOMP),
    k8s.when("allowPrivilegeEscalation", False, _check_no_escalation),
    k8s.pointer("windowsOptions", _WINDOWS_OPTIONS),
    k8s.pointer("appArmorProfile", _APP_ARMOR),
)
POD_SECURITY: Final = k8s.table(
    k8s.pointer("fsGroup", USER_OR_GROUP_ID),
    k8s.pointer("runAsUser", USER_OR_GROUP_ID),
    k8s.pointer("runAsGroup", USER_OR_GROUP_ID),
    k8s.items_of("supplementalGroups", USER_OR_GROUP_ID),
    k8s.using(_shared_processes, "spec"),
    k8s.optional("sysctls", _SYSCTLS),
    k8s.pointer("fsGroupChangePolicy", k8s.enum("Always", "OnRootMismatch")),
    k8s.pointer("seccompProfile", _SECCOMP),
    k8s.pointer("windowsOptions", _WINDOWS_OPTIONS),
    k8s.pointer("appArmorProfile", _APP_ARMOR),
    k8s.pointer("supplementalGroupsPolicy", k8s.enum("Merge", "Strict")),
    k8s.pointer(
        "seLinuxChangePolicy", k8s.using(_check_selinux_change_policy, "any_selinux_policy")
    ),
)
