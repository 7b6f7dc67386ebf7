"""The session of ``kactors apply``, ``delete`` and ``get``: connection, errors, exit codes."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable
from pathlib import Path

import click
lazy import trio  # noqa: TID251 - live only

from kactors.cli.common.output import echo, echo_data, error_text
from kactors.errors import KactorsError
lazy from kactors.api.errors import ApiError
lazy from kactors.client.errors import ClientError
lazy from kactors.client.rest import Client
lazy from kactors.cluster.live.access import connect_to_cluster
lazy from kactors.cluster.live.data_directory import DataDirectory
lazy from kactors.cluster.live.kubectl.manifests import BadName
lazy from kactors.cluster.live.kubectl.terminal import Terminal, refusal
lazy from kactors.transport.client_names import client_name

RequestSender = Callable[["Client"], Awaitable[bool]]


def run(data: Path, timeout: float, send_requests: RequestSender) -> None:
    """Connect to the cluster, and run ``send_requests``; exit with 1 if it returns False.

    Raises:
        UsageError: the arguments are invalid.
        ClickException: the cluster does not exist, or refuses the request.
    """
    directory = DataDirectory(data)

    async def play(host: str) -> bool:
        """Connect, and send the requests."""
        async with connect_to_cluster(directory, host, timeout=timeout, on_warning=_warn) as (
            _,
            client,
        ):
            return await send_requests(client)

    try:
        directory.settings()  # says best what is wrong if there is no cluster
        with client_name(directory.pki, None) as host:
            succeeded = trio.run(functools.partial(play, host))
    except BadName as problem:
        raise click.UsageError(str(problem)) from problem
    except (ApiError, ClientError) as problem:
        raise click.ClickException(refusal(problem)) from problem
    except (KactorsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem
    except KeyboardInterrupt:
        raise click.exceptions.Exit(130) from None
    if not succeeded:
        raise click.exceptions.Exit(1)


def terminal() -> Terminal:
    """Return the streams of this command."""
    return Terminal(functools.partial(echo_data, nl=False), functools.partial(echo, err=True))


def _warn(warning: str) -> None:
    echo(f"Warning: {warning}", err=True)
