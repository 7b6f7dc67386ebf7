"""Unix sockets: the same frames between processes of one machine and one user."""

import os
import socket
import stat
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from kactors.runtime.live.backend import current_backend
from kactors.system import platforms
from kactors.transport.connection import StreamOptions
from kactors.transport.errors import EndpointError, OtherUser
from kactors.transport.stream_transport import StreamTransport

_BACKLOG = 1024
_SCHEME: Final = "unix:"


def socket_path(endpoint: str) -> Path:
    """Return the path of ``unix:<path>``.

    Raises:
        EndpointError: the text is malformed, or the path is too long for a socket.
    """
    path = endpoint.removeprefix(_SCHEME)
    if not endpoint.startswith(_SCHEME) or not path or "\0" in path:
        raise EndpointError(f"a unix endpoint is written unix:/some/path, not {endpoint!r}")
    longest = platforms.UNIX_PATH_BYTES_MAX
    if len(os.fsencode(path)) > longest:
        raise EndpointError(
            f"a unix socket's path has at most {longest} bytes: choose one shorter than {path!r}"
        )
    return Path(path)


class UnixTransport(StreamTransport):
    """Carries the envelopes of one host over unix sockets.

    Only the owner can use the socket's file, and connections of other users are refused. But
    processes of the same user can claim to be any host.

    Args:
        host: the host whose envelopes these are.
        incarnation: the host's incarnation, which increases with each restart.
        listen: ``unix:<path>`` to listen at; None for a host that only dials. A file left
            there by a process that died is replaced.
        peers: the address book, ``{host: "unix:<path>"}``.
        options: timeouts and limits.
        seed: the seed from which the jitter of the backoff is drawn.

    Raises:
        EndpointError: an endpoint is not of the form ``unix:<path>``.
    """

    def __init__(
        self,
        *,
        host: str,
        incarnation: int,
        listen: str | None,
        peers: Mapping[str, str],
        options: StreamOptions = StreamOptions(),  # noqa: B008 - frozen
        seed: int = 0,
    ) -> None:
        super().__init__(
            host=host,
            incarnation=incarnation,
            listen=listen,
            peers=peers,
            tls=None,
            options=options,
            seed=seed,
        )

    def _check(self, endpoint: str) -> None:
        """Raise `EndpointError` unless ``endpoint`` is ``unix:<path>``."""
        socket_path(endpoint)

    async def _listen(self, endpoint: str) -> list[socket.socket]:
        path = socket_path(endpoint)
        _remove_stale(path)
        listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            listening.setblocking(False)
            listening.bind(str(path))
            path.chmod(0o600)  # before any connection can be accepted
            listening.listen(_BACKLOG)
        except OSError as error:
            listening.close()
            raise EndpointError(
                f"cannot listen at {endpoint}: {error}; choose another path, or end whatever has it"
            ) from error
        return [listening]

    async def _connect(self, endpoint: str) -> socket.socket:
        return await current_backend().connect_unix(str(socket_path(endpoint)))

    def _tune(self, connected: socket.socket) -> None:
        """Refuse a peer that runs as another user."""
        if (user := platforms.peer_user(connected)) != os.geteuid():
            raise OtherUser(f"the peer runs as user {user}, this process as {os.geteuid()}")

    def _name(self, listening: socket.socket) -> str:
        """Return the endpoint of a listening socket."""
        return f"{_SCHEME}{listening.getsockname()}"

    def _unlisten(self, listening: socket.socket) -> None:
        path = Path(listening.getsockname())
        listening.close()
        _remove_stale(path)


def _remove_stale(path: Path) -> None:
    """Remove a socket at which nothing listens; leave everything else alone."""
    try:
        if not stat.S_ISSOCK(path.lstat().st_mode):
            return
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
            probe.setblocking(False)
            probe.connect(str(path))
    except ConnectionRefusedError:
        path.unlink(missing_ok=True)
    except OSError:
        return  # not there, or alive and busy: bind reports the error
