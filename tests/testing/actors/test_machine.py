"""The base state machine passes a correct system, and finds bugs that need its faults."""

import asyncio
from typing import Any

import pytest
from hypothesis import Phase, settings
from hypothesis.stateful import rule, run_state_machine_as_test

from kactors.actors import Actor, Address, RequestError, World, serves
from kactors.errors import UntestedWarning
from kactors.testing.actors import WorldMachine
from tests.actors.cast import Answer, Ask, Fail, Server, SlowAsk
from tests.programs.running import status_of

SEARCH = settings(
    max_examples=100,
    stateful_step_count=12,
    derandomize=True,
    phases=(Phase.generate, Phase.shrink),
    report_multiple_bugs=False,
)


class Log(Actor):
    """Counts requests in a file."""

    def __init__(self, *, syncs: bool) -> None:
        self.syncs = syncs

    async def on_start(self) -> None:
        disk = self.host.disk
        self.file = await disk.open("log", create=not await disk.exists("log"))
        await disk.sync_directory()

    @serves
    async def append(self, request: Ask) -> Answer:
        await self.file.append(b"x" * request.number)
        if self.syncs:
            await self.file.sync()
        return Answer(self.file.size)


class Durable(WorldMachine):
    """No acknowledged write is lost."""

    syncs = True

    def set_up(self, world: World) -> None:
        self.acknowledged = 0
        world.add_host("a").deploy(lambda: Log(syncs=self.syncs), "log")

    @rule()
    def append(self) -> None:
        self.acknowledged += self.request("a/log", Ask(1)) is not None

    def check_healed(self) -> None:
        assert self.request("a/log", Ask(0)).number >= self.acknowledged


def steps_of_failure(machine: Any) -> list[str]:
    with pytest.raises(AssertionError) as failure:
        run_state_machine_as_test(machine, settings=SEARCH)
    lines = "\n".join(failure.value.__notes__).splitlines()
    return [line for line in lines if line.startswith(("state.", "#"))]


@pytest.mark.slow
def test_a_correct_system_passes() -> None:
    run_state_machine_as_test(Durable, settings=settings(SEARCH, max_examples=20))


@pytest.mark.slow
def test_a_missing_sync_is_found_in_two_steps() -> None:
    class Careless(Durable):
        syncs = False

    steps = steps_of_failure(Careless)

    assert steps[1:] == ["state.append()", "state.crash(host='a')", "state.teardown()"]


class Proxy(Actor):
    """Answers 0 if it cannot reach its server, although that is running."""

    @serves
    async def ask(self, request: Ask) -> Answer:
        try:
            return await self.request(Address("b", "server"), SlowAsk(1, 0.0), timeout=0.1)
        except RequestError:
            return Answer(0)


@pytest.mark.slow
def test_a_bug_that_needs_a_partition_is_found() -> None:
    class Proxied(WorldMachine):
        max_down = 0

        def set_up(self, world: World) -> None:
            world.add_host("a").deploy(Proxy, "proxy")
            world.add_host("b").deploy(Server, "server")

        @rule()
        def ask(self) -> None:
            assert self.request("a/proxy", Ask(1)) == Answer(1)

        def check_healed(self) -> None:
            self.ask()

    steps = steps_of_failure(Proxied)

    assert steps[1:] == ["state.partition(side=['a'])", "state.ask()", "state.teardown()"]


def test_a_crash_of_an_actor_is_shown_among_the_steps() -> None:
    class Failing(WorldMachine):
        def set_up(self, world: World) -> None:
            world.add_host("a").deploy(Server, "server")

        @rule()
        def ask(self) -> None:
            assert self.down() or self.request("a/server", Fail("undeclared"))

    steps = "\n".join(steps_of_failure(Failing))

    assert "# a/server crashed at 0.00" in steps
    assert 'raise ValueError("as  asked' in steps


@pytest.mark.parametrize(
    ("target", "reason"),
    [("a/log", "a/log has no handler"), ("a/lag", "no actor is at"), ("b/log", "no host 'b'")],
)
@pytest.mark.reports("request-tests-nothing")
def test_a_request_that_no_actor_serves_is_a_gap(target: str, reason: str) -> None:
    machine = Durable()
    machine.start(seed=1)

    with machine.world, pytest.warns(UntestedWarning, match=f"tests nothing: .*{reason}") as caught:
        assert machine.request(target, SlowAsk(1, 0.0)) is None
    assert status_of(caught) == 3


def test_an_actor_that_a_crash_has_ended_gives_no_warning() -> None:
    machine = Durable()
    machine.start(seed=1)
    with machine.world as world:
        world.hosts["a"].system.start(Server, "session")
        machine.crash(host="a")
        machine.heal()

        assert machine.request("a/session", Ask(1)) is None


def test_a_supervisor_that_gives_up_fails_the_test() -> None:
    class Hopeless(Actor):
        async def on_start(self) -> None:
            raise KeyError("missing")

    class Machine(WorldMachine):
        def set_up(self, world: World) -> None:
            world.add_host("a").deploy(Hopeless, "hopeless")

    with pytest.raises(AssertionError, match="a/hopeless ended more than 5 times"):
        run_state_machine_as_test(Machine, settings=settings(SEARCH, phases=[Phase.generate]))


class Audited(WorldMachine):
    """A callback objects to the second request."""

    def set_up(self, world: World) -> None:
        self.requests = 0
        world.add_host("a")

    def audit(self) -> None:
        self.requests += 1
        assert self.requests < 2

    @rule()
    def ask(self) -> None:
        async def main(_system: object) -> None:
            asyncio.get_running_loop().call_soon(self.audit)
            await asyncio.sleep(0.1)

        self.world.call(self.client, main)


@pytest.mark.slow
def test_an_assertion_in_a_callback_is_shrunk() -> None:
    assert steps_of_failure(Audited)[1:] == ["state.ask()", "state.ask()", "state.teardown()"]
