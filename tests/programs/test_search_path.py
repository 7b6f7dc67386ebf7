"""Commands import from the test's folders, but not from that of pytest's own script."""

import sys
import sysconfig

import pytest

from kactors.actors import World
from kactors.programs import command
from kactors.programs.imports import module_space
from tests.programs.running import needs_executables

SHOW = "import flagon, of_test\nprint(flagon.PLACE)\n"


def output_of(line):
    with World() as world:
        program = world.add_host("a").run_program(line)
        world.run_for(1)
        return program.output


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def scripts(tmp_path, monkeypatch):
    """Install a module that is a script, too, as Bottle is; return the folder of the script."""
    for folder, module in (("site-packages", "flagon"), ("tests", "of_test"), ("bin", "flagon")):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / f"{module}.py").write_text(f"PLACE = {folder!r}\n")
        monkeypatch.syspath_prepend(tmp_path / folder)
    (tmp_path / "app.py").write_text(SHOW)
    monkeypatch.setattr(command, "_COMMAND_FOLDERS", {str(tmp_path / "bin")})
    return tmp_path / "bin"


def test_the_commands_of_the_environment_are_not_in_the_path(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(folder := sysconfig.get_path("scripts"))
    (tmp_path / "app.py").write_text(f"import sys\nprint({folder!r} in sys.path)\n")

    assert output_of("python app.py") == "False\n"
    assert sys.path[0] == folder


def test_a_script_does_not_hide_its_library(scripts):
    assert output_of("python app.py") == "site-packages\n"


@needs_executables
def test_a_script_does_not_hide_its_library_in_a_real_process(scripts):
    assert output_of("python -S app.py") == "site-packages\n"


def test_modules_that_are_imported_in_advance_come_from_the_same_path(scripts, monkeypatch):
    monkeypatch.setattr(module_space._TABLE, "stocked", stocked := [])
    before = list(sys.path)

    module_space.stock(["flagon"], 1)

    assert [modules["flagon"].PLACE for modules in stocked] == ["site-packages"]
    assert sys.path == before


def test_a_users_script_among_the_commands_keeps_its_folder(monkeypatch):
    folder = sysconfig.get_path("scripts")

    assert folder in command._command_folders(f"{folder}/pytest")
    assert folder not in command._command_folders(f"{folder}/start_world.py")
