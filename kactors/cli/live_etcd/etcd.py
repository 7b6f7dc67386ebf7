"""``kactors etcd``: one member of an etcd cluster, as a process."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import click
lazy import trio  # noqa: TID251 - live only

from kactors.cli.common.options import DURATION, ENDPOINTS, parse_endpoints, tls_for
from kactors.cli.common.output import echo, error_text
from kactors.errors import KactorsError
from kactors.etcd.member_url import (
    DEFAULT_ELECTION_TICKS,
    DEFAULT_QUOTA_BYTES,
    DEFAULT_TICK_SECONDS,
    urls_of,
)
lazy from kactors.etcd.grpc.flags import advertised, front_of
lazy from kactors.etcd.process import run_member
lazy from kactors.etcd.server.config import MemberConfig

#: Small enough to be filled with zeros in a moment.
SEGMENT_BYTES: Final = 16 * 1000 * 1000


_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


@click.command()
@click.option(
    "--name", required=True, help="Name of this member; its certificate has the same name."
)
@click.option(
    "--data-dir",
    required=True,
    type=click.Path(file_okay=False, path_type=Path),
    help="Data directory for the write-ahead log and snapshots.",
)
@click.option(
    "--initial-cluster",
    required=True,
    metavar=ENDPOINTS,
    callback=parse_endpoints,
    help="Initial members of the cluster, including this one.",
)
@click.option(
    "--initial-cluster-state",
    type=click.Choice(["new", "existing"]),
    default="new",
    show_default=True,
    help="'new' to start a new cluster, 'existing' after `kactors etcdctl member add`.",
)
@click.option(
    "--token",
    default="kactors",
    show_default=True,
    help="Token of the cluster; clusters with different tokens cannot interfere.",
)
@click.option(
    "--listen",
    metavar="ADDRESS:PORT",
    help="Address to listen on for members and for `kactors etcdctl`.  [default: the address of "
    "this member in --initial-cluster]",
)
@click.option(
    "--certs",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Directory with the TLS files ca.crt, NAME.crt and NAME.key.",
)
@click.option("--insecure", is_flag=True, help="Disable TLS: members are not authenticated.")
@click.option(
    "--heartbeat-ms",
    type=click.IntRange(min=1),
    default=round(1000 * DEFAULT_TICK_SECONDS),
    show_default=True,
    help="Heartbeat interval in milliseconds.",
)
@click.option(
    "--election-ms",
    type=click.IntRange(min=2),
    default=round(1000 * DEFAULT_TICK_SECONDS * DEFAULT_ELECTION_TICKS),
    show_default=True,
    help="Minimum election timeout in milliseconds.",
)
@click.option(
    "--snapshot-count",
    type=click.IntRange(min=1),
    default=10_000,
    show_default=True,
    help="Number of applied entries between two snapshots.",
)
@click.option(
    "--quota-bytes",
    type=click.IntRange(min=0),
    default=DEFAULT_QUOTA_BYTES,
    show_default=True,
    help="Maximum size of the database in bytes; 0 disables the limit.",
)
@click.option(
    "--corrupt-check-s",
    type=DURATION,
    metavar="DURATION",
    default=0.0,
    show_default=True,
    help="Interval of the data corruption check; 0 disables it.",
)
@click.option(
    "--preallocate",
    is_flag=True,
    help="Fill log files with zeros in advance, which makes fsync faster on some disks.",
)
@click.option(
    "--inline-sync",
    is_flag=True,
    help="Call fsync on the event loop: faster, but a stalled disk blocks the whole member.",
)
@click.option(
    "--listen-client-urls",
    metavar="URL,...",
    help="URLs to listen on for etcd clients such as etcdctl: http://127.0.0.1:2379.",
)
@click.option(
    "--advertise-client-urls",
    metavar="URL,...",
    help="URLs to advertise to etcd clients.  [default: the URLs it listens on]",
)
@click.option("--cert-file", type=_FILE, help="TLS certificate for etcd clients.")
@click.option("--key-file", type=_FILE, help="Private key of --cert-file.")
@click.option(
    "--trusted-ca-file", type=_FILE, help="CA certificate that verifies client certificates."
)
@click.option("--client-cert-auth", is_flag=True, help="Require a client certificate.")
def etcd(
    name: str,
    data_dir: Path,
    initial_cluster: dict[str, str],
    initial_cluster_state: str,
    token: str,
    listen: str | None,
    certs: Path | None,
    insecure: bool,
    heartbeat_ms: int,
    election_ms: int,
    snapshot_count: int,
    quota_bytes: int,
    corrupt_check_s: float,
    preallocate: bool,
    inline_sync: bool,
    listen_client_urls: str | None,
    advertise_client_urls: str | None,
    cert_file: Path | None,
    key_file: Path | None,
    trusted_ca_file: Path | None,
    client_cert_auth: bool,
) -> None:
    """Run a member of an etcd cluster until Ctrl-C.

    Examples:
      kactors etcd --name m1 --data-dir m1 --insecure --initial-cluster m1=127.0.0.1:7001
      kactors etcd --name m1 --data-dir m1 --insecure --initial-cluster m1=127.0.0.1:7001
              --listen-client-urls http://127.0.0.1:2379

    Exit status:
      0  stopped by a signal
      1  the member failed
      2  usage error
    """
    tls = tls_for(name, certs, insecure=insecure)
    try:
        front = front_of(
            listen_client_urls,
            cert_file,
            key_file,
            trusted_ca_file,
            client_cert_auth=client_cert_auth,
        )
        config = MemberConfig(
            name=name,
            initial=urls_of(initial_cluster),
            joining=initial_cluster_state == "existing",
            token=token,
            tick_seconds=heartbeat_ms / 1000,
            election_ticks=max(2, -(-election_ms // heartbeat_ms)),
            snapshot_entries=snapshot_count,
            quota_bytes=quota_bytes,
            corruption_seconds=corrupt_check_s,
            segment_bytes=SEGMENT_BYTES,
            preallocate=preallocate,
            client_urls=advertised(front, advertise_client_urls),
        )
    except KactorsError as problem:
        raise click.UsageError(str(problem)) from problem

    def log_line(line: str) -> None:
        now = datetime.now(UTC).strftime("%H:%M:%S.%f")[:-3]  # noqa: TID251 - live only
        echo(f"{now} {name}: {line}", err=True)

    async def run() -> str | None:
        return await run_member(
            config,
            data_dir,
            tls=tls,
            log=log_line,
            listen=listen,
            inline_sync=inline_sync,
            front=front,
        )

    try:
        why = trio.run(run)
    except (KactorsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem
    if why is not None:
        raise click.ClickException(why)
    log_line("stopped")
