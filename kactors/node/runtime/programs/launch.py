"""The command, variables, user and rights of a container, from its spec and its image.

Source: containerd pkg/cri/opts/spec.go (WithProcessArgs, WithCapabilities), oci/spec_opts.go
(WithUser, WithAdditionalGIDs); runc libcontainer/init_linux.go (setupUser).
"""

import signal
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.images import Image
from kactors.images.paths import inside
from kactors.node.dns.pod_files import check_hostname
from kactors.node.errors import ContainerNotStarted
from kactors.node.pods.environment import command_line
from kactors.node.pods.security import check_user, extra_groups, security_context
from kactors.programs.native.launch import Launch

_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_NOT_CREATED: Final = "CreateContainerError"
#: The capabilities in the order of their numbers.
CAPABILITIES: Final = (
    "CHOWN", "DAC_OVERRIDE", "DAC_READ_SEARCH", "FOWNER", "FSETID", "KILL", "SETGID", "SETUID",
    "SETPCAP", "LINUX_IMMUTABLE", "NET_BIND_SERVICE", "NET_BROADCAST", "NET_ADMIN", "NET_RAW",
    "IPC_LOCK", "IPC_OWNER", "SYS_MODULE", "SYS_RAWIO", "SYS_CHROOT", "SYS_PTRACE", "SYS_PACCT",
    "SYS_ADMIN", "SYS_BOOT", "SYS_NICE", "SYS_RESOURCE", "SYS_TIME", "SYS_TTY_CONFIG", "MKNOD",
    "LEASE", "AUDIT_WRITE", "AUDIT_CONTROL", "SETFCAP", "MAC_OVERRIDE", "MAC_ADMIN", "SYSLOG",
    "WAKE_ALARM", "BLOCK_SUSPEND", "AUDIT_READ", "PERFMON", "BPF", "CHECKPOINT_RESTORE",
)  # fmt: skip
_DEFAULT_CAPABILITIES: Final = (
    "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "SETGID", "SETUID", "SETPCAP",
    "NET_BIND_SERVICE", "NET_RAW", "SYS_CHROOT", "MKNOD", "AUDIT_WRITE", "SETFCAP",
)  # fmt: skip
_LAST_NUMBER: Final = 65_535
_FIRST_REALTIME, _LAST_REALTIME = 34, 64


@attrs.frozen
class _Account:
    """A line of ``/etc/passwd``."""

    name: str
    uid: int
    gid: int
    home: str


def launch_of(
    pod: Object, container: Object, image: Image, variables: Mapping[str, str], hostname: str
) -> Launch:
    """Return the command, user and environment of a container's first process.

    Args:
        container: the container's entry in the pod's spec.
        variables: the environment that the kubelet has put together.

    Raises:
        ContainerNotStarted: the container has no command, or must not or cannot have its user.
    """
    check_hostname(hostname)
    named, _, _ = image.user.partition(":")
    check_user(pod, container, *((int(named), "") if named.isdecimal() else (None, named)))
    account, group, groups = _identity(pod, container, image)
    environment = {"PATH": _PATH, "HOSTNAME": hostname, **image.environment, **variables}
    environment["HOME"] = environment.get("HOME") or account.home
    if container.get("tty"):
        environment.setdefault("TERM", "xterm")
    words = command_line(container, variables, image.entrypoint, image.command)
    if not words:
        raise ContainerNotStarted(
            _NOT_CREATED,
            f'failed to generate container "{container["name"]}" spec: '
            "failed to generate spec: no command specified",
        )
    context = security_context(pod, container)
    launch = Launch(
        words=tuple(words),
        environment=environment,
        directory=container.get("workingDir") or image.directory or "/",
        user=account.uid,
        group=group,
        groups=groups,
        capabilities=_capabilities(context),
        no_new_privileges=context.get("allowPrivilegeEscalation") is False,
    )
    _check(launch, container)
    return launch


