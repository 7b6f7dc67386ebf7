"""Manifests of Chaos Mesh and Litmus, and the faults that they mean."""

import re
from textwrap import dedent, indent

import pytest

from kactors.faults import Cut
from kactors.scenario.chaos_manifests import (
    ChaosPlan,
    InvalidManifest,
    read_chaos_manifests,
    read_fault_file,
)

HOSTS = ("m1", "n1", "n2", "n3")


def manifest(kind: str, spec: str) -> str:
    """Return a manifest with a spec."""
    head = f"apiVersion: chaos-mesh.org/v1alpha1\nkind: {kind}\nmetadata: {{name: x}}\nspec:\n"
    return head + indent(dedent(spec).strip(), "  ") + "\n"


def read(kind: str, spec: str) -> ChaosPlan:
    """Read one manifest."""
    return read_chaos_manifests(manifest(kind, spec), HOSTS, 120)


NODES = "mode: all\nselector: {nodes: [n1, n2]}\nduration: 30s\n"
ONE = "mode: one\nselector: {nodes: [n1]}\nduration: 30s\n"
ETCD = "mode: all\nduration: 10s\nselector: {labelSelectors: {component: etcd}}\n"
WHEN = "start=At(0), end=For(30)"
FLOW = "action: pod-kill, mode: one, selector: {nodes: [n1]}"


@pytest.mark.parametrize(
    ("kind", "spec", "faults"),
    [
        (
            "NetworkChaos",
            NODES + "action: partition\ndirection: both",
            [f"Isolate('n1', {WHEN})", f"Isolate('n2', {WHEN})"],
        ),
        (
            "NetworkChaos",
            f"{ONE}action: partition\ntarget: {{mode: all, selector: {{nodes: [n2, n3]}}}}",
            [f"Cut('n1', 'n2', one_way=True, {WHEN})", f"Cut('n1', 'n3', one_way=True, {WHEN})"],
        ),
        (
            "NetworkChaos",
            NODES + "action: loss\nloss: {loss: '25'}\ndirection: both\n"
            "target: {mode: all, selector: {nodes: [n1, n2]}}",
            [f"Loss('n1', 'n2', 0.25, {WHEN})"],
        ),
        (
            "NetworkChaos",
            ONE + "action: delay\ndelay: {latency: 90ms, jitter: 10ms}",
            [f"Delay('n1', '*', Uniform(low=0.08, high=0.1), one_way=True, {WHEN})"],
        ),
        (
            "NetworkChaos",
            ONE + "action: netem\nloss: {loss: '25'}\nduplicate: {duplicate: '40'}",
            [
                f"Duplicate('n1', '*', 0.4, one_way=True, {WHEN})",
                f"Loss('n1', '*', 0.25, one_way=True, {WHEN})",
            ],
        ),
        (
            "NetworkChaos",
            ONE + "action: bandwidth\nbandwidth: {rate: 1mbps, limit: 20971520}",
            [f"Throttle('n1', '*', 1000000, one_way=True, backlog_bytes=20971520, {WHEN})"],
        ),
        (
            "PodChaos",
            ETCD + "action: pod-failure",
            ["Bounce('m1', start=At(0), end=For(10))"],
        ),
        (
            "TimeChaos",
            ONE + "timeOffset: -10m",
            ["ClockJump('n1', -600, start=At(0))", "ClockJump('n1', 600, start=At(30))"],
        ),
        ("IOChaos", ONE + "action: fault\nerrno: 28", [f"DiskFull('n1', {WHEN})"]),
        (
            "IOChaos",
            ONE + "action: fault\nerrno: 5\npercent: 50\nmethods: [WRITE]",
            [f"DiskWriteError('n1', probability=0.5, {WHEN})"],
        ),
        ("IOChaos", ONE + "action: latency\ndelay: 10ms", [f"SlowDisk('n1', factor=101, {WHEN})"]),
        (
            "Schedule",
            "schedule: '@every 50s'\ntype: NetworkChaos\nnetworkChaos:\n"
            + indent(ONE + "action: partition\ndirection: both", "  "),
            [
                "Isolate('n1', start=At(50), end=For(30))",
                "Isolate('n1', start=At(100), end=For(20))",
            ],
        ),
        (
            "Workflow",
            """
            entry: all
            templates:
              - {name: all, templateType: Serial, deadline: 100s, children: [wait, stop]}
              - {name: wait, templateType: Suspend, deadline: 20s}
              - name: stop
                templateType: IOChaos
                deadline: 10s
                ioChaos: {action: latency, delay: 1ms, mode: one, selector: {nodes: [n2]}}
            """,
            ["SlowDisk('n2', factor=11, start=At(20), end=For(10))"],
        ),
        (
            "ChaosEngine",
            """
            appinfo: {appns: shop, applabel: app=web, appkind: deployment}
            experiments:
              - name: pod-network-loss
                spec: {components: {env: [{name: TOTAL_CHAOS_DURATION, value: '40'},
                       {name: NETWORK_PACKET_LOSS_PERCENTAGE, value: '75'}]}}
            """,
            [
                "PodLoss('shop/app=web?owners=deployment&count=1', 0.75, start=At(0), end=For(40))"
            ],
        ),
    ],
)  # fmt: skip
def test_a_manifest_is_a_plan(kind: str, spec: str, faults: list[str]) -> None:
    found = read(kind, spec)

    assert [re.sub(r"\.0\b", "", repr(fault)) for fault in found.plan] == faults
    # An experiment that strikes whole hosts says so.
    of_hosts = any(fault.hosts() for fault in found.plan)
    assert [note.endswith("not individual pods") for note in found.ignored] == [True] * of_hosts


