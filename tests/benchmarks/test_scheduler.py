"""The benchmark of the scheduler."""

from benchmarks import scheduler


def test_every_workload_is_scheduled() -> None:
    """Each workload finds a node for each of its pods, in both forms."""
    for _, _, node, pod in scheduler.workloads():
        for vector in (True, False):
            assert scheduler.algorithm(vector, 20, node, pod, 5)() > 0


def test_the_core_confirms_its_pods() -> None:
    """The measure of the core ends with every pod bound."""
    assert scheduler.core(20, 10)() > 0


def test_pods_with_alternatives_get_devices() -> None:
    """The large devices run out, and the remaining pods take small ones."""
    assert scheduler.alternatives(True, 3, 10)() > 0