def _check(launch: Launch, container: Object) -> None:
    """Raise `ContainerNotStarted` if the kernel cannot take a text or a number."""
    paths = [mount["mountPath"] for mount in container.get("volumeMounts") or ()]
    texts = {
        **{
            f"environment variable {name!r}": name + text
            for name, text in launch.environment.items()
        },
        "command": "".join(launch.words),
        "path": "".join((launch.directory, container.get("terminationMessagePath") or "", *paths)),
    }
    for subject, text in texts.items():
        if "\0" in text:
            raise ContainerNotStarted(_NOT_CREATED, f"invalid {subject}: contains a nul byte")
    if not (container.get("workingDir") or "/").startswith("/"):
        raise ContainerNotStarted(
            "RunContainerError", "OCI runtime create failed: Cwd must be an absolute path"
        )
    if (highest := max(launch.user, *launch.groups)) > _LAST_NUMBER:
        raise ContainerNotStarted(
            _NOT_CREATED,
            f"containers in virtual time have users and groups up to {_LAST_NUMBER}, and this one "
            f"has {highest}: set a lower number in its securityContext",
        )


def stop_signal_of(container: Object, image: Image) -> int:
    """Return the number of the signal that stops a container; SIGTERM for an unknown name."""
    configured = field(container, "lifecycle", "stopSignal", default="") or image.stop_signal
    name = configured.upper().removeprefix("SIG")
    number = getattr(signal.Signals, f"SIG{name}", 0)
    with suppress(ValueError):
        if name.startswith(("RTMIN", "RTMAX")):
            number = (_FIRST_REALTIME if "MIN" in name else _LAST_REALTIME) + int(name[5:] or 0)
        number = number or int(name)
    return int(number if 0 < number <= _LAST_REALTIME else signal.SIGTERM)


def _capabilities(context: Object) -> int:
    """Return the mask of a container's capabilities."""
    added, dropped = (
        {name.upper() for name in field(context, "capabilities", key, default=()) or ()}
        for key in ("add", "drop")
    )
    names = set(CAPABILITIES if "ALL" in added else _DEFAULT_CAPABILITIES)
    names = (added if "ALL" in dropped else names | added) - dropped
    everything = context.get("privileged")
    return sum(1 << bit for bit, name in enumerate(CAPABILITIES) if everything or name in names)


def _identity(
    pod: Object, container: Object, image: Image
) -> tuple[_Account, int, tuple[int, ...]]:
    """Return the user of a container, its main group and all its groups."""
    context = security_context(pod, container)
    # A kubelet passes on the user of an image without the group that may follow it.
    user = str(context.get("runAsUser", image.user.partition(":")[0] or 0))
    account = _account(image, user)
    listed = [line for line in _table(image, "etc/group", 4) if line[2].isdecimal()]
    group = context.get("runAsGroup", account.gid)
    merges = field(pod, "spec", "securityContext", "supplementalGroupsPolicy") != "Strict"
    own = [
        int(gid)
        for name, _, gid, members in listed
        if account.name in members.split(",") and name != account.name
    ]
    return account, group, tuple(sorted({group, *extra_groups(pod), *(own if merges else ())}))


def _account(image: Image, user: str) -> _Account:
    """Return the account for a user's name or number; a number needs no entry in the image."""
    for name, _, uid, gid, _, home in _table(image, "etc/passwd", 6):
        if user == (uid if user.isdecimal() else name) and uid.isdecimal() and gid.isdecimal():
            return _Account(name, int(uid), int(gid), home or "/")
    if not user.isdecimal():
        raise ContainerNotStarted(
            _NOT_CREATED, f"failed to create containerd container: no users found: {user}"
        )
    return _Account(user, int(user), 0, "/")


def _table(image: Image, path: str, columns: int) -> Iterator[list[str]]:
    """Yield the first columns of the lines of a file such as ``/etc/passwd``, if there is one."""
    with suppress(OSError):
        file = inside(Path(image.root or "/"), path)
        for line in file.read_text(errors="replace").splitlines() if file.is_file() else ():
            if len(fields := line.split(":")) >= columns:
                yield fields[:columns]
