"""The guide to overload: its recipes fail and their remedies hold."""

import re

import pytest

from tests.guides.programs import GUIDES
from tests.seeds import usually

GUIDE = (GUIDES / "overload.md").read_text(encoding="utf-8")
RECIPES = {
    re.findall(r'name="([\w-]+)"', block)[0]: block
    for block in re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
}
for path in sorted((GUIDES / "overload").glob("*.py")):
    RECIPES[path.stem] = path.read_text(encoding="utf-8")


def test_there_are_five_recipes_of_twenty_lines() -> None:
    assert len(RECIPES) == 5
    assert max(len(recipe.splitlines()) for recipe in RECIPES.values()) <= 20


@pytest.mark.slow
@pytest.mark.parametrize("name", usually(["policy"], nightly=RECIPES))
def test_a_recipe_violates_its_goal_and_its_remedy_holds(name: str) -> None:
    names = {}
    exec(RECIPES[name], names)

    assert [violation.by for violation in names["SCENARIO"].run().violations] == ["goal"]
    assert names["REMEDY"].run().violations == ()
