"""Fields of manifests: each acts, or is named as left out."""

import copy
from typing import Any

import pytest
import yaml

from kactors.runtime.random import stream
from kactors.scenario.chaos_manifests import InvalidManifest, read_chaos_manifests
from kactors.scenario.chaos_manifests.fields import CHAOS_MESH, LITMUS_VARIABLES, table
from tests.seeds import usually

DUMPER = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
HOSTS = ("m1", "m2", "m3", "n1", "n2", "n3")
SHOP: dict[str, Any] = {"mode": "one", "selector": {"labelSelectors": {"app": "shop"}}}
NODE: dict[str, Any] = {"mode": "one", "selector": {"nodes": ["n1"]}}


def read(kind: str, spec: dict[str, Any], until_s: float = 600) -> tuple[list[str], str]:
    """Return the faults of a manifest in the namespace ``shop``, and what it leaves out."""
    document = {"kind": kind, "metadata": {"name": "x", "namespace": "shop"}, "spec": spec}
    found = read_chaos_manifests(yaml.dump(document, Dumper=DUMPER), HOSTS, until_s)
    return [repr(fault).replace(".0)", ")") for fault in found.plan], "; ".join(found.ignored)


def loss(**more: Any) -> dict[str, Any]:
    """Return the spec of a NetworkChaos that loses half of the messages."""
    return {**SHOP, "action": "loss", "loss": {"loss": "50"}, "duration": "30s", **more}


@pytest.mark.parametrize(
    ("selector", "pods"),
    [
        ({}, "shop/"),
        ({"labelSelectors": {"b": "2", "a": "1"}}, "shop/a=1,b=2"),
        ({"namespaces": ["db", "web"], "labelSelectors": {"a": "1"}}, "db,web/a=1"),
        (
            {"expressionSelectors": [{"key": "a", "operator": "NotIn", "values": ["1", "2"]}]},
            "shop/a notin (1,2)",
        ),
        ({"expressionSelectors": [{"key": "a", "operator": "Exists"}]}, "shop/?labels=a"),
        ({"annotationSelectors": {"a/b": "c&d"}}, "shop/?annotations=a/b=c%26d"),
        ({"fieldSelectors": {"metadata.name": "a"}}, "shop/?fields=metadata.name=a"),
        ({"podPhaseSelectors": ["Pending", "!Failed"]}, "shop/?phases=Pending,!Failed"),
        ({"nodes": ["n1", "n2"], "labelSelectors": {"a": "1"}}, "shop/a=1?nodes=n1,n2"),
        ({"nodeSelectors": {"zone": "a"}}, "shop/?node_labels=zone=a"),
        ({"pods": {"db": ["a", "b"]}, "labelSelectors": {"a": "1"}}, "db/a,b"),
    ],
)
def test_each_part_of_a_selector_counts(selector: dict[str, Any], pods: str) -> None:
    (fault,), left_out = read("NetworkChaos", loss(selector=selector, mode="all"))

    assert fault.startswith(f"PodLoss('{pods}', 0.5")
    assert left_out == ""


ETCD = {"labelSelectors": {"component": "etcd"}}


@pytest.mark.parametrize(
    ("selector", "targets"),
    [
        (ETCD, ["m1", "m2", "m3"]),
        ({**ETCD, "nodes": ["m2"]}, ["m2"]),
        ({**ETCD, "nodeSelectors": {"kubernetes.io/hostname": "m2"}}, ["m2"]),
        ({**ETCD, "fieldSelectors": {"spec.nodeName": "m2"}}, ["m2"]),
        ({"fieldSelectors": {"metadata.name": "etcd-m3"}}, ["m3"]),
        ({"pods": {"kube-system": ["kube-scheduler-m2"]}}, ["m2"]),
        (
            {"expressionSelectors": [{"key": "component", "operator": "In", "values": ["etcd"]}]},
            ["m1", "m2", "m3"],
        ),
        (
            {"expressionSelectors": [{"key": "k8s-app", "operator": "Exists"}]},
            ["kube-system/?labels=k8s-app"],
        ),
        ({}, ["kube-system/"]),
    ],
)
def test_each_part_of_a_selector_counts_for_the_control_plane(selector, targets):
    spec = loss(selector={"namespaces": ["kube-system"], **selector}, mode="all")

    faults, _ = read("NetworkChaos", spec)

    assert [fault.split("'")[1] for fault in faults] == targets


