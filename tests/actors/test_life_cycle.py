"""A live process ends in order, and never stays alive without a host."""

import asyncio
import os
import signal

import pytest
import trio  # noqa: TID251 - a cancel scope around a live world

from kactors.actors import (
    Actor,
    ActorStoppedError,
    GaveUpError,
    LiveWorld,
    NotRunningError,
    RequestError,
    RestartPolicy,
    handles,
)
from kactors.runtime import move_on_after, open_nursery, sleep, sleep_forever
from kactors.transport.memory import MemoryHub
from tests.actors.cast import (
    Answer,
    Ask,
    Count,
    Fail,
    Lives,
    Note,
    Server,
    SlowAsk,
    ask,
    serve,
    small_world,
)
from tests.loops import run_on_loop

pytestmark = pytest.mark.ordinary_way("nearly all of these worlds are live")

ONCE = RestartPolicy(intensity=0)


@pytest.fixture(params=["asyncio", "trio"])
def run(request):
    return lambda main, jumping=True: run_on_loop(request.param, main, jumping=jumping)


async def outcome(system, target, request):
    try:
        return await system.ref(target).request(request, timeout=100)
    except RequestError as error:
        return error


async def break_server(host):
    await sleep(0.1)
    await outcome(host.system, f"{host.name}/server", Fail("undeclared"))


def test_the_block_ends_when_the_last_host_has_given_up(run):
    told = []

    async def main():
        async with LiveWorld(on_give_up=lambda host, _: told.append(host.name)) as world:
            for name in "ab":
                world.add_host(name).deploy(Server, "server", policy=ONCE)
            for name in "ab":
                await world.call(name, lambda _, name=name: break_server(world.hosts[name]))
                told.append("goes on")
                await sleep(1)
            await sleep_forever()

    with pytest.raises(GaveUpError, match=r"no host is left: a/server ended .*; b/server ended"):
        run(main)
    assert [name for name in told if name != "goes on"] == ["a", "b"]


def test_hosts_that_give_up_together_end_the_block_with_one_error(run):
    async def main():
        async with LiveWorld() as world:
            for host in [world.add_host(name) for name in "ab"]:
                world._crash_after_giving_up(host, "its disk is full")
            await sleep_forever()

    with pytest.raises(GaveUpError, match="no host is left"):
        run(main)


def test_a_program_may_restart_a_host_that_has_given_up(run):
    async def restart(host, _reason):
        await sleep(5)
        host.machine.restart()

    async def main():
        async with LiveWorld(on_give_up=restart) as world:
            host = world.add_host("a")
            host.deploy(Server, "server", policy=ONCE)
            await world.call("a", lambda _: break_server(host))
            await sleep(6)
            assert await outcome(host.system, "a/server", Ask(1)) == Answer(1)

    run(main)


def test_an_actor_that_raises_gave_up_error_is_not_restarted():
    class Hopeless(Actor):
        async def on_start(self):
            raise GaveUpError("the data are damaged")

    with small_world() as world:
        lives = serve(world, Hopeless)
        world.run_for(10)

        assert len(lives) == 1
        assert world.given_up == [("b", "b/server cannot go on: the data are damaged")]


@pytest.mark.parametrize(("policy", "is_up"), [(None, False), (RestartPolicy(), True)])
def test_the_policy_of_a_class_applies_unless_the_deployment_has_one(policy, is_up):
    class Fragile(Server):
        restart_policy = ONCE

    with small_world() as world:
        serve(world, Fragile, policy=policy)
        ask(world, Fail("undeclared"))
        world.run_for(1)

        assert world.hosts["b"].machine.up == is_up
        assert bool(world.given_up) != is_up


class Buffer(Actor):
    """Writes to a server when it stops."""

    def __init__(self, target, events):
        self.target, self.events = target, events

    @handles
    async def note(self, note: Note) -> None:
        await sleep(0.1)
        self.events.append(note.number)

    async def on_stop(self):
        self.events.append(await outcome(self, self.target, Ask(7)))
        self.ref(self.target).send(Note(8))


