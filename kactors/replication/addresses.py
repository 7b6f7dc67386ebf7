"""The addresses that a group has recorded for its members, on their way to a host's transport."""

from collections.abc import Iterable

from kactors.actors.logs import LOGGER
from kactors.actors.system import System
from kactors.replication.messages import Group
from kactors.transport.errors import EndpointError


def set_address(system: System, host: str, address: str) -> None:
    """Tell a system's transport where a host is; one that needs no addresses is told nothing.

    Raises:
        EndpointError: the transport takes addresses of another form.
    """
    set_peer = getattr(system.transport, "set_peer", None)
    if set_peer is not None:
        set_peer(host, address)


def addresses_of(group: Group) -> list[tuple[str, str]]:
    """Return the hosts for which a group has an address, each with that address."""
    return [(member.host, member.address) for member in group.members if member.address]


class AddressBook:
    """Passes addresses to a transport whenever they have changed."""

    def __init__(self) -> None:
        self._known: dict[str, str] = {}

    def learn(self, system: System, addresses: Iterable[tuple[str, str]]) -> None:
        """Take pairs of a host and its address; one that the transport refuses is logged."""
        for host, address in addresses:
            if self._known.get(host) != address:
                self._known[host] = address
                try:
                    set_address(system, host, address)
                except EndpointError as error:
                    LOGGER.warning(
                        "%s cannot use the address of %s: %s", system.host.name, host, error
                    )
