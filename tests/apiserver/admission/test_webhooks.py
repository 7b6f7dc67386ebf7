"""Tests of admission webhooks over HTTPS, and of admission policies."""

import base64
import json
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any, ClassVar

import pytest
import trustme

from kactors.actors import Actor, Address
from kactors.actors.handlers import serves, streams
from kactors.actors.requester import HostRequester
from kactors.actors.stream_writer import StreamWriter
from kactors.api.codec import encode
from kactors.api.errors import ApiError, BadRequest, InternalError
from kactors.api.kubelet_requests import Input, Output, PortForward, Taken
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.apiserver.storage import key_of, prefix_of
from kactors.etcd.client import EtcdClient
from kactors.runtime import current_time, open_nursery, sleep
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import ByteStream, connect, listen
from tests.apiserver.cluster import Api, Cluster, config_map, pod, refusal, service_account

pytestmark = pytest.mark.usefixtures("without_default_roles")

CA = trustme.CA(key_type=trustme.KeyType.RSA)
SERVER = CA.issue_cert("client", "judge.default.svc", key_type=trustme.KeyType.RSA)
GROUP = "admissionregistration.k8s.io/v1"
RULE = {
    "apiGroups": [""],
    "apiVersions": ["v1"],
    "operations": ["CREATE", "DELETE"],
    "resources": ["configmaps"],
}

Judge = Callable[[Object], Object | Response]
"""Returns the response to a request, to which the path is added; or the whole answer."""


@asynccontextmanager
async def webhook(judge: Judge) -> AsyncIterator[None]:
    """Serve a webhook on the client's host, at port 8443."""

    async def handle(exchange: Exchange) -> Response:
        review = json.loads(exchange.request.body)
        answer = judge({**review["request"], "path": exchange.request.target})
        if isinstance(answer, Response):
            return answer
        response = {"uid": review["request"]["uid"], **answer}
        body = json.dumps({**review, "request": None, "response": response}).encode()
        return Response(200, body, "application/json")

    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    SERVER.configure_cert(context)
    listener = await listen(8443, tls=context)
    async with open_nursery() as nursery:

        async def accept() -> None:
            while True:
                stream = await listener.accept()
                nursery.start_soon(HttpConnection(stream, handle, HttpLimits(), lambda: 0).run)

        nursery.start_soon(accept)
        yield
        nursery.cancel_scope.cancel()
    await listener.aclose()


def configuration(kind: str, **more: Any) -> Object:
    """Return the configuration of one webhook."""
    bundle = base64.b64encode(CA.cert_pem.bytes()).decode()
    hook = {
        "name": "judge.example.com",
        "clientConfig": {"url": "https://client:8443/judge", "caBundle": bundle},
        "rules": [RULE],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "timeoutSeconds": 5,
        **more,
    }
    return {"apiVersion": GROUP, "kind": kind, "metadata": {"name": "judge"}, "webhooks": [hook]}


def run(story: Any) -> None:
    """Play a story."""
    with Cluster() as cluster:
        cluster.run(story)


