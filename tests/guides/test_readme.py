"""The index leads to every page of the manual, and the README's links and commands exist."""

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


def test_every_page_of_the_manual_is_in_the_index_once() -> None:
    docs = ROOT / "docs"
    text = (docs / "index.md").read_text(encoding="utf-8")
    pages = [page for page in docs.rglob("*.md") if not page.match("adr/0*.md")]
    names = [page.relative_to(docs).as_posix() for page in pages if page.name != "index.md"]
    assert sorted(re.findall(r"(?m)^- \[.+?\]\((\S+\.md)\)", text)) == sorted(names)


@pytest.mark.parametrize("page", ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_commands_that_are_shown_exist(page: str) -> None:
    text = (ROOT / page).read_text(encoding="utf-8")
    shown = re.findall(r"^\$ (?:.*/)?kactors ([a-z]+)", text, re.MULTILINE)
    assert set(shown) <= set(COMMANDS)
