"""A whole cluster in one process, in the machine of its node: what real pods make of it, as JSON.

``python -m tests.cluster.live.cri.whole DATA PID``, where PID is the machine's first process.
"""

import json
import ssl
import sys
from collections.abc import Callable
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote

import attrs
import trio  # noqa: TID251 - containers are live
from wsproto import ConnectionType, WSConnection
from wsproto.events import AcceptConnection, BytesMessage, CloseConnection, Request

from kactors.actors.live_world import LiveWorld
from kactors.actors.requester import HostRequester
from kactors.api.errors import ApiError
from kactors.api.meta import is_true, name_of
from kactors.api.objects import Object, field
from kactors.apiserver.authentication.user import admin_user
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.addresses import dns_ip
from kactors.cluster.dns import dns_service
from kactors.cluster.live import identities
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.identities import https_context
from kactors.cluster.live.machines.namespaces import enter
from kactors.cluster.live.machines.setup import containers
from kactors.cluster.live.network.kubelet_server import kubelet_server
from kactors.cluster.live.process import Hosts, plans_of
from kactors.cluster.plan import Blueprint
from kactors.storage.live_disk import LiveDisk
from kactors.transport.memory import MemoryHub
from tests.cluster.live.cri.images import NAME

Facts = dict[str, Any]

SERVE = (
    "trap 'exit 0' TERM; hostname > /tmp/index.html; echo served; httpd -f -p 8080 -h /tmp & wait"
)
PROBE = {"httpGet": {"path": "/index.html", "port": 8080}, "periodSeconds": 1}
ASK = """
until nslookup web.default.svc.cluster.local > /dev/null; do sleep 0.1; done
address() { nslookup "$1" | sed -n 's/^Address: *//p' | tail -n 1; }
address web.default.svc.cluster.local
address kubernetes.default.svc.cluster.local
nslookup -type=srv _http._tcp.web.default.svc.cluster.local | grep -c 'service = 0 100 80 web'
nslookup no-such.default.svc.cluster.local | grep -c NXDOMAIN
echo $WEB_SERVICE_HOST $WEB_SERVICE_PORT $KUBERNETES_SERVICE_HOST
ask-each 2 $WEB_SERVICE_HOST 80 | grep -c web
ask $(address web.default.svc.cluster.local) 80 | cut -c 1-3
test -s /var/run/secrets/kubernetes.io/serviceaccount/token && echo token
"""


def container(script: str, **more: Any) -> Object:
    """Return a container that runs a script."""
    return {"name": "main", "image": NAME, "command": ["sh", "-c", script], **more}


def objects() -> list[Object]:
    """Return what is applied."""
    labels = {"app": "web"}
    server = container(SERVE, readinessProbe=PROBE, ports=[{"containerPort": 8080}])
    return [
        {
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": "web", "namespace": "default"},
            "spec": {
                "replicas": 2, "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [server]}},
            },
        },
        {
            "apiVersion": "v1", "kind": "Service",
            "metadata": {"name": "web", "namespace": "default"},
            "spec": {"selector": labels, "ports": [
                {"name": "http", "port": 80, "targetPort": 8080}]},
        },
    ]  # fmt: skip


def job() -> Object:
    """Return a Job that asks around."""
    spec = {"restartPolicy": "Never", "containers": [container(ASK)]}
    return {
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": "ask", "namespace": "default"},
        "spec": {"backoffLimit": 0, "template": {"spec": spec}},
    }  # fmt: skip