def test_a_webhook_changes_objects() -> None:
    patch = [{"op": "add", "path": "/data/seen", "value": "yes"}]
    encoded = base64.b64encode(json.dumps(patch).encode()).decode()

    def judge(request: Object) -> Object:
        assert request["userInfo"]["username"] == "kubernetes-admin"
        answer = {"allowed": True, "warnings": ["seen"]}
        return {**answer, "patch": encoded, "patchType": "JSONPatch"}

    async def story(api: Api) -> None:
        await api.create(configuration("MutatingWebhookConfiguration"))
        async with webhook(judge):
            answer = await api.ask("create", "configmaps", "default", body=config_map("a", x="1"))
            assert answer.warnings == ("seen",)
            found = await api.get("configmaps", "default", "a")
            assert found["data"] == {"x": "1", "seen": "yes"}

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("patch", "policy", "problem"),
    [
        ("[]", "Fail", ""),
        ("null", "Fail", ""),
        ("[1]", "Ignore", ""),
        ('[{"op": "add", "path": "/data/y", "value": 1}]', "Ignore", "cannot unmarshal number"),
        ("{", "Ignore", ""),
        ("{", "Fail", 'failed calling webhook "judge.example.com": received undecodable patch'),
        ('[{"op": "remove", "path": "/data/y"}]', "Ignore", "error in remove for path: '/data/y'"),
    ],
)
def test_a_patch_that_changes_nothing(patch: str, policy: str, problem: str) -> None:
    """What cannot be read is a failed call; what cannot be applied is an error in any case."""
    encoded = base64.b64encode(patch.encode()).decode()

    async def story(api: Api) -> None:
        await api.create(configuration("MutatingWebhookConfiguration", failurePolicy=policy))
        answer = {"allowed": True, "patch": encoded, "patchType": "JSONPatch"}
        async with webhook(lambda _: answer):
            if not problem:
                assert (await api.create(config_map("a", x="1")))["data"] == {"x": "1"}
                return
            found = await refusal(api.create(config_map("a", x="1")))
        assert isinstance(found, InternalError)
        assert problem in str(found)

    run(story)


def test_a_webhook_refuses() -> None:
    """With its own message, for deletions too; what its selectors leave out it never sees."""

    def judge(request: Object) -> Object:
        if request["name"] == "good" and request["operation"] == "CREATE":
            return {"allowed": True}
        return {"allowed": False, "status": {"message": f"no {request['operation'].lower()}"}}

    async def story(api: Api) -> None:
        selector = {"matchExpressions": [{"key": "free", "operator": "DoesNotExist"}]}
        await api.create(configuration("ValidatingWebhookConfiguration", objectSelector=selector))
        async with webhook(judge):
            problem = await refusal(api.create(config_map("a")))
            assert isinstance(problem, BadRequest)
            assert str(problem) == (
                'admission webhook "judge.example.com" denied the request: no create'
            )
            await api.create(config_map("good"))
            assert "no delete" in str(await refusal(api.delete("configmaps", "default", "good")))
            free = config_map("free")
            free["metadata"]["labels"] = {"free": "1"}
            await api.create(free)

    run(story)


@pytest.mark.parametrize("policy", ["Fail", "Ignore"])
def test_a_webhook_that_does_not_answer(policy: str) -> None:
    async def story(api: Api) -> None:
        config = configuration("ValidatingWebhookConfiguration", failurePolicy=policy)
        await api.create(config)
        if policy == "Ignore":
            await api.create(config_map("a"))
            return
        problem = await refusal(api.create(config_map("a")))
        assert isinstance(problem, InternalError)
        assert 'failed calling webhook "judge.example.com"' in str(problem)

    run(story)


@pytest.mark.slow
@pytest.mark.default_roles
def test_a_webhook_sees_the_options_of_a_request() -> None:
    seen: list[Object] = []

    def judge(request: Object) -> Object:
        seen.append(request)
        return {"allowed": True}

    async def story(api: Api) -> None:
        await api.create(configuration("ValidatingWebhookConfiguration"))
        await api.create(service_account("robot"))
        await api.create(pod("p", serviceAccountName="robot"))
        bound = {"apiVersion": "v1", "kind": "Pod", "name": "p"}
        request = {"spec": {"boundObjectRef": bound}}
        answer = await api.post("serviceaccounts", "default", "robot", "token", request)
        await api.create(grant("system:serviceaccount:default:robot"))
        async with webhook(judge):
            robot = api.with_token(answer["status"]["token"])
            await robot.create(config_map("a"), fieldManager="me", fieldValidation="Strict")
            await robot.delete("configmaps", "default", "a", {"propagationPolicy": "Orphan"})
        meta = {"apiVersion": "meta.k8s.io/v1"}
        assert [request["options"] for request in seen] == [
            {"kind": "CreateOptions", **meta, "fieldManager": "me", "fieldValidation": "Strict"},
            {"kind": "DeleteOptions", **meta, "propagationPolicy": "Orphan"},
        ]
        assert seen[0]["userInfo"]["extra"]["authentication.kubernetes.io/pod-name"] == ["p"]

    run(story)


