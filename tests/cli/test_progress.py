"""Progress of long commands."""

import os
from threading import Event, current_thread, main_thread  # noqa: TID251 - that of the bar

import pytest
from rich.progress import Progress as Bar

from kactors.cli.common import progress as module
from kactors.cli.common.progress import progress
from kactors.forks.forked_process import Copy


class Clock:
    """Seconds that a test sets."""

    now = 0.0

    def monotonic(self) -> float:
        """Return the time, as `time` does."""
        return self.now


def test_a_log_gets_a_line_now_and_then(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The first soon, later ones at most once a minute; short work writes none."""
    clock = Clock()
    monkeypatch.setattr(module, "time", clock)

    with progress("running schedules", 3000) as shown:
        for _ in range(300):
            clock.now += 1.0
            shown.advance(10, note="2 failures")

    lines = capsys.readouterr().err.splitlines()
    assert lines[0] == "running schedules: 50 of 3,000 (2 failures) after 5 s"
    seconds = [int(line.split()[-2]) for line in lines]
    assert seconds == [5, 15, 35, 75, 135, 195, 255]


def test_short_work_writes_no_line(capsys: pytest.CaptureFixture[str]) -> None:
    with progress("checking") as shown:
        shown.advance()

    assert capsys.readouterr().err == ""


def test_a_terminal_shows_a_bar(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """What is done, of how much, and the latest detail."""
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("COLUMNS", "100")

    with progress("running schedules", 20) as shown:
        shown.advance(10, note="2 failures")

    assert "running schedules (2 failures)" in capsys.readouterr().err


def test_a_bar_is_not_drawn_during_a_fork(monkeypatch: pytest.MonkeyPatch) -> None:
    """A copy that was made in the middle of a write could never print."""
    drawing, forking = Event(), Event()
    order: list[str] = []

    def refresh(_bar: Bar) -> None:
        if current_thread() is not main_thread() and not drawing.is_set():
            drawing.set()
            forking.wait()
            order.append("drawn")

    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setattr(module, "_UPDATE_S", 0.001)
    monkeypatch.setattr(Bar, "refresh", refresh)
    with progress("running schedules", 20):
        drawing.wait()
        os.register_at_fork(before=forking.set)  # which is called before the earlier ones
        assert Copy(lambda: order).result() == ["drawn"]
