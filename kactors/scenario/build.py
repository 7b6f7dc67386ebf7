"""The identity of this build of kactors: its version, and a hash of its sources."""

import hashlib
import os
from functools import lru_cache
from pathlib import Path

from crc32c import crc32c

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
            whole.update(f"{prefix}/{name} {_checksum(f'{folder}/{name}')}\0".encode())
    return f"{kactors.__version__}+{whole.hexdigest()}"


def _checksum(path: str) -> int:
    """Return a file's CRC; with `open` and a hash, all files take a twentieth of a short run."""
    file, checksum = os.open(path, os.O_RDONLY), 0
    try:
        while data := os.read(file, 1 << 16):
            checksum = crc32c(data, checksum)
    finally:
        os.close(file)
    return checksum
