"""Pod Security Standards: the rules of the levels baseline and restricted, for each version.

Source: kubernetes staging/src/k8s.io/pod-security-admission/policy, ``check_*.go``, and
``registry.go`` for their order and for which version has which.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache, partial
from typing import Final, NamedTuple

from kactors.api.objects import Object, field

LEVELS: Final = ("privileged", "baseline", "restricted")
_LATEST: Final = 1_000
_APP_ARMOR: Final = "container.apparmor.security.beta.kubernetes.io/"
_SECCOMP_POD: Final = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_CONTAINER: Final = "container.seccomp.security.alpha.kubernetes.io/"
_PROFILES: Final = ("RuntimeDefault", "Localhost")
_CAPABILITIES: Final = frozenset(
    {"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD",
     "NET_BIND_SERVICE", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"}
)  # fmt: skip
_SELINUX_TYPES: Final = ("", "container_t", "container_init_t", "container_kvm_t")
_VOLUMES: Final = frozenset(
    {"configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim",
     "projected", "secret"}
)  # fmt: skip
#: The sysctls that are allowed, and the minor version from which on.
SAFE_SYSCTLS: Final[Mapping[str, int]] = {
    "kernel.shm_rmid_forced": 0,
    "net.ipv4.ip_local_port_range": 0,
    "net.ipv4.tcp_syncookies": 0,
    "net.ipv4.ping_group_range": 0,
    "net.ipv4.ip_unprivileged_port_start": 0,
    "net.ipv4.ip_local_reserved_ports": 27,
    "net.ipv4.tcp_keepalive_time": 29,
    "net.ipv4.tcp_fin_timeout": 29,
    "net.ipv4.tcp_keepalive_intvl": 29,
    "net.ipv4.tcp_keepalive_probes": 29,
    "net.ipv4.tcp_rmem": 32,
    "net.ipv4.tcp_wmem": 32,
    "net.ipv4.tcp_slow_start_after_idle": 37,
    "net.ipv4.tcp_notsent_lowat": 37,
}


class _Pod(NamedTuple):
    """A pod or pod template to check."""

    annotations: Mapping[str, str]
    spec: Object
    containers: Sequence[Object]

    def holders(self, is_bad: Callable[[Object], bool]) -> list[str]:
        """Return the names of the containers whose ``securityContext`` is forbidden."""
        return [
            container["name"]
            for container in self.containers
            if is_bad(_security_context(container))
        ]

    def setters(self, is_bad: Callable[[Object], bool]) -> str:
        """Name the parts with a forbidden security context, such as ``pod and container "a"``."""
        setters = ["pod"] if is_bad(_security_context(self.spec)) else []
        if names := self.holders(is_bad):
            setters.append(_list("container", names))
        return " and ".join(setters)


Check = Callable[[_Pod], str]
"""Returns the detail of a violation; empty if there is none."""


class _Rule(NamedTuple):
    """A check of a security level, for a range of minor versions."""

    name: str
    level: str
    reason: str
    check: Check
    since: int = 0
    until: int = _LATEST + 1
    replaces: str = ""


def pod_security_violations(
    level: str,
    spec: Object,
    *,
    version: str = "latest",
    annotations: Mapping[str, str] | None = None,
) -> list[str]:
    """Return the violations of a security level by a pod, one text for each check.

    Args:
        level: one of `LEVELS`.
        version: the version of the standards: ``latest`` or ``v1.x``.
        annotations: the annotations of the pod, which contain profiles in old API versions.
    """
    if level == "privileged":
        return []
    kinds = ("initContainers", "containers", "ephemeralContainers")
    containers = [container for kind in kinds for container in spec.get(kind) or ()]
    pod = _Pod(annotations or {}, spec, containers)
    minor = int(version.partition(".")[2]) if version.startswith("v1.") else _LATEST
    return [
        f"{rule.reason} ({detail})"
        for rule in _rules(level, min(minor, _LATEST))
        if (detail := rule.check(pod))
    ]


@cache
def _rules(level: str, minor: int) -> Sequence[_Rule]:
    """Return the checks of a level; restricted adds to those of baseline, or replaces them."""
    present = [rule for rule in _RULES if rule.since <= minor < rule.until]
    if level == "baseline":
        return [rule for rule in present if rule.level == "baseline"]
    replaced = {rule.replaces for rule in present}
    return [rule for rule in present if rule.name not in replaced]


def _security_context(holder: Object) -> Object:
    return holder.get("securityContext") or {}


def _list(noun: str, names: Sequence[str]) -> str:
    """Return a noun, in the plural if needed, followed by the quoted names."""
    return f"{_plural(noun, names)} {_quoted(names)}"


def _plural(noun: str, names: Sequence[str]) -> str:
    return noun if len(names) == 1 else f"{noun}s"


def _quoted(names: Iterable[str]) -> str:
    return '"' + '", "'.join(names) + '"'


def _values(pod: _Pod, *path: str, allowed: Sequence[str]) -> list[str]:
    """Return the forbidden values at a path of all security contexts."""
    holders = (pod.spec, *pod.containers)
    values = set()
    for holder in holders:
        options = field(_security_context(holder), *path[:-1])
        if options is not None and (value := options.get(path[-1]) or "") not in allowed:
            values.add(value)
    return sorted(values)


# Baseline -------------------------------------------------------------------------------------


def _app_armor(pod: _Pod, *, several: bool) -> str:
    """Return a text that names the owners of forbidden AppArmor profiles."""

    def is_bad(context: Object) -> bool:
        profile = context.get("appArmorProfile")
        return profile is not None and profile.get("type") not in _PROFILES

    values = _values(pod, "appArmorProfile", "type", allowed=_PROFILES)
    setters = [text] if (text := pod.setters(is_bad)) else []
    annotations = sorted(
        f'{key}="{value}"'
        for key, value in pod.annotations.items()
        if key.startswith(_APP_ARMOR)
        and value not in {"", "runtime/default"}
        and not value.startswith("localhost/")
    )
    if annotations:
        setters.append(_plural("annotation", annotations))
    if not setters or (len(values + annotations) > 1) != several:
        return ""
    offenders = " and ".join(setters)
    return f"{offenders} must not set AppArmor profile type to {_quoted(values + annotations)}"


def _check_capabilities(pod: _Pod) -> str:
    return _added(pod, _CAPABILITIES)


def _added(pod: _Pod, allowed: Iterable[str]) -> str:
    """Return a text with the forbidden capabilities and their containers."""
    bad: set[str] = set()

    def adds(context: Object) -> bool:
        """Return whether a security context adds forbidden capabilities."""
        more = set(field(context, "capabilities", "add") or ()).difference(allowed)
        bad.update(more)
        return bool(more)

    if not (names := pod.holders(adds)):
        return ""
    offenders = _list("container", names)
    return (
        f"{offenders} must not include {_quoted(sorted(bad))} in securityContext.capabilities.add"
    )


def _check_namespaces(pod: _Pod) -> str:
    names = ("hostNetwork", "hostPID", "hostIPC")
    return ", ".join(f"{name}=true" for name in names if pod.spec.get(name))


def _check_host_paths(pod: _Pod) -> str:
    volumes = pod.spec.get("volumes") or ()
    names = [volume["name"] for volume in volumes if volume.get("hostPath") is not None]
    return _list("volume", names) if names else ""


def _check_host_ports(pod: _Pod) -> str:
    names, ports = [], set()
    for container in pod.containers:
        host_ports = {
            str(port["hostPort"]) for port in container.get("ports") or () if port.get("hostPort")
        }
        ports |= host_ports
        if host_ports:
            names.append(container["name"])
    return _usage_message("container", names, "hostPort", ", ".join(sorted(ports)), len(ports))


def _usage_message(holder: str, names: Sequence[str], noun: str, details: str, count: int) -> str:
    if not names:
        return ""
    uses = "uses" if len(names) == 1 else "use"
    return f"{_list(holder, names)} {uses} {noun if count == 1 else noun + 's'} {details}"


def _hosts(pod: _Pod) -> str:
    """Return a text with the probes and lifecycle handlers that set a host."""
    names, hosts = set(), set()
    for container in pod.containers:
        handlers = [container.get(f"{kind}Probe") for kind in ("liveness", "readiness", "startup")]
        handlers += (container.get("lifecycle") or {}).values()
        for handler in handlers:
            for kind in ("httpGet", "tcpSocket"):
                if host := field(handler or {}, kind, "host"):
                    hosts.add(host)
                    names.add(container["name"])
    return _usage_message(
        "container", sorted(names), "probe or lifecycle host", _quoted(sorted(hosts)), len(hosts)
    )


def _check_privileged(pod: _Pod) -> str:
    names = pod.holders(lambda context: bool(context.get("privileged")))
    rule = "must not set securityContext.privileged=true"
    return f"{_list('container', names)} {rule}" if names else ""


def _check_proc_mount(pod: _Pod) -> str:
    def is_bad(context: Object) -> bool:
        return context.get("procMount") not in {None, "Default"}

    if not (names := pod.holders(is_bad)):
        return ""
    mount_types = {
        str(_security_context(container).get("procMount") or "Default")
        for container in pod.containers
    }
    rule = "must not set securityContext.procMount to"
    return f"{_list('container', names)} {rule} {_quoted(sorted(mount_types - {'Default'}))}"


def _without_user_namespace(check: Check) -> Check:
    """Return a check that only applies to pods without a user namespace."""
    return lambda pod: "" if pod.spec.get("hostUsers") is False else check(pod)


def _selinux(*types: str) -> Check:
    """Return a check of SELinux options that allows only some types, and no user or role."""

    def is_bad(context: Object) -> bool:
        options = context.get("seLinuxOptions") or {}
        known = (options.get("type") or "") in types
        return not known or bool(options.get("user") or options.get("role"))

    def check_selinux(pod: _Pod) -> str:
        if not (offenders := pod.setters(is_bad)):
            return ""
        parts = []
        if values := _values(pod, "seLinuxOptions", "type", allowed=types):
            parts.append(_list("type", values))
        parts += [
            f"{name} may not be set"
            for name in ("user", "role")
            if _values(pod, "seLinuxOptions", name, allowed=("",))
        ]
        return f"{offenders} set forbidden securityContext.seLinuxOptions: {'; '.join(parts)}"

    return check_selinux


def _seccomp_annotations(pod: _Pod) -> str:
    keys = {_SECCOMP_POD, *(_SECCOMP_CONTAINER + container["name"] for container in pod.containers)}
    annotations = sorted(
        f'{key}="{value}"'
        for key, value in pod.annotations.items()
        if key in keys
        and value not in {"runtime/default", "docker/default"}
        and not value.startswith("localhost/")
    )
    return (
        f"forbidden {_plural('annotation', annotations)} {', '.join(annotations)}"
        if annotations
        else ""
    )


def _check_seccomp(pod: _Pod) -> str:
    def is_bad(context: Object) -> bool:
        profile = context.get("seccompProfile")
        return profile is not None and profile.get("type") not in _PROFILES

    if not (offenders := pod.setters(is_bad)):
        return ""
    values = _quoted(_values(pod, "seccompProfile", "type", allowed=_PROFILES))
    return f"{offenders} must not set securityContext.seccompProfile.type to {values}"


def _sysctls(minor: int) -> Check:
    """Return the check of sysctls of a minor version."""
    allowed = {name for name, since in SAFE_SYSCTLS.items() if since <= minor}

    def check_sysctls(pod: _Pod) -> str:
        names = [sysctl["name"] for sysctl in _security_context(pod.spec).get("sysctls") or ()]
        return ", ".join(name for name in names if name not in allowed)

    return check_sysctls


def _check_host_process(pod: _Pod) -> str:
    offenders = pod.setters(lambda context: bool(field(context, "windowsOptions", "hostProcess")))
    return (
        f"{offenders} must not set securityContext.windowsOptions.hostProcess=true"
        if offenders
        else ""
    )


# Restricted -----------------------------------------------------------------------------------


def _not_on_windows(check: Check) -> Check:
    """Return a check that does not apply to Windows pods."""
    return lambda pod: "" if field(pod.spec, "os", "name") == "windows" else check(pod)


def _check_escalation(pod: _Pod) -> str:
    names = pod.holders(lambda context: context.get("allowPrivilegeEscalation") is not False)
    rule = "must set securityContext.allowPrivilegeEscalation=false"
    return f"{_list('container', names)} {rule}" if names else ""


def _check_drops(pod: _Pod) -> str:
    names = pod.holders(lambda context: "ALL" not in (field(context, "capabilities", "drop") or ()))
    parts = []
    if names:
        must = 'must set securityContext.capabilities.drop=["ALL"]'
        parts.append(f"{_list('container', names)} {must}")
    if added := _added(pod, ("NET_BIND_SERVICE",)):
        parts.append(added)
    return "; ".join(parts)


def _check_volumes(pod: _Pod) -> str:
    names, kinds = [], set()
    for volume in pod.spec.get("volumes") or ():
        sources = [kind for kind, source in volume.items() if kind != "name" and source is not None]
        if not _VOLUMES.intersection(sources):
            names.append(volume["name"])
            kinds.add(sources[0] if sources else "unknown")
    return _usage_message(
        "volume", names, "restricted volume type", _quoted(sorted(kinds)), len(kinds)
    )


def _check_non_root(pod: _Pod) -> str:
    name = "runAsNonRoot"
    if offenders := pod.setters(lambda context: context.get(name) is False):
        return f"{offenders} must not set securityContext.{name}=false"
    names = pod.holders(lambda context: context.get(name) is None)
    if not names or _security_context(pod.spec).get(name):
        return ""
    return f"pod or {_list('container', names)} must set securityContext.{name}=true"


def _check_root_user(pod: _Pod) -> str:
    offenders = pod.setters(lambda context: context.get("runAsUser") == 0)
    return f"{offenders} must not set runAsUser=0" if offenders else ""


def _seccomp_required(pod: _Pod) -> str:
    if violation := _check_seccomp(pod):
        return violation
    names = pod.holders(lambda context: context.get("seccompProfile") is None)
    if not names or _security_context(pod.spec).get("seccompProfile") is not None:
        return ""
    return (
        f"pod or {_list('container', names)} must set securityContext.seccompProfile.type to "
        '"RuntimeDefault" or "Localhost"'
    )


_BASE: Final = "baseline"
_STRICT: Final = "restricted"
_CAPS: Final = "unrestricted capabilities"
_RULES: Final[Sequence[_Rule]] = (
    _Rule("appArmorProfile", _BASE, "forbidden AppArmor profile",
          partial(_app_armor, several=False)),
    _Rule("appArmorProfile", _BASE, "forbidden AppArmor profiles",
          partial(_app_armor, several=True)),
    _Rule("capabilities_baseline", _BASE, "non-default capabilities", _check_capabilities),
    _Rule("hostNamespaces", _BASE, "host namespaces", _check_namespaces),
    _Rule("hostPathVolumes", _BASE, "hostPath volumes", _check_host_paths),
    _Rule("hostPorts", _BASE, "hostPort", _check_host_ports),
    _Rule("hostProbesAndHostLifecycle", _BASE, "probe or lifecycle host", _hosts, 34),
    _Rule("privileged", _BASE, "privileged", _check_privileged),
    _Rule("procMount", _BASE, "procMount", _check_proc_mount, 0, 35),
    _Rule("procMount", _BASE, "procMount", _without_user_namespace(_check_proc_mount), 35),
    _Rule("seLinuxOptions", _BASE, "seLinuxOptions", _selinux(*_SELINUX_TYPES), 0, 31),
    _Rule("seLinuxOptions", _BASE, "seLinuxOptions",
          _selinux(*_SELINUX_TYPES, "container_engine_t"), 31),
    _Rule("seccompProfile_baseline", _BASE, "seccompProfile", _seccomp_annotations, 0, 19),
    _Rule("seccompProfile_baseline", _BASE, "seccompProfile", _check_seccomp, 19),
    _Rule("sysctls", _BASE, "forbidden sysctls", _sysctls(0), 0, 27),
    _Rule("sysctls", _BASE, "forbidden sysctls", _sysctls(27), 27, 29),
    _Rule("sysctls", _BASE, "forbidden sysctls", _sysctls(29), 29, 32),
    _Rule("sysctls", _BASE, "forbidden sysctls", _sysctls(32), 32, 37),
    _Rule("sysctls", _BASE, "forbidden sysctls", _sysctls(37), 37),
    _Rule("windowsHostProcess", _BASE, "hostProcess", _check_host_process),
    _Rule("allowPrivilegeEscalation", _STRICT, "allowPrivilegeEscalation != false",
        _check_escalation,
          8, 25),
    _Rule("allowPrivilegeEscalation", _STRICT, "allowPrivilegeEscalation != false",
          _not_on_windows(_check_escalation), 25),
    _Rule("capabilities_restricted", _STRICT, _CAPS, _check_drops, 22, 25, "capabilities_baseline"),
    _Rule("capabilities_restricted", _STRICT, _CAPS, _not_on_windows(_check_drops), 25,
          replaces="capabilities_baseline"),
    _Rule("procMount_restricted", _STRICT, "procMount", _check_proc_mount, 35,
        replaces="procMount"),
    _Rule("restrictedVolumes", _STRICT, "restricted volume types", _check_volumes,
          replaces="hostPathVolumes"),
    _Rule("runAsNonRoot", _STRICT, "runAsNonRoot != true", _check_non_root, 0, 35),
    _Rule("runAsNonRoot", _STRICT, "runAsNonRoot != true",
        _without_user_namespace(_check_non_root), 35),
    _Rule("runAsUser", _STRICT, "runAsUser=0", _check_root_user, 23, 35),
    _Rule("runAsUser", _STRICT, "runAsUser=0", _without_user_namespace(_check_root_user), 35),
    _Rule("seccompProfile_restricted", _STRICT, "seccompProfile", _seccomp_required, 19, 25,
          "seccompProfile_baseline"),
    _Rule("seccompProfile_restricted", _STRICT, "seccompProfile",
          _not_on_windows(_seccomp_required), 25, replaces="seccompProfile_baseline"),
)  # fmt: skip
