"""The log of a simulated container, computed from its start time and the clock."""

from collections.abc import Iterator
from math import inf
from typing import Final

from kactors.api.objects import Object
from kactors.api.times import format_time
from kactors.console.durations import parse_seconds
from kactors.interpreter import classes
from kactors.node.runtime.behaviour import text_of
from kactors.runtime.clock import NANOSECONDS

#: Older prints are gone, as they are when a kubelet has rotated the file.
_KEPT: Final = 10_000


@classes.frozen
class Line:
    """A line of the log.

    Attributes:
        at_ns: when it was printed, by the node's wall clock.
        text: without its end.
    """

    at_ns: int
    text: str

    def encoded(self, *, timestamp: bool) -> bytes:
        """Return the line as the kubelet sends it."""
        if not timestamp:
            return f"{self.text}\n".encode()
        moment = f"{format_time(self.at_ns)[:-1]}.{self.at_ns % NANOSECONDS:09d}Z"
        return f"{moment} {self.text}\n".encode()


@classes.frozen
class ContainerLog:
    """The log of one container instance.

    A jump of the wall clock moves all its times, so that it neither adds nor removes lines.

    Attributes:
        lines: the lines that are printed together.
        every_ns: the interval between prints; infinite if there is only one.
        start_ns: the time of the first print.
        end_ns: the end of the container; infinite while it runs.
    """

    lines: tuple[str, ...]
    every_ns: float
    start_ns: int
    end_ns: float

    @classmethod
    def of(cls, pod: Object, container: str, start_ns: int, end_ns: float) -> "ContainerLog":
        """Return the log of a container, as its pod's annotations define it."""
        text = text_of(pod, container, "log")
        seconds = parse_seconds(text_of(pod, container, "log-seconds")) or inf
        # An integer: as a float, the next time may round to the present, and followers would spin.
        every = round(seconds * NANOSECONDS) if 1e-3 <= seconds < inf else inf
        lines = tuple(text.rstrip("\n").split("\n")) if text else ()
        return cls(lines, every, start_ns, end_ns)

    def between(self, since_ns: float, until_ns: float) -> Iterator[Line]:
        """Yield the lines printed between two times, up to a limit."""
        last = self._output_count(min(until_ns, self.end_ns))
        for number in range(max(self._output_count(since_ns), last - _KEPT), last):
            at = self.start_ns + (0 if number == 0 else int(number * self.every_ns))
            for text in self.lines:
                yield Line(at, text)

    def next_ns(self, after_ns: int) -> float:
        """Return the time of the next line; infinite if there is none."""
        number = self._output_count(after_ns)
        at = self.start_ns if number == 0 else self.start_ns + number * self.every_ns
        return at if at <= self.end_ns else inf

    def _output_count(self, until_ns: float) -> int:
        """Return the number of outputs up to a time."""
        if until_ns < self.start_ns:
            return 0
        return 1 if self.every_ns == inf else 1 + int((until_ns - self.start_ns) // self.every_ns)
