"""A program in the machine of a node: it runs pods and prints what became of them, as JSON.

``python -m tests.cluster.live.cri.inside DATA PID``, where PID is the machine's first process.
"""

import json
import sys
from base64 import b64encode
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import trio  # noqa: TID251 - containers are live

from kactors.actors.live_world import LiveWorld
from kactors.api.objects import Object
from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.configurations import NodeSettings
from kactors.cluster.live.cri.node_filesystem import NodeFilesystem
from kactors.cluster.live.cri.runtime import CriRuntime
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.machines.containerd import PAUSE, SOCKET
from kactors.cluster.live.machines.namespaces import MachineNetwork, enter
from kactors.cluster.live.network.conntrack import forget_stale
from kactors.cluster.live.network.policies import apply_rules, policy_rules
from kactors.cluster.live.network.service_rules import NodeView, service_rules, write_ranges
from kactors.node.errors import ContainerNotStarted, NodeError
from kactors.node.kube_proxy import ServiceTracker
from kactors.node.proxy.table import ServiceTable
from kactors.node.proxy.variables import variables_for
from kactors.node.runtime.cri import ContainerStatus, ProbeKind, SandboxStatus, VolumeDir
from kactors.transport.memory import MemoryHub
from kactors.transport.streams import network_of
from tests.cluster.live.cri.pods import IMAGE, PATIENCE, Facts, Node, Screen, Typed, pod, shell
from tests.cluster.live.cri.registry import LOGIN, Registry

PODS = "10.0.1.0/24"
SERVICES = "10.96.0.0/12"


async def web(node: Node, facts: Facts) -> None:
    """Serve a page from a ConfigMap, ask for it in every way, and change it."""
    volumes = [{"name": "page", "configMap": {"name": "page", "items": [
        {"key": "index.html", "path": "index.html", "mode": 0o640}]}}]  # fmt: skip
    server = shell(
        "trap 'exit 5' TERM; httpd -f -p 8080 -h /page & wait",
        volumeMounts=[{"name": "page", "mountPath": "/page"}],
        ports=[{"containerPort": 8080, "name": "http", "hostPort": 8888}],
    )
    reader = shell("while read line; do echo got $line; done; exit 7", stdin=True, stdinOnce=True)
    wanted = pod("web", server, reader, volumes=volumes)
    sandbox, (main, typed) = await node.run(wanted, {"page": {"index.html": b"one"}})
    facts["ip"] = sandbox.ip
    await node.until_served(main, 8080)
    bad = {"httpGet": {"path": "/missing", "port": "http"}, **PATIENCE}
    facts["bad probe"] = await node.runtime.probe(main.id, ProbeKind.LIVENESS, bad)
    facts["why"] = node.runtime.why_unhealthy(main.id, bad)
    closed = {"tcpSocket": {"port": 9}, **PATIENCE}
    facts["closed"] = await node.runtime.probe(main.id, ProbeKind.LIVENESS, closed)
    facts["why closed"] = node.runtime.why_unhealthy(main.id, closed)
    there = {"exec": {"command": ["test", "-e", "/page/index.html"]}, **PATIENCE}
    facts["exec probe"] = await node.runtime.probe(main.id, ProbeKind.LIVENESS, there)
    slow = {"exec": {"command": ["sleep", "5"]}, "timeoutSeconds": 1}
    facts["slow probe"] = await node.runtime.probe(main.id, ProbeKind.LIVENESS, slow)
    access, terminal = node.runtime.access, Typed(b"some words")
    facts["exec"] = await access.execute(
        wanted, main, ["sh", "-c", "cat; ls -l /page/..data/; exit 3"], terminal
    )
    facts["printed"] = terminal.printed.decode()
    screen = Screen()
    sized = "until stty size 2>&- | grep '40 100'; do sleep 0.05; done"
    facts["screen"] = await access.execute(wanted, main, ["sh", "-c", sized], screen)
    facts["lines and columns"] = screen.printed.decode()
    forwarded = Typed(b"GET /index.html HTTP/1.0\r\n\r\n", until=b"one")
    await access.forward(wanted, 8080, forwarded)
    facts["forwarded"] = forwarded.printed.decode()
    node.volumes["uid-web"]["page"].files = {"index.html": b"two"}

    async def changed() -> bool:
        terminal = Typed()
        await access.execute(wanted, main, ["cat", "/page/index.html"], terminal)
        return terminal.printed == b"two"

    await node.until(changed)
    facts["changed"] = True
    facts["attached"] = await access.attach(wanted, typed, Typed(b"x\ny\n"))
    facts["typed"] = [(last := await node.ended(typed)).exit_code, node.log(wanted, last)]
    facts["host ports"] = [[port.port, port.ip, port.target] for port in node.runtime.host_ports()]
    node.runtime.stop_container(main.id)
    facts["stopped"] = (await node.ended(main)).exit_code


