"""Files in the form of scheduler_perf in Kubernetes 1.37: parameters, waiting and warnings."""

import json
import pstats

import pytest

from kactors.bench.workloads.config import read_config
from kactors.bench.workloads.making import pods
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

POD = """{{$cpu := or .cpu "10m"}}
apiVersion: v1
kind: Pod
metadata: {generateName: p-}
spec:
  {{- if .rank}}
  priority: {{AddInt .rank (Mod .Index (DivideInt 6 3))}}
  {{- end}}
  {{- with .group}}
  schedulingGroup: {podGroupName: {{.}}}
  {{- end}}
  containers: [{name: it, image: it, resources: {requests: {cpu: {{$cpu}}}}}]
"""
GROUP = """apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata: {name: g}
spec: {schedulingPolicy: {gang: {minCount: 4}}}
"""
NODES = "opcode: createNodes, count: 3"
MEASURED = "opcode: createPods, count: 5, namespace: a, collectMetrics: true"
HUGE = "opcode: createPods, count: 5, namespace: a, templateParams: {cpu: 1000}"
CHURN = "opcode: churn, mode: recreate, number: 20, namespace: a, templatePaths: [pod.yaml]"
GANG = (
    "opcode: createPodGroups, namespace: a, templatePath: group.yaml",
    f"{MEASURED}, templateParams: {{group: g, cpu: 3}}".replace("5", "4"),
)
METERS = pytest.mark.parametrize("meter", ["algorithm", "end-to-end"])


@pytest.fixture
def config(tmp_path):
    def write(*steps, **workload):
        (tmp_path / "pod.yaml").write_text(POD)
        (tmp_path / "group.yaml").write_text(GROUP)
        lines = ["- name: A", "  defaultPodTemplatePath: pod.yaml", "  workloadTemplate:"]
        lines += [f"  - {{{step}}}" for step in steps]
        lines += [f"  workloads: [{json.dumps({'name': 'w', **workload})}]"]
        (tmp_path / "config.yaml").write_text("\n".join(lines))
        return tmp_path / "config.yaml"

    return write


def bench(file, meter="algorithm"):
    return run("--config", str(file), "--workload", "A", "--meter", meter)


@pytest.mark.parametrize(
    ("value", "params", "priorities"),
    [
        ("$rank|2", {}, [2, 3]),
        ("$rank|2", {"rank": 7}, [7, 8]),
        ("$rank|", {}, [None, None]),
        ("null", {}, [None, None]),
    ],
)
def test_a_template_parameter_can_have_a_default(config, value, params, priorities):
    (workload,) = read_config(
        config(f"{MEASURED}, templateParams: {{rank: {value}}}", params=params)
    )

    assert [pod["spec"].get("priority") for pod in pods(workload.measured)][:2] == priorities


def test_fields_may_be_written_in_any_case(config):
    (workload,) = read_config(
        config(f"{MEASURED.replace('opcode', 'Opcode')}, SignatureBatchSize: 3")
    )

    signatures = [pod["metadata"]["labels"]["signature"] for pod in pods(workload.measured)]
    assert signatures == ["signature-label-0"] * 3 + ["signature-label-1"] * 2


@pytest.mark.slow
@METERS
def test_pods_that_never_fit_do_not_hold_up_others_in_their_namespace(config, meter):
    barrier = "opcode: barrier, stageRequirement: Attempted"

    result = bench(
        config(NODES, CHURN, f"{HUGE}, skipWaitToCompletion: true", barrier, MEASURED), meter
    )

    assert (result.exit_code, "warning" in result.stderr) == (0, False)


@pytest.mark.slow
def test_churn_does_not_keep_a_hopeless_wait_alive(config):
    result = bench(config(NODES, CHURN.replace("namespace: a", "namespace: b"), HUGE, MEASURED))

    assert result.exit_code == 1
    assert "5 pods fit nowhere" in result.stderr
    assert "3 Insufficient cpu" in result.stderr


@pytest.mark.slow
@METERS
def test_a_wait_that_other_pods_have_ended_is_reported(config, meter):
    result = bench(config(NODES, MEASURED, HUGE), meter)

    assert result.exit_code == 0
    assert "step 2 ended with 5 of its 5 pods pending" in result.stderr


def test_in_a_steady_state_a_pod_makes_room_as_soon_as_it_is_scheduled(config):
    steady = f"{MEASURED}, steadyState: true, duration: 20ms, templateParams: {{cpu: 4}}"

    assert bench(config(NODES, steady)).exit_code == 0
    assert bench(config(NODES, steady.replace("cpu: 4", "cpu: 5"))).exit_code == 1


def test_the_scheduler_works_during_a_sleep(config):
    unwaited = "opcode: createPods, count: 5, namespace: a, skipWaitToCompletion: true"
    start, stop = "opcode: startCollectingMetrics, namespaces: [a]", "opcode: stopCollectingMetrics"
    nothing = "no pod was scheduled during the measurement"

    assert nothing in bench(config(NODES, start, unwaited, stop)).stderr
    assert (
        nothing
        not in bench(config(NODES, start, unwaited, "opcode: sleep, duration: 1h", stop)).stderr
    )


def test_the_gate_generic_workload_turns_gangs_on(config):
    result = bench(config(NODES, *GANG, featureGates={"GenericWorkload": True}))

    assert result.exit_code == 1
    assert "4 pods fit nowhere" in result.stderr
    assert "is ignored" not in result.stderr


