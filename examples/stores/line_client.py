"""The client that all servers in this folder share, and the store that they have in common.

A request is one line of words, such as ``write x 5``. The answer is one line, too: ``ok`` with the
value if there is one, ``refused`` if the request has certainly had no effect, or else ``unknown``.
"""

import socket
from typing import Any

from kactors.testing import Refused, Store

FIRST_MEMBERS = ("m1", "m2", "m3")
SPARE = "m4"


class Client:
    """One connection to one member."""

    def __init__(self, member: str) -> None:
        try:
            self.connection = socket.create_connection((member, 8000), timeout=3)
        except OSError as problem:
            raise Refused(f"no connection to {member}: {problem}") from problem
        self.answers = self.connection.makefile()

    def __del__(self) -> None:
        if hasattr(self, "answers"):
            self.answers.close()
            self.connection.close()

    def ask(self, *words: str) -> str | None:
        """Send a request, and return the value in the answer."""
        self.connection.sendall(f"{' '.join(words)}\n".encode())
        status, _, text = self.answers.readline().strip().partition(" ")
        if status == "refused":
            raise Refused(text)
        if status != "ok":
            raise ConnectionError(text or "the connection was closed")
        return text or None

    def read(self, key: str) -> str | None:
        """Return the value of a key, by the library's linearizable read."""
        return self.ask("read", key)

    def write(self, key: str, value: str) -> None:
        """Set a key."""
        self.ask("write", key, value)

    def read_local(self, key: str) -> str | None:
        """Return the value in the member's own state machine."""
        return self.ask("read_local", key)

    def is_leader(self) -> bool:
        """Return whether the member considers itself the leader."""
        return self.ask("is_leader") == "true"

    def snapshot(self) -> None:
        """Take a snapshot, and compact the log."""
        self.ask("snapshot")

    def transfer(self, member: str) -> None:
        """Make a member the leader."""
        self.ask("transfer", member)

    def add_voter(self, member: str) -> None:
        """Add a member as a voter, or promote it."""
        self.ask("add_voter", member)

    def add_learner(self, member: str) -> None:
        """Add a member without a vote, or demote it."""
        self.ask("add_learner", member)

    def remove(self, member: str) -> None:
        """Remove a member; its process keeps running."""
        self.ask("remove", member)


def store_of(command: str, **settings: Any) -> Store:
    """Return three members and a spare, each started as ``COMMAND NAME m1,m2,m3``."""
    first = ",".join(FIRST_MEMBERS)
    defaults: dict[str, Any] = {
        "members": {name: f"{command} {name} {first}" for name in (*FIRST_MEMBERS, SPARE)},
        "spares": (SPARE,),
        "client": Client,
        "operations": ("snapshot", "transfer", "add_voter", "add_learner", "remove"),
        "may_exit": False,
        "start": 3.0,
    }
    return Store(**(defaults | settings))
