"""The command that compiles the tracer, shared by `compiler` and ``setup.py``.

``setup.py`` runs this file before any dependency is installed, so it imports only the standard
library.
"""

import os
import shlex
import shutil
import sys
from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path
from typing import Final

SOURCES: Final = Path(__file__).with_name("supervisor")

PROCESSORS: Final = {
    "x86_64": ("-fcf-protection=none",),
    # The sources are written for a signed char, which is x86-64's default.
    "aarch64": ("-mbranch-protection=none", "-fsigned-char"),
}
"""The processors that the tracer supports, as Linux names them, with the options for each."""

GLIBC: Final = (2, 28)
"""The oldest C library with which the tracer of a released wheel runs."""

# The functions that are copied into programs must be self-contained.
_OPTIONS: Final = ("-O2", "-w", "-fno-stack-protector")


def local_compiler() -> list[str]:
    """Return the command in ``CC``, or else a C compiler on the PATH; empty if there is none.

    Raises:
        ValueError: ``CC`` has an unclosed quote.
    """
    if command := shlex.split(os.environ.get("CC", "")):
        return [shutil.which(command[0]) or command[0], *command[1:]]
    path = shutil.which("cc") or shutil.which("gcc") or shutil.which("clang")
    return [path] if path else []


def cross_compiler(processor: str) -> list[str]:
    """Return the command of the package ziglang that compiles for any Linux with `GLIBC`."""
    target = f"{processor}-linux-gnu.{GLIBC[0]}.{GLIBC[1]}"
    return [sys.executable, "-m", "ziglang", "cc", "-target", target, "-s"]


def options(processor: str) -> list[str]:
    """Return the compiler's options for a processor."""
    return [*_OPTIONS, *PROCESSORS[processor]]


def command(compiler: Sequence[str], processor: str, output: Path) -> list[str]:
    """Return the command that compiles the tracer; our options override those in ``compiler``."""
    sources = sorted(map(str, SOURCES.glob("*.c")))
    return [*compiler, "-o", str(output), *sources, *options(processor)]


def file_name(processor: str, compiler: Sequence[str] = ()) -> str:
    """Return a name for the tracer that changes with its sources, its options and its compiler."""
    digest = sha256(repr((list(compiler), options(processor))).encode())
    for file in sorted(SOURCES.glob("*.[ch]")):
        digest.update(file.read_bytes())
    return f"tracer-{processor}-{digest.hexdigest()[:16]}"
