"""Each life of a command begins with fresh state, also in packages with extensions in C."""

import importlib
import os
import shutil
import sys
import tempfile
import time
import warnings
from collections.abc import Iterator
from importlib.machinery import EXTENSION_SUFFIXES
from itertools import count
from pathlib import Path
from unittest import mock

import pytest
from markupsafe import _speedups

from kactors.actors import World
from kactors.errors import UntestedWarning
from kactors.faults import At, Cut, FaultPlan, For

pytestmark = pytest.mark.slow

LIBRARY = """
import itertools, random
listeners, names, routes, level, ids, cache = [], [], {}, 1, itertools.count(), {}
chance = random.Random(0)
class Handler:
    def __init__(self, call): self.call = call
class Session:
    retries = 3
    def commit(self): return "committed"
"""
_numbers = count()


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Return the folder of an installed package, whose name no other test has used."""
    folder = tmp_path / "site-packages" / f"planted{next(_numbers)}"
    folder.mkdir(parents=True)
    (folder / "__init__.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(folder.parent)
    yield folder
    for name in [name for name in sys.modules if name.partition(".")[0] == folder.name]:
        del sys.modules[name]


def tie_to_c(package: Path) -> None:
    """Give a package a file that looks like an extension which imports its modules."""
    (package / f"_core{EXTENSION_SUFFIXES[0]}").write_bytes(b"PyImport_ImportModuleLevelObject")


def lives(script: Path, source: str, hosts: str = "a") -> tuple[list[str], list[str]]:
    """Return what two lives on each host of two worlds print, and the warnings."""
    script.write_text(f"{source}\nimport time\ntime.sleep(100)\n")
    lines = []
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always", UntestedWarning)
        for _ in range(2):
            with World(1) as world:
                programs = [world.add_host(name).run_program(f"python {script}") for name in hosts]
                world.run_for(1.0)
                world.crash("a")
                world.hosts["a"].machine.restart()
                world.run_for(1.0)
            lines += [line for program in programs for line in program.output.splitlines()]
    return lines, [str(warning.message) for warning in warned]


def lives_with(package: Path, source: str, hosts: str = "a") -> tuple[list[str], list[str]]:
    """Return the same as `lives`, for a script that knows a package as ``lib``."""
    return lives(package.parent.parent / "run.py", f"import {package.name} as lib\n{source}", hosts)


def test_listeners_of_sqlalchemy_do_not_pile_up(tmp_path: Path) -> None:
    source = """
