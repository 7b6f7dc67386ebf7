"""A cache on disk for compiled code of generated functions.

attrs generates the methods of each class as source code when the class is created, and
`kactors.wire` does the same for each message. Compiling the code for a whole cluster takes a third
of the time until a run begins. So `keep_compiled` stores the result in a file of the user's cache
directory. Its key is the source code itself, so it is never outdated. Without the file, or if it
cannot be written, everything is compiled.
"""

import atexit
import builtins
import marshal
import os
import sys
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from types import CodeType
from typing import Final
from zlib import crc32

import attr

_MAGIC: Final = f"kactors-1 {sys.version}".replace("\n", " ").encode()


class CompiledCode:
    """The compiled code in one cache file, with additions by this process."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._stored = self._load_cached_code()
        self._used: dict[bytes, bytes] = {}
        self._added = False

    def compile(self, text: str, filename: str, mode: str) -> CodeType:
        """Compile a text as the built-in `compile` does, using the cache."""
        key = blake2b(f"{mode}\0{filename}\0{text}".encode(), digest_size=16).digest()
        data = self._used.get(key) or self._stored.get(key)
        if data is None:
            code = builtins.compile(text, filename, mode)
            assert isinstance(code, CodeType), "flags that return a tree are not offered"
            self._used[key] = marshal.dumps(code)
            self._added = True
            return code
        self._used[key] = data
        loaded: CodeType = marshal.loads(data)  # noqa: S302 - as Python does with its own cache
        return loaded

    def save(self) -> None:
        """Save the cache if this process has added code."""
        if not self._added:
            return
        temporary = self.path.with_name(f"{self.path.name}.{os.getpid()}")
        with suppress(OSError):  # a cache that cannot be written is no cache
            self.path.parent.mkdir(parents=True, exist_ok=True)
            temporary.write_bytes(_MAGIC + b"\n" + marshal.dumps(self._used))
            temporary.replace(self.path)

    def _load_cached_code(self) -> dict[bytes, bytes]:
        with suppress(OSError, EOFError, ValueError, TypeError):
            magic, _, data = self.path.read_bytes().partition(b"\n")
            if magic == _MAGIC:
                stored = marshal.loads(data)  # noqa: S302 - as above
                if isinstance(stored, dict):
                    return stored
        return {}


#: The cache of this process, if it has one.
_loaded: Final[list[CompiledCode]] = []


def compile_source(text: str, filename: str) -> CodeType:
    """Compile the text of a module, using the cache."""
    for cache in _loaded:
        return cache.compile(text, filename, "exec")
    return compile(text, filename, "exec")


def _hash_of_name(name: str) -> int:
    return crc32(name.encode())


def keep_compiled(name: str) -> None:
    """Use the cache file ``name`` from now on, and save it when the process ends."""
    if _loaded:
        return
    cache = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    compiled = CompiledCode(Path(cache, "kactors", f"{name}.compiled"))
    _loaded.append(compiled)
    if hasattr(attr, "_make"):  # not promised by attrs: without it, attrs compiles as ever
        attr._make.compile = compiled.compile
        # The text contains this hash of the class's name, which must be the same at each start.
        attr._make.hash = _hash_of_name
    process = os.getpid()

    def save_at_exit() -> None:
        if os.getpid() == process:
            compiled.save()

    atexit.register(save_at_exit)
