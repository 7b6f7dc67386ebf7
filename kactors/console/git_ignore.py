"""Keeps the folders of results, data and keys out of Git, because they may contain Secrets."""

from contextlib import suppress
from pathlib import Path
from typing import Final

#: The file with which a folder ignores itself. Code that lists such a folder has to skip it.
IGNORE_FILE: Final = ".gitignore"
_IGNORE_ALL: Final = b"# Created by kactors: the files in this folder may contain Secrets.\n*\n"


def make_ignored_folder(folder: Path, mode: int = 0o777) -> None:
    """Create a folder that ignores itself in Git, as those of pytest and venv do.

    An existing folder is left as it is, whatever its name: the user may keep tests in it.

    Raises:
        OSError: the folder cannot be created.
    """
    try:
        folder.mkdir(mode, parents=True)
    except OSError:
        if folder.is_dir():
            return
        raise
    rules = folder / IGNORE_FILE
    try:
        rules.write_bytes(_IGNORE_ALL)
    except OSError:
        with suppress(OSError):  # or the next call would take it for the user's folder
            rules.unlink(missing_ok=True)
            folder.rmdir()
        raise
