"""The record from which a copy of a run gets programs and files of its own."""

from __future__ import annotations

import os
import weakref
from collections.abc import Callable
from pathlib import Path

from kactors.programs.native.keeper import keeper, new_number
lazy from kactors.runtime.sim import SimHost

_journals: weakref.WeakKeyDictionary[object, Journal] = weakref.WeakKeyDictionary()


class Journal:
    """The ordered record of operations on a world's executables and their files.

    Runs often continue in copies of one process (`os.fork`), which do not contain the programs.
    So each copy does it all again, in folders of its own, after which they have the same state.
    There is one order for the whole world, because containers of several hosts share volumes.

    Attributes:
        number: the number of the folder that the world's supervisors share.
        on_close: functions that are called when the world is closed, before its files are deleted.
    """

    def __init__(self) -> None:
        self._keeper = keeper()
        self._owner = os.getpid()
        self._steps: list[Callable[[], object]] = []
        self._folders: dict[str, None] = {}
        self._hosts: set[str] = set()
        self._devices: dict[str, int] = {}
        self.on_close: dict[Callable[[], None], None] = {}
        self.number = self.new_folder()
        weakref.finalize(self, _abandon, self._folders, self._keeper.abandoned).atexit = False

    @staticmethod
    def of(host: SimHost) -> Journal:
        """Return the journal of a host's world, which is closed with the last host that uses it."""
        journal = _journals.get(host.kernel)
        if journal is None or not journal._folders:
            journal = _journals[host.kernel] = Journal()
        if host.name not in journal._hosts:
            journal._hosts.add(name := host.name)
            host.on_close.append(lambda: journal._remove_host(name))
        return journal

    @property
    def copied(self) -> bool:
        """True in a forked copy of the process that has not repeated the steps yet."""
        return self._owner != os.getpid()

    @property
    def base(self) -> Path:
        """The folder with the world's files; in a copy that has not caught up, the original's."""
        return self._keeper.base

    def catch_up(self) -> None:
        """Repeat all steps if this process is a new copy."""
        if self.copied:
            self._keeper, self._owner = keeper(), os.getpid()
            for step in self._steps:
                step()

    def do(self, step: Callable[[], object]) -> None:
        """Execute a step, and record it unless it fails."""
        self.catch_up()
        step()
        self._steps.append(step)

    def note(self, step: Callable[[], object]) -> None:
        """Record a step without executing it."""
        self._steps.append(step)

    def new_folder(self) -> str:
        """Make a folder in `base`, and return its name."""
        number = new_number()
        self.do(lambda: Path.mkdir(self.base / number))
        self._folders[number] = None
        return number

    def device_number(self, name: str) -> int:
        """Return a number from 1 for a device. Unlike the names of folders, it repeats."""
        return self._devices.setdefault(name, len(self._devices) + 1)

    def remove_folder(self, number: str) -> None:
        """Delete a folder in `base`, with the namespaces that belong to it."""
        if number in self._folders:
            del self._folders[number]
            (self.note if self.copied else self.do)(lambda: keeper().request("remove", number))

    def _remove_host(self, host: str) -> None:
        self._hosts.discard(host)
        if self._hosts:
            return
        for hook in tuple(self.on_close):
            hook()
        for number in tuple(self._folders):
            self.remove_folder(number)
        self.on_close.clear()
        self._steps.clear()


def _abandon(folders: dict[str, None], abandoned: list[str]) -> None:
    """Release the folders of a world that was not closed; finalizers must not make requests."""
    abandoned.extend(folders)
