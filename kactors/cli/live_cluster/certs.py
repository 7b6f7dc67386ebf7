"""``kactors certs``: a certificate authority and certificates for the hosts of a cluster."""

from datetime import UTC, datetime  # the commands of the live world know what time it is
from pathlib import Path

import click

from kactors.cli.common.output import echo, error_text
from kactors.cli.common.shared_options import warn_given
from kactors.console.safe_output import report_unwritten
lazy from kactors.transport.ca import CA_CERTIFICATE, CA_KEY, Authority, set_key_apart
lazy from kactors.transport.errors import TlsError


@click.command()
@click.argument("directory", type=click.Path(file_okay=False, path_type=Path))
@click.argument("hosts", nargs=-1, required=True)
@click.option(
    "--name",
    default="kactors",
    show_default=True,
    help="Common name of the CA, if one is created.",
)
def certs(directory: Path, hosts: tuple[str, ...], name: str) -> None:
    """Create TLS certificates for HOSTS in DIRECTORY.

    The first call also creates the certificate authority (ca.crt and authority/ca.key). Anyone who
    can read its key can impersonate every host, and no host needs it. So give hosts only the files
    directly in DIRECTORY, as `kubectl create secret --from-file DIRECTORY` does. A ca.key among
    those is moved to authority/ca.key.

    Examples:
      kactors certs pki m1 m2 m3 client-0
    """
    now = datetime.now(UTC)  # noqa: TID251 - as above
    try:
        is_new = not (directory / CA_CERTIFICATE).exists()
        authority = Authority.ensure(directory, name, now=now)
        if is_new:
            echo(f"{directory / CA_CERTIFICATE} (new certificate authority)")
        else:
            warn_given(["name"], f"because {directory} has a certificate authority already")
        if set_key_apart(directory):
            echo(f"{directory / CA_KEY} (moved here, apart from the files for hosts)")
        for host in hosts:
            authority.issue(host, now=now).save(directory)
            echo(f"{directory / host}.crt")
    except OSError as problem:
        report_unwritten(problem.filename or directory, problem)
    except TlsError as problem:
        raise click.ClickException(error_text(problem)) from problem
