"""The CPU time of each scheduler plugin."""

from collections.abc import Iterator


class PluginTimes:
    """The number of calls and the time of each plugin by extension point.

    The vector implementation computes results for all nodes at once, and is listed separately.
    """

    def __init__(self) -> None:
        self._spent: dict[tuple[str, str], list[int]] = {}
        self._running: list[int] = []

    def enter(self) -> None:
        """Record the start of a call, which may be nested."""
        self._running.append(0)

    def leave(self, point: str, plugin: str, spent_ns: int) -> None:
        """Record the end of a call; the time of nested calls is not included."""
        inner = self._running.pop()
        totals = self._spent.setdefault((point, plugin), [0, 0])
        totals[0] += 1
        totals[1] += spent_ns - inner
        if self._running:
            self._running[-1] += spent_ns

    def rows(self) -> Iterator[tuple[str, str, int, float]]:
        """Yield extension point, plugin, number of calls and seconds, the most expensive first."""
        by_time = sorted(self._spent.items(), key=lambda row: -row[1][1])
        for (point, plugin), (calls, spent) in by_time:
            yield point, plugin, calls, spent / 1e9