async def security(node: Node, facts: Facts) -> None:
    """Run as another user, without rights, on a root that cannot be written."""
    context = {
        "runAsUser": 1000, "runAsGroup": 2000, "readOnlyRootFilesystem": True,
        "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]},
    }  # fmt: skip
    script = (
        "id; touch /x || echo read-only; grep -E 'CapBnd|NoNewPrivs|Seccomp:' /proc/self/status"
    )
    wanted = pod(
        "secure", shell(script, securityContext=context),
        securityContext={"fsGroup": 3000, "seccompProfile": {"type": "RuntimeDefault"}},
    )  # fmt: skip
    facts["secure"] = await node.output(wanted)
    facts["of the node"] = await node.output(
        pod("of-node", shell("hostname; echo $HOSTNAME"), hostNetwork=True)
    )
    refused = pod("root", shell("id"), securityContext={"runAsNonRoot": True})
    try:
        await node.run(refused)
    except ContainerNotStarted as problem:
        facts["root"] = [problem.reason, str(problem)]


async def volumes(node: Node, facts: Facts) -> None:
    """Mount directories of all kinds, whole and in part."""
    script = (
        "exec 2>&1; df -h /memory | tail -1; stat -c '%a %g' /empty; cat /part /sub/own; "
        "ls -la /secret/..data/; echo $WORD; hostname; cat /etc/hosts /etc/resolv.conf; "
        "touch /secret/x || echo secret is read-only; "
        "test -x /image/bin/busybox && echo image is there; touch /image/x || echo and read-only"
    )
    mounts = [
        {"name": "memory", "mountPath": "/memory"}, {"name": "empty", "mountPath": "/empty"},
        {"name": "secret", "mountPath": "/secret"},
        {"name": "secret", "mountPath": "/part", "subPath": "key"},
        {"name": "of-node", "mountPath": "/sub", "subPathExpr": "below"},
        {"name": "image", "mountPath": "/image"},
    ]  # fmt: skip
    place = Path("/tmp/kactors-test-volume")
    (place / "below").mkdir(parents=True, exist_ok=True)
    (place / "below" / "own").write_text("from the node\n")
    given = [
        {"name": "memory", "emptyDir": {"medium": "Memory", "sizeLimit": "8Mi"}},
        {"name": "empty", "emptyDir": {}},
        {"name": "image", "image": {"reference": IMAGE}},
        {"name": "secret", "secret": {"secretName": "s", "defaultMode": 0o400}},
        {"name": "of-node", "hostPath": {"path": str(place), "type": "Directory"}},
    ]
    wanted = pod(
        "volumes", shell(script, volumeMounts=mounts), volumes=given,
        securityContext={"fsGroup": 3000}, hostname="other", subdomain="group",
        hostAliases=[{"ip": "1.2.3.4", "hostnames": ["four"]}],
    )  # fmt: skip
    facts["volumes"] = await node.output(wanted, files={"secret": {"key": b"hidden\n"}})
    out = shell("true", volumeMounts=[{"name": "empty", "mountPath": "/x", "subPath": "../.."}])
    try:
        await node.run(pod("outside", out, volumes=[{"name": "empty", "emptyDir": {}}]))
    except NodeError as problem:
        facts["outside"] = str(problem)


