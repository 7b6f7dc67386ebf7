"""The modules that Python executables have compiled in one world, for the use of later ones.

A host's changes end with its world, so without this each run of a sweep would compile all modules
again that have no valid bytecode on the machine, as in an environment made by uv.
"""

from __future__ import annotations

import fnmatch
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import ClassVar

Compiled = dict[Path, dict[Path, bytes]]
"""The contents of ``.pyc`` files, by a folder of the machine and by their paths within it."""


class Bytecode:
    """The bytecode of the runs of one test.

    A program that finds bytecode makes other system calls than one that compiles. So runs repeat
    only if all of them get the same `known`, from a run that had none.

    Attributes:
        known: what hosts have in addition to the machine's files.
        written: what their programs have compiled, once the worlds are closed.
    """

    current: ClassVar[Bytecode | None] = None

    def __init__(self) -> None:
        self.known: Compiled = {}
        self.written: Compiled = {}

    @contextmanager
    def offered(self) -> Iterator[None]:
        """Use this for the hosts whose first executable starts within the block."""
        before, Bytecode.current = Bytecode.current, self
        try:
            yield
        finally:
            Bytecode.current = before

    def collect(self, folder: Path, changes: Path) -> None:
        """Add the bytecode of unchanged modules from a host's changes of a machine's folder."""
        for parent, _, names in os.walk(changes):
            if not parent.endswith("/__pycache__"):
                continue
            for name in fnmatch.filter(names, "*.pyc"):
                path = Path(parent, name).relative_to(changes)
                source = path.parent.with_name(f"{name.partition('.')[0]}.py")
                with suppress(OSError):  # an ordinary user cannot read all
                    # A link would lead to the machine, and a deleted file is a device here.
                    is_file = (changes / path).is_file() and not (changes / path).is_symlink()
                    is_unchanged = (folder / source).exists() and not (changes / source).exists()
                    if is_file and is_unchanged:
                        self.written.setdefault(folder, {})[path] = (changes / path).read_bytes()
