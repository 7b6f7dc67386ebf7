"""The directory of a played cluster, with its kubeconfig and sockets.

================  =========================================
``kubeconfig``    the way in for kubectl
``page``          the address of the page
``control.sock``  takes commands, such as ``kactors play stop``
``world.sock``    connects the processes of the cluster
``pki/``          the certificates of the HTTPS server
================  =========================================
"""

import json
import socket
from pathlib import Path
from typing import Any

import attrs

from kactors.console.git_ignore import make_ignored_folder
from kactors.play.errors import CannotPlay, NoPlayedCluster
from kactors.system import platforms

_MODE = 0o700


def _absolute_path(path: Path | str) -> Path:
    return Path(path).absolute()


@attrs.frozen
class PlayDirectory:
    """The paths in the directory."""

    root: Path = attrs.field(converter=_absolute_path)

    @property
    def kubeconfig(self) -> Path:
        """The kubeconfig."""
        return self.root / "kubeconfig"

    @property
    def page(self) -> Path:
        """The file with the URL of the page, which contains its access key."""
        return self.root / "page"

    @property
    def control(self) -> Path:
        """The socket for commands."""
        return self.root / "control.sock"

    @property
    def world(self) -> Path:
        """The socket between the processes of the cluster."""
        return self.root / "world.sock"

    @property
    def pki(self) -> Path:
        """The directory of certificates and keys."""
        return self.root / "pki"

    def make(self) -> None:
        """Create the directory, accessible only for this user and ignored by Git."""
        make_ignored_folder(self.root, _MODE)
        self.root.chmod(_MODE)


def connected(path: Path) -> socket.socket:
    """Return a connection to the Unix socket at a path.

    Raises:
        OSError: nothing listens at the address.
    """
    link = socket.socket(socket.AF_UNIX)
    try:
        with platforms.unix_address(path) as address:
            link.connect(address)
    except BaseException:
        link.close()
        raise
    return link


def command(directory: PlayDirectory, name: str, /, **arguments: Any) -> Any:
    """Send a command to a played cluster; return the answer.

    Raises:
        NoPlayedCluster: no played cluster uses the directory.
        CannotPlay: the command cannot be executed.
    """
    try:
        link = connected(directory.control)
    except OSError as problem:
        raise NoPlayedCluster(
            f"no `kactors play` session is running in {str(directory.root)!r}: start one with "
            "`kactors play`, or say where it is with --data"
        ) from problem
    with link, link.makefile("rb") as answers:
        link.sendall(json.dumps({"name": name, "arguments": arguments}).encode() + b"\n")
        line = answers.readline()
    if not line:
        raise CannotPlay(
            "the cluster has stopped in the meantime: start it again with `kactors play`"
        )
    answer = json.loads(line)
    if "error" in answer:
        raise CannotPlay(answer["error"])
    return answer["value"]