@pytest.mark.parametrize(
    ("mode", "value", "pods"),
    [
        ("one", None, "shop/app=shop?count=1"),
        ("all", None, "shop/app=shop"),
        ("fixed", "2", "shop/app=shop?count=2"),
        ("fixed-percent", "50", "shop/app=shop?percent=50"),
    ],
)
def test_modes_count_pods(mode: str, value: str | None, pods: str) -> None:
    """A percentage is one of the pods that there are when the fault begins."""
    faults, _ = read("NetworkChaos", loss(mode=mode, value=value))

    assert [fault.split("'")[1] for fault in faults] == [pods]


@pytest.mark.parametrize(
    ("kind", "spec", "faults", "left_out"),
    [
        (
            "NetworkChaos",
            loss(delay={"latency": "1s", "correlation": "25"}, device="eth1"),
            ["PodDelay('shop/app=shop?count=1', Constant(seconds=1)", "PodLoss("],
            "delay.correlation: each message is affected independently; NetworkChaos x: device: ",
        ),
        (
            "NetworkChaos",
            {**SHOP, "action": "netem", "rate": {"rate": "8kbit"}},
            ["PodThrottle('shop/app=shop?count=1', 1000"],
            "",
        ),
        (
            "PodChaos",
            {**SHOP, "action": "pod-kill"},
            ["DeletePods('shop/app=shop?count=1', grace=0"],
            "",
        ),
        (
            "PodChaos",
            {**SHOP, "action": "container-kill", "containerNames": ["web"]},
            ["KillContainers('shop/app=shop?count=1', container='web'"],
            "",
        ),
        (
            "PodChaos",
            {**SHOP, "action": "pod-failure", "duration": "30s"},
            ["KillContainers('shop/app=shop?count=1', start=At(0), end=For(30)"],
            "the pause image of action pod-failure: the containers crash instead",
        ),
        (
            "TimeChaos",
            {**NODE, "timeOffset": "-1m100ns", "clockIds": ["CLOCK_REALTIME", "CLOCK_BOOTTIME"]},
            ["ClockJump('n1', -60.0000001", "ClockJump("],
            "clockIds CLOCK_BOOTTIME: only the wall clock jumps",
        ),
        (
            "IOChaos",
            {**NODE, "action": "mistake", "percent": 5, "volumePath": "/data"},
            ["BitRot('n1', probability=0.05"],
            "volumePath: the whole disk",
        ),
        (
            "IOChaos",
            {**NODE, "action": "fault", "errno": 28, "percent": 5},
            ["DiskFull('n1'"],
            "percent, methods: with errno 28",
        ),
        (
            "PodChaos",
            {"action": "pod-kill", "mode": "all", "selector": {"pods": {"a": ["p"], "b": ["q"]}}},
            ["DeletePods('a,b/p,q'"],
            "selector.pods with several namespaces",
        ),
        (
            "BlockChaos",
            {**NODE, "action": "delay", "delay": {"latency": "1ms"}, "volumeName": "data"},
            ["SlowDisk('n1', factor=11"],
            "volumeName: the whole disk",
        ),
    ],
)
def test_each_field_acts_or_is_named(
    kind: str, spec: dict[str, Any], faults: list[str], left_out: str
) -> None:
    """All parts of netem count, whatever the action is called."""
    found, ignored = read(kind, spec)

    assert len(found) == len(faults)
    for fault, beginning in zip(found, faults, strict=True):
        assert fault.startswith(beginning)
    assert left_out in ignored
    assert bool(left_out) == bool(ignored)


