"""An object that the release and the dump of ``--cluster`` both lack is not made up in silence."""

import pytest

from kactors.resilience.check import Check
from kactors.resilience.diagnosis.findings import findings_of
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.inputs.release import HOSTNAME, ZONE
from kactors.resilience.runs.trial import Trial
from tests.resilience.releases import Web
from tests.resilience.test_sizing import dump_of

VERSIONS = {
    "StorageClass": "storage.k8s.io/v1",
    "PriorityClass": "scheduling.k8s.io/v1",
    "RuntimeClass": "node.k8s.io/v1",
}
CLAIM = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}


def thing(kind, name, **fields):
    version = VERSIONS.get(kind, "v1")
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def volume(**spec):
    return thing("PersistentVolume", "disk", spec=spec)


FAST = thing("StorageClass", "fast", provisioner="example.com/disks")
IS_DEFAULT = {"storageclass.kubernetes.io/is-default-class": "true"}
DEFAULT = FAST | {"metadata": {"name": "usual", "annotations": IS_DEFAULT}}
OWN = {"namespace": "default", "name": "web"}


def check_with(*dumped):
    dump = dump_of({ZONE: "a"}, {ZONE: "b"})
    for obj in dumped:
        dump.add(obj)
    return Check(events=(), fixes=False, dump=dump, fail_on="mistake")


def installation_of(web, *dumped):
    check = check_with(*dumped)
    return check._installation(check._take_in(web.objects))


def missing(web, *dumped):
    """Return the objects that are reported as mistakes, without a run."""
    installation = installation_of(web, *dumped)
    findings = findings_of(Trial(installation), Limits.parse((), (), installation.release))
    mistakes = [f for f in findings.values() if f.cause == "missing-object" and f.is_mistake]
    return [part for finding in mistakes for part in finding.parts]


def with_claim(**spec):
    web = Web()
    web.mount("ReadWriteMany")
    web.objects[-1]["spec"] |= spec
    return web


@pytest.mark.slow
def test_a_misspelt_storage_class_fails_the_check():
    result = check_with(FAST).run(with_claim(storageClassName="fsat").objects)
    (finding,) = result.findings
    assert result.judgement.verdict == "violated"
    assert "needs StorageClass fsat, which neither the release nor the dump has" in finding.title
    assert result.remedy_of(finding).startswith("name one of the StorageClasses that exist (fast)")


@pytest.mark.parametrize(
    ("name", "dumped", "expected"),
    [
        ("fsat", [FAST], ["StorageClass/fsat"]),
        ("fast", [FAST], []),
        ("fsat", [], []),
        ("", [FAST], []),
        (None, [FAST], ["StorageClass"]),
        (None, [FAST, DEFAULT], []),
        (None, [FAST, volume()], []),
        (None, [], []),
        ("manual", [FAST, volume(storageClassName="manual")], []),
        ("manual", [FAST, volume(storageClassName="manual", claimRef=OWN)], []),
        (
            "manual",
            [FAST, volume(storageClassName="manual", claimRef=OWN | {"name": "other"})],
            ["StorageClass/manual"],
        ),
        ("gone", [FAST, thing("PersistentVolumeClaim", "web", spec={"volumeName": "disk"})], []),
    ],
)
def test_a_claim_needs_a_class_or_a_static_volume(name, dumped, expected):
    web = with_claim() if name is None else with_claim(storageClassName=name)
    assert missing(web, *dumped) == expected


def test_the_release_may_bring_the_class_or_the_volume():
    source = {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}
    static = volume(storageClassName="own", accessModes=["ReadWriteMany"], **source)
    for obj in (FAST | {"metadata": {"name": "own"}}, static):
        web = with_claim(storageClassName="own")
        web.objects.append(obj)
        assert missing(web, FAST) == []


def test_a_named_volume_has_to_exist_but_not_its_class():
    assert missing(with_claim(volumeName="dsik"), volume()) == ["PersistentVolume/dsik"]
    assert missing(with_claim(volumeName="disk", storageClassName="manual"), FAST, volume()) == []


def test_templates_of_claims_need_their_classes():
    web = Web()
    web.as_kind("StatefulSet")
    web.spec["volumeClaimTemplates"] = [
        {"metadata": {"name": "data"}, "spec": CLAIM | {"storageClassName": "a"}}
    ]
    ephemeral = {"volumeClaimTemplate": {"spec": CLAIM | {"storageClassName": "b"}}}
    web.pod["volumes"] = [{"name": "scratch", "ephemeral": ephemeral}]
    assert sorted(missing(web, FAST)) == ["StorageClass/a", "StorageClass/b"]
    web.spec["replicas"] = 0
    assert missing(web, FAST) == []


