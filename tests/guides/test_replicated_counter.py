"""The guide to the replicated counter keeps what it says."""

from unittest.mock import patch

import pytest
from click.testing import CliRunner

from kactors.cli.chaos.subjects import hunt_command
from kactors.cli.main import main
from tests.guides.programs import load
from tests.seeds import for_seeds, usually

guide = load("replicated_counter")
hunt = load("counter_hunt")


async def _skip(*_: object) -> None:
    """Leave a sync out."""


@pytest.mark.slow
@for_seeds(range(usually(4, nightly=12)))
def test_replicas_agree_on_every_acknowledged_increment(seed: int) -> None:
    """After the storm all replicas say the same, and nothing acknowledged is missing."""
    report, _ = guide.simulate(seed, increments=150)

    assert report.problems == ()
    assert len(set(report.values)) == 1


@pytest.mark.slow
def test_the_same_seed_gives_the_same_run() -> None:
    """The digest covers every delivery."""
    first = guide.simulate(5)

    assert guide.simulate(5) == first
    assert guide.simulate(6)[1] != first[1]


def test_the_report_finds_an_increment_that_was_not_durable() -> None:
    """A replica that answers before its disk has the increment loses some in a power failure."""
    with patch.object(guide.Wal, "sync", _skip):
        assert any(guide.simulate(seed, increments=150)[0].problems for seed in range(6))


@pytest.mark.usefixtures("jobs_here")
def test_a_hunt_finds_the_power_failure_that_loses_an_increment(tmp_path, monkeypatch) -> None:
    """The engine needs nothing but the subject of the guide; the command it prints repeats it."""
    monkeypatch.chdir(tmp_path)
    command = hunt_command(hunt.CounterSubject)  # the form for scripts, which the guide once had

    assert "No violation in 3 runs." in CliRunner().invoke(command, ["--runs", "3"]).output
    with patch.object(guide.Wal, "sync", _skip):
        found = CliRunner().invoke(main, ["hunt", hunt.__file__, "--seed", "1"])
        violation, schedule, again, accept = found.stdout.splitlines()
        repeated = CliRunner().invoke(main, again.split()[2:])

    assert (found.exit_code, repeated.exit_code) == (1, 1)
    assert "is not between" in violation
    assert "Bounce(" in schedule
    assert "--accept violation:the-counter:" in accept
    assert "is not between" in repeated.stdout


@pytest.mark.slow
@pytest.mark.live
def test_the_same_actors_run_in_processes_over_tls() -> None:
    """A replica killed with SIGKILL comes back with its own count."""
    report = guide.live(increments=100)

    assert report.problems == ()
