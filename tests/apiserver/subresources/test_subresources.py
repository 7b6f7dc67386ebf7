"""Tests of scale, binding, eviction and token."""

import base64
import json
from typing import Any

import pytest

from kactors.api.errors import (
    BadRequest,
    Conflict,
    Invalid,
    NotFound,
    TooManyRequests,
    Unauthorized,
)
from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.apiserver.subresources.proxy import behind_service
from kactors.runtime import sleep
from tests.apiserver.admission.test_policies import binding
from tests.apiserver.cluster import Api, Cluster, opened, pod, refusal, service_account
from tests.apiserver.http.fronts import Http, play

pytestmark = pytest.mark.usefixtures("without_default_roles")

TEMPLATE: Object = {
    "metadata": {"labels": {"app": "web"}},
    "spec": {"containers": [{"name": "main", "image": "web:1"}]},
}


def deployment(replicas: int) -> Object:
    """Return a Deployment to be created."""
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": "web"}},
            "template": TEMPLATE,
        },
    }


def test_scale_reads_and_sets_the_number_of_replicas() -> None:
    """By update or patch, at the version of the object, and nothing else of it."""

    async def story(api: Api) -> None:
        where = ("deployments", "default", "web")
        made = await api.create(deployment(2))

        scale = opened(await api.ask("get", *where, subresource="scale"))
        patched = await api.patch(*where, {"spec": {"replicas": 5}}, "scale")
        stale = {**scale, "spec": {"replicas": 9}}
        conflict = await refusal(api.ask("update", *where, subresource="scale", body=stale))
        negative = await refusal(api.patch(*where, {"spec": {"replicas": -1}}, "scale"))
        fresh = {**patched, "spec": {"replicas": 7}}
        updated = opened(await api.ask("update", *where, subresource="scale", body=fresh))

        assert scale["kind"] == "Scale"
        assert scale["metadata"]["uid"] == made["metadata"]["uid"]
        assert scale["status"]["selector"] == "app=web"
        assert [obj["spec"]["replicas"] for obj in (scale, patched, updated)] == [2, 5, 7]
        assert isinstance(conflict, Conflict)
        assert isinstance(negative, Invalid)
        found = await api.get(*where)
        assert found["spec"]["replicas"] == 7
        assert found["metadata"]["resourceVersion"] == updated["metadata"]["resourceVersion"]
        assert found["metadata"]["generation"] == 3

    with Cluster() as cluster:
        cluster.run(story)


async def bind(api: Api, name: str = "p", node: str = "n1", **meta: Any) -> Object:
    """Bind a pod to a node."""
    body = {"metadata": meta, "target": {"kind": "Node", "name": node}}
    return await api.post("pods", "default", name, "binding", body)


def test_a_pod_is_bound_once() -> None:
    """The first binding counts and says so in a condition; the others are conflicts."""

    async def story(api: Api) -> None:
        await api.create(service_account())
        await api.create(pod("p"))
        nominated = {"status": {"nominatedNodeName": "n3"}}
        before = await api.patch("pods", "default", "p", nominated, subresource="status")

        answer = await bind(api, annotations={"score": "9"})
        problem = await refusal(bind(api, node="n2"))
        found = await api.get("pods", "default", "p")

        assert answer["status"] == "Success"
        assert isinstance(problem, Conflict)
        assert str(problem) == (
            'Operation cannot be fulfilled on pods/binding "p": pod p is already assigned to node '
            '"n1"'
        )
        assert found["spec"]["nodeName"] == "n1"
        assert before["status"]["nominatedNodeName"] == "n3"
        assert "nominatedNodeName" not in found["status"]
        assert found["metadata"]["annotations"] == {"score": "9"}
        condition = get_condition(found, "PodScheduled")
        assert condition is not None
        assert condition["status"] == "True"

    with Cluster() as cluster:
        cluster.run(story)