@pytest.mark.parametrize(
    ("kind", "key"), [("PriorityClass", "priorityClassName"), ("RuntimeClass", "runtimeClassName")]
)
def test_the_classes_of_a_pod_have_to_exist(kind, key):
    web = Web()
    web.pod[key] = "special"
    assert missing(web, thing(kind, "system-node-critical")) == [f"{kind}/special"]
    assert missing(web, thing(kind, "special")) == missing(web) == []


def test_the_built_in_priority_classes_always_exist():
    web = Web()
    web.pod["priorityClassName"] = "system-node-critical"
    assert missing(web, thing("PriorityClass", "high")) == []


def test_a_claim_outside_of_the_release_has_to_exist_and_is_reported_once():
    web = with_claim()
    web.objects[-1]["metadata"]["name"] = "web-data"
    web.pod["volumes"][0]["persistentVolumeClaim"]["claimName"] = "web-date"
    assert missing(web, thing("PersistentVolumeClaim", "a")) == ["PersistentVolumeClaim/web-date"]
    assert missing(web, thing("PersistentVolumeClaim", "web-date")) == []


def test_a_namespace_that_the_dump_lacks_is_an_assumption():
    web = Web()
    web.workload["metadata"]["namespace"] = "shop"
    sentence = "The deployer creates these Namespaces, which the dump lacks: shop."
    assert sentence in installation_of(web, thing("Namespace", "default")).sentences()
    assert sentence not in installation_of(web, thing("Namespace", "shop")).sentences()
    assert sentence not in installation_of(web).sentences()


DISK = {"accessModes": ["ReadWriteMany"], "capacity": {"storage": "1Gi"}}
DISK |= {"nfs": {"server": "nas", "path": "/web"}}
LOCAL = thing("StorageClass", "local", provisioner="kubernetes.io/no-provisioner")
BOUND = CLAIM | {"volumeName": "disk"}


def volumes_in(installation):
    return [obj for obj in installation.scenario.workload if obj["kind"] == "PersistentVolume"]


@pytest.mark.parametrize(
    ("name", "dumped", "holders"),
    [
        ("", [volume(**DISK)], [None]),
        ("", [volume(**DISK, claimRef=OWN | {"uid": "real"})], [OWN]),
        ("", [volume(**DISK, claimRef=OWN | {"name": "other"})], []),
        ("", [volume(**DISK, claimRef=OWN) | {"status": {"phase": "Released"}}], []),
        ("", [volume(**DISK, storageClassName="fast")], []),
        ("", [thing("PersistentVolumeClaim", "web", spec=BOUND) | {"metadata": OWN}], [OWN]),
        ("local", [LOCAL, volume(**DISK, storageClassName="local")], [None]),
        ("fast", [FAST, volume(**DISK, storageClassName="fast")], []),
    ],
)
def test_a_claim_without_a_provisioner_gets_the_volumes_of_the_dump(name, dumped, holders):
    volumes = volumes_in(installation_of(with_claim(storageClassName=name), *dumped))
    assert [one["spec"].get("claimRef") for one in volumes] == holders


@pytest.mark.parametrize(
    ("dumped", "is_missing"),
    [
        (volume(), False),
        (volume(claimRef=OWN), False),
        (volume(claimRef=OWN | {"namespace": "production"}), False),
        (volume(claimRef=OWN | {"name": "other"}), True),
        (volume(claimRef=OWN) | {"status": {"phase": "Released"}}, True),
    ],
)
def test_a_named_volume_has_to_be_free_or_that_of_the_claim(dumped, is_missing):
    name = dumped["metadata"]["name"]
    expected = [f"PersistentVolume/{name}"] if is_missing else []
    assert missing(with_claim(volumeName=name), dumped) == expected


def test_the_node_of_a_local_volume_is_simulated_in_a_large_cluster():
    rule = {"key": HOSTNAME, "operator": "In", "values": ["ip-40"]}
    affinity = {"required": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}}
    dump = dump_of(*[{}] * 60)
    dump.add(volume(**DISK, nodeAffinity=affinity))
    check = Check(dump=dump)
    installation = check._installation(check._take_in(with_claim(storageClassName="").objects))
    assert "ip-40" in [node.labels[HOSTNAME] for node in installation.cluster.nodes]


@pytest.mark.slow
def test_a_release_comes_up_with_a_static_volume_of_the_dump():
    bound = volume(**DISK, claimRef=OWN | {"uid": "real"}) | {"status": {"phase": "Bound"}}
    result = check_with(FAST, bound).run(with_claim(storageClassName="").objects)
    assert not result.findings
