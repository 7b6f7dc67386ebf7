"""The page for a cluster that runs in real time, started by ``kactors up``.

It has the same map, lists and details, but none of what only a simulation offers: control over
time, faults, messages and the timeline.
"""

from __future__ import annotations

import secrets  # noqa: TID251 - live-only module: a key for the page
from collections.abc import Callable, Sequence
from typing import Any, Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.meta import labels_of, name_of, namespace_of, revision_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.client.reflector import Reflector, Selection
from kactors.client.rest import Client
from kactors.client.watch import DELETED, WatchEvent
from kactors.cluster.live.access import check_health, connect_to_cluster
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.settings import free_endpoints
from kactors.play.errors import CannotPlay
from kactors.play.history import ChangeHistory
from kactors.play.object_questions import ObjectQuestions
from kactors.play.page_server import PageServer
from kactors.play.picture import node_and_state, node_state
from kactors.runtime import current_host, current_time, stream
from kactors.runtime.sim.world import EPOCH_NS
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.records import Records
from kactors.transport.endpoint import split_endpoint
from kactors.transport.streams import network_of

#: The watched resources: enough for the map, the lists, and the scheduler's answers.
_FOLLOWED: Final = (
    "nodes", "pods", "events", "deployments", "replicasets", "statefulsets", "daemonsets", "jobs",
    "services", "configmaps", "persistentvolumes", "persistentvolumeclaims", "storageclasses",
    "poddisruptionbudgets", "priorityclasses", "namespaces",
)  # fmt: skip
_LEADERS: Final = ("kube-scheduler", "kube-controller-manager")
_TICK_S: Final = 0.3
_LOOK_S: Final = 2.0
_ZONE: Final = "topology.kubernetes.io/zone"


class _Clock:
    """Seconds since the page was opened."""

    def __init__(self) -> None:
        self._zero_s = current_time()

    @property
    def now_s(self) -> float:
        return current_time() - self._zero_s

    def seconds(self, at_ns: int) -> float:
        return at_ns / 1e9 - self._zero_s


class LiveObjects:
    """The objects of a live cluster, kept up to date by watches.

    Args:
        on_change: called with each change, and with each object of the first list.

    Attributes:
        listed: the resources whose first list is complete.
    """

    def __init__(self, on_change: Callable[[Change], None]) -> None:
        self.listed: set[str] = set()
        self._on_change = on_change
        self._objects: dict[str, dict[tuple[str, str], Object]] = {name: {} for name in _FOLLOWED}

    def objects(self, resource: str) -> dict[tuple[str, str], Object]:
        """Return the objects of a resource. Raises: `KeyError`, if it is not watched."""
        return self._objects[resource]

    def resources(self) -> Sequence[Resource]:
        """Return the watched resources."""
        return [REGISTRY.by_name(name) for name in _FOLLOWED]

    async def follow(self, client: Client, resource: str) -> None:
        """Watch one resource until cancelled."""
        store, chance = _Store(self, resource), stream(0, "page", resource)
        await Reflector(client.resource(resource), Selection(), store, chance).run()

    def change(self, resource: str, obj: Object, *, deleted: bool = False) -> None:
        """Add, update or remove one object."""
        known = self._objects[resource]
        key = (namespace_of(obj), name_of(obj))
        before, after = known.get(key), None if deleted else obj
        known[key] = obj  # in its old place, which is that of a node on the map
        if deleted:
            del known[key]
        if before != after:
            now_ns = round(current_time() * 1e9)
            self._on_change(Change(revision_of(obj), now_ns, resource, *key, before, after))


@attrs.frozen
class _Store:
    """Receives the objects of one reflector."""

    _objects: LiveObjects
    _resource: str

    def replace(self, objects: Sequence[Object]) -> None:
        """Replace all objects of the kind."""
        there = {(namespace_of(obj), name_of(obj)) for obj in objects}
        for key, obj in list(self._objects.objects(self._resource).items()):
            if key not in there:
                self._objects.change(self._resource, obj, deleted=True)
        for listed in objects:
            self._objects.change(self._resource, listed)
        self._objects.listed.add(self._resource)

    def apply(self, event: WatchEvent) -> None:
        """Apply one event of a watch."""
        self._objects.change(self._resource, event.object, deleted=event.type == DELETED)


