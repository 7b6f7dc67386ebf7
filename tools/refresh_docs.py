"""Refreshes the parts of the manual that are copied or generated from source code.

Usage: ``python -m tools.refresh_docs [PAGE ...]``; without arguments, all pages below ``docs``.

The pages are read in the repository as well as in a Sphinx build, so they contain everything
themselves. HTML comments, which no renderer shows, mark the parts that this program maintains.

A code block that directly follows one of these comments is a copy. The path is relative to the
page::

    <!-- source: bank.py -->                                        the whole file
    <!-- source: bank.py; object: Bank.deposit -->                  a class, function or method
    <!-- source: bank.py; start-at: LIMIT =; end-before: def main -->

``start-after`` is like ``start-at``, but omits the matching line. Copies of Python are fenced as
``py``, because the tests run every block that is fenced as ``python``, and an excerpt cannot run.

The text between ``<!-- generated: NAME -->`` and ``<!-- end of generated text -->`` is the result
of the function that `GENERATORS` has for that name.
"""

import ast
import pkgutil
import re
import sys
import textwrap
from pathlib import Path
from typing import Final

from kactors.api import costs
from kactors.scenario.reference_texts import WORDS

DOCS: Final = Path(__file__).parents[1] / "docs"

#: The name in a ``generated`` comment -> the function that returns the Markdown.
GENERATORS: Final = {
    "reference": "kactors.scenario.reference:as_markdown",
    "chaos fields": "kactors.scenario.chaos_manifests.fields:table",
    "search options": "tools.command_reference:search_options",
    "shared options": "tools.command_reference:shared_options",
    "fault names": "tools.command_reference:fault_names",
    "commands": "tools.command_reference:commands",
    "costs": "tools.refresh_docs:table_of_costs",
    "glossary": "tools.refresh_docs:glossary",
}

_COPY: Final = re.compile(
    r"^(?P<head><!-- source: (?P<source>.+?) -->\n```\w*\n)(?s:.*?)^```$", re.MULTILINE
)
_GENERATED: Final = re.compile(
    r"^(?P<head><!-- generated: (?P<name>.+?) -->)\n(?s:.*?)^<!-- end of generated text -->$",
    re.MULTILINE,
)
_MARKER: Final = re.compile(r"^<!-- (?:source|generated): ", re.MULTILINE)


def table_of_costs() -> str:
    """Return the costs of a control plane's work, in Markdown."""
    rows = [
        f"| {cost.work} | {cost.amount:g} {cost.unit} | {cost.source} |" for cost in costs.TABLE
    ]
    return "\n".join(["| work | cost | source |", "|---|--:|---|", *rows])


def glossary() -> str:
    """Return the definitions of ``kactors list words``, in Markdown."""
    rows = [f"| {word} | {definition} |" for word, definition in WORDS.items()]
    return "\n".join(["| term | meaning |", "|---|---|", *rows])


def _lines_of_object(lines: list[str], name: str) -> list[str]:
    """Return the lines of a class or function with its decorators; the name may be dotted."""
    node: ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef
    node = ast.parse("".join(lines))
    for part in name.split("."):
        children = {
            child.name: child
            for child in node.body
            if isinstance(child, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef)
        }
        if part not in children:
            raise ValueError(f"there is no object {name}")
        node = definition = children[part]
    first = min(start.lineno for start in (definition, *definition.decorator_list))
    return lines[first - 1 : definition.end_lineno]


def _index_of(lines: list[str], text: str) -> int:
    for index, line in enumerate(lines):
        if text in line:
            return index
    raise ValueError(f"no line contains {text!r}")


def excerpt(folder: Path, source: str) -> str:
    """Return the text that a ``source`` comment selects."""
    path, *options = source.split("; ")
    lines = (folder / path).read_text(encoding="utf-8").splitlines(keepends=True)
    for option in options:
        match option.split(": ", 1):
            case ["object", name]:
                lines = _lines_of_object(lines, name)
            case ["start-at", text]:
                lines = lines[_index_of(lines, text) :]
            case ["start-after", text]:
                lines = lines[_index_of(lines, text) + 1 :]
            case ["end-before", text]:
                lines = lines[: _index_of(lines, text)]
            case _:
                raise ValueError(f"unknown option {option!r}")
    return textwrap.dedent("".join(lines)).strip("\n")


def refreshed(page: Path) -> str:
    """Return the text of a page with all copied and generated parts brought up to date."""

    def copy(block: re.Match[str]) -> str:
        try:
            return f"{block['head']}{excerpt(page.parent, block['source'])}\n```"
        except (OSError, ValueError) as error:
            raise ValueError(f"{page}: source: {block['source']}: {error}") from error

    def generate(block: re.Match[str]) -> str:
        markdown = pkgutil.resolve_name(GENERATORS[block["name"]])().strip("\n")
        return f"{block['head']}\n\n{markdown}\n\n<!-- end of generated text -->"

    text, copies = _COPY.subn(copy, page.read_text(encoding="utf-8"))
    text, generated = _GENERATED.subn(generate, text)
    if copies + generated != len(_MARKER.findall(text)):
        raise ValueError(f"{page}: a comment lacks its code block or the end of its generated text")
    return text


def main(arguments: list[str]) -> None:
    """Rewrite the pages that are out of date, and print their names."""
    for page in [Path(argument) for argument in arguments] or sorted(DOCS.rglob("*.md")):
        text = refreshed(page)
        if text != page.read_text(encoding="utf-8"):
            page.write_text(text, encoding="utf-8")
            sys.stdout.write(f"refreshed {page}\n")


if __name__ == "__main__":
    main(sys.argv[1:])
