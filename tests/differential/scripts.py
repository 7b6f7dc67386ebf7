"""Run lines as a script, in a new interpreter and on a simulated host.

A fork would be cheaper, but it would have the patches, the threads and the exit functions of the
test. So a script imports only the modules that its lines use.
"""

import io
import re
import subprocess
import sys
import tempfile
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path

from kactors.actors import World

_START = """
import atexit, os, signal, sys, threading, time, warnings
warnings.simplefilter("ignore")
# What the test may have changed
threading.excepthook = threading.__excepthook__
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.pthread_sigmask(signal.SIG_SETMASK, [])
FILE = sys.argv[1]

def say(name, *values, **options):
    print(name, "=>", *values, *options.items(), flush=True)

def attempt(function, caught=Exception):
    try:
        return function()
    except caught as error:
        return f"!{type(error).__name__}{getattr(error, 'errno', None) or ''}"

def fail(*_):
    raise LookupError("planted")
"""
_MODULES = ("asyncio", "concurrent.futures", "logging.handlers", "queue", "socket", "weakref")


def runners(definitions, line_format):
    """Return the runners for scripts that have `definitions`, and each line in a format."""

    @contextmanager
    def script(lines):
        used = [name for name in _MODULES if f"{name.partition('.')[0]}." in " ".join(lines)]
        steps = [f"say({line!r}, {line_format.format(line)})" for line in lines[1:]]
        imports = [f"import {name}" for name in used]
        with tempfile.TemporaryDirectory(prefix="script") as folder:
            path = Path(folder, "script.py")
            path.write_text("\n".join([*imports, _START, definitions, lines[0], *steps]))
            yield path, Path(folder, "file")

    def interpreter(lines, _seed):
        with script(lines) as (path, file):
            file.touch()
            command = [sys.executable, "-I", "-S", path, file]
            end = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
            status = end.returncode if end.returncode >= 0 else 128 - end.returncode
            return _results(end.stdout, end.stderr, [status], file.read_bytes())

    def simulated(lines, seed):
        with (
            script(lines) as (path, file),
            redirect_stdout(io.StringIO()) as output,
            redirect_stderr(io.StringIO()) as errors,
            World(seed) as world,
        ):
            host = world.add_host("h")
            host.files.write(file, "")
            program = host.run_program(f"python {path} {file}", may_fail=True)
            world.run_until(lambda: bool(program.exits), timeout=50)
            statuses = [end.status for end in program.exits]
            return _results(output.getvalue(), errors.getvalue(), statuses, host.files.read(file))

    return [interpreter, simulated]


def _results(output, errors, statuses, written):
    return [
        *((line.partition(" =>")[0], line) for line in output.splitlines()),
        ("the status", statuses),
        ("the file", written),
        ("the errors", re.findall(r"^(?:LookupError: )?planted$", errors, re.MULTILINE)),
    ]
