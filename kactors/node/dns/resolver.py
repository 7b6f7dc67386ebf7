"""The resolver of a container: its ``resolv.conf``, search path, and connections by name.

Source: kubernetes pkg/kubelet/network/dns/dns.go; resolv.conf(5).
"""

from typing import Final

from kactors.actors.errors import RequestError
from kactors.actors.requester import Requester
from kactors.api.names import is_ip
from kactors.interpreter import classes
from kactors.node.dns.records import DnsAnswer, DnsQuery, address_type
from kactors.node.errors import ConnectionFailed, ConnectionRefused, LookupFailed, NoSuchName
from kactors.node.proxy.dataplane import Attempt, Connection, DataPlane
from kactors.node.proxy.obstacle import Stop
from kactors.runtime import Random, current_time

DNS_PORT: Final = 53
_ALIASES_MAX: Final = 8
#: The shortest wait for one of several addresses. Source: Go's ``partialDeadline``.
_LEAST_SECONDS: Final = 2.0


@classes.frozen(kw_only=True)
class ResolvConf:
    """The ``resolv.conf`` of a container.

    Attributes:
        server: address of the DNS Service.
        search: domains in which a short name is looked for, in order.
        ndots: a name with fewer dots is looked for in them first.
        timeout: seconds per try.
        attempts: tries per question.
    """

    server: str
    search: tuple[str, ...] = ()
    ndots: int = 5
    timeout: float = 5.0
    attempts: int = 2

    @classmethod
    def cluster_first(
        cls, server: str, namespace: str, zone: str = "cluster.local"
    ) -> "ResolvConf":
        """Return the configuration of a pod in ``namespace`` with ``dnsPolicy: ClusterFirst``."""
        search = (f"{namespace}.svc.{zone}", f"svc.{zone}", zone)
        return cls(server=server, search=search)


def candidates(name: str, conf: ResolvConf) -> tuple[str, ...]:
    """Return the full names to query, in order, for ``name``."""
    if name.endswith("."):
        return (name,)
    searched = tuple(f"{name}.{domain}." for domain in conf.search)
    if name.count(".") >= conf.ndots:
        return (f"{name}.", *searched)
    return (*searched, f"{name}.")


