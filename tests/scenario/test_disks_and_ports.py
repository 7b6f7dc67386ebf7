"""ReadWriteOnce volumes behave like a cloud's disks, or the run says that they did not."""

import pytest

from kactors.scenario import (
    Always,
    Calls,
    Drain,
    Eventually,
    Ready,
    Scenario,
    Served,
    SetImage,
    Topology,
    deployment,
    service,
    zonal_disks,
)


def with_volume(step, *more, zones=("a",), mode="ReadWriteOnce", mounts=True):
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}}
    app = deployment("app", 1)
    pod = app["spec"]["template"]["spec"]
    pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    pod["containers"][0]["volumeMounts"] = (
        [{"name": "data", "mountPath": "/data"}] if mounts else []
    )
    term = {"labelSelector": app["spec"]["selector"], "topologyKey": "kubernetes.io/hostname"}
    on_n1 = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}
    pod["affinity"] = {
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]},
        "nodeAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 9, "preference": on_n1}]
        },
    }
    image = getattr(step, "image", "")
    return Scenario(
        name="disk",
        topology=Topology.of(masters=1, nodes=2, zones=zones, dns_replicas=0, detail="fast"),
        workload=(*more, claim | {"spec": spec}, app),
        script=(step,),
        goals=(Eventually("it is ready", Ready("app", image=image), after=5, within=20),),
        chaos_s=26,
    ).run()


ROLLOUT = SetImage("app", image="app:2", at_s=1)


@pytest.mark.slow
def test_a_rollout_with_a_zonal_disk_hangs_and_names_multi_attach():
    outcome = with_volume(ROLLOUT, zonal_disks())
    assert "Multi-Attach error" in outcome.violations[0].text
    (change,) = outcome.violations[0].explanation.edits
    assert (change.field, "Recreate" in change.text) == ("spec.strategy", True)


@pytest.mark.slow
@pytest.mark.parametrize("more", [(), (zonal_disks(),)])
def test_a_disk_that_no_container_mounts_does_not_hold_up_a_rollout(more):
    outcome = with_volume(ROLLOUT, *more, mounts=False)
    assert (outcome.verdict, outcome.warnings) == ("held", ())


@pytest.mark.slow
def test_a_volume_of_the_default_class_on_two_nodes_is_a_gap():
    outcome = with_volume(ROLLOUT)
    assert outcome.verdict == "inconclusive"
    (warning,) = outcome.warnings
    assert "PVC default/data was used on two nodes at once" in warning


@pytest.mark.slow
def test_a_volume_of_the_default_class_that_changes_its_zone_is_a_warning():
    (warning,) = with_volume(Drain("n1", at_s=1), zones=("a", "b")).warnings
    assert "followed its pod to another zone" in warning


@pytest.mark.slow
@pytest.mark.parametrize(
    ("zones", "mode"), [(("a",), "ReadWriteOnce"), (("a", "b"), "ReadWriteMany")]
)
def test_a_move_that_a_cloud_allows_too_is_no_warning(zones, mode):
    assert with_volume(Drain("n1", at_s=1), zones=zones, mode=mode).warnings == ()


def call_database(*ports):
    database = service("db")
    database["spec"]["ports"] = [
        {"name": f"p{port}", "port": port, "targetPort": database["spec"]["ports"][0]["targetPort"]}
        for port in ports
    ]
    return Scenario(
        name="port",
        topology=Topology.of(masters=1, nodes=1, detail="fast"),
        workload=(deployment("db", 1), database),
        calls=(Calls("db"),),
        goals=(Always("served", Served("db")),),
        chaos_s=6,
    ).run()


@pytest.mark.slow
def test_the_only_port_of_a_service_is_called():
    assert call_database(5432).verdict == "held"


@pytest.mark.slow
def test_a_port_that_the_service_lacks_is_named():
    (blocker,) = call_database(5432, 9187).violations[0].explanation.blockers
    assert "Service db has no port 80, only 5432 and 9187" in blocker.text
