"""`StopActor` keeps one actor down while its host refuses the actor's callers."""

import pytest

from kactors.actors import Actor, Request, RestartCondition, RestartPolicy, World, serves
from kactors.actors.errors import NotRunningError
from kactors.faults import (
    ActorStarted,
    At,
    Bounce,
    FaultPlan,
    For,
    KillActor,
    Pause,
    StopActor,
    UntestedWarning,
    When,
)
from kactors.wire import message


@message("tests.faults.stop-actor.started")
class Started:
    """The time at which the server has started."""

    at: float


@message("tests.faults.stop-actor.ask")
class Ask(Request[Started]):
    """Asks the server when it has started."""


def new_world(*faults, policy=None):
    """Return a world with these faults, and the times at which its server has started."""
    world, starts = World(1), []

    class Server(Actor):
        async def on_start(self):
            starts.append(round(world.time, 1))

        @serves
        def ask(self, _: Ask) -> Started:
            return Started(float(starts[-1]))

    world.add_host("a").deploy(Server, "server", policy=policy)
    world.add_host("b")
    return world, starts, world.inject(FaultPlan(faults))


def stop(at, seconds):
    return StopActor("a/server", start=At(at), end=For(seconds))


def test_callers_are_refused_at_once_until_the_fault_ends():
    world, _, _ = new_world(stop(1, 10))

    async def ask(system):
        return await system.ref("a/server").request(Ask(), timeout=5)

    world.run_for(2)
    with pytest.raises(NotRunningError, match="a/server is kept down"):
        world.call("b", ask)
    assert world.time < 2.1
    world.run_for(10)
    assert world.call("b", ask) == Started(11.0)


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        ((stop(1, 4), stop(3, 5)), [0, 8]),
        ((stop(1, 8), Bounce("a", start=At(2), end=For(2))), [0, 9]),
        ((stop(1, 2), Bounce("a", start=At(2), end=For(4))), [0, 6]),
        ((Bounce("a", start=At(1), end=For(3)), stop(2, 5)), [0, 7]),
        ((Pause("a", start=At(1), end=For(5)), stop(2, 1)), [0, 6]),
    ],
)
def test_the_actor_starts_when_the_last_overlapping_fault_ends(faults, expected):
    world, starts, _ = new_world(*faults)
    world.run_for(20)
    assert starts == expected


@pytest.mark.parametrize(
    "policy", [RestartPolicy(intensity=0), RestartPolicy(RestartCondition.TEMPORARY)]
)
def test_the_supervisor_does_not_count_the_stop_as_a_failure(policy):
    world, starts, _ = new_world(stop(1, 1), stop(3, 1), policy=policy)
    world.run_for(5)
    assert starts == [0, 2, 4]
    assert not world.given_up


def test_healing_starts_an_actor_that_was_stopped_for_ever():
    world, starts, injector = new_world(StopActor("a/server", start=At(1), forever=True))
    world.run_for(5)
    injector.heal()
    world.run_for(1)
    assert starts == [0, 5]


def test_a_misspelled_actor_is_reported():
    world, _, _ = new_world(StopActor("a/sever", start=At(1), end=For(1)))
    with pytest.warns(UntestedWarning, match="no actor sever ran on a; there are server"), world:
        world.run_for(3)


def test_an_actor_can_be_killed_at_its_own_start():
    world, _, _ = new_world(KillActor("a/server", start=When(ActorStarted("a/server"))))
    with world:
        world.run_for(5)

        assert world.hosts["a"].system.cells["server"].lives == 2
