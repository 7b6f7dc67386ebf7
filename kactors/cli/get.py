"""``kactors get``: display objects."""

from __future__ import annotations

import time  # noqa: TID251 - a command of the live world: objects have an age
from pathlib import Path
from typing import TYPE_CHECKING

import attrs
import click

from kactors.cli.kubectl_session import refusal, run
from kactors.cli.options import data_option, namespace_option, timeout_option
from kactors.cluster.live.kubectl.output_format import OutputFormat

if TYPE_CHECKING:
    from kactors.api.objects import Object
    from kactors.client.rest import Client
    from kactors.cluster.live.kubectl.manifests import ObjectArguments
    from kactors.cluster.live.kubectl.output import Printer


@attrs.frozen(kw_only=True)
class Query:
    """The selected objects and the output format.

    Attributes:
        namespace: the namespace of the objects; ``None`` for all.
        labels, fields: selectors.
    """

    namespace: str | None
    labels: str
    fields: str
    form: OutputFormat

    def where(self, asked: ObjectArguments) -> str:
        """Return the namespace of a request; empty for all, and for cluster-scoped kinds."""
        return (self.namespace or "") if asked.resource.namespaced else ""

    def printer(self, asked: ObjectArguments, *, prefix: bool) -> Printer:
        """Return the table printer for a resource."""
        from kactors.cluster.live.kubectl.output import Printer

        return Printer(
            asked.resource,
            wide=self.form is OutputFormat.WIDE,
            namespaces=self.namespace is None and asked.resource.namespaced,
            prefix=prefix,
        )


async def read(
    client: Client, query: Query, asked: ObjectArguments
) -> tuple[list[Object], int, bool]:
    """Return the objects, the revision of a list, and whether all named ones exist."""
    from kactors.api.errors import NotFound
    from kactors.cluster.live.kubectl.apply import client_of

    objects = client_of(client, asked.resource)
    if not asked.names:
        listed = await objects.list(
            query.where(asked), label_selector=query.labels, field_selector=query.fields
        )
        return [_complete(obj, asked) for obj in listed.items], listed.revision, True
    fetched: list[Object] = []
    for name in asked.names:
        try:
            fetched.append(_complete(await objects.get(name, query.where(asked)), asked))
        except NotFound as problem:
            click.echo(f"Error: {refusal(problem)}", err=True)
    return fetched, 0, len(fetched) == len(asked.names)


def _complete(obj: Object, asked: ObjectArguments) -> Object:
    """Return an object with ``apiVersion`` and ``kind`` as its first fields."""
    resource = asked.resource
    return {"apiVersion": resource.api_version, "kind": resource.kind, **obj}


def show_tables(query: Query, listings: list[tuple[ObjectArguments, list[Object]]]) -> None:
    """Print a table for each resource with objects."""
    shown = [(asked, objects) for asked, objects in listings if objects]
    for index, (asked, objects) in enumerate(shown):
        printer = query.printer(asked, prefix=len(listings) > 1)
        if index:
            click.echo()
        click.echo("\n".join(printer.lines(objects, time.time_ns())))
    if not shown:
        scope = "" if query.namespace is None else f" in {query.namespace} namespace"
        if not any(asked.resource.namespaced for asked, _ in listings):
            scope = ""
        click.echo(f"No resources found{scope}.", err=True)


def show(
    query: Query, listings: list[tuple[ObjectArguments, list[Object]]], *, single: bool
) -> None:
    """Print the objects: a single one directly, several as a List."""
    from kactors.cluster.live.kubectl.output import Printer, document

    objects = [obj for _, listed in listings for obj in listed]
    if query.form is OutputFormat.NAME:
        for asked, of_resource in listings:
            for obj in of_resource:
                click.echo(Printer(asked.resource).name(obj))
    elif not query.form.tabular:
        if single and objects:
            click.echo(document(objects[0], query.form), nl=False)
        elif not single:
            whole = {"apiVersion": "v1", "kind": "List", "items": objects}
            click.echo(document(whole, query.form), nl=False)
    elif objects or not any(asked.names for asked, _ in listings):
        show_tables(query, listings)


