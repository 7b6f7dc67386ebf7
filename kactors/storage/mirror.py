"""Keeps real files on a simulated disk as well, which decides what a power failure leaves."""

import errno
from collections import deque
from collections.abc import Callable
from typing import Final

from kactors.storage.disk_faults import DiskOperation
from kactors.storage.errors import ancestors_of
from kactors.storage.medium import Content
from kactors.storage.sim_disk import SimDisk, SimFile, _os_error

_TOP: Final = "programs"
_WRITE_BACK_NS: Final = 30_000_000_000
"""The age at which changes reach the medium without a sync; Linux's ``dirty_expire_centisecs``."""


class Mirror:
    """The files of blocking code in a directory of a `SimDisk`; no method waits.

    Paths are absolute, and a directory's content is None.

    Args:
        now_ns: returns true time.

    Attributes:
        syncs: the number of syncs that are under way.
    """

    def __init__(self, disk: SimDisk, now_ns: Callable[[], int]) -> None:
        self._disk = disk
        self._now_ns = now_ns
        self.syncs = 0
        self._unsynced: deque[tuple[int, Content | str, int]] = deque()
        self._named: dict[Content, tuple[str, int]] = {}

    def entries(self) -> dict[str, Content | None]:
        """Return all files and directories, parents first."""
        seen = self._disk._names.seen
        return {
            name.removeprefix(_TOP): seen[name]
            for name in sorted(seen)
            if name.startswith(f"{_TOP}/")
        }

    def has(self, path: str) -> bool:
        """Return whether there is a file or a directory at a path."""
        return _TOP + path in self._disk._names.seen

    def file(self, path: str) -> Content | None:
        """Return the file at a path, if there is one."""
        return self._disk._names.seen.get(_TOP + path)

    # -- faults --------------------------------------------------------------------------

    def announce(self, operation: DiskOperation, file: Content | str) -> None:
        """Notify the disk's observers of an operation, before the real file is changed."""
        if self._disk.observers:
            if isinstance(file, Content):
                file = next((path for path, its in self.entries().items() if its is file), "")
            self._disk.announce(operation, file)

    def announce_creation(self, path: str) -> None:
        """Announce a call that makes a file or a directory, unless the disk has that already."""
        if self._disk.observers and not self.has(path):
            self._disk.announce(DiskOperation.CREATE, path)

    def check(self, kind: str, path: str = "") -> None:
        """Raise ``EIO`` if the fault ``read_error`` or ``write_error`` strikes."""
        self._disk._maybe_fail(kind, getattr(self._disk.faults, f"{kind}_per_million"), path)

    def check_creation(self, path: str) -> None:
        """Raise `OSError` if a fault prevents a new file."""
        self.check("write_error", path)
        self._disk._check_room(path)

    def room_for(self, content: Content, offset: int, size: int) -> int:
        """Return how many bytes of a write fit; raise `OSError` if it fails."""
        disk = self._disk
        self.check("write_error")
        if disk.faults.capacity_bytes is None:
            return size
        room = max(0, disk._free_bytes()) + content.size - offset
        if room <= 0 < size:
            disk.felt["full"] += 1
            raise _os_error(errno.ENOSPC, "")
        return min(size, max(0, room))

    def wait(self, size_bytes: int, sleep: Callable[[float], None]) -> None:
        """Let the time of a sync pass."""
        disk = self._disk
        disk.felt["stalled"] += disk.faults.stalled
        while disk.faults.stalled:
            sleep(0.01)
        took_ns = disk._latency.draw_ns(DiskOperation.SYNC, size_bytes, disk._random_for("latency"))
        if took_ns:
            disk.felt["slow"] += disk.faults.slowdown > 1
            self.syncs += 1
            try:
                sleep(took_ns * disk.faults.slowdown / 1e9)
            finally:
                self.syncs -= 1

    # -- changes -------------------------------------------------------------------------

    def write(self, content: Content, offset: int, data: bytes) -> None:
        """Record a write."""
        self._opened(content)._put(offset, data)
        self._later(content, content.last_number)

    def resize(self, content: Content, size: int) -> None:
        """Record a truncation or an extension."""
        if size != content.size:
            content.resize(size)
            self._later(content, content.last_number)

    def change(self, *, removed: str = "", added: str = "", content: Content | None = None) -> None:
        """Record a creation, a deletion, or the renaming of a file."""
        names = self._disk._names
        for earlier in filter(None, map(self.file, (removed, added))):
            if earlier in self._named and self._named[earlier][0] in {removed, added}:
                del self._named[earlier]
        if _TOP not in names.seen:
            names.change(added=_TOP)
        names.change(
            removed=_TOP + removed if removed else None,
            added=_TOP + added if added else None,
            node=content,
        )
        if content is not None:
            self._named[content] = added, names.last_number
        self._later(f"{(added or removed).rpartition('/')[0]}/.", names.last_number)

    def move_directory(self, old: str, new: str) -> None:
        """Record the renaming of a directory, which is durable at once to be atomic."""
        moved = [
            (path, content)
            for path, content in self.entries().items()
            if f"{path}/".startswith(f"{old}/")
        ]
        for path, content in moved:
            self.change(removed=path, added=new + path.removeprefix(old), content=content)
        for path, _ in moved:
            self.keep(new + path.removeprefix(old))

    def keep(self, path: str, data: bytes | None = None) -> None:
        """Make the present name at a path durable, and ``data`` as its content if given."""
        if data is not None and (content := self.file(path)) is not None:
            content.resize(0)
            content.write(0, data)
            content.settle(content.last_number)
        self._settle_names(path, self._disk._names.last_number)

    def sync(self, content: Content, sleep: Callable[[float], None] | None) -> None:
        """Make a file durable with its name, as ext4 does; raise `OSError` if that fails."""
        if sleep is not None:
            self.announce(DiskOperation.SYNC, content)
        number = content.last_number
        if sleep is not None:
            self.wait(content.pending_bytes(), sleep)
        self._opened(content)._settle(number)
        if named := self._named.pop(content, None):
            self._settle_names(*named)

    def sync_directory(self, path: str, sleep: Callable[[float], None]) -> None:
        """Make the names in a directory durable; raise `OSError` if that fails."""
        self.announce(DiskOperation.SYNC_DIRECTORY, path)
        number = self._disk._names.last_number
        self.wait(0, sleep)
        self.check("sync_error", path)
        self._settle_names(f"{path.rstrip('/')}/.", number)

    def write_back(self, *, everything: bool = False) -> None:
        """Make the changes durable that are old enough."""
        until_ns = self._now_ns() - (0 if everything else _WRITE_BACK_NS)
        due: dict[Content | str, int] = {}
        while self._unsynced:
            changed_ns, changed, number = self._unsynced[0]
            if changed_ns > until_ns:
                break
            self._unsynced.popleft()
            due[changed] = number
        for changed, number in due.items():
            if isinstance(changed, str):
                self._settle_names(changed, number)
            else:
                changed.settle(number)

    def before_power_failure(self) -> None:
        """Add to the disk's own model what matters if one name is replaced again and again."""
        self.write_back()
        disk, chance = self._disk, self._disk._survival("journal")
        # A journal commits now and then. The disk would hardly ever keep the last of many renames.
        changes = [(path, number) for _, path, number in self._unsynced if isinstance(path, str)]
        for path, number in dict(changes[: chance.below(len(changes) + 1)]).items():
            self._settle_names(path, number)
        # A file that has been replaced or deleted may return, and has its own losses.
        present = set(disk._names.contents())
        for changed in dict.fromkeys(changed for _, changed, _ in self._unsynced):
            if isinstance(changed, Content) and changed not in present:
                changed.crash(chance, torn=disk.faults.torn_writes)

    def _later(self, changed: Content | str, number: int) -> None:
        """Queue a change of a file, or of a name in a directory, for `write_back`."""
        now_ns = self._now_ns()
        self._unsynced.append((now_ns, changed, number))
        oldest_ns, _, _ = self._unsynced[0]
        if oldest_ns < now_ns - 2 * _WRITE_BACK_NS:  # in batches, to bound the memory
            self.write_back()

    def _settle_names(self, path: str, number: int) -> None:
        for directory in ("", *ancestors_of(_TOP + path)):
            self._disk._names.settle(directory, number)

    def _opened(self, content: Content) -> SimFile:
        return SimFile(self._disk, "", content, self._disk._life)
