"""``kactors apply`` and ``kactors delete``: change many objects, and report on each."""

from collections.abc import Callable

from kactors.api.errors import ApiError, MalformedPatch, NotFound, PatchConflict
from kactors.api.meta import name_of, namespace_of
from kactors.api.redaction import Redactor
from kactors.api.resource import Resource
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.live.kubectl.apply import apply_manifest, client_of, delete_object, until_gone
from kactors.cluster.live.kubectl.manifests import (
    BadManifest,
    BadName,
    label_of,
    parse_names,
    read_manifests,
)
from kactors.cluster.live.kubectl.terminal import Terminal, refusal
from kactors.errors import KactorsError

Target = tuple[Resource, str, str]


async def apply_files(
    client: Client, terminal: Terminal, files: tuple[str, ...], namespace: str, *, overwrite: bool
) -> bool:
    """Apply the manifests of files; return whether all were accepted."""
    unknown: list[BadManifest] = []
    manifests = [
        manifest for file in files for manifest in read_manifests(file, namespace, unknown.append)
    ]
    if not manifests and not unknown:
        raise KactorsError("the files have no objects: give manifests with -f")
    for left_out in unknown:
        terminal.error(str(left_out))
    succeeded = not unknown
    for manifest in manifests:
        redactor = Redactor(manifest.obj)
        try:
            done = await apply_manifest(client, manifest, overwrite=overwrite, redactor=redactor)
        except (ApiError, ClientError, MalformedPatch, PatchConflict) as problem:
            terminal.error(f"{manifest.location}: {redactor.mask(refusal(problem))}")
            succeeded = False
        else:
            terminal.line(f"{manifest.label} {done}")
    return succeeded


async def delete_objects(
    client: Client,
    terminal: Terminal,
    files: tuple[str, ...],
    words: tuple[str, ...],
    namespace: str,
    *,
    ignore_not_found: bool,
    wait: bool,
) -> bool:
    """Delete the objects of files, or those that words name; return whether that succeeded."""
    unknown: list[BadManifest] = []
    targets = targets_of(files, words, namespace, unknown.append)
    for left_out in unknown:
        terminal.error(str(left_out))
    succeeded = not unknown
    going = []
    for resource, name, scope in targets:
        objects = client_of(client, resource)
        try:
            uid = await delete_object(objects, name, scope)
        except (ApiError, ClientError) as problem:
            if not (ignore_not_found and isinstance(problem, NotFound)):
                terminal.error(refusal(problem))
                succeeded = False
        else:
            kind, _, name = label_of(resource, name).partition("/")
            terminal.line(f'{kind} "{name}" deleted')
            going.append((objects, name, scope, uid))
    if wait:
        for deletion in going:
            await until_gone(*deletion)
    return succeeded


def targets_of(
    files: tuple[str, ...],
    words: tuple[str, ...],
    namespace: str,
    on_unknown: Callable[[BadManifest], None],
) -> list[Target]:
    """Return the resource, name and namespace of each object to delete, in reverse order.

    Raises:
        BadName, BadManifest: the arguments or the files are ambiguous or invalid.
    """
    if bool(files) == bool(words):
        raise BadName("give either -f FILE or KIND NAME...")
    if files:
        read = [
            manifest for file in files for manifest in read_manifests(file, namespace, on_unknown)
        ]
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