async def watch(client: Client, query: Query, asked: ObjectArguments) -> None:
    """Print the objects, and then every change until interrupted."""
    from kactors.cluster.live.kubectl.apply import client_of, follow
    from kactors.cluster.live.kubectl.output import document

    fields = query.fields
    if asked.names:
        fields = ",".join(filter(None, (fields, f"metadata.name={asked.names[0]}")))
    objects = client_of(client, asked.resource)
    scope = query.where(asked)
    listed = await objects.list(scope, label_selector=query.labels, field_selector=fields)
    printer = query.printer(asked, prefix=False)

    def show_some(batch: list[Object]) -> None:
        if query.form.tabular:
            click.echo("\n".join(printer.lines(batch, time.time_ns())))
            return
        for obj in batch:
            named = query.form is OutputFormat.NAME
            click.echo(printer.name(obj) if named else document(obj, query.form), nl=named)

    show_some([_complete(obj, asked) for obj in listed.items])
    async for event in follow(
        objects, scope, revision=listed.revision, label_selector=query.labels, field_selector=fields
    ):
        show_some([_complete(event.object, asked)])


@click.command()
@click.argument("words", nargs=-1, required=True, metavar="KIND[,KIND...] [NAME...] | KIND/NAME...")
@namespace_option
@click.option("-A", "--all-namespaces", is_flag=True, help="Show objects of all namespaces.")
@click.option(
    "-l",
    "--selector",
    "labels",
    default="",
    metavar="SELECTOR",
    help="Label selector, such as app=web,tier!=db,env in (test,dev),!old.",
)
@click.option(
    "--field-selector",
    "fields",
    default="",
    metavar="SELECTOR",
    help="Field selector, such as status.phase=Running.",
)
@click.option(
    "-o",
    "--output",
    "form",
    type=click.Choice([form.value for form in OutputFormat]),
    default=OutputFormat.TABLE.value,
    show_default=True,
    help="Output format.",
)
@click.option("-w", "--watch", "watches", is_flag=True, help="Watch for changes after listing.")
@data_option
@timeout_option
def get(
    words: tuple[str, ...],
    namespace: str,
    all_namespaces: bool,
    labels: str,
    fields: str,
    form: str,
    watches: bool,
    data: Path,
    timeout: float,
) -> None:
    """Display one or many objects of the cluster in a data directory.

    Examples:
      kactors get pods -A -o wide
      kactors get deploy/web -n shop -o yaml
      kactors get nodes -l topology.kubernetes.io/zone=a --watch

    Exit status:
      0  everything was found
      1  an object does not exist, or the API server refused
      2  usage error
    """
    from kactors.cluster.live.kubectl.manifests import BadName, parse_names

    query = Query(
        namespace=None if all_namespaces else namespace or "default",
        labels=labels,
        fields=fields,
        form=OutputFormat(form),
    )

    async def send_requests(client: Client) -> bool:
        asked = parse_names(words)
        named = any(arguments.names for arguments in asked)
        if named and all_namespaces:
            raise BadName("an object has its name in one namespace: say which, instead of -A")
        if named and (labels or fields):
            raise BadName("give names or selectors, not both")
        if watches:
            if len(asked) != 1 or len(asked[0].names) > 1:
                raise BadName("only one kind, or one object, can be watched")
            await watch(client, query, asked[0])
        listings, complete = [], True
        for requested in asked:
            objects, _, all_there = await read(client, query, requested)
            listings.append((requested, objects))
            complete = complete and all_there
        single = len(asked) == 1 and len(asked[0].names) == 1
        show(query, listings, single=single)
        return complete

    run(data, timeout, send_requests)
