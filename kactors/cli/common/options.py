"""The options that several commands have in common."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from io import StringIO
from pathlib import Path
from typing import Any, Final

import click

from kactors.cli.common.output import OutputPath
from kactors.cli.common.shared_options import Parsed
from kactors.console.search_options import parse_duration, parse_positive_duration
from kactors.errors import KactorsError
lazy from kactors.api.releases import minor_of
lazy from kactors.transport.endpoint import split_endpoint
lazy from kactors.transport.tls import TlsConfig, load_tls
lazy from kactors.wire.documents import MalformedDocument, decoded

#: The format of members on the command line.
ENDPOINTS: Final = "NAME=ADDRESS:PORT,..."


def _parse_release(
    _context: click.Context, _option: click.Parameter, text: str | None
) -> str | None:
    if text is None:
        return None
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


#: The type of durations such as ``90s``; their value is the number of seconds.
DURATION: Final = Parsed(parse_duration)
POSITIVE_DURATION: Final = Parsed(parse_positive_duration)

#: ``seed``: an integer.
seed_option: Final = click.option(
    "--seed", type=int, default=0, show_default=True, help="Random seed."
)
#: ``seed``: an integer; None for the seed of a replay file, or 0 if the file has none.
replay_seed_option: Final = click.option(
    "--seed", type=int, help="Random seed.  [default: 0, or the seed of the replay file]"
)


def json_file_option[CommandT: Callable[..., Any]](subject: str) -> Callable[[CommandT], CommandT]:
    """Return the option ``--json FILE``, given to the command as ``json_file``.

    Args:
        subject: the help text.
    """
    return click.option("--json", "json_file", type=OutputPath(), metavar="FILE", help=subject)


#: ``json_file``: the result for programs.
json_option: Final = json_file_option(
    "Write the result as JSON to FILE; '-' prints it instead of the text."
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
    type=POSITIVE_DURATION,
    metavar="DURATION",
    default="30s",
    show_default=True,
    help="Timeout of a request to the API server.",
)


class _TextFile(click.File):
    """A file or standard input in any encoding that kactors reads."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the decoded file as a stream with its name."""
        file = super().convert(value, param, ctx)
        try:
            text = StringIO(decoded(file.read()), newline=None)
        except MalformedDocument as problem:
            self.fail(f"{value}:{problem.line}: {problem.problem}", param, ctx)
        text.name = getattr(file, "name", value)
        return text


def fault_plan_option[CommandT: Callable[..., Any]](
    parameter: str, text: str
) -> Callable[[CommandT], CommandT]:
    """Return the option ``--fault-plan``, whose value is an open file."""
    return click.option("--fault-plan", parameter, type=_TextFile("rb"), metavar="FILE", help=text)


def parse_endpoints(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> dict[str, str]:
    """Parse ``NAME=ADDRESS:PORT`` for one or more members, separated by commas.

    Raises:
        BadParameter: the text is malformed.
    """
    endpoints: dict[str, str] = {}
    for part in () if value is None else value.split(","):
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
