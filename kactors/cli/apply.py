"""``kactors apply``: create or change objects from files."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from kactors.cli.kubectl_session import refusal, run
from kactors.cli.options import data_option, namespace_option, timeout_option

if TYPE_CHECKING:
    from kactors.client.rest import Client
    from kactors.cluster.live.kubectl.manifests import BadManifest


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
    from kactors.api.errors import ApiError, PatchConflict
    from kactors.client.errors import ClientError
    from kactors.cluster.live.kubectl.apply import apply_manifest
    from kactors.cluster.live.kubectl.manifests import read_manifests

    async def send_requests(client: Client) -> bool:
        unknown: list[BadManifest] = []
        manifests = [
            manifest
            for file in files
            for manifest in read_manifests(file, namespace, unknown.append)
        ]
        if not manifests and not unknown:
            raise click.ClickException("the files have no objects: give manifests with -f")
        for left_out in unknown:
            click.echo(f"Error: {left_out}", err=True)
        succeeded = not unknown
        for manifest in manifests:
            try:
                done = await apply_manifest(client, manifest, overwrite=overwrite)
            except (ApiError, ClientError, PatchConflict) as problem:
                click.echo(f"Error: {manifest.location}: {refusal(problem)}", err=True)
                succeeded = False
            else:
                click.echo(f"{manifest.label} {done}")
        return succeeded

    run(data, timeout, send_requests)
