"""The display of a running cluster, for people and for programs."""

import io
import json

import pytest
from click.testing import CliRunner
from rich.console import Console

from kactors.cli.live_cluster.up_display import Lines, Table
from kactors.cli.main import main
from kactors.cluster.live.events import (
    ClusterEvent,
    ProcessEnded,
    ProcessStarted,
    Ready,
    Seen,
    Stopping,
    in_words,
)
from kactors.storage.live_disk import LiveDisk

STORY: list[tuple[ClusterEvent, str, str]] = [
    (ProcessStarted("m1", 7, 1), "started", "m1: started, pid 7"),
    (Seen(), "seen", "etcd leader: none; API servers: none; 0 nodes ready"),
    (Seen("m1", ("m1",), ("n1", "n2")), "seen", "etcd leader: m1; API servers: m1; 2 nodes ready"),
    (Ready(8.43), "ready", "ready after 8.4 s"),
    (ProcessEnded("m1", "killed", 0.5), "ended", "m1: killed; restarting in 0.5 s"),
    (ProcessStarted("m1", 8, 2), "started", "m1: restarted, pid 8"),
    (Stopping("SIGINT"), "stopping", "SIGINT: stopping"),
    (ProcessEnded("m1", "exit status 0", None), "ended", "m1: exit status 0"),
]  # fmt: skip
EVENTS = [event for event, _, _ in STORY]


def test_words() -> None:
    assert [in_words(event) for event in EVENTS] == [words for _, _, words in STORY]


def test_lines_for_programs(capsys: pytest.CaptureFixture[str]) -> None:
    """Each event is a line of JSON, with its name and its fields."""
    lines = Lines(as_json=True)
    for event in EVENTS:
        lines.show(event)
    lines.close()

    found = [json.loads(line) for line in capsys.readouterr().out.splitlines()]

    assert [record["event"] for record in found] == [name for _, name, _ in STORY]
    assert found[2] == {
        "event": "seen", "etcd_leader": "m1", "apiservers": ["m1"], "nodes": ["n1", "n2"],
    }  # fmt: skip


def test_nobody_reads(monkeypatch: pytest.MonkeyPatch) -> None:
    """A cluster whose lines go nowhere goes on."""

    def broken(_: str, **_options: object) -> None:
        raise BrokenPipeError

    monkeypatch.setattr("click.echo", broken)
    Lines(as_json=False).show(Ready(1.0))


def test_a_table_that_changes() -> None:
    """The last one says how everything is; what has ended can be read above it."""
    screen = io.StringIO()
    table = Table(Console(file=screen, force_terminal=True, width=100))
    for event in EVENTS[:6]:
        table.show(event)
    table.close()

    shown = screen.getvalue()
    last = shown[shown.rindex("PROCESS") :]

    assert "killed; restarting in 0.5 s" in shown
    for part in ("m1", "8", "running", "2", "API server, etcd leader"):
        assert part in last


def test_a_cluster_that_cannot_start_gives_the_cursor_back(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(Console, "is_terminal", True)
    monkeypatch.setenv("TERM", "xterm")

    with LiveDisk(tmp_path):  # as another cluster would
        done = CliRunner().invoke(main, ["up", "--data", str(tmp_path)])

    hide, show = "\x1b[?25l", "\x1b[?25h"
    assert (done.exit_code, done.stdout.count(hide), done.stdout.count(show)) == (1, 1, 1)


@pytest.mark.slow
@pytest.mark.live
def test_a_process_that_cannot_be_started_is_an_error_without_a_traceback(tmp_path) -> None:
    (tmp_path / "logs").touch()

    done = CliRunner().invoke(main, ["up", "--masters=1", "--nodes=0", f"--data={tmp_path}"])

    assert (done.exit_code, done.stderr) == (1, f"Error: {tmp_path}/logs: File exists\n")
