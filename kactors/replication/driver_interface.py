"""The callbacks and the errors that the owner of a Raft driver provides.

`kactors.replication.driver.Driver` knows neither the network nor the clients' protocol. Its owner,
a member of etcd or a replica of a user's state machine, supplies both through these two classes.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from kactors.interpreter import classes
from kactors.raft.messages import Message


class DriverCallbacks(Protocol):
    """The callbacks of a driver to its member, which must not wait."""

    def send_to_member(self, member: int, messages: Sequence[Message]) -> None:
        """Send messages to another member."""

    def role_changed(self) -> None:
        """Called when this member's role or its leader has changed."""

    def applied(self) -> None:
        """Called after entries or a snapshot were applied, or a snapshot could not be read."""

    def ticked(self) -> None:
        """Called at each tick of the Raft clock."""


@classes.frozen
class DriverErrors[ErrorT: Exception]:
    """The errors with which a driver refuses requests, in the terms of its state machine's clients.

    Attributes:
        not_leader: the request was not executed; called with the leader's ID, or None without one.
        overloaded: the request was not executed, because too many entries are uncommitted.
        leader_changed: the entry may or may not be committed by another leader.
    """

    not_leader: Callable[[int | None], ErrorT]
    overloaded: Callable[[], ErrorT]
    leader_changed: Callable[[], ErrorT]
