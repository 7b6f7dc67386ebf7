"""Tests without faults, which distinguish a wrong adapter from a wrong protocol.

If an implementation of Raft cannot elect a leader, commit a write or restart without any fault, its
adapter is probably wrong. Each script consists of a cluster, a few steps, and one check.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final

import attrs

from kactors.testing.raft.knobs import Knobs
from kactors.testing.raft.process import Process
from kactors.testing.raft.protocol import Implementation
from kactors.testing.raft.run import RaftOutcome, run
from kactors.testing.raft.schedule import Schedule, fitted
from kactors.testing.raft.world import STOPPED, Broken, World

_MS: Final = 1_000_000
#: Virtual time for each step, in election timeouts.
_PATIENCE: Final = 40


class _Failed(Exception):
    """A test has failed; the message names the problem."""


@attrs.frozen
class _Script:
    """A cluster with the steps of all tests."""

    world: World

    def wait(self, reached: Callable[[], bool], problem: str) -> None:
        """Run until a condition holds."""
        knobs = self.world.knobs
        timeout_ns = knobs.election_ticks * knobs.tick_ms * _MS
        for _ in range(4 * _PATIENCE):
            if reached():
                return
            self.world.run_for(timeout_ns // 4)
        raise _Failed(f"{problem} within {_PATIENCE} election timeouts")

    def leader(self) -> Process:
        """Wait for a leader that all members follow, and return it."""
        world = self.world

        def agreed() -> bool:
            """Return whether all running members agree on the leader's term."""
            leader = world.leader()
            if leader is None or leader.view is None:
                return False
            term = leader.view.term
            return all(
                process.view is not None and process.view.term == term for process in world.running
            )

        self.wait(agreed, "no leader is elected")
        leader = world.leader()
        assert leader is not None, "it was there"
        return leader

    def write(self) -> None:
        """Propose a command, and wait until all members have applied it."""
        leader = self.leader()
        number = self.world.clients.write(leader)
        if number is None:
            raise _Failed(f"propose() of member {leader.member}, the leader, takes no command")
        self.wait(
            lambda: self.world.clients.is_acknowledged(number),
            "a write that the leader has accepted is not committed and applied",
        )
        index = leader.machine.index
        for process in self.world.running:
            self.wait(
                lambda process=process: process.machine.index >= index,  # type: ignore[misc]
                f"member {process.member} does not learn of a committed write",
            )

    def restart(self, process: Process) -> None:
        """Restart a member, and check that it has the saved state."""
        before = process.view
        process.crash(power=True)
        process.start()
        after = process.view
        assert before is not None, "it ran"
        assert after is not None, "it runs"
        for name, old, new in (
            ("term", before.term, after.term),
            ("log", before.last_index, after.last_index),
        ):
            if new < old:
                raise _Failed(
                    f"after a restart the {name} of member {process.member} is {new}, not {old}: "
                    "it was not saved, or is not read again"
                )


def _check_election(script: _Script) -> None:
    script.leader()


def _check_writes(script: _Script) -> None:
    script.write()
    script.write()


def _check_follower_refuses(script: _Script) -> None:
    leader = script.leader()
    follower = next(process for process in script.world.running if process is not leader)
    number = script.world.clients.write(follower)
    script.world.run_for(1000 * _MS)
    if number is not None and not script.world.clients.is_acknowledged(number):
        raise _Failed(
            f"propose() of member {follower.member}, a follower, takes a command and loses it: "
            "return False"
        )


def _check_log_is_readable(script: _Script) -> None:
    script.write()
    for process in script.world.running:
        view = process.view
        assert view is not None, "it runs"
        entry = process.core.entry(view.last_index)
        if entry is None or entry[0] != view.last_term:
            raise _Failed(
                f"the view of member {process.member} ends with entry {view.last_index} of term "
                f"{view.last_term}, but entry({view.last_index}) is {entry}"
            )


def _check_state_is_saved(script: _Script) -> None:
    script.write()
    for process in script.world.running:
        view, disk = process.view, process.storage
        assert view is not None, "it runs"
        held = (disk.term, disk.last_index)
        if held != (view.term, view.last_index):
            raise _Failed(
                f"the disk of member {process.member} holds term {held[0]} and {held[1]} entries, "
                f"its memory term {view.term} and {view.last_index} entries: not everything is "
                "saved"
            )