@pytest.mark.slow
@pytest.mark.parametrize("hosts", ["aa", "ab", "ba"])
@pytest.mark.parametrize("error", [None, KeyError])
def test_an_actor_that_stops_can_use_those_that_were_deployed_before(run, hosts, error):
    events, servers = [], Lives()

    async def main():
        async with LiveWorld() as world:
            for name in "ab":
                world.add_host(name)
            world.hosts[hosts[0]].deploy(servers, "server")
            world.hosts[hosts[1]].deploy(lambda: Buffer(f"{hosts[0]}/server", events), "buffer")
            await sleep(0.1)
            for number in range(3):
                world.hosts["a"].system.ref(f"{hosts[1]}/buffer").send(Note(number))
            if error:
                raise error

    if error:
        with pytest.raises(error):
            run(main)
    else:
        run(main)

    assert events == [0, 1, 2, Answer(7)]
    assert servers.last.notes == [8]


def test_an_error_of_the_body_is_not_lost_if_the_shutdown_is_cancelled():
    async def main():
        with trio.move_on_after(0.15):
            async with LiveWorld() as world:
                host = world.add_host("a")
                host.deploy(lambda: Buffer("a/nobody", []), "buffer")
                await sleep(0.1)
                host.system.ref("a/buffer").send(Note(1))
                raise KeyError

    with pytest.raises(ExceptionGroup) as raised:
        run_on_loop("trio", main, jumping=True)
    assert raised.group_contains(KeyError)


def test_a_bug_of_the_last_actor_to_stop_is_raised(run):
    class Wrong(Actor):
        async def on_stop(self):
            raise AssertionError("a bug")

    async def main():
        async with LiveWorld() as world:
            world.add_host("a").deploy(Wrong, "wrong")
            await sleep(0.1)

    with pytest.raises(AssertionError, match="a bug"):
        run(main)


def test_children_stop_in_order_after_their_parent(run):
    events = []

    class Parent(Actor):
        async def on_start(self):
            self.spawn(Server, "server")
            self.spawn(lambda: Buffer("a/parent/server", events), "buffer")

        async def on_stop(self):
            for number in range(3):
                self.send("a/parent/buffer", Note(number))

    async def main():
        async with LiveWorld() as world:
            world.add_host("a").deploy(Parent, "parent")
            await sleep(0.1)

    run(main)

    assert events == [0, 1, 2, Answer(7)]


def test_a_deadline_while_children_stop_does_not_repeat_on_stop(run):
    stopped = []

    class Slow(Actor):
        async def on_start(self):
            if self.name == "parent":
                self.spawn(Slow, "child")

        async def on_stop(self):
            stopped.append(self.name)
            await sleep(2)

    async def main():
        async with LiveWorld(shutdown_seconds=3) as world:
            world.add_host("a").deploy(Slow, "parent")
            await sleep(0.1)

    run(main)

    assert stopped == ["parent", "parent/child"]


def test_a_deployed_actor_is_no_child_whatever_its_name(run):
    events = []

    async def main():
        async with LiveWorld() as world:
            host = world.add_host("a")
            host.deploy(Server, "shop")
            host.deploy(lambda: Buffer("a/shop", events), "shop/buffer")

    run(main)

    assert events == [Answer(7)]


def test_a_shutdown_waits_for_an_actor_to_start_if_it_has_messages(run):
    events = []

    class Late(Buffer):
        async def on_start(self):
            await sleep(0.3)

    async def main():
        async with LiveWorld() as world:
            host = world.add_host("a")
            host.deploy(Server, "server")
            host.deploy(lambda: Late("a/server", events), "buffer")
            host.system.ref("a/buffer").send(Note(1))

    run(main)

    assert events == [1, Answer(7)]


def shut_down_under(run, requests, **options):
    """End a world while another one sends it requests at given times; return their outcomes."""
    hub, outcomes = MemoryHub(), {}

    async def send(system, seconds, request):
        await sleep(seconds)
        outcomes[request] = await outcome(system, "b/server", request)

    async def read(system):
        with pytest.raises(ActorStoppedError):
            async with system.ref("b/server").open_stream(Count(1, seconds=1e6)) as stream:
                await anext(stream)

    async def main():
        async with LiveWorld() as clients, open_nursery() as nursery:
            system = clients.add_host("a", lambda _: hub.transport("a")).system
            async with LiveWorld(**options) as world:
                world.add_host("b", lambda _: hub.transport("b")).deploy(Server, "server")
                await sleep(0.1)
                nursery.start_soon(read, system)
                for seconds, request in requests:
                    nursery.start_soon(send, system, seconds, request)
                await sleep(1)
                began = system.now()
            outcomes["seconds"] = system.now() - began

    run(main)
    return outcomes


