"""The keys of entities, and the host that runs each of them.

The entities of a kind fall into a fixed number of shards. A shard belongs to the host with the
highest hash of both names, so a host that joins or leaves moves only its own share, and all who
have the same view agree without a message. Source: Thaler and Ravishankar's rendezvous hashing.
"""

from functools import lru_cache
from hashlib import blake2b
from typing import Final
from urllib.parse import quote, unquote
from zlib import crc32

from kactors.entities.messages import REGION, EntityConfigError, View
from kactors.transport.envelope import Address

#: Stores keep the shard of each row, so this number is part of their format.
_SHARDS: Final = 256
#: PostgreSQL cannot index a key of more than about 2,700 bytes.
_KEY_CHARACTERS_MAX: Final = 2000
_CACHED_MAX: Final = 1024


def key_of(kind: str, entity_id: str) -> str:
    """Return the key of an entity, which is also the name of its actor.

    Raises:
        EntityConfigError: the id is not a string, or is too long.
    """
    if not isinstance(entity_id, str):
        raise EntityConfigError(f"the id {entity_id!r} is not a string: convert it with str()")
    key = f"{kind}:{quote(entity_id, safe='', errors='surrogatepass')}"
    if len(key) > _KEY_CHARACTERS_MAX:
        raise EntityConfigError(
            f"the id {entity_id[:20]!r}... is too long: a key has at most {_KEY_CHARACTERS_MAX} "
            "characters after percent-encoding, so use a hash of the id"
        )
    return key


@lru_cache(maxsize=_CACHED_MAX)
def address_of(host: str, key: str) -> Address:
    """Return the address of a region's child; a message for an entity's key activates it."""
    return Address(host, f"{REGION}/{key}")


def kind_of(key: str) -> str:
    """Return the name of the kind in a key or a shard."""
    return key.partition(":")[0]


def id_of(key: str) -> str:
    """Return the id in a key."""
    return unquote(key.partition(":")[2], errors="surrogatepass")


@lru_cache(maxsize=_CACHED_MAX)
def shard_of(key: str) -> str:
    """Return the name of an entity's shard."""
    return f"{kind_of(key)}:{crc32(key.encode()) % _SHARDS}"


class Placement:
    """Maps entities to the hosts of one view."""

    def __init__(self, view: View) -> None:
        self.view = view
        self._owners: dict[str, str | None] = {}

    def owner(self, key: str) -> str | None:
        """Return the host that runs an entity; None if no host has its kind."""
        return self._owner_of_shard(shard_of(key))

    def shards(self, host: str) -> list[str]:
        """Return the shards that belong to a host."""
        kinds = [kind for one in self.view.members if one.host == host for kind in one.kinds]
        shards = (f"{kind}:{number}" for kind in kinds for number in range(_SHARDS))
        return [shard for shard in shards if self._owner_of_shard(shard) == host]

    def _owner_of_shard(self, shard: str) -> str | None:
        if shard not in self._owners:
            kind = kind_of(shard)
            self._owners[shard] = max(
                (member.host for member in self.view.members if kind in member.kinds),
                key=lambda host: blake2b(f"{host}/{shard}".encode(), digest_size=8).digest(),
                default=None,
            )
        return self._owners[shard]


NOBODY: Final = View(0, ())
"""The view before the first one has arrived."""
