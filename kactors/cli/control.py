"""The connection of ``kactors etcdctl`` to the cluster, and the output of responses."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final

import attrs
import click

from kactors.errors import KactorsError

if TYPE_CHECKING:
    from kactors.etcd.client import EtcdClient
    from kactors.transport.envelope import Address
    from kactors.transport.tls import TlsConfig

#: Exit statuses beyond click's own (1 for a refusal, 2 for wrong usage).
EXIT_UNKNOWN: Final = 3
EXIT_UNAVAILABLE: Final = 4

RequestSender = Callable[["EtcdClient"], Awaitable[None]]


@attrs.frozen
class Control:
    """The context that the commands of a group share.

    Attributes:
        as_json: whether to print JSON.
    """

    endpoints: dict[str, str]
    as_json: bool
    _host: str
    _tls: TlsConfig | None
    _timeout: float

    @property
    def addresses(self) -> list[Address]:
        """Return the addresses of the members."""
        from kactors.transport.envelope import Address

        return [Address(host, "etcd") for host in self.endpoints]

    def run(self, send_requests: RequestSender) -> None:
        """Connect to the cluster, and run ``send_requests`` with the connection.

        Raises:
            ClickException: the cluster refused.
            Exit: the outcome is unknown, or there was no answer; standard error says which.
        """
        import trio  # noqa: TID251 - live only

        from kactors.actors.errors import RequestError
        from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
        from kactors.etcd.process import connect

        async def play() -> None:
            """Connect, and send the requests."""
            async with connect(
                self.endpoints, host=self._host, tls=self._tls, timeout=self._timeout
            ) as client:
                await send_requests(client)

        try:
            trio.run(play)
        except OutcomeUnknown as problem:
            click.echo(f"Unknown: {problem}", err=True)
            raise click.exceptions.Exit(EXIT_UNKNOWN) from problem
        except (ClusterUnavailable, RequestError) as problem:
            click.echo(f"Unavailable: {problem}", err=True)
            raise click.exceptions.Exit(EXIT_UNAVAILABLE) from problem
        except KactorsError as problem:
            raise click.ClickException(str(problem)) from problem
        except KeyboardInterrupt:
            raise click.exceptions.Exit(130) from None

    def show(self, answer: object, text: str) -> None:
        """Print a response: as one line of JSON, or as text unless that is empty."""
        if self.as_json:
            click.echo(json.dumps(plain(answer)))
        elif text:
            click.echo(text)


def plain(value: Any) -> Any:
    """Convert a response to JSON values, with escaped bytes."""
    if isinstance(value, bytes):
        return text_of(value)
    if isinstance(value, tuple) and hasattr(value, "_asdict"):
        return {name: plain(field) for name, field in value._asdict().items()}
    if isinstance(value, list | tuple):
        return [plain(item) for item in value]
    if attrs.has(type(value)):
        return {
            field.name: plain(getattr(value, field.name))
            for field in attrs.fields(type(value))
            if field.repr
        }
    return value


def text_of(data: bytes) -> str:
    """Decode bytes as UTF-8, with other bytes escaped."""
    return data.decode("utf-8", "backslashreplace")
