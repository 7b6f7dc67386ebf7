"""Each code of a notice or of evidence has a kind, a test of its exit status, and documentation.

`tests/codes.py` has the marker ``reports``, with which a test says so.
"""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from kactors.evidence.kinds import KINDS
from kactors.resilience.terms import Cause

pytest_plugins = ["pytester"]

ROOT = Path(__file__).parents[1]
#: The findings of charts take their codes from `Cause`. `test_each_cause_is_planted` demands a row
#: for each in the tables of tests/resilience, and these rows have the marker.
WITH_CAUSES = "resilience/diagnosis/findings.py"


def calls_in(folder, pattern):
    """Yield each call of a function whose name matches, with its file."""
    for file in sorted((ROOT / folder).rglob("*.py")):
        source = file.read_text(encoding="utf-8")
        if re.search(rf"(?:{pattern})\(", source):
            for node in ast.walk(ast.parse(source)):
                name = ast.unparse(node.func) if isinstance(node, ast.Call) else ""
                if re.fullmatch(rf"(\w+\.)*(?:{pattern})", name):
                    yield file.relative_to(ROOT / folder).as_posix(), node


@cache
def codes_of_the_source(name):
    codes = set()
    for file, call in calls_in("kactors", name):
        if len(call.args) < 2:  # the `Evidence` of hosted Rafts is another class
            continue
        match call.args:
            case [ast.Constant(code), *_]:
                codes.add(code)
            case [ast.Attribute(attr="code") | ast.Subscript(slice=ast.Constant("code")), *_]:
                pass  # a copy of another notice
            case _ if file != WITH_CAUSES:
                pytest.fail(f"{file}:{call.lineno}: write the code out as a literal")
    return codes


def test_the_table_gives_a_kind_to_every_code_and_to_no_other():
    codes = {row.partition("/")[0] for row in KINDS}

    assert codes == codes_of_the_source("Notice") | set(Cause)
    assert codes <= KINDS.keys()


def test_every_code_and_every_case_has_a_test_of_its_exit_status():
    arguments = (word for _, call in calls_in("tests", r"mark\.reports") for word in call.args)
    tested = {word.value for word in arguments if isinstance(word, ast.Constant)}

    assert sorted((KINDS.keys() | codes_of_the_source("Evidence")) - set(Cause) - tested) == []


def test_the_manual_lists_every_code_and_no_other():
    page = (ROOT / "docs/reference/codes.md").read_text(encoding="utf-8")
    codes = codes_of_the_source("Notice") | codes_of_the_source("Evidence")

    assert set(re.findall(r"^\| `([a-z-]+)` \|", page, re.MULTILINE)) == codes


def test_the_manual_gives_the_kind_of_every_code_and_case():
    page = (ROOT / "docs/reference/codes.md").read_text(encoding="utf-8")
    documented = {}
    for code, cell in re.findall(
        r"^\| `([a-z-]+)` \| ((?:finding|gap|warning)[^|]*) \|", page, re.MULTILINE
    ):
        documented[code], *exceptions = cell.split("; ")
        for exception in exceptions:
            cases = re.findall(r"`([a-z-]+)`", exception)
            documented |= {f"{code}/{case}": exception.split()[0] for case in cases}

    assert documented == {row: kind for row, kind in KINDS.items() if row not in set(Cause)}


@pytest.mark.slow
def test_a_marked_test_fails_unless_a_verdict_shows_the_status_of_its_code(pytester, monkeypatch):
    pytester.makepyfile("""
        import pytest
        from kactors.evidence.acceptance import Acceptance
        from kactors.evidence.notice import Notice
        from kactors.evidence.verdict import Coverage, judge

        GAP = Notice("goal-unmatched", "text")

        @pytest.mark.reports("goal-unmatched")
        @pytest.mark.parametrize("arguments", [
            {"warnings": [GAP]},
            {"warnings": [Notice("goal-not-judged", "text")]},
            {"warnings": [GAP], "acceptance": Acceptance.of(["goal-unmatched"])},
            {"warnings": [GAP], "findings": [Notice("goal-violated", "text")]},
        ])
        def test_it(arguments):
            judge(Coverage(), **arguments)
    """)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    pytester.runpytest_subprocess("-p", "tests.codes").assert_outcomes(passed=1, failed=3)
