"""Answers of kube-apiserver 1.37.3 that differ from those of 1.36."""

import pytest

from kactors.api.codec import encode
from kactors.api.errors import InternalError
from kactors.apiserver.authentication.user import User
from kactors.apiserver.options import ONLY_IF_CORRUPT
from kactors.apiserver.registry.field_manager import FieldManager
from kactors.runtime import sleep
from tests.api.kinds.objects import sent
from tests.apiserver.admission.test_policies import CREATED, binding
from tests.apiserver.cluster import Cluster, config_map, pod, refusal, service_account
from tests.apiserver.http.fronts import play
from tests.apiserver.subresources.test_subresources import budget, evict, guarded_pod
from tests.apiserver.test_custom_resources import definition

pytestmark = pytest.mark.usefixtures("without_default_roles")

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
UNSAFE = {ONLY_IF_CORRUPT: True}


@pytest.mark.parametrize(
    ("minor", "listed", "single"),
    [
        (36, ["a (default)", "b (default)"], ["b (default)"]),
        (37, ["a", "b (default)"], ["b"]),
    ],
)
def test_a_list_marks_the_storage_class_that_claims_get(minor, listed, single):
    async def story(http, api):
        async def names(path):
            _, table = await http.ask(
                "GET", f"/apis/storage.k8s.io/v1/storageclasses{path}", accept=TABLE
            )
            return [row["cells"][0] for row in table["rows"]]

        marked = ("metadata.annotations", {"storageclass.kubernetes.io/is-default-class": "true"})
        for name in "ab":
            await api.create(sent("StorageClass", ("metadata.name", name), marked))
            await sleep(1)
        assert (await names(""), await names("/b")) == (listed, single)

    play(story, minor=minor)


def test_discovery_has_the_hashes_of_the_betas_of_new_kinds():
    async def story(http, _):
        hashes = {}
        for group in ("certificates", "resource", "storagemigration"):
            _, listed = await http.ask("GET", f"/apis/{group}.k8s.io/v1")
            hashes |= {
                entry["name"]: entry.get("storageVersionHash") for entry in listed["resources"]
            }
        assert hashes["clustertrustbundles"] == "v5yhuVertL4="
        assert hashes["podcertificaterequests"] == "wYA9yXQH8fg="
        assert hashes["devicetaintrules"] == "i+85+TcIKpA="
        assert hashes["storageversionmigrations"] == "pCjmmKOkLy4="

    play(story)


@pytest.mark.parametrize(("minor", "versions"), [(36, ["v1beta1"]), (37, ["v1", "v1beta1"])])
def test_resource_metrics_are_stable_from_1_37(minor, versions):
    async def story(http, _):
        _, group = await http.ask("GET", "/apis/metrics.k8s.io")
        assert [entry["version"] for entry in group["versions"]] == versions
        code, _ = await http.ask("GET", "/apis/metrics.k8s.io/v1/nodes")
        assert code == (200 if "v1" in versions else 404)

    play(story, minor=minor)


@pytest.mark.parametrize("minor", [36, 37])
def test_an_overfull_budget_is_named_as_the_cause_from_1_37(minor):
    async def story(api):
        overfull = budget(1)
        overfull["status"]["disruptedPods"] = {
            f"p{index}": "2020-01-01T00:00:00Z" for index in range(2001)
        }
        await guarded_pod(api, overfull)
        problem = await refusal(evict(api))
        assert problem.message.startswith('poddisruptionbudget.policy "web" is forbidden')
        cause = (
            "The disruption budget web does not allow evicting pods currently: too many pending "
            "evictions not confirmed by PDB controller"
        )
        assert [entry.message for entry in problem.details.causes] == [cause] * (minor == 37)

    with Cluster(minor=minor) as cluster:
        cluster.run(story)


def test_an_update_that_creates_ignores_system_fields_but_the_uid():
    async def story(api):
        old = "2020-01-01T00:00:00Z"
        system = {"deletionTimestamp": old, "deletionGracePeriodSeconds": 3, "selfLink": "/x"}
        meta = {"name": "x", "namespace": "default", "creationTimestamp": old, **system}
        problem = await refusal(api.update(sent("Lease", ("metadata", {**meta, "uid": "abc"}))))
        assert problem.code == 409
        assert problem.message.endswith("UID in precondition: abc, UID in object meta: ")
        stored = (await api.update(sent("Lease", ("metadata", meta))))["metadata"]
        assert not stored.keys() & system.keys()
        assert stored["creationTimestamp"] != old

    with Cluster() as cluster:
        cluster.run(story)


