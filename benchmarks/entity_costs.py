"""The CPU time of requests, of durable updates and of the import, beside casty and other checkouts.

Each figure is the sum over the client and all servers, with 64 requests in flight, on asyncio and
over TCP on loopback. The subjects take turns, and the figures are medians. casty is measured if it
is installed; it replicates to memory, while entities sync three disks. The import is that of a
program with entities; a member of the Raft group loads more when it starts.

Run with ``python -m benchmarks.entity_costs [--quick] [--json] [CHECKOUT...]``.
"""

import subprocess
import sys
import tempfile
import time  # noqa: TID251 - waits for real servers
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from importlib.util import find_spec
from itertools import groupby
from operator import truediv
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import click

from benchmarks.report import Measure, Report, Row, machine, show

ROOT: Final = Path(__file__).resolve().parents[1]


class Subject(NamedTuple):
    """A library to measure, with the checkout from which its processes import kactors."""

    name: str
    library: str
    checkout: Path


class Load(NamedTuple):
    """One round: the server processes, the counters, and the requests of each caller."""

    servers: int
    counters: int
    requests: int


LOADS: Final = {
    "local request": Load(0, 1, 100),
    "request over TCP": Load(1, 1, 80),
    "replicated update": Load(3, 64, 25),
    "the same, on one hot entity": Load(3, 1, 5),
}
_IMPORTS: Final = {
    "casty": "from casty import ActorSystem, Askable, Cluster, Context, actor",
    "kactors": """
from kactors.actors import LiveWorld, Request, message, serves
from kactors.entities import Entity, EntityClient, deploy_entities
from kactors.replication import LiveDisk
from kactors.transport import TcpTransport
""",
}
#: The time until all hosts of a new cluster have joined, and know that.
_JOIN_SECONDS: Final = 3


@contextmanager
def _python(subject: Subject, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """Run Python with the subject's kactors and with these benchmarks."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "kactors").symlink_to(subject.checkout.resolve() / "kactors")
        Path(folder, "benchmarks").symlink_to(ROOT / "benchmarks")
        command, pipe = [sys.executable, *arguments], subprocess.PIPE
        with subprocess.Popen(command, cwd=folder, stdin=pipe, stdout=pipe, text=True) as process:  # noqa: S603 - ours
            yield process
    if process.returncode:
        raise click.ClickException(f"the process of {subject.name} has failed")


def _round(client: subprocess.Popen[str], load: Load) -> float:
    assert client.stdout is not None
    print(load.counters, load.requests, file=client.stdin, flush=True)
    return float(client.stdout.readline())


def _import_ms(subject: Subject) -> float:
    lines = ["from time import process_time as now", "began = now()", _IMPORTS[subject.library]]
    with _python(subject, "-c", "\n".join([*lines, "print(now() - began)"])) as process:
        return 1000 * float(process.communicate()[0])


def alternate(what: str, unit: str, measures: Mapping[str, Measure], rounds: int) -> list[Row]:
    """Let measures take turns; return a row that compares the first with each of the others."""
    costs: dict[str, list[float]] = {name: [] for name in measures}
    for number in range(rounds):
        for name in reversed(costs) if number % 2 else costs:
            costs[name].append(measures[name]())
    (_, ours), *others = costs.items()
    return [
        Row(
            what,
            median(ours),
            unit,
            median(theirs),
            name,
            median(map(truediv, theirs, ours, strict=True)),
        )
        for name, theirs in others
    ] or [Row(what, median(ours), unit)]


def rows(subjects: Sequence[Subject], *, quick: bool) -> Iterator[Row]:
    """Measure everything; the first subject is ours."""
    rounds = 1 if quick else 7
    for servers, group in groupby(LOADS, lambda what: LOADS[what].servers):
        with ExitStack() as stack:
            clients = {}
            for subject in subjects:
                command = ("-m", "benchmarks.entity_client", subject.library, str(servers))
                clients[subject.name] = stack.enter_context(_python(subject, *command))
                _round(clients[subject.name], Load(servers, 1, 1))
            if servers > 1 and not quick:
                time.sleep(_JOIN_SECONDS)
            for what in group:
                load = LOADS[what]._replace(requests=1) if quick else LOADS[what]
                measures = {name: partial(_round, client, load) for name, client in clients.items()}
                yield from alternate(what, "CPU µs", measures, rounds)
    imports = {subject.name: partial(_import_ms, subject) for subject in subjects}
    yield from alternate("import", "CPU ms", imports, rounds)


@click.command(name="entity_costs", help=__doc__)
@click.argument("checkouts", nargs=-1, type=click.Path(exists=True, path_type=Path))
@click.option("--quick", is_flag=True, help="Fewer and shorter rounds: a smoke test.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(checkouts: Sequence[Path], *, quick: bool, as_json: bool) -> None:
    """Print the table."""
    subjects = [Subject("this checkout", "kactors", ROOT)]
    for checkout in dict.fromkeys(checkouts):
        if not (checkout / "kactors" / "entities").is_dir():
            raise click.BadParameter(f"{checkout} has no kactors/entities")
        subjects.append(Subject(str(checkout), "kactors", checkout))
    if find_spec("casty"):
        subjects.append(Subject("casty", "casty", ROOT))
    else:
        click.echo("casty is not installed, so it is left out", err=True)
    show(Report("entity_costs", machine(), list(rows(subjects, quick=quick))), as_json=as_json)


if __name__ == "__main__":
    main()