@pytest.mark.parametrize(
    ("schedule", "more", "starts"),
    [
        ("@every 2m", {}, [120, 240, 360, 480]),
        ("*/4 * * * *", {}, [240, 480]),
        ("30 */4 * * * *", {}, [30, 270, 510]),
        ("*/2 * * * *", {"duration": "3m"}, [120, 300, 480]),
        ("*/2 * * * *", {"duration": "3m", "concurrencyPolicy": "Allow"}, [120, 240, 360, 480]),
        ("*/2 * * * *", {"duration": "3m", "startingDeadlineSeconds": 50}, [120, 360]),
        ("*/2 * * * *", {"duration": None}, [120]),
        ("CRON_TZ=Asia/Tokyo 3 9 * * *", {}, [180]),
    ],
)
def test_a_schedule_forbids_overlaps(
    schedule: str, more: dict[str, Any], starts: list[float]
) -> None:
    """A run that had to wait begins when the last one has ended, if it is not too late."""
    embedded = loss(duration=more.pop("duration", "30s"))
    spec = {"schedule": schedule, "type": "NetworkChaos", "networkChaos": embedded, **more}

    faults, _ = read("Schedule", spec)

    assert [float(fault.partition("At(")[2].partition(")")[0]) for fault in faults] == starts


def engine(name: str, *, info: dict[str, str] | None = None, **values: str) -> dict[str, Any]:
    """Return the spec of a ChaosEngine with one experiment."""
    env = [{"name": key, "value": value} for key, value in values.items()]
    appinfo = {"applabel": "app=shop", "appkind": "deployment"} if info is None else info
    return {
        "appinfo": appinfo,
        "experiments": [{"name": name, "spec": {"components": {"env": env}}}],
    }


@pytest.mark.parametrize(
    ("spec", "faults", "left_out"),
    [
        (engine("pod-network-latency"), ["PodDelay('shop/app=shop?owners=deployment&count=1'"], ""),
        (
            engine("pod-network-loss", DESTINATION_HOSTS="db.db.svc,x.com", DESTINATION_PORTS="1"),
            ["PodLoss('shop/app=shop?owners=deployment&count=1', 1.0, peers=('db/?services=db',)"],
            "DESTINATION_HOSTS x.com: not a Service",
        ),
        (
            engine("pod-network-loss", info={"applabel": "a=1,b=2"}, PODS_AFFECTED_PERC="50.5"),
            ["PodLoss('shop/?any_labels=a=1,b=2&count=1'"],
            "",
        ),
        (
            engine("pod-network-loss", info={"applabel": "a=1"}, PODS_AFFECTED_PERC="34"),
            ["PodLoss('shop/a=1?percent_floor=34'"],
            "",
        ),
        (
            engine("pod-delete", TOTAL_CHAOS_DURATION="25", CHAOS_INTERVAL="10", FORCE="false"),
            ["DeletePods('shop/app=shop?owners=deployment&count=1', start=At("] * 3,
            "the wait for the pods to recover after each round: here a round begins every 10 s",
        ),
        (
            engine("pod-delete", info={"appns": "kube-system"}, TARGET_PODS="etcd-m2"),
            ["Bounce('m2', start=At(0)", "Bounce('m2', start=At(5)", "Bounce('m2', start=At(10)"],
            "all of m2 is affected",
        ),
        (engine("pod-delete", TARGET_PODS="a,b"), ["DeletePods('shop/a,b', grace=0"] * 3, "5 s"),
        (
            engine("container-kill", TARGET_PODS="a", TARGET_CONTAINER="", CHAOS_INTERVAL="20"),
            ["KillContainers('shop/a', container='#0'"],
            "",
        ),
        (
            engine("node-io-stress", TARGET_NODES="n1,n2"),
            ["SlowDisk('n1', factor=5", "SlowDisk('n2', factor=5"],
            "",
        ),
        (engine("node-restart", NODE_LABEL="kubernetes.io/hostname=n2"), ["Reboot('n2'"], ""),
        (engine("node-poweroff", TARGET_NODE="n2", SSH_USER="x"), ["Bounce('n2'"], "SSH_USER: "),
        (
            engine("node-io-stress", NODES_AFFECTED_PERC="100"),
            ["SlowDisk('n1'", "SlowDisk('n2'", "SlowDisk('n3'"],
            "",
        ),
        (
            engine("node-io-stress", NODE_LABEL="a=1", NODES_AFFECTED_PERC="50"),
            ["SlowDisk('@pod:"] * 3,
            "NODES_AFFECTED_PERC: with NODE_LABEL",
        ),
        (
            engine("pod-delete", CHAOS_INTERVAL="5-10", FORCE="1"),
            ["DeletePods('shop/app=shop?owners=deployment&count=1', grace=0"] * 2,
            "CHAOS_INTERVAL 5-10: ",
        ),
        (
            engine("pod-network-loss", NETWORK_PACKET_LOSS_PERCENTAGE="20-50"),
            ["PodLoss('shop/app=shop?owners=deployment&count=1', 0.5"],
            "the upper limit",
        ),
        (engine("pod-network-loss", DESTINATION_HOSTS="db|5432"), ["PodLoss("], "all ports"),
        (engine("pod-network-partition", POLICY_TYPES="egress"), ["PodPartition("], "replies"),
        (
            engine("pod-network-loss", info={}, TARGET_PODS="db-0")
            | {"selectors": {"workloads": [{"kind": "statefulset", "namespace": "db"}]}},
            ["PodLoss('db/db-0'"],
            "",
        ),
        (
            {"experiments": [{"name": "pod-network-loss", "spec": {"component": {"env": []}}}]},
            ["PodLoss("],
            "pod-network-loss: component: ",
        ),
        (engine("pod-network-corruption"), ["PodCorrupt('shop/app=shop"], ""),
        (engine("pod-network-rate-limit"), ["PodThrottle('shop/app=shop"], ""),
        (
            {
                "selectors": {
                    "workloads": [{"kind": "statefulSet", "namespace": "a", "names": "b"}]
                },
                "experiments": [{"name": "pod-network-partition"}],
            },
            ["PodPartition('a/?owners=statefulset/b', spare_node=True"],
            "",
        ),
    ],
)
def test_experiments_of_litmus_have_its_defaults(
    spec: dict[str, Any], faults: list[str], left_out: str
) -> None:
    found, ignored = read("ChaosEngine", spec)

    assert len(found) == len(faults)
    for fault, beginning in zip(found, faults, strict=True):
        assert fault.startswith(beginning)
    assert left_out in ignored
    assert bool(left_out) == bool(ignored)


