"""Clients of a simulated cluster: their users, and a rival that causes write conflicts."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final

from kactors import wire
from kactors.actors import World
from kactors.api.errors import ApiError
from kactors.api.requests import ApiRequest
from kactors.apiserver.authentication.user import (
    AUTHENTICATED,
    User,
    admin_user,
    service_account_user,
)
from kactors.client.errors import ClientError
from kactors.client.resources import MERGE_PATCH, GroupVersionResource
from kactors.client.rest import Client
from kactors.cluster.addresses import APISERVER
from kactors.faults.services import ConflictingWrites
from kactors.faults.watcher import tag_of
from kactors.faults.when import matches, matches_address
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict


def user_of(user: User | str | None, groups: Iterable[str], service_account: str) -> User:
    """Return the user with this name and groups, a service account, or an administrator.

    Raises:
        ValueError: more than one was given, or no namespace.
    """
    if service_account:
        namespace, slash, name = service_account.partition("/")
        if user is not None or groups:
            raise ValueError("give a user, or a service_account: a client needs one identity")
        if not (slash and namespace and name):
            raise ValueError(f"service_account is {service_account!r}: give 'NAMESPACE/NAME'")
        return service_account_user(namespace, name)
    if isinstance(user, str):
        return User(user, tuple(dict.fromkeys((*groups, AUTHENTICATED))))
    if groups:
        raise ValueError("groups need a user: give user='jane', too")
    return user or admin_user()


_REQUEST: Final = "api.request"
#: The annotation with which `RivalClient` changes objects.
RIVAL_ANNOTATION: Final = "example.com/changed-by-another-client"


class RivalClient:
    """Applies the faults `ConflictingWrites` of a simulated cluster.

    Args:
        host: the host of the client; updates from this host are never disturbed.
        connect: returns a client on that host.
    """

    def __init__(self, world: World, host: str, connect: Callable[[], Client]) -> None:
        self._world = world
        self._host = host
        self._connect = connect
        self._faults: dict[str, ConflictingWrites] = {}
        self._felt: dict[str, None] = {}
        self._met: dict[tuple[str, ...], None] = {}
        self._changes = 0

    def begin_fault(self, owner: str, fault: Any) -> None:
        """Start to change objects before their updates arrive."""
        if not self._faults:
            self._world.network.on_deliver.append(self._look)
        self._faults[owner] = fault

    def end_fault(self, owner: str) -> None:
        """End a fault."""
        if self._faults.pop(owner, None) is not None and not self._faults:
            self._world.network.on_deliver.remove(self._look)
            self._met.clear()

    def felt(self, owner: str) -> bool:
        """Return whether an object was changed for this fault."""
        return owner in self._felt

    def _look(self, envelope: Envelope) -> Verdict:
        """Hold an update until its object was changed."""
        from_here = envelope.source.host == self._host
        if from_here or envelope.target.name != APISERVER or tag_of(envelope.payload) != _REQUEST:
            return Verdict.PASS
        request = wire.decode(envelope.payload)
        assert isinstance(request, ApiRequest), request
        owners = [
            owner
            for owner, fault in self._faults.items()
            if request.verb == "update"
            and matches(fault.resource, request.resource)
            and matches_address(fault.writer, *envelope.source)
        ]
        key = (request.group, request.resource, request.namespace, request.name)
        if not owners:
            return Verdict.PASS
        if key in self._met:  # its last update was refused
            del self._met[key]
            return Verdict.PASS
        self._met[key] = None
        self._felt.update(dict.fromkeys(owners))
        self._world.hosts[self._host].machine.spawn(self._change, request, envelope)
        return Verdict.HOLD

    async def _change(self, request: ApiRequest, envelope: Envelope) -> None:
        """Modify the object of a held request, then release the request."""
        self._changes += 1
        metadata = {"annotations": {RIVAL_ANNOTATION: str(self._changes)}}
        names = GroupVersionResource(request.group, request.version, request.resource)
        with suppress(ApiError, ClientError):  # the object may be gone, or the apiserver
            objects = self._connect().resource(names)
            change = {"metadata": metadata}
            await objects.patch(request.name, change, request.namespace, content_type=MERGE_PATCH)
        network = self._world.network
        for message in network.held:
            if message.envelope is envelope:
                network.release(message)
