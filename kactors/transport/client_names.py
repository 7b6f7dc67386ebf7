"""The host names of short-lived clients of a live cluster, each with a certificate of its own."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from kactors.console.terminal_text import shell_command
from kactors.errors import KactorsError

#: Certificates for clients are called so, with a number: each running client needs its own.
CLIENT_PREFIX: Final = "client-"


class NoClientName(KactorsError):
    """All certificates for clients are in use."""


@contextmanager
def client_name(certs: Path | None, name: str | None) -> Iterator[str]:
    """Yield the host name of this process: the given one, or a unique one.

    Two clients must not have the same name at the same time, because the members would consider one
    of them a restart of the other. So each uses a certificate ``client-N`` that no other process
    has locked.

    Raises:
        NoClientName: all client names are in use, or the cluster has none.
    """
    if name is not None:
        yield name
        return
    if certs is None:
        # The process ID alone is the same in many containers.
        yield f"{CLIENT_PREFIX}{os.getpid()}-{os.urandom(3).hex()}"  # noqa: TID251 - live only
        return
    keys = sorted(certs.glob(f"{CLIENT_PREFIX}*.key"))
    for key in keys:
        with key.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            yield key.stem
            return
    names = (f"{CLIENT_PREFIX}{number}" for number in range(len(keys) + 1))
    unused = next(name for name in names if certs / f"{name}.key" not in keys)
    issue = shell_command("kactors", "certs", certs, unused)
    if not keys:
        raise NoClientName(f"{certs} has no client certificate: check the path, or run `{issue}`")
    raise NoClientName(
        f"all {len(keys)} client certificates in {certs} are in use: issue another one with "
        f"`{issue}`"
    )
