"""The session of ``kactors apply``, ``delete`` and ``get``: connection, errors, exit codes."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING

import click

from kactors.cli.options import client_name
from kactors.cli.output import error_text
from kactors.errors import KactorsError

if TYPE_CHECKING:
    from kactors.client.rest import Client

DEFAULT_DATA = "kactors-data"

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
    from kactors.cluster.live.access import connect
    from kactors.cluster.live.data_directory import DataDirectory
    from kactors.cluster.live.kubectl.manifests import BadName

    directory = DataDirectory(data)

    async def play(host: str) -> bool:
        """Connect, and send the requests."""
        async with connect(directory, host, timeout=timeout, on_warning=_warn) as (_, client):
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


def _warn(warning: str) -> None:
    click.echo(f"Warning: {warning}", err=True)


def refusal(problem: Exception) -> str:
    """Return an error message in kubectl's style."""
    from kactors.api.errors import ApiError

    if isinstance(problem, ApiError):
        return f"from server ({problem.reason or problem.code}): {problem}"
    return str(problem)
