"""A keeper deletes the folders that killed keepers have left, and no others."""

import tempfile
from contextlib import closing

import pytest

from kactors.programs.native import keeper as keepers
from kactors.programs.native.keeper import Keeper, keeper

#: Linux has no process with such a high number.
PREFIX = "kactors-9999999-"


@pytest.fixture
def start_keeper(tmp_path, monkeypatch):
    """Return a function that starts a keeper in ``tmp_path``, as if in another PID namespace."""
    forbidden, mkdtemp = keeper().forbidden, tempfile.mkdtemp
    monkeypatch.setattr(keepers, "_MEMORY", tmp_path)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(tempfile, "mkdtemp", lambda **_: mkdtemp(prefix=PREFIX))
    return lambda: closing(Keeper(forbidden))


def test_the_folder_of_a_killed_keeper_is_deleted(start_keeper, tmp_path):
    (left := tmp_path / f"{PREFIX}left").mkdir()

    with start_keeper():
        assert not left.exists()


def test_the_folder_of_a_process_in_another_pid_namespace_stays(start_keeper):
    with start_keeper() as first, start_keeper():
        assert first.location.exists()
