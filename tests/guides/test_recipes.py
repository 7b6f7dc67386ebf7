"""The recipes hold, as the guide says."""

import re
from pathlib import Path

import pytest

from kactors.cli.common.scenarios import show
from kactors.scenario.loader import load
from tests.seeds import usually

pytestmark = pytest.mark.slow

GUIDE = Path(__file__).parents[2] / "docs" / "guides" / "recipes.md"
RECIPES = {
    match[1]: block
    for block in re.findall(r"```python\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    if (match := re.search(r'name="([\w-]+)"', block))
}


def test_there_are_recipes() -> None:
    """Each is short enough to be read at a glance."""
    assert len(RECIPES) >= 7
    assert all(len(recipe.splitlines()) <= 36 for recipe in RECIPES.values())


#: The recipe that fails on purpose: its explanation is in the guide.
FAILS = "lost-ledger"


def test_a_failure_is_explained_as_the_guide_shows_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    path = Path("lost_ledger.py")
    path.write_text(RECIPES[FAILS], encoding="utf-8")

    show(load(path).scenario.run())

    said = GUIDE.read_text(encoding="utf-8").partition("kactors run lost_ledger.py")[2]
    explained = said.partition("...\n")[2].partition("```")[0]
    assert len(explained.splitlines()) == 7
    assert explained in capsys.readouterr().out


@pytest.mark.parametrize(
    "name",
    usually(
        ["bad-image", "slow-etcd"],
        nightly=[name for name in RECIPES if name != FAILS],
    ),
)
def test_a_recipe_holds(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Saved as a file and run, with faults that had an effect; a large one with few nodes."""
    monkeypatch.chdir(tmp_path)
    path = tmp_path / f"{name.replace('-', '_')}.py"
    path.write_text(RECIPES[name].replace("NODES = 1000", "NODES = 6"), encoding="utf-8")

    outcome = load(path).scenario.run()

    assert [violation.text for violation in outcome.violations] == []
    assert all(counts.felt for counts in outcome.faults.values())
    assert (outcome.verdict, outcome.as_json()["warnings"]) == ("held", [])
