"""Tests of what happens to nodes that fall silent, and to their pods, before an apiserver."""

import pytest

from kactors.api.features import MINOR
from kactors.api.meta import get_condition, is_being_deleted
from kactors.api.objects import Object, replaced
from kactors.api.times import format_micro_time
from kactors.controllers.node_lifecycle.controller import EXCLUDED, NodeLifecycleController
from kactors.controllers.node_lifecycle.decisions import EvictionRates, ready_status
from kactors.controllers.taint_eviction import TaintEvictionController
from kactors.transport.latency import Constant
from kactors.transport.link import ANY, LinkRule
from tests.controllers.cluster import ControlPlane, LifecycleApiServer
from tests.controllers.objects import make, node, pod


class Nodes:
    """A control plane with nodes that renew their Leases as long as they live."""

    def __init__(self, plane: ControlPlane, *zones: str, minor: int = MINOR) -> None:
        self.plane = plane
        self.silent: set[str] = set()
        self.names = [f"n{number}" for number, _ in enumerate(zones)]
        plane.run(NodeLifecycleController, TaintEvictionController, minor=minor)
        for name, zone in zip(self.names, zones, strict=True):
            labels = {"topology.kubernetes.io/zone": zone}
            plane.create("nodes", node(name, labels=labels))
            plane.create("leases", make("coordination.k8s.io/v1", "Lease", name,
                                        namespace="kube-node-lease", spec={}))  # fmt: skip

    def live(self, seconds: float) -> None:
        """Let time pass."""
        for _ in range(int(seconds / 5)):
            now = format_micro_time(self.plane.world.hosts["c"].machine.clock.wall_ns())
            for name in self.names:
                if name not in self.silent:
                    key = ("coordination.k8s.io", "leases", "kube-node-lease", name)
                    lease = self.plane.objects("leases")[f"kube-node-lease/{name}"]
                    self.plane.store.write(key, replaced(lease, now, "spec", "renewTime"))
            self.plane.settle(5.0)

    def taints(self, name: str) -> list[tuple[str, str]]:
        """Return key and effect of a node's taints."""
        found = self.plane.objects("nodes")[name]["spec"].get("taints") or []
        return sorted((taint["key"].rpartition("/")[2], taint["effect"]) for taint in found)

    def tainted(self) -> int:
        """Return from how many nodes pods are sent away."""
        return sum(("unreachable", "NoExecute") in self.taints(name) for name in self.names)


def bound(name: str, to: str, seconds: int | None = 300) -> Object:
    """Return a ready pod on a node that tolerates silence for some time."""
    toleration: Object = {"operator": "Exists", "effect": "NoExecute"}
    if seconds is not None:
        toleration["tolerationSeconds"] = seconds
    return pod(name, node=to, ready=True, spec={"nodeName": to, "tolerations": [toleration]})


@pytest.mark.slow
def test_a_silent_node_loses_its_pods_in_time() -> None:
    """After 50 s of silence a node is Unknown and tainted, 300 s later its pods are deleted."""
    with ControlPlane() as plane:
        nodes = Nodes(plane, "a", "a", "a", "a")
        plane.create("pods", bound("patient", "n0"))
        plane.create("pods", bound("faithful", "n0", None))
        plane.create("pods", bound("elsewhere", "n1"))
        nodes.live(20)
        assert nodes.taints("n0") == []
        nodes.silent.add("n0")
        nodes.live(45)
        assert ready_status(plane.objects("nodes")["n0"]) == "True"
        nodes.live(15)
        assert ready_status(plane.objects("nodes")["n0"]) == "Unknown"
        assert nodes.taints("n0") == [("unreachable", "NoExecute"), ("unreachable", "NoSchedule")]
        condition = get_condition(plane.objects("pods")["default/patient"], "Ready")
        assert condition is not None
        assert condition["status"] == "False"
        nodes.live(285)
        assert not is_being_deleted(plane.objects("pods")["default/patient"])
        nodes.live(20)
        gone = plane.objects("pods")["default/patient"]
        assert is_being_deleted(gone)
        assert (get_condition(gone, "DisruptionTarget") or {})["reason"] == "DeletionByTaintManager"
        assert not is_being_deleted(plane.objects("pods")["default/faithful"])
        assert not is_being_deleted(plane.objects("pods")["default/elsewhere"])


