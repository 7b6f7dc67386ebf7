"""Long outages: a part of the cluster is away until the chaos phase ends, or nearly so.

Components put up with the loss of others for a while, and only then act: a node is taken for lost,
its pods are evicted, a watch needs what was compacted. Most faults of a storm end before that. An
outage begins early or right before a step of the script, preferably at the host that the step is
about, and outlasts the timeouts between that and the end of the chaos phase.
"""

from collections.abc import Sequence
from typing import Final

import attrs

from kactors.cluster.addresses import APISERVER, ETCD
from kactors.faults.fault import Fault
from kactors.faults.host import Bounce
from kactors.faults.message import Hold
from kactors.faults.network import Isolate, Partition
from kactors.faults.when import Messages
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
    start, end = period(begin_s, end_s)
    if host:
        return (draw.pick((Bounce, Isolate))(host, start=start, end=end),)
    kind = draw.pick(("node down", "node isolated", "all nodes", "apiserver", "master"))
    nodes = draw.topology.node_names
    node = draw.pick(nodes) if nodes else ""
    match kind if nodes else "master":
        case "node down":
            return (Bounce(node, start=start, end=end),)
        case "node isolated":
            return (Isolate(node, start=start, end=end),)
        case "all nodes":  # which looks like a failure of the control plane
            return (Partition((draw.topology.master_names, nodes), start=start, end=end),)
        case "apiserver":  # it hears nothing from etcd, which compacts meanwhile
            messages = Messages("*", f"*/{ETCD}", f"{draw.named_master()}/{APISERVER}")
            return (Hold(messages, start=start, end=end),)
    master = draw.named_master()
    is_permitted = draw.budget.permits(master, start.seconds, end.seconds)
    return (Isolate(master, start=start, end=end),) if is_permitted else ()
