"""The logs of all containers and programs of a run, on the run's own time axis.

A kubelet deletes the log of a container with its pod, and a node that loses its disk loses all.
These logs are copies that are taken as the lines are printed, so they outlive both.
"""

import io
import re
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, Final, TextIO

import attrs

from kactors.api.behaviour_annotations import PREFIX
from kactors.api.meta import annotations_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.redaction import Redactor
from kactors.cluster.simulated import SimulatedCluster
from kactors.console.terminal_text import printable
from kactors.interpreter import classes
from kactors.node.runtime.log import ContainerLog
from kactors.scenario.runner.ground_truth import Change, GroundTruth, Name

#: The size of the lines that are kept for each source, as a kubelet's ``containerLogMaxSize``, ...
_SOURCE_BYTES: Final = 10 << 20
#: ... and of those of all sources together.
_TOTAL_BYTES: Final = 128 << 20
#: The memory that a line takes besides its text.
_LINE_BYTES: Final = 120
#: A program's output without a line break is cut into lines of this length.
_LINE_MAX: Final = 1 << 16
_TAIL_LINES: Final = 8
_TAIL_WIDTH: Final = 300


@classes.frozen
class LogLine:
    """A line of a log, with its scenario time."""

    at_s: float
    text: str


@classes.frozen
class LogTail:
    """The last lines of a container or program, for the report of a failure.

    Attributes:
        source: the name of the `SourceLog`.
    """

    source: str
    lines: tuple[LogLine, ...]

    def text_lines(self) -> Iterator[str]:
        """Yield lines for a terminal."""
        yield f"last lines of {self.source}:"
        for line in self.lines:
            yield f"  {line.at_s:7.1f} s  {printable(line.text)}"


@classes.define(eq=False)
class SourceLog:
    """The log of one program, or of one container across all its restarts.

    Attributes:
        namespace: the namespace of the pod; empty for a program.
        owner: the name of the pod, or of the program's host.
        container: the name of the container; empty for a program.
        entries: the latest lines, each with its true time.
        dropped: the number of earlier lines that were dropped to bound the memory.
        ended_ns: the true time at which the container ended last; 0 if it never did.
        zero_ns: the true time of scenario time 0.
        redactor: knows the values that reports must not show.
    """

    namespace: str
    owner: str
    container: str = ""
    entries: deque[tuple[int, str]] = attrs.field(factory=deque, repr=False)
    dropped: int = 0
    ended_ns: int = 0
    zero_ns: int = 0
    size: int = attrs.field(default=0, repr=False)
    redactor: Redactor = attrs.field(factory=Redactor, repr=False)

    @property
    def name(self) -> str:
        """``NAMESPACE/POD/CONTAINER``, or the name of a program's host."""
        return "/".join(filter(None, (self.namespace, self.owner, self.container)))

    def lines(self, last: int | None = None) -> list[LogLine]:
        """Return the lines that are kept, or only the last ones."""
        entries = list(self.entries)[-last:] if last else self.entries
        return [LogLine(round((at_ns - self.zero_ns) / 1e9, 3), text) for at_ns, text in entries]

    def redacted_lines(self, last: int | None = None) -> list[LogLine]:
        """Return `lines` for reports: without the data of Secrets and the values of variables."""
        return [LogLine(line.at_s, self.redactor.mask(line.text)) for line in self.lines(last)]

    def tail(self) -> LogTail:
        """Return the last lines, shortened to a width."""
        lines = []
        for line in self.redacted_lines(_TAIL_LINES):
            text = line.text[:_TAIL_WIDTH]
            if len(line.text) > _TAIL_WIDTH:
                text += "..."
            lines.append(LogLine(line.at_s, text))
        return LogTail(self.name, tuple(lines))


@classes.define(eq=False)
class LogSearch:
    """A search that sees each line as it is printed, including lines that are dropped later.

    Attributes:
        first: the earliest matching line with its source; None as long as there is none.
    """

    selects: Callable[[SourceLog], bool]
    pattern: re.Pattern[str]
    since_ns: int
    first: tuple[SourceLog, str] | None = None

    def see(self, log: SourceLog, entries: Iterable[tuple[int, str]]) -> None:
        """Look for the pattern in new lines."""
        if self.first is None and self.selects(log):
            for at_ns, text in entries:
                if at_ns >= self.since_ns and self.pattern.search(text):
                    self.first = log, text
                    return