def test_bindings_that_cannot_be() -> None:
    """Without a target, of another pod of that name, of none, and of one that is going."""

    async def story(api: Api) -> None:
        await api.create(service_account())
        held = pod("p")
        held["metadata"]["finalizers"] = ["example.com/held"]
        await api.create(held)

        empty = await refusal(api.post("pods", "default", "p", "binding", {"target": {}}))
        service = {"target": {"kind": "Service", "name": "s"}}
        wrong = await refusal(api.post("pods", "default", "p", "binding", service))
        other = await refusal(bind(api, uid="other"))
        stale = await refusal(bind(api, resourceVersion="1"))
        absent = await refusal(bind(api, "q"))
        await api.delete("pods", "default", "p")
        going = await refusal(bind(api))

        assert (empty.code, str(empty)) == (500, "target.name: Required value")
        assert str(wrong).startswith('target.kind: Unsupported value: "Service"')
        assert "Precondition failed: UID" in str(other)
        assert "Precondition failed: ResourceVersion" in str(stale)
        assert isinstance(absent, NotFound)
        assert "is being deleted, cannot be assigned to a host" in str(going)

    with Cluster() as cluster:
        cluster.run(story)


def budget(allowed: int, *, observed: int = 1, policy: str | None = None) -> Object:
    """Return a PodDisruptionBudget with its status."""
    spec: Object = {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}}
    if policy:
        spec["unhealthyPodEvictionPolicy"] = policy
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": spec,
        "status": {
            "disruptionsAllowed": allowed,
            "currentHealthy": 2,
            "desiredHealthy": 1,
            "expectedPods": 2,
            "observedGeneration": observed,
        },
    }


async def guarded_pod(
    api: Api, wanted: Object, *, ready: bool = True, phase: str = "Running"
) -> None:
    """Create a budget and a pod that it is about."""
    await api.create(service_account())
    made = await api.create({key: value for key, value in wanted.items() if key != "status"})
    await api.update({**made, "status": wanted["status"]}, "status")
    web = pod("p", node="n1", terminationGracePeriodSeconds=0)
    web["metadata"]["labels"] = {"app": "web"}
    await api.create(web)
    conditions = [{"type": "Ready", "status": str(ready)}]
    status = {"status": {"phase": phase, "conditions": conditions}}
    await api.patch("pods", "default", "p", status, "status")


async def evict(api: Api, **body: Any) -> Object:
    """Evict the pod."""
    return await api.post("pods", "default", "p", "eviction", body)


async def is_there(api: Api) -> bool:
    """Tell whether the pod is there."""
    return bool(await api.list("pods", "default"))


def test_an_eviction_takes_a_disruption_from_the_budget() -> None:
    """The pod goes, and the budget counts one less and says which pod."""

    async def story(api: Api) -> None:
        await guarded_pod(api, budget(1))

        answer = await evict(api)
        status = (await api.get("poddisruptionbudgets", "default", "web"))["status"]

        assert answer["status"] == "Success"
        assert not await is_there(api)
        assert status["disruptionsAllowed"] == 0
        assert list(status["disruptedPods"]) == ["p"]

    with Cluster() as cluster:
        cluster.run(story)


def test_a_budget_that_is_used_up_refuses() -> None:
    """429 with a cause; the pod stays."""

    async def story(api: Api) -> None:
        await guarded_pod(api, budget(0))

        problem = await refusal(evict(api))

        assert isinstance(problem, TooManyRequests)
        assert problem.has_cause("DisruptionBudget")
        message = problem.details.causes[0].message
        assert message == "The disruption budget web does not allow evicting pods currently"
        assert await is_there(api)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_budget_that_the_controller_has_not_seen_refuses() -> None:
    """Its status is of an older version: the client may retry in ten seconds."""

    async def story(api: Api) -> None:
        await guarded_pod(api, budget(5, observed=0))

        problem = await refusal(evict(api))

        assert isinstance(problem, TooManyRequests)
        assert problem.retry_after_s == 10

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.parametrize("phase", ["Pending", "Succeeded", "Failed"])
def test_pods_that_serve_nobody_go_whatever_the_budget(phase: str) -> None:
    async def story(api: Api) -> None:
        await guarded_pod(api, budget(0), phase=phase)
        await evict(api)
        assert not await is_there(api)

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.slow
@pytest.mark.parametrize(("policy", "healthy", "goes"), [
    (None, 2, True),
    (None, 0, False),
    ("AlwaysAllow", 0, True),
])  # fmt: skip
def test_a_pod_that_is_not_ready_may_go_if_enough_others_are(
    policy: str | None,
    healthy: int,
    goes: bool,
) -> None:
    async def story(api: Api) -> None:
        wanted = budget(0, policy=policy)
        wanted["status"]["currentHealthy"] = healthy
        await guarded_pod(api, wanted, ready=False)
        if goes:
            await evict(api)
        else:
            assert isinstance(await refusal(evict(api)), TooManyRequests)
        assert await is_there(api) is not goes

    with Cluster() as cluster:
        cluster.run(story)


