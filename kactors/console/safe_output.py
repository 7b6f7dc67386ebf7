"""The files of results, which are replaced atomically, so that an interrupt loses none."""

import errno
import json
import os
import re
import stat
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from io import BytesIO, StringIO, TextIOWrapper
from pathlib import Path
from typing import IO, Any, BinaryIO, Final, NamedTuple, TextIO

from kactors.console.redaction.documents import redact_document
from kactors.console.terminal_text import say, without_controls
from kactors.system import platforms

#: The permissions of a file that only its owner may read.
PRIVATE: Final = 0o600
#: The name that Python gives standard output.
STDOUT_NAME: Final = "<stdout>"
#: The names of open files. They may lead to a regular file, which its opener would lose sight of.
_DESCRIPTOR: Final = re.compile(r"/dev/std(out|err)|/(dev|proc/[^/]+)/fd/\d+")
#: The results that this process could not write, with the reasons.
_unwritten: Final[dict[str, str]] = {}


class NewFile(NamedTuple):
    """The next contents of a file.

    Attributes:
        content: the text or the bytes, or a function that writes a long text.
        mode: the permissions; None keeps those of an existing file.
    """

    path: Path
    content: str | bytes | Callable[[TextIO], None]
    mode: int | None = None

    def write_to(self, stream: BinaryIO) -> None:
        """Write the content to a stream."""
        if callable(self.content):
            text = TextIOWrapper(stream, "utf-8", "backslashreplace")
            self.content(text)
            text.detach()
        elif isinstance(self.content, str):
            stream.write(self.content.encode(errors="backslashreplace"))
        else:
            stream.write(self.content)


def replace_file(path: Path, content: str | bytes, mode: int | None = None) -> None:
    """Replace one file; see `replace_files`."""
    replace_files([NewFile(path, content, mode)])


def replace_files(files: Iterable[NewFile]) -> None:
    """Write files that belong together; none is replaced before all new ones are complete.

    Symbolic links are followed. Devices, pipes, and files that cannot be replaced by renaming
    another one are written directly.

    Raises:
        OSError: a file cannot be written; its old content is unchanged.
    """
    staged: list[StagedFile] = []
    direct: list[NewFile] = []
    try:
        for file in files:
            path, target = file.path, Path(os.path.realpath(file.path))
            if file.mode is None and path.exists() and not os.access(path, os.W_OK):
                raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
            if is_stream(path) or not os.access(target.parent, os.W_OK):
                direct.append(file)
            else:
                staged.append(StagedFile(target, file.mode))
                file.write_to(staged[-1].open())
                staged[-1].finish()
        for file in direct:
            _overwrite(file)
        for successor in staged:
            successor.publish(may_overwrite=True)
    finally:
        for successor in staged:
            successor.close()


def is_stream(path: Path) -> bool:
    """Return whether a path is a pipe, a device or an open file, which cannot be replaced."""
    return bool(_DESCRIPTOR.fullmatch(str(path))) or (path.exists() and not path.is_file())


class StagedFile:
    """The successor of a file, beside it: `open` it, write, `finish`, `publish`, and `close`.

    Args:
        mode: the permissions; None keeps those and the owner of an existing file.
    """

    def __init__(self, target: Path, mode: int | None) -> None:
        self._target, self._mode = target, mode
        self._earlier = target.stat() if target.exists() else None
        # Containers on one volume have equal process IDs, and may write the same file.
        tag = os.urandom(8).hex()  # noqa: TID251 - the name is part of no run
        self._path = target.with_name(f".kactors-{os.getpid()}-{tag}.new")
        self._stream: BinaryIO = BytesIO()

    def open(self) -> BinaryIO:
        """Create the new file."""
        earlier = self._earlier
        mode = self._mode or (stat.S_IMODE(earlier.st_mode) if earlier else None)
        descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode or 0o666)
        self._stream = os.fdopen(descriptor, "wb")
        if mode is not None:
            with suppress(PermissionError):  # some file systems, such as FAT, have no permissions
                os.fchmod(descriptor, mode)  # whatever the umask took away
        if earlier and self._mode is None:  # another user must not get a Secret
            with suppress(OSError):  # only root may give a file away
                os.fchown(descriptor, earlier.st_uid, earlier.st_gid)
        return self._stream

    def finish(self) -> None:
        """Complete the new file."""
        with self._stream as stream:
            if self._earlier or self._mode:
                stream.flush()
                platforms.sync_file(stream.fileno())  # or a power failure could lose both files

    def publish(self, *, may_overwrite: bool = False) -> None:
        """Replace the target.

        Args:
            may_overwrite: whether to write to the target itself if it cannot be renamed over,
                which is neither atomic nor durable.
        """
        try:
            self._path.replace(self._target)
        except OSError as problem:
            # The file is mounted by itself, as in a container, or is another user's in /tmp.
            if not (may_overwrite and problem.errno in (errno.EBUSY, errno.EPERM)):
                raise
            _overwrite(NewFile(self._target, self._path.read_bytes(), self._mode))

    def close(self) -> None:
        """Remove the new file, unless it has replaced the target."""
        with suppress(OSError):  # a full disk has already failed the write
            self._stream.close()
        self._path.unlink(missing_ok=True)


