"""Compiles the tracer of executables on first use."""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Final

from kactors.programs.errors import ProgramError

_SOURCES: Final = Path(__file__).with_name("supervisor")
# The functions that are copied into programs must be self-contained.
_OPTIONS: Final = ("-O2", "-w", "-fcf-protection=none", "-fno-stack-protector")


class NativeUnavailable(ProgramError):
    """Executables cannot run on simulated hosts here; the message says what is missing."""


@cache
def tracer() -> Path:
    """Return the compiled tracer, which stays in the user's cache directory.

    Raises:
        NativeUnavailable: the machine is not Linux on x86-64, or has no C compiler.
    """
    if sys.platform != "linux" or platform.machine() != "x86_64":
        raise NativeUnavailable(
            "executables run on simulated hosts only on Linux with an x86-64 processor, and this "
            f"is {platform.system()} on {platform.machine()}; Python programs run everywhere"
        )
    sources = sorted(_SOURCES.glob("*.[ch]"))
    version = sha256(b"".join(file.read_bytes() for file in sources)).hexdigest()[:16]
    executable = _cache_directory() / f"tracer-{version}"
    if not executable.exists():
        import fcntl

        # Workers that start together wait for one compiler instead of each running its own.
        with executable.with_name("compiler.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not executable.exists():
                _run_c_compiler([str(file) for file in sources if file.suffix == ".c"], executable)
    return executable


def _cache_directory() -> Path:
    """Return the user's cache directory for compiled files."""
    for parent in (
        Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache"),
        Path(tempfile.gettempdir()),
    ):
        folder = parent.expanduser() / f"kactors-{os.getuid()}"
        try:
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError:
            continue
        if folder.stat().st_uid == os.getuid() and os.access(folder, os.W_OK | os.X_OK):
            return folder
    raise NativeUnavailable(
        "there is no folder for the tracer of executables: set XDG_CACHE_HOME to one of yours"
    )


def _run_c_compiler(sources: Sequence[str], executable: Path) -> None:
    compiler = shutil.which("cc") or shutil.which("gcc") or shutil.which("clang")
    if compiler is None:
        raise NativeUnavailable(
            "executables on simulated hosts need a C compiler, once: install gcc "
            "(on Debian and Ubuntu: apt-get install gcc libc6-dev); Python programs need none"
        )
    with tempfile.TemporaryDirectory(dir=executable.parent) as build:
        output = Path(build) / "tracer"
        command = (compiler, "-o", str(output), *sources, *_OPTIONS)
        # In a session of its own, because Ctrl-C would look like an error of the compiler.
        done = subprocess.run(  # noqa: S603 - the command has no text of a user in it
            command, capture_output=True, text=True, check=False, start_new_session=True
        )
        if done.returncode:
            first = next((line for line in done.stderr.splitlines() if "error" in line), "")
            raise NativeUnavailable(
                f"{compiler} cannot compile {executable.name}: {first or done.stderr[-500:]}"
            )
        # Renamed when complete, because `tracer` looks for it without the lock.
        output.rename(executable)
