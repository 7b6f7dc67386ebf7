"""``kactors whatif``: answers questions about a cluster from a dump."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any, Final

import attrs
import click

from kactors.cli.common.options import DURATION, json_option, namespace_option, seed_option
from kactors.cli.common.output import echo, error_text
from kactors.cli.common.progress import progress
from kactors.console.safe_output import is_stdout, write_json
from kactors.errors import KactorsError
lazy from kactors.api.dumps.dump import read_dump
lazy from kactors.scheduler.config import SchedulerConfig
lazy from kactors.whatif.cluster import DumpedCluster
lazy from kactors.whatif.config_file import read_config
lazy from kactors.whatif.table import Table
lazy from kactors.whatif.text import Answer, lines_of


@contextmanager
def problems_end() -> Iterator[None]:
    """Convert errors of the user to messages, and end the command."""
    try:
        yield
    except (KactorsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem


def open_dump(
    files: Sequence[str] | str, config: SchedulerConfig | None = None, seed: int = 0
) -> DumpedCluster:
    """Read the files of a dump, and print a summary."""
    files = (files,) if isinstance(files, str) else files
    with progress(f"reading objects of {', '.join(files)}") as shown:
        dump = read_dump(*files, on_progress=lambda count: shown.advance(count - shown.done))
    nodes, pods = len(dump.of("Node")), len(dump.of("Pod"))
    pending = sum(not pod["spec"].get("nodeName") for pod in dump.of("Pod"))
    waiting = f", {pending:,} of them pending" if pending else ""
    echo(f"{nodes:,} nodes, {pods:,} pods{waiting}", err=True)
    show_notes(dump.summary())
    return DumpedCluster(dump, config, seed=seed)


def show_notes(notes: Iterator[str] | Sequence[str]) -> None:
    """Print the assumptions of an answer to standard error."""
    for note in notes:
        echo(f"Note: {note}", err=True)


def show_answer(answer: Answer, json_file: IO[str] | None) -> None:
    """Write an answer as JSON, and print it unless that goes to standard output."""
    show_notes(answer.notes)
    write_json(list(answer) if isinstance(answer, Table) else attrs.asdict(answer), json_file)
    if is_stdout(json_file):
        if isinstance(answer, Table) and answer.conclusion:
            echo(answer.conclusion, err=True)
        return
    for line in lines_of(answer):
        echo(line)


class _ManyFiles(click.Command):
    """A command whose option ``--add`` accepts several files."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Insert the option before each further file."""
        expanded: list[str] = []
        named = adding = False
        taken = False  # the next word is the value of an option
        valued = [one for one in self.params if isinstance(one, click.Option) and not one.is_flag]
        for arg in args:
            if taken:
                taken = False
            elif arg.startswith("-") and arg != "-":
                adding = arg.partition("=")[0] == "--add" and named
                taken = any(arg in option.opts for option in valued)
            elif adding:
                expanded.append("--add")
            else:
                named = True
            expanded.append(arg)
        return super().parse_args(ctx, expanded)


_FILE: Final = click.Path(exists=True, dir_okay=False, path_type=Path)
_DUMPS: Final = click.Path(exists=True, dir_okay=False, allow_dash=True)