def grant(user: str) -> Object:
    """Return a binding by which a user may do everything."""
    group = "rbac.authorization.k8s.io"
    return {
        "apiVersion": f"{group}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": "all"},
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"apiGroup": group, "kind": "User", "name": user}],
    }


def test_validating_webhooks_are_asked_at_the_same_time() -> None:
    """Three that hang cost one timeout; the refusal of another counts for all."""

    async def story(api: Api) -> None:
        config = configuration("ValidatingWebhookConfiguration", timeoutSeconds=4)
        (hook,) = config["webhooks"]
        others = [{**hook, "name": f"judge{number}.example.com"} for number in range(3)]
        config["webhooks"] = others
        await api.create(config)
        listener = await listen(8443)  # it never answers
        began = current_time()
        problem = await refusal(api.create(config_map("a")))
        assert 4 <= current_time() - began < 5
        await listener.aclose()
        assert str(problem).endswith(
            'failed to call webhook: Post "https://client:8443/judge?timeout=4s": '
            "context deadline exceeded"
        )

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("effects", "called"),
    [("None", True), ("NoneOnDryRun", True), ("Some", False), ("Unknown", False)],
)
def test_a_webhook_with_side_effects_forbids_a_dry_run(effects: str, called: bool) -> None:
    async def story(api: Api) -> None:
        config = configuration("ValidatingWebhookConfiguration")
        config["webhooks"][0]["sideEffects"] = "None"
        await api.create(config)
        await set_effects(api, effects)
        async with webhook(lambda _: {"allowed": True}):
            if called:
                await api.create(config_map("a"), dryRun="All")
                return
            problem = await refusal(api.create(config_map("a"), dryRun="All"))
            assert isinstance(problem, BadRequest)
            assert str(problem) == (
                'admission webhook "judge.example.com" does not support dry run'
            )

    run(story)


async def set_effects(api: Api, effects: str) -> None:
    """Let a stored webhook have side effects, which older versions of the API allowed."""
    resource = REGISTRY.by_name("validatingwebhookconfigurations")
    found = await api.get(resource.plural, "", "judge")
    found["webhooks"][0]["sideEffects"] = effects
    etcd = EtcdClient(HostRequester(api.system), [Address("m1", "etcd")])
    found["metadata"].pop("resourceVersion", None)
    await etcd.put(key_of(prefix_of(resource), "", "judge"), encode(found))
    await sleep(0.5)


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"uid": "7"}, 'expected response.uid="'),
        ({"patchType": "JSONPatch"}, "validating webhook may not return response.patchType"),
        ({"patch": "W10="}, "validating webhook may not return response.patch"),
    ],
)
def test_an_answer_in_another_form_is_a_failure(change: Object, problem: str) -> None:
    async def story(api: Api) -> None:
        await api.create(configuration("ValidatingWebhookConfiguration"))
        async with webhook(lambda _: {"allowed": True, **change}):
            found = await refusal(api.create(config_map("a")))
        assert isinstance(found, InternalError)
        assert f"received invalid webhook response: {problem}" in str(found)

    run(story)


def test_a_policy_judges_where_it_is_bound() -> None:
    """With variables, messages that are computed, and reasons; or it only warns."""
    validations = [
        {
            "expression": "variables.n < 3",
            "messageExpression": "'has ' + string(variables.n) + ' keys'",
        },
        {"expression": "object.metadata.name != 'x'", "message": "no x", "reason": "Forbidden"},
    ]
    policy = {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "few"},
        "spec": {
            "matchConstraints": {"resourceRules": [{**RULE, "operations": ["CREATE"]}]},
            "variables": [{"name": "n", "expression": "size(object.?data.orValue({}))"}],
            "matchConditions": [{"name": "free", "expression": "request.name != 'free'"}],
            "validations": validations,
        },
    }
    binding = {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": "few"},
        "spec": {"policyName": "few", "validationActions": ["Deny"]},
    }
    many = {"a": "1", "b": "1", "c": "1"}

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(config_map("before", **many))
        await api.create(binding)
        problem: ApiError = await refusal(api.create(config_map("a", **many)))
        assert (problem.code, str(problem)) == (
            422,
            (
                "configmaps \"a\" is forbidden: ValidatingAdmissionPolicy 'few' with binding "
                "'few' denied request: has 3 keys"
            ),
        )
        assert (await refusal(api.create(config_map("x")))).code == 403
        await api.create(config_map("free", **many))

        warn = {"spec": {"validationActions": ["Warn"]}}
        await api.patch("validatingadmissionpolicybindings", "", "few", warn)
        answer = await api.ask("create", "configmaps", "default", body=config_map("x"))
        assert "no x" in answer.warnings[0]

    run(story)