class _LivePage:
    """Generates the data for the page of a live cluster."""

    def __init__(self, name: str, masters: Sequence[str]) -> None:
        self._name = name
        self._masters = masters
        self.clock = _Clock()
        self.history = ChangeHistory(self.clock)
        self.objects = LiveObjects(self._changed)
        self.records = Records(self.clock, lambda: round(current_time() * 1e9), masters)
        self.questions = ObjectQuestions(self.objects, self.history, self.records)
        self.pods: dict[str, list[str] | None] = {}
        self.leaders = ["", "", ""]
        self.serving: Sequence[str] = ()

    def _changed(self, change: Change) -> None:
        """Record a change in the history and in the table of pods."""
        if change.resource in self.objects.listed:  # the others were created before the page
            self.history.add(change)
        self.records.changed(change)
        if change.resource == "pods":
            self.pods[f"{change.namespace}/{change.name}"] = node_and_state(change.after)

    def whole(self) -> dict[str, Any]:
        """Return the complete state, for a newly opened page."""
        nodes = self.objects.objects("nodes").values()
        hosts = [[name, "control plane", True] for name in self._masters]
        hosts += [[name_of(node), labels_of(node).get(_ZONE, ""), False] for node in nodes]
        pods = self.objects.objects("pods").items()
        return self.now() | {
            "scenario": self._name,
            "live": True,
            "hosts": hosts,
            "pods": {"/".join(key): node_and_state(pod) for key, pod in pods},
        }

    def changes(self) -> dict[str, Any]:
        """Return what has changed since the last call."""
        pods, self.pods = self.pods, {}
        return self.now() | ({"pods": pods} if pods else {})

    def now(self) -> dict[str, Any]:
        """Return the state of all hosts, and the leaders."""
        nodes = self.objects.objects("nodes").values()
        states = ["u" if name in self.serving else "n" for name in self._masters]
        states += map(node_state, nodes)
        return {
            "now_s": round(self.clock.now_s, 1),
            "zero_s": (current_host().clock.wall_ns() - EPOCH_NS) / 1e9 - self.clock.now_s,
            "leaders": self.leaders,
            "faults": [],
            "states": "".join(states),
        }

    async def command(self, name: str, arguments: dict[str, Any]) -> Any:
        """Answer a query of the page. Raises: `CannotPlay`."""
        if name == "picture":
            return self.whole()
        if name not in self.questions:
            raise CannotPlay("only a simulated cluster can do this: see `kactors play`")
        return self.questions.answer(name, arguments)


async def serve_page(data: DataDirectory, host: str, opened: Callable[[str], None]) -> None:
    """Serve the page for the cluster of a data directory, until cancelled.

    Args:
        host: the name for the host's certificate.
        opened: called with the URL of the page.

    Raises:
        LiveClusterError, TlsError: files are missing from the directory, or invalid.
    """
    topology = data.settings().topology
    async with connect_to_cluster(data, host) as access, trio.open_nursery() as nursery:
        page = _LivePage(data.root.name, topology.master_names)
        server = PageServer(page.command)
        endpoint = free_endpoints(1, f"{data.root}/page")[0]
        key = secrets.token_urlsafe(12)
        address, port = split_endpoint(endpoint)
        listener = await network_of(current_host()).listen(port, host=address)
        serve = server.serving(key, endpoint)
        for resource in _FOLLOWED:
            nursery.start_soon(page.objects.follow, access.client, resource)

        async def look() -> None:
            """Check the cluster's health periodically."""
            while True:
                seen = await check_health(access, topology, since_ns=0)
                page.serving = seen.apiservers
                leaders = [await _holder(access.client, name) for name in _LEADERS]
                page.leaders = [seen.etcd_leader, *leaders]
                await trio.sleep(_LOOK_S)

        async def tell() -> None:
            """Send updates of the page periodically."""
            hosts: list[str] = []
            while True:
                await trio.sleep(_TICK_S)
                names = [name for _, name in page.objects.objects("nodes")]
                kind = "change" if names == hosts else "ready"
                hosts = names
                server.tell(kind, page.changes() if kind == "change" else page.whole())

        nursery.start_soon(look)
        nursery.start_soon(tell)
        opened(f"http://{endpoint}/{key}/")
        while True:
            nursery.start_soon(serve, await listener.accept())


async def _holder(client: Client, name: str) -> str:
    """Return the host that holds a component's Lease; empty if it is unknown."""
    try:
        lease = await client.resource("leases").get(name, "kube-system")
    except Exception:  # noqa: BLE001 - the next look may know
        return ""
    return str(field(lease, "spec", "holderIdentity", default="") or "").partition("_")[0]
