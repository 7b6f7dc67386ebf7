"""The id of an exception survives edits, and keeps different bugs apart."""

import runpy
from itertools import count
from textwrap import indent

import pytest

from kactors.runtime.sim.unhandled import Origin, UnhandledErrors
from kactors.runtime.statements import exception_fields

HELPERS = """
import pytest

def require(condition, message):
    if not condition:
        raise ValueError(message)

def same(left, right):
    assert left == right

def first(items):
    return items[0]

def caught(function, *arguments):
    try:
        function(*arguments)
    except Exception as error:
        return error

BUGS = [caught(same, 1, 2), caught(first, []), caught(require, False, "lost")]
"""


@pytest.fixture
def fields_of(tmp_path):
    numbers = count()

    def run(body, n=1):
        file = tmp_path / f"mine_{next(numbers)}.py"
        file.write_text(f"{HELPERS}\ndef check(n):\n{indent(body, '    ')}\n")
        with pytest.raises((Exception, pytest.fail.Exception)) as raised:
            runpy.run_path(str(file), run_name="mine")["check"](n)
        return exception_fields(raised.value.with_traceback(raised.tb.tb_next))

    return run


@pytest.mark.parametrize(("installed", "function"), [("library", "check"), ("other", "fail")])
def test_a_library_in_any_folder_is_not_the_users_code(fields_of, tmp_path, installed, function):
    (tmp_path / "one-1.dist-info").mkdir()
    (tmp_path / "one-1.dist-info/RECORD").write_text(f"{installed}.py,sha256=x,9\n")
    (tmp_path / "library.py").write_text("def fail(): raise OSError")
    library = runpy.run_path(str(tmp_path / "library.py"))

    assert fields_of("n()", library["fail"])["function"] == function


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("assert n < 0", "# why\nm = 3\nassert m\nassert (\n  n<0\n)"),
        ("assert n < 0", "assert n < 0, 'too many'"),
        ("assert n < 0, f'{n} orders'", "assert n < 0, f'we have lost {n} of them'"),
        ("if n:\n  raise KeyError('lost')", "pass\nif n:\n  raise KeyError(f'{n} are gone')"),
        ("pytest.fail('it is lost')", "pytest.fail(reason=f'{n} are gone')"),
        ("require(n < 0, 'it is lost')", "pass\nrequire(n < 0, 'it has gone')"),
        ("raise ExceptionGroup('', BUGS)", "raise ExceptionGroup('', BUGS[::-1] * n)"),
        ("first([])", "raise ExceptionGroup('', [ExceptionGroup('', [BUGS[1]] * n)])"),
        ("raise OSError from TimeoutError()", "raise OSError from ConnectionError()"),
        ("first([])", "first([][:n])"),
        ("int(f'x{n}')", "n += 1\nint(f'x{n}')"),
        ("for _ in range(n // 0):\n  pass", "for _ in range(n // 0):\n  print(n)"),
    ],
)
def test_an_edit_or_another_value_keeps_the_id(fields_of, before, after):
    assert fields_of(before, 1) == fields_of(after, 2)


@pytest.mark.parametrize(
    "body",
    [
        "assert n != 1, 'wrong'\nassert n != 2, 'wrong'",
        "assert n != 1\nn -= 1\nassert n != 1",
        "if n == 1:\n  raise ValueError('wrong')\nraise ValueError('wrong')",
        "if n == 1:\n  raise ValueError('wrong')\nelse:\n  raise ValueError('wrong')",
        "require(n != 1, 'it is lost')\nrequire(n != 2, 'it is twice')",
        "same(n, 2)\nsame(n, 1)",
        "problem = ['', 'lost', 'twice'][n]\nassert not problem, problem",
        "[None, {}, []][n][0]",
        "raise ExceptionGroup('tasks have failed', [BUGS[n]])",
        "raise ExceptionGroup('tasks have failed', BUGS[:n])",
        "raise RuntimeError('the handler has failed') from BUGS[n]",
    ],
)
def test_two_bugs_in_one_function_have_two_ids(fields_of, body):
    assert fields_of(body, 1) != fields_of(body, 2)


def test_the_fields_name_the_class_and_the_function_of_the_user(fields_of):
    fields = fields_of("import json\njson.loads('')")

    assert (fields["exception"], fields["function"]) == ("JSONDecodeError", "check")


def test_an_exception_that_was_never_raised_is_known_by_its_words():
    fields = exception_fields(ValueError("key 17 was lost"))

    assert fields == {"exception": "ValueError", "message": "key was lost"}


def test_an_exception_that_cannot_be_printed_has_an_id(fields_of):
    assert fields_of("class Odd(Exception):\n  __str__ = None\nraise Odd")["exception"] == "Odd"


def test_failed_assertions_in_the_background_do_not_hide_each_other():
    def require(condition):
        assert condition

    def paid():
        require(0)

    def shipped():
        require(0)

    def id_after(*checks):
        errors = UnhandledErrors()
        for check in checks:
            with pytest.raises(AssertionError) as failed:
                check()
            errors.add(Origin("shop", "n1", 0, 0), failed.value)
        with pytest.raises(AssertionError) as reported:
            errors.report()
        return reported.value.args[0].id

    assert len({id_after(paid), id_after(shipped), id_after(paid, shipped)}) == 3
    assert id_after(paid, shipped) == id_after(shipped, paid, paid)