async def ends(node: Node, facts: Facts) -> None:
    """Let containers end in all ways."""
    script = "echo last words; exit 3"
    containers = (
        shell(f"echo a message > /dev/termination-log; {script}"),
        shell(script, terminationMessagePolicy="FallbackToLogsOnError"),
        shell(
            "exec dd if=/dev/zero of=/dev/null bs=60M count=1",
            resources={"limits": {"memory": "16Mi"}},
        ),
        {"command": ["/no/such/program"]},
        shell("trap 'exit 9' TERM; echo waiting; while :; do sleep 0.1; done"),
    )
    wanted = pod("ends", *containers)
    sandbox, started = await node.run(wanted)
    await node.until(partial(has_printed, node, wanted, started[-1]))
    node.runtime.stop_container(started[-1].id)
    last = [await node.ended(container) for container in started]
    facts["ends"] = [[status.exit_code, status.reason, status.message] for status in last]
    node.runtime.remove_sandbox(sandbox.id)

    async def removed() -> bool:
        listed = await node.runtime._client.call("ListPodSandbox")
        return sandbox.id not in {obj.id for obj in listed.items}

    await node.until(removed)


async def has_printed(node: Node, wanted: Object, container: ContainerStatus) -> bool:
    """Return whether anything is in the log of a container."""
    with suppress(FileNotFoundError):
        return bool(node.log(wanted, container))
    return False


async def limits(node: Node, facts: Facts) -> None:
    """Give a running container other limits."""
    limited = shell("sleep 1000", resources={"limits": {"cpu": "500m", "memory": "64Mi"}})
    wanted = pod("limits", limited)
    _, (main,) = await node.run(wanted)
    place = "/sys/fs/cgroup"
    quota = f"cat {place}/cpu/cpu.cfs_quota_us || cat {place}/cpu.max"

    async def read() -> str:
        terminal = Typed()
        await node.runtime.access.execute(wanted, main, ["sh", "-c", quota], terminal)
        return terminal.printed.decode().split()[0]

    facts["quota"] = [await read()]
    more = {**limited, "resources": {"limits": {"cpu": "1", "memory": "64Mi"}}}
    node.runtime.resize_container(main.id, {"name": main.name, **more}, pod("limits", more))

    async def changed() -> bool:
        return await read() != facts["quota"][0]

    await node.until(changed)
    facts["quota"].append(await read())


async def limits_of_pods(node: Node, facts: Facts) -> None:
    """Let two containers use more together than their pod may have."""
    mounts = [{"name": "memory", "mountPath": "/memory"}]
    greedy = [
        shell(f"dd if=/dev/zero of=/memory/{name} bs=1M count=40; sleep 3", volumeMounts=mounts)
        for name in ("one", "other")
    ]
    in_memory = [{"name": "memory", "emptyDir": {"medium": "Memory"}}]
    whole = {"limits": {"memory": "64Mi"}}
    wanted = pod("greedy", *greedy, volumes=in_memory, resources=whole)
    _, started = await node.run(wanted)
    group = Path(f"/sys/fs/cgroup/memory{node.runtime._filesystem.groups.of('uid-greedy')}")
    if group.exists():  # version 1 of control groups
        for container in started:
            await node.ended(container)
        facts["greedy"] = int((group / "memory.max_usage_in_bytes").read_text())
        facts["failures"] = int((group / "memory.failcnt").read_text())


async def refusals(node: Node, facts: Facts) -> None:
    """Ask for what this machine's runtime does not have."""
    below = {"name": "data", "mountPath": "/data", "readOnly": True, "recursiveReadOnly": "Enabled"}
    mounted = pod("below", shell("true", volumeMounts=[below]), volumes=[{"name": "data"}])
    for name, wanted, handler in (
        ("no such handler", pod("no-such-sandbox", shell("true")), "no-such-handler"),
        ("no user namespace", pod("no-user-namespace", shell("true"), hostUsers=False), ""),
        ("not below", mounted, ""),
    ):
        try:
            sandbox = await node.runtime.run_pod_sandbox(wanted, 0, handler)
            main = wanted["spec"]["containers"][0]
            await node.runtime.pull_image(wanted, main)
            await node.runtime.start_container(sandbox.id, wanted, main, 0, {}, {})
        except NodeError as problem:
            facts[name] = str(problem)
    facts["can be below"] = node.runtime.features.recursive_read_only


