"""Tests of answers about dumps with what real clusters have: daemons, volumes, quotas, rollouts."""

from typing import Any

import attrs
import pytest

from kactors.api.objects import replaced
from kactors.api.patch.three_way import with_last_applied
from kactors.cli.exploration.whatif import whatif
from kactors.controllers.daemonset.decisions import fitness
from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.whatif import forecast, simulation
from kactors.whatif.stand_ins import stand_ins_of
from tests.whatif.dumps import budget, node, pod
from tests.whatif.test_questions import cluster_of, deployment

Object = dict[str, Any]

NODES = (node("east-1", "east"), node("west-1", "west"))
WEB = pod("web-0", "east-1", "web")
VOLUMES = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
BOUND_CLAIM = {
    "apiVersion": "v1", "kind": "PersistentVolumeClaim",
    "metadata": {
        "name": "data", "namespace": "shop",
        "annotations": {"pv.kubernetes.io/bind-completed": "yes"},
    },
    "spec": {**CLAIM_SPEC, "volumeName": "disk"}, "status": {"phase": "Bound"},
}  # fmt: skip
DEFAULT_CLASS = {
    "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "disks",
    "metadata": {
        "name": "disks", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
    },
}  # fmt: skip
STATEFUL_SET = replaced(
    deployment("db", 2) | {"kind": "StatefulSet"},
    [{"metadata": {"name": "data"}, "spec": CLAIM_SPEC}], "spec", "volumeClaimTemplates",
)  # fmt: skip
TERMINATING = replaced(
    pod("web-old", "west-1", "web"), "2026-01-01T00:00:00Z", "metadata", "deletionTimestamp"
)


def owned_by(kind: str, manifest: Object) -> Object:
    """Return a pod whose controller is of another kind."""
    manifest["metadata"]["ownerReferences"][0]["kind"] = kind
    return manifest


def affinity(term: Object) -> Object:
    """Return a required node affinity."""
    required = {"nodeSelectorTerms": [term]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}