AUTOSCALER = {
    "apiVersion": "autoscaling/v2",
    "kind": "HorizontalPodAutoscaler",
    "metadata": {"name": "web"},
    "spec": {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "maxReplicas": 9,
    },
}
OLDER = {
    "apiGroups": ["autoscaling"],
    "apiVersions": ["v1"],
    "operations": ["CREATE"],
    "resources": ["horizontalpodautoscalers"],
}


@pytest.mark.parametrize("match", ["Equivalent", "Exact"])
def test_a_webhook_sees_objects_in_the_version_that_its_rule_names(match: str) -> None:
    """And patches them in that version; with ``Exact`` it sees requests in that version alone."""
    seen: list[Object] = []
    path = "/spec/targetCPUUtilizationPercentage"

    def judge(request: Object) -> Object:
        seen.append(request)
        patch = json.dumps([{"op": "add", "path": path, "value": 42}]).encode()
        encoded = base64.b64encode(patch).decode()
        return {"allowed": True, "patch": encoded, "patchType": "JSONPatch"}

    async def story(api: Api) -> None:
        hook = configuration("MutatingWebhookConfiguration", rules=[OLDER], matchPolicy=match)
        await api.create(hook)
        async with webhook(judge):
            made = await api.create(AUTOSCALER)
        target = made["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"]
        if match == "Exact":
            assert (seen, target) == ([], 80)
            return
        assert target == 42
        (request,) = seen
        assert request["object"]["apiVersion"] == "autoscaling/v1"
        assert (request["kind"]["version"], request["requestKind"]["version"]) == ("v1", "v2")

    run(story)


SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "judge"},
    "spec": {"ports": [{"port": 443, "targetPort": 8443}]},
}
SLICE = {
    "apiVersion": "discovery.k8s.io/v1",
    "kind": "EndpointSlice",
    "metadata": {"name": "judge", "labels": {"kubernetes.io/service-name": "judge"}},
    "addressType": "IPv4",
    "ports": [{"port": 8443}],
    "endpoints": [
        {
            "addresses": ["10.0.0.1"],
            "nodeName": "n1",
            "targetRef": {"kind": "Pod", "uid": "judge-1", "name": "judge", "namespace": "default"},
        }
    ],
}


class Kubelet(Actor):
    """Connects with the webhook on the client's host, as if that were in a pod."""

    streams_open: ClassVar[dict[str, ByteStream]] = {}

    @streams
    async def on_port_forward(self, asked: PortForward, out: StreamWriter[Output]) -> None:
        """Bring what the webhook sends."""
        assert asked.pod_uid == "judge-1"
        stream = self.streams_open[asked.session] = await connect("client", asked.port)
        while data := await stream.receive_some():
            await out.send(Output(data))

    @serves
    async def on_input(self, given: Input) -> Taken:
        """Bring what the apiserver sends."""
        while given.session not in self.streams_open:
            await sleep(0.001)
        await self.streams_open[given.session].send_all(given.data)
        return Taken(open=True)


