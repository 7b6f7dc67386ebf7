"""The base of the faults in `kactors.faults.network`, which most runs need without the faults."""

from abc import ABC, abstractmethod
from collections.abc import Collection

from kactors.faults.fault import Effect, Fault
from kactors.interpreter import classes
from kactors.transport.link import Hosts, LinkRule

DirectedRule = tuple[Hosts, Hosts, LinkRule]
"""Senders, receivers, and the rule for the messages from the ones to the others."""


class _Rules(Effect["NetworkFault"]):
    """Sets rules on links for as long as the fault lasts."""

    def begin(self) -> bool:
        """Set the rules, in the name of the fault."""
        for source, target, rule in self._fault.rules:
            self._target.rules.set(self._owner, source, target, rule)
        return True

    def end(self) -> None:
        """Remove the rules."""
        self._target.rules.clear(self._owner)

    def heal(self, core: Collection[str] | None) -> None:
        """Remove the rules; if only a core is healed, the table spares its links by itself."""
        if core is None:
            self.end()

    def felt(self) -> bool:
        """Return whether one of the rules has affected a message."""
        return self._target.rules.felt(self._owner) > 0


@classes.frozen(repr=False)
class NetworkFault(Fault, ABC):
    """A fault of links."""

    live = True
    effect = _Rules

    @property
    @abstractmethod
    def rules(self) -> tuple[DirectedRule, ...]:
        """The link rules that make up the fault, with their senders and receivers."""
