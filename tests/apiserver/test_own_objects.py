"""Objects that the apiserver itself keeps: networks of Services, conditions, components' health."""

import pytest

from kactors.api.errors import ApiError, BadRequest, Invalid, NotFound
from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.apiserver.errors import UnknownMethod
from kactors.runtime import sleep
from tests.apiserver.cluster import Api, Cluster, config_map, opened, pod, refusal, service_account

pytestmark = pytest.mark.usefixtures("without_default_roles")

FLOW = "flowcontrol.apiserver.k8s.io/v1"


def service(name: str, **spec: object) -> Object:
    """Return a Service to be created."""
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"ports": [{"port": 80}], **spec},
    }


def test_addresses_of_services_are_objects() -> None:
    """An IPAddress comes and goes with its Service; one that a user has made is not given away."""

    async def story(api: Api) -> None:
        made = await api.create(service("web"))
        address = made["spec"]["clusterIP"]
        found = await api.get("ipaddresses", "", address)
        parent = {"group": "example.com", "resource": "gates", "name": "x"}
        mine = {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "IPAddress",
            "metadata": {"name": "10.96.0.77"},
            "spec": {"parentRef": parent},
        }
        await api.create(mine)
        taken = await refusal(api.create(service("other", clusterIP="10.96.0.77")))
        await api.delete("services", "default", "web")
        gone = await refusal(api.get("ipaddresses", "", address))

        assert found["spec"]["parentRef"] == {
            "resource": "services",
            "namespace": "default",
            "name": "web",
        }
        assert isinstance(taken, Invalid)
        assert "already allocated" in str(taken)
        assert isinstance(gone, NotFound)
        assert (await api.get("ipaddresses", "", "10.96.0.1"))["spec"]["parentRef"]["name"] == (
            "kubernetes"
        )

    with Cluster() as cluster:
        cluster.run(story)


def test_a_service_cidr_adds_addresses() -> None:
    """Services can ask for them; the configured range is the ServiceCIDR kubernetes."""

    async def story(api: Api) -> None:
        default = await api.get("servicecidrs", "", "kubernetes")
        outside = await refusal(api.create(service("web", clusterIP="198.51.100.7")))
        await api.create(
            {
                "apiVersion": "networking.k8s.io/v1",
                "kind": "ServiceCIDR",
                "metadata": {"name": "more"},
                "spec": {"cidrs": ["198.51.100.0/24"]},
            }
        )
        await sleep(0.5)
        inside = await api.create(service("web", clusterIP="198.51.100.7"))
        ready = get_condition(await api.get("servicecidrs", "", "kubernetes"), "Ready")
        theirs = {"type": "Ready", "status": "True", "reason": "", "message": "theirs"}
        patch = {"status": {"conditions": [theirs]}}
        await api.patch("servicecidrs", "", "kubernetes", patch, "status")
        await sleep(1)
        kept = get_condition(await api.get("servicecidrs", "", "kubernetes"), "Ready")

        assert default["spec"] == {"cidrs": ["10.96.0.0/12"]}
        assert "does not match the current range" in str(outside)
        assert inside["spec"]["clusterIPs"] == ["198.51.100.7"]
        assert ready is not None
        assert kept is not None
        assert (ready["status"], kept["message"]) == ("True", "theirs")

    with Cluster() as cluster:
        cluster.run(story)