@pytest.mark.slow
def test_a_node_that_comes_back_keeps_its_pods() -> None:
    """Taints are taken back, and no pod is deleted later."""
    with ControlPlane() as plane:
        nodes = Nodes(plane, "a", "a", "a", "a")
        plane.create("pods", bound("patient", "n0"))
        nodes.live(10)
        nodes.silent.add("n0")
        nodes.live(60)
        assert nodes.tainted() == 1
        nodes.silent.clear()

        def well(it: Object) -> Object:
            ready = {"type": "Ready", "status": "True", "reason": "KubeletReady"}
            return replaced(it, [ready], "status", "conditions")

        plane.update("nodes", "n0", well, status=True)
        nodes.live(10)
        assert nodes.taints("n0") == []
        nodes.live(400)
        assert not is_being_deleted(plane.objects("pods")["default/patient"])


def test_a_small_disrupted_zone_is_left_alone() -> None:
    """No node of a small zone is emptied when most are silent; in a healthy zone, one is."""
    with ControlPlane() as plane:
        nodes = Nodes(plane, "a", "a", "a", "a", "b", "b", "b")
        nodes.live(20)
        nodes.silent |= {"n0", "n1", "n2", "n4"}
        nodes.live(120)
        assert [("unreachable", "NoSchedule") in nodes.taints(name) for name in nodes.names] == [
            True, True, True, False, True, False, False,
        ]  # fmt: skip
        assert nodes.tainted() == 1
        assert ("unreachable", "NoExecute") in nodes.taints("n4")


def test_when_all_are_silent_nothing_happens() -> None:
    """If all nodes of all zones are silent, we are cut off: taints are taken back until we know."""
    with ControlPlane() as plane:
        nodes = Nodes(plane, "a", "a", "b", "b")
        nodes.live(10)
        nodes.silent.add("n0")
        nodes.live(60)
        assert nodes.tainted() == 1
        nodes.silent |= set(nodes.names)
        nodes.live(120)
        assert nodes.tainted() == 0
        nodes.silent -= {"n2", "n3"}

        def well(it: Object) -> Object:
            return replaced(it, [{"type": "Ready", "status": "True"}], "status", "conditions")

        for name in ("n2", "n3"):
            plane.update("nodes", name, well, status=True)
        nodes.live(60)
        assert nodes.tainted() == 2


def test_many_silent_nodes_are_told_at_the_same_time() -> None:
    """With writes of a second each, sixteen nodes take a few seconds, not sixteen and more."""
    with ControlPlane() as plane:
        nodes = Nodes(plane, *"ab" * 10)
        nodes.live(10)
        slow = LinkRule(latency=Constant(1.0))
        plane.world.network.rules.set("slow", "kcm", ANY, slow)
        nodes.silent |= set(nodes.names[:16])
        nodes.live(50)
        assert silent(nodes) == 0
        plane.settle(10.0)
        assert silent(nodes) == 16


def silent(nodes: Nodes) -> int:
    """Return how many nodes are said to be silent."""
    return sum(ready_status(node) == "Unknown" for node in nodes.plane.objects("nodes").values())


def test_nodes_have_the_older_names_of_their_labels() -> None:
    """Manifests that select nodes by them find some."""
    with ControlPlane() as plane:
        plane.run(NodeLifecycleController)
        plane.create("nodes", node("n1", labels={"kubernetes.io/os": "linux"}))
        plane.settle()

        labels = plane.objects("nodes")["n1"]["metadata"]["labels"]

    assert labels == {"kubernetes.io/os": "linux", "beta.kubernetes.io/os": "linux"}


def test_pods_are_marked_once_for_each_silence() -> None:
    """What a kubelet says after that stays, though its node is not known to be ready yet."""
    with ControlPlane() as plane:
        nodes = Nodes(plane, "a", "a", "a", "a")
        plane.create("pods", bound("p", "n0"))
        nodes.live(10)
        nodes.silent.add("n0")
        nodes.live(60)
        marked = plane.objects("pods")["default/p"]
        plane.store.write(("", "pods", "default", "p"), pod_that_is_ready(marked))
        nodes.live(20)
        stored = plane.objects("pods")["default/p"]

    assert (get_condition(marked, "Ready") or {})["status"] == "False"
    assert (get_condition(stored, "Ready") or {})["status"] == "True"


def marked(seed: int) -> list[str]:
    """Return the pods of a node that falls silent, in the order in which they are marked."""
    with ControlPlane(seed) as plane:
        nodes = Nodes(plane, "a", "a", "a", "a")
        for number in range(6):
            plane.create("pods", bound(f"p{number}", "n0"))
        nodes.live(10)
        begun = len(plane.store.history)
        nodes.silent.add("n0")
        nodes.live(60)
        return [change.key[3] for change in plane.store.history[begun:] if change.key[1] == "pods"]


