"""Kinds of failures from public reports: time limits, names of clients, zones and clocks."""

import ssl
from collections import Counter
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest
import trustme

from kactors.api.errors import Conflict, InternalError
from kactors.apiserver.authentication.user import service_account_user
from kactors.apiserver.registry.field_manager import manager_of
from kactors.client.errors import WriteOutcomeUnknown
from kactors.cluster import SimulatedCluster, Topology
from kactors.controllers.controller_manager import CONTROLLERS
from kactors.faults import At, Cut, For
from kactors.runtime import current_host, current_time, open_nursery
from kactors.scenario import deployment
from kactors.transport.http.client import client_context
from kactors.transport.streams import StreamError, TlsHandshakeFailed, network_of

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

ZONE = "topology.kubernetes.io/zone"
TWO_ZONES = {"key": ZONE, "values": ["b", "x"]}
NOT_ZONAL = {"behaviour.kactors.dev/zonal": "false"}
CONFIG_MAP = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "c", "namespace": "default"},
}


@pytest.fixture(scope="module")
def cluster():
    with SimulatedCluster(Topology.of(masters=1, nodes=3, dns_replicas=0), seed=1) as cluster:
        cluster.wait_until_ready()
        yield cluster


def hang_webhooks(cluster, count, policy):
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["*"],
        "resources": ["configmaps"],
    }
    webhook = {
        "clientConfig": {"url": "https://hook:8443/"},
        "rules": [rule],
        "failurePolicy": policy,
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    cluster.world.add_host("hook")
    cluster.world.inject(Cut("hook", "*", start=At(0), end=For(9999)))
    cluster.apply({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": "hooks"},
        "webhooks": [{"name": f"h{number}.example.com", **webhook} for number in range(count)],
    })  # fmt: skip
    cluster.world.run_for(1)


@pytest.mark.parametrize(
    ("count", "policy", "seconds", "error", "text"),
    [
        (3, "Ignore", 30, None, ""),
        (4, "Ignore", 34, WriteOutcomeUnknown, 'while calling webhook "h3.example.com"'),
        (1, "Fail", 10, InternalError, 'failed calling webhook "h0.example.com"'),
    ],
)
def test_a_write_waits_for_its_webhooks_for_34_seconds(
    cluster, count, policy, seconds, error, text
):
    hang_webhooks(cluster, count, policy)

    async def create(client):
        begun, problem = current_time(), None
        try:
            await client.resource("configmaps").create(CONFIG_MAP)
        except (WriteOutcomeUnknown, InternalError) as raised:
            problem = raised
        return current_time() - begun, problem

    waited, problem = cluster.call(create)

    assert isinstance(problem, error or type(None))
    assert text in str(problem)
    assert waited == pytest.approx(seconds, abs=0.5)


def test_every_controller_manages_fields_as_the_controller_manager():
    accounts = {kind.account for kind in CONTROLLERS.values() if kind.account}

    managers = {manager_of(service_account_user("kube-system", name)) for name in accounts}

    assert managers == {"kube-controller-manager"}


def test_server_side_apply_conflicts_with_another_manager_unless_forced(cluster):
    def applied(replicas, **options):
        web = deployment("web", replicas)
        web["metadata"]["namespace"] = "default"
        return cluster.call(lambda client: client.resource("deployments").apply(web, **options))

    applied(1, field_manager="helm")

    with pytest.raises(Conflict, match="helm"):
        applied(2, field_manager="argo")
    assert applied(2, field_manager="argo", force=True)["spec"]["replicas"] == 2


@pytest.mark.parametrize(
    ("fields", "zones"),
    [
        ({}, {"zone-a": 2, "zone-b": 2, "zone-c": 2}),
        ({"allowedTopologies": [{"matchLabelExpressions": [TWO_ZONES]}]}, {"b": 3, "x": 3}),
        ({"metadata": {"name": "disk", "annotations": NOT_ZONAL}}, {}),
    ],
)  # fmt: skip
def test_volumes_that_are_bound_at_once_take_turns_in_the_allowed_zones(cluster, fields, zones):
    spec = {
        "storageClassName": "disk",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    cluster.apply(
        {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "disk"},
         "provisioner": "disk.example.com", **fields},
        *({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": spec,
           "metadata": {"name": f"data-db-{ordinal}"}} for ordinal in range(6)),
    )  # fmt: skip
    cluster.world.run_for(10)

    volumes = [volume["spec"] for volume in cluster.observer.objects("persistentvolumes")]
    terms = [spec["nodeAffinity"]["required"]["nodeSelectorTerms"] for spec in volumes if zones]
    assert len(volumes) == 6
    assert Counter(term[0]["matchExpressions"][0]["values"][0] for term in terms) == zones
    assert all(("nodeAffinity" in spec) == bool(zones) for spec in volumes)


@pytest.mark.parametrize(
    ("begins", "ends", "problem"),
    [(-1, 1, ""), (1, 2, "current time is before"), (-2, -1, "current time is after")],
)
def test_certificates_are_judged_by_the_clock_of_the_host(cluster, begins, ends, problem):
    authority = trustme.CA()

    async def connect(_system):
        host = current_host()
        now = datetime.fromtimestamp(host.clock.wall_ns() / 1e9, UTC)
        begin, end = (now + timedelta(hours=hours) for hours in (begins, ends))
        server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authority.issue_cert("n1", not_before=begin, not_after=end).configure_cert(server)
        client = client_context(authority.cert_pem.bytes().decode(), by_host_clock=True)
        listener = await network_of(host).listen(8443, tls=server)

        async def serve():
            with suppress(StreamError):
                await (await listener.accept()).do_handshake()

        async with open_nursery() as nursery:
            nursery.start_soon(serve)
            try:
                await network_of(host).connect("n1", 8443, tls=client)
            except TlsHandshakeFailed as failure:
                return str(failure)
        return ""

    said = cluster.world.call("n1", connect)

    assert problem in said
    assert bool(said) == bool(problem)
