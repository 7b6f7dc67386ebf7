"""The compiler of the tracer, and messages on machines without it."""

import os
import platform
import shutil
import tempfile
from pathlib import Path

import pytest

from kactors.programs.native import NativeUnavailable
from kactors.programs.native.compiler import _cache_directory, tracer


def test_a_missing_compiler_is_named(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(shutil, "which", lambda _: None)

    with pytest.raises(NativeUnavailable, match="install gcc"):
        tracer.__wrapped__()


def test_a_user_without_a_cache_gets_one_among_temporary_files(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", os.devnull)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    assert _cache_directory() == tmp_path / f"kactors-{os.getuid()}"


def test_other_processors_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "machine", lambda: "riscv64")

    with pytest.raises(NativeUnavailable, match="x86-64"):
        tracer.__wrapped__()