def test_a_webhook_behind_a_service_is_reached_through_the_kubelet_of_its_pod() -> None:
    """Names of Services are not looked up elsewhere: without a pod, the call fails at once."""
    bundle = base64.b64encode(CA.cert_pem.bytes()).decode()
    client = {"service": {"namespace": "default", "name": "judge"}, "caBundle": bundle}

    async def story(api: Api) -> None:
        await api.create(configuration("ValidatingWebhookConfiguration", clientConfig=client))
        assert 'service "judge" not found' in str(await refusal(api.create(config_map("a"))))
        await api.create(SERVICE)
        problem = await refusal(api.create(config_map("a")))
        assert 'no endpoints available for service "judge"' in str(problem)
        await api.create(SLICE)
        async with webhook(lambda request: {"allowed": request["name"] == "a"}):
            await api.create(config_map("a"))
            assert isinstance(await refusal(api.create(config_map("b"))), BadRequest)

    with Cluster(service_hosts=False) as cluster:
        cluster.world.add_host("n1").deploy(Kubelet, "kubelet")
        cluster.run(story)


def adding(path: str, value: Any) -> Object:
    """Return a response that sets one value."""
    patch = json.dumps([{"op": "add", "path": path, "value": value}]).encode()
    return {"allowed": True, "patch": base64.b64encode(patch).decode(), "patchType": "JSONPatch"}


@pytest.mark.parametrize(
    ("response", "problem"),
    [
        (adding("/metadata/namespace", "other"), "does not match the namespace"),
        ({"status": "no"}, "response.status has the wrong type"),
        ({"auditAnnotations": ["a"]}, "response.auditAnnotations has the wrong type"),
        ({"status": {"code": "403"}}, "response.status.code has the wrong type"),
    ],
)
def test_a_senseless_response_refuses_the_request(response: Object, problem: str) -> None:
    async def story(api: Api) -> None:
        await api.create(configuration("MutatingWebhookConfiguration"))
        async with webhook(lambda _: response):
            assert problem in str(await refusal(api.create(config_map("a"))))

    run(story)


def test_a_webhook_for_scaling_sees_and_changes_a_scale_without_labels() -> None:
    rule = {**RULE, "operations": ["UPDATE"], "resources": ["*/scale"]}
    unlabelled = {"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}
    template = {"metadata": {"labels": {"app": "a"}}, "spec": pod("a")["spec"]}
    workload = {"apiVersion": "v1", "kind": "ReplicationController", "metadata": {"name": "a"}}

    def judge(request: Object) -> Object:
        assert request["kind"] == {"group": "autoscaling", "version": "v1", "kind": "Scale"}
        assert (request["oldObject"]["spec"], request["object"]["spec"]) == ({"replicas": 1}, {})
        return adding("/spec/replicas", 3)

    async def story(api: Api) -> None:
        await api.create(
            configuration("MutatingWebhookConfiguration", rules=[rule], objectSelector=unlabelled)
        )
        await api.create(workload | {"spec": {"template": template}})
        async with webhook(judge):
            patch = {"spec": {"replicas": 0}}
            scale = await api.patch("replicationcontrollers", "default", "a", patch, "scale")
        assert scale["spec"] == {"replicas": 3}

    run(story)


def test_a_webhook_changes_a_token_request() -> None:
    async def story(api: Api) -> None:
        await api.create(service_account())
        rule = {**RULE, "resources": ["serviceaccounts/token"]}
        await api.create(configuration("MutatingWebhookConfiguration", rules=[rule]))
        async with webhook(lambda _: adding("/spec/expirationSeconds", 700)):
            made = await api.post("serviceaccounts", "default", "default", "token", {"spec": {}})
        assert made["spec"]["expirationSeconds"] == 700

    run(story)


def test_a_webhook_changes_the_grace_period_of_an_eviction() -> None:
    async def story(api: Api) -> None:
        await api.create(service_account())
        await api.create(pod("p", nodeName="n"))
        rule = {**RULE, "resources": ["pods/eviction"]}
        await api.create(configuration("MutatingWebhookConfiguration", rules=[rule]))
        async with webhook(lambda _: adding("/deleteOptions", {"gracePeriodSeconds": 7})):
            await api.post("pods", "default", "p", "eviction", {"metadata": {"name": "p"}})
        evicted = await api.get("pods", "default", "p")
        assert evicted["metadata"]["deletionGracePeriodSeconds"] == 7

    run(story)
