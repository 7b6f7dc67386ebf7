"""The output of a Python program, which goes to the test's own streams and is kept as well."""

import io
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Any, Final

from kactors.console.redaction.known import redact_if_shown
from kactors.programs.current import current
from kactors.programs.files.open_files import ending

_WRITES_KEPT: Final = 1000


class Output:
    """The standard output and the standard error of one process.

    Args:
        kept: receives what is written.
    """

    def __init__(self, kept: deque[str]) -> None:
        self._copiers = _Copier(sys.stdout, kept, 1), _Copier(sys.stderr, kept, 2)
        self._own: tuple[Any, Any] = self._copiers
        self._outside: list[tuple[Any, Any]] = []

    @staticmethod
    def new_store() -> deque[str]:
        """Return a place for the latest output of all lives of a program."""
        return deque(maxlen=_WRITES_KEPT)

    def moved_to(self, kept: deque[str]) -> "Output":
        """Give the streams to another process, for the sake of modules that have stored them."""
        for copier in self._copiers:
            copier.kept = kept
        self._own = self._copiers
        return self

    def enter(self) -> None:
        """Install the streams of the process."""
        self._outside.append(outside := (sys.stdout, sys.stderr))
        if len(self._outside) == 1:
            self._copiers[0].target, self._copiers[1].target = outside
            sys.stdout, sys.stderr = self._own

    def leave(self) -> None:
        """Restore the previous streams; the process may have replaced its own."""
        self._own = sys.stdout, sys.stderr
        sys.stdout, sys.stderr = self._outside.pop()

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Install the streams of the process for code that runs outside of its threads."""
        self.enter()
        try:
            yield
        finally:
            flush_wrappers()
            self.leave()


def flush_wrappers() -> None:
    """Empty the streams with which a program has replaced its standard output and error."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) or ending.files is None:
            with suppress(Exception):
                stream.flush()


class _Buffer(io.RawIOBase):
    """The binary side of a stream, which a program may close without harm to the test."""

    def __init__(self, copier: "_Copier") -> None:
        self._copier = copier
        vars(self).update(fileno=copier.fileno, writable=lambda: True)

    def write(self, data: Any) -> int:
        self._copier.write(str(data, errors="replace"))
        return memoryview(data).nbytes

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # a wrapper would warn that the file of the test is not closed
            raise AttributeError(name)
        return getattr(self._copier.target.buffer, name)


class _Copier(nullcontext[Any]):
    """A text stream that keeps a copy of what it passes on."""

    def __init__(self, target: Any, kept: deque[str], descriptor: int) -> None:
        super().__init__(self)
        self.fileno = lambda: descriptor
        self._name = "stdout" if descriptor == 1 else "stderr"
        self.target = target
        self.kept = kept

    def write(self, text: str) -> Any:
        if ending.files is not None or (current.thread and current.thread.process.dead):
            return len(text)  # a killed process would not have come so far
        # Other programs could run while a real thread writes, or a stream that is no file waits.
        is_alone = current.thread is not None and isinstance(self.target, io.TextIOWrapper)
        shown = redact_if_shown(text, self.target)
        count = self._write_to_file(shown) if is_alone else self.target.write(shown)
        self.kept.append(text)
        return count if shown is text else len(text)

    def _write_to_file(self, text: str) -> Any:
        """Install the file while it is written to, or blockbuster would take that for blocking."""
        installed = getattr(sys, self._name)
        setattr(sys, self._name, self.target)
        try:
            return self.target.write(text)
        finally:
            setattr(sys, self._name, installed)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))

    def detach(self) -> _Buffer:
        return _Buffer(self)

    buffer = property(detach)

    def close(self) -> None:
        self.target.flush()  # it belongs to the test

    def __getattr__(self, name: str) -> Any:
        return getattr(self.target, name)
