"""The end: like that of a run without faults, but for what chance decides."""

from collections.abc import Callable
from functools import partial
from typing import Any

import attrs
import pytest

from kactors.api.objects import Object
from kactors.cluster.cert_manager import cert_manager_definitions
from kactors.scenario import Apply, FaultPlan, Scale, Scenario, Topology, deployment
from kactors.scenario.oracles.end_state import EndRecorder, References, SameEnd
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.runner.run import Options, run
from tests.scenario.oracles.stage import Stage, pod
from tests.scenario.shared_starts import branched
from tests.scenario.tiny import tiny


def replica_set(replicas: int = 2, **status: Any) -> Object:
    """Return a ReplicaSet."""
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {"name": "web", "namespace": "default", "uid": "uid-of-web"},
        "spec": {"replicas": replicas},
        "status": status,
    }


def of_web(name: str, **given: Any) -> Object:
    """Return a pod of it."""
    return pod(name, owner=("ReplicaSet", "web"), ready=True, **given)


def end_of(*objects: Object) -> EndState | None:
    """Return the end state that consists of some objects."""
    stage = Stage(EndRecorder)
    stage.write(*objects)
    stage.oracle.finish(converged=True)
    recorder = stage.oracle
    assert isinstance(recorder, EndRecorder)
    return recorder.state


def reference(*objects: Object) -> References:
    """Return runs without faults that all end with some objects."""
    return References(lambda _: end_of(*objects))


def varied(objects: Callable[[str], list[Object]]) -> References:
    """Return runs without faults that each end with the objects for another random text."""
    return References(lambda variant: end_of(*objects(("k3x9", "p07q", "zz41")[variant])))


def compared(against: References, *objects: Object) -> list[str]:
    """Return what is objected to if a run ends with some objects."""
    stage = Stage(partial(SameEnd, references=against))
    stage.write(*objects)
    stage.oracle.finish(converged=True)
    return [finding.text for finding in stage.findings]


def test_what_chance_decides_is_masked() -> None:
    """Generated names, nodes, addresses and uids may differ."""
    without = reference(replica_set(), of_web("web-x", node="n1", ip="10.0.0.1"), of_web("web-y"))

    labelled = of_web("web-q", uid="u", labels={"controller-uid": "u-of-web"})
    found = compared(without, replica_set(), of_web("web-p", node="n2", ip="10.0.7.7"), labelled)

    assert found == []


def attached(uid: str, node: str, *, claim: str = "data") -> tuple[Object, Object]:
    """Return a volume that was provisioned for a claim, and its attachment to a node."""
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": f"pvc-{uid}", "uid": f"volume-{uid}"},
        "spec": {
            "claimRef": {"namespace": "default", "name": claim, "uid": uid, "resourceVersion": uid},
            "csi": {"driver": "disks.example.org", "volumeHandle": f"disk-{uid}"},
        },
    }
    attachment = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {"name": f"csi-{uid}-{node}", "uid": f"attachment-{uid}"},
        "spec": {
            "attacher": "disks.example.org",
            "nodeName": node,
            "source": {"persistentVolumeName": f"pvc-{uid}"},
        },
    }
    return volume, attachment


def test_volumes_and_their_attachments_are_known_by_their_claims() -> None:
    without = reference(*attached("1", "n1"))

    assert compared(without, *attached("2", "n2")) == []
    (text,) = compared(without, attached("2", "n2")[0])
    assert "VolumeAttachment of PersistentVolume of PersistentVolumeClaim data is missing" in text
    (text,) = compared(without, *attached("1", "n1", claim="other"))
    assert "PersistentVolume of PersistentVolumeClaim data is missing" in text


@pytest.mark.parametrize(
    ("objects", "said"),
    [
        ((replica_set(), of_web("a")), "there are 1 pods of ReplicaSet web; without faults 2"),
        ((replica_set(3), of_web("a"), of_web("b")), "has spec.replicas 3; without faults 2"),
        ((replica_set(), of_web("a"), of_web("b", labels={"x": "y"})), "labels.x 'y'"),
        ((replica_set(), of_web("a"), of_web("b", deleted=True)), "has deleted True"),
        (
            (replica_set(), of_web("a"), of_web("b"), pod("more")),
            "pod more exists, unlike without faults",
        ),
        ((of_web("a"), of_web("b")), "ReplicaSet web is missing"),
    ],
)
def test_what_differs_is_objected_to(objects: tuple[Object, ...], said: str) -> None:
    without = reference(replica_set(), of_web("x"), of_web("y"))

    (text,) = compared(without, *objects)

    assert said in text


