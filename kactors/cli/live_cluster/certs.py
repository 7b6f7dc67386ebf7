"""``kactors certs``: a certificate authority and certificates for the hosts of a cluster."""

from datetime import UTC, datetime  # the commands of the live world know what time it is
from pathlib import Path

import click

from kactors.cli.common.output import echo, error_text
from kactors.cli.common.shared_options import warn_given
lazy from kactors.transport.ca import CA_CERTIFICATE, Authority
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

    The first call also creates the certificate authority (ca.crt and ca.key). Anyone who can read
    ca.key can impersonate every host: move it to a safe place once all certificates are issued.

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
        for host in hosts:
            authority.issue(host, now=now).save(directory)
            echo(f"{directory / host}.crt")
    except (TlsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem
