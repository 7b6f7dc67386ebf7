"""Programs reach pods, Services, node ports and names, as policies and faults permit."""

import socket
import struct
from collections import Counter
from urllib.request import urlopen

import pytest

from kactors.api.errors import ApiError
from kactors.cluster import SimulatedCluster, Topology
from kactors.cluster.traffic import TrafficTarget
from kactors.faults import At, For, Isolate
from kactors.forks.forked_process import in_copy
from kactors.node.proxy.variables import variables_for
from kactors.programs.network.datagrams import Datagrams
from kactors.runtime import fail_after, move_on_after
from kactors.scenario import deployment, service
from kactors.transport.http.client import HttpClient
from kactors.transport.streams import ConnectionRefused
from kactors.transport.streams.sim.network import SimStreamNetwork

pytestmark = pytest.mark.slow

LOCAL = {"type": "NodePort", "externalTrafficPolicy": "Local"}


def pod(name, node, port=None, **spec):
    """Return a simulated pod that answers with its name."""
    container = {"name": "main", "image": "main", "ports": [port or {"containerPort": 80}]}
    metadata = {"name": name, "labels": {"app": name, "side": name.partition("-")[0]}}
    metadata["annotations"] = {"behaviour.kactors.dev/answer": name}
    spec = {"nodeName": node, "containers": [container], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def web_service(name, port=None, **spec):
    spec = {
        "selector": {"side": "web"},
        "ports": [{"name": "http", "port": 80, **(port or {})}],
        **spec,
    }
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def policy(app, direction, *rules):
    spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": [direction]}
    return {
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": app},
        "spec": {**spec, direction.lower(): list(rules)},
    }  # fmt: skip


class Network:
    """A cluster whose pods connect through their stacks, as programs in them would."""

    def __init__(self, cluster):
        self.cluster, self.world = cluster, cluster.world

    def address(self, name):
        observer = self.cluster.observer
        if (found := observer.object("pods", name, "default")) is not None:
            return found["status"]["podIP"]
        if (found := observer.object("services", name, "default")) is not None:
            return found["spec"]["clusterIP"]
        return self.world.network.tcp.names.address(name)

    def stack(self, name):
        found = self.cluster.observer.object("pods", name, "default")
        if found is None:
            return self.world.network.tcp.stack(name)
        runtime = self.cluster.observer.machine(found["spec"]["nodeName"]).life.runtime
        return runtime.networks.stack(runtime.sandboxes(found["metadata"]["uid"])[0])

    def get(self, source, target, port=80, seconds=2.0):
        """Return the answer to an HTTP request, or how it failed."""
        stack, address = self.stack(source), self.address(target)

        async def main(_):
            with move_on_after(seconds):
                try:
                    client = HttpClient(SimStreamNetwork(stack), address, port)
                    return (await client.request("GET", "/")).body.decode().strip()
                except ConnectionRefused:
                    return "refused"
            return "no answer"

        return self.world.call(stack.host_name, main)

    def calls(self, source, target, port=80, **more):
        """Return the outcomes of a simulated client's calls from a pod."""
        name, pods = self.address(target), f"default/{source}"
        traffic = self.cluster.add_traffic(
            TrafficTarget(name=name, port=port, from_pods=pods, **more)
        )
        self.world.run_for(8)
        traffic.stop()
        return {call.outcome.value for call in traffic.latest}

    def ask_dns(self, source, name, kind):
        """Return the sender and the bytes of the answer to a datagram for the DNS Service."""
        datagrams, stack, answers = Datagrams.of(self.world.network.tcp), self.stack(source), []
        assert datagrams.open(stack, 5000, lambda *answer: answers.append(answer))
        datagrams.send(stack, 5000, "10.96.0.10", 53, query(name, kind))
        self.world.run_for(1)
        return answers


def query(name, kind):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + struct.pack(">BHH", 0, kind, 1)


@pytest.fixture(scope="module")
def network():
    """Return a function that runs another one in a copy of a cluster."""
    with SimulatedCluster(Topology.of(masters=1, nodes=3), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(
            pod("web-a", "n1"), pod("web-b", "n2"), pod("client", "n3"), pod("other", "n3"),
            pod("mapped", "n1", {"containerPort": 80, "hostPort": 8081}),
            pod("on-host", "n2", {"containerPort": 8082}, hostNetwork=True),
            web_service("web"), web_service("sticky", sessionAffinity="ClientIP"),
            web_service("headless", clusterIP="None"), web_service("empty", selector={"a": "b"}),
            web_service("open", {"nodePort": 30080}, type="NodePort"),
            web_service("local", {"nodePort": 30081}, **LOCAL),
            web_service("alias", type="ExternalName", externalName="outside.example.org"),
        )  # fmt: skip
        cluster.world.add_host("outside.example.org")
        cluster.world.run_for(15)
        yield lambda work: in_copy(lambda: work(Network(cluster)))


@pytest.mark.parametrize(
    ("source", "target", "port", "answers"),
    [
        ("client", "web-a", 80, {"web-a"}),
        ("client", "other", 80, {"other"}),
        ("client", "web-a", 81, {"refused"}),
        ("client", "web", 80, {"web-a", "web-b"}),
        ("client", "empty", 80, {"refused"}),
        ("client", "n1", 8081, {"mapped"}),
        ("client", "n2", 8081, {"refused"}),
        ("client", "n2", 8082, {"on-host"}),
        ("admin", "web-b", 80, {"web-b"}),
        ("admin", "web", 80, {"web-a", "web-b"}),
        ("admin", "n3", 30080, {"web-a", "web-b"}),
        ("admin", "n2", 30081, {"web-b"}),
        ("admin", "n3", 30081, {"no answer"}),
        ("admin", "n1", 8081, {"mapped"}),
    ],
)
def test_a_connection_leads_where_it_does_in_kubernetes(network, source, target, port, answers):
    assert network(lambda net: {net.get(source, target, port) for _ in range(10)}) == answers


def test_session_affinity_keeps_a_client_with_one_pod(network):
    assert len(network(lambda net: {net.get("client", "sticky") for _ in range(10)})) == 1


def test_policies_hold_for_both_ends_but_not_for_the_node(network):
    def work(net):
        from_other = {"from": [{"podSelector": {"matchLabels": {"app": "other"}}}]}
        net.cluster.apply(policy("web-a", "Ingress", from_other), policy("web-b", "Egress"))
        net.world.run_for(2)
        ends = [(source, "web-a") for source in ("client", "other", "admin", "n1")]
        return [net.get(*pair) for pair in (*ends, ("web-b", "other"), ("other", "web-b"))]

    assert network(work) == ["no answer", "web-a", "no answer", "web-a", "no answer", "web-b"]


FROM_CLIENT = {"from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}


@pytest.mark.parametrize("page", [pytest.param("", marks=pytest.mark.nightly), "/"])
@pytest.mark.parametrize(
    ("source", "target", "port", "allowed"),
    [
        ("client", "web", 80, True),
        ("other", "web", 80, False),
        ("web-a", "web-a", 80, True),
        ("client", "n3", 30080, False),  # it arrives with the address of n3
        ("client", "n3", 30081, True),
    ],
)
def test_policies_treat_programs_and_simulated_clients_alike(
    network, source, target, port, allowed, page
):
    def work(net):
        net.cluster.apply(*(policy(app, "Ingress", FROM_CLIENT) for app in ("web-a", "web-b")))
        net.world.run_for(2)
        return net.get(source, target, port) != "no answer", net.calls(
            source, target, port, page=page
        )

    assert network(work) == (allowed, {"served" if allowed else "timed out"})


def test_policies_do_not_mistake_a_pod_for_a_finished_one_with_its_address(network):
    def work(net):
        net.cluster.apply(pod("job", "n3", restartPolicy="Never"))
        net.world.run_for(20)
        net.world.crash("n3")
        net.world.hosts["n3"].machine.restart()
        net.world.run_for(30)
        net.cluster.apply(pod("heir", "n3"))
        net.world.run_for(10)
        assert net.address("heir") == net.address("job")
        net.cluster.apply(policy("heir", "Ingress"))
        net.world.run_for(2)
        before = net.get("web-a", "heir")
        net.cluster.call(lambda api: api.resource("pods").delete("job", "default"))
        net.world.run_for(2)
        return before, net.get("web-a", "heir")

    assert network(work) == ("no answer", "no answer")


@pytest.mark.parametrize(("method", "body"), [(b"GET", b"web-a\n"), (b"HEAD", b"")])
def test_a_simulated_container_closes_a_connection_that_is_not_kept_alive(network, method, body):
    def work(net):
        async def main(_):
            stream = await SimStreamNetwork(net.stack("client")).connect(net.address("web-a"), 80)
            await stream.send_all(method + b" / HTTP/1.0\r\n\r\n")
            with fail_after(2):
                answer = await stream.receive_some()
                return answer.partition(b"\r\n\r\n")[2], await stream.receive_some()

        return net.world.call("n3", main)

    assert network(work) == (body, b"")


def test_a_call_fails_if_the_body_of_its_page_is_cut_short(network):
    def work(net):
        async def serve():
            listener = await SimStreamNetwork(net.stack("web-a")).listen(80)
            while True:
                stream = await listener.accept()
                await stream.receive_some()
                await stream.send_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf")
                await stream.aclose()

        net.world.hosts["n1"].machine.spawn(serve)
        return net.calls("client", "web-a", page="/")

    assert network(work) == {"failed"}


def test_a_dropped_connection_opens_when_the_policy_is_gone(network):
    def work(net):
        net.cluster.apply(policy("web-a", "Ingress"))
        net.world.run_for(2)
        endpoint = net.stack("client").dial(net.address("web-a"), 80)
        net.world.run_for(2)
        before = endpoint.opened, endpoint.route.problem
        net.cluster.call(lambda api: api.resource("networkpolicies").delete("web-a", "default"))
        net.world.run_for(6)
        return before, endpoint.opened

    assert network(work) == ((False, "a NetworkPolicy forbids connections to pod web-a"), True)


def test_a_connection_to_an_unused_address_times_out_as_on_linux(network):
    def work(net):
        endpoint, began = net.stack("client").dial("10.0.1.200", 80), net.world.time
        net.world.run_until(lambda: endpoint.error is not None, timeout=200)
        return round(net.world.time - began), str(endpoint.error)

    seconds, error = network(work)
    assert seconds == 127
    assert "10.0.1.200:80 (no pod on n1 has the address 10.0.1.200)" in error


def test_pods_share_the_fate_of_their_node_and_the_data_plane_counts(network):
    def work(net):
        net.world.crash("n1")
        answers = [net.get("client", target) for target in ("web-a", "web-b", "empty")]
        return answers, net.cluster.observer.machine("n3").life.counts

    answers, counts = network(work)
    assert answers == ["no answer", "web-b", "refused"]
    assert counts == {"timed out": 1, "connected": 1, "refused": 1}


def test_an_answer_over_udp_comes_from_the_service_and_passes_policies(network):
    def work(net):
        net.cluster.apply(policy("client", "Ingress"))
        net.world.run_for(2)
        return net.ask_dns("client", "_http._tcp.headless.default.svc.cluster.local", 33)

    ((address, port, packet),) = network(work)
    assert (address, port) == ("10.96.0.10", 53)
    assert struct.unpack_from(">H", packet, 6) == (2,), "an SRV record for each pod"


def test_a_policy_for_egress_stops_dns(network):
    def work(net):
        net.cluster.apply(policy("client", "Egress"))
        net.world.run_for(2)
        return net.ask_dns("client", "web.default.svc.cluster.local", 1)

    assert network(work) == []


def test_dns_answers_over_tcp_and_follows_an_alias_to_a_host(network):
    def work(net):
        packet = query("alias.default.svc.cluster.local", 1)

        async def main(_):
            stream = await SimStreamNetwork(net.stack("client")).connect("10.96.0.10", 53)
            await stream.send_all(struct.pack(">H", len(packet)) + packet)
            return await stream.receive_some()

        return net.world.call("n3", main), net.address("outside.example.org")

    answer, address = network(work)
    assert answer.endswith(socket.inet_aton(address))


def test_a_python_program_outside_resolves_the_names_of_services(network):
    def work(net):
        seen, web = Counter(), net.address("web")

        def main():
            for name in ("web", "web.default", "web.default.svc", "web.default.svc.cluster.local"):
                seen[urlopen(f"http://{name}", timeout=2).read()[:4]] += 1
            seen["headless"] = len(socket.getaddrinfo("headless", 80))
            seen[socket.create_connection(("web", 80)).getpeername()[0] == web] += 1

        net.cluster.run_program(main, name="operator")
        net.world.run_for(2)
        return seen

    assert network(work) == {b"web-": 4, "headless": 2, True: 1}


@pytest.mark.parametrize(
    ("listens_at", "text"),
    [
        (9443, "no TLS with empty.default.svc:9443"),
        (80, "no TLS with empty.default.svc:80"),
        (None, "no endpoints available"),
    ],
)
def test_a_host_in_place_of_a_webhook_is_called_at_either_port(network, listens_at, text):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["*"]}
    webhook = {
        "name": "hook.example.org", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "default", "name": "empty", "port": 80}},
        "rules": [rule],
    }  # fmt: skip
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "hook"},
        "kind": "ValidatingWebhookConfiguration", "webhooks": [webhook],
    }  # fmt: skip

    def answer_in_plain_text():
        connection, _ = socket.create_server(("", listens_at)).accept()
        connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        while connection.recv(4096):
            pass

    def work(net):
        if listens_at:
            net.cluster.run_program(answer_in_plain_text, name="empty.default.svc")
        changed = web_service("empty", {"targetPort": 9443}, selector={"a": "b"})
        net.cluster.apply(changed, configuration)
        net.world.run_for(1)
        with pytest.raises(ApiError) as refused:
            net.cluster.apply(pod("new", "n1"))
        return str(refused.value)

    assert text in network(work)