def made(kind: str, name: str, **content: Any) -> Object:
    """Return an object of the core group, or a StatefulSet."""
    metadata = {"name": name, "namespace": "default", "uid": name, **content.pop("metadata", {})}
    version = "apps/v1" if kind == "StatefulSet" else "v1"
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **content}


@pytest.mark.parametrize(("kind", "count"), [("Job", 0), ("ReplicaSet", 0), ("Database", 1)])
def test_a_failed_pod_may_remain_if_kubernetes_replaces_it(kind: str, count: int) -> None:
    assert len(compared(reference(), pod("a", owner=(kind, "web"), phase="Failed"))) == count


def test_a_cron_job_may_have_run_more_often() -> None:
    its_pod = pod("a", owner=("Job", "report-1"), phase="Succeeded")
    job = pod("report-1", owner=("CronJob", "report")) | {"apiVersion": "batch/v1", "kind": "Job"}

    assert compared(reference(), job, its_pod) == []


def test_data_is_compared_whatever_its_key() -> None:
    old, new = (made("ConfigMap", "db", data={"hostname": name}) for name in ("db-0", "db-1"))
    assert "has data.hostname 'db-0'" in compared(reference(new), old)[0]


def database(text: str, replicas: int = 1) -> list[Object]:
    """Return objects with a random text in values, names, keys and lists."""
    template = {
        "metadata": {"annotations": {"checksum/secret": text, f"example.com/{text}": "yes"}},
        "spec": {"containers": [{"name": "db", "env": [{"name": text, "value": "1"}]}]},
    }
    return [
        made("Secret", "db", data={"password": text}),
        made("Secret", f"db-token-{text}"),
        made("StatefulSet", "db", spec={"replicas": replicas, "template": template}),
    ]


def test_whatever_varies_without_faults_is_no_difference() -> None:
    assert compared(varied(database), *database("aaaa")) == []


@pytest.mark.parametrize(
    ("objects", "said"),
    [
        (database("aaaa", replicas=2), "StatefulSet db has spec.replicas 2; without faults 1"),
        (database("aaaa")[1:], "Secret db is missing, unlike without faults"),
        (database("aaaa")[::2], "Secret db-token-* is missing, unlike without faults"),
        (
            [*database("aaaa"), made("Secret", "db-token-bbbb")],
            "there are 2 Secret db-token-*; without faults 1",
        ),
    ],
)
def test_a_real_difference_stands_alone_among_random_ones(objects: list[Object], said: str) -> None:
    (text,) = compared(varied(database), *objects)
    assert text.endswith(f"time to recover: {said}")


def test_further_runs_without_faults_are_made_only_for_differences() -> None:
    references = varied(database)
    assert compared(references, *database("k3x9")) == []
    assert len(references.ends) == 1


def test_addresses_uids_and_times_within_texts_are_masked() -> None:
    def objects(number: int, port: int = 80) -> list[Object]:
        address, uid = f"10.96.0.{number}", f"{number:08}-0000-4000-8000-000000000000"
        text = f"host={address}:{port}\nid={uid}\nwritten=2030-01-01T00:00:0{number}Z"
        service = made("Service", "db", spec={"clusterIPs": [address]})
        return [service, made("ConfigMap", "db", data={"db.conf": text})]

    assert compared(reference(*objects(1)), *objects(2)) == []
    (text,) = compared(reference(*objects(1)), *objects(2, port=81))
    assert "data.db.conf 'host=<address>:81'; without faults 'host=<address>:80'" in text


def test_the_values_of_secrets_are_compared_but_not_shown() -> None:
    without = reference(made("Secret", "db", data={"user": "YWRtaW4="}))
    (text,) = compared(without, made("Secret", "db", data={"user": "cm9vdA=="}))
    assert "Secret db has data.user '<digest " in text
    assert "admin" not in text
    assert "YWRtaW4" not in text


