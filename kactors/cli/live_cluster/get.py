"""``kactors get``: display objects."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import click

from kactors.cli.common.options import data_option, namespace_option, timeout_option
from kactors.cli.live_cluster.kubectl_session import run, terminal
from kactors.cluster.live.kubectl.output_format import OutputFormat
lazy from kactors.cluster.live.kubectl.get import Query, get_objects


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
    query = Query(
        namespace=None if all_namespaces else namespace or "default",
        labels=labels,
        fields=fields,
        form=OutputFormat(form),
        watches=watches,
        terminal=terminal(),
    )
    run(data, timeout, partial(get_objects, query=query, words=words))
