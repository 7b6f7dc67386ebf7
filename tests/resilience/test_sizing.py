"""An invented cluster fits all workloads, and a dumped one has only its own labels."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.dumps.dump import Dump
from kactors.resilience.check import Check
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.release import HOSTNAME, REQUIRED, ZONE
from kactors.resilience.runs.sizing import like_dump, sized_for
from kactors.resilience.runs.volumes import storage_for
from tests.resilience.releases import Web
from tests.resilience.small_cluster import small_cluster

OS, ARCH = "kubernetes.io/os", "kubernetes.io/arch"
RULES = [
    (OS, "In", "linux"), (OS, "In", "windows"), (OS, "NotIn", "windows"),
    (f"beta.{OS}", "In", "linux"), (f"beta.{OS}", "In", "windows"),
    (ARCH, "In", "amd64"), (ARCH, "In", "arm64"), (ARCH, "NotIn", "amd64"), (ARCH, "Exists"),
    ("gpu", "Exists"), ("gpu", "DoesNotExist"), ("gpu", "NotIn", "true"), ("gpu", "In", "a", "b"),
    ("cores", "Gt", "8"), ("cores", "Lt", "4"), (ZONE, "In", "east"), (ZONE, "In", "west"),
]  # fmt: skip
demands = st.lists(
    st.sampled_from(RULES), max_size=3, unique_by=lambda rule: rule[0].removeprefix("beta.")
)


def release_of(objects):
    return take_in(objects, namespace="default", minor=37).release


def dump_of(*label_sets):
    dump, status = Dump(), {"allocatable": {"cpu": "4", "memory": "4Gi", "pods": "20"}}
    for number, labels in enumerate(label_sets):
        metadata = {"name": f"ip-{number}", "labels": {HOSTNAME: f"ip-{number}", **labels}}
        dump.add({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})
    return dump


@given(st.lists(st.tuples(demands, st.booleans()), min_size=1, max_size=3))
def test_every_workload_has_a_node_in_the_invented_cluster(workloads):
    objects = []
    for number, (rules, is_pinned) in enumerate(workloads):
        web = Web(f"web-{number}")
        expressions = [{"key": k, "operator": op, "values": values} for k, op, *values in rules]
        terms = {"nodeSelectorTerms": [{"matchExpressions": expressions}]}
        web.pod |= {"affinity": {"nodeAffinity": {REQUIRED: terms}}} if rules else {}
        web.pod |= {"nodeName": f"host-{number}"} if is_pinned else {}
        objects.append(web.workload)
    release = release_of(objects)
    assert all(map(sized_for(release).nodes_for, release.workloads))


@pytest.mark.slow
@small_cluster()
def test_a_daemon_set_for_windows_leaves_nodes_with_linux():
    web, agent = Web(), Web("agent")
    agent.as_kind("DaemonSet")
    web.pod["nodeSelector"], agent.pod["nodeSelector"] = {OS: "linux"}, {OS: "windows"}
    result = Check(events=("rollout",), fixes=False).run([*web.objects, agent.workload])
    assert result.judgement.verdict == "held"


@pytest.mark.slow
@small_cluster()
def test_pods_do_not_spread_over_a_label_that_the_dump_lacks():
    zonal, pooled, free = Web("zonal"), Web("pooled"), Web("free")
    pooled.pod["topologySpreadConstraints"][0]["topologyKey"] = "node-pool"
    free.keep_apart(HOSTNAME)
    check = Check(events=(), fixes=False, dump=dump_of({}, {}, {}))
    findings = check.run([zonal.workload, pooled.workload, free.workload]).findings
    assert {f.workload for f in findings if f.cause == "does-not-start"} == {"zonal", "pooled"}


def test_the_sample_of_a_large_dump_has_the_only_node_that_suits_a_workload():
    web = Web()
    web.pod["nodeSelector"] = {"gpu": "true"}
    release = release_of(web.objects)
    cluster = like_dump(dump_of(*[{}] * 60, {"gpu": "true"}), release)
    assert len(cluster.nodes_for(*release.workloads)) == 1 < len(cluster.nodes) < 48


@pytest.mark.slow
@small_cluster()
def test_each_claim_gets_a_volume_and_only_a_disk_blocks_a_rollout():
    claims = {
        "disk": {"storageClassName": "longhorn", "volumeName": "restored"},
        "default": {"volumeName": "kept"},
        "static": {"storageClassName": "", "volumeName": "by-hand"},
        "directory": {"storageClassName": "local-path"},
    }
    objects = []
    for name, spec in claims.items():
        web = Web(name)
        web.spec["replicas"] = 1
        web.mount("ReadWriteOnce")
        web.objects[-1]["spec"] |= spec
        objects += [web.workload, web.objects[-1]]
    result = Check(events=("rollout",), fixes=False).run(objects)
    assert not result.trial.down
    assert {f.workload for f in result.findings if f.is_mistake} == {"disk", "default"}
    assert all(name in " ".join(result.assumptions) for name in ("longhorn", "local-path", "kept"))


def add_pod(dump, node, requests):
    spec = {"nodeName": node, "containers": [{"name": "a", "resources": {"requests": requests}}]}
    metadata = {"name": f"on-{node}", "namespace": "other"}
    dump.add({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


@pytest.mark.parametrize("resource", ["nvidia.com/gpu", "ephemeral-storage", "hugepages-2Mi"])
def test_a_dumped_node_has_what_other_pods_leave_of_each_resource(resource):
    dump = dump_of({})
    dump.nodes[0]["status"]["allocatable"][resource] = "8"
    add_pod(dump, "ip-0", {resource: "6"})
    (node,) = like_dump(dump, release_of(Web().objects)).nodes
    assert dict(node.pool.capacity).get(resource) == "2"


def test_the_sample_of_a_large_dump_has_the_only_node_with_room():
    dump = dump_of(*[{}] * 60)
    for number in range(59):
        add_pod(dump, f"ip-{number}", {"cpu": "4"})
    nodes = like_dump(dump, release_of(Web().objects)).nodes
    assert "ip-59" in [node.labels[HOSTNAME] for node in nodes]


@pytest.mark.parametrize("replicas", [3, 4, 7])
def test_pods_that_keep_apart_in_one_zone_have_a_spare_node_there(replicas):
    web = Web()
    web.spec["replicas"], web.pod["nodeSelector"] = replicas, {ZONE: "east"}
    web.keep_apart(HOSTNAME)
    release = release_of(web.objects)
    assert len(sized_for(release).nodes_for(*release.workloads)) > replicas


@pytest.mark.parametrize("replicas", [4, 8])
def test_a_few_pods_that_keep_to_separate_nodes_fit_into_one_zone(replicas):
    web = Web()
    web.spec["replicas"] = replicas
    web.keep_apart(HOSTNAME)
    nodes = sized_for(release_of(web.objects)).nodes
    assert sum(node.zone == "zone-a" for node in nodes) >= replicas


def test_the_sample_of_a_large_dump_has_the_nodes_with_more_memory():
    dump = dump_of(*[{}] * 60)
    for node in dump.nodes[57:]:
        node["status"] = {"allocatable": {"cpu": "4", "memory": "32Gi", "pods": "20"}}
    nodes = like_dump(dump, release_of(Web().objects)).nodes
    assert {"ip-57", "ip-58", "ip-59"} < {node.labels[HOSTNAME] for node in nodes}


@pytest.mark.parametrize(("cpu", "key", "count"), [(0, ZONE, 6), (2, ZONE, 10), (0, HOSTNAME, 20)])
def test_the_sample_of_a_large_dump_has_room_for_twice_the_replicas(cpu, key, count):
    web = Web()
    web.spec["replicas"], web.container["resources"] = 10, {"requests": {"cpu": str(cpu)}}
    web.pod["topologySpreadConstraints"][0]["topologyKey"] = key
    assert len(like_dump(dump_of(*[{}] * 60), release_of(web.objects)).nodes) == count


@pytest.mark.slow
@small_cluster()
def test_a_daemon_set_that_suits_no_node_of_a_dump_is_a_gap():
    web, agent = Web(), Web("agent")
    agent.as_kind("DaemonSet")
    agent.pod["nodeSelector"] = {OS: "windows"}
    check = Check(events=("rollout",), fixes=False, dump=dump_of({ZONE: "a"}, {ZONE: "b"}))
    judgement = check.run([*web.objects, agent.workload]).judgement
    assert judgement.verdict == "inconclusive"
    advice = "give it a replica, or a node that it may run on"
    assert f"agent was not tested, because it has no pods: {advice}" in judgement.warnings


def test_a_class_that_only_the_old_annotation_names_is_created():
    web = Web()
    web.mount("ReadWriteOnce")
    web.objects[-1]["metadata"]["annotations"] = {"volume.beta.kubernetes.io/storage-class": "gp2"}
    assert "gp2" in [obj["metadata"]["name"] for obj in storage_for(web.objects)]