def _check_follower_restart(script: _Script) -> None:
    script.write()
    leader = script.leader()
    script.restart(next(process for process in script.world.running if process is not leader))
    script.write()


def _check_leader_restart(script: _Script) -> None:
    script.write()
    script.restart(script.leader())
    script.write()


def _check_restart_of_all(script: _Script) -> None:
    script.write()
    for process in list(script.world.running):
        script.restart(process)
    script.write()


def _check_survives_leader_crash(script: _Script) -> None:
    script.write()
    script.leader().crash(power=True)
    script.write()


#: Each with the size of its cluster.
_SCRIPTS: Final[tuple[tuple[int, Callable[[_Script], None]], ...]] = (
    (3, _check_election),
    (3, _check_writes),
    (3, _check_follower_refuses),
    (3, _check_log_is_readable),
    (3, _check_state_is_saved),
    (3, _check_follower_restart),
    (3, _check_leader_restart),
    (3, _check_restart_of_all),
    (3, _check_survives_leader_crash),
    (2, _check_writes),
    (5, _check_writes),
)


_WITH_CRASHES: Final = (
    _check_follower_restart,
    _check_leader_restart,
    _check_restart_of_all,
    _check_survives_leader_crash,
)


def check_adapter(implementation: Implementation) -> str | None:
    """Test an implementation without faults; return the first problem, or None."""
    problem = next(_adapter_problems(implementation), None)
    if problem is None:
        return None
    return (
        f"{implementation.name} does not work without faults, so its adapter or the basic protocol "
        f"is wrong: {problem}"
    )


def _adapter_problems(implementation: Implementation) -> Iterator[str]:
    if hasattr(implementation, "world_class"):
        first, second = (_quiet_run(implementation, 3) for _ in range(2))
        if first.digest != second.digest:
            yield "two runs with the same seed differ"
        return
    for members, steps in _SCRIPTS:
        problem = _run_script(implementation, members, steps)
        if problem is not None:
            yield f"in a cluster of {members}, {problem}"
    if _digest(implementation) != _digest(implementation):
        yield (
            "two runs with the same seed differ: take the time from tick() and the random number "
            "generator from the arguments, and do not iterate over sets"
        )


def _run_script(
    implementation: Implementation, members: int, steps: Callable[[_Script], None]
) -> str | None:
    world = World(implementation, Knobs(members=members, load_ms=0), seed=1)
    try:
        world.begin()
        steps(_Script(world))
    except _Failed as problem:
        return str(problem)
    except Broken as broken:
        if unsaved := _error_if_nothing_is_saved(world):
            return unsaved
        # The rules of declared traits find real bugs even without faults, and a hunt shows them.
        if world.rulebook.traits:
            return None
        # Crashes reveal bugs of protocols, too: a hunt explains those better.
        is_finding = steps in _WITH_CRASHES and not broken.violation.invariant.startswith(STOPPED)
        return None if is_finding else str(broken)
    return None


def _error_if_nothing_is_saved(world: World) -> str:
    """Return an error if a member saves nothing; empty otherwise."""
    for process in world.running:
        if process.view is not None and process.view.term > process.storage.term == 0:
            term = process.view.term
            return f"member {process.member} is in term {term}, and has saved nothing on its disk"
    return ""


def _digest(implementation: Implementation) -> tuple[int, int]:
    """Return a fingerprint of a run without faults."""
    world = World(implementation, Knobs(members=3, load_ms=0), seed=1)
    with suppress(Broken):  # left to the hunt
        world.begin()
        _Script(world).write()
    return world.network.fingerprint, world.steps


def elects_alone(implementation: Implementation) -> bool:
    """Return whether a cluster of one member elects a leader; some implementations need two."""
    if hasattr(implementation, "world_class"):
        return _quiet_run(implementation, 1).violation is None
    return _run_script(implementation, 1, _check_writes) is None


def _quiet_run(implementation: Implementation, members: int) -> RaftOutcome:
    return run(fitted(Schedule(Knobs(members=members), seed=1), implementation), implementation)
