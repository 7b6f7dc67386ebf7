"""``kactors delete``: delete objects."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from kactors.cli.kubectl_session import refusal, run
from kactors.cli.options import data_option, namespace_option, timeout_option

if TYPE_CHECKING:
    from kactors.api.resource import Resource
    from kactors.client.rest import Client

Target = tuple["Resource", str, str]


def targets_of(files: tuple[str, ...], words: tuple[str, ...], namespace: str) -> list[Target]:
    """Return the resource, name and namespace of each object to delete, in reverse order.

    Raises:
        BadName, BadManifest: the arguments or the files are ambiguous or invalid.
    """
    from kactors.api.meta import name_of, namespace_of
    from kactors.cluster.live.kubectl.manifests import BadName, parse_names, read_manifests

    if bool(files) == bool(words):
        raise BadName("give either -f FILE or KIND NAME...")
    if files:
        read = [manifest for file in files for manifest in read_manifests(file, namespace)]
        return [
            (manifest.resource, name_of(manifest.obj), namespace_of(manifest.obj))
            for manifest in reversed(read)
        ]
    targets: list[Target] = []
    for asked in parse_names(words):
        if not asked.names:
            raise BadName(f"name the {asked.resource.plural} to delete: KIND NAME...")
        scope = (namespace or "default") if asked.resource.namespaced else ""
        targets += [(asked.resource, name, scope) for name in asked.names]
    return targets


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

    Objects of manifests are deleted in the opposite order, the last one first.

    Examples:
      kactors delete pod web-7 -n shop
      kactors delete -f web.yaml --ignore-not-found

    Exit status:
      0  all objects are deleted
      1  an object does not exist, or the API server refused
      2  usage error
    """
    from kactors.api.errors import ApiError, NotFound
    from kactors.client.errors import ClientError
    from kactors.cluster.live.kubectl.apply import client_of, delete_object, until_gone
    from kactors.cluster.live.kubectl.manifests import label_of

    async def send_requests(client: Client) -> bool:
        succeeded = True
        going = []
        for resource, name, scope in targets_of(files, words, namespace):
            objects = client_of(client, resource)
            try:
                uid = await delete_object(objects, name, scope)
            except (ApiError, ClientError) as problem:
                if not (ignore_not_found and isinstance(problem, NotFound)):
                    click.echo(f"Error: {refusal(problem)}", err=True)
                    succeeded = False
            else:
                kind, _, name = label_of(resource, name).partition("/")
                click.echo(f'{kind} "{name}" deleted')
                going.append((objects, name, scope, uid))
        if wait:
            for deletion in going:
                await until_gone(*deletion)
        return succeeded

    run(data, timeout, send_requests)