def test_an_unsafe_deletion_refuses_a_sound_object():
    async def story(api):
        await api.create(config_map("a"))
        await api.create(service_account())
        await api.create(pod("p"))
        rule = {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["delete"]}
        await api.create(sent("Role", ("rules", [rule])))
        role = {"kind": "Role", "name": "x"}
        await api.create(
            sent("RoleBinding", ("roleRef", role), ("subjects", [{"kind": "User", "name": "u"}]))
        )
        await sleep(0.1)
        user = api.acting_as(User("u"))
        for request, code, text in (
            (api.delete("configmaps", "default", "a", UNSAFE), 409, "decodable from storage"),
            (
                api.delete("configmaps", "default", "a", **{ONLY_IF_CORRUPT: "true"}),
                409,
                "decodable",
            ),
            (api.delete("configmaps", "default", "b", UNSAFE), 404, "not found"),
            (
                api.delete("configmaps", "default", "a", {**UNSAFE, "preconditions": {}}),
                422,
                "together with .preconditions",
            ),
            (
                api.ask("deletecollection", "configmaps", "default", body=UNSAFE),
                422,
                "not allowed with DELETECOLLECTION",
            ),
            (api.delete("namespaces", "", "default", UNSAFE), 500, "no unsafe deleter"),
            (
                user.delete("configmaps", "default", "a", UNSAFE),
                403,
                "unsafe-delete-ignore-read-errors",
            ),
            (evict(api, deleteOptions=UNSAFE), 422, "can not be set for pod eviction"),
        ):
            problem = await refusal(request)
            assert (problem.code, text in problem.message) == (code, True), problem

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.parametrize("plural", ["configmaps", "pods"])
def test_only_an_unsafe_deletion_removes_a_corrupt_object(plural):
    async def story(api):
        await cluster.etcd(api.system).put(f"/registry/{plural}/default/a".encode(), b"garbage")
        await sleep(1)
        problem = await refusal(api.delete(plural, "default", "a"))
        assert (problem.code, "corrupt object" in problem.message) == (500, True)
        await api.delete(plural, "default", "a", {**UNSAFE, "dryRun": ["All"]})
        assert (await api.delete(plural, "default", "a", UNSAFE))["status"] == "Success"
        assert await api.list(plural, "default") == []

    with Cluster() as cluster:
        cluster.run(story)


def test_an_update_keeps_the_managers_if_they_cannot_be_updated(monkeypatch):
    def fail(*_):
        raise InternalError("conversion failed")

    async def story(api):
        before = await api.create(config_map("a", x="0"), fieldManager="first")
        monkeypatch.setattr(FieldManager, "update", fail)
        after = await api.update(config_map("a", x="1"), fieldManager="second")
        assert after["metadata"]["managedFields"] == before["metadata"]["managedFields"]

    with Cluster() as cluster:
        cluster.run(story)


def test_1_36_ignores_the_option_of_unsafe_deletions():
    async def story(api):
        await api.create(config_map("a"))
        assert (await api.delete("configmaps", "default", "a", UNSAFE))["status"] == "Success"

    with Cluster(minor=36) as cluster:
        cluster.run(story)


def test_a_policy_finds_a_custom_parameter_that_has_not_reached_the_cache(monkeypatch):
    async def story(api):
        boxes = definition()
        await api.create(boxes)
        group, names = boxes["spec"]["group"], boxes["spec"]["names"]
        kind = {"apiVersion": f"{group}/v1", "kind": names["kind"]}
        validations = [{"expression": "params.spec.color == object.data.color"}]
        spec = {"matchConstraints": CREATED, "paramKind": kind, "validations": validations}
        policy = sent("ValidatingAdmissionPolicy", ("spec", spec))
        await api.create(policy)
        reference = {"name": "b", "namespace": "default", "parameterNotFoundAction": "Deny"}
        await api.create(binding(policy, validationActions=["Deny"], paramRef=reference))
        await sleep(1)
        cache = cluster.servers["a1"].backend.caches.find(group, names["plural"])
        monkeypatch.setattr(type(cache), "apply", lambda *_: None)
        box = {**kind, "metadata": {"name": "b", "namespace": "default"}, "spec": {"color": "red"}}
        await cluster.etcd(api.system).put(cache.prefix + b"default/b", encode(box))
        await api.create(config_map("a", color="red"))
        assert (
            "failed expression"
            in (await refusal(api.create(config_map("b", color="blue")))).message
        )

    with Cluster() as cluster:
        cluster.run(story)
