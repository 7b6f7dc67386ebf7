"""Docstrings name their subject, refer to what exists, and have true examples."""

import ast
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
FOLDERS = ("kactors", "tests", "benchmarks", "docs", "scenarios", "tools")
OPENING = re.compile(r"(What|How|Which|Who|Whom|Whose|Where|When|Whether|Why)\b")
REFERENCE = re.compile(r"(?<!`)`(kactors(?:\.\w+)+)`(?!`)")
LISTED = re.compile(r"(?<!`)`([a-z]\w+)`(?!`)")
#: Most modules lack this pattern, and need not be parsed.
EACH = re.compile(r"\beach\s*(?:in\b|[=:,)])|\bas each\b")
DOCSTRING = re.compile(r'(?:#[^\n]*\n|\s)*r?"""\s*(.*?)"""', re.DOTALL)


def docstring_of(source: str) -> str:
    """Return a module's docstring; `ast` would need ten seconds for all files."""
    match = DOCSTRING.match(source)
    return match[1] if match else ""


def objections(name: str, source: str) -> Iterator[str]:
    """Yield what is wrong with the first line of a module's docstring."""
    docstring = docstring_of(source)
    if OPENING.match(docstring):
        line = docstring.partition("\n")[0]
        yield f"{name}: {line!r}: name the subject by its standard term, then say what it does"


def test_a_question_word_is_objected_to() -> None:
    (objection,) = objections("a.py", '"""What a mailbox holds."""')
    assert objection.startswith("a.py: 'What a mailbox holds.': name the subject")
    assert list(objections("a.py", '"""\nWhen it ends."""'))
    assert list(objections("a.py", '"""A mailbox: what waits."""')) == []
    assert list(objections("a.py", '"""Whichever."""')) == []
    assert list(objections("a.py", "x = 'What'")) == []


@pytest.mark.slow
def test_every_module_names_its_subject() -> None:
    """Of the package, its tests, and everything else that is written here."""
    files = [path for folder in FOLDERS for path in sorted((ROOT / folder).rglob("*.py"))]
    found = [
        objection
        for path in files
        for objection in objections(str(path.relative_to(ROOT)), path.read_text())
    ]

    assert len(files) > 1000
    assert found == []


def missing(modules: dict[str, str]) -> Iterator[str]:
    """Yield references to modules and names that do not exist.

    Args:
        modules: the sources by the names of their modules; packages end with ``.__init__``.
    """
    code = {name.removesuffix(".__init__"): text for name, text in modules.items()}
    for name, source in modules.items():
        home = name.removesuffix(".__init__")
        references = REFERENCE.findall(source)
        if home != name:  # a package's docstring introduces its modules
            docstring = docstring_of(source)
            references += [f"{home}.{listed}" for listed in LISTED.findall(docstring)]
        for reference in references:
            place, rest = reference, ""
            while place not in code:
                place, _, rest = place.rpartition(".")
            defined = code[place].split('"""', 2)[-1]
            if rest and not re.search(rf"\b{rest}\b", defined):
                yield f"{name}: `{reference}` does not exist"


def test_what_does_not_exist_is_objected_to() -> None:
    """References with the package's name, and names that a package's docstring introduces."""
    package = '"""`one` and `two`."""\nfrom kactors.a.one import Three'
    sources = {
        "kactors.a.__init__": package,
        "kactors.a.one": "class Three: ...",
        "kactors.a.five": "#: See `kactors.a.Three` and `kactors.a.one.four`.",
    }
    assert list(missing({"kactors.__init__": "", **sources})) == [
        "kactors.a.__init__: `kactors.a.two` does not exist",
        "kactors.a.five: `kactors.a.one.four` does not exist",
    ]


@pytest.mark.slow
def test_docstrings_refer_to_what_exists() -> None:
    """Modules move and are renamed; the texts that lead to them follow."""
    paths = sorted((ROOT / "kactors").rglob("*.py"))
    sources = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts): path.read_text() for path in paths
    }
    assert list(missing(sources)) == []


RUN_EXAMPLES = """
import doctest, importlib, sys
results = [doctest.testmod(importlib.import_module(name)) for name in sys.argv[1:]]
sys.exit(any(result.failed for result in results))
"""


@pytest.mark.slow
def test_the_examples_are_true() -> None:
    """They run in a process of their own, because the messages that they declare stay declared."""
    modules = [
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        for path in sorted((ROOT / "kactors").rglob("*.py"))
        if ">>> " in path.read_text()
    ]
    command = [sys.executable, "-c", RUN_EXAMPLES, *modules]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    assert "kactors.actors.actor" in modules
    assert result.returncode == 0, result.stdout + result.stderr


def vague_names(name: str, source: str) -> list[str]:
    """Return the lines of a module in which a variable or a parameter is called ``each``."""
    nodes = ast.walk(ast.parse(source)) if EACH.search(source) else ()
    return [
        f"{name}:{node.lineno}: replace `each` with the noun, as in `for pod in pods`"
        for node in nodes
        if (isinstance(node, ast.Name) and node.id == "each" and type(node.ctx) is ast.Store)
        or (isinstance(node, ast.arg) and node.arg == "each")
    ]


def test_a_variable_called_each_is_objected_to() -> None:
    assert len(vague_names("a.py", "for each in pods: ...\nkey = lambda each: each")) == 2
    assert vague_names("a.py", "for pod in pods: ...  # each of them") == []


@pytest.mark.slow
def test_no_variable_is_called_each() -> None:
    files = [path for folder in FOLDERS for path in sorted((ROOT / folder).rglob("*.py"))]
    assert [line for path in files for line in vague_names(str(path), path.read_text())] == []