def test_a_rehearsed_eviction_evicts_nothing() -> None:
    """The budget keeps its disruptions, too."""

    async def story(api: Api) -> None:
        await guarded_pod(api, budget(1))

        await evict(api, deleteOptions={"dryRun": ["All"]})

        assert await is_there(api)
        found = await api.get("poddisruptionbudgets", "default", "web")
        assert found["status"]["disruptionsAllowed"] == 1

    with Cluster() as cluster:
        cluster.run(story)


def test_two_budgets_are_one_too_many() -> None:
    """Nobody knows which counts: 500, and the pod stays."""

    async def story(api: Api) -> None:
        await guarded_pod(api, budget(1))
        second = budget(1)
        second["metadata"]["name"] = "second"
        await api.create({key: value for key, value in second.items() if key != "status"})

        problem = await refusal(evict(api))

        assert problem.code == 500
        assert "more than one PodDisruptionBudget" in str(problem)
        assert await is_there(api)

    with Cluster() as cluster:
        cluster.run(story)


async def ask_token(api: Api, **spec: Any) -> Object:
    """Ask for a token of the account robot."""
    return await api.post("serviceaccounts", "default", "robot", "token", {"spec": spec})


@pytest.mark.slow
@pytest.mark.default_roles
def test_a_token_is_its_accounts_until_it_ends() -> None:
    async def story(api: Api) -> None:
        await api.create(service_account("robot"))
        made = await ask_token(api, expirationSeconds=600)
        robot = api.with_token(made["status"]["token"])

        early = await refusal(robot.list("pods", "default"))
        await sleep(661)  # tokens have a minute of leeway
        late = await refusal(robot.list("pods", "default"))

        assert 'User "system:serviceaccount:default:robot"' in str(early)
        assert isinstance(late, Unauthorized)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_token_of_a_pod_names_the_node() -> None:
    async def story(api: Api) -> None:
        await api.create(service_account("robot"))
        node = await api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}})
        for name, where in (("here", "n1"), ("lost", "n2"), ("nowhere", "")):
            await api.create(pod(name, node=where, serviceAccountName="robot"))
        uids = {"here": node["metadata"]["uid"]}
        for name, where in (("here", "n1"), ("lost", "n2"), ("nowhere", None)):
            bound = {"kind": "Pod", "apiVersion": "v1", "name": name}
            made = await ask_token(api, boundObjectRef=bound)
            review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview",
                      "spec": {"token": made["status"]["token"]}}  # fmt: skip
            answer = opened(await api.ask("create", "tokenreviews", body=review))
            extra = answer["status"]["user"]["extra"]
            prefix = "authentication.kubernetes.io"
            assert extra.get(f"{prefix}/node-name") == ([where] if where else None)
            uid = uids.get(name)
            assert extra.get(f"{prefix}/node-uid") == ([uid] if uid else None)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_token_ends_with_its_account() -> None:
    """An account made anew under the same name is another one."""

    async def story(api: Api) -> None:
        await api.create(service_account("robot"))
        robot = api.with_token((await ask_token(api))["status"]["token"])
        await api.delete("serviceaccounts", "default", "robot")
        await api.create(service_account("robot"))
        await sleep(1)

        assert isinstance(await refusal(robot.list("pods", "default")), Unauthorized)

    with Cluster() as cluster:
        cluster.run(story)


