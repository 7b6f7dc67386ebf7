"""Thirty pods of six real images in virtual time: until they are ready, and an idle minute.

What is measured is CPU time, of all processes. The images are made from this machine's programs:
Debian's nginx, redis-server, postgresql-15, nodejs and default-jdk-headless, and Go. A second
cluster runs three pods of Debian's etcd-server.
"""

import os
import re
import shutil
import subprocess
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import click

from benchmarks.report import Report, Row, machine, show
from kactors.api.meta import is_true
from kactors.api.objects import Object
from kactors.cluster import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.images import Image, Images, load_images

POSTGRES = "/usr/lib/postgresql/15"
USER = 999
NGINX = """daemon off; pid /tmp/pid; error_log /dev/stderr; user app app; events {}
http { access_log /dev/stdout; server { listen 8080; return 200 "ok"; } }"""
GO = """package main
import "net/http"
func main() {
    http.ListenAndServe(":8080", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}"""
NODE = "require('http').createServer((_, answer) => answer.end('ok')).listen(8080)"
JAVA = """public class Web { public static void main(String[] words) throws Exception {
    var server = com.sun.net.httpserver.HttpServer.create(new java.net.InetSocketAddress(8080), 0);
    server.createContext("/", call -> { call.sendResponseHeaders(200, -1); call.close(); });
    server.start();
} }"""


def rows(detail: str, *, quick: bool, by_process: bool) -> Iterable[Row]:
    """Measure five pods of each image, or one if ``quick``; and a cluster of three etcd pods."""
    replicas = 1 if quick else 5
    # Older checkouts run this file, too, and have no such field.
    topology = Topology.of(1, 3) if detail == "exact" else Topology.of(1, 3, detail=detail)
    with tempfile.TemporaryDirectory() as folder:
        images = load_images(lay_out(Path(folder)))
        manifests = [deployment(image.names[0], replicas) for image in images]
        cases = [(f"pods of {len(images)} images", images, manifests, replicas * len(images))]
        if not quick:
            root = with_programs(Path(folder, "etcd"), program("etcd"))
            etcd = load_images([Image(names=["etcd"], root=root, entrypoint=[program("etcd")])])
            cases.append(("pods of etcd", etcd, list(etcd_members()), 3))
        for name, given, objects, pods in cases:
            ready, idle, shares = measure(topology, given, objects, pods)
            yield Row(what=f"{pods} {name}, until all are ready", ours=ready, unit="CPU s")
            yield Row(what=f"{pods} {name}, an idle virtual minute", ours=idle, unit="CPU s")
            for process, seconds in shares.most_common() if by_process else ():
                yield Row(what=f"  of which {process}", ours=seconds, unit="CPU s")


def measure(
    topology: Topology, images: Images, manifests: Iterable[Object], count: int
) -> tuple[float, float, Counter[str]]:
    """Return the CPU seconds until all pods are ready, and those of the minute after that.

    The minute is also returned by process, without those that have ended in it.
    """
    with SimulatedCluster(topology, seed=1, images=images) as cluster:
        cluster.wait_until_ready()
        begun = cpu_seconds()
        cluster.apply(*manifests)
        for _ in range(300):
            cluster.world.run_for(1)
            pods = cluster.observer.objects("pods", "default")
            if sum(is_true(pod, "Ready") for pod in pods) == count:
                break
        else:
            raise click.ClickException("the pods are not ready after five virtual minutes")
        ready, before = cpu_seconds(), seconds_by_process(os.getpid())
        cluster.world.run_for(60)
        return ready - begun, cpu_seconds() - ready, seconds_by_process(os.getpid()) - before


def etcd_members() -> Iterator[Object]:
    """Yield three pods of one etcd cluster, each behind a Service with a fixed address."""
    urls = {f"etcd-{number}": f"http://10.96.0.{20 + number}" for number in range(3)}
    peers = ",".join(f"{name}={url}:2380" for name, url in urls.items())
    for name, url in urls.items():
        arguments = [
            *(f"--name={name}", "--data-dir=/tmp/data", f"--initial-cluster={peers}"),
            "--listen-peer-urls=http://0.0.0.0:2380",
            "--listen-client-urls=http://0.0.0.0:2379",
            f"--initial-advertise-peer-urls={url}:2380",
            f"--advertise-client-urls={url}:2379",
        ]
        probe = {"httpGet": {"port": 2379, "path": "/health"}}
        container = {"name": "etcd", "image": "etcd:1", "args": arguments, "readinessProbe": probe}
        metadata = {"name": name, "namespace": "default", "labels": {"member": name}}
        service = {
            "clusterIP": url.removeprefix("http://"),
            "selector": {"member": name},
            "ports": [{"port": 2380}],
            "publishNotReadyAddresses": True,
        }
        for kind, spec in (("Service", service), ("Pod", {"containers": [container]})):
            yield {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}


def deployment(name: str, replicas: int) -> Object:
    """Return a Deployment with a probe every ten seconds."""
    port = {"port": {"redis": 6379, "postgres": 5432}.get(name, 8080)}
    probe = {"httpGet" if port["port"] == 8080 else "tcpSocket": port}
    container = {"name": name, "image": f"{name}:1", "readinessProbe": probe}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": template,
        },
    }