def daemon(name: str, cpu: str, *, runs: bool = True) -> Object:
    """Return the pod of a DaemonSet for a node."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]}
    manifest = pod(f"agent-{name}", name if runs else "", "agent", cpu, affinity=affinity(term))
    return owned_by("DaemonSet", manifest)


def quota(hard: Object) -> Object:
    """Return a quota without a status."""
    metadata = {"name": "team", "namespace": "shop"}
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": metadata,
        "spec": {"hard": hard},
    }


@pytest.mark.parametrize("way", [forecast, pytest.param(simulation, marks=pytest.mark.slow)])
def test_daemon_pods_keep_their_room_in_a_drain(way) -> None:
    dump = cluster_of(*NODES, daemon("east-1", "3"), daemon("west-1", "3"), WEB,
                      pod("db-0", "west-1", "db")).dump  # fmt: skip

    assert "Insufficient cpu" in way.drain(dump, "east-1").pending["shop/web-0"]


def test_a_simulated_daemon_set_selects_the_nodes_of_its_pods_with_one_term() -> None:
    daemons = daemon("east-1", "1"), daemon("west-1", "1", runs=False)
    stand_ins = stand_ins_of(cluster_of(*NODES, node("other"), *daemons).dump)

    (daemon_set,) = stand_ins.workloads
    for name in ("east-1", "west-1", "other"):
        patch = stand_ins.node_patches[stand_ins.names[name]]
        assert fitness(daemon_set, patch).should_run == (name != "other")
    (required,) = daemon_set["spec"]["template"]["spec"]["affinity"]["nodeAffinity"].values()
    assert len(required["nodeSelectorTerms"]) == 1  # The controller parses them for each node.


@pytest.mark.slow
def test_pods_of_a_stateful_set_start_on_their_own_nodes() -> None:
    pods = [owned_by("StatefulSet", pod(f"db-{number}", "east-1", "db")) for number in range(2)]

    report = cluster_of(*NODES, *pods).drain("east-1")

    assert report.moves == {"shop/db-0": "west-1", "shop/db-1": "west-1"}


def test_a_job_recreates_its_evicted_pod() -> None:
    job = owned_by("Job", pod("job-0", "east-1", "job", restartPolicy="Never"))

    assert cluster_of(*NODES, job).drain("east-1").moves == {"shop/job-0": "west-1"}


def test_a_node_that_is_down_takes_no_pods() -> None:
    down = node("down", taints=[{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}])
    down["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]

    assert cluster_of(NODES[0], down, WEB).drain("east-1").moves == {"shop/web-0": ""}


def test_a_volume_ties_its_pod_to_a_zone() -> None:
    zone = {"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["east"]}
    terms = [{"matchExpressions": [zone]}]
    volume = {
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"},
        "spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}},
    }  # fmt: skip
    cluster = cluster_of(*NODES, volume, BOUND_CLAIM, pod("db-0", "east-1", "db", volumes=VOLUMES))

    assert "node affinity" in cluster.drain("east").pending["shop/db-0"]
    assert "node affinity" in cluster.lose("east", 3600).pending["shop/db-0"]


@pytest.mark.parametrize("claims", [(), (BOUND_CLAIM,)])
def test_claims_and_volumes_that_a_dump_lacks_leave_no_pod_pending(claims: Any) -> None:
    cluster = cluster_of(*NODES, *claims, pod("db-0", "east-1", "db", volumes=VOLUMES))
    arrangement = cluster.arrange(SchedulerConfig())

    for answer in (cluster.drain("east"), cluster.lose("east", 3600), arrangement):
        assert not answer.pending
        assert "persistentvolumeclaims" in answer.notes[0]


def test_losses_and_drains_use_the_given_scheduler() -> None:
    config = SchedulerConfig(profiles=(Profile(scheduler_name="other"),))
    other = pod("db-0", "east-1", "db", schedulerName="other")
    cluster = attrs.evolve(cluster_of(*NODES, WEB, other), config=config)

    for report in (cluster.drain("east"), cluster.lose("east", 3600)):
        assert list(report.pending) == ["shop/web-0"]
        assert "is not simulated" in report.pending["shop/web-0"]


def test_an_outage_counts_only_ready_pods() -> None:
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}
    unready = pod("web-1", "west-1", "web") | {"status": status}

    (outage,) = cluster_of(*NODES, WEB, unready).lose("east", 3600).workloads

    assert (outage.pods, outage.fewest) == (1, 0)


@pytest.mark.parametrize(
    ("third", "left"), [(pod("web-2", "", "web", "9"), ("shop/web-0",)), (TERMINATING, ())]
)
def test_a_budget_expects_pending_pods_but_not_terminating_ones(third: Object, left: Any) -> None:
    pdb = budget("web", 0)
    pdb["spec"] = {"selector": pdb["spec"]["selector"], "maxUnavailable": 1}
    dump = cluster_of(*NODES, pdb, WEB, pod("web-1", "west-1", "web"), third).dump

    assert forecast.drain(dump, "east-1").left == left


SPREAD = {
    "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app": "web"}},
}  # fmt: skip


@pytest.mark.parametrize(
    "spec", [{"tolerations": [{"operator": "Exists"}]}, {"topologySpreadConstraints": [SPREAD]}]
)
def test_a_removed_node_neither_takes_pods_nor_counts_for_spreading(spec: Object) -> None:
    pods = [pod(f"web-{name}", name, "web", **spec) for name in ("east-1", "west-1")]

    assert [row["removable"] for row in cluster_of(*NODES, *pods).removable()] == ["yes", "no"]


def test_a_terminating_pod_does_not_keep_its_node() -> None:
    answer = cluster_of(*NODES, pod("alone", "east-1"), TERMINATING).removable()

    assert answer.conclusion.endswith("together: west-1")


@pytest.mark.parametrize(
    ("hard", "refusal"),
    [
        ({"limits.cpu": "9"}, "must specify limits.cpu for: main"),
        ({"pods": "2"}, "used: pods=2"),
        ({"requests.storage": "1Gi"}, "data-db-1 is not created: exceeded quota"),
    ],
)
def test_an_added_quota_refuses_what_an_apiserver_would(hard: Object, refusal: str) -> None:
    answer = cluster_of(*NODES, WEB, DEFAULT_CLASS).add(quota(hard), STATEFUL_SET)

    (second,) = (row for row in answer if row["pod"] == "shop/db-1")
    assert not second["node"]
    assert refusal in " ".join([second["reason"], *answer.notes])


def test_new_pods_get_their_claims() -> None:
    volume = {"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM_SPEC}}}
    web = deployment("web", 1, volumes=[volume])
    cluster = cluster_of(*NODES, DEFAULT_CLASS)

    assert cluster.add(web)[0]["node"]
    assert (cluster.fit(web).count, cluster.fit(STATEFUL_SET).count) == (8, 8)


def test_additions_name_the_kinds_that_the_dump_lacks() -> None:
    notes = cluster_of(*NODES, daemon("east-1", "1")).add(node("new"), STATEFUL_SET).notes

    assert [note.split(",")[0] for note in notes] == [
        "not in the dump: DaemonSets", "not in the dump: storage classes",
    ]  # fmt: skip


ON_GPUS = affinity({"matchExpressions": [{"key": "gpu", "operator": "Exists"}]})


@pytest.mark.parametrize(
    ("items", "advice"),
    [
        ([*NODES, daemon("east-1", "9", runs=False)], "add a node on which 9 CPU are free"),
        ([*NODES, pod("a", schedulingGates=[{"name": "quota"}])], "gates are removed: quota"),
        (
            [*(node(key, taints=[{"key": key, "effect": "NoSchedule"}]) for key in "xy"), pod("a")],
            "tolerate the taint y:NoSchedule of y",
        ),
        (
            [*NODES, pod("a", nodeSelector={"kubernetes.io/hostname": "east-1"}, affinity=ON_GPUS)],
            "or its node affinity",
        ),
    ],
)  # fmt: skip
def test_an_explanation_names_the_obstacle(items: list[Object], advice: str) -> None:
    assert advice in cluster_of(*items).explain(items[-1]["metadata"]["name"]).conclusion


def with_resources(manifest: Object, resources: Object) -> Object:
    """Return a pod or workload whose container has these resources."""
    manifest["spec"].get("template", manifest)["spec"]["containers"][0]["resources"] = resources
    return manifest


def apart(key: str) -> Object:
    """Return the required anti-affinity among the pods of ``web``."""
    term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": "web"}}}
    return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


LIMIT_RANGE = {
    "apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "all", "namespace": "shop"},
    "spec": {"limits": [{"type": "Container", "default": {"cpu": "3"}}]},
}  # fmt: skip
FREE_VOLUME = {
    "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"},
    "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}},
}  # fmt: skip


@pytest.mark.parametrize(
    ("objects", "placed"),
    [
        ([LIMIT_RANGE, with_resources(deployment("web", 3), {})], 2),
        ([FREE_VOLUME, STATEFUL_SET], 1),
        ([replaced(pod("a"), name, "metadata", "name") for name in "bc"], 2),
        (
            [
                DEFAULT_CLASS | {"volumeBindingMode": "WaitForFirstConsumer"},
                replaced(FREE_VOLUME, "disks", "spec", "storageClassName"),
                BOUND_CLAIM | {"metadata": {"name": "data", "namespace": "shop"}, "status": {}},
                pod("a", volumes=VOLUMES),
            ],
            1,
        ),
        (
            [
                node("new") | {"metadata": {"name": "new"}},
                deployment("web", 5, affinity=apart("kubernetes.io/hostname")),
            ],
            3,
        ),
    ],
)
def test_added_objects_are_completed_as_in_a_cluster(objects: list[Object], placed: int) -> None:
    assert sum(bool(row["node"]) for row in cluster_of(*NODES).add(*objects)) == placed


SUSPENDED_JOB = {
    "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "job", "namespace": "shop"},
    "spec": {"suspend": True, "template": {"spec": pod("a", restartPolicy="Never")["spec"]}},
}  # fmt: skip


@pytest.mark.parametrize(
    "model", [with_resources(pod("a"), {"limits": {"cpu": "1"}}), SUSPENDED_JOB]
)
def test_copies_are_counted_as_they_would_run(model: Object) -> None:
    assert cluster_of(*NODES).fit(model).count == 8


def test_a_preempted_pod_needs_no_volumes_that_the_dump_lacks_and_is_counted_once() -> None:
    small = node("small", cpu="2")
    cluster = cluster_of(NODES[0], small, pod("db-0", "east-1", "db", volumes=VOLUMES))

    answer = cluster.add(pod("urgent", cpu="4", priority=5))

    assert [row["node"] for row in answer] == ["east-1", "small"]
    for notes in (answer.notes, cluster.removable().notes):
        assert notes[0].startswith("not in the dump: 1 pod uses")


PREEMPTION = (
    pod("web-0", "east-1", "web", "3", priority=9, priorityClassName="high"),
    pod("db-0", "west-1", "db", "3", priority=0),
)
HONORING = SPREAD | {"nodeTaintsPolicy": "Honor"}


@pytest.mark.parametrize("way", [forecast, pytest.param(simulation, marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    ("pods", "moves"),
    [
        (PREEMPTION, {"shop/web-0": "west-1", "shop/db-0": ""}),
        (
            [
                pod(name, name, "web", topologySpreadConstraints=[HONORING])
                for name in ("east-1", "west-1")
            ],
            {"shop/east-1": "west-1"},
        ),
        (
            [
                pod("web-0", "east-1", "web", tolerations=[{"operator": "Exists"}]),
                pod("db-0", "west-1", "db", "4"),
            ],
            {"shop/web-0": "east-1"},
        ),
        (
            [
                with_resources(pod(name, name, name, resources={"requests": {"cpu": "3"}}), {})
                for name in ("east-1", "west-1")
            ],
            {"shop/east-1": ""},
        ),
    ],
)
def test_a_drain_ends_with_the_same_moves_in_both_ways(way, pods: Any, moves: Object) -> None:
    report = way.drain(cluster_of(*NODES, *pods).dump, "east-1", patience_s=20)

    assert (report.moves, report.left) == (moves, ())
    assert list(report.pending) == [key for key, name in moves.items() if not name]


PRESSURE = {"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}


@pytest.mark.parametrize(
    ("items", "target"),
    [
        ([pod("gated", "", "gated", "4", schedulingGates=[{"name": "quota"}])], "west-1"),
        ([daemon("east-1", "2"), daemon("west-1", "2"), pod("big", "", "big", "3")], "west-1"),
        ([node("west-1", "west", taints=[PRESSURE])], ""),
        ([owned_by("Job", pod("job-0", "west-1", "job", "4", restartPolicy="Never"))], ""),
        (
            [pod("db-0", "east-1", "db"), budget("db", 1), pod("big", "west-1", "big", "3")],
            "west-1",
        ),
    ],
)
def test_pods_and_full_disks_that_stay_are_unchanged_in_a_drain(
    items: list[Object], target: str
) -> None:
    assert cluster_of(*NODES, *items, WEB).drain("east-1").moves == {"shop/web-0": target}


def test_an_evicted_pod_without_a_controller_never_recovers() -> None:
    dump = cluster_of(*NODES, pod("alone", "east-1")).dump

    assert forecast.lose(dump, "east", 300).recovered_s == 303
    assert forecast.lose(dump, "east", 400).recovered_s is None


def test_a_pod_on_a_lost_node_keeps_its_successor_out_of_the_zone() -> None:
    web = pod("web-0", "n1", "web", affinity=apart("topology.kubernetes.io/zone"))

    report = forecast.lose(cluster_of(node("n1"), node("n2"), web).dump, "n1", 3600)

    assert "anti-affinity" in report.pending["shop/web-0"]
    assert report.workloads[0].seconds == 3600


def test_an_outage_includes_the_pods_that_successors_preempt() -> None:
    report = forecast.lose(cluster_of(*NODES, *PREEMPTION).dump, "east", 400)

    outages = {outage.workload: outage.seconds for outage in report.workloads}
    assert outages == {"shop/web": 353, "shop/db": 50}
    assert (report.pods, list(report.pending)) == (1, ["shop/db-0"])


@pytest.mark.parametrize(("zone", "is_noted"), [("east", True), ("west", False)])
def test_the_loss_of_most_masters_is_noted(zone: str, is_noted: bool) -> None:
    masters = [node("m1", "east"), node("m2", "east"), node("m3", "west")]
    for master in masters:
        master["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = ""

    report = cluster_of(*masters, pod("pending", cpu="9")).lose(zone, 60)

    assert any("control plane" in note for note in report.notes) == is_noted


def test_a_comparison_names_the_schedulers_that_the_configuration_lacks() -> None:
    config = SchedulerConfig(profiles=(Profile(scheduler_name="packing"),))

    assert "no profile for default-scheduler" in cluster_of(*NODES, WEB).compare(config).notes[0]


CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


@pytest.mark.parametrize(
    ("items", "advice"),
    [
        ([node("n1", unschedulable=True, taints=[CORDON]), pod("a")], "uncordon n1"),
        (
            [
                node("n1"),
                with_resources(pod("b", "n1"), {"requests": {"memory": "1M"}}),
                with_resources(pod("a"), {"requests": {"memory": "8Gi"}}),
            ],
            "request at most 7.99Gi memory instead of 8Gi memory: this is free on n1",
        ),
        (
            [
                replaced(node("n1"), "1", "status", "allocatable", "pods"),
                pod("b", "n1"),
                pod("a", cpu="9"),
            ],
            (
                "remove a pod from n1, which is at its pod limit, and request at most 3 CPU "
                "instead of 9 CPU: this is free on n1"
            ),
        ),
    ],
)
def test_advice_is_necessary_and_sufficient(items: list[Object], advice: str) -> None:
    assert cluster_of(*items).explain("a").conclusion.splitlines()[1] == f"  - {advice}"


def test_a_successor_is_not_tied_to_the_ephemeral_volume_of_an_evicted_pod() -> None:
    volume = {"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM_SPEC}}}
    owner = {"kind": "Pod", "name": "web-0", "uid": "uid-web-0", "controller": True}
    metadata = BOUND_CLAIM["metadata"] | {"name": "web-0-tmp", "ownerReferences": [owner]}
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": ["east-1"]}
    local = {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}
    cluster = cluster_of(
        *NODES,
        pod("web-0", "east-1", "web", volumes=[volume]),
        BOUND_CLAIM | {"metadata": metadata},
        replaced(FREE_VOLUME, local, "spec", "nodeAffinity"),
    )

    assert forecast.drain(cluster.dump, "east-1").moves == {"shop/web-0": "west-1"}


@pytest.mark.parametrize(("rule", "blocks"), [("maxUnavailable", True), ("minAvailable", False)])
def test_a_relative_budget_fails_if_it_selects_the_pod_of_a_job(rule: str, blocks: bool) -> None:
    pdb = budget("web", 0)
    pdb["spec"] = {"selector": pdb["spec"]["selector"], rule: 1}
    job = owned_by("Job", pod("job-0", "west-1", "web", restartPolicy="Never"))

    report = cluster_of(*NODES, WEB, pdb, job).drain("east")

    assert bool(report.left) == ("shop/job-0" in report.never.get("shop/web", "")) == blocks


@pytest.mark.parametrize(
    ("mode", "attaches", "seconds"),
    [("ReadWriteOnce", True, 3600), ("ReadWriteOnce", False, 353), ("ReadWriteMany", True, 353)],
)
def test_a_disk_stays_attached_to_a_lost_node(mode: str, attaches: bool, seconds: int) -> None:
    volume = FREE_VOLUME | {
        "spec": {"accessModes": [mode], "csi": {"driver": "d", "volumeHandle": "1"}}
    }
    driver = {"kind": "CSIDriver", "metadata": {"name": "d"}, "spec": {"attachRequired": attaches}}
    db = pod("db-0", "east-1", "db", volumes=VOLUMES)

    report = cluster_of(*NODES, volume, driver, BOUND_CLAIM, db).lose("east", 3600)

    assert report.workloads[0].seconds == seconds


def test_a_workload_without_replicas_keeps_them_unless_they_were_applied() -> None:
    scaled = deployment("web", 1)
    del scaled["spec"]["replicas"]

    assert len(cluster_of(*NODES, deployment("web", 5)).add(scaled)) == 5
    assert len(cluster_of(*NODES).add(scaled)) == 1
    autoscaled = replaced(with_last_applied(scaled), 5, "spec", "replicas")
    assert len(cluster_of(*NODES, autoscaled).add(scaled)) == 5
    assert len(cluster_of(*NODES, with_last_applied(deployment("web", 5))).add(scaled)) == 1


def test_a_preempted_pod_that_was_terminating_gets_no_successor() -> None:
    urgent = pod("urgent", cpu="4", priority=5)

    (row,) = cluster_of(NODES[1], TERMINATING).add(urgent)
    arrangement = cluster_of(NODES[1], TERMINATING, urgent).arrange(SchedulerConfig())

    assert row["node"] == "west-1"
    assert (arrangement.nodes, arrangement.pending) == ({"shop/urgent": "west-1"}, {})


@pytest.mark.slow
def test_a_simulated_loss_is_not_blamed_for_a_pod_that_was_pending() -> None:
    dump = cluster_of(*NODES, WEB, pod("big", "", "big", "9")).dump

    assert not simulation.lose(dump, "east", 10).pending


def device_object(kind: str, name: str, **spec: Any) -> Object:
    """Return an object of dynamic resource allocation."""
    metadata = {"name": name, "resourceVersion": "1"}
    return {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec}


GPUS = [device_object("DeviceClass", "gpu")] + [
    device_object(
        "ResourceSlice", name, driver="gpu", nodeName=name, devices=[{"name": "only"}],
        pool={"name": name, "generation": 1, "resourceSliceCount": 1},
    )
    for name in ("east-1", "west-1")
]  # fmt: skip


def gpu_user(name: str, where: str, *, generated: bool = True) -> tuple[Object, Object]:
    """Return a pod, and its claim that has the GPU of its node."""
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu", "count": 1}}
    claim = device_object("ResourceClaim", name, devices={"requests": [request]})
    result = {"request": "gpu", "driver": "gpu", "pool": where, "device": "only"}
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [where]}]}
    allocation = {"devices": {"results": [result]}, "nodeSelector": {"nodeSelectorTerms": [term]}}
    user, named = {"name": name, "uid": f"uid-{name}"}, [{"name": "gpu", "resourceClaimName": name}]
    claim["status"] = {"allocation": allocation, "reservedFor": [user | {"resource": "pods"}]}
    claim["metadata"] |= {"namespace": "shop", "uid": f"claim-{name}"}
    manifest = pod(name, where, name, resourceClaims=named)
    if generated:
        claim["metadata"]["ownerReferences"] = [user | {"kind": "Pod", "controller": True}]
        manifest["spec"]["resourceClaims"] = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
        manifest["status"]["resourceClaimStatuses"] = named
    return manifest, claim


@pytest.mark.parametrize(("generated", "copies"), [(True, 1), (False, 3)])
def test_successors_and_copies_get_other_devices(generated: bool, copies: int) -> None:
    cluster = cluster_of(*NODES, *GPUS, *gpu_user("a", "east-1", generated=generated))
    urgent = pod("b", cpu="4", priority=5, nodeSelector={"kubernetes.io/hostname": "east-1"})

    assert cluster.drain("east").moves == {"shop/a": "west-1"}
    assert bool(cluster.lose("east", 3600).pending) != generated
    assert cluster.fit("a").count == copies
    assert [row["node"] for row in cluster.add(urgent)] == ["east-1", "west-1"]
    assert not any(row["reason"] for row in cluster.explain("a"))


def test_a_rearranged_pod_is_not_tied_to_its_device() -> None:
    cluster = cluster_of(*NODES, *GPUS, *gpu_user("a", "east-1"), daemon("east-1", "3"))

    assert cluster.arrange(SchedulerConfig()).nodes["shop/a"] == "west-1"


@pytest.mark.parametrize(
    ("others", "answers"),
    [
        ([pod("b", "west-1", "b", "2")], ["yes", "no"]),
        (gpu_user("b", "west-1"), ["no", "no"]),
    ],
)
def test_a_node_is_removable_if_other_devices_are_free(others: Any, answers: list[str]) -> None:
    cluster = cluster_of(*NODES, *GPUS, *gpu_user("a", "east-1"), *others)

    assert [row["removable"] for row in cluster.removable()] == answers


def test_devices_that_a_dump_lacks_leave_no_pod_pending() -> None:
    report = cluster_of(*NODES, *gpu_user("a", "east-1")).drain("east")

    assert not report.pending
    assert "resourceslices" in report.notes[0]


def test_the_headroom_for_replaced_pods_includes_their_watchers() -> None:
    agent = replaced(daemon("east-1", "1"), "agent", "spec", "serviceAccountName")

    report = cluster_of(*NODES, agent).control_plane_load(masters=1, cores=8)

    (own,) = (part for part in report.consumers if "replaced" in part.name)
    cores = own.cores + sum(part.cores for part in report.consumers if "sent" in part.name)
    needed = report.headroom.pods_per_second * cores / own.per_second
    assert needed == pytest.approx(8 - report.cases[0].cores)


@pytest.mark.parametrize("words", ["- --add=. .", "-nshop - --add . ."])
def test_further_manifests_are_not_taken_for_dumps(words: str) -> None:
    assert len(whatif.make_context("whatif", words.split()).params["add"]) == 2
