"""``kactors delete``: delete objects."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import click

from kactors.cli.common.options import data_option, namespace_option, timeout_option
from kactors.cli.live_cluster.kubectl_session import run, terminal
lazy from kactors.cluster.live.kubectl.changes import delete_objects


@click.command()
@click.argument("words", nargs=-1, metavar="[KIND NAME... | KIND/NAME...]")
@click.option(
    "-f",
    "--filename",
    "files",
    multiple=True,
    metavar="FILE",
    help="File or directory with manifests of the objects to delete; '-' reads standard input.",
)
@click.option("--ignore-not-found", is_flag=True, help="Ignore objects that do not exist.")
@click.option(
    "--wait/--no-wait",
    default=True,
    show_default=True,
    help="Wait until the objects no longer exist.",
)
@namespace_option
@data_option
@timeout_option
def delete(
    words: tuple[str, ...],
    files: tuple[str, ...],
    ignore_not_found: bool,
    wait: bool,
    namespace: str,
    data: Path,
    timeout: float,
) -> None:
    """Delete objects by name or by manifest.

    Objects of manifests are deleted in reverse order.

    Examples:
      kactors delete pod web-7 -n shop
      kactors delete -f web.yaml --ignore-not-found

    Exit status:
      0  all objects are deleted
      1  an object does not exist, or the API server refused
      2  usage error
    """
    run(
        data,
        timeout,
        partial(
            delete_objects,
            terminal=terminal(),
            files=files,
            words=words,
            namespace=namespace,
            ignore_not_found=ignore_not_found,
            wait=wait,
        ),
    )