def greedy() -> Object:
    """Return a pod that writes more into a volume than the volume may have."""
    mounts = [{"name": "scratch", "mountPath": "/scratch"}]
    script = "dd if=/dev/zero of=/scratch/x bs=1M count=4; sleep 1000"
    return {
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "greedy", "namespace": "default"},
        "spec": {
            "terminationGracePeriodSeconds": 0,
            "containers": [container(script, volumeMounts=mounts)],
            "volumes": [{"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}],
        },
    }  # fmt: skip


class Cluster:
    """The cluster's client, and waits."""

    def __init__(self, client: Client) -> None:
        self.client = client

    async def pods(self) -> list[Object]:
        """Return all pods, as soon as an apiserver answers."""
        while True:
            try:
                return list((await self.client.resource("pods").list("default")).items)
            except ApiError, ClientError:
                await trio.sleep(0.1)

    async def until(self, holds: Callable[[list[Object]], bool]) -> list[Object]:
        """Wait until something holds for the pods; return them."""
        with trio.fail_after(180):
            while not holds(found := await self.pods()):
                await trio.sleep(0.2)
        return found

    async def create(self, obj: Object) -> None:
        """Create an object, as soon as an apiserver takes it."""
        kind = f"{obj['kind'].lower()}s"
        with trio.fail_after(180):
            while True:
                try:
                    await self.client.resource(kind).create(obj)
                except ApiError, ClientError:
                    await trio.sleep(0.2)
                else:
                    return


def ready(count: int) -> Callable[[list[Object]], bool]:
    """Return whether so many pods are ready."""
    return lambda pods: sum(is_true(pod, "Ready") for pod in pods) == count


def phase(pod: Object) -> str:
    """Return the phase of a pod."""
    found: str = field(pod, "status", "phase", default="Pending")
    return found


def restarts(pods: list[Object]) -> list[int]:
    """Return how often the containers of pods were restarted."""
    statuses = [status for pod in pods for status in field(pod, "status", "containerStatuses")]
    return [status["restartCount"] for status in statuses]


async def until_forwarded(cluster: Cluster) -> None:
    """Wait until the node knows the Service: containers have its variables from then on."""
    service = await cluster.client.resource("services").get("web", "default")
    with trio.fail_after(180):
        while True:
            with suppress(OSError), trio.move_on_after(1):
                await (await trio.open_tcp_stream(service["spec"]["clusterIP"], 80)).aclose()
                return
            await trio.sleep(0.1)


async def connect_kubelet(ip: str) -> trio.SSLStream[trio.SocketStream]:
    """Connect to port 10250 of a node."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return await trio.open_ssl_over_tcp_stream(
        ip, 10250, ssl_context=context, https_compatible=True
    )


async def converse(
    ip: str,
    target: str,
    token: str,
    *,
    protocol: str = "v5.channel.k8s.io",
    data: bytes = b"",
    until: bytes = b"",
) -> list[bytes]:
    """Return the messages of a kubelet's WebSocket, up to its end or a certain text.

    Args:
        data: what is sent, with its channel.
    """
    tls, socket = await connect_kubelet(ip), WSConnection(ConnectionType.CLIENT)
    header = (b"authorization", f"Bearer {token}".encode())
    asked = Request(ip, target, subprotocols=[protocol], extra_headers=[header])
    await tls.send_all(socket.send(asked))
    found: list[bytes] = []
    async for some in tls:
        socket.receive_data(some)
        for event in socket.events():
            if isinstance(event, AcceptConnection) and data:
                await tls.send_all(socket.send(BytesMessage(data)))
            elif isinstance(event, BytesMessage):
                found.append(bytes(event.data))
            elif isinstance(event, CloseConnection):
                return found
        if until and until in b"".join(found):
            return found
    return found


async def attach(ip: str, place: str, token: str) -> bool:
    """Return whether a client that is attached to a container sees what it prints."""
    script = "echo attached > /proc/1/fd/1"

    async def printing() -> None:
        while True:
            await converse(
                ip, f"/exec/{place}?command=sh&command=-c&command={quote(script)}&error=1", token
            )

    async with trio.open_nursery() as nursery:
        nursery.start_soon(printing)
        found = await converse(ip, f"/attach/{place}?output=1", token, until=b"attached")
        nursery.cancel_scope.cancel()
    return b"attached" in b"".join(found)


async def ask_kubelet(ip: str, request: str, token: str) -> tuple[int, str]:
    """Return status and body of the answer to ``METHOD PATH`` at port 10250 of a node."""
    tls = await connect_kubelet(ip)
    said = f"Authorization: Bearer {token}\r\n" if token else ""
    await tls.send_all(f"{request} HTTP/1.0\r\nHost: {ip}\r\n{said}\r\n".encode())
    answer = b"".join([part async for part in tls]).decode()
    head, _, body = answer.partition("\r\n\r\n")
    return int(head.split()[1]), body


async def until_measured(ip: str, token: str) -> None:
    """Wait until a kubelet has the figures of a web pod: it reads them only every ten seconds."""
    with trio.fail_after(180):
        while not has_figures((await ask_kubelet(ip, "GET /stats/summary", token))[1]):
            await trio.sleep(0.2)


def has_figures(summary: str) -> bool:
    """Return whether a kubelet's summary shows the memory and the traffic of a web pod."""
    return any(
        pod["podRef"]["name"].startswith("web-")
        and pod["memory"]["workingSetBytes"]
        and field(pod, "network", "rxBytes")
        for pod in json.loads(summary)["pods"]
    )


async def look(cluster: Cluster, hosts: Hosts, data: DataDirectory, facts: Facts) -> None:
    """Run everything in turn."""
    began = trio.current_time()

    def took(what: str) -> None:
        facts[f"seconds until {what}"] = round(trio.current_time() - began, 1)

    for obj in objects():
        await cluster.create(obj)
    took("objects were created")
    pods = await cluster.until(ready(2))
    took("pods were ready")
    facts["ids"] = [field(pod, "status", "containerStatuses")[0]["containerID"] for pod in pods]
    facts["ips"] = sorted(field(pod, "status", "podIP") for pod in pods)
    await until_forwarded(cluster)
    await cluster.create(greedy())
    await cluster.create(job())
    await cluster.until(
        lambda pods: any(phase(p) in {"Succeeded", "Failed"} and "ask" in name_of(p) for p in pods)
    )
    took("the job was done")
    logs = data.node("n1") / "logs"
    facts["asked"] = [line.split(" ", 3)[3] for log in logs.glob("*_ask-*/main/0.log")
                      for line in log.read_text().splitlines()]  # fmt: skip
    pods = await cluster.until(lambda pods: any(field(p, "status", "reason") for p in pods))
    facts["evicted"] = [[field(p, "status", "reason"), field(p, "status", "message")]
                        for p in pods if name_of(p) == "greedy"]  # fmt: skip
    took("a pod was evicted")
    node = (await cluster.client.resource("nodes").list()).items[0]
    ip, admin = field(node, "status", "addresses")[0]["address"], identities.admin_token(data.pki)
    place = f"default/{name_of(next(pod for pod in pods if is_true(pod, 'Ready')))}/main"
    await until_measured(ip, admin)
    facts["kubelet"] = [
        await ask_kubelet(ip, request, token)
        for request, token in (
            ("GET /pods", ""), ("GET /pods", "nobody's"), ("GET /healthz", admin),
            ("GET /stats/summary", admin), (f"POST /run/{place}?cmd=id", ""),
            (f"POST /run/{place}?cmd=id", admin), ("GET /metrics/probes", admin),
            ("GET /metrics", admin), ("GET /logs/pods/", admin),
        )
    ]  # fmt: skip
    command = f"/exec/{place}?command=cat&command=/tmp/index.html&output=1"
    facts["executed"] = [data.decode() for data in await converse(ip, command, admin)]
    with trio.fail_after(180):
        facts["attached"] = await attach(ip, place, admin)
        forwarded = await converse(
            ip, f"/portForward/{place.rpartition('/')[0]}?port=8080", admin,
            protocol="v4.channel.k8s.io", data=b"\0GET /index.html HTTP/1.0\r\n\r\n", until=b"web-",
        )  # fmt: skip
    facts["forwarded"] = b"".join(forwarded).decode(errors="replace")
    facts["runtime"] = field(node, "status", "nodeInfo")["containerRuntimeVersion"]
    hosts._world.hosts["n1"].machine.restart()  # the kubelet begins again, the containers do not
    name = next(name_of(pod) for pod in pods if is_true(pod, "Ready"))
    await cluster.client.resource("pods").delete(name, "default")
    pods = await cluster.until(lambda pods: ready(2)(pods) and name not in map(name_of, pods))
    again = [pod for pod in pods if is_true(pod, "Ready")]
    facts["restarts"] = restarts(again)
    facts["ids again"] = [field(p, "status", "containerStatuses")[0]["containerID"] for p in again]
    took("the kubelet was back, and a pod was replaced")


async def main(data: DataDirectory, machine: int, look: Callable[..., Any] = look) -> Facts:
    """Bring the cluster up; return what was found."""
    settings = data.prepare(
        masters=1,
        nodes=1,
        knobs={},
        runtime="containerd",
        now=datetime.now(UTC),  # noqa: TID251 - certificates are for now
    )
    blueprint = Blueprint(
        settings.topology, identities.token_authority(data.pki), service_hosts=False,
        signing=identities.signing_authority(data.pki),
        addons=(dns_service(dns_ip(settings.topology)),), runtime_of=containers(data, machine),
    )  # fmt: skip
    hub, facts = MemoryHub(), Facts()
    problems: list[str] = []
    with ExitStack() as disks:
        async with LiveWorld() as world:
            hosts = Hosts(world, problems.append, None)
            for name in ("m1", "n1"):
                (plan,) = plans_of(settings, blueprint, name)
                if plan.machine is not None:
                    served = kubelet_server(blueprint, plan, https_context(data.pki, name))
                    plan = attrs.evolve(plan, actors=(*plan.actors, served))
                disk = disks.enter_context(LiveDisk(data.disk_of(name)))
                hosts.add(plan, lambda _, name=name: hub.transport(name), disk, own_network=True)
            outside = world.add_host("outside", lambda _: hub.transport("outside"))
            client = Client.connect(
                HostRequester(outside.system, "test"), blueprint.client_of(admin_user())
            )
            try:
                await look(Cluster(client), hosts, data, facts)
            except Exception as problem:  # noqa: BLE001 - a test says what is missing
                facts["problem"] = repr(problem)
                pods = await Cluster(client).pods()
                facts["pods"] = [[name_of(pod), pod.get("status")] for pod in pods]
                events = (await client.resource("events").list("default")).items
                facts["events"] = [f"{e.get('reason')}: {e.get('message')}"[:300] for e in events][
                    -20:
                ]
            await hosts.stop()
    facts["problems"] = problems
    return facts


if __name__ == "__main__":
    enter(int(sys.argv[2]))
    found = trio.run(main, DataDirectory(sys.argv[1]), int(sys.argv[2]))
    sys.stdout.write(json.dumps(found, indent=1))
