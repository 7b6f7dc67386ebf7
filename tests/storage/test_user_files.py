"""A large file is replaced only by a complete one."""

import asyncio
import errno
import os
import runpy
from contextlib import closing
from pathlib import Path

import pytest

from kactors.console import safe_output
from kactors.storage.user_files import replacing


@pytest.fixture
def target(tmp_path):
    (tmp_path / "file").write_bytes(b"earlier")
    return tmp_path / "file"


def contents(folder):
    return [path.read_bytes() for path in folder.iterdir()]


def test_a_process_with_the_same_id_does_not_take_over_a_staged_file(target):
    containers = [runpy.run_path(safe_output.__file__)["StagedFile"] for _ in range(2)]
    first, second = (staged_file(target, None) for staged_file in containers)
    with closing(first), closing(second):
        first.open().write(b"complete")
        second.open().write(b"a part")
        first.finish()
        first.publish()
    assert contents(target.parent) == [b"complete"]


def test_a_large_file_that_cannot_be_renamed_over_is_kept(target, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EBUSY, "it is mounted by itself")

    async def write():
        async with replacing(target, is_simulated=True) as file:
            file.write(b"later")

    monkeypatch.setattr(Path, "replace", refuse)
    with pytest.raises(OSError, match="mounted by itself"):
        asyncio.run(write())
    assert contents(target.parent) == [b"earlier"]


def test_an_interrupt_as_the_new_file_is_opened_leaves_nothing(target, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(os, "fchown", interrupt)
    with pytest.raises(KeyboardInterrupt):
        safe_output.replace_file(target, "later")
    assert contents(target.parent) == [b"earlier"]
