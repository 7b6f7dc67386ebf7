"""Distinguishes the source files of Python, of kactors, of libraries and of users."""

import os
import traceback
from contextlib import suppress
from functools import cache, lru_cache
from pathlib import Path
from types import FrameType
from typing import Any, Final

_STANDARD_LIBRARY: Final = f"{Path(traceback.__file__).parent}/"
_KACTORS: Final = f"{Path(__file__).parents[1]}/"
#: Stored in a dict, where the patches for simulated programs do not find them.
_REAL: Final[dict[str, Any]] = {"open": open, "listdir": os.listdir}


def is_standard(file: str) -> bool:
    """Return whether a file of source code belongs to Python's standard library."""
    is_package = "site-packages" in Path(file).parts  # that may be within the standard library
    return file.startswith(("<frozen ", _STANDARD_LIBRARY)) and not is_package


def is_foreign(frame: FrameType) -> bool:
    """Return whether a frame runs code of the user or of a library, not of Python or kactors."""
    return is_foreign_file(frame.f_code.co_filename)


@lru_cache(maxsize=4096)
def is_foreign_file(file: str) -> bool:
    """Return the same as `is_foreign`, for a file."""
    return not (file.startswith((_KACTORS, "<")) or is_standard(file))


@cache
def is_installed(file: str) -> bool:
    """Return whether a file was installed into any folder, as by ``pip install --target``."""
    return any(Path(file) in _installed_in(folder) for folder in Path(file).parents)


@cache
def _installed_in(folder: Path) -> set[Path]:
    files: set[Path] = set()
    with suppress(OSError):
        for name in _REAL["listdir"](folder):
            if name.endswith(".dist-info"):
                with suppress(OSError), _REAL["open"](folder / name / "RECORD", "rb") as record:
                    files.update(folder / os.fsdecode(row.rsplit(b",", 2)[0]) for row in record)
    return files
