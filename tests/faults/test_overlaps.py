"""Each fault keeps its promise beside other faults, of the same plan or of another one."""

import asyncio

import pytest

from kactors.actors import Actor, LiveWorld, World, handles
from kactors.faults import (
    At,
    Bounce,
    ClockDrift,
    Crash,
    Cut,
    Delivered,
    Drop,
    FaultPlan,
    Hold,
    Kill,
    LoseDisk,
    Messages,
    Pause,
    Point,
    Restart,
    SlowDisk,
    StopActor,
    Until,
    When,
)
from kactors.runtime import fail_after, sleep
from kactors.wire import message

pytestmark = pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")

TICKS = Messages("test.overlaps.tick")


@message("test.overlaps.tick")
class Tick:
    """Sent in the middle of each second."""

    number: int


class Sender(Actor):
    """Sends ten ticks."""

    async def on_start(self):
        self.start_soon(self._send_ticks)

    async def _send_ticks(self):
        await sleep(0.5)
        for number in range(10):
            self.ref("b/receiver").send(Tick(number))
            await sleep(1)


class Receiver(Actor):
    """Reports the number of each tick."""

    def __init__(self, report):
        self._report = report

    @handles
    def receive(self, tick: Tick) -> None:
        self._report(tick.number)


@pytest.fixture
def arrivals():
    """The second in which each tick has arrived."""
    return {}


@pytest.fixture
def world(arrivals):
    def note(number):
        arrivals[number] = int(world.time)

    with World(1) as world:
        world.add_host("a").deploy_process(Sender, "sender")
        world.add_host("b").deploy(lambda: Receiver(note), "receiver")
        yield world


def during(start, end):
    return {"start": At(start), "end": Until(end)}


def before_tick(number):
    return When(Delivered(where={"number": number}, before=True))


@pytest.mark.parametrize("is_one_plan", [True, False])
@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        ([Cut("a", "b", **during(1, 3)), Cut("a", "b", **during(1, 6))], "0-----6789"),
        ([Pause("b", **during(1, 3)), Pause("b", **during(2, 6))], "0666666789"),
        ([StopActor("b/receiver", **during(1, end)) for end in (3, 6)], "0-----6789"),
        ([Bounce("b", **during(1, 3)), LoseDisk("b", **during(2, 6))], "0-----6789"),
        ([Bounce("b", **during(1, 6)), LoseDisk("b", **during(2, 3))], "0-----6789"),
        ([Crash("b", start=At(1)), LoseDisk("b", **during(2, 3))], "0--3456789"),
        (
            [Pause("b", **during(1, 9)), Bounce("b", **during(2, 3)), Pause("b", **during(4, 5))],
            "0--3556789",
        ),
        ([Hold(TICKS, **during(1, 3)), Hold(TICKS, **during(2, 6))], "0666666789"),
        ([Hold(TICKS, **during(1, 3)), Drop(TICKS, **during(2, 6))], "0-----6789"),
        ([Drop(TICKS, count=1, start=before_tick(2), forever=True)], "01-3456789"),
        ([Kill("a", start=When(Point("send", "a"), 3), forever=True)], "01--------"),
    ],
)
def test_ticks_arrive_in_the_second_that_all_faults_allow(
    world, arrivals, faults, expected, is_one_plan
):
    for plan in [FaultPlan(faults)] if is_one_plan else faults:
        world.inject(plan)
    world.run_for(11)

    assert "".join(str(arrivals.get(number, "-")) for number in range(10)) == expected


def test_a_hold_does_not_keep_the_message_that_has_ended_it(world, arrivals):
    hold = Hold(TICKS, start=At(1), end=before_tick(3))
    world.inject(FaultPlan((hold, Crash("a", start=before_tick(9)))))
    world.run_for(5)

    assert arrivals == {0: 0, 1: 3, 2: 3, 3: 3, 4: 4}


def test_disks_and_clocks_recover_from_overlapping_plans(world):
    machine = world.hosts["a"].machine
    drift_ppm = machine.clock.drift_ppm
    for period in (during(1, 3), during(2, 6)):
        world.inject(FaultPlan((SlowDisk("a", **period), ClockDrift("a", 500, **period))))

    world.run_for(4)
    assert (machine.disk.faults.slowdown, machine.clock.drift_ppm) == (10, drift_ppm + 500)
    world.run_for(4)
    assert (machine.disk.faults.slowdown, machine.clock.drift_ppm) == (1, drift_ppm)


def test_healing_leaves_a_host_down_that_another_plan_has_crashed(world):
    injector = world.inject(Bounce("a", **during(1, 2)))
    world.inject(Crash("a", start=At(3)))
    world.run_for(4)
    injector.heal()

    assert not world.hosts["a"].machine.up


def test_a_restart_stays_felt_after_the_next_crash(world):
    faults = (Crash("a", start=At(1)), Restart("a", start=At(2)), Crash("a", start=At(4)))
    injector = world.inject(FaultPlan(faults))
    world.run_for(5)

    assert injector.counts()["Restart"].felt == 1


@pytest.mark.live
def test_a_live_message_waits_for_each_hold():
    async def main():
        async with LiveWorld(faults=True) as world:
            sender = world.add_host("a")
            world.add_host("b").deploy(lambda: Receiver(lambda _: None), "receiver")
            injectors = [world.inject(Hold(TICKS, start=At(0), forever=True)) for _ in range(2)]
            with fail_after(30):
                while not world.hooks.held:
                    await sleep(0.001)
                    sender.system.ref("b/receiver").send(Tick(0))
            injectors[0].heal()
            assert world.hooks.held
            injectors[1].heal()
            assert not world.hooks.held

    asyncio.run(main())
