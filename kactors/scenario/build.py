"""The identity of this build of kactors: its version, and a hash of its sources."""

import hashlib
import os
from functools import lru_cache
from pathlib import Path

import kactors


@lru_cache(maxsize=1)
def build_id() -> str:
    """Return the version, with twelve digits of a hash of the source code."""
    root = Path(kactors.__file__).parent
    whole = hashlib.blake2b(digest_size=6)
    # Not `Path.rglob`, whose objects cost more than reading the files.
    for folder, folders, files in os.walk(root):
        folders[:] = sorted(name for name in folders if name != "__pycache__")
        prefix = Path(folder).relative_to(root).as_posix()
        for name in sorted(name for name in files if name.endswith(".py")):
            with open(f"{folder}/{name}", "rb", buffering=0) as file:  # noqa: PTH123 - as above
                whole.update(f"{prefix}/{name}\0".encode() + file.read() + b"\0")
    return f"{kactors.__version__}+{whole.hexdigest()}"
