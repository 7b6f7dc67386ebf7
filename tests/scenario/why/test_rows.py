"""Each cause that an explanation can name has a row in `test_causes` or `test_explanations`."""

import ast
import inspect
import re
from pathlib import Path

import pytest

from kactors.scenario import why
from kactors.scenario.report.answer import FindingGroup
from tests.scenario.why.test_causes import CAUSES
from tests.scenario.why.test_explanations import FAILURES

pytestmark = pytest.mark.slow

#: Texts of the source that name no cause: parts of others' messages, and the sources of causes.
_NO_CAUSES = {
    "no new claims to deallocate",
    "preemption:",
    ", preemption:",
    "Back-off restarting failed container",
    "condition Ready",
    "more, which --json has",
}
#: Texts that only real programs, or nodes that join cordoned, bring about.
_RARE = {
    "let it spare the object",
    "let it allow for more failures",
    "is cordoned",
    "no answer came",
}
#: The names of authors, and the tables that assign fields to the messages of components.
_VOCABULARIES = {"_CONTROLLERS", "_USERS", "_FILTERS", "_KUBELET_ENDS", "_MISSING"}
#: The methods with which the source recognizes the messages of others.
_MATCHING = {
    "startswith",
    "endswith",
    "removeprefix",
    "partition",
    "sub",
    "findall",
    "search",
    "compile",
}


def _phrases(node):
    """Yield the texts with a space that code can show."""
    match node:
        case ast.Expr(ast.Constant()) | ast.Compare() | ast.Assert() | ast.Call(ast.Name("named")):
            return
        case ast.FunctionDef(body=body):  # without its annotations
            yield from (phrase for statement in body for phrase in _phrases(statement))
            return
        case ast.AnnAssign(value=ast.Constant(None)):
            return
        case ast.AnnAssign(ast.Name(name)) if name in _VOCABULARIES:
            return
        case ast.Call(ast.Attribute(receiver, method)) if method in _MATCHING:
            yield from _phrases(receiver)
            return
        case ast.Call(ast.Name("Cause"), [_, text, _, *_]):
            yield from _phrases(text)
            return
        case ast.Constant(str(text)) if " " in text and re.search("[a-z]", text):
            yield from (part.strip() for part in re.split(r"\{\w+\}", text))
    for child in ast.iter_child_nodes(node):
        yield from _phrases(child)


def _without_row(source):
    expected = "\n".join(
        line for _, *lines in (*CAUSES.values(), *FAILURES.values()) for line in lines
    )
    return {phrase for phrase in _phrases(ast.parse(source)) if phrase not in expected}


def test_every_cause_in_the_source_has_a_row():
    sources = [path.read_text() for path in Path(why.__file__).parent.glob("*.py")]
    sources.append(inspect.getsource(FindingGroup))  # it names the cause in a report's answer
    assert set().union(*map(_without_row, sources)) == _NO_CAUSES | _RARE


def test_a_new_cause_without_a_row_is_noticed():
    assert _without_row('text = f"pod {name} was struck by lightning"') == {
        "was struck by lightning"
    }