def test_tokens_that_cannot_be() -> None:
    """Too short, of no account, bound to nothing that is there."""

    async def story(api: Api) -> None:
        absent = await refusal(ask_token(api))
        await api.create(service_account("robot"))
        await api.create(service_account())
        await api.create(pod("p"))
        short = await refusal(ask_token(api, expirationSeconds=60))
        long = await refusal(ask_token(api, expirationSeconds=1 << 33))
        pod_ref = {"apiVersion": "v1", "kind": "Pod", "name": "x"}
        nothing = await refusal(ask_token(api, boundObjectRef=pod_ref))
        others = await refusal(ask_token(api, boundObjectRef={**pod_ref, "name": "p"}))
        kind = await refusal(ask_token(api, boundObjectRef={**pod_ref, "kind": "Service"}))

        assert isinstance(absent, NotFound)
        assert isinstance(short, Invalid)
        assert isinstance(long, Invalid)
        assert isinstance(nothing, NotFound)
        assert isinstance(others, BadRequest)
        assert isinstance(kind, BadRequest)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_pod_is_not_resized_beyond_its_node() -> None:
    """What the node cannot have at all is refused; what it has not left is the kubelet's affair."""

    async def story(api: Api) -> None:
        await api.create(service_account())
        allocatable = {"cpu": "3", "memory": "1Gi"}
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}}
        await api.create({**node, "status": {"allocatable": allocatable}})
        small = pod("p")
        small["spec"]["nodeName"] = "n"
        small["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1"}}
        await api.create(small)
        name = small["spec"]["containers"][0]["name"]

        def wanted(cpu: str) -> Object:
            resources = {"requests": {"cpu": cpu}}
            return {"spec": {"containers": [{"name": name, "resources": resources}]}}

        where = ("pods", "default", "p")
        patch = {"subresource": "resize", "form": "strategic-merge-patch"}
        larger = await api.patch(*where, wanted("3"), **patch)
        problem = await refusal(api.patch(*where, wanted("4"), **patch))

        assert larger["spec"]["containers"][0]["resources"]["requests"]["cpu"] == "3"
        assert "cpu, requested: 4000, allocatable: 3000" in str(problem)
        assert problem.has_cause("NodeCapacity")

    with Cluster() as cluster:
        cluster.run(story)


def test_an_eviction_keeps_the_time_and_generation_of_an_earlier_disruption() -> None:
    async def story(api: Api) -> None:
        await api.create(service_account())
        await api.create(pod("p"))
        await bind(api)
        kept = {"lastTransitionTime": "2020-01-01T00:00:00Z", "observedGeneration": 1}
        earlier = {"type": "DisruptionTarget", "status": "True", **kept}
        await api.patch("pods", "default", "p", {"status": {"conditions": [earlier]}}, "status")

        await evict(api)

        condition = get_condition(await api.get("pods", "default", "p"), "DisruptionTarget") or {}
        assert condition.items() >= (kept | {"reason": "EvictionByEvictionAPI"}).items()

    with Cluster() as cluster:
        cluster.run(story)


def test_scaling_from_zero_to_zero_keeps_the_manager_of_the_replicas() -> None:
    async def story(api: Api) -> None:
        where = ("deployments", "default", "web")
        await api.ask("create", *where[:2], body=deployment(0), query={"fieldManager": "helm"})

        await api.patch(*where, {"spec": {"replicas": 0}}, "scale")

        entries = (await api.get(*where))["metadata"]["managedFields"]
        (owner,) = (entry for entry in entries if "f:replicas" in entry["fieldsV1"]["f:spec"])
        assert owner["manager"] == "helm"

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.parametrize(("seconds", "lifetime"), [(3600, 3600), (3607, 31_536_000)])
def test_only_the_usual_token_of_a_pod_lasts_a_year(seconds: int, lifetime: int) -> None:
    async def story(api: Api) -> None:
        await api.create(service_account("robot"))
        await api.create(pod("p", serviceAccountName="robot"))
        made = await ask_token(
            api, expirationSeconds=seconds, boundObjectRef={"kind": "Pod", "name": "p"}
        )
        claims = json.loads(base64.urlsafe_b64decode(made["status"]["token"].split(".")[1] + "=="))
        assert claims["exp"] - claims["iat"] == lifetime

    with Cluster() as cluster:
        cluster.run(story)


