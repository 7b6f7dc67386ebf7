"""The cluster's DNS for real programs, which send packets or call ``getaddrinfo``."""

import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.api.service_addresses import family_of
from kactors.node.dns.answers import DnsIndex
from kactors.node.dns.records import DnsAnswer, DnsQuery, DnsRecord, NameServer, address_type
from kactors.node.dns.resolver import DNS_PORT, ResolvConf, candidates
from kactors.node.dns.server import answer_from
from kactors.node.dns.wire import MalformedQuestion, PacketServer, answer_packet, read_question
from kactors.node.runtime.cri import SandboxStatus
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.runtime import Random
from kactors.transport.streams.sim.tcp_stack import TcpNetwork
lazy from kactors.programs.network.datagrams import Datagrams

_ZONE: Final = "cluster.local"
_IN_NAMESPACE: Final = re.compile(r"([^.]+)\.(?:svc|pod)\.cluster\.local\.$")
_ADDRESS_TYPES: Final = ("A", "AAAA")
_FORWARDED_SECONDS: Final = 30
#: Programs outside of the cluster resolve names like pods of the namespace ``default``.
_OUTSIDE: Final = ResolvConf.cluster_first("", "default")


@attrs.frozen
class ForwardingServer:
    """A DNS server of the cluster, with the hosts of the world in place of upstream servers.

    Attributes:
        random: shuffles addresses, as CoreDNS's ``loadbalance`` does.
    """

    server: NameServer
    network: TcpNetwork
    random: Random

    def lookup(self, name: str) -> list[str]:
        """Return the addresses of a name in the search path; empty if there are none."""
        for full_name in candidates(name, _OUTSIDE):
            for kind in _ADDRESS_TYPES:
                records = self.answer(DnsQuery(full_name, kind)).records
                if addresses := [record.value for record in records if record.type == kind]:
                    return addresses
        return []

    def answer(self, query: DnsQuery) -> DnsAnswer:
        """Answer a question."""
        answer = self.server.answer(query)
        aliases = [record for record in answer.records if record.type == "CNAME"]
        others = [record for record in answer.records if record.type != "CNAME"]
        if answer.rcode == "REFUSED":
            if not self.network.knows(query.name.rstrip(".")):
                return DnsAnswer("NXDOMAIN")
            answer, others = DnsAnswer("NOERROR"), self._host_records(query.name, query.type)
        elif aliases and not others:
            others = self._host_records(aliases[-1].value, query.type)
        return DnsAnswer(answer.rcode, (*aliases, *self.random.sample(others, len(others))))

    def _host_records(self, full_name: str, kind: str) -> list[DnsRecord]:
        name, names = full_name.rstrip("."), self.network.names
        hosts = names.hosts(name) if self.network.knows(name) else ()
        return [
            DnsRecord(full_name, kind, address, 0, _FORWARDED_SECONDS)
            for address in map(names.address, hosts)
            if address_type(family_of(address)).value == kind
        ]


@attrs.frozen
class StoredNames:
    """Answers from the stored objects, in a cluster without DNS servers.

    Attributes:
        objects: returns the objects of a resource in a namespace.
    """

    objects: Callable[[str, str], Iterable[Object]]

    def is_ready(self) -> bool:
        """Return True, since there is no cache to fill."""
        return True

    def answer(self, query: DnsQuery) -> DnsAnswer:
        """See `NameServer.answer`."""
        index, name, loaded = DnsIndex(_ZONE), query.name, set[str]()
        while (match := _IN_NAMESPACE.search(name.lower())) and match[1] not in loaded:
            namespace = match[1]
            loaded.add(namespace)
            index.set_namespace({"metadata": {"name": namespace}})
            for service in self.objects("services", namespace):
                index.set_service(service)
            for endpoint_slice in self.objects("endpointslices", namespace):
                index.set_slice(endpoint_slice)
            if records := answer_from(index, query).records:
                name = records[-1].value  # an alias may lead to another namespace
        return answer_from(index, query)


@attrs.define
class NameServers:
    """The DNS servers in the pods of one node.

    Attributes:
        running: the servers, by the ID of their container.
    """

    runtime: SimulatedRuntime
    network: TcpNetwork
    random: Random
    running: dict[str, NameServer] = attrs.field(factory=dict)

    def in_pod(self, sandbox: SandboxStatus) -> ForwardingServer | None:
        """Return the server that runs in a pod, if there is one."""
        container = self.runtime.listener(sandbox.pod_uid, DNS_PORT, "UDP")
        server = None if container is None else self.running.get(container.id)
        return None if server is None else ForwardingServer(server, self.network, self.random)

    def listen(self, sandbox: SandboxStatus) -> None:
        """Open the UDP and TCP ports of the server in a pod; no effect on other pods."""
        if self.in_pod(sandbox) is None:
            return
        datagrams, stack = Datagrams.of(self.network), self.runtime.networks.target(sandbox)

        def on_packet(address: str, port: int, packet: bytes) -> None:
            with suppress(MalformedQuestion):
                question = read_question(packet)
                if (server := self.in_pod(sandbox)) is not None:
                    answer = server.answer(DnsQuery(question.name, question.type))
                    reply = answer_packet(question, answer, _ZONE, datagram=True)
                    datagrams.send(stack, DNS_PORT, address, port, reply)

        async def query(query: DnsQuery) -> DnsAnswer:
            server = self.in_pod(sandbox)
            return DnsAnswer("SERVFAIL") if server is None else server.answer(query)

        datagrams.close(stack, DNS_PORT)  # it may be open from an earlier life of the network
        datagrams.open(stack, DNS_PORT, on_packet)
        self.runtime.networks.serve(sandbox, DNS_PORT, PacketServer(query, _ZONE).serve)
