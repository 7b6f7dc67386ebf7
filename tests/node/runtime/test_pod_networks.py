"""Real containers share their pod's network, and meet the rest of the cluster through it."""

from base64 import b64encode
from pathlib import Path

import pytest
import trustme

from kactors.api.errors import ApiError
from kactors.api.meta import is_true
from kactors.cluster import SimulatedCluster, Topology
from kactors.cluster.traffic import CallOutcome, TrafficTarget
from kactors.faults import At, For, Loss
from kactors.forks.forked_process import in_copy
from kactors.images import Image
from kactors.operators.scripted import prepared
from kactors.operators.scripted.cluster import Cluster
from kactors.operators.scripted.options import Options
from kactors.operators.scripted.schedule import Replay
from kactors.runtime import current_host, sleep
from kactors.scenario import service
from kactors.transport.http.client import HttpClient
from kactors.transport.streams import network_of
from tests.kubectl.programs import unpacked
from tests.node.busybox import busybox_root

ANSWER = {"behaviour.kactors.dev/answer": "simulated"}
#: Each line is a page of the server: the output of a command in its container.
SCRIPT = """mkdir /www; cd /www
wget -qO- localhost:9000 > sidecar
wget -qO- simulated > service
wget -qO- simulated.default.svc.cluster.local. > full-name
nslookup -type=srv _http._tcp.simulated.default.svc.cluster.local > srv
cat /etc/resolv.conf /etc/hosts > files
httpd -f"""


def pod(name, *containers, **spec):
    metadata = {"name": name, "labels": {"app": name}, "annotations": ANSWER}
    spec = {"containers": list(containers), **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def busybox(script, **more):
    return {"name": "real", "image": "busybox:1", "command": ["sh", "-c", script], **more}


def probe(path):
    return {"readinessProbe": {"httpGet": {"path": path, "port": 80}, "periodSeconds": 2}}


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return busybox_root(tmp_path_factory.mktemp("pods") / "busybox")


@pytest.fixture(scope="module")
def cluster(root):
    images = [Image(names=["busybox:1"], root=root)]
    with SimulatedCluster(Topology.of(masters=1, nodes=2), seed=1, images=images) as cluster:
        cluster.wait_until_ready()
        ports = [{"name": "http", "port": 80}]
        simulated = pod("simulated", {"name": "main", "image": "other"})
        cluster.apply(simulated, service("simulated", ports=ports), service("mixed", ports=ports))
        cluster.world.run_for(15)
        sidecars = (
            {"name": "declares", "image": "other", "ports": [{"containerPort": 9000}]},
            {"name": "silent", "image": "other"},
        )
        aliases = [{"ip": "10.9.9.9", "hostnames": ["legacy"]}]
        cluster.apply(
            pod("mixed", *sidecars, busybox(SCRIPT, **probe("/files")), hostAliases=aliases),
            pod("local", busybox("echo hi > /page; httpd -f -p 127.0.0.1:80", **probe("/page"))),
            pod("on-host", busybox("echo host > /page; httpd -f -p 8080"), hostNetwork=True),
        )
        cluster.world.run_for(25)
        yield cluster


def stored(cluster, name):
    return cluster.observer.object("pods", name, "default")


def get(cluster, host, path, port=80):
    async def main(_):
        network = network_of(current_host())
        address = network.stack.addresses_of(host)[0]
        return await HttpClient(network, address, port).request("GET", path)

    return cluster.world.call("admin", main).body.decode()


@pytest.mark.parametrize(
    ("page", "text"),
    [
        ("sidecar", "simulated"),
        ("service", "simulated"),
        ("full-name", "simulated"),
        ("srv", "80 simulated.default.svc.cluster.local"),
        ("files", "search default.svc.cluster.local svc.cluster.local cluster.local\n"),
        ("files", "10.9.9.9\tlegacy\n"),
    ],
)
def test_a_program_reaches_its_sidecar_services_and_names(cluster, page, text):
    assert text in get(cluster, "mixed", f"/{page}")


def test_a_program_in_the_host_network_listens_at_the_address_of_its_node(cluster):
    assert get(cluster, stored(cluster, "on-host")["spec"]["nodeName"], "/page", 8080) == "host\n"


class OneRequest:
    """A terminal that sends an HTTP request, and keeps the answer."""

    def __init__(self):
        self.requests, self.answer = [b"GET /page HTTP/1.0\r\n\r\n"], b""

    async def read(self):
        return self.requests.pop() if self.requests else await sleep(10)

    async def write(self, data, error=False):
        self.answer += data


def test_a_server_on_localhost_fails_its_probe_but_can_be_forwarded_to(cluster):
    local, terminal = stored(cluster, "local"), OneRequest()
    node = local["spec"]["nodeName"]
    access = cluster.observer.machine(node).life.runtime.access
    cluster.world.call(node, lambda _: access.forward(local, 80, terminal))
    assert terminal.answer.endswith(b"\r\n\r\nhi\n")
    assert not is_true(local, "Ready")
    assert is_true(stored(cluster, "mixed"), "Ready")


def test_simulated_clients_get_the_answers_of_the_real_program(cluster):
    pages = [
        cluster.add_traffic(TrafficTarget(name="mixed", page=page)) for page in ("/srv", "/none")
    ]
    cluster.world.run_for(2)
    for traffic in pages:
        traffic.stop()
    outcomes = [{call.outcome for call in traffic.latest} for traffic in pages]
    assert outcomes == [{CallOutcome.SERVED}, {CallOutcome.FAILED}]

    simulated = stored(cluster, "simulated")
    node = simulated["spec"]["nodeName"]
    runtime = cluster.observer.machine(node).life.runtime
    web = runtime.web_of(runtime.containers(simulated["metadata"]["uid"])[0])
    assert "nameserver" in cluster.world.call(node, lambda _: web.fetch("mixed", 80, "/files"))


@pytest.mark.slow
def test_kubectl_in_a_pod_acts_as_its_service_account(cluster):
    cluster.add_images(Image(names=["kubectl"], root=unpacked(), entrypoint=["/kubectl/kubectl"]))
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"name": "edit"}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": "default"}],
    }  # fmt: skip
    container = {"name": "main", "image": "kubectl:1", "args": ["create", "configmap", "made"]}
    cluster.apply(binding, pod("kubectl", container, restartPolicy="Never"))
    cluster.world.run_for(20)
    assert cluster.observer.object("configmaps", "made", "default") is not None


