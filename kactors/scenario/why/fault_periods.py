"""The periods in which faults were active, and the hosts and links that each has affected."""

import re
from collections.abc import Callable, Iterable

from kactors.faults.checks import as_call
from kactors.faults.fault import Fault
from kactors.faults.network_fault import NetworkFault
from kactors.faults.when import matches_address
from kactors.interpreter import classes
from kactors.transport.envelope import Address
from kactors.transport.link import LinkRule
lazy from kactors.faults.network import Reset


@classes.frozen
class FaultPeriod:
    """The period in which a fault was active; ``end_s`` is None while it is.

    Attributes:
        planned, owner: as in `FiredFault`.
    """

    fault: Fault
    begin_s: float
    end_s: float | None
    planned: Fault | None = None
    owner: str = ""

    @property
    def text(self) -> str:
        """The fault without its times, such as ``Crash('n1')``."""
        return fault_text(self.fault)

    def stops(self, address: str) -> bool:
        """Return whether the fault is one of the actor at an address."""
        return getattr(self.fault, "address", "") == address

    def withholds(self, address: Address, others: Iterable[Address]) -> bool:
        """Return whether the fault drops or holds messages between an actor and some others."""
        pattern = getattr(self.fault, "messages", None)
        # The members of etcd depend on every kind of their messages.
        if pattern is None or not (pattern.tag == "*" or address.name == "etcd"):
            return False
        return any(
            matches_address(pattern.source, *source) and matches_address(pattern.target, *target)
            for other in others
            if other != address
            for source, target in ((address, other), (other, address))
        )

    def parts(self, host: str, others: Iterable[str]) -> bool:
        """Return whether the fault disconnects a host from some of the others."""
        return self._has_rule(host, others, lambda rule: rule.loses_all or rule.clog)

    def slows(self, host: str, others: Iterable[str]) -> bool:
        """Return whether the fault loses or delays packets between a host and some others."""
        return self._has_rule(host, others, lambda rule: not rule.duplicate)

    def resets(self, host: str, other: str) -> bool:
        """Return whether the fault resets the connections between two hosts."""
        return isinstance(self.fault, Reset) and _joins(
            self.fault.source, self.fault.target, host, other
        )

    def _has_rule(self, host: str, others: Iterable[str], fits: Callable[[LinkRule], bool]) -> bool:
        if not isinstance(self.fault, NetworkFault):
            return False
        return any(
            fits(rule)
            and any(_joins(sources, targets, host, other) for other in others if other != host)
            for sources, targets, rule in self.fault.rules
        )


def _joins(sources: object, targets: object, host: str, other: str) -> bool:
    """Return whether two hosts are at the two ends of a fault, in either order."""
    return any(
        _host_matches(source, sources) and _host_matches(target, targets)
        for source, target in ((host, other), (other, host))
    )


def _host_matches(host: str, hosts: object) -> bool:
    if isinstance(hosts, str):
        return hosts in {"*", host}
    return isinstance(hosts, Iterable) and host in hosts


def fault_text(fault: Fault) -> str:
    """Return a fault as a call without its times, such as ``Cut('m1', 'n1')``."""
    return without_times(as_call(fault))


def without_times(call: str) -> str:
    """Return the text of a fault without its start and its end."""
    return re.sub(r"(, |(?<=\())(start|end|forever)=.*", ")", call, count=1)
