"""The recovery phase for members on simulated hosts, with whatever can be observed of them.

Its limits are generous. The harness knows neither how often such members send heartbeats and
reconnect, nor how many entries they send at a time, and TCP waits ever longer after each loss.
"""

from collections.abc import Callable
from typing import Final

from kactors.checking.raft_view import MemberView, members_text
from kactors.testing.raft.adapters.protocol import Capability
from kactors.testing.raft.checks.recovery_phase import Goal, RecoveryPhase, report
from kactors.testing.raft.hosted.stacks import Stack, stacks_of, standstill
from kactors.testing.raft.hosted.state import State
from kactors.testing.raft.schedules.schedule import Calm
from kactors.testing.raft.simulation.machine import REGISTERS
lazy from kactors.testing.raft.hosted.member import HostedProcess
lazy from kactors.testing.raft.hosted.world import HostedWorld

_TIMEOUTS: Final = 80
#: A single member has no split votes. Many never elect themselves, which each hunt must find out.
_TIMEOUTS_ALONE: Final = 10
#: Longer than a follower waits for a heartbeat.
_RESTING_TIMEOUTS: Final = 4
#: Linux tries to connect for 127 seconds, and waits up to 120 before it sends data again.
_TCP_NS: Final = 130 * 10**9
#: After this many requests without an answer, a client asks less often.
_EAGER_REQUESTS: Final = 20
_NO_MAJORITY: Final = "no majority follows the leader"
_NO_LASTING_TERM: Final = f"no term has lasted for {_RESTING_TIMEOUTS} election timeouts"
_NO_LASTING_LEADER: Final = f"no leader has lasted for {_RESTING_TIMEOUTS} election timeouts"


class _Leadership:
    """Watches the leader, which may be one of an earlier term that has not stepped down yet."""

    def __init__(self, world: "HostedWorld") -> None:
        self._world = world
        self._leader_and_term: tuple[int, int] | None = None
        self._since_ns = 0

    def is_undisputed(self) -> bool:
        """Return whether there is a leader, and no running member is in a later term."""
        supporters = self._supporters()
        return bool(supporters) and len(supporters) == len(self._world.running)

    def has_majority(self) -> bool:
        """Return whether there is a leader that a majority can still follow.

        A correct Raft may leave a minority in a later term, so that alone is no failure.
        """
        return 2 * len(self._supporters()) > len(self._world.processes)

    def has_lasted(self) -> bool:
        """Return whether one leader had a majority at each call in the last `_RESTING_TIMEOUTS`."""
        world, leader = self._world, self._world.leader()
        leader_and_term = None
        if leader is not None and leader.view is not None and self.has_majority():
            leader_and_term = leader.member, leader.view.term
        if leader_and_term is None or leader_and_term != self._leader_and_term:
            self._leader_and_term, self._since_ns = leader_and_term, world.now_ns
        return world.now_ns - self._since_ns >= _RESTING_TIMEOUTS * world.timeout_ns

    def _supporters(self) -> list[int]:
        """Return the running members that are in no later term than the leader, if there is one."""
        leader = self._world.leader()
        if leader is None or leader.view is None:
            return []
        states = _states(self._world)
        return [member for member, state in states.items() if state.term <= leader.view.term]


def recover(world: "HostedWorld", calm: Calm) -> None:
    """End the faults, and check that the cluster commits, converges and answers reads.

    Raises:
        Broken: the cluster does not recover, or violates a safety property.
    """
    world.resting, world.clients.active = True, False
    RecoveryPhase(world, Calm.MAJORITY if calm is Calm.QUORUM else calm).heal()
    clients, paths = world.clients, world.implementation.layout.paths
    writes: list[int | None] = []
    reads: list[int] = []
    leadership = _Leadership(world)

    def sees_commits() -> bool:
        return world.sees_logs and "commit_index" in paths

    def is_served() -> bool:
        if sees_commits() or world.implementation.answers:
            return any(map(clients.is_done, writes))
        return "role" not in paths or leadership.is_undisputed() or leadership.has_lasted()

    def write(attempt: int) -> None:
        writes.extend(map(clients.write, _asked(world, attempt)))

    if calm is Calm.QUIET and "role" in paths:
        _wait_for_retries(world)
    _wait(world, Goal.SERVES, is_served, write, lambda: "no new write is committed")
    highest = world.observer.highest

    def behind() -> list[int]:
        members = [process.member for process in world.running if sees_commits()]
        return [one for one in members if world.member(one).watch.state.commit_index < highest]

    # With further writes, because some members pass on their commit index only with new entries.
    _wait(
        world,
        Goal.CONVERGES,
        lambda: not behind(),
        write,
        lambda: f"{members_text(behind())} did not commit entry {highest}",
    )

    def read(attempt: int) -> None:
        reads.extend(clients.read(one) for one in _asked(world, attempt) for _ in range(REGISTERS))

    if Capability.READS in world.implementation.capabilities:
        _wait(
            world,
            Goal.READS,
            lambda: any(map(clients.is_served, reads)),
            read,
            lambda: "no read is answered",
        )
    if calm is Calm.QUIET:
        _wait_for_rest(world)


