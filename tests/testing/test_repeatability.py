"""The check of repeatability names the line at which two runs differ, and accepts all others."""

import itertools
import os
import subprocess
import sys
import time  # noqa: TID251 - as users' code has it
import uuid  # noqa: TID251 - as users' code has it
from enum import Enum
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import Actor, World, serves
from kactors.testing import NotRepeatable, check_repeatable
from kactors.testing.line_trace import describe
from tests.actors.cast import Answer, Ask

NAMES = {f"name {number}" for number in range(30)}
_numbers = itertools.count()


class Sums(Actor):
    """Visits a set in any order, with the same result."""

    @serves
    def ask(self, _: Ask) -> Answer:
        total = uuid.uuid4().int % 100 + int(time.time())
        for name in NAMES:
            total += len(name)
        assert total > 0
        return Answer(total)


class Hashes(Actor):
    """Takes the same path in every run, to another value."""

    @serves
    def ask(self, _: Ask) -> Answer:
        return Answer(hash("key") % 10**9)


class Branches(Actor):
    """Has no variable that differs."""

    @serves
    def ask(self, _: Ask) -> Answer:
        if os.getenv("PYTHONHASHSEED") == os.getenv("FRESH_SEED", "none"):
            return Answer(1)
        return Answer(2)


class Counts(Actor):
    """Has state that outlives a run."""

    @serves
    def ask(self, _: Ask) -> Answer:
        self.number = next(_numbers)
        return Answer(self.number)


def simulate(actor: type[Actor]) -> None:
    with World(1) as world:
        world.add_host("a").deploy(actor, "it")
        world.call("a", lambda system: system.ref("a/it").request(Ask(1)))


def test_a_member_of_an_enum_is_compared_without_the_address_of_its_value() -> None:
    first, second = (Enum("State", {"UNSET": object()}).UNSET for _ in range(2))

    assert describe(first, 1) == describe(second, 1)


@pytest.mark.slow
def test_a_deterministic_program_passes_although_it_iterates_over_a_set() -> None:
    check_repeatable(simulate, Sums, processes=1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("actor", "line"),
    [(Hashes, "return Answer(hash("), (Branches, "if os.getenv("), (Counts, "self.number = next(")],
)
def test_the_first_line_that_differs_is_named(
    actor: type[Actor], line: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("PYTHONHASHSEED", raising=False)
    monkeypatch.setenv("FRESH_SEED", "1")

    with pytest.raises(NotRepeatable) as caught:
        check_repeatable(simulate, actor)

    first = str(caught.value).splitlines()[1]
    assert first.startswith(f"first at {__file__}:")
    assert f"in {actor.__name__}.ask: {line}" in first


def fails() -> None:
    raise KeyError("a bug")


def nothing() -> None:
    pass


@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        ((lambda: None,), ValueError, "top level of a file"),
        ((simulate, lambda: None), ValueError, "pass plain values"),
        ((nothing,), ValueError, "has created no World"),
        ((fails,), KeyError, "a bug"),
    ],
)
def test_other_mistakes_are_explained(arguments: Any, error: type[Exception], text: str) -> None:
    with pytest.raises(error, match=text):
        check_repeatable(*arguments, processes=0)


SCRIPT = """
import asyncio
from kactors.actors import World
from kactors.testing import check_repeatable

async def main(_):
    await asyncio.sleep(1)
    order = list(set("abcdefghijklmnop"))
    await asyncio.sleep(1)
    return order

def simulate(seed):
    with World(seed) as world:
        world.add_host("a")
        world.call("a", main)

check_repeatable(simulate, 1)
"""


@pytest.mark.slow
def test_a_script_with_asyncio_can_be_checked_from_any_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "script.py").write_text(SCRIPT)
    (tmp_path / "other").mkdir()
    (tmp_path / "other" / "struct.py").write_text("")
    monkeypatch.chdir(tmp_path / "other")

    done = subprocess.run(
        [sys.executable, tmp_path / "script.py"], capture_output=True, text=True, check=False
    )

    assert "script.py:8 in main: order = list(set(" in done.stderr.partition("first at")[2]


def _prints_bytes() -> None:
    World().close()
    os.write(1, b"\xff")


@pytest.mark.slow
def test_the_output_of_a_simulation_need_not_be_text() -> None:
    check_repeatable(_prints_bytes, processes=1)