def test_a_flow_schema_dangles_while_its_priority_level_is_missing() -> None:
    """The condition follows the level."""

    async def story(api: Api) -> None:
        schema = {
            "apiVersion": FLOW,
            "kind": "FlowSchema",
            "metadata": {"name": "mine"},
            "spec": {"priorityLevelConfiguration": {"name": "low"}},
        }
        level = {
            "apiVersion": FLOW,
            "kind": "PriorityLevelConfiguration",
            "metadata": {"name": "low"},
            "spec": {"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}},
        }
        await api.create(schema)
        await sleep(0.5)
        before = get_condition(await api.get("flowschemas", "", "mine"), "Dangling")
        await api.create(level)
        await sleep(0.5)
        after = get_condition(await api.get("flowschemas", "", "mine"), "Dangling")

        assert before is not None
        assert (before["status"], before["reason"]) == ("True", "NotFound")
        assert after is not None
        assert (after["status"], after["reason"]) == ("False", "Found")

    with Cluster() as cluster:
        cluster.run(story)


def test_component_statuses_show_who_is_missing() -> None:
    """Etcd answers; nobody holds the scheduler's lease, until it is renewed."""

    async def story(api: Api) -> None:
        answer = await api.ask("list", "componentstatuses")
        lease = {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": "kube-scheduler", "namespace": "kube-system"},
            "spec": {
                "holderIdentity": "s",
                "leaseDurationSeconds": 15,
                "renewTime": "2026-01-01T00:00:01.000000Z",
            },
        }
        await api.create(lease)
        await sleep(0.1)
        healthy = opened(await api.ask("get", "componentstatuses", name="scheduler"))
        await sleep(30)
        late = opened(await api.ask("get", "componentstatuses", name="scheduler"))
        written = await refusal(api.ask("delete", "componentstatuses", name="scheduler"))

        assert answer.warnings == ("v1 ComponentStatus is deprecated in v1.19+",)
        assert len(answer.items) == 3
        assert opened(await api.ask("get", "componentstatuses", name="etcd-0"))["conditions"] == [
            {"type": "Healthy", "status": "True", "message": "ok"}
        ]
        assert healthy["conditions"][0]["status"] == "True"
        assert "renewed" in late["conditions"][0]["message"]
        assert written.code == UnknownMethod.code

    with Cluster() as cluster:
        cluster.run(story)


def test_unusual_requests_have_upstreams_answers() -> None:
    """Codes, and fields that the server keeps or fills in."""

    async def story(api: Api) -> None:
        await api.create(service_account("default"))
        kept = await api.create(
            {**config_map("a"), "metadata": {"name": "a", "generation": 7, "selfLink": "/x"}}
        )
        await api.create(pod("p"))
        target = {"target": {"kind": "Node", "name": "n"}}
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "p"}, **target}
        await api.ask("create", "bindings", "default", body=binding)
        bound = await api.get("pods", "default", "p")
        older = {"apiVersion": "policy/v1beta1", "kind": "Eviction", "metadata": {"name": "p"}}
        await api.post("pods", "default", "p", "eviction", older)
        token = await api.post("serviceaccounts", "default", "default", "token", {"spec": {}})
        unread = await refusal(api.ask("get", "tokenreviews", name="x"))
        revision = await refusal(api.get("configmaps", "default", "a", resourceVersion="abc"))
        listed = await refusal(api.list("configmaps", "default", resourceVersion="abc"))
        labels = {"pod-security.kubernetes.io/warn-version": "next"}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "n"}}
        namespace["metadata"] = {"name": "n", "labels": labels}
        version = await refusal(api.create(namespace))

        assert kept["metadata"]["generation"] == 7
        assert bound["spec"]["nodeName"] == "n"
        assert get_condition(bound, "PodScheduled") == {
            "type": "PodScheduled",
            "status": "True",
            "lastProbeTime": None,
            "lastTransitionTime": bound["status"]["conditions"][0]["lastTransitionTime"],
        }
        assert token["metadata"]["uid"]
        assert unread.code == 405
        assert (type(revision), type(listed)) == (ApiError, BadRequest)
        assert 'must be "latest" or "v1.x"' in str(version)

    with Cluster() as cluster:
        cluster.run(story)


@pytest.mark.parametrize("audiences", [["vault", "x"], ["x"]])
def test_a_token_counts_for_its_audiences(audiences: list[str]) -> None:
    """A review names those of the requested audiences that the token is meant for."""

    async def story(api: Api) -> None:
        await api.create(service_account("default"))
        spec = {"spec": {"audiences": ["vault"]}}
        made = await api.post("serviceaccounts", "default", "default", "token", spec)
        asked = {"spec": {"token": made["status"]["token"], "audiences": audiences}}
        status = opened(await api.ask("create", "tokenreviews", body=asked))["status"]

        if "vault" in audiences:
            assert status["audiences"] == ["vault"]
            assert status["user"]["extra"]["authentication.kubernetes.io/credential-id"]
        else:
            assert status["error"] == (
                '[invalid bearer token, token audiences ["vault"] is invalid for the target '
                'audiences ["x"]]'
            )

    with Cluster() as cluster:
        cluster.run(story)


def test_services_of_earlier_releases_get_their_address_objects() -> None:
    """A replica that starts creates those that are missing."""

    async def lose(api: Api) -> str:
        made = await api.create(service("web"))
        address = str(made["spec"]["clusterIP"])
        await api.delete("ipaddresses", "", address)
        return address

    async def find(api: Api, address: str) -> Object:
        await sleep(1)
        return await api.get("ipaddresses", "", address)

    with Cluster() as cluster:
        address = cluster.run(lose)
        cluster.world.crash("a1")
        cluster.world.hosts["a1"].machine.restart()
        assert cluster.run(find, address)["spec"]["parentRef"]["name"] == "web"


def test_an_api_service_says_whether_its_group_is_served() -> None:
    def api_service(group: str) -> Object:
        service = {"name": "other", "namespace": "default"}
        spec = {"group": group, "version": "v1beta1", "service": service}
        return {
            "apiVersion": "apiregistration.k8s.io/v1",
            "kind": "APIService",
            "metadata": {"name": f"v1beta1.{group}"},
            "spec": {**spec, "groupPriorityMinimum": 100, "versionPriority": 100},
        }

    async def story(api: Api) -> None:
        for group, status in (("metrics.k8s.io", "True"), ("example.com", "False")):
            await api.create(api_service(group))
            await sleep(1)
            found = await api.get("apiservices", "", f"v1beta1.{group}")
            condition = get_condition(found, "Available")
            assert condition is not None
            assert condition["status"] == status

    with Cluster() as cluster:
        cluster.run(story)


def test_the_namespace_of_node_leases_comes_back_within_a_minute() -> None:
    async def story(api: Api) -> None:
        old = await api.delete("namespaces", "", "kube-node-lease")
        await api.update({**old, "spec": {}}, "finalize")
        await sleep(61)
        assert (await api.get("namespaces", "", "kube-node-lease"))["status"]["phase"] == "Active"

    with Cluster() as cluster:
        cluster.run(story)
