"""The two clocks of a member's machine: a monotonic one, and a wall clock that can be set."""

from typing import Final

from kactors.testing.raft.schedules.schedule import Effect
lazy from kactors.testing.raft.simulation.world import World

#: The wall clock at the start of a run, so far from the monotonic one that a mix-up shows.
EPOCH_NS: Final = 1_700_000_000 * 10**9


class Clocks:
    """The clocks of one machine. Both drift alike, and go on while the member is paused or down."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self._percent = 100
        #: The time of the world and of the machine when the rate was last changed.
        self._since_ns = self._then_ns = 0
        self._boot_ns = 0
        self._offset_ns = self._highest_offset_ns = 0
        self._unnoticed: list[Effect] = []

    @property
    def tick_ns(self) -> int:
        """The true duration of a tick."""
        return self._world.knobs.tick_ms * 1_000_000 * self._percent // 100

    def _elapsed_ns(self) -> int:
        return self._then_ns + (self._world.now_ns - self._since_ns) * 100 // self._percent

    def monotonic_ns(self) -> int:
        """Return the time since the member's start."""
        return self._elapsed_ns() - self._boot_ns

    def wall_ns(self) -> int:
        """Return the time since 1970, as the machine believes it to be."""
        while self._unnoticed:
            self._unnoticed.pop().felt = True
        return EPOCH_NS + self._elapsed_ns() + self._offset_ns

    def restart(self) -> None:
        """Let the monotonic clock begin again, as it does when a machine boots."""
        self._boot_ns = self._elapsed_ns()

    def drift(self, percent: int) -> None:
        """Let each second of the machine take this many percent of a true one."""
        self._then_ns, self._since_ns = self._elapsed_ns(), self._world.now_ns
        self._percent = percent

    def step(self, span_ns: int, effect: Effect) -> None:
        """Set the wall clock ahead, or back if the span is negative."""
        self._offset_ns += span_ns
        self._highest_offset_ns = max(self._highest_offset_ns, self._offset_ns)
        self._unnoticed.append(effect)

    def heal(self) -> None:
        """End the drift, and make up for every step back, so that no deadline is overdue by it."""
        self.drift(100)
        self._offset_ns = self._highest_offset_ns
