"""The command ``kactors`` itself: what it tells of its commands."""

import subprocess
import sys

import click
import pytest
from click.testing import CliRunner

from kactors.cli.main import COMMANDS, USES, LazyGroup, main


def test_the_help_fits_a_screen_and_names_every_command() -> None:
    text = CliRunner().invoke(main, ["--help"], terminal_width=78).output
    lines = text.splitlines()

    assert len(lines) <= 24
    assert max(map(len, lines)) <= 80
    assert "Deterministic simulation testing for Kubernetes" in lines[2]
    assert [line[:-1] for line in lines if line.endswith(":")][:3] == list(USES)
    assert set(COMMANDS) <= set(text.replace(",", " ").split())


def test_the_extras_come_last() -> None:
    core, extras = CliRunner().invoke(main, ["--help"]).output.split("\nExtras:\n")

    for name in ("up", "whatif", "play", "perturb", "etcd"):
        assert name in extras.replace(",", " ").split()
        assert name not in core.replace(",", " ").split()


def test_the_options_for_charts_have_their_own_heading() -> None:
    text = CliRunner().invoke(main, ["run", "--help"]).output.partition("\nOptions:\n")[2]
    general, for_charts = text.split("\nOptions for charts and manifests:\n")

    assert "  --seed " in general
    assert "--values " not in general
    assert "  -f, --values " in for_charts


@pytest.mark.parametrize("name", [name for names in USES.values() for name in names])
def test_each_main_command_is_listed_with_its_own_help(name: str) -> None:
    """The list is made without the commands; it says the same as they do."""
    assert isinstance(main, LazyGroup)
    context = click.Context(main)
    command = main.get_command(context, name)
    assert command is not None

    listed = CliRunner().invoke(main, ["--help"], terminal_width=400).output

    assert f"  {name:<8}{command.get_short_help_str(400)}\n" in listed


@pytest.mark.slow
def test_help_loads_no_command() -> None:
    """``--help`` need not wait for the import of all commands."""
    code = (
        "import sys; from kactors.cli.main import main\n"
        "main(['--help'], standalone_mode=False)\n"
        "sys.exit(any(name.startswith(('kactors.scenario', 'numpy')) for name in sys.modules))"
    )

    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_the_module_is_the_command() -> None:
    """``python -m kactors`` serves where the environment's programs are not in the path."""
    module = subprocess.run(
        [sys.executable, "-m", "kactors", "run"], capture_output=True, text=True, check=False
    )

    assert module.returncode == 2
    assert module.stderr.startswith("Usage: kactors run ")
