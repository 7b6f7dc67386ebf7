"""The base class for adapters of users' own Rafts."""

from typing import Any

import attrs
import pytest

from kactors.testing.raft import (
    AIMED,
    Adapter,
    Calm,
    Inconclusive,
    Knobs,
    NotChecked,
    Schedule,
    Seat,
    Trait,
    explain,
    nth_schedule,
    run,
    survives,
)
from kactors.testing.raft.adapters.meanings import Other
from kactors.testing.raft.checks.coverage import possible_states
from kactors.testing.raft.run import recover
from kactors.testing.raft.schedules.schedule import Origin
from kactors.testing.raft.simulation.world import World
from tests.guides.programs import load

MINIMAL = load("minimal_raft")


class Smallest(Adapter):
    """An adapter with nothing but what has to be there."""

    def new_disk(self, member: int) -> Any:
        """Return an empty disk."""
        del member
        return MINIMAL.Disk()

    def start(self, seat: Seat) -> Any:
        """Start a member."""
        return MINIMAL.Node(seat)


class WithoutBase:
    """An adapter that has every method itself."""

    name = "a Raft without a base class"
    capabilities: frozenset[Any] = frozenset()

    def bootstrap(self, member: int, voters: tuple[int, ...]) -> Any:
        """Return an empty disk."""
        del member, voters
        return MINIMAL.Disk()

    def empty(self, member: int) -> Any:
        """Refuse: members neither join nor rejoin."""
        raise AssertionError(member)

    def start(self, seat: Seat) -> Any:
        """Start a member."""
        return MINIMAL.Node(seat)

    def promises(self, sender: int, to: int, message: Any) -> tuple[Any, ...]:
        """Return nothing."""
        del sender, to, message
        return ()

    def describe(self, message: Any) -> str:
        """Return the message as Python shows it."""
        return repr(message)


@pytest.mark.parametrize("adapter", [Smallest(), WithoutBase()], ids=lambda mutant: mutant.name)
def test_an_adapter_is_tested_with_and_without_the_base_class(adapter: Any) -> None:
    survives(Schedule(seed=1), adapter)


def test_capabilities_may_be_a_plain_set() -> None:
    assert possible_states(set()) == possible_states(frozenset())


class Unhurried(MINIMAL.Node):
    """A leader that sends entries only with its heartbeats."""

    is_ticking = False

    def tick(self):
        self.is_ticking = True
        super().tick()
        self.is_ticking = False

    def send_append(self, other):
        if self.is_ticking:
            super().send_append(other)


class Timed(Smallest):
    """Starts such members, and is held to the tighter limits of declared timers."""

    traits = frozenset({Trait.TIMERS})
    meaning = staticmethod(lambda _: Other())

    def start(self, seat):
        return Unhurried(seat)


@pytest.mark.slow
@pytest.mark.parametrize("calm", [Calm.ALL, Calm.QUORUM])
def test_a_leader_may_step_back_and_then_send_one_entry_with_each_heartbeat(calm: Calm) -> None:
    knobs = Knobs(members=2, election_ticks=6, heartbeat_ticks=3, load_ms=0)
    world = World(Timed(), knobs, seed=1, liveness=False)
    disk = world.processes[1].storage
    disk.term, disk.log = 1, [(1, b"")] * 300
    world.begin()

    recover(world, calm)

    assert world.processes[2].machine.index > 300


@pytest.mark.slow
@pytest.mark.parametrize("number", [40, pytest.param(193, marks=pytest.mark.nightly)])
@pytest.mark.reports("liveness-not-checked", "liveness-not-checked/drawn")
def test_leaders_that_rare_heartbeats_depose_need_not_catch_up(number: int) -> None:
    class Untimed(Timed):
        traits = frozenset()

    drawn = nth_schedule(0, number, Untimed, AIMED)

    with pytest.warns(NotChecked, match="with heartbeats as rare as elections"):
        survives(drawn, Untimed)
    with pytest.raises(Inconclusive, match="with heartbeats as rare as elections"):
        survives(attrs.evolve(drawn, origin=Origin.WRITTEN), Untimed)


@pytest.mark.slow
def test_rare_heartbeats_do_not_excuse_a_leader_that_has_lasted() -> None:
    class Stubborn(MINIMAL.Node):
        def answer_append(self, leader, term, before, before_term, entries, commit):
            own = self.entry(before + 1)
            if term == self.term and entries and own and own != entries[0]:
                self.role = MINIMAL.Role.FOLLOWER
                self.wait_again()
            else:
                super().answer_append(leader, term, before, before_term, entries, commit)

    class NeverTruncates(Smallest):
        start = staticmethod(Stubborn)

    outcome = run(nth_schedule(0, 92, NeverTruncates, AIMED), NeverTruncates)

    assert "reach the same state" in outcome.violation.invariant


def test_a_failure_of_an_adapter_without_a_name_and_descriptions_can_be_read() -> None:
    """The base class names the implementation, and shows the parts of messages that are tuples."""

    class Forgetful(MINIMAL.Node):  # type: ignore[misc, name-defined] # loaded at run time
        """A member that loses its log in memory when it leads."""

        def persisted(self, number: int) -> None:
            """Commit what no other member has."""
            super().persisted(number)
            self.commit = len(self.log)

    class Broken(Smallest):
        """Starts such members."""

        def start(self, seat: Seat) -> Any:
            """Start a member."""
            return Forgetful(seat)

    text = str(explain(Schedule(seed=1), Broken()))

    assert "\nthe Raft under test violates " in text
    assert "vote? 1 0 0" in text


def test_the_base_class_asks_for_the_two_methods_that_are_missing() -> None:
    """They are named when the adapter is made, and not in the middle of a run."""
    with pytest.raises(TypeError, match=r"new_disk.*start"):
        Adapter()  # type: ignore[abstract] # that is the point
