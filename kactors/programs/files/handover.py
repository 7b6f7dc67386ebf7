"""The hand-over of a host's files from the interpreter to its executables.

Executables have a folder of their own. Once a host has that, it is the one that counts, and the
changes of `HostFiles` are handed over to it. Until a change has been, it hides what is there.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple, Protocol

from kactors.programs.files.open_files import on_machine, read_bytes
lazy from kactors.programs.files.host_files import HostFiles


class Change(NamedTuple):
    """A path with its present state: ``mode`` is 0 for nothing; a link's ``data`` is its target."""

    path: str
    mode: int = 0
    data: bytes = b""


class Executables(Protocol):
    """The files of a host's executables; see `kactors.programs.native.executable_files`."""

    def content(self, path: str) -> bytes | list[str] | None:
        """Return the bytes of a file or the names in a folder; None if there is neither."""

    def has_changed(self, path: str) -> bool:
        """Return whether a path was ever created, changed or deleted there."""

    def update(self) -> None:
        """Take over the changes, unless that has to wait for the first executable."""


class Handover:
    """The changes that wait for a host's executables, which tell whose files count at a path.

    Args:
        given: the folders that every host has, which are no changes.
    """

    def __init__(self, files: HostFiles, given: Collection[str]) -> None:
        self._files = files
        self._given = given
        self._waiting: dict[str, None] = {}
        self._wanted_folders: dict[str, None] = {}

    def note_change(self, path: str) -> None:
        """Take note that a path is about to be changed."""
        self._waiting[path] = None

    def want_folder(self, path: str) -> None:
        """Hand over a folder even if it is the machine's, most of which executables lack."""
        self._wanted_folders[path] = None

    def clear(self) -> None:
        """Forget all that waits, since the disk has been replaced."""
        self._waiting.clear()
        self._wanted_folders.clear()

    def content_there(self, path: str) -> bytes | Sequence[str] | None:
        """Return what the executables have at a path, unless the interpreter's files count."""
        files = self._files
        if files.executables is None or (self._waits(path) and not os.path.isdir(files.real(path))):
            return None
        return files.executables.content(path)

    def is_decided_there(self, path: str) -> bool:
        """Return whether the executables have been given a path, or have changed it themselves."""
        files = self._files
        if files.executables is None or self._waits(path):
            return False
        is_given = files.owns(path) and path not in self._given and self._is_in_root(path)
        return is_given or files.executables.has_changed(path)

    def _waits(self, path: str) -> bool:
        """Return whether a path has yet to be handed over, by itself or with a folder above it."""
        if not self._waiting or not self._files.owns(path):
            return False
        is_in_folder = any(str(parent) in self._waiting for parent in Path(path).parents)
        return path in self._waiting or (is_in_folder and self._is_in_root(path))

    def _is_in_root(self, path: str) -> bool:
        return os.path.lexists(self._files.root + path)

    @on_machine()
    def differs_there(self, path: str) -> bool:
        """Return whether the executables find something else at a path than the interpreter."""
        files = self._files
        if files.executables is None or not self.is_decided_there(path):
            return False
        content, real = files.executables.content(path), files.real(path)
        if isinstance(content, bytes):
            return not os.path.isfile(real) or read_bytes(real) != content
        return os.path.exists(real) if content is None else not os.path.isdir(real)

    @on_machine()
    def take_changes(self) -> tuple[Change, ...]:
        """Return what has changed since the last call, parents first; it is durable now."""
        files = self._files
        files.refresh()
        paths, self._waiting = sorted(filter(files.owns, self._waiting)), {}
        if paths:
            files.mirror.write_back(everything=True)
        wanted, self._wanted_folders = self._wanted_folders, {}
        changes = [Change(path, stat.S_IFDIR) for path in wanted if os.path.isdir(files.real(path))]
        changes += (change for path in paths for change in self._changes_at(path))
        return tuple(dict.fromkeys(changes))

    def _changes_at(self, path: str) -> Iterator[Change]:
        if not os.path.lexists(real := self._files.root + path):
            if os.path.isdir(os.path.dirname(real)):  # or else it has gone with its folder
                yield Change(path)
            return
        mode = os.lstat(real).st_mode
        if os.path.lexists(path) and stat.S_IFMT(os.lstat(path).st_mode) != stat.S_IFMT(mode):
            yield Change(path)  # what the machine has there is in the way
        if stat.S_ISLNK(mode):
            yield Change(path, mode, os.fsencode(os.readlink(real)))
        elif stat.S_ISREG(mode):
            yield Change(path, mode, read_bytes(real))
        elif stat.S_ISDIR(mode):
            yield Change(path, mode)
            for name in sorted(os.listdir(real)):  # it may have been renamed with these
                yield from self._changes_at(f"{path}/{name}")
