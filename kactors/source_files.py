"""Tells the source files of Python and of kactors from those of users and libraries."""

import traceback
from functools import lru_cache
from pathlib import Path
from types import FrameType
from typing import Final

_STANDARD_LIBRARY: Final = f"{Path(traceback.__file__).parent}/"
_KACTORS: Final = f"{Path(__file__).parent}/"


def is_standard(file: str) -> bool:
    """Return whether a file of source code belongs to Python's standard library."""
    is_installed = "site-packages" in Path(file).parts  # that may be within the standard library
    return file.startswith(("<frozen ", _STANDARD_LIBRARY)) and not is_installed


def is_foreign(frame: FrameType) -> bool:
    """Return whether a frame runs code of the user or of a library, not of Python or kactors."""
    return is_foreign_file(frame.f_code.co_filename)


@lru_cache(maxsize=4096)
def is_foreign_file(file: str) -> bool:
    """Return the same as `is_foreign`, for a file."""
    return not (file.startswith((_KACTORS, "<")) or is_standard(file))