def volume(name: str, mode: str, path: str = "") -> Object:
    """Return a PersistentVolume of 16 MiB."""
    local = {"local": {"path": path}} if path else {}
    spec = {"volumeMode": mode, "capacity": {"storage": "16Mi"}, **local}
    return {"metadata": {"name": name}, "spec": spec}


async def devices(node: Node, facts: Facts) -> None:
    """Use a volume as a device, then the file system that is made on it."""
    claims = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]

    async def output(name: str, source: Object, container: Object) -> str:
        node.volumes[f"uid-{name}"] = {"data": VolumeDir({}, source=source)}
        wanted = pod(name, container, volumes=claims)
        (own,) = wanted["spec"]["containers"]
        sandbox = await node.runtime.run_pod_sandbox(wanted, 0)
        await node.runtime.pull_image(wanted, own)
        main = await node.runtime.start_container(sandbox.id, wanted, own, 0, {}, {})
        return node.log(wanted, await node.ended(main))

    as_device = shell(
        "test -b /dev/data && wc -c < /dev/data",
        volumeDevices=[{"name": "data", "devicePath": "/dev/data"}],
    )
    facts["device"] = await output("device", volume("raw", "Block"), as_device)
    loop = node.runtime._volumes._devices.device(volume("raw", "Block"))
    as_files = shell(
        "echo kept > /data/x; cat /data/x; mount | grep ' /data '",
        volumeMounts=[{"name": "data", "mountPath": "/data"}],
    )
    facts["files"] = await output("files", volume("formatted", "Filesystem", loop), as_files)


async def registry(node: Node, facts: Facts) -> None:
    """Pull an image, with credentials and without."""
    data = Path(sys.argv[1])
    async with Registry.serving(data / "images" / "busybox.tar") as server:
        image = f"{server.address}/private/web:1"
        wanted = pod("pulled", shell("echo pulled", image=image))
        try:
            await node.runtime.pull_image(wanted, wanted["spec"]["containers"][0])
        except NodeError as problem:
            facts["refused"] = str(problem)
        login = json.dumps(
            {"auths": {server.address: {"username": LOGIN[0], "password": LOGIN[1]}}}
        )
        secret = {"data": {".dockerconfigjson": b64encode(login.encode()).decode()}}
        facts["pulled"] = await node.output(wanted, secrets=[secret])
        never = {
            **wanted["spec"]["containers"][0],
            "image": "no/such:1",
            "imagePullPolicy": "Never",
        }
        try:
            await node.runtime.pull_image(wanted, never)
        except NodeError as problem:
            facts["never"] = str(problem)


def service(name: str, ip: str, **spec: Any) -> Object:
    """Return a Service with one port."""
    spec = {"clusterIP": ip, "ports": [{"port": 80, "nodePort": spec.pop("node_port", 0)}], **spec}
    return {"metadata": {"name": name, "namespace": "default", "uid": name}, "spec": spec}


