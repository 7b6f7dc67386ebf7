"""The system programs that are required for machines."""

import os
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from kactors.cluster.live.errors import LiveClusterError
from kactors.system import platforms

#: Programs, and the package of Debian that has them.
_SYSTEM: Final[Mapping[str, str]] = {
    "unshare": "util-linux",
    "nsenter": "util-linux",
    "mount": "mount",
    "ip": "iproute2",
    "nft": "nftables",
}
_PROGRAMS: Final[Mapping[str, str]] = {
    **_SYSTEM,
    "containerd": "containerd",
    "ctr": "containerd",
    "runc": "runc",
    "busybox": "busybox-static",
}
_PLUGIN: Final = "ptp"
_PLUGINS: Final = ("/usr/lib/cni", "/opt/cni/bin", "/usr/libexec/cni")


class CniMissing(LiveClusterError):
    """The network plugins for pods are not installed."""


def plugin_directory() -> str:
    """Return the directory of the network plugins. Raises: `CniMissing`."""
    for folder in _PLUGINS:
        if (Path(folder) / _PLUGIN).exists():
            return folder
    raise CniMissing("real containers need the CNI plugins: install containernetworking-plugins")


def check_tools(*, own_runtime: bool = True) -> None:
    """Raise an error if this machine lacks a program for real containers.

    Args:
        own_runtime: whether nodes run their own containerd.

    Raises:
        LiveClusterError: a tool is missing; the message names it.
    """
    if reason := platforms.needs_linux("running real containers"):
        raise LiveClusterError(f"{reason}: leave --runtime out for simulated ones")
    if os.geteuid() != 0:
        raise LiveClusterError(
            "real containers need root: use sudo, or leave --runtime out for simulated ones"
        )
    needed = _PROGRAMS if own_runtime else _SYSTEM
    missing = {package for name, package in needed.items() if shutil.which(name) is None}
    if missing:
        raise LiveClusterError(
            "real containers need programs that are not installed: install "
            f"{' '.join(sorted(missing))}"
        )
    if own_runtime:
        plugin_directory()