def _overwrite(file: NewFile) -> None:
    """Write to a file itself, which first grows to its new size in case the disk is full."""
    if is_stream(file.path):
        with file.path.open("ab") as stream:
            file.write_to(stream)
        return
    file.write_to(buffer := BytesIO())
    data = buffer.getvalue()
    descriptor = os.open(file.path, os.O_WRONLY | os.O_CREAT, file.mode or 0o666)
    size = os.fstat(descriptor).st_size
    try:
        if file.mode is not None:
            os.fchmod(descriptor, file.mode)  # another user's file must not get a Secret
        _write_from(descriptor, data, size)
        _write_from(descriptor, data, 0)
        size = len(data)
    finally:
        os.ftruncate(descriptor, size)
        os.close(descriptor)


def _write_from(descriptor: int, data: bytes, offset: int) -> None:
    while offset < len(data):
        offset += os.pwrite(descriptor, data[offset:], offset)


def append_line(path: Path, line: str, *, private: bool) -> None:
    """Append a line to a journal; before one that may contain Secrets, make the file `PRIVATE`.

    Raises:
        OSError: the file cannot be written.
    """
    with path.open("a+b") as file:
        status = os.fstat(file.fileno())
        if private and stat.S_ISREG(status.st_mode) and stat.S_IMODE(status.st_mode) != PRIVATE:
            os.fchmod(file.fileno(), PRIVATE)
            note_private(path)
        # A kill or a full disk may have cut off the last line.
        is_cut = status.st_size and os.pread(file.fileno(), 1, status.st_size - 1) != b"\n"
        file.write((f"\n{line}\n" if is_cut else f"{line}\n").encode())


def note_private(files: object) -> None:
    """Tell the user why files were written with the permissions `PRIVATE`."""
    say(f"Note: {files} may contain Secrets, and can be read only by you, the owner.")


class OutputFile(StringIO):
    """The file of an option. Only `write_text` changes it, so a command that fails leaves it be."""

    is_written = False

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.name = str(path)

    def write(self, text: str, /) -> int:
        """Refuse a part of the contents."""
        raise AssertionError(f"{self.name} needs write_text, not a part such as {text[:20]!r}")


class HeldOutput(StringIO):
    """Keeps the latest result for a pipe or a baseline, which cannot take an earlier one back."""

    is_written = False

    def __init__(self, stream: IO[str]) -> None:
        super().__init__()
        self.name = stream.name
        self._stream = stream
        self._latest = ""

    def write(self, text: str, /) -> int:
        """Replace the result."""
        self._latest, self.is_written = text, True
        return len(text)

    def release(self) -> None:
        """Write the result to the stream, if there is one."""
        if self._latest:
            write_text(self._latest, self._stream)
            self._stream.flush()


def warn_unwritten(path: Path | str, reason: str) -> None:
    """Warn that a file is not written, where that is no error: there may be nothing to write."""
    say(f"Warning: cannot write {str(path)!r}: {reason}")


def report_unwritten(path: Path | str, problem: OSError | str) -> None:
    """Report the error that a result was not written; the command goes on with its other results.

    The frame of the command sets the exit status afterwards; see `unwritten_results`.
    """
    reason = problem if isinstance(problem, str) else problem.strerror or str(problem)
    if _unwritten.get(str(path)) != reason:  # a long command tries it for every partial result
        name = "to standard output" if path == STDOUT_NAME else repr(str(path))
        say(f"Error: cannot write {name}: {reason}")
    _unwritten[str(path)] = reason


@contextmanager
def reports_unwritten(path: Path | str) -> Iterator[None]:
    """Pass an error while writing a result to `report_unwritten`, instead of raising it."""
    try:
        yield
    except OSError as problem:
        report_unwritten(path, problem)


@contextmanager
def unwritten_results() -> Iterator[Mapping[str, str]]:
    """Yield the results that could not be written within the block, with the reasons."""
    _unwritten.clear()
    try:
        yield _unwritten
    finally:
        _unwritten.clear()


def write_text(text: str, file: IO[str] | None) -> None:
    """Write the complete contents of an option's file, redacted; do nothing for None.

    Long commands may call this for every partial result: each replaces the one before.
    """
    if file is None:
        return
    text = redact_document(text)
    if isinstance(file, OutputFile):
        file.is_written = True
        with reports_unwritten(file.name):
            replace_file(Path(file.name), text)
            _unwritten.pop(file.name, None)  # only a partial result was lost
    else:
        file.write(without_controls(text) if is_stdout(file) else text)


def write_json(value: Any, file: IO[str] | None) -> None:
    """Write a value as JSON, as `write_text` does."""
    write_text(json.dumps(value, indent=2) + "\n", file)


def write_baseline(value: Any, file: IO[str] | None, baseline: Path | None, *, lack: str) -> None:
    """Write a result as JSON. If it replaces its own baseline, it has to be complete.

    It also has to be a pass, which the frame of the command ensures.

    Args:
        lack: why the result is incomplete; empty if it is not.
    """
    if baseline and lack and is_baseline(file, baseline):
        warn_unwritten(baseline, f"{lack}, so the earlier result is kept")
    else:
        write_json(value, file)


def is_baseline(file: IO[str] | None, baseline: Path | None) -> bool:
    """Return whether an option's file is the baseline, which a result would renew."""
    if file is None or baseline is None:
        return False
    try:
        return baseline.samefile(file.name)
    except OSError:  # one of them does not exist yet
        return os.path.realpath(baseline) == os.path.realpath(file.name)


def is_stdout(file: IO[str] | None) -> bool:
    """Return whether an option's file is standard output, which must contain nothing else."""
    return file is not None and file.name == STDOUT_NAME
