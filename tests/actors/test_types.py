"""Type checkers know the results of calls; a wrong reply is noticed when its class is defined."""

import re
import subprocess
import sys
from collections.abc import Awaitable
from pathlib import Path
from typing import Any, NoReturn

import pytest

from kactors.actors import (
    Actor,
    HandlerError,
    PendingReply,
    ReplyTypeWarning,
    StreamWriter,
    serves,
    serves_later,
    streams,
)
from tests.actors.cast import Answer, Ask, Count, Note, ask, serve, small_world

PROGRAM = """
import asyncio
from kactors.actors import Request, System, World
from kactors.actors.live_world import LiveWorld
from kactors.runtime import live, sim
from kactors.wire import message

@message("t.pong")
class Pong: ...
@message("t.ping")
class Ping(Request[Pong]): ...

async def ask(system: System, times: int) -> Pong:
    return await asyncio.create_task(system.ref("a/b").request(Ping()))

async def use(world: World, real: LiveWorld, guest: live.GuestRun, system: System) -> None:
    reveal_type(world.call("a", ask, 1))
    reveal_type(await real.call("a", ask, 1))
    reveal_type(await guest.call(ask, system, 1))
    reveal_type(sim.run(ask, system, 1))
    reveal_type(live.run(ask, system, 1))
    world.call("a", ask, 1, "surplus argument")  # wrong
    world.call("a", ask, "no number")  # wrong
    await real.call("a", ask)  # wrong
"""


@pytest.mark.slow
@pytest.mark.ordinary_way("it runs in another process")
def test_mypy_knows_the_results_and_the_arguments_of_calls(tmp_path: Path) -> None:
    pytest.importorskip("mypy")
    (tmp_path / "program.py").write_text(PROGRAM)
    root = Path(__file__).parents[2]
    settings = tmp_path / "mypy.ini"
    settings.write_text(f"[mypy]\nstrict = True\nmypy_path = {root}\nfollow_imports = silent\n")

    cache = ["--cache-dir", str(root / ".mypy_cache" / "users")]
    # In a process of its own, because mypy raises the recursion limit for all later tests.
    command = [sys.executable, "-m", "mypy", tmp_path / "program.py", "--config-file", settings]
    report = subprocess.run([*command, *cache], capture_output=True, text=True, check=False).stdout

    wrong = {str(n) for n, line in enumerate(PROGRAM.splitlines(), 1) if line.endswith("# wrong")}
    assert set(re.findall(r":(\d+): error", report)) == wrong
    assert re.findall(r'Revealed type is "(.*)"', report) == ["program.Pong"] * 5


def test_a_handler_that_cannot_work_is_an_error_at_its_definition() -> None:
    with pytest.raises(
        HandlerError, match=r"Wrong\.ask replies with int, but Ask is answered by Answer"
    ):

        class Wrong(Actor):
            @serves
            async def ask(self, request: Ask) -> int:
                return 1


def test_a_wrong_annotation_is_a_warning_and_the_actor_runs() -> None:
    with pytest.warns(ReplyTypeWarning, match="replies with Note") as warned:

        class Sloppy(Actor):
            @serves
            def ask(self, request: Ask) -> Note:
                return Answer(1) if request.number else 0

    with small_world() as world:
        serve(world, Sloppy)
        assert ask(world, Ask(1)) == Answer(1)
    assert [warning.filename for warning in warned] == [__file__]


def test_streams_and_later_replies_are_checked() -> None:
    with pytest.warns(ReplyTypeWarning) as warned:

        class Wrong(Actor):
            @streams
            async def count(self, request: Count, out: StreamWriter[Answer]) -> None: ...

            @serves_later
            def ask(self, request: Ask, reply: PendingReply[Note]) -> None: ...

    assert len(warned) == 2


@pytest.mark.parametrize(
    "reply",
    [Answer, Answer | Note, Answer | None, None, Any, object, NoReturn, Awaitable[Answer], "Later"],
)
def test_loose_annotations_are_accepted(reply: Any, recwarn: pytest.WarningsRecorder) -> None:
    def handler(self: Actor, request: Ask) -> Any:
        return Answer(1)

    handler.__annotations__["return"] = reply
    type("Loose", (Actor,), {"ask": serves(handler)})

    assert len(recwarn) == 0
