"""The observer of clusters in real time: leaders by their renewals, and containers of nodes."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.cluster.live.events import Seen
from kactors.runtime import sim
from kactors.scenario import Gone
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.live.observer import LiveObserver, LiveTruth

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
    observer = LiveObserver(truth, lambda: now[0], lambda _: True)
    assert observer.scheduler_leader() == "m2"
    assert observer.controller_manager_leader() is None
    now[0] += 16 * SECOND
    assert observer.scheduler_leader() is None
    truth.renewed = "2025-01-01T00:00:00.000000Z"  # a year back, and new
    assert observer.scheduler_leader() == "m2"


def test_a_leader_ends_with_its_host_although_its_lease_lasts() -> None:
    truth: Any = Truth()
    down = {"m2"}
    observer = LiveObserver(truth, lambda: 0, lambda host: host not in down, Seen("m2"))
    observer.forget("m2")
    assert (observer.scheduler_leader(), observer.etcd_leader()) == (None, None)
    down.clear()
    assert observer.scheduler_leader() is None
    truth.renewed = "2026-01-01T00:00:20.000000Z"
    assert observer.scheduler_leader() == "m2"


def test_a_kind_in_place_of_its_resource_is_refused() -> None:
    view: Any = SimpleNamespace(truth=LiveTruth(lambda: 0))
    with pytest.raises(InvalidScenario, match="give the plural in lower case"):
        Gone("Pod").missing(view)


class Cluster:
    """One pod, whose container runs on the node n1."""

    def __init__(self) -> None:
        self.pods: dict[tuple[str, str], Object] = {("default", "db-0"): {"metadata": {"uid": "u"}}}
        self.up = True
        self.before_answer: Callable[[], None] = lambda: None
        truth: Any = self
        self.observer = LiveObserver(truth, lambda: 0, lambda _: self.up)

    def objects(self, _: str) -> dict[tuple[str, str], Object]:
        """Return the pods."""
        return self.pods

    def get(self, *_: str) -> None:
        """Find no Lease."""

    async def request(self, *_: object, timeout: float) -> Any:
        """Answer as the kubelet."""
        del timeout
        self.before_answer()
        return SimpleNamespace(containers=[SimpleNamespace(pod_uid="u", container="main")])

    def kill(self) -> None:
        """Kill the node."""
        self.up = False
        self.observer.forget("n1")

    def look(self) -> list[str]:
        """Update the observer, and return the running pods."""
        requester: Any = self
        sim.run(lambda: self.observer.look(requester, ("n1",)))
        return [container.pod for container in self.observer.running()]


def test_nothing_runs_on_a_node_that_was_killed_while_it_answered() -> None:
    cluster = Cluster()
    assert cluster.look() == ["db-0"]
    cluster.before_answer = cluster.kill
    assert cluster.look() == []


def test_the_container_of_a_pod_that_was_deleted_by_force_is_still_seen() -> None:
    cluster = Cluster()
    assert cluster.look() == ["db-0"]
    cluster.pods.clear()
    assert cluster.look() == ["db-0"]