def test_the_order_of_a_nodes_pods_follows_from_the_seed() -> None:
    first, other = marked(1), marked(2)

    assert sorted(first) == sorted(other) == [f"p{number}" for number in range(6)]
    assert first != other


def pod_that_is_ready(found: Object) -> Object:
    """Return a pod as its kubelet reports it."""
    return replaced(found, [{"type": "Ready", "status": "True"}], "status", "conditions")


def test_taints_are_added_before_others_are_removed() -> None:
    """A node that was not ready and is cordoned has both taints for a moment."""
    with ControlPlane() as plane:
        not_ready = [{"type": "Ready", "status": "False"}]
        plane.create("nodes", node("n", status={"conditions": not_ready}))
        seen: list[list[str]] = []
        plane.run(NodeLifecycleController)
        plane.settle()
        well = replaced(plane.objects("nodes")["n"], [], "status", "conditions")
        plane.store.write(("", "nodes", "", "n"), replaced(well, True, "spec", "unschedulable"))
        for _ in range(200):
            plane.settle(0.0005)
            taints = plane.objects("nodes")["n"]["spec"].get("taints") or []
            keys = [taint["key"].rpartition("/")[2] for taint in taints]
            if not seen or seen[-1] != keys:
                seen.append(keys)

    assert seen == [["not-ready"], ["not-ready", "unschedulable"], ["unschedulable"]]


@pytest.mark.slow
def test_a_new_leader_taints_silent_nodes_anew_one_in_ten_seconds() -> None:
    with ControlPlane() as plane:
        nodes = Nodes(plane, *"aaaaaaaaaa")
        nodes.live(10)
        nodes.silent |= {"n0", "n1", "n2", "n3"}
        nodes.live(100)
        assert nodes.tainted() == 4
        plane.world.hosts["kcm"].system.kill("nodelifecyclecontroller", "a change of leaders")
        tainted = []
        for _ in range(9):
            nodes.live(5)
            tainted.append(nodes.tainted())
        assert tainted[0] <= 1
        assert tainted[-1] == 4
        assert tainted.index(4) >= 5


def test_nodes_that_are_excluded_do_not_count_for_the_state_of_their_zone() -> None:
    """Three of four silent nodes are a disruption; with the label the zone is well."""
    with ControlPlane() as plane:
        nodes = Nodes(plane, *"aaaaaa")
        for name in ("n0", "n1", "n2"):
            labels = {EXCLUDED: "", "topology.kubernetes.io/zone": "a"}
            plane.set("nodes", name, labels, "metadata", "labels")
        nodes.live(10)
        nodes.silent |= {"n0", "n1", "n2", "n3"}
        nodes.live(120)
        assert nodes.tainted() == 4


@pytest.mark.parametrize(("minor", "status"), [(36, "Unknown"), (37, "True")])
def test_a_lease_is_read_again_before_its_node_counts_as_lost(minor: int, status: str) -> None:
    """The watches stand still, while one node renews its Lease and the other does not."""

    class ReadsEtcd(LifecycleApiServer):
        async def seen(self, request: object) -> None:
            """Answer reads without waiting for the cache."""

    with ControlPlane(server=ReadsEtcd) as plane:
        nodes = Nodes(plane, "a", "a", minor=minor)
        nodes.live(10)
        (server,) = plane.all
        server.lag = 1_000_000
        nodes.silent.add("n1")
        nodes.live(120)
        assert [ready_status(stored) for stored in plane.objects("nodes").values()] == [
            status,
            "Unknown",
        ]


def test_a_node_is_tainted_while_pods_are_marked_and_before_its_zone_is_judged() -> None:
    with ControlPlane() as plane:
        nodes = Nodes(plane, *"aaaa")
        for number in range(20):
            plane.create("pods", bound(f"p{number}", "n0"))
        nodes.live(10)
        plane.all[0].slowness = 0.05
        nodes.silent |= {"n0", "n1", "n2"}
        nodes.live(90)
        assert nodes.tainted() == 1


def test_excluded_nodes_do_not_make_a_zone_large(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(NodeLifecycleController, "rates", EvictionRates(large_zone=4))
    with ControlPlane() as plane:
        nodes = Nodes(plane, *"aaaaa")
        plane.set("nodes", "n4", "", "metadata", "labels", EXCLUDED)
        nodes.live(20)
        nodes.silent |= {"n0", "n1", "n2"}
        nodes.live(70)
        assert (silent(nodes), nodes.tainted()) == (3, 0)
