"""Errors of disks, logs and snapshot files besides `OSError`."""

from kactors.errors import KactorsError


class StorageError(KactorsError):
    """Base of the errors of storage; never raised itself."""


class DiskPathError(StorageError, ValueError):
    """A path that is absolute, empty in a part, or leads out of the disk's root."""


class DiskInUseError(StorageError):
    """Another process, or another disk of this one, has the directory open."""


class WalError(StorageError):
    """Base of the errors of write-ahead logs; never raised itself."""


class WalMissingError(WalError):
    """There is no log where one was to be opened, and none was to be created."""


class WalBrokenError(WalError):
    """A write or a sync has failed, so that the contents of the disk are unknown.

    This `Wal` accepts no more records. Close it and call `Wal.open` again once the disk works, in
    the same process or after a restart. The `Recovery` then says which records the log has; those
    that were not synced may or may not be among them.

    It is also raised if another `Wal` has written to the same directory.
    """


class RecordTooLargeError(WalError, ValueError):
    """A record's payload does not fit into a frame."""


class WalCorruptError(WalError):
    """Bytes that were written and synced have changed.

    No crash can cause this, so the log is neither truncated nor skipped. The member must be
    restored from others or from a backup.

    Attributes:
        file: the segment's path on the disk.
        offset: the offset in the file, in bytes.
        number: the number of the first record that cannot be had; all before it are whole.
        expected: the expected content.
    """

    def __init__(self, file: str, offset: int, *, number: int, expected: str, found: str) -> None:
        super().__init__(
            f"{file!r} is corrupt at offset {offset}: expected {expected}, found {found}; "
            f"record {number} and what follows cannot be had"
        )
        self.file = file
        self.offset = offset
        self.number = number
        self.expected = expected
        self.found = found


class SnapshotError(StorageError):
    """Base of the errors of snapshot files; never raised itself."""


class SnapshotMissingError(SnapshotError):
    """No snapshot has this index."""


class SnapshotCorruptError(SnapshotError):
    """A snapshot file is corrupt.

    Attributes:
        file: its path on the disk.
        offset: the offset in the file, in bytes.
        expected: the expected content.
    """

    def __init__(self, file: str, offset: int, *, expected: str, found: str) -> None:
        super().__init__(
            f"{file!r} is corrupt at offset {offset}: expected {expected}, found {found}; "
            "use another snapshot, or fetch this one again"
        )
        self.file = file
        self.offset = offset
        self.expected = expected
        self.found = found


class SnapshotBusyError(SnapshotError):
    """The snapshot with this index is being written already."""


_FORBIDDEN = frozenset({"", ".", ".."})


def check_path(name: str) -> str:
    """Return ``name`` if it names something below a disk's root.

    Raises:
        DiskPathError: the path is absolute, has an empty, ``.`` or ``..`` part, or a NUL.

    Example:
        >>> check_path("wal/0001.wal")
        'wal/0001.wal'
        >>> check_path("../etc/passwd")
        Traceback (most recent call last):
        ...
        kactors.storage.errors.DiskPathError: '../etc/passwd' is not a path below the disk's root: \
join plain names with '/'
    """
    if "\0" in name or not _FORBIDDEN.isdisjoint(name.split("/")):
        raise DiskPathError(
            f"{name!r} is not a path below the disk's root: join plain names with '/'"
        )
    return name


def check_directory(name: str) -> str:
    """Return ``name`` if it is the root, written ``""``, or a path below it.

    Raises:
        DiskPathError: see `check_path`.
    """
    return check_path(name) if name else name


def parent_of(name: str) -> str:
    """Return the directory that holds ``name``; ``""`` is the root.

    Example:
        >>> parent_of("wal/0001.wal"), parent_of("lock")
        ('wal', '')
    """
    return name.rpartition("/")[0]


def ancestors_of(name: str) -> tuple[str, ...]:
    """Return the directories above ``name``, the root first.

    Example:
        >>> ancestors_of("a/b/c")
        ('', 'a', 'a/b')
    """
    parts = name.split("/")[:-1] if name else []
    return ("", *("/".join(parts[: depth + 1]) for depth in range(len(parts))))


def join(directory: str, name: str) -> str:
    """Return the path of ``name`` in ``directory``.

    Example:
        >>> join("wal", "0001.wal"), join("", "lock")
        ('wal/0001.wal', 'lock')
    """
    return f"{directory}/{name}" if directory else name
