"""The log of a container that is a program."""

from bisect import bisect_right
from collections.abc import Callable, Iterator
from math import inf
from operator import attrgetter
from typing import Final

from kactors.node.runtime.log import Line

OnOutput = Callable[[tuple[str, str, str], list[str], bool], None]
"""Takes a container's namespace, pod and name, its new lines, and whether it has then ended."""

#: A kubelet's ``containerLogMaxSize``; at this size the older half of the lines is dropped.
_BYTES_MAX: Final = 10 << 20
#: Bytes that a line's timestamp and stream name add to a runtime's log file.
_LINE_BYTES: Final = 40
#: Output without a line break is cut into lines of this size.
_LINE_MAX: Final = 1 << 20
_TIME: Final = attrgetter("at_ns")


class ProgramLog:
    """The lines that a container has printed, with their times; see `Log`.

    Args:
        wall_ns: reads the wall clock of the node.
        on_lines: called with new lines, and whether the container has ended after them.

    Attributes:
        end_ns: the end of the container; infinite while it runs.
    """

    def __init__(
        self,
        wall_ns: Callable[[], int],
        on_lines: Callable[[list[str], bool], None] = lambda _lines, _ended: None,
    ) -> None:
        self._on_lines = on_lines
        self.end_ns: float = inf
        self._wall_ns = wall_ns
        self._lines: list[Line] = []
        self._size = 0
        self._unfinished = b""

    def write(self, data: bytes) -> None:
        """Add output."""
        *texts, self._unfinished = (self._unfinished + data).split(b"\n")
        if len(self._unfinished) >= _LINE_MAX:
            texts, self._unfinished = [*texts, self._unfinished], b""
        now = self._now()
        lines = [text.decode(errors="replace") for text in texts]
        self._lines += [Line(now, line) for line in lines]
        self._on_lines(lines, False)
        self._size += sum(map(len, texts)) + _LINE_BYTES * len(texts)
        while self._size > _BYTES_MAX:
            del self._lines[: (len(self._lines) + 1) // 2]
            self._size = sum(len(line.text) + _LINE_BYTES for line in self._lines)

    def close(self) -> int:
        """End the log, unless it has ended; return the time."""
        if self.end_ns < inf:
            return int(self.end_ns)
        now = self.end_ns = self._now()
        lines = [self._unfinished.decode(errors="replace")] if self._unfinished else []
        self._lines += [Line(now, line) for line in lines]
        self._on_lines(lines, True)
        return now

    def _now(self) -> int:
        """Return the time for new lines, which stay sorted even if the clock is set back."""
        return max(self._wall_ns(), self._lines[-1].at_ns if self._lines else 0)

    def tail(self, count: int) -> str:
        """Return the last lines of an ended container as it has printed them."""
        text = "".join(f"{line.text}\n" for line in self._lines[-count:])
        return text[:-1] if self._unfinished else text

    def between(self, since_ns: float, until_ns: float) -> Iterator[Line]:
        """See `Log.between`."""
        first, last = (bisect_right(self._lines, ns, key=_TIME) for ns in (since_ns, until_ns))
        return iter(self._lines[first:last])

    def next_ns(self, after_ns: int) -> float:
        """See `Log.next_ns`; future lines are unknown."""
        index = bisect_right(self._lines, after_ns, key=_TIME)
        return self._lines[index].at_ns if index < len(self._lines) else inf
