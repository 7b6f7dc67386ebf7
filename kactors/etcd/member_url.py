"""The URLs of members.

There are two forms. ``actor://HOST/ACTOR`` is used where hosts find each other by name, as in the
simulated world. ``tcp://HOST@ADDRESS:PORT/ACTOR`` also contains the address on which the host
listens. Both contain the host's name, because certificates and message addresses refer to it.
"""

from collections.abc import Mapping
from typing import Final, Self

from kactors.etcd.client_errors import BadUrl
from kactors.interpreter import classes
from kactors.transport.envelope import Address

#: The default name of the member's actor on its host.
ACTOR: Final = "etcd"


@classes.frozen
class MemberUrl:
    """The URL of one member.

    Attributes:
        endpoint: ``address:port`` on which the host listens; None if the name is sufficient.

    Example:
        >>> MemberUrl.parse("tcp://m1@127.0.0.1:2380").address
        Address(host='m1', name='etcd')
    """

    host: str
    actor: str = ACTOR
    endpoint: str | None = None

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a URL.

        Raises:
            BadUrl: the text has neither of the two forms.
        """
        scheme, separator, rest = text.partition("://")
        authority, _, actor = rest.partition("/")
        host, at, endpoint = authority.partition("@")
        address, colon, port = endpoint.rpartition(":")
        if (
            separator
            and host
            and " " not in text
            and (
                (scheme == "actor" and not at)
                or (scheme == "tcp" and at and address and colon and port.isdigit())
            )
        ):
            return cls(host, actor or ACTOR, endpoint or None)
        raise BadUrl(
            f"{text!r} is not where a member is: write tcp://HOST@ADDRESS:PORT, or actor://HOST/"
            f"{ACTOR} where hosts find each other by name"
        )

    @property
    def address(self) -> Address:
        """The address for messages to the member."""
        return Address(self.host, self.actor)

    def __str__(self) -> str:
        actor = "" if self.actor == ACTOR else f"/{self.actor}"
        if self.endpoint is None:
            return f"actor://{self.host}/{self.actor}"
        return f"tcp://{self.host}@{self.endpoint}{actor}"


#: etcd's own defaults: 100 ms and ten times as much.
DEFAULT_TICK_SECONDS: Final = 0.1
DEFAULT_ELECTION_TICKS: Final = 10


#: etcd's own default.
DEFAULT_QUOTA_BYTES: Final = 2 * 1024**3


#: Seconds for one call of a client, repetitions included; etcdctl's default.
DEFAULT_TIMEOUT: Final = 5.0


def urls_of(endpoints: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return the names of members with their URLs, for their names with ``ADDRESS:PORT``."""
    return tuple(
        [
            (name, str(MemberUrl(host=name, endpoint=endpoint)))
            for name, endpoint in endpoints.items()
        ]
    )
