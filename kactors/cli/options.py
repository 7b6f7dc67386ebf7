"""The options that several commands have in common."""

from __future__ import annotations

import fcntl
import os
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

import click

from kactors import platforms
from kactors.cli.output import OutputPath
from kactors.errors import KactorsError
from kactors.search.dask_workers import DaskWorkers, EngineError, Workers

if TYPE_CHECKING:
    from kactors.transport.tls import TlsConfig

CommandT = TypeVar("CommandT", bound=Callable[..., Any])

#: Certificates for clients are called so, with a number: each running client needs its own.
CLIENT_PREFIX: Final = "client-"
#: The format of members on the command line.
ENDPOINTS: Final = "NAME=ADDRESS:PORT,..."

_DURATION: Final = re.compile(r"(\d+(?:\.\d+)?)(s|m|h|d)")
_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_ENGINE: Final = "kactors.engine"


def _parse_release(
    _context: click.Context, _option: click.Parameter, text: str | None
) -> str | None:
    if text is None:
        return None
    from kactors.api.releases import minor_of

    try:
        return f"1.{minor_of(text)}"
    except ValueError as problem:
        raise click.BadParameter(f"{text!r}: {problem}") from problem


kubernetes_option = click.option(
    "--kubernetes",
    metavar="RELEASE",
    callback=_parse_release,
    help="Kubernetes release whose API versions the cluster serves, such as 1.24.  "
    "[default: the newest]",
)


def import_from_here() -> None:
    """Add the working directory to the import path, as ``python`` does."""
    here = os.getcwd()  # noqa: PTH109 - as Python itself
    if "" not in sys.path and here not in sys.path:
        sys.path.insert(0, here)


def parse_seeds(context: click.Context, parameter: click.Parameter, value: str) -> Sequence[int]:
    """Parse ``N``, a number of seeds, or ``A:B``, the seeds from A up to but not including B.

    Raises:
        BadParameter: the text is malformed, or describes no seeds.
    """
    from kactors.scenario.campaigns.seed_runs import spread_seeds

    match = re.fullmatch(r"(\d+)(?::(\d+))?", value)
    if match is not None and match[2] and int(match[1]) < int(match[2]):
        return range(int(match[1]), int(match[2]))
    if match is not None and not match[2] and int(match[1]):
        return spread_seeds(int(match[1]))
    raise click.BadParameter(
        f"{value!r} is neither a number of seeds, such as 20, nor a range A:B with A below B, such "
        "as 0:100",
        context,
        parameter,
    )