from sqlalchemy import event, orm
published = []
event.listen(orm.Session, "after_commit", lambda session: published.append(1) or print(published))
orm.Session().commit()
"""
    assert lives(tmp_path / "service.py", source) == (["[1]"] * 4, [])


def test_copies_of_a_package_share_an_extension_that_imports_nothing(package: Path) -> None:
    shutil.copy(str(_speedups.__file__), package)
    name = package.name
    source = f"import {name}._speedups\nlib.names.append(lib._speedups._escape_inner('<'))\n"

    assert lives_with(package, f"{source}print(lib.names)", "ab") == (["['&lt;']"] * 6, [])
    assert importlib.import_module(f"{name}._speedups")._escape_inner("<") == "&lt;"
    assert sys.modules[name].names == []


@pytest.mark.parametrize(("first_line", "is_fresh"), [("", True), ("import cython", False)])
def test_a_compiled_module_is_replaced_by_its_source_if_python_can_run_that(
    package: Path, first_line: str, is_fresh: bool
) -> None:
    tie_to_c(package)
    (package / "_core.py").write_text(f"{first_line}\nfrom . import names\nnames.append(1)")
    use = f"import {package.name}._core" if is_fresh else "lib.names.append(1)"

    lines, warned = lives_with(package, f"{use}\nprint(lib.names)")

    assert (lines == ["[1]"] * 4, not warned) == (is_fresh, is_fresh)


def test_a_changed_file_of_a_package_is_read_again(package: Path) -> None:
    for version in ("1", "22"):
        (package / "part.py").write_text(f"print({version})")
        assert lives_with(package, f"import {package.name}.part")[0] == [version] * 4


CHANGES = """
print(lib.listeners, lib.routes, lib.level, lib.Session.retries, lib.Session().commit())
lib.listeners.append(lambda: None)
lib.routes["/"] = [lambda: None]
lib.routes["/other"] = lib.Handler(lambda: None)
lib.level += 1
lib.Session.retries = 0
lib.Session.commit = lambda self: "patched"
"""


def test_code_and_settings_in_a_shared_package_end_with_the_program(package: Path) -> None:
    tie_to_c(package)
    assert lives_with(package, CHANGES) == (["[] {} 1 3 committed"] * 4, [])


@pytest.mark.parametrize(
    ("name", "patch", "worlds_before"),
    [("Handler", mock.Mock(), 0), ("Handler", lambda: None, 0), ("level", 5, 1)],
)
def test_a_patch_that_the_test_ends_before_its_world_does_not_come_back(
    package: Path, name: str, patch: object, worlds_before: int
) -> None:
    tie_to_c(package)
    library = importlib.import_module(package.name)
    original = getattr(library, name)
    (script := package.parent.parent / "run.py").write_text("import time\ntime.sleep(100)")

    for value in [original] * worlds_before + [patch]:
        with World(1) as world, mock.patch.object(library, name, value):
            world.add_host("a").run_program(f"python {script}")
            world.run_for(1.0)

    assert getattr(library, name) is original


def test_what_a_shared_module_registers_at_its_import_stays(package: Path) -> None:
    tie_to_c(package)
    (package / "plugin.py").write_text("from . import listeners\nlisteners.append(len)")
    source = f"lib.listeners.append(lambda: 0)\nimport {package.name}.plugin\n"

    assert lives_with(package, f"{source}print(len(lib.listeners))") == (["2"] * 4, [])


def test_a_cache_in_a_shared_package_gives_no_warning(package: Path) -> None:
    tie_to_c(package)
    source = "class Own: ...\nlib.cache[Own] = [Own]\nlib.cache['text'] = 1"

    assert lives_with(package, source, "ab") == ([], [])


@pytest.mark.parametrize(
    ("change", "hosts", "place"),
    [
        ("lib.names.append('x')", "a", "names"),
        ("next(lib.ids)", "a", "ids"),
        ("lib.chance.random()", "a", "chance"),
        ("lib.listeners.append(lambda: None)", "ab", "listeners"),
        ("lib.level += 1", "ab", "level"),
    ],
)
def test_state_that_cannot_be_reset_gives_a_warning_with_its_package(
    package: Path, change: str, hosts: str, place: str
) -> None:
    tie_to_c(package)
    first, second = lives_with(package, change, hosts)[1]

    assert first == second
    assert first.startswith(f"{package.name} cannot be imported afresh")
    assert f"change of {package.name}.{place}," in first


def test_a_draw_of_the_test_from_a_shared_generator_gives_no_warning(package: Path) -> None:
    tie_to_c(package)
    library = importlib.import_module(package.name)
    (script := package.parent.parent / "run.py").write_text("import time\nwhile 1: time.sleep(1)")

    with warnings.catch_warnings(action="error", category=UntestedWarning), World(1) as world:
        program = world.add_host("a").run_program(f"python {script}")
        for _ in range(2):
            world.run_for(2.0)
            library.chance.random()
        assert program.limits() == []


def test_the_global_generator_of_numpy_gives_a_warning(tmp_path: Path) -> None:
    _, warned = lives(tmp_path / "service.py", "import numpy\nnumpy.random.rand()")
    assert ["change of numpy.random." in text for text in warned] == [True, True]


def test_a_module_draws_from_its_program_while_it_is_imported(tmp_path: Path) -> None:
    (tmp_path / "settings.py").write_text("import uuid\nprint(uuid.uuid4())")
    lines, _ = lives(tmp_path / "service.py", "import settings", "ab")

    assert lines[:3] == lines[3:]
    assert len(set(lines)) == 3


def test_a_umask_and_a_folder_for_temporary_files_belong_to_one_life() -> None:
    def settings() -> tuple[int, str]:
        os.umask(mask := os.umask(0))
        return mask, tempfile.gettempdir()

    def main() -> None:
        seen.append(settings())
        os.umask(0o123)
        tempfile.tempdir = "/var/log"
        time.sleep(1)
        with tempfile.NamedTemporaryFile() as file:
            seen.append((0o666 & ~settings()[0], str(Path(file.name).parent)))

    seen, before = [], settings()
    with World() as world:
        world.add_host("a").run_program(main, environment={"TMPDIR": "/run"}, restart_after=1)
        world.run_for(2.5)

        assert seen == [(before[0], "/run"), (0o644, "/var/log"), (before[0], "/run")]
        assert settings() == before


@pytest.mark.parametrize(("named", "used"), [("/var/new/", "/var/new"), ("/missing", "/tmp")])
def test_the_folder_for_temporary_files_has_to_exist_at_its_first_use(named, used):
    def main():
        Path("/var/new").mkdir()
        with tempfile.TemporaryFile():
            seen.append(tempfile.gettempdir())

    seen = []
    with World() as world:
        world.add_host("a").run_program(main, environment={"TMPDIR": named})
        world.run_for(1)

    assert seen == [used]


def test_a_module_that_patches_a_shared_package_stays_fresh(package: Path, tmp_path: Path) -> None:
    tie_to_c(package)
    source = f"import {package.name} as lib\nlib.Handler = lambda: 0\nlives = []"
    (tmp_path / "patching.py").write_text(source)
    script = "from patching import lives\nlives.append(1)\nprint(lives)"

    assert lives(tmp_path / "run.py", script) == (["[1]"] * 4, [])


def test_each_life_configures_logging_afresh(tmp_path: Path) -> None:
    source = """
