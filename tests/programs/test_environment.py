"""Clocks, chance and names are those of the program's host."""

import asyncio
import ctypes
import os
import random
import secrets
import socket
import ssl
import sys
import threading
import time
import uuid
from collections.abc import Callable
from datetime import UTC, date
from datetime import datetime as moment
from pathlib import Path
from typing import Any

import pytest
import trustme

from kactors.actors import World
from tests.programs.running import run

EPOCH = 1_767_225_600
CHANCE: dict[str, Callable[[], Any]] = {
    "random": lambda: random.random(),  # noqa: PLW0108 - replaced later
    "choice": lambda: random.choice(range(10**9)),
    "Random": lambda: random.Random().random(),
    "SystemRandom": lambda: random.SystemRandom().random(),
    "urandom": lambda: os.urandom(8),
    "secrets": lambda: secrets.token_hex(),  # noqa: PLW0108 - replaced later
    "uuid1": lambda: uuid.uuid1(),  # noqa: PLW0108 - replaced later
    "uuid4": lambda: uuid.uuid4(),  # noqa: PLW0108 - replaced later
}


def test_all_clocks_agree(world: World) -> None:
    async def main() -> list[float]:
        await asyncio.sleep(100.0)
        return [
            time.time() - EPOCH,
            time.time_ns() / 1e9 - EPOCH,
            time.monotonic(),
            time.perf_counter(),
            time.clock_gettime(time.CLOCK_REALTIME) - EPOCH,
            time.mktime(time.gmtime()) - time.mktime(time.gmtime(EPOCH)),
            moment.now(UTC).timestamp() - EPOCH,
            moment.now().replace(tzinfo=UTC).timestamp() - EPOCH,
            moment.utcnow().replace(tzinfo=UTC).timestamp() - EPOCH,
            asyncio.get_running_loop().time(),
        ]

    assert run(world, main, seconds=200.0) == pytest.approx([100.0] * 10, abs=0.001)


def test_texts_of_the_time_are_the_host_s(world: World) -> None:
    async def main() -> tuple[str, ...]:
        day = "%Y-%m-%d"
        return (
            time.strftime(day),
            time.ctime()[-4:],
            str(date.today()),
            str(moment.today())[:19],
        )

    assert run(world, main) == ("2026-01-01", "2026", "2026-01-01", "2026-01-01 00:00:00")


@pytest.mark.parametrize("name", CHANCE)
def test_chance_follows_from_the_seed(name: str) -> None:
    """The same again with one seed, another with another, and never the same twice."""

    def draw(seed: int) -> Any:
        async def main() -> Any:
            return CHANCE[name](), CHANCE[name]()

        with World(seed) as world:
            world.add_host("a")
            return run(world, main)

    first, second = draw(1)
    assert first != second
    assert draw(1) == (first, second)
    assert draw(2) != (first, second)


def test_outside_of_programs_chance_and_time_are_real(world: World) -> None:
    """The test run goes on as it was."""

    async def main() -> None:
        random.seed(1)

    random.seed(7)
    before = random.random()
    random.seed(7)
    run(world, main)
    assert random.random() == before
    assert time.time() > EPOCH
    assert abs(time.time() - moment.now().timestamp()) < 60.0


def test_a_program_has_an_environment_of_its_own(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nothing of the developer's machine is in it, and nothing of it stays."""
    monkeypatch.setenv("HTTP_PROXY", "http://proxy.example")
    seen = {}

    async def main() -> None:
        seen.update(os.environ)
        os.environ["LEFT"] = "behind"
        sys.argv.append("x")

    world.hosts["a"].run_program(main, environment={"MINE": "1"})
    world.run_for(1.0)
    assert seen["MINE"] == "1"
    assert seen["HOSTNAME"] == "a"
    assert "HTTP_PROXY" not in seen
    assert "LEFT" not in os.environ
    assert sys.argv[-1] != "x"


def test_a_program_is_on_its_host(world: World) -> None:
    async def main() -> tuple[Any, ...]:
        address = socket.gethostbyname("b")
        return socket.gethostname(), os.getpid(), socket.gethostbyaddr(address)[0]

    assert run(world, main) == ("a", 101, "b")


def test_locks_and_conditions_wait_in_virtual_time(world: World) -> None:
    async def main() -> list[Any]:
        lock, event, log = threading.Lock(), threading.Event(), []

        def first() -> None:
            with lock:
                time.sleep(2.0)
                log.append("first")
            event.set()

        def second() -> None:
            time.sleep(0.5)
            with lock:
                log.append("second")

        def third() -> None:
            log.append(event.wait(1.0))
            log.append(event.wait(10.0))

        await asyncio.gather(*map(asyncio.to_thread, (first, second, third)))
        return log

    log = run(world, main)
    assert log[0] is False
    assert log.index("first") < log.index("second")
    assert True in log


def test_a_script_runs_as_from_a_shell(world: World, tmp_path: Path) -> None:
    script = tmp_path / "script.py"
    script.write_text(
        "import asyncio, sys\n"
        "async def main():\n"
        "    await asyncio.sleep(1)\n"
        "    sys.exit(len(sys.argv[1]))\n"
        "if __name__ == '__main__':\n"
        "    asyncio.run(main())\n"
    )
    program = world.hosts["a"].run_program(f"python {script} four")
    world.run_for(2.0)
    assert program.name == "script"
    assert [ending.status for ending in program.exits] == [4]


def test_a_program_trusts_the_authorities_of_its_environment(world: World, tmp_path: Path) -> None:
    authority = tmp_path / "ca.pem"
    trustme.CA().cert_pem.write_to_path(str(authority))

    async def main() -> None:
        known.append(len(ssl.create_default_context().get_ca_certs()))

    known: list[int] = []
    world.hosts["a"].run_program(main)
    world.hosts["b"].run_program(main, environment={"SSL_CERT_FILE": str(authority)})
    world.run_for(1.0)
    assert sorted(known) == [0, 1]


@pytest.mark.parametrize("as_program", [True, False])
@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("uuid1", (1, 2)),
        ("uuid6", ()),
        ("uuid7", ()),
    ],
)
def test_identifiers_of_one_instant_ascend_and_repeat_with_the_seed(name, arguments, as_program):
    async def main(*_):
        return [getattr(uuid, name)(*arguments) for _ in range(5)]

    def simulate():
        with World(seed=1) as world:
            world.add_host("a")
            return run(world, main) if as_program else world.call("a", main)

    first = simulate()
    assert first == sorted(set(first))
    assert first == simulate()


def test_reloading_the_environment_does_not_bring_that_of_the_machine(world):
    async def main():
        before = dict(os.environ)
        os.reload_environ()
        return os.environ == before

    assert run(world, main)


def test_clearing_the_environment_leaves_that_of_the_machine(world, monkeypatch):
    async def main():
        os.environ.clear()
        return dict(os.environ)

    monkeypatch.setenv("COLOUR", "red")
    assert run(world, main) == {}
    assert ctypes.CDLL(None).getenv(b"COLOUR")
