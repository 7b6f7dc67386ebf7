"""The index of the nodes on which each host port is in use."""

from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.vector.columns import Columns
from tests.scheduler.making import node, pod


def test_a_port_is_looked_for_only_on_the_nodes_that_have_had_it():
    core = SchedulerCore(SchedulerConfig())
    for name in "ab":
        core.node_changed(None, node(name), 0)
    nodes = [*core.cache.snapshot().nodes]
    columns = Columns(nodes)
    user = pod("p", node_name="a", ports=[{"hostPort": 80, "hostIP": "192.0.2.1"}])

    def taken(address):
        columns.touch(0)
        return columns.ports_taken([("TCP", address, 80)]).tolist()

    assert taken("192.0.2.1") == [False, False]
    nodes[1] = None  # Any look at this node would raise an exception.
    core.pod_changed(None, user, 0)
    assert (taken("192.0.2.1"), taken("192.0.2.2")) == ([True, False], [False, False])
    core.pod_changed(user, None, 0)
    assert taken("192.0.2.1") == [False, False]
