"""Each code of a finding, a warning or evidence has a test in which it appears, and is documented.

`tests/codes.py` has the marker ``reports``, with which a test says so.
"""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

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
def codes_of_the_source():
    codes = set()
    for file, call in calls_in("kactors", "Notice|Evidence"):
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


def test_every_code_has_a_test_in_which_it_appears():
    arguments = (word for _, call in calls_in("tests", r"mark\.reports") for word in call.args)
    tested = {word.value for word in arguments if isinstance(word, ast.Constant)}

    assert sorted(codes_of_the_source() - tested) == []


def test_the_manual_lists_every_code_and_no_other():
    page = (ROOT / "docs/reference/codes.md").read_text(encoding="utf-8")

    assert set(re.findall(r"^\| `([a-z-]+)` \|", page, re.MULTILINE)) == codes_of_the_source()


@pytest.mark.slow
def test_a_marked_test_fails_unless_its_code_appears(pytester, monkeypatch):
    pytester.makepyfile("""
        import pytest
        from kactors.evidence.notice import Notice

        @pytest.mark.reports("promised")
        @pytest.mark.parametrize("code", ["promised", "another"])
        def test_it(code):
            Notice(code, "text")
    """)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    pytester.runpytest_subprocess("-p", "tests.codes").assert_outcomes(passed=1, failed=1)