WEBHOOK = """
import json, socket, ssl
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/tls/pair.pem")
server = tls.wrap_socket(socket.create_server(("", 9443)), server_side=True)
while True:
    stream = server.accept()[0].makefile("rwb")
    head = dict(line.lower().partition(b": ")[::2] for line in iter(stream.readline, b"\\r\\n"))
    review = json.loads(stream.read(int(head[b"content-length"])))
    uid = review.pop("request")["uid"]
    review["response"] = {"uid": uid, "allowed": False, "status": {"message": "not today"}}
    body = json.dumps(review).encode()
    stream.write(b"HTTP/1.1 200 OK\\r\\ncontent-length: %d\\r\\n\\r\\n%s" % (len(body), body))
    stream.flush()
"""


@pytest.fixture
def own_cluster(root):
    with SimulatedCluster(Topology.of(masters=1, nodes=2), seed=1, images=()) as cluster:
        cluster.wait_until_ready()
        yield cluster


@pytest.mark.slow
@pytest.mark.skipif(not Path("/usr/bin/python3").exists(), reason="there is no /usr/bin/python3")
def test_a_webhook_in_a_pod_is_called_at_its_target_port_with_its_certificate(own_cluster):
    cluster = own_cluster
    authority = trustme.CA()
    pair = authority.issue_cert("hook.default.svc").private_key_and_cert_chain_pem.bytes()
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tls"}}
    container = {
        "name": "main",
        "image": "python:3",
        "command": ["/usr/bin/python3", "-c", WEBHOOK],
    }
    container["volumeMounts"] = [{"name": "tls", "mountPath": "/tls"}]
    webhook = {
        "name": "hook.example.org", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["limitranges"],
                   "operations": ["CREATE"]}],
        "clientConfig": {"service": {"namespace": "default", "name": "hook"},
                         "caBundle": b64encode(authority.cert_pem.bytes()).decode()},
    }  # fmt: skip
    cluster.add_images(Image(names=["python:3"], root=""))
    cluster.apply(
        {**secret, "stringData": {"pair.pem": pair.decode()}},
        pod("hook", container, volumes=[{"name": "tls", "secret": {"secretName": "tls"}}]),
        service("hook", ports=[{"port": 443, "targetPort": 9443}]),
        {
            "apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "hook"},
            "kind": "ValidatingWebhookConfiguration", "webhooks": [webhook],
        },
    )  # fmt: skip
    cluster.world.run_for(15)
    limits = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "a"}, "spec": {}}
    with pytest.raises(ApiError, match="denied the request: not today"):
        cluster.apply(limits)
    loss = cluster.world.inject(Loss("m1", ("n1", "n2"), 0.1, start=At(0), end=For(60)))
    for _ in range(10):
        with pytest.raises(ApiError, match="denied the request: not today"):
            cluster.apply(limits)
    assert loss.counts()["Loss"].felt


@pytest.mark.slow
def test_a_test_of_the_plugin_adds_images_from_beside_its_file(root):
    def run():
        options = Options(storm=None)
        environment = prepared.environment_for(options)
        test = Cluster(environment, options, Replay(0, ()), root.with_name("test_app.py"))
        test.images("busybox")
        test.apply(pod("web", busybox("hostname > /page; httpd -f")))
        test.apply(service("web", ports=[{"port": 80}]))
        test.settle()
        return get(test.simulated, "web.default.svc", "/page")

    assert in_copy(run) == "web\n"