class Logs:
    """Collects the logs of one run; create it before the cluster starts.

    Args:
        now_ns: returns the true time.
        redactor: knows the values that reports and the terminal must not show.

    Attributes:
        on_lines: called with the host of a program, and the lines that it has just printed.
    """

    def __init__(self, now_ns: Callable[[], int], redactor: Redactor | None = None) -> None:
        self.redactor = redactor or Redactor()
        self.on_lines: list[Callable[[str, list[str]], None]] = []
        self._now_ns = now_ns
        self._sources: dict[tuple[str, str, str], SourceLog] = {}
        self._searches: dict[object, LogSearch] = {}
        self._size = self._zero_ns = 0
        self._printing_pods: dict[Name, Object] = {}
        self._printed_until_ns: dict[tuple[str, str], int] = {}
        self._cluster: SimulatedCluster | None = None
        self._streams: list[_ProgramOutput] = []

    @property
    def sources(self) -> tuple[SourceLog, ...]:
        """The logs of everything that has printed a line, sorted by name."""
        return tuple(log for _, log in sorted(self._sources.items()) if log.entries)

    def begin_scenario_time(self) -> None:
        """Count times from now on."""
        self._zero_ns = self._now_ns()
        for log in self._sources.values():
            log.zero_ns = self._zero_ns

    # -- collecting ----------------------------------------------------------------------

    def follow(self, cluster: SimulatedCluster, truth: GroundTruth) -> None:
        """Collect the output of a simulated cluster; those of a live one are in its directory."""
        kernel = cluster.world.simulation.kernel

        def writer() -> str:
            return "" if kernel.task is None else kernel.task.host.name

        self._cluster = cluster
        self._streams = [_ProgramOutput(self, writer) for _ in ("stdout", "stderr")]
        cluster.on_container_output.append(self.add)
        truth.on_change.append(self._follow_pod)

    def add(self, source: tuple[str, str, str], texts: Iterable[str], ended: bool = False) -> None:
        """Add the lines that were just printed.

        Args:
            source: the namespace, the pod or host, and the container; see `SourceLog`.
            ended: whether the container has ended after these lines.
        """
        now_ns = self._now_ns()
        log = self._add_entries(source, [(now_ns, text) for text in texts])
        if ended:
            log.ended_ns = now_ns

    def _add_entries(
        self, source: tuple[str, str, str], entries: list[tuple[int, str]]
    ) -> SourceLog:
        log = self._sources.get(source)
        if log is None:
            log = SourceLog(*source, zero_ns=self._zero_ns, redactor=self.redactor)
            self._sources[source] = log
        for search in self._searches.values():
            search.see(log, entries)
        size = sum(len(text) + _LINE_BYTES for _, text in entries)
        log.entries += entries
        log.size += size
        self._size += size
        self._drop_oldest(log, _SOURCE_BYTES)
        while self._size > _TOTAL_BYTES:
            largest = max(self._sources.values(), key=lambda other: other.size)
            self._drop_oldest(largest, largest.size // 2)
        return log

    def _drop_oldest(self, log: SourceLog, size: int) -> None:
        while log.size > size:
            freed = len(log.entries.popleft()[1]) + _LINE_BYTES
            log.size -= freed
            log.dropped += 1
            self._size -= freed

    @contextmanager
    def capturing(self) -> Iterator[None]:
        """Record what programs print, and pass it on without control characters."""
        if not self._streams:
            yield
            return
        for stream, present in zip(self._streams, (sys.stdout, sys.stderr), strict=True):
            if present is not stream.text:
                stream.target = present
        with redirect_stdout(self._streams[0].text), redirect_stderr(self._streams[1].text):
            yield

    def _follow_pod(self, change: Change) -> None:
        """Note the pods whose simulated containers have a log, which an annotation defines."""
        if change.resource != "pods":
            return
        name, pod = (change.namespace, change.name), change.after
        if pod is not None and any(key.startswith(f"{PREFIX}log") for key in annotations_of(pod)):
            self._printing_pods[name] = pod
        else:
            self._printing_pods.pop(name, None)

    def read_simulated(self) -> None:
        """Add the lines that simulated containers have printed since the last call."""
        if self._cluster is None or not self._printing_pods:
            return
        lives = dict(self._cluster.observer.lives())
        for (namespace, name), pod in self._printing_pods.items():
            node = field(pod, "spec", "nodeName", default="")
            if node not in lives:
                continue
            runtime, clock = lives[node].runtime, self._cluster.world.hosts[node].machine.clock
            wall_ns = clock.wall_ns()
            for status in runtime.containers(uid_of(pod)):
                log = runtime.access.log_of(pod, status)
                if isinstance(log, ContainerLog):  # real containers report their lines themselves
                    key = status.pod_uid, status.id
                    since_ns = self._printed_until_ns.get(key, -1) + clock.offset_ns
                    lines = log.between(since_ns, wall_ns)
                    self._printed_until_ns[key] = clock.monotonic_ns()
                    offset_ns = self._now_ns() - wall_ns
                    entries = [(line.at_ns + offset_ns, line.text) for line in lines]
                    self._add_entries((namespace, name, status.name), entries)

    # -- reading -------------------------------------------------------------------------

    def search(
        self, key: object, selects: Callable[[SourceLog], bool], pattern: str, since_s: float
    ) -> LogSearch:
        """Return the search with a key; the first call begins it, with the lines so far.

        Args:
            since_s: earlier lines do not match. From 0, the lines of the cluster's start do, too.
        """
        search = self._searches.get((key, since_s))
        if search is None:
            since_ns = self._zero_ns + round(since_s * 1e9) if since_s > 0 else 0
            search = LogSearch(selects, re.compile(pattern), since_ns)
            self._searches[key, since_s] = search
            for log in self.sources:
                search.see(log, log.entries)
        return search

    def tails_of_pod(self, namespace: str, pod: str) -> tuple[LogTail, ...]:
        """Return the last lines of each container of a pod."""
        return tuple(
            log.tail() for log in self.sources if (log.namespace, log.owner) == (namespace, pod)
        )

    def tails_for(self, text: str, most: int) -> tuple[LogTail, ...]:
        """Return the last lines of the containers and programs that a failure involves.

        First come those that its text names, then the pods of the workloads that it names, and then
        containers that have ended. Only if there are none of these, others are shown.
        """
        words = set(re.findall(r"\w[\w.-]*\w|\w", text))

        def distance(log: SourceLog) -> int:
            if log.owner in words:
                return 0
            if any(log.owner.startswith(f"{word}-") for word in words):
                return 1 if log.ended_ns else 2
            return 3 if log.ended_ns else 4

        ranked = sorted(self.sources, key=lambda log: (distance(log), -log.entries[-1][0]))
        involved = [log for log in ranked if distance(log) < 4] or ranked
        return tuple(log.tail() for log in involved[:most])


class _ProgramOutput(io.RawIOBase):
    """Standard output or error while programs run.

    Attributes:
        text: the stream that programs write to.
        target: the stream to which their output is passed on.
    """

    def __init__(self, logs: Logs, writer: Callable[[], str]) -> None:
        self.target: TextIO | Any = None
        self.text = io.TextIOWrapper(self, "utf-8", "backslashreplace", write_through=True)  # type: ignore[type-var]  # a raw stream has what a wrapper uses
        self._logs = logs
        self._writer = writer
        self._unfinished: dict[str, str] = {}

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return int(self.target.fileno())

    def write(self, data: Any, /) -> int:
        text = bytes(data).decode(errors="backslashreplace")
        self.target.write(printable(self._logs.redactor.mask(text)))
        if host := self._writer():
            *lines, rest = (self._unfinished.pop(host, "") + text).split("\n")
            if len(rest) >= _LINE_MAX:
                lines.append(rest)
            elif rest:
                self._unfinished[host] = rest
            self._logs.add(("", host, ""), lines)
            for listener in self._logs.on_lines:
                listener(host, lines)
        return len(data)