def _wait_for_retries(world: "HostedWorld") -> None:
    """Check that a leader repeats the entries of its own term without a further request.

    Source: the paper, section 5.3. Entries of earlier terms may wait for the next request.
    """

    def lacking() -> list[int]:
        view = leader.view if (leader := world.leader()) and world.sees_logs else None
        if view is None or view.last_term != view.term:
            return []
        return [member for member, state in _states(world).items() if _lacks(state, view)]

    def has_repeated() -> bool:
        return leadership.has_lasted() and not lacking()

    def problem() -> str:
        if members := lacking():
            return f"without a further write, {members_text(members)} did not get the last entry"
        return _NO_LASTING_LEADER

    # Only a leader that lasts shows what is lacking: an old one is about to step down, and a new
    # one may not have appended its first entry yet.
    leadership = _Leadership(world)
    _wait(world, Goal.SERVES, leadership.has_majority, _no_request, lambda: _NO_MAJORITY)
    _wait(world, Goal.RESTS, leadership.has_lasted, _no_request, lambda: _NO_LASTING_LEADER)
    _wait(world, Goal.CONVERGES, has_repeated, _no_request, problem)


def _lacks(state: State, leader: MemberView) -> bool:
    """Return whether a member's log ends before the leader's last entry, or has another there."""
    entry = state.entry(leader.last_index)
    if entry is None:
        return state.last_index < leader.last_index
    return entry.term not in (0, leader.last_term)  # a placeholder for a snapshot may have no term


def _wait_for_rest(world: "HostedWorld") -> None:
    """Check that there comes a time in which no member begins a new term, and the leader stays."""
    since_ns: dict[int, int] = {}
    sees_roles = "role" in world.implementation.layout.paths
    leadership = _Leadership(world)

    def has_term_lasted() -> bool:
        began_ns = since_ns.setdefault(world.coverage.term, world.now_ns)
        return world.now_ns - began_ns >= _RESTING_TIMEOUTS * world.timeout_ns

    def has_rested() -> bool:
        has_leader_lasted = not sees_roles or leadership.has_lasted()
        return has_term_lasted() and has_leader_lasted

    def problem() -> str:
        return _NO_LASTING_LEADER if has_term_lasted() else _NO_LASTING_TERM

    _wait(world, Goal.RESTS, has_rested, _no_request, problem)


def _states(world: "HostedWorld") -> dict[int, State]:
    """Return the state of each running member."""
    return {one.member: world.member(one.member).watch.state for one in world.running}


def _no_request(_attempt: int) -> None:
    """Leave the cluster idle."""


def _asked(world: "HostedWorld", attempt: int) -> list["HostedProcess"]:
    """Return the members that say they lead; without a known role, each member in turn."""
    running = [world.member(process.member) for process in world.running]
    if "role" in world.implementation.layout.paths:
        return [process for process in running if process.leads]
    return running[attempt % len(running) :][:1] if running else []


def _wait(
    world: "HostedWorld",
    goal: Goal,
    is_reached: Callable[[], bool],
    request: Callable[[int], None],
    problem: Callable[[], str],
) -> None:
    """Repeat a request until a goal is reached; record a violation if that takes too long."""
    longest = max(world.member(member).watch.state.last_index for member in world.processes)
    began_ns, timeout_ns = world.now_ns, world.timeout_ns
    # A leader may step back, and then send, one entry with each heartbeat.
    timeouts = _TIMEOUTS if len(world.processes) > 1 else _TIMEOUTS_ALONE
    limit_ns = (timeouts + longest) * timeout_ns + world.implementation.start_ms * 10**6
    limit_ns += min(_TCP_NS, 2 * began_ns) + world.sync_left_ns
    attempt, world.last_refusal = 0, ""  # an earlier one may be due to a fault
    earlier: list[Stack] = []
    earlier_ns = began_ns
    while not is_reached() and not world.is_exhausted:
        if world.now_ns - began_ns > limit_ns:
            has_leader = world.leader() or "role" not in world.implementation.layout.paths
            text = problem() if has_leader or goal is Goal.RESTS else "no member is the leader"
            text += f", {limit_ns / 1e9:.0f} s after the faults had ended"
            if goal is not Goal.CONVERGES and has_leader and world.last_refusal:
                text += f". The last exception of {world.last_refusal}"
            if world.errors:
                summaries = [error.summary for error in world.errors.values()]
                text += f". The members did not handle {'; '.join(summaries[:3])}"
            if world.evidence is not None:
                world.evidence.standstill = standstill(world, earlier, earlier_ns)
            if world.evidence is not None and len(world.running) < len(world.processes):
                world.evidence.connecting = [
                    (stack.member, stack.lines) for stack in stacks_of(world) if stack.is_connecting
                ]
            report(world, goal, text)
        if world.evidence is not None and attempt == timeouts:  # about half of the time is over
            earlier, earlier_ns = stacks_of(world), world.now_ns
        if attempt < _EAGER_REQUESTS or attempt % 8 == 0 or attempt % 8 == attempt // 8 % 8:
            request(attempt)
        attempt += 1
        world.run_for(timeout_ns // 2)
