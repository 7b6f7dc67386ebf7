"""Scenarios by name, and lines for a shell that work for any file."""

import json
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.scenario import shipped
from kactors.scenario.errors import BrokenFile
from kactors.scenario.loader import load
from kactors.scenario.shipped import find_scenario, shipped_scenarios
from kactors.scenario.token import Token
from tests.scenario.tiny import LINES, QUICK_LINES


@pytest.fixture(autouse=True)
def _elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Be in an empty folder."""
    monkeypatch.chdir(tmp_path)


def test_shipped_scenarios_are_found_by_their_names() -> None:
    found = shipped_scenarios()

    assert find_scenario(Path("master-loss")) == find_scenario(Path("master_loss"))
    assert len(found) > 20
    assert load(found["master-loss"]).scenario.name == "master-loss"
    with pytest.raises(BrokenFile, match="did you mean 'master-loss'"):
        find_scenario(Path("master-los"))


def test_own_files_come_before_shipped_ones(tmp_path: Path) -> None:
    own = tmp_path / "scenarios" / "master_loss.py"
    own.parent.mkdir()
    own.write_text(LINES)

    assert find_scenario(Path("master-loss")).resolve() == own


def test_a_scenario_is_copied_to_start_from() -> None:
    done = CliRunner().invoke(main, ["list", "--copy", "master-loss"])
    assert done.exit_code == 0, done.output
    assert Path("master_loss.py").read_text() == shipped_scenarios()["master-loss"].read_text()

    again = CliRunner().invoke(main, ["list", "--copy", "master-loss"])
    assert (again.exit_code, "already exists" in again.output) == (1, True)


@pytest.mark.slow
def test_the_list_has_names_that_can_be_run() -> None:
    """The list is that of the package if the user has no folder of scenarios."""
    done = CliRunner().invoke(main, ["list"])

    assert done.exit_code == 0, done.output
    assert "  master-loss  " in done.output


@pytest.mark.slow
@pytest.mark.parametrize("file", ["a folder/my shop's tiny-two.py", "-dash.py"])
def test_the_line_that_makes_a_run_again_works_for_any_file(tmp_path: Path, file: str) -> None:
    """The names of the file and of its scenario make no difference."""
    path = Path(file)
    path.parent.mkdir(exist_ok=True)
    path.write_text(QUICK_LINES.replace('name="tiny"', 'name="my tiny: one"'))
    done = CliRunner().invoke(main, ["run", "--report", "r.html", "--json", "r.json", "--", file])
    assert done.exit_code == 0, done.output
    (line,) = (line for line in done.output.splitlines() if "kactors replay" in line)
    command = shlex.split(line.partition("kactors ")[2])

    again = CliRunner().invoke(main, [*command, "--json", "again.json"])

    assert again.exit_code == 0, again.output
    assert "warning" not in again.output
    digests = [load_digest(name) for name in ("r.json", "again.json")]
    assert digests[0] == digests[1]


def load_digest(name: str) -> str:
    """Return the digest of a run, of its JSON."""
    return str(json.loads(Path(name).read_text())["digest"])


def test_a_token_may_name_a_scenario_with_colons() -> None:
    token = Token("0.1.0+abc", "shop: v2", 7, "123")

    assert Token.parse(str(token)) == token


def test_an_installation_has_its_scenarios_inside_the_package(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "__pycache__").mkdir()
    for name in ("one.py", "__pycache__/one.cpython-311.pyc"):
        (tmp_path / name).touch()
    monkeypatch.setattr(shipped, "_INSTALLED", tmp_path)

    assert [path.name for path in shipped.shipped_scenarios.__wrapped__().values()] == ["one.py"]


@pytest.mark.parametrize("name", ["master-loss", "master_loss"])
def test_a_local_file_with_dashes_hides_the_built_in_scenario(name: str) -> None:
    Path("scenarios").mkdir()
    (own := Path("scenarios/master-loss.py")).write_text(LINES)
    assert find_scenario(Path(name)) == own
