"""``kactors apply``: create or change objects from files."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import click

from kactors.cli.common.options import data_option, namespace_option, timeout_option
from kactors.cli.live_cluster.kubectl_session import run, terminal
lazy from kactors.cluster.live.kubectl.changes import apply_files


@click.command()
@click.option(
    "-f",
    "--filename",
    "files",
    multiple=True,
    required=True,
    metavar="FILE",
    help="File or directory with manifests in YAML or JSON; '-' reads standard input.",
)
@click.option(
    "--overwrite",
    type=bool,
    default=True,
    is_flag=False,
    flag_value=True,
    show_default=True,
    help="Replace fields that others have changed since the last apply. If false, that is an "
    "error, and the object stays as it is.",
)
@namespace_option
@data_option
@timeout_option
def apply(
    files: tuple[str, ...], namespace: str, data: Path, timeout: float, *, overwrite: bool
) -> None:
    """Create or change objects from manifests.

    Fields that an earlier apply has set and the manifest no longer has are removed; fields that
    others have set stay. All files are read before the first object is changed. Objects of unknown
    kinds are reported and skipped.

    Examples:
      kactors apply -f web.yaml
      kactors apply -f manifests/ -n shop

    Exit status:
      0  all objects are applied
      1  an object was refused, or its kind is unknown
      2  usage error
    """
    run(
        data,
        timeout,
        partial(
            apply_files, terminal=terminal(), files=files, namespace=namespace, overwrite=overwrite
        ),
    )
