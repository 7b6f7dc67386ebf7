"""The cache of unpacked images has a limit, repairs itself, and is named in its errors."""

import copy
import errno
import gzip
import os
import resource
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kactors.images import ImageError, load_images
from kactors.images.cache import SIZE_VARIABLE, cache_folder, size_limit
from tests.images.archives import FOLDER, member, packed, saved, tar
from tests.programs.native.accounts import ACCOUNTS, run_as

MEGABYTE = b"x" * 1_000_000


def archive(folder, name, build="", compress=bytes):
    layers = [tar(member("usr/base", MEGABYTE)), tar(member(f"{name}{build}"))]
    return packed(folder / f"{name}.tar", saved(layers), compress)


def cached():
    return sorted(file.name for file in cache_folder().glob("*/*") if file.is_file())


def test_a_new_build_in_the_same_file_replaces_the_earlier_one_once_that_is_unused(tmp_path):
    in_use = load_images(archive(tmp_path, "app", "0"))
    for build in "123":
        load_images(archive(tmp_path, "app", build))
    assert cached() == ["app0", "app3"]
    del in_use
    load_images(tmp_path / "app.tar")
    assert cached() == ["app3"]
    assert len(list(cache_folder().iterdir())) == 5


def test_the_least_recently_used_image_is_removed_first(tmp_path, monkeypatch):
    monkeypatch.setenv(SIZE_VARIABLE, "2.5M")
    for age, name in enumerate("ab", 1):
        root = Path(load_images(archive(tmp_path, name)).find("app:1").root)
        os.utime(root.with_suffix(".use"), (age, age))
    load_images(tmp_path / "a.tar")
    load_images(archive(tmp_path, "c"))
    assert cached() == ["a", "c"]
    assert Path(load_images(tmp_path / "b.tar").find("app:1").root, "b").exists()


@pytest.mark.slow
def test_images_in_use_stay_beyond_the_limit(tmp_path, monkeypatch):
    monkeypatch.setenv(SIZE_VARIABLE, "0")
    code = "import sys, kactors.images as i; kept = i.load_images(sys.argv[1]); print(); input()"
    command = [sys.executable, "-u", "-c", code, archive(tmp_path, "other")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        other.stdout.readline()
        copied = copy.deepcopy(load_images(archive(tmp_path, "copied")))
        load_images(archive(tmp_path, "own"))
        assert cached() == ["copied", "other", "own"]
        other.communicate(b"\n")
    del copied
    load_images(tmp_path / "own.tar")
    assert cached() == ["own"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "pattern", ["*/usr/base", "*/usr", "*/app", "*.contents", "*.json", "*.use", "*", ".."]
)
def test_an_image_is_complete_again_after_any_part_of_the_cache_was_deleted(tmp_path, pattern):
    load_images(archive(tmp_path, "app"))
    for path in list(cache_folder().glob(pattern)):
        shutil.rmtree(path.resolve()) if path.is_dir() else path.unlink()
    root = Path(load_images(tmp_path / "app.tar").find("app:1").root)
    assert (root / "usr/base").read_bytes() == MEGABYTE
    assert (root / "app").exists()


@pytest.mark.slow
@pytest.mark.parametrize("account", ["ordinary user", "ordinary user with subuid"])
def test_an_ordinary_user_recovers_from_a_deletion_that_modes_have_stopped(account, tmp_path):
    layer = tar(member("bin", kind=FOLDER, mode=0o555, uid=7), member("bin/sh"), member("app"))

    def run(folder):
        os.environ |= {"XDG_CACHE_HOME": str(folder), SIZE_VARIABLE: "0"}
        root = Path(load_images(folder / "a.tar").find("app:1").root)
        shutil.rmtree(root.parent, ignore_errors=True)
        left = sorted(path.name for path in root.iterdir())
        load_images(folder / "a.tar")
        repaired = sorted(path.name for path in root.iterdir())
        load_images(archive(folder, "b"))
        return left, repaired, root.exists()

    path = packed(tmp_path / "a.tar", saved([layer]))
    assert run_as(ACCOUNTS[account], run, path) == (["bin"], ["app", "bin"], False)


@pytest.mark.parametrize("compress", [bytes, gzip.compress])
def test_a_full_disk_is_reported_as_that_of_the_cache(tmp_path, compress):
    path, before = archive(tmp_path, "app", "", compress), resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (500_000, before[1]))
    try:
        with pytest.raises(ImageError, match=os.strerror(errno.EFBIG)) as caught:
            load_images(path)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
    assert f"image cache {cache_folder()}" in str(caught.value)
    assert load_images(path).find("app:1") is not None


def test_the_limit_is_a_size_with_a_unit(monkeypatch):
    for text, size in {"": 10 << 30, "500M": 500_000_000, "1.5GiB": 3 << 29, "7": 7}.items():
        monkeypatch.setenv(SIZE_VARIABLE, text)
        assert size_limit() == size
    monkeypatch.setenv(SIZE_VARIABLE, "-1")
    with pytest.raises(ImageError, match=f"{SIZE_VARIABLE} is '-1'.*such as 20Gi"):
        size_limit()