class Resolver:
    """Resolves names as a container does, through the network of its node.

    Args:
        conf: the container's ``resolv.conf``.
        requester: sends queries to DNS servers.
        attempt: records the progress of queries, to explain failures.
    """

    def __init__(
        self,
        conf: ResolvConf,
        network: DataPlane,
        requester: Requester,
        source_ip: str = "",
        attempt: Attempt | None = None,
    ) -> None:
        self._conf = conf
        self._network = network
        self._requester = requester
        self._source_ip = source_ip
        self._attempt = attempt

    async def addresses(self, name: str) -> tuple[str, ...]:
        """Return the addresses of a name, following aliases; an address is returned as it is.

        The result has the address families of the node itself, the main one first.

        Raises:
            NoSuchName: the name does not exist, in no domain of the search path.
            LookupFailed: no server has responded, or none knows the name.
        """
        address = name.removeprefix("[").removesuffix("]")  # as in URLs
        if not is_ip(address):
            return (address,)
        problem: LookupFailed = NoSuchName(f"{name}: no such name")
        kinds = [address_type(family).value for family in self._network.families]
        for full in candidates(name, self._conf):
            for kind in kinds:
                full, answer = await self._follow(full, kind)
                if values := tuple(
                    record.value for record in answer.records if record.type == kind
                ):
                    return values
            if answer.rcode == "REFUSED" and "." in name:  # no name outside has one part only
                problem = LookupFailed(f"{full} is none of the cluster's names")
            elif answer.rcode == "NOERROR":
                problem = LookupFailed(f"{full} has no addresses")
        if self._attempt is not None:
            self._attempt.note(Stop.NO_NAME)
        raise problem

    async def _follow(self, name: str, kind: str) -> tuple[str, DnsAnswer]:
        """Follow aliases; return the final name and the answer for it.

        Raises:
            LookupFailed: as `query`.
        """
        for _ in range(_ALIASES_MAX):
            answer = await self.query(name, kind)
            aliases = [record.value for record in answer.records if record.type == "CNAME"]
            if not aliases or any(record.type == kind for record in answer.records):
                break
            name = aliases[0]
        return name, answer

    async def query(self, name: str, kind: str) -> DnsAnswer:
        """Send one question to the DNS servers.

        After a timeout glibc asks again from the same socket, and so reaches the same server.

        Raises:
            LookupFailed: no server has responded successfully.
        """
        problem: Exception | None = None
        conf, attempt, tracked = self._conf, self._attempt or Attempt(), None
        for _ in range(conf.attempts):
            try:
                connection = await self._network.connect(
                    conf.server,
                    DNS_PORT,
                    protocol="UDP",
                    source_ip=self._source_ip,
                    seconds=conf.timeout,
                    attempt=attempt,
                    tracked=tracked,
                )
                server = connection.end.program
                if server is None:
                    raise LookupFailed(f"{connection.ip} answers, but is no DNS server")
                question = DnsQuery(name, kind)
                answer = await self._requester.request(server, question, timeout=conf.timeout)
                attempt.dns_host = server.host
                if answer.rcode != "SERVFAIL":
                    return answer
                attempt.note(Stop.DNS_NOT_SYNCED)
                problem = LookupFailed(f"{connection.ip} knows nothing yet (SERVFAIL)")
            except (ConnectionFailed, RequestError) as error:
                problem = error
                if attempt.destination is not None and not isinstance(error, ConnectionRefused):
                    tracked = attempt.destination.endpoint
        raise LookupFailed(f"{name}: no DNS server has answered: {problem}") from problem


class Dialer:
    """Opens connections by name, from one pod or from a node.

    Args:
        requester: sends the queries to the DNS servers.
        conf: the container's ``resolv.conf``.
        random: chooses among several addresses, as CoreDNS's ``loadbalance`` does.
        source_ip: the address of the pod; by default that of the node.

    Attributes:
        attempt: how far the connection has come.
    """

    def __init__(
        self,
        network: DataPlane,
        requester: Requester,
        conf: ResolvConf,
        random: Random,
        source_ip: str = "",
    ) -> None:
        self.attempt = Attempt()
        self._network = network
        self._resolver = Resolver(conf, network, requester, source_ip, self.attempt)
        self._random = random
        self._source_ip = source_ip

    async def connect(
        self, name: str, port: int, *, protocol: str = "TCP", seconds: float = 1.0
    ) -> Connection:
        """Connect to one of the addresses of a name.

        Args:
            name: a name relative to the search domains, or an absolute one with a trailing dot.
            protocol: TCP, UDP or SCTP.
            seconds: the timeout for all addresses together, without the time to resolve the name.

        Raises:
            NoSuchName: the name does not exist.
            LookupFailed: no server has responded, or none knows the name.
            ConnectionRefused, ConnectionTimedOut: the outcome at the last address that was tried.
        """
        self.attempt.addresses = addresses = await self._resolver.addresses(name)
        self.attempt.destination = None
        first = self._random.below(len(addresses)) if len(addresses) > 1 else 0
        until = current_time() + seconds
        for number, ip in enumerate((*addresses[first:], *addresses[:first]), 1):
            # Each of those that are left has its share, as with Go's dialer.
            left = until - current_time()
            share = max(left / (len(addresses) - number + 1), min(left, _LEAST_SECONDS))
            try:
                return await self._network.connect(
                    ip,
                    port,
                    source_ip=self._source_ip,
                    protocol=protocol,
                    seconds=share,
                    attempt=self.attempt,
                )
            except ConnectionFailed as error:
                used_up = share == left and not isinstance(error, ConnectionRefused)
                if number == len(addresses) or used_up or current_time() >= until:
                    raise
        raise AssertionError("the last try returns or raises")
