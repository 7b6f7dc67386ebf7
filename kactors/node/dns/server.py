"""The DNS server of the cluster, which corresponds to CoreDNS with its kubernetes plugin.

Source: coredns plugin/kubernetes; client-go rest ``InClusterConfig``; coredns plugin/kubernetes.
"""

from collections.abc import Callable, Iterable
from typing import Any, Final

from kactors.actors import Actor, serves
from kactors.api.objects import Object
from kactors.client.config import ClientConfig
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformer, SharedInformerFactory
from kactors.client.rest import Client
from kactors.node.dns.answers import DnsIndex
from kactors.node.dns.records import DnsAnswer, DnsQuery, DnsRecord, RecordType
from kactors.node.errors import NoSuchContainer
from kactors.node.network import Program, ProgramContext
from kactors.runtime import Event, move_on_after
from kactors.transport.envelope import Address

_SYNC_SECONDS = 5.0
_RECORD_TYPES: Final = {kind.value: kind for kind in RecordType}


class DnsServer(Actor):
    """A DNS server that answers from its own informers.

    It runs in containers, as a program of `kactors.node.network.NodeNetwork`, or as an ordinary
    actor.

    Args:
        client: the client for the apiservers.
        zone: the cluster domain.

    Attributes:
        informers: of what has a name.
        queries: how many questions were answered, by how they were.
    """

    informers: SharedInformerFactory

    def __init__(self, client: ClientConfig, zone: str = "cluster.local") -> None:
        self.queries: dict[str, int] = {}
        self._config = client
        self._index = DnsIndex(zone)
        self._synced = Event()

    async def on_start(self) -> None:
        """Start the informers."""
        client = Client.connect(self, self._config)
        self.informers = SharedInformerFactory(client, self.start_soon)
        self.start_soon(self._begin, self.informers)

    async def _begin(self, informers: SharedInformerFactory) -> None:
        """Index namespaces, Services and EndpointSlices, and wait for the caches."""
        index = self._index
        _add_handlers(informers.informer("namespaces"), index.set_namespace, index.remove_namespace)
        _add_handlers(informers.informer("services"), index.set_service, index.remove_service)
        _add_handlers(informers.informer("endpointslices"), index.set_slice, index.remove_slice)
        await informers.wait_for_cache_sync()
        self._synced.set()

    @serves
    async def query(self, query: DnsQuery) -> DnsAnswer:
        """Answer a question, after the informers have synchronised."""
        if not self._synced.is_set():
            with move_on_after(_SYNC_SECONDS):
                await self._synced.wait()
        return self.answer(query)

    def is_ready(self) -> bool:
        """Return whether the informers have synchronised."""
        return self._synced.is_set()

    def answer(self, query: DnsQuery) -> DnsAnswer:
        """Answer a question from the present state of the informers."""
        if not self._synced.is_set():
            return self._count_answer(DnsAnswer("SERVFAIL"))
        return self._count_answer(answer_from(self._index, query))

    def _count_answer(self, answer: DnsAnswer) -> DnsAnswer:
        self.queries[answer.rcode] = self.queries.get(answer.rcode, 0) + 1
        return answer


def answer_from(index: DnsIndex, query: DnsQuery) -> DnsAnswer:
    """Return the answer of an index to a question."""
    answer = index.answer(query.name, _RECORD_TYPES.get(query.type))
    records = tuple(
        DnsRecord(record.name, record.type.value, record.value, record.port, record.ttl)
        for record in answer.records
    )
    return DnsAnswer(answer.rcode.value, records)


def _add_handlers(
    informer: SharedInformer, put: Callable[[Object], None], remove: Callable[[Object], None]
) -> None:
    informer.add_handler(
        ResourceEventHandlerFuncs(add=put, update=lambda _, new: put(new), delete=remove)
    )


#: The image by which `kactors.node.network.NodeNetwork` finds the program.
COREDNS: Final = "registry.k8s.io/coredns/coredns"
_TOKEN_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount/token"  # noqa: S105 - a path


class MountedToken:
    """The token of a container's service account, read from its volume before each request.

    The kubelet renews the file; a container that is being stopped uses the last token that it has
    read.
    """

    def __init__(self, context: ProgramContext) -> None:
        self._read_file = context.read_file
        self._text = ""

    def __call__(self) -> str:
        """Return the token; empty if none is mounted."""
        try:
            self._text = self._read_file(_TOKEN_PATH).decode()
        except NoSuchContainer, FileNotFoundError:
            return self._text
        return self._text


def coredns(replicas: Iterable[Address], zone: str = "cluster.local", **client: Any) -> Program:
    """Return CoreDNS as a simulated program.

    Args:
        replicas: the addresses of the apiservers.
        zone: the cluster domain.
        client: further fields of its `ClientConfig`.
    """
    addresses = tuple(replicas)

    def make_actor(context: ProgramContext) -> DnsServer:
        token = MountedToken(context)
        return DnsServer(ClientConfig(replicas=addresses, token=token, **client), zone)

    return make_actor
