"""The client of the audit webhook, which receives lists of events over HTTP.

Source: ``staging/src/k8s.io/apiserver/plugin/pkg/audit/webhook/webhook.go`` of Kubernetes, and
``pkg/util/webhook/webhook.go`` beside it.
"""

from collections.abc import Sequence
from typing import Final
from urllib.parse import urlsplit

from kactors.apiserver.audit.output_config import AuditEndpoint
from kactors.errors import KactorsError
from kactors.runtime import Random, current_host, sleep
from kactors.transport.http.client import HttpClient
from kactors.transport.streams import network_of

_TIMEOUT: Final = 30.0
_TRIES: Final = 5
#: Each pause is that much longer than the one before, and is stretched by up to this share.
_FACTOR, _JITTER = 1.5, 0.2
_HEAD: Final = b'{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":['


class AuditWebhook:
    """The client of an audit webhook, running on the current host.

    Args:
        target: the server and the credentials.
        initial_backoff: the delay before the first retry, in seconds.
        random: adds jitter to the delays.
    """

    def __init__(self, target: AuditEndpoint, initial_backoff: float, random: Random) -> None:
        parts = urlsplit(target.server)
        port = parts.port or (80 if target.tls is None else 443)
        self._client = HttpClient(
            network_of(current_host()),
            parts.hostname or "",
            port,
            tls=target.tls,
            server_name=target.server_name or None,
        )
        self._path = f"{parts.path.rstrip('/') or '/'}?timeout=30s"
        self._headers = ((b"content-type", b"application/json"), *target.headers)
        self._initial_backoff = initial_backoff
        self._random = random

    async def send(self, events: Sequence[bytes]) -> str:
        """Send events with up to five attempts; return the last error, or an empty string."""
        body = _HEAD + b",".join(event.rstrip(b"\n") for event in events) + b"]}"
        pause = self._initial_backoff
        problem = await self._post(body)
        for _ in range(_TRIES - 1):
            if not problem:
                break
            await sleep(pause * (1 + _JITTER * self._random.random()))
            pause *= _FACTOR
            problem = await self._post(body)
        return problem

    async def aclose(self) -> None:
        """Close all connections."""
        await self._client.aclose()

    async def _post(self, body: bytes) -> str:
        """Send a list of events once; return the error, or an empty string."""
        try:
            answer = await self._client.request(
                "POST", self._path, headers=self._headers, body=body, timeout=_TIMEOUT
            )
        except (KactorsError, OSError) as problem:
            return str(problem) or type(problem).__name__
        if 200 <= answer.status < 300:
            return ""
        text = answer.body[:1024].decode(errors="replace").strip()
        return f"the server answered with status {answer.status}: {text}"
