"""``kactors etcdctl``: a small client for members that `kactors etcd` runs."""

from pathlib import Path
from typing import Any

import click

from kactors.cli.common.options import DURATION, ENDPOINTS, parse_endpoints
from kactors.cli.live_etcd import etcdctl_cluster, etcdctl_keys
from kactors.cli.live_etcd.control import Control
from kactors.etcd.member_url import DEFAULT_TIMEOUT


@click.group()
@click.option(
    "--endpoints",
    metavar=ENDPOINTS,
    callback=parse_endpoints,
    envvar="KACTORS_ETCD_ENDPOINTS",
    show_envvar=True,
    help="Members to connect to; only `snapshot restore` needs none.",
)
@click.option(
    "--certs",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    envvar="KACTORS_ETCD_CERTS",
    show_envvar=True,
    help="Directory with the TLS files ca.crt, client-N.crt and client-N.key.",
)
@click.option("--insecure", is_flag=True, help="Disable TLS.")
@click.option(
    "--client",
    help="Name of the client certificate.  [default: the first client-N that is not in use]",
)
@click.option(
    "--timeout",
    type=DURATION,
    metavar="DURATION",
    default=DEFAULT_TIMEOUT,
    show_default=True,
    help="Timeout of a request.",
)
@click.option("--json", "as_json", is_flag=True, help="Print each response as a line of JSON.")
@click.pass_context
def etcdctl(context: click.Context, /, **options: Any) -> None:
    """Read, write and manage an etcd cluster.

    Examples:
      export KACTORS_ETCD_ENDPOINTS=m1=127.0.0.1:7001
      kactors etcdctl --insecure put greeting hello
      kactors etcdctl --insecure get greeting

    Exit status:
      0  success
      1  the cluster refused the request
      2  usage error
      3  the request was sent, but its outcome is unknown
      4  no member answered, and nothing was changed
    """
    context.obj = Control(**options)


for _command in (*etcdctl_keys.COMMANDS, etcdctl_keys.lease, *etcdctl_cluster.COMMANDS):
    etcdctl.add_command(_command)