def test_finalize_also_removes_the_finalizers_of_the_metadata() -> None:
    async def story(api: Api) -> None:
        bare = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}
        await api.create({**bare, "metadata": {"name": "a", "finalizers": ["example.com/held"]}})
        await api.delete("namespaces", "", "a")
        await api.update(bare, "finalize")
        assert isinstance(await refusal(api.get("namespaces", "", "a")), NotFound)

    with Cluster() as cluster:
        cluster.run(story)


def test_a_log_without_a_container_lists_all_containers() -> None:
    async def story(api: Api) -> None:
        first, *others = ({"name": name, "image": "x"} for name in "iab")
        await api.create(service_account())
        await api.create(pod("p", initContainers=[first], containers=others))
        problem = await refusal(api.ask("get", "pods", "default", "p", subresource="log"))
        assert str(problem).endswith("choose one of: [i a b]")

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.parametrize("port", [{}, {"port": 80}])
def test_a_service_with_incomplete_endpoints_is_resolved_without_etcd(port: Object) -> None:
    async def story(api: Api) -> None:
        meta = {"name": "s", "labels": {"kubernetes.io/service-name": "s"}}
        endpoint = {"addresses": ["10.1.0.1"], "targetRef": {"kind": "Pod", "name": "p"}}
        await api.create(
            {
                "apiVersion": "v1",
                "kind": "Service",
                "metadata": meta,
                "spec": {"ports": [{"port": 80}]},
            }
        )
        await api.create(
            {
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": meta,
                "addressType": "IPv4",
                "ports": [port],
                "endpoints": [endpoint],
            }
        )
        await api.list("endpointslices")

    with Cluster() as cluster:
        cluster.run(story)
        cluster.world.crash("m1")
        backend = cluster.servers["a1"].backend
        problem = cluster.world.call(
            "a1", lambda _: refusal(behind_service(backend, "default", "s", "80"))
        )
        assert str(problem) == 'no endpoints available for service "s"'


def test_the_scale_of_a_custom_object_needs_no_version() -> None:
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        },
        "subresources": {
            "scale": {"specReplicasPath": ".spec.n", "statusReplicasPath": ".status.n"}
        },
    }

    async def story(http: Http, api: Api) -> None:
        spec = {
            "group": "example.com",
            "scope": "Cluster",
            "names": {"plural": "boxes", "kind": "Box"},
            "versions": [version],
        }
        await api.create(
            {
                "apiVersion": "apiextensions.k8s.io/v1",
                "kind": "CustomResourceDefinition",
                "metadata": {"name": "boxes.example.com"},
                "spec": spec,
            }
        )
        await sleep(1)
        path, named = "/apis/example.com/v1/boxes", {"metadata": {"name": "b"}}
        await http.ask("POST", path, {"apiVersion": "example.com/v1", "kind": "Box", **named})
        status, scale = await http.ask("PUT", f"{path}/b/scale", {**named, "spec": {"replicas": 2}})
        assert (status, scale.get("spec")) == (200, {"replicas": 2})

    play(story)


def test_a_policy_against_deletions_does_not_stop_an_eviction() -> None:
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "resources": ["pods"],
        "operations": ["DELETE"],
    }
    policy = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "keep"},
        "spec": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "false"}],
        },
    }

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy, validationActions=["Deny"]))
        await guarded_pod(api, budget(1))
        assert "denied request" in str(await refusal(api.delete("pods", "default", "p")))
        await evict(api)
        assert not await is_there(api)

    with Cluster() as cluster:
        cluster.run(story)


def test_finalize_records_its_manager_and_ignores_the_status() -> None:
    async def story(api: Api) -> None:
        bare = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}
        await api.create(bare)
        sent = bare | {
            "spec": {"finalizers": ["example.com/held"]},
            "status": {"phase": "Terminating"},
        }
        after = await api.update(sent, "finalize")
        assert (after["spec"], after["status"]) == (sent["spec"], {"phase": "Active"})
        entries = after["metadata"]["managedFields"]
        fields = [entry["fieldsV1"] for entry in entries if entry.get("subresource") == "finalize"]
        assert fields == [{"f:spec": {"f:finalizers": {}}}]

    with Cluster(manage_fields=True) as cluster:
        cluster.run(story)
