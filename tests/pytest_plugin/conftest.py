"""Settings for the tests that run pytest in their own process."""

import sys

import pytest
from _pytest.pytester import SysModulesSnapshot

from kactors.interpreter.preloading import installed_modules
from kactors.programs import patches


class _Snapshot(SysModulesSnapshot):
    def __init__(self, preserve=None):
        super().__init__(preserve)
        self._before = tuple(sys.modules)

    def restore(self):
        installed = {name: sys.modules[name] for name in installed_modules(self._before)}
        super().restore()
        sys.modules.update(installed)


@pytest.fixture(autouse=True)
def _installed_modules_stay(monkeypatch):
    """Let pytester unload only the modules that a test has written.

    An unloaded module of kactors would remain an attribute of its package. A later test would get
    it with ``from package import module``, and a second copy with other classes by its full name.
    """
    monkeypatch.setattr("_pytest.pytester.SysModulesSnapshot", _Snapshot)
    patches.install()  # or else pytester would remove their finder of imports with its own
