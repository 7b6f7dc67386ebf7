"""The calls of stat that Python makes without a stop have the same results as all others."""

import shlex
from pathlib import Path

import pytest

from kactors.actors import World
from kactors.system import platforms
from tests.programs.native.accounts import ACCOUNTS, run_as

PYTHON = "/usr/bin/python3"  # an ordinary user can run this one
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not Path(PYTHON).exists(), reason=f"there is no {PYTHON}"),
]

# The command `stat` uses statx, which always stops.
_COMPARISON = """
import mmap, os, time

def compare(path):
    descriptor = os.open(path, os.O_RDONLY)
    seen = [os.stat(path), os.stat(path), os.fstat(descriptor)]
    stopped = os.popen(f"stat -c '%d %i %u %g %s %b %.9X %.9Y %.9Z' {path}").read()
    for s in seen:
        ours = [s.st_dev, s.st_ino, s.st_uid, s.st_gid, s.st_size, s.st_blocks]
        ours += [s.st_atime_ns, s.st_mtime_ns, s.st_ctime_ns]
        assert ours == [int(word) for word in stopped.replace(".", "").split()], (path, s, stopped)
    time.sleep(1)

open("new.py", "w").close()
for path in os.__file__, "/usr/bin", "/tmp", "old", "old.py", "new.py", ".":
    compare(path)
with open("old", "r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
    mapping[0] = 0
    compare("old")
for change in os.utime, lambda path: os.chown(path, 1, 2), lambda path: os.truncate(path, 1):
    change("old.py")
    compare("old.py")
assert not os.path.exists("missing.py")
print("same")
"""


def _run(script: str) -> tuple[str, object]:
    """Return the output of a Python script, and the digest of its system calls."""
    with World(seed=1) as world:
        program = world.add_host("a").run_program(f"env {PYTHON} -Sc {shlex.quote(script)}")
        world.run_until(lambda: bool(program.exits), timeout=60)
        return program.output, program.process.calls


def _compare(folder: Path) -> str:
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        for name in ("old", "old.py"):
            Path(name).write_text("old")
        return _run(_COMPARISON)[0]


@pytest.mark.parametrize("account", ["this user", "ordinary user"])
def test_python_sees_the_same_files_as_the_command_stat(account, tmp_path):
    _compare(tmp_path)

    assert run_as(ACCOUNTS[account], _compare) == "same\n"


@pytest.mark.skipif(platforms.processor() != "x86_64", reason="all calls of stat stop here")
def test_the_table_of_files_is_read_only_and_has_the_same_name_in_each_run():
    output, _ = _run("import os; print(open('/proc/self/maps').read())")
    (words,) = (line.split() for line in output.splitlines() if "inodes" in line)

    assert (words[1], words[-1]) == ("r--p", "/inodes")


def test_a_loop_that_waits_for_a_file_lets_others_make_it_and_repeats():
    script = (
        "import os, time\n"
        "if not os.fork(): time.sleep(0.1); os.mkdir('/usr/flag'); os._exit(0)\n"
        "began = time.monotonic()\n"
        "while not os.path.exists('/usr/flag'): pass\n"
        "print(round(time.monotonic() - began, 1))"
    )
    first = _run(script)

    assert first[0] == "0.1\n"
    assert _run(script) == first
