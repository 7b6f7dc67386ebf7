"""The layout of a drawn history: lanes for clients, columns for events, dots for the order.

The horizontal axis is the *order* of events, not their time: columns are as far apart as the labels
need, so that a microsecond and a timeout of ten seconds can be seen on one page.

Three kinds of numbers occur. A *position* is the number of an event (a call or a return) in the
`Timeline`. A *rank* is the number of an operation in the linearization, from 1. An *x* is a
horizontal coordinate in pixels; ``columns`` has the x of each position.
"""

from collections.abc import Sequence

import attrs

from kactors.checking.linearizability import Failure
from kactors.checking.operation import Operation
from kactors.checking.timeline import NEVER, Timeline, timeline

# All sizes are in pixels.
#: The least distance between two events.
GAP = 14
#: The least and the greatest width that a bar gets for its label.
LABEL_MIN = 26
LABEL_MAX = 300
#: The width of one character of a label.
CHARACTER = 6.6
#: The height of one row of a lane, and the space between two lanes.
LANE = 34
LANE_GAP = 10
#: The margin above the first lane.
TOP = 34


@attrs.frozen(kw_only=True)
class Bar:
    """The bar of one operation, in pixels.

    Attributes:
        label: the text, truncated to the bar's width.
        open_ended: whether the operation had not returned at the end of the drawing.
        rank: its number in the linearization, from 1; 0 if it is not part of it.
        dot: the x at which the operation takes effect, if it has a rank.
    """

    operation: Operation
    label: str
    left: float
    right: float
    top: float
    open_ended: bool
    rank: int
    dot: float


@attrs.frozen(kw_only=True)
class Lane:
    """The rows of one client, from ``top`` to ``bottom``."""

    client: str
    top: float
    bottom: float


@attrs.frozen(kw_only=True)
class Layout:
    """The coordinates of all elements, in pixels.

    Attributes:
        bars: the operations in the order of their calls.
        width: the total width.
        height: the total height.
        until: the x at which the shortest failing prefix ends.
        left_out: the number of earlier operations that are not shown.
    """

    bars: tuple[Bar, ...]
    lanes: tuple[Lane, ...]
    width: float
    height: float
    until: float
    left_out: int


def lay_out(failure: Failure, most: int) -> Layout:
    """Compute the layout for a failure; of many operations, only the ``most`` latest are shown."""
    shown = _latest_operations(failure, most)
    time = timeline(shown, in_rows=True)
    labels = [_label(operation) for operation in shown]
    end = len(time.events)
    columns = _event_columns(time, labels, end)
    ranks = {id(op): rank for rank, op in enumerate(failure.linearization, start=1)}
    dots = _effect_dots(time, columns, [ranks.get(id(operation), 0) for operation in shown])
    tops, lanes, height = _rows_and_lanes(shown, time)
    bars = []
    for index, operation in enumerate(shown):
        is_open = time.returned[index] > end
        left = columns[time.call[index]]
        right = columns[end] + 2 * GAP if is_open else columns[time.returned[index]]
        bars.append(
            Bar(
                operation=operation,
                label=_truncate_label(labels[index], right - left),
                left=left,
                right=right,
                top=tops[index],
                open_ended=is_open,
                rank=ranks.get(id(operation), 0),
                dot=min(dots[index], right),
            )
        )
    return Layout(
        bars=tuple(bars),
        lanes=lanes,
        width=columns[end] + 3 * GAP,
        height=height,
        until=columns[end],
        left_out=len(failure.prefix) - len(shown),
    )


def _latest_operations(failure: Failure, most: int) -> list[Operation]:
    """Return the ``most`` latest operations by their end, always including the blocked one."""
    time = timeline(failure.prefix, in_rows=True)

    def end_position(index: int) -> int:
        return time.call[index] if time.returned[index] == NEVER else time.returned[index]

    by_end = sorted(range(len(failure.prefix)), key=end_position)
    latest = [failure.prefix[index] for index in by_end[-most:]]
    if not any(operation is failure.blocked for operation in latest):
        latest[0] = failure.blocked
    chosen = {id(operation) for operation in latest}
    return [operation for operation in failure.prefix if id(operation) in chosen]


def _label(operation: Operation) -> str:
    return f"{operation.action} → {operation.answer}"


def _truncate_label(label: str, width: float) -> str:
    room = max(1, int((width - 10) / CHARACTER))
    return label if len(label) <= room else label[: room - 1] + "…"


def _event_columns(time: Timeline, labels: Sequence[str], end: int) -> list[float]:
    """Return the x of each event up to ``end``, with space for the labels."""
    columns = [0.0] * (end + 1)
    for position in range(1, end + 1):
        event = time.events[position - 1]
        columns[position] = columns[position - 1] + GAP
        if event < 0:  # the return of the operation with the index ~event
            wanted = min(LABEL_MAX, max(LABEL_MIN, len(labels[~event]) * CHARACTER + 16))
            columns[position] = max(columns[position], columns[time.call[~event]] + wanted)
    return columns


def _effect_dots(time: Timeline, columns: Sequence[float], ranks: Sequence[int]) -> list[float]:
    """Return the x at which each operation takes effect, increasing with its rank."""
    dots = [0.0] * len(ranks)
    ranked = [index for index, rank in enumerate(ranks) if rank]
    # An operation takes effect right after its call, but not before the one with the rank before.
    # Those that follow the same event form a run, and share the space up to the next event.
    runs: dict[int, list[int]] = {}
    position = 0
    for index in sorted(ranked, key=lambda index: ranks[index]):
        position = max(position, time.call[index])
        runs.setdefault(position, []).append(index)
    for position, run in runs.items():
        left = columns[position]
        right = columns[position + 1] if position + 1 < len(columns) else left + GAP
        for number, index in enumerate(run, start=1):
            dots[index] = left + (right - left) * number / (len(run) + 1)
    return dots


def _rows_and_lanes(
    shown: Sequence[Operation], time: Timeline
) -> tuple[list[float], tuple[Lane, ...], float]:
    """Return the top of each operation's row, the lanes of all clients, and the total height."""
    rows: dict[str, list[int]] = {client: [] for client in sorted({op.client for op in shown})}
    row_of = []
    for index, operation in enumerate(shown):
        ends = rows[operation.client]
        free = [row for row, busy_until in enumerate(ends) if busy_until < time.call[index]]
        if free:
            row = free[0]
            ends[row] = time.returned[index]
        else:
            row = len(ends)
            ends.append(time.returned[index])
        row_of.append(row)
    lanes = []
    top = float(TOP)
    for client, ends in rows.items():
        lanes.append(Lane(client=client, top=top, bottom=top + LANE * len(ends)))
        top = lanes[-1].bottom + LANE_GAP
    starts = {lane.client: lane.top for lane in lanes}
    tops = [starts[op.client] + LANE * row for op, row in zip(shown, row_of, strict=True)]
    return tops, tuple(lanes), top
