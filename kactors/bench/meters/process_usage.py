"""The CPU time and the memory of other processes."""

from collections.abc import Iterable

from kactors.system import platforms


def is_running(pid: int) -> bool:
    """Return whether the times of a process can be read."""
    return platforms.process_state(pid) is not None


def with_descendants(pids: Iterable[int]) -> set[int]:
    """Return processes with all their children, and the children of those."""
    return set(platforms.with_descendants(pids))


def children_of(parent: int) -> set[int]:
    """Return the direct children of a process."""
    return {pid for pid, state in platforms.all_processes().items() if state.parent == parent}


def user_seconds(pids: Iterable[int]) -> float:
    """Return the CPU time that processes have used outside of the kernel so far; Linux only."""
    return sum(state.user_seconds for state in filter(None, map(platforms.process_state, pids)))


def cpu_seconds(pids: Iterable[int]) -> float:
    """Return the CPU time that processes have used so far."""
    states = filter(None, map(platforms.process_state, pids))
    return sum(state.cpu_seconds + state.children_seconds for state in states)


def peak_memory(pids: Iterable[int]) -> int | None:
    """Return the largest resident memory that one of the processes has had, in bytes."""
    return max(filter(None, map(platforms.peak_memory, pids)), default=None)
