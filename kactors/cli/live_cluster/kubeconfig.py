"""``kactors kubeconfig``: creates a kubeconfig file for another user."""

import sys
from pathlib import Path

import click

from kactors.cli.common.options import data_option
from kactors.cli.common.output import error_text
from kactors.console.safe_output import PRIVATE, replace_file, reports_unwritten
from kactors.errors import KactorsError
lazy from kactors.apiserver.authentication.user import AUTHENTICATED, User
lazy from kactors.cluster.live.data_directory import DataDirectory


@click.command()
@click.argument("user")
@click.option("--group", "groups", multiple=True, help="Group of the user. Can be repeated.")
@click.option(
    "-n",
    "--namespace",
    default="",
    help="Namespace that the kubeconfig selects.  [default: default]",
)
@click.option(
    "-o",
    "--output",
    type=click.Path(dir_okay=False, path_type=Path),
    help="File to write, readable only by you.  [default: standard output]",
)
@data_option
def kubeconfig(
    user: str, groups: tuple[str, ...], namespace: str, output: Path | None, data: Path
) -> None:
    """Create a kubeconfig file for USER.

    A new user has no permissions until roles are bound to it or to one of its groups; the group
    system:masters has all permissions. The file contains a token that does not expire.

    Examples:
      kactors kubeconfig alice -o alice.kubeconfig
      kactors kubeconfig admin --group system:masters > admin.kubeconfig
    """
    try:
        text = DataDirectory(data).kubeconfig_for(
            User(user, (*groups, AUTHENTICATED)), namespace=namespace
        )
    except (KactorsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem
    if output is None:
        sys.stdout.write(text)
    else:
        with reports_unwritten(output):
            replace_file(output, text, PRIVATE)
