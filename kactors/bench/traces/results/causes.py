"""The causes of waits, according to the messages with which a scheduler rejects pods."""

import re
from collections import Counter
from collections.abc import Collection
from functools import lru_cache
from typing import Final

from kactors.bench.traces.gpu_sharing import GPU_MILLI, GpuShare
from kactors.scheduler.plugins.node_ports import NodePorts

#: The things that a pod lacks at the same time, on the same nodes or on different ones.
Cause = tuple[str, ...]

UNKNOWN: Final[Cause] = ("unknown",)
REST_OF_GANG: Final[Cause] = ("the rest of the gang",)
A_NODE: Final[Cause] = ("a node",)
POD_LIMIT: Final = "the limit on pods"

_REJECTION: Final = re.compile(r"0/(\d+) nodes are available: (.+?)\.(?: |$)")
_COUNTED: Final = re.compile(r"(?:^|, )(\d+) (.+?)(?=, \d+ |$)")
#: The beginnings of the reasons for which a node is rejected before its resources are looked at.
_CLOSED: Final = {
    "node(s) didn't match Pod's node affinity": "node selectors",
    "node(s) didn't satisfy plugin(s) [NodeAffinity]": "node selectors",
    "node(s) had untolerated taint": "taints",
    "node(s) were unschedulable": "cordons",
}
_NAMES: Final = {"Too many pods": POD_LIMIT, GpuShare.reason: GPU_MILLI}


@lru_cache(maxsize=256)
def cause_of(message: str, *, own_node: bool = False) -> Cause:
    """Return the cause in a message of kube-scheduler's form.

    If every node that the pod may use lacks one thing, what only some of them lack is left out.
    With ``own_node``, the pod may not use the nodes where its own gang has taken its port.

    Example:
        >>> cause_of("0/3 nodes are available: 1 Insufficient cpu, 3 Insufficient memory.")
        ('memory',)
    """
    if message.startswith("no nodes available"):
        return A_NODE
    if message.startswith("the pod group needs"):
        return REST_OF_GANG
    rejection = _REJECTION.match(message)
    if rejection is None:
        return UNKNOWN
    closed: Counter[str] = Counter()
    lacking: Counter[str] = Counter()
    # The reason of a PreFilter plugin has no number, and holds for all nodes.
    for count, reason in _COUNTED.findall(rejection[2]) or [rejection.groups()]:
        if start := next(filter(reason.startswith, _CLOSED), None):
            closed[_CLOSED[start]] += int(count)
        else:
            lacking[_NAMES.get(reason) or reason.removeprefix("Insufficient ")] += int(count)
    usable = int(rejection[1]) - closed.total()
    if own_node:
        usable -= lacking.pop(NodePorts.REFUSED.reasons[0], 0)
    everywhere = [name for name, count in lacking.items() if count >= usable]
    return (*sorted(everywhere or lacking), *sorted(closed)) or A_NODE


class Wait:
    """One wait of a pod for a node, divided among its causes.

    Attributes:
        cause: the present one.
    """

    __slots__ = ("_before", "_in_window", "_since_ns", "cause")

    def __init__(self, now_ns: int) -> None:
        self.cause = UNKNOWN
        self._since_ns = now_ns
        self._before: dict[str, int] = {}
        self._in_window = self._before

    def blame(self, cause: Cause, now_ns: int, window_ns: int) -> None:
        """Change the cause; this counts for nothing if the window still ends at ``window_ns``."""
        if cause != self.cause:
            self._in_window, self._before = self.until(window_ns), self.until(now_ns)
            self.cause, self._since_ns = cause, now_ns

    def until(self, end_ns: int, lacked: Collection[str] = ()) -> dict[str, int]:
        """Return the nanoseconds by cause, up to the present or to the end of the window.

        Args:
            lacked: what a node that the pod may use has lacked until now. A pod is not tried
                while it must fail, so this shows whether its last rejection is out of date.
        """
        if end_ns <= self._since_ns:
            return self._before if end_ns == self._since_ns else self._in_window
        name = " and ".join(self.cause)
        is_about_nodes = self.cause not in {UNKNOWN, REST_OF_GANG}
        if lacked and is_about_nodes and not any(part in lacked for part in self.cause):
            name += f", then {' and '.join(lacked)}"
        return {**self._before, name: self._before.get(name, 0) + end_ns - self._since_ns}
