"""Executables under the imitation of Docker, and the checks before a run."""

import os
import subprocess
import sys

import pytest

from kactors.programs.native import NativeUnavailable, calls, requirements
from tests.imitations import docker
from tests.programs.native.conftest import call_number

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not calls.names_of_calls(), reason="needs the kernel's headers"),
]

_TWO_RUNS = """
from kactors.actors import World
calls = []
for _ in range(2):
    with World(seed=1) as world:
        program = world.add_host("a").run_program("sh -c 'date; sleep 3600; hostname'")
        world.run_for(4000.0)
        assert program.exits[0].status == 0, program.output
        calls.append(program.process.calls)
        print(*world.simulation.limits_met, end="")
print("repeats" if calls[0] == calls[1] else "differs")
"""


def two_runs(*launcher):
    command = [*launcher, sys.executable, "-c", _TWO_RUNS]
    environment = {**os.environ, "KACTORS_BOUNDARY": ""}
    return subprocess.run(command, capture_output=True, text=True, env=environment, check=False)


def test_with_our_profile_hosts_have_namespaces_and_runs_repeat():
    done = two_runs(sys.executable, docker.__file__, "ours")

    assert done.stdout == "repeats\n", done.stderr
    assert "kactors:" not in done.stderr


def test_with_the_default_profile_the_message_names_ours():
    done = two_runs(sys.executable, docker.__file__, "default")

    assert "need the system call pidfd_getfd" in done.stderr
    assert "--security-opt seccomp=docker/seccomp.json" in done.stderr


@pytest.mark.nightly
@pytest.mark.kubernetes
def test_perturb_ends_with_that_message_and_no_traceback_or_warning():
    samples = docker.PROFILE.parents[1] / "docs/guides/operators/ci"
    command = [sys.executable, docker.__file__, "default", sys.executable, "-Wdefault", "-m"]
    command += ["kactors", "perturb", "--program", "/bin/true"]
    command += ["--samples", samples / "deploy", "--samples", samples / "examples"]

    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 2
    assert done.stderr.splitlines()[-1].startswith("Error: executables on simulated hosts need")
    assert "Traceback" not in done.stderr


def test_with_the_capability_alone_a_warning_and_the_result_say_that_runs_differ():
    done = two_runs(sys.executable, docker.__file__, "ptrace")

    assert "will not repeat here" in done.stderr
    assert "--security-opt seccomp=docker/seccomp.json" in done.stderr
    assert "because the system call personality is refused" in done.stdout


def test_all_refused_calls_are_named_at_once(c_program):
    numbers = map(call_number, ["ptrace", "process_vm_readv", "process_vm_writev"])

    done = two_runs(c_program("without"), ",".join(map(str, numbers)))

    assert "the system calls ptrace, process_vm_readv, process_vm_writev, which" in done.stderr


@pytest.mark.parametrize(
    ("scope", "has_namespaces", "remedy"),
    [(1, False, ""), (2, True, ""), (2, False, "with sysctl"), (3, True, "and reboot")],
)
def test_a_strict_ptrace_scope_is_named(monkeypatch, tmp_path, scope, has_namespaces, remedy):
    (tmp_path / "scope").write_text(f"{scope}\n")
    monkeypatch.setattr(requirements, "_YAMA", tmp_path / "scope")
    monkeypatch.setattr(requirements, "_may_trace_any_process", lambda: False)

    if remedy:
        with pytest.raises(NativeUnavailable, match=f"ptrace_scope={scope}.*{remedy}"):
            requirements.check_ptrace_scope(has_namespaces=has_namespaces)
    else:
        requirements.check_ptrace_scope(has_namespaces=has_namespaces)
