"""``kactors maelstrom``: options are Maelstrom's, and mistakes are named."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cli.protocols import maelstrom as command
from kactors.faults import At, Bounce, FaultPlan, For, Kill
from kactors.faults.text import to_plain
from kactors.search.replay_file import SavedFailure
from kactors.testing.maelstrom.process import why_no_tracer
from kactors.testing.maelstrom.source import MaelstromSource, find_program
from kactors.testing.maelstrom.workloads import WORKLOADS
from kactors.testing.maelstrom.workloads.elements import TOPOLOGIES

EXAMPLES = Path(__file__).parents[2] / "docs" / "guides" / "maelstrom"


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*arguments: str) -> tuple[int, str]:
    """Return the exit status and the output of the command."""
    result = CliRunner().invoke(main, ["maelstrom", *arguments])
    return result.exit_code, result.output


def test_names_are_those_of_the_harness() -> None:
    """The help writes them out, so that it starts fast."""
    assert set(command.WORKLOADS) == set(WORKLOADS)
    assert set(command.TOPOLOGIES) == set(TOPOLOGIES)


def test_a_link_is_started_by_its_own_name() -> None:
    """The Python of a virtual environment finds its packages only in that way."""
    Path("python").symlink_to(EXAMPLES / "ids.py")

    assert find_program("./python") == str(Path.cwd() / "python")


@pytest.mark.parametrize(("timing", "kind"), [({}, Kill), ({"timing": "varied"}, Bounce)])
def test_a_bounce_that_was_saved_without_a_timing_keeps_all_writes(timing, kind) -> None:
    """Release 0.2 saved Jepsen's kill in that way, which a node without fsync survives."""
    period = {"start": At(1), "end": For(2)}
    plan = to_plain(FaultPlan((Bounce("n0", **period),)))
    fields = {"settings": {"workload": "echo", "command": ["true"], "plan": plan, **timing}}

    _, settings = MaelstromSource.from_saved(SavedFailure(Path("echo.json"), fields), Path.cwd())

    assert settings.plan == FaultPlan((kind("n0", **period),))


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (["--bin", "./gone.py"], "there is no program './gone.py'"),
        (["--bin", "true", "--nemesis", "partition,fire"], "maelstrom has no fault 'fire'"),
        (["--bin", "true", "--availability", "always"], "write 'total' or a number from 0 to 1"),
        (["--bin", "true", "--concurrency", "n2"], "write 10, or 2n for each node"),
    ],
)
def test_a_mistake_is_a_usage_error(arguments: list[str], problem: str) -> None:
    status, output = run(*arguments)

    assert status == 2
    assert problem in output


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler")
def test_a_store_that_cannot_be_written_to_is_an_error(tmp_path: Path) -> None:
    """The result is still on the terminal."""
    (tmp_path / "file").write_text("")
    program = ["-w", "unique-ids", "--bin", str(EXAMPLES / "ids.py"), "--time-limit", "2"]
    status, output = run(*program, "--store", str(tmp_path / "file" / "store"))

    assert status == 2
    assert "Error: cannot write" in output
    assert "unique-ids: the test has passed" in output
    assert "logs:" not in output


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler")
def test_a_failure_ends_with_the_command_that_repeats_it(tmp_path: Path) -> None:
    plan = tmp_path / "plan.yaml"
    plan.write_text(
        "faults:\n- {kind: Isolate, host: n0, start: {at: 1}, end: {for: 2}}\n"
        "- {kind: Pause, host: n1, start: {at: 1}, end: {for: 0.1}}\n"
    )
    arguments = ["-w", "broadcast", "--bin", str(EXAMPLES / "broadcast.py"), "--node-count", "2"]
    arguments += ["--time-limit", "3", "--rate", "10", "--store", str(tmp_path / "store")]
    status, output = run("test", *arguments, "--fault-plan", str(plan), "--replays", str(tmp_path))
    kept = tmp_path / "store" / "broadcast-0" / "faults.yaml"

    assert status == 1
    assert "lost: " in output
    assert "Isolate('n0'" in output
    assert "Pause(" not in output
    assert f"Again: kactors replay {tmp_path / 'broadcast_0.json'}" in output
    assert "Pause" not in kept.read_text()
