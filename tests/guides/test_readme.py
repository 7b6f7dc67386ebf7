"""Tests of the README and of the guide that it sends newcomers to."""

import re

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from kactors.cli.main import COMMANDS
from tests.guides.programs import GUIDES, ROOT


def test_every_block_of_the_first_steps_runs() -> None:
    """In order, each after those before it; what they claim they assert."""
    document = Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDES / "first_steps.md")
    examples = list(document.examples())

    for example in examples:
        example.evaluate()

    assert len(examples) == 3


@pytest.mark.parametrize("page", sorted(path.name for path in ROOT.glob("*.md")))
def test_links_lead_somewhere(page: str) -> None:
    """Into the repository, where a clone has them."""
    links = re.findall(r"\]\(([^)#]+)[)#]", (ROOT / page).read_text(encoding="utf-8"))
    assert links
    assert [link for link in links if not (ROOT / link).exists()] == []


def test_every_page_of_the_manual_is_in_the_readme() -> None:
    text = (ROOT / "README.md").read_text(encoding="utf-8")
    pages = [*(ROOT / "docs").glob("*.md"), *(ROOT / "docs" / "guides").glob("*.md")]
    names = [page.relative_to(ROOT).as_posix() for page in pages if page.name != "index.md"]
    assert [name for name in sorted(names) if f"]({name}" not in text] == []


@pytest.mark.parametrize("page", ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_commands_that_are_shown_exist(page: str) -> None:
    text = (ROOT / page).read_text(encoding="utf-8")
    shown = re.findall(r"^\$ (?:.*/)?kactors ([a-z]+)", text, re.MULTILINE)
    assert set(shown) <= set(COMMANDS)