@click.command(cls=_ManyFiles)
@click.argument("files", metavar="FILE...", type=_DUMPS, nargs=-1, required=True)
@click.option(
    "--add",
    multiple=True,
    type=click.Path(exists=True, path_type=Path),
    metavar="FILE...",
    help="Show where the pods of these manifests would go; nodes in them are added first.",
)
@click.option(
    "--config",
    type=_FILE,
    metavar="FILE",
    help="Reschedule all pods with this KubeSchedulerConfiguration, and compare.",
)
@click.option(
    "--against",
    type=_FILE,
    metavar="FILE",
    help="Compare --config with this configuration.  [default: the current placement]",
)
@click.option(
    "--lose",
    metavar="NODES",
    help="Lose nodes, given by name, zone or label, such as node-7 or eu-1a.",
)
@click.option(
    "--for",
    "seconds",
    metavar="DURATION",
    type=DURATION,
    default="1h",
    show_default=True,
    help="Duration of the loss for --lose.",
)
@click.option("--drain", metavar="NODE", help="Drain a node or a zone; show where its pods go.")
@click.option(
    "--fit",
    metavar="POD|FILE",
    help="Count how many more replicas of a pod in the dump, or in a manifest, would fit.",
)
@click.option("--removable", is_flag=True, help="List the nodes that could be removed together.")
@click.option(
    "--evict",
    metavar="POD",
    multiple=True,
    help="Evict a pod as a descheduler does; 'all' evicts each pod in turn.",
)
@click.option(
    "--load",
    is_flag=True,
    help="Show the load of the control plane, its headroom, and the effect of tenfold growth.",
)
@click.option(
    "--metrics",
    multiple=True,
    type=_FILE,
    metavar="FILE",
    help="For --load: the output of `kubectl get --raw /metrics`, instead of guessed rates. Give "
    "it twice for the period between two files.",
)
@click.option(
    "--metrics-period",
    metavar="DURATION",
    type=DURATION,
    help="Period that the counters of --metrics cover.  [default: read from the files]",
)
@click.option(
    "--masters",
    type=click.IntRange(min=1),
    metavar="N",
    help="For --load: number of control plane nodes.  [default: as in the dump, or 3]",
)
@click.option(
    "--cores",
    type=click.FloatRange(min=0, min_open=True),
    metavar="N",
    help="For --load: cores of each control plane node.  [default: as in the dump, or 8]",
)
@click.option(
    "--memory-gib",
    type=click.FloatRange(min=0, min_open=True),
    metavar="N",
    help="For --load: GiB of each control plane node.  [default: as in the dump, or 32]",
)
@namespace_option
@seed_option
@json_option
def whatif(
    files: tuple[str, ...],
    add: tuple[Path, ...],
    config: Path | None,
    against: Path | None,
    namespace: str,
    seed: int,
    json_file: IO[str] | None,
    **asked: Any,
) -> None:
    """Answer what-if questions about a cluster from a dump of it.

    Nothing is changed anywhere. FILE is the output of `kubectl get ... -A -o yaml` or `-o json`,
    which may be compressed; `-` reads standard input. Ask one question at a time. Notes list the
    assumptions of an answer. Together with another question, --config sets the scheduler.

    Examples:
      kubectl get nodes,pods,deployments,pdb,pv,pvc -A -o json > prod.json
      kactors whatif prod.json --add new-node.yaml web.yaml
      kactors whatif prod.json --drain node-7
      kactors whatif prod.json --fit shop/web-7
      kactors whatif prod.json --load --metrics metrics.txt
    """
    questions = [bool(add), *(bool(asked[question]) for question in _QUESTIONS)]
    comparing = config is not None and not any(questions)
    if sum(questions) + comparing != 1:
        raise click.UsageError(
            "ask one question: --add, --config, --lose, --drain, --fit, --removable, --evict or "
            "--load"
        )
    if not asked["load"] and any(asked[name] for name in ("metrics", "metrics_period", *_SIZES)):
        raise click.UsageError("--metrics, --masters, --cores and --memory-gib need --load")
    if asked["metrics_period"] is not None and not asked["metrics"]:
        raise click.UsageError("--metrics-period needs --metrics")
    if against is not None and not comparing:
        raise click.UsageError("--against needs --config and no other question")
    with problems_end():
        chosen = read_config(config, show_notes)
        cluster = open_dump(files, None if comparing else chosen, seed)
        with progress("simulating, in seconds of virtual time") as shown:

            def on_progress(text: str, virtual_s: float) -> None:
                shown.advance(max(0, round(virtual_s) - shown.done), text)

            answer: Answer
            if add:
                answer = cluster.add(*add, namespace=namespace)
            elif comparing and chosen is not None:
                answer = cluster.compare(chosen, read_config(against, show_notes))
            elif asked["lose"]:
                answer = cluster.lose(asked["lose"], asked["seconds"], on_progress=on_progress)
            elif asked["drain"]:
                answer = cluster.drain(asked["drain"], on_progress=on_progress)
            elif asked["fit"]:
                answer = cluster.fit(asked["fit"], namespace)
            elif asked["load"]:
                sizes = {name: asked[name] for name in _SIZES}
                period_s = asked["metrics_period"]
                answer = cluster.control_plane_load(*asked["metrics"], period_s=period_s, **sizes)
            elif asked["removable"]:
                answer = cluster.removable()
            else:
                pods = () if asked["evict"] == ("all",) else asked["evict"]
                answer = cluster.evict(*pods, namespace=namespace)
    show_answer(answer, json_file)


_QUESTIONS: Final = ("lose", "drain", "fit", "removable", "evict", "load")
_SIZES: Final = ("masters", "cores", "memory_gib")
