"""Modules that Python executables have compiled in one world are not compiled in later ones."""

import shlex
import sys
from pathlib import Path

import pytest

from kactors.actors import World
from kactors.faults.points import Points
from kactors.programs.bytecode import Bytecode

pytestmark = pytest.mark.slow
_FOUND = "matches /home/program/package/module.py"


@pytest.fixture(autouse=True)
def module(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a module without bytecode below the working directory."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "package").mkdir(0o750)
    (tmp_path / "package/module.py").write_text("print('old')")
    return tmp_path / "package/module.py"


def _run(bytecode: Bytecode, script: str = "import package.module", *, crash: bool = False):
    with bytecode.offered(), World(seed=1) as world:
        program = world.add_host("a").run_program(
            f"env {sys.executable} -Svc {shlex.quote(script)}"
        )
        world.run_for(1.0)
        if crash:
            world.crash("a")
    return program


def _learned(script: str = "import package.module", *, crash: bool = False) -> Bytecode:
    bytecode = Bytecode()
    assert _FOUND not in _run(bytecode, script, crash=crash).output
    bytecode.known, bytecode.written = bytecode.written, {}
    return bytecode


def test_later_worlds_find_the_bytecode_and_repeat_while_the_machine_gets_none(module):
    bytecode = _learned()
    first, second = _run(bytecode), _run(bytecode)

    assert _FOUND in first.output
    assert first.process.calls == second.process.calls
    assert list(module.parent.iterdir()) == [module]


def test_it_replaces_outdated_bytecode_of_the_machine(module):
    (module.parent / "__pycache__").mkdir()
    (module.parent / f"__pycache__/module.{sys.implementation.cache_tag}.pyc").write_text("old")

    assert _FOUND in _run(_learned()).output


def test_folders_with_bytecode_keep_their_modes():
    script = "import os; print('mode', oct(os.stat('package').st_mode))"

    assert "mode 0o40750" in _run(_learned(), script).output


def test_bytecode_that_a_crash_may_have_damaged_is_not_kept(tmp_path):
    assert tmp_path not in _learned(crash=True).known


def test_the_bytecode_of_a_module_that_a_program_has_changed_is_not_kept(tmp_path):
    script = "open('package/module.py', 'w').write('print(1)'); import package.module"

    assert tmp_path not in _learned(script).known


def test_writes_of_bytecode_are_no_points():
    operations = []
    with World(seed=1) as world:
        Points.of(world).listeners.append(operations.append)
        script = 'import package.module; open("file", "w")'
        world.add_host("a").run_program(f"env {sys.executable} -Sc '{script}'")
        world.run_for(1.0)

    assert [operation.subject for operation in operations] == ["/home/program/file"]
