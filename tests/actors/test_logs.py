"""Crashes, restarts and stops of actors reach `logging`, and actors have a logger of their own."""

import logging
import subprocess
import sys
from contextlib import suppress
from typing import Any

import click
import pytest
from click.testing import CliRunner

from kactors.actors import Actor, GaveUpError, RestartCondition, RestartPolicy, World
from kactors.actors.live_world import LiveWorld
from kactors.cli.main import LazyGroup
from kactors.runtime import sleep
from tests.actors.cast import now, serve, small_world
from tests.loops import run_on_loop


class Clumsy(Actor):
    """Has a typo that shows after a second."""

    async def on_start(self) -> None:
        self.start_soon(self.work)

    async def work(self) -> None:
        await sleep(1)
        self.host.clock.time_ns()


def run_clumsy(kind: str, policy: RestartPolicy) -> None:
    async def live() -> None:
        async with LiveWorld() as world:
            world.add_host("a").deploy(Clumsy, "worker", policy=policy)
            await sleep(10)

    if kind != "sim":
        with suppress(GaveUpError):
            run_on_loop(kind, live, jumping=True)
        return
    with World(seed=1) as world:
        world.add_host("a").deploy(Clumsy, "worker", policy=policy)
        world.run_for(10)
        assert bool(world.given_up) != world.hosts["a"].machine.up


def summary(caplog: pytest.LogCaptureFixture) -> list[tuple[str, str]]:
    return [
        (record.levelname, " ".join(record.getMessage().partition(": ")[2].split()[:2]))
        for record in caplog.records
    ]


def test_crash_restart_and_giving_up_are_logged(
    world_kind: str, caplog: pytest.LogCaptureFixture
) -> None:
    run_clumsy(world_kind, RestartPolicy(intensity=1))

    assert summary(caplog) == [
        ("ERROR", "crashed: AttributeError:"),
        ("WARNING", "restarts in"),
        ("ERROR", "crashed: AttributeError:"),
        ("ERROR", "its supervisor"),
        ("WARNING", "has stopped"),
    ]
    first: Any = caplog.records[0]
    assert (first.name, first.host, first.actor, first.life) == ("kactors.actors", "a", "worker", 1)
    assert "in work\n    self.host.clock.time_ns()" in caplog.text
    if world_kind == "sim":
        assert first.getMessage().startswith("a/worker at 1.000000 s (seed 1): crashed")
        assert first.host_time == 1.0


def test_an_actor_that_is_not_restarted_says_so(
    world_kind: str, caplog: pytest.LogCaptureFixture
) -> None:
    run_clumsy(world_kind, RestartPolicy(RestartCondition.TEMPORARY))

    assert summary(caplog) == [("ERROR", "crashed: AttributeError:"), ("WARNING", "has stopped")]


def test_what_is_done_on_purpose_is_no_warning(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    with small_world() as world:
        serve(world)
        serve(world, at="a/server")
        world.hosts["b"].system.kill("server", "a test")
        world.run_for(1)
        world.hosts["b"].undeploy("server")
        world.run_for(1)
        world.crash("a")

    assert summary(caplog) == [
        ("INFO", "was killed:"),
        ("INFO", "restarts in"),
        ("INFO", "has stopped"),
    ]


def test_a_harness_expects_crashes_of_built_in_actors_only(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO)
    with small_world(expect_crashes=True) as world:
        built_in = serve(world, Actor, at="a/built-in", policy=RestartPolicy(intensity=0)).last
        serve(world, Clumsy)
        now(world, lambda: built_in.life.fail(OSError("a full disk")))
        world.run_for(1.01)

    assert [(record.host, record.levelname) for record in caplog.records] == [
        *[("a", "INFO")] * 3,
        ("b", "ERROR"),
        ("b", "WARNING"),
    ]


class Talker(Actor):
    """Writes to its own logger."""

    def __init__(self) -> None:
        self.logger.warning("being made")

    async def on_start(self) -> None:
        await sleep(2)
        self.logger.warning("sold %d", 3, extra={"shop": "north"})
        self.logger.debug("not enabled")


def test_an_actor_logs_with_its_address_and_virtual_time(caplog: pytest.LogCaptureFixture) -> None:
    with small_world() as world:
        serve(world, Talker, at="b/100%")
        world.run_for(3)

    assert caplog.messages == ["being made", "b/100% at 2.000000 s (seed 1): sold 3"]
    record: Any = caplog.records[1]
    assert (record.name, record.funcName) == (f"{__name__}.Talker", "on_start")
    assert (record.host, record.shop) == ("b", "north")


def test_an_actor_may_have_an_attribute_named_logger() -> None:
    actor: Any = Actor()
    actor.logger = "mine"

    assert actor.logger == "mine"


@pytest.mark.slow
def test_a_crash_is_not_logged_by_the_handlers_of_a_simulated_program(
    caplog: pytest.LogCaptureFixture, tmp_path: Any
) -> None:
    script = tmp_path / "sleeper.py"
    script.write_text("import logging, time\nlogging.basicConfig()\ntime.sleep(100)\n")
    with small_world() as world:
        world.hosts["a"].run_program(f"python3 {script}")
        serve(world, Clumsy)
        world.run_for(1.05)

    assert "crashed: AttributeError" in caplog.text


def test_commands_report_failures_in_their_own_way(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    command = click.Command("crash", callback=lambda: run_clumsy("sim", RestartPolicy()))
    monkeypatch.setattr(LazyGroup, "get_command", lambda *_: command)

    assert CliRunner().invoke(LazyGroup(), ["crash"]).exit_code == 0
    assert caplog.records == []
    CliRunner().invoke(LazyGroup(), ["crash"], env={"KACTORS_LOG_SUPERVISION": "1"})
    assert "crashed" in caplog.text


TEST = """
from kactors.actors import Actor, World

class Clumsy(Actor):
    async def on_start(self):
        self.host.clock.time_ns()

def test_it():
    with World() as world:
        world.add_host("a").deploy(Clumsy, "worker")
        world.run_for(0.01)
    assert False

if __name__ == "__main__":
    test_it()
"""


@pytest.mark.slow
@pytest.mark.parametrize("runner", [(), ("-m", "pytest", "-p", "no:cacheprovider")])
@pytest.mark.ordinary_way("it runs in another process")
def test_a_crash_is_shown_without_any_configuration(runner: tuple[str, ...], tmp_path: Any) -> None:
    """In a plain script, and with the failure of a test."""
    (tmp_path / "test_it.py").write_text(TEST)

    done = subprocess.run(
        [sys.executable, *runner, "test_it.py"],
        cwd=tmp_path,
        env={"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )

    shown = done.stdout if runner else done.stderr
    assert "a/worker at 0.000000 s (seed 0): crashed: AttributeError" in shown
    assert 'test_it.py", line 6, in on_start' in shown
