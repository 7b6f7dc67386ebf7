"""Finds the tracer of executables in the installed package, or compiles it on first use."""

import fcntl
import os
import shlex
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from kactors.programs.errors import ProgramError
from kactors.programs.native import build
from kactors.system import platforms

_FLAGS_VARIABLE: Final = "KACTORS_TRACER_FLAGS"
_PACKAGE: Final = Path(__file__).parent


class NativeUnavailable(ProgramError):
    """Executables cannot run on simulated hosts here; the message says what is missing."""


@cache
def tracer() -> Path:
    """Return the tracer that the wheel has brought, or else one in the user's cache directory.

    Raises:
        NativeUnavailable: there is no tracer for this platform, or no C compiler to build it.
    """
    processor = platforms.processor()
    if not platforms.IS_LINUX or processor not in build.PROCESSORS:
        raise NativeUnavailable(_other_platform(processor))
    packaged = _PACKAGE / build.file_name(processor)
    if os.access(packaged, os.X_OK) and not os.environ.get(_FLAGS_VARIABLE):
        return packaged
    compiler = _compiler()
    executable = _cache_directory() / build.file_name(processor, _identity_of(compiler))
    if not executable.exists():
        # Workers that start together wait for one compiler instead of each running its own.
        with executable.with_name("compiler.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not executable.exists():
                _run_c_compiler(compiler, processor, executable)
    return executable


def _other_platform(processor: str) -> str:
    """Return the refusal for a platform without a tracer, with the way to a suitable one."""
    refusal = (
        "executables and images run on simulated hosts only on Linux with an x86-64 or arm64 "
        f"processor, and this is {platforms.description()}; Python programs run here"
    )
    if processor not in build.PROCESSORS:
        return refusal
    architecture = platforms.architecture()
    other = "amd64" if architecture == "arm64" else "arm64"
    return (
        f"{refusal}. To use Docker, run 'docker build -t kactors .' in a clone of kactors, and "
        f"then replace 'kactors' in your command with '{platforms.DOCKER_COMMAND}'. Build your "
        f"programs and images for linux/{architecture}: '--platform linux/{other}' does not work, "
        "because its emulation has no ptrace."
    )


def _compiler() -> list[str]:
    """Return the compiler's command with the user's flags. Raises: `NativeUnavailable`."""
    try:
        compiler, flags = build.local_compiler(), shlex.split(os.environ.get(_FLAGS_VARIABLE, ""))
    except ValueError as problem:
        raise NativeUnavailable(f"CC or {_FLAGS_VARIABLE} cannot be read: {problem}") from None
    if not compiler:
        raise NativeUnavailable(
            "this installation has no tracer for executables, and no C compiler to build it: "
            "install gcc (on Debian and Ubuntu: apt-get install gcc libc6-dev), set CC, or install "
            "a wheel of kactors for Linux; Python programs need none"
        )
    return [*compiler, *flags]


def _identity_of(compiler: Sequence[str]) -> list[str]:
    """Return a compiler's command with the size and time of its file, which an upgrade changes."""
    with suppress(OSError):  # running it will report that it is missing
        about = Path(compiler[0]).stat()
        return [*compiler, f"{about.st_size} {about.st_mtime_ns}"]
    return list(compiler)


def _cache_directory() -> Path:
    """Return the user's cache directory for compiled files."""
    for parent in (
        Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache"),
        Path(tempfile.gettempdir()),
    ):
        folder = parent.expanduser().absolute() / f"kactors-{os.getuid()}"
        try:
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError:
            continue
        if folder.stat().st_uid == os.getuid() and os.access(folder, os.W_OK | os.X_OK):
            return folder
    raise NativeUnavailable(
        "there is no folder for the tracer of executables: set XDG_CACHE_HOME to one of yours"
    )


def _run_c_compiler(compiler: Sequence[str], processor: str, executable: Path) -> None:
    with tempfile.TemporaryDirectory(dir=executable.parent) as folder:
        output = Path(folder) / "tracer"
        try:
            done = subprocess.run(  # noqa: S603 - the user's own compiler
                build.command(compiler, processor, output),
                capture_output=True,
                errors="replace",
                check=False,
                start_new_session=True,  # or Ctrl-C would look like an error of the compiler
            )
        except OSError as problem:
            raise NativeUnavailable(
                f"the C compiler {compiler[0]} does not start ({problem.strerror}): correct CC"
            ) from None
        if done.returncode or not output.exists():
            first = next((line for line in done.stderr.splitlines() if "error" in line), "")
            raise NativeUnavailable(
                f"{compiler[0]} cannot compile {executable.name}: {first or done.stderr[-500:]}"
            )
        # Renamed when complete, because `tracer` looks for it without the lock.
        output.rename(executable)
