"""The pages of the manual are complete and current as plain Markdown."""

import re

import click
import pytest

from kactors.cli.main import main as kactors_command
from tests.guides.programs import ROOT
from tools.refresh_docs import DOCS, main, refreshed

PAGES = sorted(DOCS.rglob("*.md"))
SOURCE = '''"""A bank."""
LIMIT = 3


class Bank:
    @staticmethod
    def deposit():
        return 1


def main():
    pass
'''


def pages_with(pattern):
    return [page.name for page in PAGES if re.search(pattern, page.read_text(encoding="utf-8"))]


def test_copied_and_generated_parts_match_their_source():
    stale = [
        str(page.relative_to(ROOT))
        for page in PAGES
        if refreshed(page) != page.read_text(encoding="utf-8")
    ]
    assert stale == [], "run: python -m tools.refresh_docs"


def test_no_page_has_a_directive_that_only_sphinx_shows():
    assert pages_with(r"(?m)^ *(```|:::)\{") == []


def test_every_link_has_a_text():
    assert pages_with(r"(?<![\w`\]])\[\]\(") == []


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("", SOURCE),
        ("; object: Bank.deposit", "@staticmethod\ndef deposit():\n    return 1\n"),
        ("; start-at: LIMIT; end-before: class", "LIMIT = 3\n"),
        ("; start-after: return 1", "def main():\n    pass\n"),
    ],
)
def test_a_stale_copy_is_noticed_and_refreshed(tmp_path, options, expected):
    (tmp_path / "bank.py").write_text(SOURCE)
    page = tmp_path / "page.md"
    head = f"<!-- source: bank.py{options} -->\n```py\n"
    page.write_text(f"{head}old\n```\n\n```text\nkept\n```\n")
    assert refreshed(page) != page.read_text()

    main([str(page)])

    assert page.read_text() == f"{head}{expected}```\n\n```text\nkept\n```\n"


def test_stale_generated_text_is_noticed(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("<!-- generated: costs -->\nold\n<!-- end of generated text -->\n")
    assert "old\n" not in refreshed(page)
    assert "| work | cost | source |" in refreshed(page)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("<!-- source: bank.py; object: Gone -->\n```py\n```\n", "no object Gone"),
        ("<!-- source: bank.py; start-at: gone -->\n```py\n```\n", "no line contains 'gone'"),
        ("<!-- source: bank.py; lines: 3 -->\n```py\n```\n", "unknown option"),
        ("<!-- source: gone.py -->\n```py\n```\n", "No such file"),
        ("<!-- source: bank.py -->\n\ntext\n", "lacks its code block"),
        ("<!-- generated: costs -->\n", "end of its generated text"),
    ],
)
def test_a_comment_that_selects_nothing_is_an_error(tmp_path, text, error):
    (tmp_path / "bank.py").write_text(SOURCE)
    (tmp_path / "page.md").write_text(text)
    with pytest.raises(ValueError, match=error):
        refreshed(tmp_path / "page.md")


def options_missing_from_help(line):
    """Return the long options of a command line that the help of its command does not show."""
    words = line.partition(" #")[0].split()
    command, context = kactors_command, click.Context(kactors_command)
    while isinstance(command, click.Group) and words:
        if (subcommand := command.get_command(context, words[0])) is None:
            break
        command, words = subcommand, words[1:]
    shown = command.get_help(click.Context(command))
    unquoted = re.sub(r"'[^']*'|\"[^\"]*\"", "", " ".join(words))
    options = re.findall(r"(?<!\S)--[\w-]+", unquoted)
    return [option for option in options if not re.search(rf"{option}(?![\w-])", shown)]


@pytest.mark.slow
def test_commands_are_shown_only_with_the_options_of_their_help():
    """So no page teaches an option that was renamed, or that does not exist."""
    assert options_missing_from_help("run a.py --seed 1 --sede 2") == ["--sede"]
    unknown = [
        (page.name, line, options)
        for page in PAGES
        for line in re.findall(r"(?m)^\$ (?:sudo )?kactors (.*)", page.read_text(encoding="utf-8"))
        if (options := options_missing_from_help(line))
    ]
    assert unknown == []