import logging.config
print(logging.getLogRecordFactory().__name__)
logging.setLogRecordFactory(lambda *arguments: logging.LogRecord(*arguments))
logging.getLogger("early")
logging.config.dictConfig({"version": 1})
for name in ("early", "late"):
    logging.getLogger(name).error(name)
"""
    assert lives(tmp_path / "run.py", source) == (["LogRecord", "late"] * 4, [])


def test_each_life_may_set_the_start_method_of_multiprocessing(tmp_path: Path) -> None:
    source = "import multiprocessing\nprint(multiprocessing.set_start_method('spawn'))"
    assert lives(tmp_path / "run.py", source) == (["None"] * 4, [])


def test_the_bookkeeping_of_a_weak_dictionary_gives_no_warning(package: Path) -> None:
    tie_to_c(package)
    (package / "__init__.py").write_text("import weakref\ncache = weakref.WeakKeyDictionary()")

    assert lives_with(package, "lib.cache[int] = 1\ndel lib.cache[int]") == ([], [])


def test_the_simulator_logs_to_the_test_and_not_to_a_program(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (script := tmp_path / "run.py").write_text("""
import logging, socket, time
logging.basicConfig(level="INFO")
time.sleep(1)
socket.socket(type=socket.SOCK_DGRAM).sendto(b"x", ("b", 9))
logging.info("sent")
""")
    with caplog.at_level("INFO"), World() as world:
        world.add_host("b")
        program = world.add_host("a").run_program(f"python {script}")
        world.inject(FaultPlan((Cut("a", "b", start=At(0), end=For(3)),)))
        world.run_for(5)

    assert program.output == "INFO:root:sent\n"
    assert "a message from a to b was dropped (cut)" in caplog.messages
