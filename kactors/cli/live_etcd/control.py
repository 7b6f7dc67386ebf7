"""The connection of ``kactors etcdctl`` to the cluster, and the output of responses."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, Final

import attrs
import click
lazy import trio  # noqa: TID251 - live only

from kactors.cli.common.options import ENDPOINTS, tls_for
from kactors.cli.common.output import echo, echo_data
from kactors.errors import KactorsError
lazy from kactors.actors.errors import RequestError
lazy from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
lazy from kactors.etcd.ctl.output import BadArgument, EndpointsSilent, Session, plain
lazy from kactors.etcd.process import connect
lazy from kactors.transport.client_names import client_name
lazy from kactors.transport.envelope import Address
lazy from kactors.transport.tls import TlsConfig

#: Exit statuses beyond click's own (1 for a refusal, 2 for wrong usage).
EXIT_UNKNOWN: Final = 3
EXIT_UNAVAILABLE: Final = 4


@attrs.frozen
class Control:
    """The options of ``etcdctl``. They are checked on use, so that a command's help needs none."""

    endpoints: dict[str, str]
    as_json: bool
    _certs: Path | None
    _insecure: bool
    _client: str | None
    _timeout: float

    def run(self, operation: str, /, **arguments: Any) -> None:
        """Connect to the cluster, and run an operation of `kactors.etcd.ctl` with its arguments.

        The operation is given by name, such as ``keys.put``, so that the help need not import it.

        Raises:
            ClickException: the cluster refused.
            Exit: the outcome is unknown, or there was no answer; standard error says which.
        """
        if not self.endpoints:
            raise click.UsageError(f"give --endpoints {ENDPOINTS}, or set KACTORS_ETCD_ENDPOINTS")

        async def send_requests(name: str, tls: TlsConfig | None) -> None:
            """Connect, and send the requests."""
            async with connect(self.endpoints, host=name, tls=tls, timeout=self._timeout) as client:
                addresses = [Address(host, "etcd") for host in self.endpoints]
                warn = partial(echo, err=True)
                function = resolve_name(f"kactors.etcd.ctl.{operation}")
                await function(Session(client, addresses, self.show, warn), **arguments)

        try:
            with client_name(self._certs, self._client) as name:
                trio.run(send_requests, name, tls_for(name, self._certs, insecure=self._insecure))
        except BadArgument as problem:
            raise click.UsageError(str(problem)) from problem
        except EndpointsSilent as problem:
            raise click.exceptions.Exit(EXIT_UNAVAILABLE) from problem
        except OutcomeUnknown as problem:
            echo(f"Unknown: {problem}", err=True)
            raise click.exceptions.Exit(EXIT_UNKNOWN) from problem
        except (ClusterUnavailable, RequestError) as problem:
            echo(f"Unavailable: {problem}", err=True)
            raise click.exceptions.Exit(EXIT_UNAVAILABLE) from problem
        except KactorsError as problem:
            raise click.ClickException(str(problem)) from problem
        except KeyboardInterrupt:
            raise click.exceptions.Exit(130) from None

    def show(self, answer: object, text: str) -> None:
        """Print a response: as one line of JSON, or as text unless that is empty."""
        if self.as_json:
            echo(json.dumps(plain(answer)))
        elif text:
            echo_data(text)