def test_names_resolve_in_a_cluster_without_dns_servers():
    with SimulatedCluster(Topology.of(masters=1, nodes=1, dns_replicas=0), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(deployment("web", 1), service("web"))
        cluster.world.run_for(10)
        stack = cluster.world.network.tcp.stack("admin")
        ip = cluster.observer.object("services", "web", "default")["spec"]["clusterIP"]
        assert stack.addresses_of("web.default.svc") == [ip]


@pytest.mark.parametrize("seconds", [1, 90])
def test_a_host_outside_gets_no_stale_names_from_an_isolated_node(network, seconds):
    def work(net):
        net.world.inject(Isolate("n1", start=At(0), end=For(200)))
        net.world.run_for(seconds)
        net.cluster.apply(pod("web-c", "n3"))
        net.world.run_for(10)
        return net.address("web-c") in net.stack("admin").addresses_of("headless.default.svc")

    assert network(work)


def test_a_host_outside_resolves_names_while_a_node_boots(network):
    def work(net):
        net.world.crash("n1")
        net.world.hosts["n1"].machine.restart()
        net.world.run_until(lambda: net.stack("n1").router is not None, timeout=10)
        return net.stack("admin").addresses_of("web.default.svc") == [net.address("web")]

    assert network(work)


def test_the_variables_of_a_service_do_not_wait_for_its_rules(network):
    def work(net):
        net.cluster.apply(web_service("first"), web_service("second"), pod("new", "n1"))
        life = net.cluster.observer.machine("n1").life
        starts = life.runtime.starts
        net.world.run_until(lambda: life.runtime.starts > starts, timeout=10)
        return variables_for(life.services, "default")

    assert "SECOND_SERVICE_HOST" in network(work)