async def services(node: Node, facts: Facts) -> None:
    """Reach pods by Services, from a pod and from the node."""
    script = "echo {0} > /tmp/index.html; exec httpd -f -p 8080 -h /tmp"
    servers = [await node.run(pod(f"s{number}", shell(script.format(number)))) for number in (1, 2)]
    for _, (server,) in servers:
        await node.until_served(server, 8080)
    endpoints = [{"addresses": [server.ip], "nodeName": "n1"} for server, _ in servers]
    tracker, table = ServiceTracker("n1"), ServiceTable()
    sticky = {"sessionAffinity": "ClientIP"}
    made = [
        service("plain", "10.96.0.20", node_port=30080, type="NodePort"),
        service("sticky", "10.96.0.21", **sticky),
        service("empty", "10.96.0.22"),
        service("local", "10.96.0.23", internalTrafficPolicy="Local"),
    ]
    for service_object in made:
        tracker.set_service(service_object)
        name = service_object["metadata"]["name"]
        found = (
            [{**endpoint, "nodeName": "n2"} for endpoint in endpoints]
            if name == "local"
            else endpoints
        )
        tracker.set_slice({
            "metadata": {"name": name, "namespace": "default",
                         "labels": {"kubernetes.io/service-name": name}},
            "ports": [{"port": 8080}],
            "endpoints": [] if name == "empty" else found,
        })  # fmt: skip
    tracker.sync(table)
    view = NodeView((PODS,), (SERVICES,), ("10.96.0.10",), node.runtime.host_ports())
    rules = service_rules(table, view, "IPv4", None)
    await apply_rules(rules.text)
    await apply_rules(service_rules(table, view, "IPv4", rules.names).text)  # as at each change
    scripts = {
        "plain": "ask-each 2 10.96.0.20 80",
        "sticky": "for i in 1 2 3 4 5 6 7 8 9 10 11 12; do ask 10.96.0.21 80; done",
        "node port": "ask-each 2 172.16.0.1 30080",
        "empty": "ask 10.96.0.22 80 2>&1",
        "unknown": "ask 10.96.0.99 80 2>&1",
        "local": "WAIT=1 ask 10.96.0.23 80 2>&1",
    }
    client = pod("client", *(shell(text) for text in scripts.values()))
    _, started = await node.run(client)
    for name, container in zip(scripts, started, strict=True):
        facts[f"service {name}"] = node.log(client, await node.ended(container)).split("\n")
    itself = Typed()
    own = next(container for container in node.runtime.containers("uid-s1"))
    command = ["ask-each", "2", "10.96.0.20", "80"]
    await node.runtime.access.execute(pod("s1", shell("")), own, command, itself)
    facts["service itself"] = itself.printed.decode().split()
    stream = await network_of(node.runtime._host).connect("10.96.0.20", 80)
    await stream.send_all(b"GET /index.html HTTP/1.0\r\n\r\n")
    said = b""
    while more := await stream.receive_some():
        said += more
    facts["service of node"] = said.decode().split()[-1]
    facts["datagrams"] = await datagrams(tracker, table, view)


async def datagrams(tracker: ServiceTracker, table: ServiceTable, view: NodeView) -> list[str]:
    """Send datagrams from one port to a Service whose endpoint changes; return who got them."""
    tracker.set_service(service("datagrams", "10.96.0.30", ports=[{"port": 53, "protocol": "UDP"}]))
    got: list[str] = []
    with trio.socket.socket(type=trio.socket.SOCK_DGRAM) as client:
        await client.bind(("172.16.0.1", 0))
        for port in (9001, 9002):
            tracker.set_slice({
                "metadata": {"name": "datagrams", "namespace": "default",
                             "labels": {"kubernetes.io/service-name": "datagrams"}},
                "ports": [{"port": port, "protocol": "UDP"}],
                "endpoints": [{"addresses": ["172.16.0.1"], "nodeName": "n1"}],
            })  # fmt: skip
            tracker.sync(table)
            await apply_rules(service_rules(table, view, "IPv4", None).text)
            forget_stale(table, "IPv4", ("172.16.0.1",))
            with trio.socket.socket(type=trio.socket.SOCK_DGRAM) as server:
                await server.bind(("172.16.0.1", port))
                for word in (b"one", b"two"):
                    await client.sendto(word, ("10.96.0.30", 53))
                    with trio.move_on_after(60):
                        got.append(f"{port} {(await server.recv(99)).decode()}")
    return got


def placed(wanted: Object, sandbox: SandboxStatus) -> Object:
    """Return a pod as the apiservers have it once it runs."""
    status = {"podIPs": [{"ip": sandbox.ip}], "hostIP": "172.16.0.1"}
    return {**wanted, "spec": {**wanted["spec"], "nodeName": "n1"}, "status": status}


