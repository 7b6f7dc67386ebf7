"""The change from the plain to the vector algorithm has no effect on any decision."""

from kactors.runtime.random import stream
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.growing import PLAIN_NODES_MAX
from tests.scheduler.vector.shapes import some_node, some_pod
from tests.seeds import for_seeds, usually


def decisions(seed, nodes, vector):
    chance, core = stream(seed, "shapes"), SchedulerCore(seed=seed, vector=vector)
    for number in range(nodes):
        core.node_changed(None, some_node(f"n{number}", chance), 0)
    for number in range(PLAIN_NODES_MAX // nodes + 15):
        core.pod_changed(None, some_pod(f"p{number}", chance), number)
        while (attempt := core.schedule_one(number)) is not None:
            yield repr((attempt.binding and attempt.binding.effects, attempt.effects))
            if attempt.binding:
                core.cycles.bound(attempt.binding)


@for_seeds(range(usually(2, nightly=20)))
def test_pods_go_to_the_same_nodes_as_with_vectors_from_the_start(seed):
    for nodes in (8, 250):
        assert list(decisions(seed, nodes, None)) == list(decisions(seed, nodes, True))
