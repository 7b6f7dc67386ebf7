"""The tests of the guide to services find both bugs, and pass with the guide's fixes."""

import re
import runpy
import shutil
from pathlib import Path
from typing import Any

import pytest

from kactors import faults
from kactors.faults import UntestedWarning
from kactors.programs import ProgramError
from tests.guides.programs import GUIDES, REFERENCE, TUTORIAL, with_diffs
from tests.testing.sweeps.test_sweep import called_with

TEXT = (TUTORIAL / "services.md").read_text() + (REFERENCE / "testing.md").read_text()
EMPTYING_SEED = 3
"""A seed with which the rename survives the power failure, and the data does not."""


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", TEXT, re.DOTALL)


@pytest.fixture
def examples(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Any, Any]:
    """Return two functions that each run an example, in a copy of the guide's folder."""
    monkeypatch.chdir(shutil.copytree(GUIDES / "services", tmp_path / "services"))
    retries, crash = (
        test.hypothesis.inner_test
        for name, test in runpy.run_path("test_tickets.py").items()
        if name.startswith("test_")
    )
    plan = eval(re.findall(r"plan=(.*),\n", TEXT)[0], vars(faults).copy())
    return lambda: retries(0, plan), lambda: crash(EMPTYING_SEED)


def test_both_bugs_are_found(examples: tuple[Any, Any]) -> None:
    retries, crash = examples

    with pytest.raises(AssertionError):
        retries()
    with pytest.raises(ProgramError, match=r"(?s)status 1 at its start.*JSONDecodeError"):
        crash()


@pytest.mark.slow
@pytest.mark.usefixtures("examples")
def test_the_sweep_fails_as_the_guide_shows() -> None:
    with pytest.raises(AssertionError) as raised:
        runpy.run_path("test_sweep.py")["test_each_ticket_is_charged_once"]()

    sentence = blocks("text")[0].removeprefix("AssertionError: ").partition(":\n")[0]
    assert str(raised.value).startswith(sentence.replace("\n", " "))
    assert re.findall(r"--kactors-replay=\S+\n", TEXT)[0] in str(raised.value)


@pytest.mark.slow
def test_the_fixes_work(examples: tuple[Any, Any]) -> None:
    Path("wallet.py").write_text(with_diffs(Path("wallet.py").read_text(), TEXT))

    for example in examples:
        example()


@pytest.mark.slow
@pytest.mark.nightly
@pytest.mark.usefixtures("examples")
def test_the_sweep_passes_with_the_fixes() -> None:
    Path("wallet.py").write_text(with_diffs(Path("wallet.py").read_text(), TEXT))

    with called_with(runs=200), pytest.warns(UntestedWarning, match="not tried"):
        runpy.run_path("test_sweep.py")["test_each_ticket_is_charged_once"]()


def test_the_example_of_files_runs() -> None:
    (block,) = blocks("python")
    exec(block, {})
