"""Long outages: a part of the cluster is away until the chaos phase ends, or nearly so.

Components put up with the loss of others for a while, and only then act: a node is taken for lost,
its pods are evicted, a watch needs what was compacted. Most faults of a storm end before that. An
outage begins early or right before a step of the script, preferably at the host that the step is
about, and outlasts the timeouts between that and the end of the chaos phase.
"""

from collections.abc import Callable, Sequence
from typing import Final

import attrs

from kactors.cluster.addresses import APISERVER, ETCD
from kactors.faults.fault import Fault
from kactors.faults.host import Bounce
from kactors.faults.message import Hold
from kactors.faults.network import Isolate, Partition
from kactors.faults.when import At, Messages, Until
from kactors.scenario.storms.draw import Draw, period

__all__ = ["Moment", "outage"]

#: Of the chaos phase, an outage without a step begins in the first quarter, and ends in the last.
_EARLY: Final = 0.25
#: Maximum lead time of an outage before a step.
_BEFORE_S: Final = 3.0


@attrs.frozen
class Moment:
    """A step of a script as the target of outages.

    Attributes:
        at_s: when the step begins.
        host: the node that it is about; empty if it is about something else.
    """

    at_s: float
    host: str = ""


def outage(draw: Draw, moments: Sequence[Moment]) -> tuple[Fault, ...]:
    """Return one random outage; none if it does not fit the cluster.

    Args:
        moments: the steps of the scenario's script.
    """
    length_s = draw.chaos_s - draw.begin_s
    begin_s, host = draw.begin_s + _EARLY * length_s * draw.chance.random(), ""
    later = [moment for moment in moments if moment.at_s > draw.begin_s]
    if later and draw.chance.below(2):
        moment = draw.pick(later)
        begin_s = max(begin_s, moment.at_s - _BEFORE_S * draw.chance.random())
        begin_s = min(begin_s, moment.at_s)
        host = moment.host
    left_s = draw.chaos_s - begin_s
    end_s = draw.chaos_s - draw.pick((0.0, _EARLY * left_s * draw.chance.random()))
    span = period(begin_s, end_s)
    if host:
        return draw.pick((_node_down_faults, _node_isolation_faults))(draw, host, *span)
    kind: Callable[..., tuple[Fault, ...]] = draw.pick(
        (
            _node_down_faults,
            _node_isolation_faults,
            _nodes_cut_off,
            _apiserver_unaware,
            _master_isolation_faults,
        )
    )
    nodes = draw.topology.node_names
    return (
        kind(draw, draw.pick(nodes), *span) if nodes else _master_isolation_faults(draw, "", *span)
    )


def _node_down_faults(draw: Draw, node: str, start: At, end: Until) -> tuple[Fault, ...]:
    del draw
    return (Bounce(node, start=start, end=end),)


def _node_isolation_faults(draw: Draw, node: str, start: At, end: Until) -> tuple[Fault, ...]:
    del draw
    return (Isolate(node, start=start, end=end),)


def _nodes_cut_off(draw: Draw, node: str, start: At, end: Until) -> tuple[Fault, ...]:
    """Return faults that disconnect all nodes at once, which looks like a control plane failure."""
    del node
    groups = (draw.topology.master_names, draw.topology.node_names)
    return (Partition(groups, start=start, end=end),)


def _apiserver_unaware(draw: Draw, node: str, start: At, end: Until) -> tuple[Fault, ...]:
    """Return faults that cut an apiserver off from etcd, which compacts meanwhile."""
    del node
    messages = Messages("*", f"*/{ETCD}", f"{draw.named_master()}/{APISERVER}")
    return (Hold(messages, start=start, end=end),)


def _master_isolation_faults(draw: Draw, node: str, start: At, end: Until) -> tuple[Fault, ...]:
    del node
    master = draw.named_master()
    if not draw.budget.permits(master, start.seconds, end.seconds):
        return ()
    return (Isolate(master, start=start, end=end),)