def test_litmus_waits_before_and_after_an_experiment() -> None:
    """The next one begins then; a ChaosExperiment in the file has the defaults."""
    spec = engine("node-restart", TARGET_NODE="n1", RAMP_TIME="10")
    spec["experiments"] *= 2
    definition = {"env": [{"name": "TOTAL_CHAOS_DURATION", "value": "20"}]}
    documents = [
        {"kind": "ChaosEngine", "metadata": {}, "spec": spec},
        {
            "kind": "ChaosExperiment",
            "metadata": {"name": "node-restart"},
            "spec": {"definition": definition},
        },
    ]

    found = read_chaos_manifests(yaml.safe_dump_all(documents), HOSTS, 600)

    assert [repr(fault) for fault in found.plan] == [
        "Reboot('n1', start=At(10.0), end=For(20.0))",
        "Reboot('n1', start=At(50.0), end=For(20.0))",
    ]


def serial(*deadlines: str | None) -> dict[str, Any]:
    """Return the spec of a Workflow of losses, one after another."""
    template = {"templateType": "NetworkChaos", "networkChaos": loss(duration=None)}
    steps = [
        {**template, "name": f"step{number}", "deadline": deadline}
        for number, deadline in enumerate(deadlines, 1)
    ]
    entry = {"name": "all", "templateType": "Serial", "children": [step["name"] for step in steps]}
    return {"entry": "all", "templates": [entry, *steps]}


