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


def test_every_page_of_the_manual_is_in_one_index() -> None:
    docs = (ROOT / "docs").resolve()
    listed = [
        (index.parent / name).resolve()
        for index in (*docs.rglob("index.md"), docs / "adr" / "README.md")
        for name in re.findall(r"(?m)^- \[.+?\]\((\S+\.md)\)", index.read_text(encoding="utf-8"))
    ]
    assert sorted([docs / "index.md", *listed]) == sorted(docs.rglob("*.md"))


@pytest.mark.parametrize("page", ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_commands_that_are_shown_exist(page: str) -> None:
    text = (ROOT / page).read_text(encoding="utf-8")
    shown = re.findall(r"^\$ (?:.*/)?kactors ([a-z]+)", text, re.MULTILINE)
    assert set(shown) <= set(COMMANDS)
