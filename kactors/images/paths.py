"""Paths in a root file system, resolved as a process with that root would, and their removal."""

import errno
import os
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

_LINKS: Final = 40  # the limit of Linux


def inside(root: Path, path: str) -> Path:
    """Return the real path for a path below a root; links and ``..`` never lead out of the root.

    The path need not exist.

    Raises:
        OSError: the links form a loop.
    """
    resolved: list[str] = []
    pending = path.split("/")[::-1]
    links = 0
    while pending:
        name = pending.pop()
        if name == "..":
            del resolved[-1:]
        elif name not in {"", "."}:
            try:
                target = os.readlink("/".join((str(root), *resolved, name)))  # noqa: PTH115 - speed
            except OSError:  # it is no link
                resolved.append(name)
                continue
            if (links := links + 1) > _LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
            if target.startswith("/"):
                resolved.clear()
            pending += target.split("/")[::-1]
    return root.joinpath(*resolved)


def remove_tree(folder: Path) -> None:
    """Delete a folder, if it exists, even if the modes of folders in it forbid that."""
    with suppress(OSError):
        folder.chmod(0o700)
    for parent, names, _ in os.walk(folder):
        for path in (Path(parent, name) for name in names):
            with suppress(OSError):
                if not path.is_symlink():
                    path.chmod(0o700)
    shutil.rmtree(folder, ignore_errors=True)
