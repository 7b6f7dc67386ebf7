"""Safe output: files that are replaced atomically, and text that cannot control a terminal."""

import errno
import json
import os
import re
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from io import StringIO
from pathlib import Path
from typing import IO, Any, Final

#: Directories of open files, devices and pipes, which cannot be replaced atomically.
_DEVICES: Final = ("/dev", "/proc")
#: Control characters other than newline and tab, marks that reverse the direction of text, and
#: the surrogates that undecodable bytes become.
_CONTROL: Final = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
_COLOUR: Final = re.compile("\x1b\\[[0-9;]*m")


def printable(text: str) -> str:
    r"""Return the output of a program in a form that a terminal only displays.

    Colour codes are dropped, because many programs write them into their logs. Any other control
    character is shown as an escape.

    Example:
        >>> print(printable("\x1b[31mred\x1b[0m \x1b[2Jcleared\r\n"), end="")
        red \x1b[2Jcleared
    """
    plain = _COLOUR.sub("", text).replace("\r\n", "\n")
    return _CONTROL.sub(lambda match: ascii(match[0])[1:-1], plain)


def replace_file(path: Path, content: str) -> None:
    """Write a text file by creating a temporary file and renaming it.

    Symbolic links and file permissions are preserved. Devices, pipes, and files in directories
    where no file can be created are written directly.

    Raises:
        OSError: the file cannot be written; its old content is unchanged.
    """
    target = path.resolve()
    special = path.exists() and not path.is_file()
    if special or str(path).startswith(_DEVICES) or not os.access(target.parent, os.W_OK):
        path.write_text(content, encoding="utf-8")
        return
    new = target.with_name(f".{target.name}.{os.getpid()}.new")
    try:
        new.write_text(content, encoding="utf-8")
        if target.exists():
            new.chmod(stat.S_IMODE(target.stat().st_mode))
        new.replace(target)
    except OSError as problem:
        if problem.errno != errno.EBUSY:  # a file that is mounted by itself, as in a container
            raise
        target.write_text(content, encoding="utf-8")
    finally:
        new.unlink(missing_ok=True)


class OutputFile(StringIO):
    """A text buffer whose content replaces a file when it is saved."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.name = str(path)
        self._saved: str | None = None

    def save(self) -> None:
        """Replace the file with the buffered text, unless it is already saved.

        Raises:
            OSError: the file cannot be written.
        """
        content = self.getvalue()
        if self._saved != content:
            replace_file(Path(self.name), content)
            self._saved = content

    def replace(self, content: str) -> None:
        """Replace the buffered text, and save it.

        Raises:
            OSError: the file cannot be written.
        """
        self.seek(0)
        self.truncate()
        self.write(content)
        self.save()


def warn_unwritten(path: Path | str, problem: OSError | str) -> None:
    """Warn that a file could not be written, without ending the command."""
    reason = problem if isinstance(problem, str) else problem.strerror or str(problem)
    sys.stderr.write(f"Warning: cannot write {str(path)!r}: {reason}\n")


@contextmanager
def warns_unwritten(path: Path | str) -> Iterator[None]:
    """Convert errors while writing a file to warnings."""
    try:
        yield
    except OSError as problem:
        warn_unwritten(path, problem)


def save_or_warn(file: OutputFile, content: str | None = None) -> None:
    """Save a file, or replace its contents; a failure only costs a warning."""
    with warns_unwritten(file.name):
        if content is None:
            file.save()
        else:
            file.replace(content)


def write_text(text: str, file: IO[str] | None) -> None:
    """Write the complete contents of an option's file; do nothing for None.

    Long commands may call this for every partial result: each replaces the one before.
    """
    if isinstance(file, OutputFile):
        save_or_warn(file, text)
    elif file is not None:
        file.write(text)


def write_json(value: Any, file: IO[str] | None) -> None:
    """Write a value as JSON, as `write_text` does."""
    write_text(json.dumps(value, indent=2) + "\n", file)


def is_stdout(file: IO[str] | None) -> bool:
    """Return whether an option's file is standard output, which must contain nothing else."""
    return file is not None and file.name == "<stdout>"
