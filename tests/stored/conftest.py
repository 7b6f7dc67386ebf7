"""The project in which the stored files were written."""

import sys

import pytest

from kactors.scenario.loader import modules_beside
from tests.stored.files import copy_project


@pytest.fixture
def project(tmp_path, monkeypatch):
    copy_project(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    yield tmp_path
    for name in list(modules_beside(tmp_path)):
        del sys.modules[name]
