"""The mocks of tests and the patches of kactors do not meet."""

import asyncio
import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

import kactors
from kactors.actors import World
from tests.programs import mocking
from tests.programs.running import run
from tests.seeds import usually

GROUPS = usually(1, nightly=20)


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the working directory, with the files that the program needs."""
    mocking.prepare(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    return tmp_path


def in_new_process(code: str, *arguments: Any) -> Any:
    """Return the value that code leaves in ``result``, before anything has been simulated."""
    code = f"import json, sys\narguments = json.load(sys.stdin)\n{code}\nprint(json.dumps(result))"
    variables = {**os.environ, "PYTHONPATH": str(Path(kactors.__file__).parents[1])}
    command, given = [sys.executable, "-c", code], json.dumps(arguments)
    return json.loads(subprocess.check_output(command, input=given, text=True, env=variables))


@pytest.mark.slow
def test_no_mock_is_called_by_the_simulation_or_changes_its_result(folder: Path) -> None:
    expected, targets, problems = mocking.simulate(), mocking.targets(), set()
    assert len(targets) > 500
    for target in targets:
        with mocking.mocked([target], "mock.patch") as calls:
            assert mocking.simulate() == expected, target
        problems |= calls
    assert not problems, "\n".join(sorted(problems))
    assert (folder / "real.txt").exists()


@pytest.mark.slow
@pytest.mark.parametrize("style", usually(mocking.STYLES[:2], nightly=mocking.STYLES))
@pytest.mark.parametrize("group", range(GROUPS))
def test_mocks_around_the_first_simulation_leave_every_patch_in_place(
    folder: Path, style: str, group: int
) -> None:
    chosen = mocking.targets()[group::GROUPS]
    code = "from tests.programs import mocking as m\n"
    expected, layers = in_new_process(
        f"{code}result = m.simulate(), [m.layers(*one) for one in arguments]", *chosen
    )
    code += "result = m.first_simulation_with_mocks(*arguments)"
    first, second, calls, found = in_new_process(code, chosen, style)
    assert not calls, "\n".join(calls)
    assert dict(zip(chosen, found, strict=True)) == dict(zip(chosen, layers, strict=True))
    assert first == second == expected
    assert (folder / "real.txt").exists()


MOCKED_EARLY = """
import ctypes, os, socket, types
from unittest import mock
import pytest

sys.modules["app"] = app = types.ModuleType("app")
app.gethostname = socket.gethostname
sys.modules["psycopg2"] = driver = types.ModuleType("psycopg2")
driver.connect = lambda: "real"
sys.modules["pyodbc"] = mock.MagicMock()

def simulate(function):
    from kactors.actors import World
    found = []
    with World(1) as world:
        world.add_host("a").run_program(lambda: found.append(function()))
        world.run_for(1)
    return found[0]

def later():
    os.remove("real.txt")
    with pytest.raises(NotImplementedError):
        driver.connect()
    return app.gethostname()

with (
    mock.patch("os.remove"), mock.patch("os.remove"), mock.patch("os.environ", {}),
    mock.patch("app.gethostname"), mock.patch("psycopg2.connect", return_value="mock"),
    mock.patch("ctypes.CDLL"), mock.patch("mmap.mmap"), pytest.MonkeyPatch.context() as monkeypatch,
):
    monkeypatch.delattr("os.fork")
    result = [simulate(lambda: driver.connect())]
result.append(simulate(later))
"""


@pytest.mark.slow
def test_mocks_may_be_older_than_kactors_and_lie_in_libraries_and_imported_names(
    folder: Path,
) -> None:
    assert in_new_process(MOCKED_EARLY) == ["mock", "a"]
    assert (folder / "real.txt").exists()


def test_a_mock_over_a_patch_answers_the_program(world: World) -> None:
    async def main() -> list[Any]:
        with (
            mock.patch("time.time", return_value=1),
            mock.patch("os.listdir", return_value=2),
            mock.patch("socket.getaddrinfo", return_value=3),
        ):
            found = await asyncio.get_running_loop().getaddrinfo("b", 80)
            return [time.time(), os.listdir(), found, socket.gethostname()]  # noqa: PTH208

    assert run(world, main) == [1, 2, 3, "a"]


def test_a_program_dates_what_it_changes_in_a_shared_folder(world: World, tmp_path: Path) -> None:
    written, touched, folder = tmp_path / "written", tmp_path / "touched", tmp_path / "folder"
    touched.write_text("")

    async def main() -> list[int]:
        with written.open("w") as file:
            await asyncio.sleep(10)
            file.write("x")
        await asyncio.sleep(10)
        touched.touch()
        await asyncio.sleep(10)
        folder.mkdir()
        await asyncio.sleep(10)
        paths = (written, touched, folder, tmp_path)
        return [round(time.time() - path.stat().st_mtime) for path in paths]

    assert run(world, main) == [30, 20, 10, 10]