@pytest.mark.parametrize(
    ("kind", "spec", "ignored"),
    [
        ("StressChaos", ONE + "stressors: {cpu: {workers: 1}}", "kind StressChaos"),
        (
            "NetworkChaos",
            ONE + "action: loss\nloss: {loss: '5'}\nremoteCluster: x",
            "another cluster",
        ),
        ("TimeChaos", ONE + "timeOffset: 1s\nclockIds: [CLOCK_MONOTONIC]", "only the wall clock"),
        ("ChaosEngine", "experiments: [{name: pod-cpu-hog}]", "experiment pod-cpu-hog"),
        ("ChaosEngine", "experiments: [{name: node-drain}]", "use the step Drain"),
        ("ChaosEngine", "engineState: stop\nexperiments: [{name: pod-delete}]", "is stop"),
        ("Schedule", f"schedule: '0 1 * * *'\npodChaos: {{{FLOW}}}", "not due before 120 s"),
    ],
)
def test_a_manifest_that_strikes_nothing_is_refused(kind: str, spec: str, ignored: str) -> None:
    """Beside another one, it is named and left out."""
    with pytest.raises(InvalidManifest, match="nothing would be affected") as refused:
        read(kind, spec)
    other = manifest("IOChaos", ONE + "action: fault\nerrno: 28")
    found = read_chaos_manifests(f"{manifest(kind, spec)}---\n{other}", HOSTS, 120)

    assert ignored in str(refused.value)
    assert [fault.kind for fault in found.plan] == ["DiskFull"]
    assert any(ignored in text for text in found.ignored)
    assert found.ignored[0].startswith(f"{kind} x: ")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (manifest("IOChaos", "action: x\nselector: {nodes: [n1]}"), "no action 'x' of IOChaos"),
        (manifest("IOChaos", "action: latency\nselector: {nodes: [n9]}"), "there is no node 'n9'"),
        (manifest("IOChaos", ONE + "acton: latency"), "no field 'acton': did you mean 'action'"),
        (manifest("IOChaos", ONE + "action: latency"), "action latency needs a delay"),
        (manifest("PodChaos", ONE + "action: container-kill"), "needs containerNames"),
        (manifest("NetworkChaos", ONE + "action: loss"), "needs the field delay or loss"),
        (
            manifest("IOChaos", ONE.replace("one", "fixed") + "action: fault"),
            "value with mode fixed",
        ),
        (manifest("TimeChaos", ONE + "timeOffset: soon"), "'soon' is not a duration"),
        (manifest("Workflow", "entry: gone"), "there is no template 'gone'"),
        (manifest("Schedule", "schedule: often\nioChaos: {}"), "often"),
        ("kind: PodChaos", "has no spec"),
        ("kind: [", "the manifest:2: this is .* YAML"),
        ("# kind: nothing\n", "not a fault plan"),
    ],
)
def test_a_wrong_manifest_is_named_with_its_problem(text: str, problem: str) -> None:
    with pytest.raises((InvalidManifest, ValueError), match=problem.replace("[", r"\[")):
        read_fault_file(text, HOSTS, 60)


def test_manifests_of_others_in_the_same_file_are_named() -> None:
    """Litmus' examples bring an account and roles; Argo has another kind of Workflow."""
    others = (
        "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: a}\n---\n"
        "apiVersion: argoproj.io/v1alpha1\nkind: Workflow\nmetadata: {name: b}\nspec: {}\n---\n"
    )
    found = read_chaos_manifests(
        others + manifest("IOChaos", ONE + "action: fault\nerrno: 28"), HOSTS, 60
    )

    assert len(found.plan) == 1
    assert found.ignored[:2] == (
        "ServiceAccount a: kind ServiceAccount: it is not a kind of Chaos Mesh or Litmus",
        "Workflow b: kind Workflow: it is not a kind of Chaos Mesh or Litmus",
    )


def test_one_node_and_one_target_of_the_same_selector_are_two() -> None:
    selector = "nodes: [n1, n2]"
    one = f"mode: one\nselector: {{{selector}}}\n"
    target = f"target: {{mode: one, selector: {{{selector}}}}}"
    found = read_chaos_manifests(
        manifest("NetworkChaos", f"{one}action: partition\n{target}"), HOSTS, 60
    )

    (cut,) = found.plan
    assert isinstance(cut, Cut)
    assert cut.source != cut.target


def test_a_target_that_is_the_selected_host_itself_strikes_nothing() -> None:
    one = "mode: one\nselector: {nodes: [m1]}\n"
    target = "target: {mode: one, selector: {nodes: [m1]}}"

    with pytest.raises(InvalidManifest, match="select the same host"):
        read_chaos_manifests(
            manifest("NetworkChaos", f"{one}action: partition\n{target}"), HOSTS, 60
        )
