"""The module for platforms: usable cores, Windows, and that other modules leave it the details."""

import math
import os
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from kactors.system import platforms

PACKAGE = Path(platforms.__file__).parents[1]
#: These run executables or real containers, or describe the inside of a container.
NEED_LINUX = re.compile(
    r"system/platforms\.py|programs/native/|node/runtime/programs/"
    r"|cluster/live/(containers|cri|machines|network)/"
)
DEPENDS_ON_PLATFORM = re.compile(
    r"sys\.platform|platform\.(system|machine)\(|os\.(cpu_count|fsync)\(|\.prctl\("
    r"""|["']/(proc|sys)/|Path\(["']/proc|hasattr\((os|socket|fcntl),"""
)


@pytest.mark.slow
def test_only_one_module_depends_on_the_platform():
    sources = {str(path.relative_to(PACKAGE)): path.read_text() for path in PACKAGE.rglob("*.py")}
    dependent = [name for name, text in sources.items() if DEPENDS_ON_PLATFORM.search(text)]

    assert "system/platforms.py" in dependent
    assert [name for name in dependent if not NEED_LINUX.match(name)] == []


@pytest.mark.parametrize(
    ("memberships", "files", "cores"),
    [
        ("", {}, math.inf),
        ("0::/a/b\n", {"a/b/cpu.max": "max 100000\n"}, math.inf),
        ("0::/a/b\n", {"a/b/cpu.max": "400000 100000\n", "a/cpu.max": "150000 100000\n"}, 1.5),
        ("0::/\n", {"cpu.max": "50000 100000\n"}, 0.5),
        ("0::/a:b\n", {"a:b/cpu.max": "nonsense", "other/cpu.max": "1 100000"}, math.inf),
        (
            "5:memory:/x\n4:cpu,cpuacct:/docker/1\n",
            {"cpu,cpuacct/cpu.cfs_quota_us": "200000", "cpu,cpuacct/cpu.cfs_period_us": "100000"},
            2,
        ),
        ("4:cpu:/\n", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, math.inf),
    ],
)
def test_the_smallest_quota_of_all_parent_cgroups_counts(tmp_path, memberships, files, cores):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    assert platforms.cgroup_cores(memberships, tmp_path) == cores


@pytest.mark.parametrize(
    ("allowed", "quota", "cores"), [(3, math.inf, 3), (8, 1.5, 2), (8, 0.1, 1), (1, 4, 1)]
)
def test_usable_cores_respect_affinity_and_quota(monkeypatch, allowed, quota, cores):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(allowed)))
    monkeypatch.setattr(platforms, "cgroup_cores", lambda *_: quota)

    assert platforms.usable_cores() == cores


_ON_WINDOWS = """
import click, os, socket, subprocess, sys, tempfile
sys.modules.update(dict.fromkeys(["fcntl", "grp", "pwd", "resource", "termios"]))
del os.fork, os.register_at_fork, os.getuid
from kactors.cli.main import main
sys.platform = "win32"
main(["run", "master-loss"])
"""


@pytest.mark.slow
def test_on_windows_one_line_points_to_wsl2():
    command = [sys.executable, "-c", _ON_WINDOWS]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 1
    assert re.fullmatch(r"Error: .*WSL2.*\n", done.stderr)


@pytest.mark.skipif(not platforms.IS_LINUX, reason="only Linux has the option")
def test_an_endless_time_for_acknowledgements_becomes_the_longest_one():
    with socket.socket() as connection:
        platforms.limit_unacknowledged_time(connection, math.inf)
        assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 2**31 - 1
