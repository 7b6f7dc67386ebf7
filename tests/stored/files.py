"""Finds the stored files, and copies them into a project."""

import shutil
import tarfile
from pathlib import Path

import pytest

HERE = Path(__file__).parent
RELEASES = sorted(HERE.glob("0.*"))


def each_stored(*names):
    """Return a mark that runs a test for the files of these names in each release."""
    files = [release / name for name in names for release in RELEASES]
    files = [file for file in files if file.exists()]
    assert {file.name for file in files} == set(names)
    return pytest.mark.parametrize("file", files, ids=lambda file: str(file.relative_to(HERE)))


def in_project(file):
    """Copy a file into the working directory, which takes the place of ``/project``."""
    copy = Path.cwd() / f"saved-{file.name}"
    copy.write_text(file.read_text().replace("/project", str(Path.cwd())))
    return copy


def copy_project(folder):
    """Copy the inputs from which the files were written, as ``write.sh`` does."""
    shutil.copytree(HERE / "project", folder, dirs_exist_ok=True)
    guides = HERE.parents[1] / "docs" / "guides"
    for pattern in (
        "plain_raft.py",
        "stores/store.py",
        "maelstrom/ids.py",
        "maelstrom/node.py",
        "operators/controller/*.py",
        "operators/kopf/database.yaml",
    ):
        for file in guides.glob(pattern):
            shutil.copy(file, folder)


def unpacked(file, folder):
    """Unpack an archive, and return its data directory."""
    with tarfile.open(file) as archive:
        archive.extractall(folder)
    return folder / file.name.removesuffix(".tar.xz")
