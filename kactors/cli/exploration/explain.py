"""``kactors explain``: the scheduler's view of every node for one pod."""

from pathlib import Path
from typing import IO

import click

from kactors.cli.common.options import json_option, namespace_option, seed_option
lazy from kactors.cli.exploration.whatif import open_dump, problems_end, show_answer, show_notes
lazy from kactors.whatif.config_file import read_config


@click.command()
@click.argument(
    "files",
    metavar="FILE...",
    type=click.Path(exists=True, dir_okay=False, allow_dash=True),
    nargs=-1,
    required=True,
)
@click.argument("pod")
@click.option(
    "--config",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    metavar="FILE",
    help="KubeSchedulerConfiguration to use.  [default: the default scheduler]",
)
@namespace_option
@seed_option
@json_option
def explain(
    files: tuple[str, ...],
    pod: str,
    config: Path | None,
    namespace: str,
    seed: int,
    json_file: IO[str] | None,
) -> None:
    """Explain why the scheduler puts a pod on its node, or on none.

    The command schedules the pod again, with all other pods where they are. It shows the score of
    every node or the filter that rejects it, and then where the pod would go, or what would have to
    change. FILE is a dump of a cluster, as for `kactors whatif`.

    Examples:
      kactors explain prod.json web-7 -n shop
      kactors explain prod.json shop/web-7 --config scheduler.yaml
    """
    with problems_end():
        answer = open_dump(files, read_config(config, show_notes), seed).explain(pod, namespace)
    show_answer(answer, json_file)
