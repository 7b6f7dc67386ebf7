"""Keeps results, data and keys out of Git, so that ``git add -A`` stages no Secret."""

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Final

#: The file with which a folder ignores itself. Code that lists such a folder has to skip it.
IGNORE_FILE: Final = ".gitignore"
_IGNORE_ALL: Final = b"# Created by kactors: the files in this folder may contain Secrets.\n*\n"


def make_ignored_folder(folder: Path, mode: int = 0o777) -> None:
    """Create a folder that ignores itself in Git, as those of pytest and venv do.

    An existing folder is left as it is, because it may hold the user's own files.

    Raises:
        OSError: the folder cannot be created.
    """
    try:
        folder.mkdir(mode, parents=True)
    except OSError:
        if not folder.is_dir():
            raise
    else:
        try:
            ignore_folder(folder)
        except OSError:
            with suppress(OSError):  # or the next call would take it for the user's folder
                folder.rmdir()
            raise


def ignore_folder(folder: Path) -> None:
    """Make Git ignore a folder that holds only files of kactors, unless it has its own rules.

    Raises:
        OSError: the folder cannot be written to.
    """
    path = folder / IGNORE_FILE
    if os.path.lexists(path):
        return
    try:
        with path.open("xb") as file:
            file.write(_IGNORE_ALL)
    except FileExistsError:  # another worker was faster
        pass
    except OSError:
        with suppress(OSError):  # an empty file, on a full disk, would ignore nothing for good
            path.unlink()
        raise


def ignore_file(path: Path) -> None:
    """Make Git ignore one file with Secrets, which may lie among the user's own files.

    Unless its folder ignores itself, the file gets a line in the repository's ``info/exclude``,
    which is never committed. Nothing happens outside a repository, or in a read-only one.
    """
    path = Path(os.path.realpath(path))
    with suppress(OSError):
        for folder in path.parents:
            if (folder / ".git").exists():
                _exclude(path.relative_to(folder), _common_directory(folder / ".git"))
                return
            rules = folder / IGNORE_FILE
            if rules.is_file() and rules.read_bytes() == _IGNORE_ALL:
                return


def _common_directory(dot_git: Path) -> Path:
    """Return the directory that has ``info``; see gitrepository-layout(5)."""
    directory = dot_git
    if dot_git.is_file():  # in a linked worktree, or a submodule
        directory = dot_git.parent / _line_of(dot_git).removeprefix("gitdir: ")
    pointer = directory / "commondir"
    return directory / _line_of(pointer) if pointer.is_file() else directory


def _line_of(file: Path) -> str:
    return os.fsdecode(file.read_bytes()).rstrip("\r\n")


def _exclude(relative: Path, git_directory: Path) -> None:
    """Add the pattern for exactly one file to a repository's private rules."""
    escaped = re.sub(rb"[\\*?\[ ]", rb"\\\g<0>", os.fsencode(relative))
    pattern = b"/" + re.sub(rb"[\r\n]", b"?", escaped)  # a pattern cannot have a line break
    (git_directory / "info").mkdir(exist_ok=True)
    with (git_directory / "info/exclude").open("a+b") as file:
        file.seek(0)
        rules = file.read()
        if pattern not in rules.splitlines():
            is_cut = rules and not rules.endswith(b"\n")
            file.write(b"\n" if is_cut else b"")
            file.write(b"# kactors: this file may contain Secrets.\n" + pattern + b"\n")