@pytest.mark.parametrize(
    ("kind", "spec", "note"),
    [
        ("NetworkChaos", loss(duration="1m"), ""),
        ("NetworkChaos", loss(duration=None), ""),
        ("NetworkChaos", loss(duration="5m"), "the last 240 s of NetworkChaos: the faults end"),
        ("Workflow", serial("1m", "10s"), "template step2: it does not begin before the faults"),
        ("Workflow", serial(None, "10s"), "template step2: it does not begin before the faults"),
        ("Workflow", serial("70s"), "the last 10 s of template step1: the faults end at 60 s"),
        ("Schedule", {"schedule": "@every 25s", "networkChaos": loss()}, ""),
        (
            "ChaosEngine",
            {"experiments": [{"name": "pod-network-loss"}, {"name": "pod-delete"}]},
            "pod-delete: it does not begin before the faults end at 60 s",
        ),
    ],
)
def test_what_the_end_of_the_run_cuts_off_is_named(kind, spec, note):
    _, ignored = read(kind, spec, until_s=60)

    assert note in ignored
    assert bool(note) == bool(ignored)


def test_the_tables_of_the_guide_have_all_fields() -> None:
    names = [*LITMUS_VARIABLES, *(name for uses in CHAOS_MESH.values() for name in uses)]
    text = table()
    assert [name for name in names if f"`{name.removeprefix('target.')}`" not in text] == []


@pytest.mark.slow
def test_any_values_end_in_a_plan_or_in_a_clear_error() -> None:
    chance = stream(7, "manifests")
    values = [None, "", 0, -1, True, "x", "5", [], ["a"], {}, {"a": 1}, 1e9, "1s", "all", "n1"]
    specs: list[tuple[str, dict[str, Any]]] = [
        ("NetworkChaos", loss(delay={"latency": "1s"}, target=SHOP, direction="both")),
        ("PodChaos", {**SHOP, "action": "pod-kill"}),
        ("IOChaos", {**SHOP, "action": "fault", "errno": 5}),
        ("TimeChaos", {**SHOP, "timeOffset": "1s"}),
        ("Schedule", {"schedule": "@every 1m", "networkChaos": loss()}),
        ("ChaosEngine", engine("pod-delete")),
        (
            "Workflow",
            {
                "entry": "a",
                "templates": [{"name": "a", "templateType": "Suspend", "deadline": "1s"}],
            },
        ),
    ]
    results = {"plan": 0, "error": 0}
    for _ in range(usually(800, nightly=2000)):
        kind, spec = chance.choice(specs)
        changed = copy.deepcopy(spec)
        names = [*CHAOS_MESH.get(kind, {}), *changed]
        path = chance.choice(names).split(".")
        place = changed
        for name in path[:-1]:
            inner = place.get(name)
            place[name] = place = inner if isinstance(inner, dict) else {}
        place[path[-1]] = chance.choice(values)
        try:
            read(kind, changed)
            results["plan"] += 1
        except InvalidManifest:
            results["error"] += 1
    assert min(results.values()) > 100


@pytest.mark.slow
def test_each_variable_is_used_as_the_table_says() -> None:
    """A variable that is left out is named; one that acts is not."""
    for name, use in LITMUS_VARIABLES.items():
        values = {"DESTINATION_HOSTS": "db", name: "7"}
        _, ignored = read("ChaosEngine", engine("pod-network-loss", **values))
        assert (name in ignored) != (use.acts and name != "TARGET_CONTAINER"), name


@pytest.mark.parametrize(
    ("kind", "spec", "reason"),
    [
        ("TimeChaos", {**SHOP, "timeOffset": "1m"}, "pods have their node's clock"),
        ("IOChaos", {**SHOP, "action": "fault", "errno": 28}, "no disk of their own"),
        ("BlockChaos", {**SHOP, "action": "delay", "delay": {"latency": "1s"}}, "no disk of"),
        ("ChaosEngine", engine("disk-fill"), "no disk of their own"),
        ("ChaosEngine", engine("pod-io-stress"), "no disk of their own"),
        ("ChaosEngine", engine("pod-dns-error"), "kactors has no equivalent fault"),
        ("DNSChaos", SHOP, "kactors has no equivalent fault"),
        ("StressChaos", SHOP, "kactors has no equivalent fault"),
    ],
)
def test_an_experiment_for_pods_never_strikes_their_node(kind, spec, reason):
    with pytest.raises(InvalidManifest, match=reason):
        read(kind, spec)
