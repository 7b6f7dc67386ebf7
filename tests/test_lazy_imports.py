"""Lazy imports lead somewhere, and do not outlast `preload`."""

import ast
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

import kactors
from kactors import PUBLIC_MODULES

PACKAGE = Path(kactors.__file__).parent


def printed_by(program):
    return subprocess.check_output([sys.executable, "-c", program], text=True)


def lazy_names(file):
    """Return the variables that the lazy imports of a file define."""
    source = file.read_bytes()
    statements = ast.parse(source).body if b"\nlazy " in source else ()
    return {
        alias.asname or alias.name.partition(".")[0]
        for statement in statements
        if getattr(statement, "is_lazy", False)
        for alias in statement.names
    }


@pytest.mark.slow
def test_every_lazy_import_resolves():
    for file in PACKAGE.rglob("*.py"):
        module_name = ".".join(file.relative_to(PACKAGE.parent).with_suffix("").parts)
        for name in lazy_names(file):
            assert hasattr(import_module(module_name.removesuffix(".__init__")), name)


def test_no_lazy_name_of_a_package_is_that_of_one_of_its_modules():
    """The import of the module would replace the name."""
    for file in PACKAGE.rglob("__init__.py"):
        assert lazy_names(file) & {part.stem for part in file.parent.iterdir()} == set(), file


@pytest.mark.parametrize("module_name", PUBLIC_MODULES)
def test_a_star_import_brings_no_module_and_no_helper(module_name):
    module = import_module(module_name)
    own_modules = {part.stem for part in Path(module.__file__).parent.iterdir()}

    assert {"declare_exports", "TYPE_CHECKING"}.isdisjoint(module.__all__)
    assert all(callable(getattr(module, name)) for name in own_modules & set(module.__all__))


@pytest.mark.slow
def test_preload_follows_lazy_imports_to_their_end_but_not_into_the_live_world():
    loaded = printed_by("""if True:
        import sys
        import kactors.scenario.runner.run
        from kactors.interpreter.preloading import preload
        assert "numpy" not in sys.modules
        preload()
        print(*sys.modules)
    """).split()

    assert {"numpy", "jwt", "kactors.api.kinds.batch", "kactors.api.cron_schedule"} <= set(loaded)
    assert {"asyncio", "trio", "greenlet", "kactors.runtime.live"}.isdisjoint(loaded)


@pytest.mark.slow
def test_a_module_in_the_working_directory_does_not_replace_a_library_of_kactors(tmp_path):
    (tmp_path / "statistics.py").touch()
    command = [sys.executable, "-P", "-m", "kactors", "raft", "replay", "1"]

    assert subprocess.check_output(command, cwd=tmp_path, text=True).startswith("No violation")


@pytest.mark.slow
def test_typed_faults_include_those_that_have_not_been_loaded():
    program = """if True:
        from kactors.play.fault_text import parse_fault
        print(parse_fault("Isolate('a')"))
    """

    assert printed_by(program).startswith("Isolate(")
