"""The display of ``kactors up``: a table that is updated in place, or lines."""

import json
from contextlib import suppress

import attrs
from rich.console import Console, Group
from rich.live import Live
from rich.table import Table as RichTable
from rich.text import Text

from kactors.cli.common.output import echo
from kactors.cluster.live.events import (
    EVENT_NAMES,
    ClusterEvent,
    ProcessEnded,
    ProcessStarted,
    Reachable,
    Seen,
    in_words,
)
from kactors.cluster.live.settings import NODES_PROCESS


class Lines:
    """Prints one line for each event.

    Args:
        as_json: whether to print JSON.
    """

    def __init__(self, as_json: bool) -> None:
        self._as_json = as_json

    def show(self, event: ClusterEvent) -> None:
        """Print a line."""
        line = in_words(event)
        if self._as_json:
            line = json.dumps({"event": EVENT_NAMES[type(event)], **attrs.asdict(event)})
        with suppress(BrokenPipeError):  # the cluster goes on, whether this is read or not
            echo(line)

    def close(self) -> None:
        """Do nothing."""


@attrs.define
class _Row:
    pid: str = ""
    state: str = "starting"
    starts: int = 0


class Table:
    """A table of processes that is updated in place.

    Args:
        console: the terminal.
    """

    def __init__(self, console: Console) -> None:
        self._rows: dict[str, _Row] = {}
        self._seen = Seen()
        self._latest = "starting"
        self._live = Live(self._render(), console=console, auto_refresh=False)
        self._live.start()

    def show(self, event: ClusterEvent) -> None:
        """Update the table; important events are also printed above it and stay there."""
        match event:
            case ProcessStarted(process, pid, starts):
                self._rows[process] = _Row(str(pid), "running", starts)
            case ProcessEnded(process, why, _):
                row = self._rows[process]
                row.pid, row.state = "", why
            case Seen():
                self._seen = event
            case _:
                self._latest = in_words(event)
        if isinstance(event, (ProcessEnded, Reachable)):
            self._live.console.print(Text(in_words(event)))
        self._live.update(self._render(), refresh=True)

    def close(self) -> None:
        """Stop updating; the last table stays on the screen."""
        self._live.stop()

    def _render(self) -> Group:
        table = RichTable("PROCESS", "PID", "STATE", "STARTS", "ROLES", box=None)
        for name, row in self._rows.items():
            table.add_row(name, row.pid, Text(row.state), str(row.starts), self._roles_of(name))
        return Group(Text(self._latest), table)

    def _roles_of(self, process: str) -> str:
        if process == NODES_PROCESS:
            return f"{len(self._seen.nodes)} nodes ready"
        parts = ["API server"] if process in self._seen.apiservers else []
        parts += ["etcd leader"] if process == self._seen.etcd_leader else []
        return ", ".join(parts)
