"""The builders of workloads take the fields of pods, and mount their volumes."""

from pathlib import Path
from textwrap import dedent

import pytest

from kactors.scenario import deployment, job, pod_template, stateful_set
from kactors.scenario.yaml_format.files import read_scenario, scenarios_to_yaml

CLAIMS = [
    {"metadata": {"name": "data"}},
    {"metadata": {"name": "raw"}, "spec": {"volumeMode": "Block"}},
]
DATA, CACHE = ({"name": name, "mountPath": f"/mnt/{name}"} for name in ("data", "cache"))
RAW = {"name": "raw", "devicePath": "/mnt/raw"}
VOLUMES = [{"name": "cache", "emptyDir": {}}]


@pytest.mark.parametrize(
    ("fields", "mounts", "devices"),
    [
        ({}, [DATA], [RAW]),
        ({"template": pod_template("db")}, [DATA], [RAW]),
        ({"template": pod_template("db", volumes=VOLUMES)}, [CACHE, DATA], [RAW]),
        ({"container": {"volumeMounts": []}}, [], None),
        ({"container": {"volumeMounts": [DATA]}}, [DATA], None),
        ({"container": {"volumeDevices": [RAW]}}, None, [RAW]),
    ],
)
def test_claims_are_mounted_unless_the_container_has_its_own_mounts(fields, mounts, devices):
    before = repr(fields)
    db = stateful_set("db", 1, volumeClaimTemplates=CLAIMS, **fields)

    (main,) = db["spec"]["template"]["spec"]["containers"]
    assert (main.get("volumeMounts"), main.get("volumeDevices")) == (mounts, devices)
    assert repr(fields) == before


def test_a_pod_template_mounts_its_volumes():
    assert pod_template("web", volumes=VOLUMES)["spec"]["containers"][0]["volumeMounts"] == [CACHE]
    assert "volumeMounts" not in pod_template("web")["spec"]["containers"][0]


def test_a_behaviour_beside_a_template_is_warned_of():
    with pytest.warns(UserWarning, match="are ignored: set them in its template"):
        deployment("web", 1, behaviour={"exit-code": 1}, template=pod_template("web"))


def test_the_duration_of_a_job_keeps_its_digits():
    assert "'1234567'" in str(job("import", 1, seconds=1_234_567))


@pytest.mark.parametrize("kind", ["deployment", "statefulSet", "daemonSet", "job"])
def test_a_short_form_takes_the_fields_of_its_pods_and_their_container(kind):
    text = f"""
    apiVersion: kactors.dev/v1
    kind: Scenario
    workload:
      - {kind}: web
        {"completions: 1" if kind == "job" else "minReadySeconds: 1"}
        labels: {{tier: front}}
        nodeSelector: {{disk: ssd}}
        termination_grace_period_seconds: 5
        volumes: [{{name: data, emptyDir: {{}}}}]
        securityContext: {{fsGroup: 1, privileged: true}}
        readinessProbe: {{tcpSocket: {{port: 8080}}}}
        resources: {{requests: {{cpu: 1}}}}
        env: {{PORT: 80, DEBUG: true, MODE: a}}
    """
    scenario = read_scenario(Path("a.yaml"), dedent(text)).scenario
    spec = scenario.workload[0]["spec"]
    assert spec.keys() & {"completions", "minReadySeconds"}
    assert spec["template"]["metadata"]["labels"] == {"app": "web", "tier": "front"}
    pod = spec["template"]["spec"]
    assert (pod["nodeSelector"], pod["terminationGracePeriodSeconds"]) == ({"disk": "ssd"}, 5)
    (container,) = pod["containers"]
    assert pod["securityContext"] == {"fsGroup": 1}
    assert container["securityContext"] == {"privileged": True}
    assert container.keys() >= {"readinessProbe", "resources", "volumeMounts"}
    assert [variable["value"] for variable in container["env"]] == ["80", "true", "a"]
    assert read_scenario(Path("a.yaml"), scenarios_to_yaml(scenario)).scenario == scenario


@pytest.mark.parametrize("deadline", ["activeDeadlineSeconds", "active_deadline_seconds"])
def test_the_deadline_of_a_job_is_not_that_of_its_pods(deadline):
    spec = job("import", 1, restartPolicy="OnFailure", **{deadline: 5})["spec"]
    assert spec["activeDeadlineSeconds"] == 5
    assert spec["template"]["spec"]["restartPolicy"] == "OnFailure"
    assert "activeDeadlineSeconds" not in spec["template"]["spec"]


def test_fields_of_the_container_beside_a_list_of_containers_are_reported():
    with pytest.warns(UserWarning, match="set them in its containers"):
        deployment("web", containers=[{"name": "a", "image": "a:1"}], env={"MODE": "a"})


def test_labels_must_be_a_mapping():
    with pytest.raises(ValueError, match="labels and annotations of web as mappings"):
        deployment("web", labels="front")