def parse_duration(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> float | None:
    """Parse a duration such as ``90s``, ``10m``, ``1h30m`` or ``90``; return seconds.

    Raises:
        BadParameter: the text is malformed.
    """
    if value is None:
        return None
    text = value if value[-1:].isalpha() else f"{value}s"
    parts = _DURATION.findall(text)
    if not parts or "".join(map("".join, parts)) != text:
        raise click.BadParameter(
            f"{value!r} is not a duration: write 90s, 10m or 1h30m", context, parameter
        )
    return sum(float(number) * _SECONDS[unit] for number, unit in parts)


#: ``seed``: an integer.
seed_option: Final = click.option(
    "--seed", type=int, default=0, show_default=True, help="Random seed."
)
#: ``seed``: an integer; None for the seed of a replay file, or 0 if the file has none.
replay_seed_option: Final = click.option(
    "--seed", type=int, help="Random seed.  [default: 0, or the seed of the replay file]"
)


def seeds_option(default: str) -> Callable[[CommandT], CommandT]:
    """Return the option ``--seeds``, given to the command as ``seeds``: a sequence of integers."""
    return click.option(
        "--seeds",
        callback=parse_seeds,
        default=default,
        show_default=True,
        metavar="N|A:B",
        help="Number of random seeds, or the seeds from A up to, but not including, B.",
    )


def time_limit_option(*names: str, parameter: str = "time_limit") -> Callable[[CommandT], CommandT]:
    """Return the option that ends a command after a time, given to it in seconds.

    Args:
        names: the names of the option; ``--time-limit`` by default.
    """
    return click.option(
        *(names or ("--time-limit",)),
        parameter,
        metavar="DURATION",
        callback=parse_duration,
        help="Stop after this time, such as 90s, 10m or 1h30m.  [default: no limit]",
    )


def json_file_option(subject: str) -> Callable[[CommandT], CommandT]:
    """Return the option ``--json FILE``, given to the command as ``json_file``.

    Args:
        subject: the help text.
    """
    return click.option("--json", "json_file", type=OutputPath(), metavar="FILE", help=subject)


#: ``json_file``: the result for programs.
json_option: Final = json_file_option(
    "Write the result as JSON to FILE; '-' prints it instead of the text."
)
#: ``report``: a page for people.
report_option: Final = click.option(
    "--report", type=OutputPath(), metavar="FILE", help="Write an HTML report to FILE."
)
#: ``junit``: the result for continuous integration.
junit_option: Final = click.option(
    "--junit", type=OutputPath(), metavar="FILE", help="Write the runs as JUnit XML to FILE."
)
#: ``strict``: a flag.
strict_option: Final = click.option(
    "--strict",
    is_flag=True,
    help="Treat warnings about untested parts as inconclusive (exit status 3), for CI.",
)
#: ``markdown``: the table for documentation.
markdown_option: Final = click.option(
    "--markdown",
    type=OutputPath(),
    metavar="FILE",
    help="Write the table as Markdown to FILE; '-' prints it instead of the text.",
)
#: ``replays``: a folder, which need not exist.
replays_option: Final = click.option(
    "--replays",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path("replays"),
    show_default=True,
    help="Directory for the replay files of failures.",
)

#: ``data``: a folder.
data_option: Final = click.option(
    "--data",
    type=click.Path(file_okay=False, path_type=Path),
    default="kactors-data",
    envvar="KACTORS_DATA",
    show_envvar=True,
    show_default=True,
    help="Data directory of the cluster.",
)
#: ``namespace``: a text; empty if none was given, so that a manifest's own can be used.
namespace_option: Final = click.option(
    "-n", "--namespace", default="", help="Namespace.  [default: default]"
)
#: ``timeout``: seconds.
timeout_option: Final = click.option(
    "--request-timeout",
    "timeout",
    type=click.FloatRange(min=0, min_open=True),
    default=30.0,
    show_default=True,
    help="Timeout of a request to the API server, in seconds.",
)


def _parse_engine(context: click.Context, parameter: click.Parameter, value: str | None) -> None:
    if value is None:
        return
    scheme, separator, address = value.partition("://")
    if scheme != "dask" or not separator or ":" not in address:
        raise click.BadParameter(
            f"{value!r} is not a Dask address: write dask://HOST:PORT", context, parameter
        )
    context.meta[_ENGINE] = DaskWorkers(address)


def _workers_option(context: click.Context, _parameter: click.Parameter, value: int) -> Workers:
    workers: Workers = context.meta.get(_ENGINE, value)
    return workers


def jobs_option(command: CommandT) -> CommandT:
    """Add the options for the workers, given to the command as ``jobs``."""
    jobs = click.option(
        "-j",
        "--jobs",
        type=click.IntRange(min=1),
        default=platforms.usable_cores,
        callback=_workers_option,
        help="Number of worker processes.  [default: number of usable CPU cores]",
    )
    engine = click.option(
        "--engine",
        metavar="dask://HOST:PORT",
        callback=_parse_engine,
        is_eager=True,
        expose_value=False,
        help="Run on the workers of this Dask cluster instead of local processes.",
    )
    return jobs(engine(command))


def cores_of(jobs: Workers) -> int:
    """Return the number of jobs that can run at the same time.

    Raises:
        ClickException: the Dask cluster has no workers.
    """
    if isinstance(jobs, int):
        return jobs
    try:
        return jobs.cores()
    except EngineError as problem:
        raise click.ClickException(str(problem)) from problem


def parse_endpoints(
    context: click.Context, parameter: click.Parameter, value: str
) -> dict[str, str]:
    """Parse ``NAME=ADDRESS:PORT`` for one or more members, separated by commas.

    Raises:
        BadParameter: the text is malformed.
    """
    from kactors.transport.endpoint import split_endpoint

    endpoints: dict[str, str] = {}
    for part in value.split(","):
        name, equals, endpoint = part.strip().partition("=")
        problem = None if name and equals else f"{part!r} is not NAME=ADDRESS:PORT"
        if name in endpoints:
            problem = f"{name!r} is given twice"
        try:
            split_endpoint(endpoint)
        except KactorsError as wrong:
            problem = problem or str(wrong)
        if problem is not None:
            raise click.BadParameter(problem, context, parameter)
        endpoints[name] = endpoint
    return endpoints


def tls_for(host: str, certs: Path | None, *, insecure: bool) -> TlsConfig | None:
    """Return the TLS configuration of a host; None if TLS is disabled.

    Raises:
        UsageError: neither was said, or both.
        ClickException: the certificates are of no use.
    """
    from kactors.transport.tls import load_tls

    if (certs is None) is not insecure:
        raise click.UsageError(
            "give either --certs DIRECTORY (create certificates with `kactors certs`) or --insecure"
        )
    if certs is None:
        return None
    try:
        return load_tls(certs, host, now=datetime.now(UTC))  # noqa: TID251 - live only
    except KactorsError as problem:
        raise click.ClickException(str(problem)) from problem


@contextmanager
def client_name(certs: Path | None, name: str | None) -> Iterator[str]:
    """Yield the host name of this process: the given one, or a unique one.

    Two clients must not have the same name at the same time, because the members would consider one
    of them a restart of the other. So each uses a certificate ``client-N`` that no other process
    has locked.

    Raises:
        ClickException: all client names are in use, or the cluster has none.
    """
    if name is not None:
        yield name
        return
    if certs is None:
        yield f"{CLIENT_PREFIX}{os.getpid()}"
        return
    keys = sorted(certs.glob(f"{CLIENT_PREFIX}*.key"))
    for key in keys:
        with key.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            yield key.stem
            return
    raise click.ClickException(
        f"all {len(keys)} client certificates in {certs} are in use: issue another one with "
        f"`kactors certs {certs} {CLIENT_PREFIX}{len(keys)}`"
    )
