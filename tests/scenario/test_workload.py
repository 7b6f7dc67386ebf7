"""The builders of workloads mount their volumes, since the kubelet ignores all others."""

import pytest

from kactors.scenario import deployment, job, pod_template, stateful_set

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