def test_without_the_gate_a_pod_group_is_ignored_with_a_warning(config):
    result = bench(config(NODES, *GANG))

    assert "1 pods fit nowhere" in result.stderr
    assert "the kind PodGroup is ignored, because the feature gate GenericWorkload" in result.stderr
    assert "spec.schedulingGroup of a Pod is ignored" in result.stderr


def test_end_to_end_a_pod_group_is_refused_with_a_remedy(config):
    result = bench(config(NODES, *GANG), "end-to-end")

    assert (result.exit_code, "--meter algorithm" in result.stderr) == (1, True)


@pytest.mark.parametrize(
    ("step", "workload", "warning"),
    [
        ("opcode: barrier, namespaces: [typo]", {}, "a barrier names the namespace typo"),
        (MEASURED.replace(": a", ": b"), {}, "of its 2 measurements only the last"),
        ("opcode: updateAny, templatePath: pod.yaml", {}, "step 1 updates missing objects"),
        ("opcode: createAny, count: 2, templatePath: group.yaml", {}, "step 1 repeats the name g"),
        (
            NODES,
            {"thresholdMetricSelector": {"name": "x", "dataBucket": "Average", "lower": True}},
            "the unknown field 'lower'",
        ),
        (NODES, {"params": {"numNodeDeclaredFeatures": 3}}, "numNodeDeclaredFeatures is ignored"),
        (
            NODES,
            {"threshold": 1, "thresholdMetricSelector": {"name": "x", "dataBucket": "Average"}},
            "the threshold was not checked",
        ),
    ],
)
def test_a_part_without_effect_is_named(config, step, workload, warning):
    result = bench(config(NODES, step, MEASURED, **workload))

    is_needless = "is ignored" in warning
    assert (result.exit_code, warning in result.stderr) == (0 if is_needless else 3, True)


def test_a_cpu_profile_covers_the_steps_between_its_start_and_its_stop(config, tmp_path):
    start = f"opcode: startCollectingProfile, type: CPU, filePath: {tmp_path / 'cpu.prof'}"

    bench(config(NODES, start, MEASURED, "opcode: stopCollectingProfile, type: CPU"))

    functions = {name for _, _, name in pstats.Stats(str(tmp_path / "cpu.prof")).stats}
    assert ("schedule_one" in functions, "node_changed" in functions) == (True, False)


@pytest.mark.parametrize(("groups", "status"), [(1, 0), (2, 1)])
def test_the_gate_composite_pod_group_makes_a_group_wait_for_its_siblings(config, groups, status):
    gates = {"GenericWorkload": True, "CompositePodGroup": True}
    parent = "opcode: createCompositePodGroups, namespace: a, templatePath: parent.yaml"
    file = config(NODES, parent, GANG[0], GANG[1].replace("cpu: 3", "cpu: 1"), featureGates=gates)
    child = GROUP.replace("spec: {", "spec: {parentCompositePodGroupName: g, ")
    composite = GROUP.replace("PodGroup", "CompositePodGroup")
    file.with_name("group.yaml").write_text(child)
    file.with_name("parent.yaml").write_text(
        composite.replace("minCount: 4", f"minGroupCount: {groups}")
    )

    result = bench(file)

    assert result.exit_code == status, result.output
    assert "warning" not in result.output


def test_a_resize_that_overfills_a_node_is_no_mistake_of_the_scheduler(config):
    resize = "opcode: updateAny, namespace: a, templatePath: pod.yaml, subresources: [resize]"
    file = config(NODES, MEASURED.replace("5", "1"), f"{resize}, templateParams: {{cpu: 99}}")
    file.with_name("pod.yaml").write_text(POD.replace("generateName: p-", "name: p"))

    assert bench(file).exit_code == 0


ELSEWHERE = (
    "  affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{"
    "topologyKey: kubernetes.io/hostname, labelSelector: {}, "
    "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: a}}}]}}\n"
)


@pytest.mark.slow
@METERS
@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("requests: {", "limits: {nvidia.com/gpu: 1, ", "3 Insufficient nvidia.com/gpu"),
        ("  containers:", f"{ELSEWHERE}  containers:", "didn't match pod anti-affinity rules"),
        ("  containers:", "  schedulerName: other\n  containers:", "check its schedulerName"),
        ('"10m"', '"much"', "quantities must match"),
        ("generateName: p-", "name: p", "step 1 repeats the name p"),
    ],
)
def test_the_meters_agree_on_what_is_wrong_with_a_pod(config, meter, old, new, problem):
    file = config(NODES, MEASURED)
    file.with_name("pod.yaml").write_text(POD.replace(old, new))

    result = bench(file, meter)

    assert (result.exit_code, problem in result.stderr) == (1, True), result.output


def test_an_extender_that_may_fail_is_not_skipped_silently(config, tmp_path):
    (tmp_path / "scheduler.yaml").write_text(
        "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
        "extenders: [{urlPrefix: 'http://extender', filterVerb: filter, ignorable: true}]"
    )

    result = run("--nodes", "2", "--pods", "2", "--scheduler-config", f"{tmp_path}/scheduler.yaml")

    assert (result.exit_code, "extenders cannot be reached" in result.stderr) == (3, True)
