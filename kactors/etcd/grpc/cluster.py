"""The gRPC service Cluster: lists and changes the members.

The URL of a member contains the name of its host, ``tcp://m4@127.0.0.1:2384``, because certificates
refer to it. Clients of etcd know only ``http`` and ``https`` URLs, in which the name can stand in
the same place. If it is missing, the address is used as the name until the member has started and
published its own (`kactors.etcd.server.startup`).
"""

from collections.abc import Iterable, Sequence
from typing import Final

from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.kv import unary
from kactors.etcd.grpc.messages import MESSAGES, Message, header_of
from kactors.etcd.messages.cluster import (
    Member,
    MemberAdd,
    MemberAddResponse,
    MemberList,
    MemberListResponse,
    MemberPromote,
    MemberRemove,
    MembersResponse,
    MemberUpdate,
)
from kactors.transport.grpc import Method

_Member: Final = MESSAGES["Member"]
_SCHEMES: Final = ("http://", "https://")


def own_url(url: str) -> str:
    """Convert a member URL from an etcd client to our form."""
    for scheme in _SCHEMES:
        if url.startswith(scheme):
            authority = url.removeprefix(scheme).removesuffix("/")
            return f"tcp://{authority}" if "@" in authority else f"tcp://{authority}@{authority}"
    return url


def etcd_url(url: str) -> str:
    """Convert a member URL to the form that etcd clients understand."""
    scheme, _, authority = url.partition("://")
    if scheme != "tcp":
        return url
    host, _, endpoint = authority.partition("@")
    return f"http://{endpoint if host == endpoint else authority}"


def member_of(member: Member) -> Message:
    """Convert a member; client URLs that do not support gRPC are omitted."""
    return _Member(
        ID=member.id,
        name=member.name if member.client_urls else "",
        peerURLs=[etcd_url(url) for url in member.peer_urls],
        clientURLs=[url for url in member.client_urls if url.startswith(_SCHEMES)],
        isLearner=member.is_learner,
    )


def _members_of(members: Sequence[Member]) -> list[Message]:
    return [member_of(member) for member in members]


def _encode_member_add(answer: MemberAddResponse) -> Message:
    return MESSAGES["MemberAddResponse"](
        header=header_of(answer.header),
        member=member_of(answer.member),
        members=_members_of(answer.members),
    )


def methods(backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths."""

    def add_from(message: Message) -> MemberAdd:
        return MemberAdd(tuple(map(own_url, message.peerURLs)), message.isLearner)

    def update_from(message: Message) -> MemberUpdate:
        return MemberUpdate(message.ID, tuple(map(own_url, message.peerURLs)))

    def list_from(message: Message) -> MemberList:
        return MemberList(message.linearizable)

    def members_as(name: str) -> "_Writer":
        """Return an encoder for a response that lists the members."""
        return _Writer(name)

    service = "/etcdserverpb.Cluster"
    yield f"{service}/MemberAdd", unary(backend, "MemberAdd", add_from, _encode_member_add)
    yield (
        f"{service}/MemberRemove",
        unary(
            backend,
            "MemberRemove",
            lambda request: MemberRemove(request.ID),
            members_as("MemberRemove"),
        ),
    )
    yield (
        f"{service}/MemberUpdate",
        unary(backend, "MemberUpdate", update_from, members_as("MemberUpdate")),
    )
    yield f"{service}/MemberList", unary(backend, "MemberList", list_from, members_as("MemberList"))
    yield (
        f"{service}/MemberPromote",
        unary(
            backend,
            "MemberPromote",
            lambda request: MemberPromote(request.ID),
            members_as("MemberPromote"),
        ),
    )


class _Writer:
    """Converts member lists to the response of one method."""

    def __init__(self, name: str) -> None:
        self._kind = MESSAGES[f"{name}Response"]

    def __call__(self, answer: MembersResponse | MemberListResponse) -> Message:
        return self._kind(header=header_of(answer.header), members=_members_of(answer.members))