def test_a_shutdown_finishes_requests_in_flight_and_refuses_new_ones(run):
    outcomes = shut_down_under(run, [(0.9, SlowAsk(1, 0.3)), (1.1, Ask(2))])

    assert outcomes[SlowAsk(1, 0.3)] == Answer(1)
    assert isinstance(outcomes[Ask(2)], NotRunningError)
    assert outcomes["seconds"] == pytest.approx(0.2, abs=0.05)  # the stream is not waited for


def test_work_in_flight_gets_half_of_the_time(run, caplog):
    outcomes = shut_down_under(run, [(0, SlowAsk(1, 50))], shutdown_seconds=0.4)

    assert isinstance(outcomes[SlowAsk(1, 50)], ActorStoppedError)
    assert outcomes["seconds"] == pytest.approx(0.2, abs=0.05)
    assert "is stopped with 1 unanswered requests" in caplog.text


def test_actors_that_are_left_at_the_deadline_are_cancelled(run, caplog):
    class Stuck(Actor):
        async def on_stop(self):
            await sleep_forever()

    async def main():
        async with LiveWorld(shutdown_seconds=0.2) as world:
            host = world.add_host("a")
            host.deploy(Stuck, "stuck")
            await sleep(0.1)

    run(main)

    assert "has taken 0.2 s, so these are cancelled: a/stuck" in caplog.text


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_the_wait_for_it(run, number):
    async def send():
        await sleep(0.01)
        os.kill(os.getpid(), number)

    async def main():
        async with LiveWorld() as world, open_nursery() as nursery:
            nursery.start_soon(send)
            assert await world.wait_for_signal() == number

    before = signal.getsignal(signal.SIGTERM)
    run(main, jumping=False)
    assert signal.getsignal(signal.SIGTERM) == before


def test_a_second_signal_is_not_ignored_if_the_loop_had_a_handler_for_it():
    async def main():
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, print)
        async with LiveWorld() as world:
            loop.call_soon(os.kill, os.getpid(), signal.SIGTERM)
            await world.wait_for_signal()
            return signal.getsignal(signal.SIGTERM)

    assert run_on_loop("asyncio", main, jumping=False) == signal.SIG_DFL


@pytest.fixture
def usual_ctrl_c():
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    assert signal.signal(signal.SIGINT, before) is signal.default_int_handler


@pytest.mark.usefixtures("usual_ctrl_c")
@pytest.mark.parametrize(("presses", "expected"), [(1, ["stopped"]), (2, ["raised", "stopped"])])
def test_only_a_second_ctrl_c_is_raised_in_an_actor(run, presses, expected):
    steps = []

    class Busy(Actor):
        async def on_start(self):
            try:
                for _ in range(presses):
                    signal.raise_signal(signal.SIGINT)
            except KeyboardInterrupt:
                steps.append("raised")

        async def on_stop(self):
            steps.append("stopped")

    async def main():
        async with LiveWorld() as world:
            world.add_host("a").deploy(Busy, "busy")
            await sleep(9)

    with pytest.raises(KeyboardInterrupt):
        run(main)
    assert steps == expected


@pytest.mark.usefixtures("usual_ctrl_c")
def test_a_world_leaves_the_handler_of_ctrl_c_as_it_was(run):
    async def main():
        before = signal.getsignal(signal.SIGINT)
        async with LiveWorld(), LiveWorld():
            pass
        assert signal.getsignal(signal.SIGINT) is before

    run(main)


def test_a_crash_ends_the_shielded_work_of_an_actor(run):
    steps = []

    class Committer(Actor):
        async def on_start(self):
            with move_on_after(9, shield=True):
                steps.append("begun")
                await sleep(2)
            steps.append("committed")

    async def main():
        async with LiveWorld() as world:
            host = world.add_host("a")
            host.deploy(Committer, "committer")
            await sleep(1)
            host.machine.restart()
            await sleep(9)

    run(main)

    assert steps == ["begun", "begun", "committed"]
