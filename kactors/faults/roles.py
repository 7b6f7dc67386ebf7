"""The roles of hosts, such as ``@leader``: those that a world defines, and those of replicas."""

import inspect
from collections.abc import Callable, Mapping
from difflib import get_close_matches
from typing import Any, Final

from kactors.actors.world_host import WorldHost
from kactors.faults.errors import UnknownHostError
from kactors.faults.fault import Fault

Roles = Mapping[str, Callable[..., str | None]]
"""A function for each role, which returns the host that has it now."""

LEADER: Final = "@leader"
FOLLOWER: Final = "@follower"


class ReplicaRoles:
    """The roles ``@leader`` and ``@follower:NUMBER`` of the replicas in a world.

    A replica is an actor with the attributes ``leads`` and ``term``, such as a `Replica`, and a
    group consists of the replicas with one name. If there are several groups, a role has to name
    its group: ``@leader:NAME`` and ``@follower:NUMBER:NAME``.
    """

    def __init__(self, hosts: Mapping[str, WorldHost]) -> None:
        self._hosts = hosts

    def groups(self) -> dict[str, dict[str, Any]]:
        """Return the running replicas by the name of their group, and by their host."""
        groups: dict[str, dict[str, Any]] = {}
        for host_name, host in self._hosts.items():
            for name, cell in host.system.cells.items() if host.machine.up else ():
                if hasattr(cell.actor, "leads") and hasattr(cell.actor, "term"):
                    groups.setdefault(name, {})[host_name] = cell.actor
        return groups

    def leader(self, group: str = "") -> str | None:
        """Return the leader of the latest term; one that was cut off may believe that it leads."""
        replicas = self._replicas(group).items()
        leaders = [(replica.term, host) for host, replica in replicas if replica.leads]
        return max(leaders)[1] if leaders else None

    def follower(self, argument: str = "") -> str | None:
        """Return one of the other running replicas, counted from 1 in the order of the hosts."""
        parts = argument.split(":")
        number = next((int(part) for part in parts if part.isdecimal()), 1)
        group = next((part for part in parts if not part.isdecimal()), "")
        leader = self.leader(group)
        followers = [host for host in self._replicas(group) if host != leader]
        return dict(enumerate(followers, 1)).get(number)

    def _replicas(self, group: str) -> dict[str, Any]:
        groups = self.groups()
        if not group and len(groups) == 1:
            (group,) = groups
        return groups.get(group, {})

    def hint(self, symbol: str) -> str:
        """Return what to do about a role that no replica had, if the groups explain it."""
        groups = list(self.groups())
        role, *arguments = symbol.split(":")
        if role not in {LEADER, FOLLOWER} or any(name in groups for name in arguments):
            return ""
        if not groups:
            return f"; no Replica runs, so define world.roles[{role!r}] for other actors"
        numbers = [argument for argument in arguments if argument.isdecimal()]
        if len(groups) == 1 and numbers == arguments:
            return ""
        choices = (repr(":".join((role, *numbers, group))) for group in groups)
        return f"; name its group: {' or '.join(choices)}"


def check_roles(fault: Fault, roles: Roles) -> None:
    """Raise `UnknownHostError` if a fault names a role that a world does not have."""
    for symbol in fault.named_roles():
        name, colon, argument = symbol.partition(":")
        if name not in roles:
            near = get_close_matches(name, roles, n=1) or list(roles)
            raise UnknownHostError(
                f"{fault!r} names {symbol!r}, and there is no such role: did you mean "
                f"{' or '.join(map(repr, near))}? Define your own roles in world.roles first"
            )
        try:
            inspect.signature(roles[name]).bind(*([argument] if colon else []))
        except TypeError:
            remedy = f"write {name!r}" if colon else f"say whose it is, as in '{name}:...'"
            raise UnknownHostError(f"{fault!r} names {symbol!r}: {remedy}") from None
