"""The session of ``kactors apply``, ``delete`` and ``get``: connection, errors, exit codes."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING

import click

from kactors.cli.common.output import echo, echo_data, error_text
from kactors.errors import KactorsError

if TYPE_CHECKING:
    from kactors.client.rest import Client
    from kactors.cluster.live.kubectl.terminal import Terminal

RequestSender = Callable[["Client"], Awaitable[bool]]


def run(data: Path, timeout: float, send_requests: RequestSender) -> None:
    """Connect to the cluster, and run ``send_requests``; exit with 1 if it returns False.

    Raises:
        UsageError: the arguments are invalid.
        ClickException: the cluster does not exist, or refuses the request.
    """
    import trio  # noqa: TID251 - live only

    from kactors.api.errors import ApiError
    from kactors.client.errors import ClientError
    from kactors.cluster.live.access import connect_to_cluster
    from kactors.cluster.live.data_directory import DataDirectory
    from kactors.cluster.live.kubectl.manifests import BadName
    from kactors.cluster.live.kubectl.terminal import refusal
    from kactors.transport.client_names import client_name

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
    from kactors.cluster.live.kubectl.terminal import Terminal

    return Terminal(functools.partial(echo_data, nl=False), functools.partial(echo, err=True))


def _warn(warning: str) -> None:
    echo(f"Warning: {warning}", err=True)