async def policies(node: Node, facts: Facts) -> None:
    """Let one client in, at one port, and no other."""
    serve = "echo in > /tmp/index.html; httpd -p 8081 -h /tmp; exec httpd -f -p 8080 -h /tmp"
    server = pod("guarded", shell(serve, ports=[{"name": "http", "containerPort": 8080}]))
    sandbox, (main,) = await node.run(server)
    await node.until_served(main, 8080, 8081)
    clients = [pod(name, shell("sleep 1000")) for name in ("friend", "stranger")]
    peers = [{"podSelector": {"matchLabels": {"a": "friend"}}}]
    rule = {"from": peers, "ports": [{"port": "http"}]}
    policy = {
        "metadata": {"name": "guard", "namespace": "default"},
        "spec": {"podSelector": {"matchLabels": {"a": "guarded"}}, "ingress": [rule]},
    }
    started = [(client, *await node.run(client)) for client in clients]
    pods = [placed(server, sandbox), *(placed(container, place) for container, place, _ in started)]
    await apply_rules(policy_rules([policy], pods, "n1", "IPv4", lambda _: {}))
    for wanted, _, (container,) in started:
        first = "ask" if wanted["metadata"]["name"] == "friend" else "WAIT=1 ask"
        script = f"{first} {sandbox.ip} 8080; WAIT=1 ask {sandbox.ip} 8081"
        terminal = Typed()
        await node.runtime.access.execute(wanted, container, ["sh", "-c", script], terminal)
        said = (terminal.printed + terminal.errors).decode().split("\n")
        facts[f"policy {wanted['metadata']['name']}"] = sorted(filter(None, said))
    probe = {"httpGet": {"path": "/index.html", "port": 8080}, **PATIENCE}
    facts["policy node"] = await node.runtime.probe(main.id, ProbeKind.READINESS, probe)


async def run_all(data: DataDirectory, machine: int) -> Facts:
    """Run everything at one time; return what was found."""
    facts: Facts = {}
    filesystem = NodeFilesystem(
        machine, "/run/node", "/run/volumes", "/run/images", f"{data.groups}/n1"
    )

    async with LiveWorld() as world:
        host: Any = world.add_host("n1", lambda _: MemoryHub().transport("n1")).machine
        host.network = MachineNetwork(host)

        def runtime() -> CriRuntime:
            return CriRuntime(
                host,
                "172.16.0.1",
                client=CriClient(host, str(filesystem.seen(SOCKET))),
                filesystem=filesystem,
                settings=NodeSettings("n1", ("10.96.0.10",), 1 << 33),
                services=ServiceTable(),
                variables=variables_for,
                set_ranges=lambda cidr: write_ranges(filesystem.seen("/run/node/cni"), cidr),
                pinned=(PAUSE,),
            )

        node = Node(runtime(), {})
        node.runtime.set_pod_cidr(PODS)
        await node.runtime.wait_until_listed()

        async def noted(work: Callable[[Node, Facts], Awaitable[None]]) -> None:
            began = trio.current_time()
            try:
                await work(node, facts)
            except Exception as problem:  # noqa: BLE001 - a test says what is missing
                facts[f"problem of {work.__name__}"] = repr(problem)
            facts[f"seconds of {work.__name__}"] = round(trio.current_time() - began, 2)

        async with trio.open_nursery() as nursery:
            for work in (
                web, security, volumes, ends, limits, limits_of_pods, refusals, devices, registry,
                services, policies,
            ):  # fmt: skip
                nursery.start_soon(noted, work)
        later = runtime()  # a kubelet that begins again
        later.set_pod_cidr(PODS)
        await later.wait_until_listed()
        facts["found again"] = sorted(sandbox.name for sandbox in later.sandboxes())
        facts["info"] = dict(later.node_info)
        facts["images"] = sorted(later.images())
        for leftover in later.sandboxes():
            later.remove_sandbox(leftover.id)
        with trio.move_on_after(60):
            while (await later._client.call("ListPodSandbox")).items:
                await trio.sleep(0.1)
        facts["left"] = len((await later._client.call("ListPodSandbox")).items)
    return facts


if __name__ == "__main__":
    enter(int(sys.argv[2]))
    found = trio.run(run_all, DataDirectory(sys.argv[1]), int(sys.argv[2]))
    sys.stdout.write(json.dumps(found, indent=1))
