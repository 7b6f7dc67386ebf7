"""Log files in the CRI format: time, stream, ``F`` or ``P``, and text on each line.

Source: kubernetes pkg/kubelet/kuberuntime/logs/logs.go.
"""

from collections.abc import Iterator
from math import inf
from pathlib import Path
from typing import Final

import attrs

from kactors.api.times import parse_time
from kactors.node.runtime.log import Line

_LOOK_NS: Final = 200_000_000
#: Maximum delay between a line's timestamp and its appearance in the file.
_LATE_NS: Final = 50_000_000
_TAIL_BYTES: Final = 64 << 10


@attrs.frozen
class CriLog:
    """The log of one start of a container; see `kactors.node.runtime.access.Log`.

    Attributes:
        path: the path of the file; an older part may lie beside it.
        end_ns: the end of the container; infinite if it runs.
    """

    path: Path
    end_ns: float = inf

    def between(self, since_ns: float, until_ns: float) -> Iterator[Line]:
        """Yield the lines printed between two times."""
        if self.end_ns == inf:  # what comes late is for the next look
            since_ns, until_ns = since_ns - _LATE_NS, until_ns - _LATE_NS
        else:
            since_ns, until_ns = since_ns - _LATE_NS if since_ns > 0 else since_ns, inf
        started, text = 0, b""
        with self.path.open("rb") as file:
            for line in file:
                if not line.endswith(b"\n"):  # the runtime is still writing it
                    break
                moment, _, rest = line.rstrip(b"\n").partition(b" ")
                _, _, rest = rest.partition(b" ")
                tag, _, piece = rest.partition(b" ")
                at = parse_time(moment.decode())
                if at > until_ns:
                    return
                started = started or at
                text += piece
                if tag == b"P":
                    continue
                if at > since_ns:
                    yield Line(started, text.decode(errors="replace"))
                started, text = 0, b""
        if text and self.end_ns != inf:
            yield Line(started, text.decode(errors="replace"))

    def next_ns(self, after_ns: int) -> float:
        """Return the time to check for the next line; infinite if none will come."""
        return after_ns + _LOOK_NS if self.end_ns == inf else inf


def tail(path: Path, lines: int) -> bytes:
    """Return the last lines of a log file without their prefixes."""
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - _TAIL_BYTES))
        last_lines = file.read().splitlines()[-lines:]
    text = b""
    for line in last_lines:
        words = line.split(b" ", 3)
        if len(words) == 4:
            text += words[3] + (b"" if words[2] == b"P" else b"\n")
    return text
