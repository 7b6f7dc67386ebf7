"""The observer of clusters in real time: leaders by their renewals, and containers of nodes."""

from typing import Any

from kactors.api.objects import Object
from kactors.cluster.observer import RunningContainer
from kactors.scenario.live.observer import LiveObserver

SECOND = 1_000_000_000


class Truth:
    """One Lease."""

    renewed = "2026-01-01T00:00:00.000000Z"

    def get(self, resource: str, namespace: str, name: str) -> Object | None:
        """Return the Lease of schedulers; there is none of controllers."""
        assert (resource, namespace) == ("leases", "kube-system")
        spec = {"holderIdentity": "m2_x", "renewTime": self.renewed, "leaseDurationSeconds": 15}
        return {"spec": spec} if name == "kube-scheduler" else None


def test_a_leader_is_who_renews_whatever_its_clock_says() -> None:
    truth: Any = Truth()
    now = [1000 * SECOND]
    observer = LiveObserver(truth, lambda: now[0])
    assert observer.scheduler_leader() == "m2"
    assert observer.controller_manager_leader() is None
    now[0] += 16 * SECOND
    assert observer.scheduler_leader() is None
    truth.renewed = "2025-01-01T00:00:00.000000Z"  # a year back, and new
    assert observer.scheduler_leader() == "m2"


def test_nothing_runs_on_a_node_that_was_killed() -> None:
    truth: Any = Truth()
    observer = LiveObserver(truth, lambda: 0)
    observer._running = [
        RunningContainer(node, "default", f"web-{node}", "uid", "main", "", "", 0, "")
        for node in ("n1", "n2")
    ]
    observer.forget("n1")
    assert [container.node for container in observer.running()] == ["n2"]
