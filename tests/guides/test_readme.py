"""The README and the index lead to every page of the manual."""

import re

import pytest

from kactors.cli.main import COMMANDS
from tests.guides.programs import ROOT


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


def test_every_page_of_the_manual_is_in_the_index_once() -> None:
    docs = ROOT / "docs"
    text = (docs / "index.md").read_text(encoding="utf-8")
    pages = [*docs.glob("*.md"), *docs.glob("guides/*.md"), docs / "adr" / "README.md"]
    names = [page.relative_to(docs).as_posix() for page in pages if page.name != "index.md"]
    assert sorted(re.findall(r"(?m)^- \[.+?\]\((\S+\.md)\)", text)) == sorted(names)


@pytest.mark.parametrize("page", ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_commands_that_are_shown_exist(page: str) -> None:
    text = (ROOT / page).read_text(encoding="utf-8")
    shown = re.findall(r"^\$ (?:.*/)?kactors ([a-z]+)", text, re.MULTILINE)
    assert set(shown) <= set(COMMANDS)