def cpu_seconds(pid: int = 0) -> float:
    """Return the CPU time of a process and all its descendants, living or ended."""
    process = Path("/proc", str(pid or os.getpid()))
    with suppress(OSError):
        ticks = (process / "stat").read_text().rpartition(")")[2].split()[11:15]
        children = " ".join(file.read_text() for file in process.glob("task/*/children")).split()
        own = sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
        return own + sum(cpu_seconds(int(child)) for child in children)
    return 0.0


def seconds_by_process(pid: int) -> Counter[str]:
    """Return the CPU time of a process and its living descendants, by their names."""
    threads, seconds = list(Path("/proc", str(pid)).glob("task/*")), Counter[str]()
    with suppress(OSError):  # it has ended
        for thread in threads:
            for child in (thread / "children").read_text().split():
                seconds.update(seconds_by_process(int(child)))
        name = Path("/proc", str(pid), "comm").read_text().strip()
        if name.startswith("tracer-"):
            name = f"the tracers of {next(iter(seconds), 'nothing')}"
        own_ns = sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads)
        seconds.update({"the simulation" if pid == os.getpid() else name: own_ns / 1e9})
    return seconds


def lay_out(folder: Path) -> Iterator[Image]:
    """Yield the six images, whose root file systems are made in a folder."""
    root = with_programs(folder / "nginx", program("nginx"))
    (root / "etc/nginx.conf").write_text(NGINX)
    for name in ("var/lib/nginx", "var/log/nginx"):
        (root / name).mkdir(parents=True)
    yield Image(names=["nginx"], root=root, command=[program("nginx"), "-c", "/etc/nginx.conf"])

    root = with_programs(folder / "redis", program("redis-server"))
    yield Image(names=["redis"], root=root, command=["redis-server", "--protected-mode", "no"])

    root = with_programs(folder / "postgres", f"{POSTGRES}/bin/postgres")
    for tree in ("/usr/share/postgresql/15", "/usr/share/zoneinfo"):
        shutil.copytree(tree, f"{root}{tree}", symlinks=True)
    Path(f"{root}{POSTGRES}/lib").mkdir()
    make_database(root / "data")
    start = [f"{POSTGRES}/bin/postgres", "-D", "/data", "-h", "*", "-k", "/tmp"]  # noqa: S108 - in the pod
    yield Image(names=["postgres"], root=root, command=start, user=str(USER))

    root = with_programs(folder / "go")
    (folder / "web.go").write_text(GO)
    run("env", "CGO_ENABLED=0", program("go"), "build", "-o", root / "web", folder / "web.go")
    yield Image(names=["go"], root=root, command=["/web"])

    root = with_programs(folder / "node", program("node"))
    yield Image(names=["node"], root=root, command=[program("node"), "-e", NODE])

    java = folder / "java/opt/java"
    run(program("jlink"), "--add-modules", "jdk.httpserver", "--output", java)
    run(java / "bin/java", "-Xshare:dump")
    root = with_programs(folder / "java", libraries_of=java.glob("lib/**/*.so"))
    (folder / "Web.java").write_text(JAVA)
    run(program("javac"), "-d", root, folder / "Web.java")
    yield Image(names=["java"], root=root, command=["/opt/java/bin/java", "Web"])


def with_programs(root: Path, *programs: str, libraries_of: Iterable[Path] = ()) -> Path:
    """Make a root file system with programs and their libraries."""
    linked = run("ldd", *programs, *libraries_of, "/bin/true")
    for file in {*programs, *re.findall(r"\s(/\S+) \(0x", linked)}:
        if not file.startswith(str(root)):
            Path(f"{root}{file}").parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, f"{root}{file}")
    (root / "etc").mkdir()
    (root / "etc/passwd").write_text(f"root:x:0:0::/:\napp:x:{USER}:{USER}::/:\n")
    (root / "etc/group").write_text(f"root:x:0:\napp:x:{USER}:\n")
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)
    return root


def make_database(data: Path) -> None:
    """Make an empty database, so that pods do not spend their start in ``initdb``."""
    with tempfile.TemporaryDirectory() as folder:
        as_user = () if os.getuid() else ("runuser", "-u", "nobody", "--")
        Path(folder).chmod(0o777)
        run(*as_user, f"{POSTGRES}/bin/initdb", "--no-sync", "--no-locale", f"{folder}/data")
        shutil.copytree(f"{folder}/data", data)
    if not os.getuid():
        run("chown", "-R", f"{USER}:{USER}", data)


def program(name: str) -> str:
    """Return the path of a program."""
    path = shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")
    if path is None:
        raise click.ClickException(f"{name} is not installed")
    return path


def run(*words: str | Path) -> str:
    """Run a command; return its output."""
    return subprocess.run(words, capture_output=True, text=True, check=True, cwd="/").stdout  # noqa: S603


@click.command(name="containers", help=__doc__)
@click.option("--detail", type=click.Choice(("exact", "fast")), default="exact", help="The level.")
@click.option("--by-process", is_flag=True, help="Also show each minute by process.")
@click.option("--quick", is_flag=True, help="One pod of each image, and no etcd: a smoke test.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(*, detail: str, by_process: bool, quick: bool, as_json: bool) -> None:
    """Measure, and print the rows."""
    measured = list(rows(detail, quick=quick, by_process=by_process))
    show(Report("containers", machine(), measured), as_json=as_json)


if __name__ == "__main__":
    main()
