"""The connections over which the messages of a simulated cluster would travel in a real one."""

from typing import Final

from kactors.actors.system_messages import SYSTEM
from kactors.client.session import DIAL
from kactors.cluster.addresses import APISERVER, ETCD
from kactors.node.dns.records import DnsAnswer, DnsQuery
from kactors.node.proxy.dataplane import NETWORK_ACTOR, Connect, Connected
from kactors.transport.envelope import Envelope, Kind
from kactors.transport.message_flows import Carriage
from kactors.wire import WireError, encode
from kactors.wire.sharing import decode_shared

#: Source: etcd ``rafthttp/peer.go``, `DefaultConnReadTimeout`.
PEER_PATIENCE_SECONDS: Final = 5.0
#: client-go gives up 45 s after its last frame, which a kubelet gets every 10 s.
_PATIENCE_SECONDS: Final = 40.0
_DIAL: Final = encode(DIAL)
_PROXY: Final = "kube-proxy"
_SERVERS: Final = (APISERVER, ETCD, "kubelet")


def carriage_of(admin_host: str, envelope: Envelope) -> tuple[Carriage, float]:
    """See `CarriageOf`.

    The clients of components on ``admin_host`` are like separate runs of kubectl. Its messages to
    other actors share a connection, so that a request does not overtake a one-way message.
    """
    source, target = envelope.source, envelope.target
    if source.name == target.name == ETCD:
        return Carriage.SHARED, PEER_PATIENCE_SECONDS
    if target.name == SYSTEM and envelope.payload == _DIAL:
        return Carriage.REDIAL, _PATIENCE_SECONDS
    programs = {source.name.partition("/")[0], target.name.partition("/")[0]}
    if NETWORK_ACTOR in programs:
        return _carriage_of_call(envelope), _PATIENCE_SECONDS
    if target.name == _PROXY and envelope.kind == Kind.REQUEST:  # a load balancer's health check
        return Carriage.FRESH, _PATIENCE_SECONDS
    if source.name == _PROXY and envelope.kind == Kind.REPLY:
        return Carriage.OWN, _PATIENCE_SECONDS
    is_admin = admin_host in {source.host, target.host} and not programs.isdisjoint(_SERVERS)
    return Carriage.OWN if is_admin else Carriage.SHARED, _PATIENCE_SECONDS


def _carriage_of_call(envelope: Envelope) -> Carriage:
    try:
        message = decode_shared(envelope.payload)
    except WireError:  # a cancellation, for instance, has no payload
        return Carriage.OWN
    match message:
        case Connect(protocol="UDP") | Connected(is_datagram=True):
            return Carriage.DATAGRAM
        case DnsQuery() | DnsAnswer():  # the `Connect` before them stood for their datagrams
            return Carriage.EXEMPT
        case Connect(pod_uid=""):
            return Carriage.FRESH
    return Carriage.OWN
