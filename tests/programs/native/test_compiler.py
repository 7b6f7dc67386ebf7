"""The compiler of the tracer, and messages on machines without it."""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from kactors.programs.native import NativeUnavailable, build, compiler
from kactors.programs.native.compiler import _cache_directory, tracer


def test_a_missing_compiler_is_named(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.delenv("CC", raising=False)
    monkeypatch.setattr(shutil, "which", lambda _: None)

    with pytest.raises(NativeUnavailable, match="install gcc"):
        tracer.__wrapped__()


def test_a_user_without_a_cache_gets_one_among_temporary_files(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", os.devnull)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    assert _cache_directory() == tmp_path / f"kactors-{os.getuid()}"


def test_a_relative_cache_is_found_from_any_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", "cache")

    assert _cache_directory().parent == tmp_path / "cache"


def test_other_processors_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "machine", lambda: "riscv64")

    with pytest.raises(NativeUnavailable, match="x86-64 or arm64"):
        tracer.__wrapped__()


@pytest.fixture
def fake_compiler(monkeypatch, tmp_path):
    """Set CC to a script that writes its arguments into the output file."""
    script = tmp_path / "my cc"
    script.write_text('#!/bin/sh\nall="$*"; until [ "$1" = -o ]; do shift; done; echo $all >"$2"')
    script.chmod(0o755)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("CC", f"'{script}' -first")
    monkeypatch.delenv("KACTORS_TRACER_FLAGS", raising=False)
    return script


def test_another_compiler_or_option_gives_another_tracer(fake_compiler, monkeypatch):
    tracers = [tracer.__wrapped__(), tracer.__wrapped__()]
    fake_compiler.write_text(fake_compiler.read_text() + "\n# a newer version")
    tracers.append(tracer.__wrapped__())
    monkeypatch.setenv("KACTORS_TRACER_FLAGS", "-g")
    tracers.append(tracer.__wrapped__())
    monkeypatch.setattr(build, "_OPTIONS", ("-O0",))
    tracers.append(tracer.__wrapped__())

    assert tracers[0] == tracers[1]
    assert len(set(tracers)) == 4
    assert tracers[-1].read_text().startswith("-first -g -o ")


@pytest.mark.parametrize("value", ["no-such-compiler", "cc 'unclosed", "false", "true"])
def test_a_broken_cc_is_named(fake_compiler, monkeypatch, value):
    monkeypatch.setenv("CC", value)

    with pytest.raises(NativeUnavailable, match=r"CC|cannot compile"):
        tracer.__wrapped__()


def test_the_tracer_of_a_wheel_is_used_only_for_its_own_sources(fake_compiler, monkeypatch):
    packaged = fake_compiler.with_name(build.file_name(platform.machine()))
    packaged.touch(0o755)
    monkeypatch.setattr(compiler, "_PACKAGE", packaged.parent)
    assert tracer.__wrapped__() == packaged

    monkeypatch.setattr(build, "SOURCES", packaged.parent)
    assert tracer.__wrapped__() != packaged


ROOT = build.SOURCES.parents[3]
UNFORMATTED = (ROOT / ".clang-format-ignore").read_text().splitlines()
NEW_FILES = [
    path
    for path in sorted(build.SOURCES.iterdir())
    if str(path.relative_to(ROOT)) not in UNFORMATTED
]


@pytest.mark.slow
@pytest.mark.parametrize(
    "cc", ["cc", pytest.param("aarch64-linux-gnu-gcc", marks=pytest.mark.nightly)]
)
@pytest.mark.parametrize("source", NEW_FILES, ids=lambda path: path.name)
def test_new_c_files_have_no_warnings(source, cc):
    if not shutil.which(cc):
        pytest.skip(f"there is no {cc}")
    strict = ["-O2", "-Wall", "-Wextra", "-Werror", '-DSANITIZER_LOG="log"']
    subprocess.run([cc, *strict, "-S", "-x", "c", "-o", "-", source], check=True)


def test_new_c_files_are_formatted():
    formatter = shutil.which("clang-format", path=f"{Path(sys.executable).parent}:{os.defpath}")
    if formatter is None:
        pytest.skip("there is no formatter: pip install clang-format")
    subprocess.run([formatter, "--dry-run", "--Werror", *NEW_FILES], check=True)
