"""The loader of users' code, and the locations of its errors."""

import asyncio
import dataclasses
import queue
import sys
from pathlib import Path

import pytest

from kactors.forks.forked_process import Copy
from kactors.search.error_locations import located, users_line
from kactors.search.user_code import CannotLoad, Reference, importable_name, load, subclass_of

SOURCE = "from collections import OrderedDict\nclass Mine(OrderedDict): ...\nAlias = Mine\n"


@pytest.fixture(autouse=True)
def _in_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [str(tmp_path), *sys.path])
    Path("own_folder").mkdir()
    for name in ("own_code.py", "own_folder/own_code.py", "queue.py", "click.py", "a-b:c.py"):
        Path(name).write_text(SOURCE)
    yield
    for name in ("own_code", "own_folder", "own_folder.own_code"):
        sys.modules.pop(name, None)


def table(text: str) -> type:
    return load(text, "table", subclass_of(dict))


@pytest.mark.parametrize(
    "text",
    [
        "own_code.py",
        "own_code.py:Mine",
        "own_code:Mine",
        "own_folder/own_code.py",
        "own_folder.own_code:Alias",
        "a-b:c.py",
    ],
)
def test_each_spelling_leads_to_the_class_and_its_file(text):
    file = Reference.parse(text).file

    assert table(text).__name__ == "Mine"
    assert table(text) is table(text)
    assert file.samefile(sys.modules[table(text).__module__].__file__)


def test_a_file_does_not_replace_the_library_of_its_name():
    assert table("queue.py").__module__ != queue.__name__
    assert table("click.py").__module__ != "click"


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("", "own_code.py has no table"),
        (SOURCE + "class Other(dict): ...", "Mine.* Other: choose one with own_code.py:NAME"),
        ("\nraise SystemExit", r"SystemExit: \(in own_code.py:2\); it exits"),
        ("\n(", r"never closed \(in own_code.py:2\)"),
        ("def f():\n    1 / 0\nf()", r"\(in own_code.py:2\)\n  called from own_code.py:3$"),
        ("import not_installed", r"'not_installed' \(in own_code.py:1\)"),
    ],
)
def test_a_file_that_cannot_be_used_is_explained(source, message):
    Path("own_code.py").write_text(source)

    with pytest.raises(CannotLoad, match=message):
        table("own_code.py")


def test_programs_never_import_another_module_of_the_same_name():
    with pytest.raises(CannotLoad, match="rename the file"):
        importable_name(Reference("own_folder/own_code.py"))
    assert importable_name(Reference("own_code.py")) == "own_code"


def test_an_error_in_generated_code_is_located_at_its_caller():
    @dataclasses.dataclass(frozen=True)
    class Entry:
        term: int = 1

    with pytest.raises(dataclasses.FrozenInstanceError) as caught:
        Entry().term = 2

    assert "(in test_user_code.py:" in located(caught.value)


def test_only_the_addresses_of_objects_are_left_out():
    assert "0x" not in located(KeyError(asyncio.Event(), object()))
    assert "0x10" in located(ValueError("a bad byte at 0x10 of the log"))


def test_errors_and_exits_in_another_process_keep_their_lines():
    Path("own_code.py").write_text("def fail(error):\n    raise error\n")
    fail = table("own_code.py:fail")

    with pytest.raises(KeyError) as caught:
        Copy(lambda: fail(KeyError())).result()

    assert users_line(caught.value) == "own_code.py:2"
    assert Copy(lambda: fail(SystemExit(0))).result().why == "called sys.exit(0) in own_code.py:2"