@pytest.mark.parametrize(
    ("metadata", "said"),
    [
        ({"ownerReferences": [{"kind": "Database"}]}, "owners[] None; without faults 'Database'"),
        ({"finalizers": ["example.com/data"]}, "finalizers[] None; without faults 'example.com"),
    ],
)
def test_a_missing_owner_or_finalizer_is_a_difference(metadata: Object, said: str) -> None:
    without = reference(made("Secret", "db", metadata=metadata))
    assert said in compared(without, made("Secret", "db"))[0]


def issuer(**conditions: str) -> tuple[Object, Object]:
    """Return a custom resource with some conditions, after a definition with a webhook."""
    status = {
        "conditions": [
            {"type": name, "status": value, "lastTransitionTime": f"2030-01-01T00:00:0{second}Z"}
            for second, (name, value) in enumerate(conditions.items())
        ]
    }
    resource = {**made("Issuer", "ca", status=status), "apiVersion": "cert-manager.io/v1"}
    definition = cert_manager_definitions()[1]
    webhook = {"clientConfig": {"url": "https://hooks"}, "conversionReviewVersions": ["v1"]}
    definition["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    return definition, resource


@pytest.mark.parametrize(("name", "count"), [("history-3", 0), ("history-server", 1)])
def test_only_the_config_maps_of_api_clients_are_left_out(name: str, count: int) -> None:
    assert len(compared(reference(made("ConfigMap", name)))) == count


def test_a_condition_that_is_true_without_faults_has_to_be_true() -> None:
    without = reference(*issuer(Available="True"))

    assert compared(without, *issuer(Available="True", Degraded="False")) == []
    (text,) = compared(without, *issuer(Available="False"))
    assert "Issuer ca has conditions.Available None; without faults True" in text


def test_a_number_that_counts_generations_may_differ_but_not_be_missing() -> None:
    without = reference(made("ConfigMap", "db", data={"ca-generation": "0", "size": "0"}))

    assert (
        compared(without, made("ConfigMap", "db", data={"ca-generation": "1", "size": "0"})) == []
    )
    assert compared(without, made("ConfigMap", "db", data={"ca-generation": "0", "size": "1"}))
    assert compared(without, made("ConfigMap", "db", data={"size": "0"}))


def test_only_the_condition_that_became_true_last_is_required() -> None:
    without = reference(*issuer(Started="True", Finished="True"))

    assert compared(without, *issuer(Finished="True")) == []
    assert "conditions.Finished None" in compared(without, *issuer(Started="True"))[0]
    assert compared(without, *issuer(Finished="True", Available="True")) == []


def test_only_an_empty_config_map_with_an_owner_may_exist_in_addition() -> None:
    owned = {"ownerReferences": [{"kind": "Database"}]}

    assert compared(reference(), made("ConfigMap", "db", metadata=owned)) == []
    assert compared(reference(), made("ConfigMap", "db", metadata=owned, data={"a": ""}))
    assert compared(reference(), made("ConfigMap", "db"))
    assert compared(reference(made("ConfigMap", "db", metadata=owned)))


@pytest.mark.parametrize("last_size", [2, 3])
def test_only_labels_from_a_change_that_was_taken_back_may_be_missing(last_size: int) -> None:
    definition, resource = issuer()
    first, smaller, last = ({**resource, "spec": {"size": size}} for size in (2, 1, last_size))
    plain, cleaned = (pod("db", labels={"role": "a", **more}) for more in ({}, {"cleanup": "done"}))
    without = reference(definition, first, plain, smaller, last, cleaned)

    assert bool(compared(without, definition, last, plain)) == (last_size != 2)
    assert compared(without, definition, last, pod("db"))


def test_a_run_waits_half_a_minute_after_each_new_state_of_a_custom_resource() -> None:
    stage = Stage(EndRecorder)
    stage.write(*issuer())
    waits = []
    for seconds, ready in ((31, "False"), (40, "True"), (40, "False")):
        stage.oracle.history.changed_ns = -seconds * 10**9
        stage.write(issuer(Ready=ready)[1])
        waits.append(stage.oracle.waits())

    assert waits == [True, True, False]


@pytest.mark.slow
def test_a_compared_run_goes_on_while_the_pods_of_an_operator_get_ready() -> None:
    definition, resource = cert_manager_definitions()[1], made("Issuer", "ca")
    resource = {**resource, "apiVersion": "cert-manager.io/v1", "spec": {}}
    scenario = Scenario(
        name="slow",
        topology=Topology.of(masters=1, nodes=1, dns_replicas=0),
        workload=(definition, deployment("db", 1)),
        script=(Apply(resource, at_s=0), Scale("db", replicas=2, at_s=1)),
        chaos_s=2,
        converge_s=5,
    )

    assert run(scenario, 0, Options(oracles=()))[0].signature.startswith("liveness: did not settle")
    assert not run(scenario, 0, Options(oracles=(EndRecorder,)))[0].violations


def after_making_again(obj: Object, *others: Object) -> list[str]:
    """Return the objections to a run that deletes an object and makes it again."""
    stage = Stage(partial(SameEnd, references=reference(obj, *others)))
    stage.write(*others, obj)
    stage.delete(obj)
    stage.write(obj)
    stage.oracle.finish(converged=True)
    return [finding.text for finding in stage.findings]


@pytest.mark.parametrize("kind", ["PersistentVolumeClaim", "StatefulSet", "Secret"])
def test_data_that_is_deleted_and_made_again_is_a_failure(kind: str) -> None:
    assert after_making_again(made(kind, "db")) == [
        f"Data was deleted: {kind} db was deleted and recreated while its owner existed"
    ]


def test_other_objects_may_be_deleted_and_made_again() -> None:
    assert after_making_again(replica_set()) == []


def test_data_of_a_deleted_owner_may_be_deleted() -> None:
    secret = made("Secret", "db", metadata={"ownerReferences": [{"uid": "owner"}]})
    assert after_making_again(secret) == []
    assert after_making_again(secret, made("ConfigMap", "owner")) != []


def test_data_in_the_namespace_of_a_deleted_owner_may_be_deleted() -> None:
    owned = {"namespace": "", "ownerReferences": [{"uid": "owner"}]}
    claim, namespace = (
        made("PersistentVolumeClaim", "db"),
        made("Namespace", "default", metadata=owned),
    )
    assert after_making_again(claim, namespace) == []
    assert after_making_again(claim, namespace, made("ConfigMap", "owner")) != []


def test_a_claim_that_only_a_passing_state_has_needed_may_be_missing() -> None:
    claim = made("PersistentVolumeClaim", "data-2")
    user = pod("db-2")
    user["spec"]["volumes"] = [{"persistentVolumeClaim": {"claimName": "data-2"}}]
    scaled = Stage(partial(SameEnd, references=None))
    scaled.write(claim, user)
    scaled.delete(user)
    scaled.oracle.finish(converged=True)

    assert compared(References(lambda _: scaled.oracle.state)) == []
    assert "PersistentVolumeClaim data-2 is missing" in compared(reference(claim))[0]


def test_nothing_is_compared_without_need() -> None:
    def unwanted(_: int) -> EndState | None:
        raise AssertionError("nobody should ask")

    stage = Stage(partial(SameEnd, references=References(unwanted)))
    stage.oracle.finish(converged=False)
    assert stage.findings == []
    assert compared(References(lambda _: None), replica_set()) == []


@pytest.mark.slow
def test_a_run_is_compared_with_itself_without_faults() -> None:
    compared_run, _ = run(tiny(), 1, Options(reference=True))
    alone = branched(tiny(), 1)

    assert compared_run.violations == ()
    assert compared_run.digest == alone.digest
    assert tiny().plan != FaultPlan()


@pytest.mark.slow
def test_only_whole_cores_are_compared() -> None:
    """Faults that last for good change the end: with a random core nothing is compared."""
    scenario = attrs.evolve(tiny(), core="random")

    outcome, _ = run(scenario, 1, Options(reference=True))

    assert outcome.violations == ()
