"""A host begins with the files that a command has left, which runs once for all worlds."""

import shlex

import pytest

from kactors.actors import World
from kactors.programs import ProgramError
from kactors.programs.native import prepared_disks
from tests.programs.native.conftest import needs_namespaces

pytestmark = needs_namespaces


@pytest.fixture(autouse=True)
def _start(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(prepared_disks, "PREPARED", {})


def shell(script):
    return f"sh -ec {shlex.quote(script)}"


def run_after(commands, script, *, neighbors=()):
    with World(seed=3) as world:
        for name in neighbors:
            world.network.tcp.names.address(world.add_host(name).name)
        host = world.add_host("db")
        for command in commands:
            host.prepare_disk(command)
        program = host.run_program(shell(script))
        world.run_for(1.0)
        return program.output, world.digest


@pytest.mark.slow
def test_a_command_runs_once_and_later_worlds_are_the_same(monkeypatch):
    commands = [shell("echo a >> /var/log/x; sleep 100"), shell("echo b >> /var/log/x")]
    first = run_after(commands, "cat /var/log/x; echo c >> /var/log/x")
    monkeypatch.delattr(prepared_disks, "_run_alone")

    assert first[0] == "a\nb\n"
    assert run_after(commands, "cat /var/log/x; echo c >> /var/log/x") == first


def test_modes_links_holes_and_deletions_are_kept(tmp_path):
    (tmp_path / "old").touch()
    make = "rm old; cd /srv; truncate -s 9999 a; chmod 604 a; ln a b; ln -s a c; mkfifo -m 600 d"

    output, _ = run_after([shell(make)], "ls; cd /srv; stat -c '%N %A %h %s' b c d")

    assert output.splitlines() == [
        "'b' -rw----r-- 2 9999",
        "'c' -> 'a' lrwxrwxrwx 1 1",
        "'d' prw------- 1 0",
    ]


def test_the_host_has_its_own_address():
    script = "cat /etc/hosts"

    assert (
        run_after(["true"], script, neighbors="ab")[0] == run_after([], script, neighbors="ab")[0]
    )


@pytest.mark.parametrize("script", ["init.sh", "/home/program/init.sh"])
def test_a_changed_script_runs_again(tmp_path, script):
    for text in ("one", "three"):
        (tmp_path / "init.sh").write_text(f"echo {text} > /srv/x")
        assert run_after([f"sh {script}"], "cat /srv/x")[0] == f"{text}\n"


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (shell("echo no space; exit 3"), "status 3:\nno space"),
        (shell("sleep 9999 &"), "has to stop the servers"),
        ("python init.py", "there is no file"),
    ],
)
def test_a_command_that_cannot_prepare_a_disk_is_an_error(command, message):
    with pytest.raises(ProgramError, match=message):
        run_after([command], "true")


def test_changes_that_would_be_lost_are_an_error(tmp_path_factory):
    with pytest.raises(ProgramError, match="not a part of the disk"):
        run_after([shell(f"cd {tmp_path_factory.mktemp('data')}; touch x")], "true")


def test_a_disk_in_use_cannot_be_prepared():
    with World() as world:
        host = world.add_host("db")
        host.run_program("true")
        world.run_for(1.0)
        with pytest.raises(ProgramError, match="before its first executable"):
            host.prepare_disk("true")
