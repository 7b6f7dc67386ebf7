"""``kactors get``: reads or watches objects, and prints them."""

import time  # noqa: TID251 - live only: objects have an age
from collections.abc import Sequence
from itertools import count

import attrs

from kactors.api.errors import NotFound
from kactors.api.objects import Object
from kactors.client.rest import Client
from kactors.cluster.live.kubectl.apply import client_of, follow
from kactors.cluster.live.kubectl.manifests import BadName, ObjectArguments, parse_names
from kactors.cluster.live.kubectl.output import Printer, document
from kactors.cluster.live.kubectl.output_format import OutputFormat
from kactors.cluster.live.kubectl.terminal import Terminal, refusal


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
    watches: bool
    terminal: Terminal

    def where(self, asked: ObjectArguments) -> str:
        """Return the namespace of a request; empty for all, and for cluster-scoped kinds."""
        return (self.namespace or "") if asked.resource.namespaced else ""

    def printer(self, asked: ObjectArguments, *, prefix: bool) -> Printer:
        """Return the table printer for a resource."""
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
            query.terminal.error(refusal(problem))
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
            query.terminal.write("\n")
        query.terminal.line("\n".join(printer.lines(objects, time.time_ns())))
    if not shown:
        scope = "" if query.namespace is None else f" in {query.namespace} namespace"
        if not any(asked.resource.namespaced for asked, _ in listings):
            scope = ""
        query.terminal.warn(f"No resources found{scope}.")


def show(
    query: Query, listings: list[tuple[ObjectArguments, list[Object]]], *, single: bool
) -> None:
    """Print the objects: a single one directly, several as a List."""
    objects = [obj for _, listed in listings for obj in listed]
    if query.form is OutputFormat.NAME:
        for asked, of_resource in listings:
            for obj in of_resource:
                query.terminal.line(Printer(asked.resource).name(obj))
    elif not query.form.tabular:
        if single and objects:
            query.terminal.write(document(objects[0], query.form))
        elif not single:
            whole = {"apiVersion": "v1", "kind": "List", "items": objects}
            query.terminal.write(document(whole, query.form))
    elif objects or not any(asked.names for asked, _ in listings):
        show_tables(query, listings)


async def watch(client: Client, query: Query, asked: ObjectArguments) -> None:
    """Print the objects, and then every change until interrupted."""
    fields = query.fields
    if asked.names:
        fields = ",".join(filter(None, (fields, f"metadata.name={asked.names[0]}")))
    objects = client_of(client, asked.resource)
    scope = query.where(asked)
    listed = await objects.list(scope, label_selector=query.labels, field_selector=fields)
    printer = query.printer(asked, prefix=False)
    documents = count()

    def show_some(batch: list[Object]) -> None:
        if query.form.tabular:
            query.terminal.line("\n".join(printer.lines(batch, time.time_ns())))
            return
        for obj in batch:
            if query.form is OutputFormat.YAML and next(documents):
                query.terminal.line("---")
            named = query.form is OutputFormat.NAME
            query.terminal.write(f"{printer.name(obj)}\n" if named else document(obj, query.form))

    show_some([_complete(obj, asked) for obj in listed.items])
    async for event in follow(
        objects, scope, revision=listed.revision, label_selector=query.labels, field_selector=fields
    ):
        show_some([_complete(event.object, asked)])


async def get_objects(client: Client, query: Query, words: Sequence[str]) -> bool:
    """Print the objects that the words of a command name; return whether all exist.

    Raises:
        BadName: the words are malformed, or do not go with the query.
    """
    asked = parse_names(words)
    named = any(arguments.names for arguments in asked)
    namespaced = any(arguments.resource.namespaced for arguments in asked)
    if named and namespaced and query.namespace is None:
        raise BadName("an object cannot be found by name in all namespaces: use -n instead of -A")
    if named and (query.labels or query.fields):
        raise BadName("give names or selectors, not both")
    if query.watches:
        if len(asked) != 1 or len(asked[0].names) > 1:
            raise BadName("only one kind, or one object, can be watched: run one command for each")
        if named:
            _, _, exists = await read(client, query, asked[0])
            if not exists:
                return False
        await watch(client, query, asked[0])
    listings, complete = [], True
    for requested in asked:
        objects, _, all_there = await read(client, query, requested)
        listings.append((requested, objects))
        complete = complete and all_there
    single = len(asked) == 1 and len(asked[0].names) == 1
    show(query, listings, single=single)
    return complete
