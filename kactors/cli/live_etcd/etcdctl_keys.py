"""Keys, watches, transactions and leases: commands of ``kactors etcdctl``."""

from __future__ import annotations

from typing import Any, Final

import click

from kactors.cli.live_etcd.control import Control

#: The names of `SortTarget`.
SORTED_BY: Final = ("key", "version", "create", "mod", "value")


@click.command()
@click.argument("key")
@click.argument("value")
@click.option(
    "--lease", type=int, default=0, help="ID of the lease to attach to the key.  [default: none]"
)
@click.option("--prev-kv", is_flag=True, help="Print the previous value of the key.")
@click.pass_obj
def put(control: Control, /, **options: Any) -> None:
    """Store VALUE under KEY."""
    control.run("keys.put", **options)


@click.command()
@click.argument("key")
@click.argument("end", required=False)
@click.option("--prefix", is_flag=True, help="Select all keys that begin with KEY.")
@click.option(
    "--limit", type=int, default=0, help="Maximum number of keys; 0 is no limit.", show_default=True
)
@click.option("--rev", type=int, default=0, help="Revision to read.  [default: the latest]")
@click.option("--sort-by", type=click.Choice(SORTED_BY), help="Field to sort by.  [default: key]")
@click.option("--descend", is_flag=True, help="Sort in descending order.")
@click.option("--keys-only", is_flag=True, help="Print only the keys.")
@click.option(
    "--serializable", is_flag=True, help="Read from any member, which may return stale data."
)
@click.pass_obj
def get(control: Control, /, **options: Any) -> None:
    """Print KEY, or the keys from KEY up to, but not including, END."""
    control.run("keys.get", **options)


@click.command("del")
@click.argument("key")
@click.argument("end", required=False)
@click.option("--prefix", is_flag=True, help="Select all keys that begin with KEY.")
@click.option("--prev-kv", is_flag=True, help="Print the deleted keys and values.")
@click.pass_obj
def delete(control: Control, /, **options: Any) -> None:
    """Delete KEY, or the keys from KEY up to, but not including, END."""
    control.run("keys.delete", **options)


@click.command()
@click.argument("key")
@click.argument("end", required=False)
@click.option("--prefix", is_flag=True, help="Select all keys that begin with KEY.")
@click.option(
    "--rev", type=int, default=0, help="First revision to watch.  [default: the next one]"
)
@click.option("--prev-kv", is_flag=True, help="Print the previous value with each event.")
@click.option(
    "--progress-notify", is_flag=True, help="Print progress notifications when there are no events."
)
@click.option(
    "--count",
    type=int,
    default=0,
    show_default=True,
    help="Exit after this number of events; 0 is no limit.",
)
@click.pass_obj
def watch(control: Control, /, **options: Any) -> None:
    """Watch KEY, or the keys from KEY up to END, until Ctrl-C."""
    control.run("keys.watch", **options)


@click.command()
@click.option(
    "--if",
    "conditions",
    multiple=True,
    nargs=4,
    metavar="WHAT KEY SIGN OPERAND",
    help="Condition: WHAT is value, version, create, mod or lease; SIGN is =, !=, < or >. "
    "Can be repeated.",
)
@click.option(
    "--put",
    "puts",
    multiple=True,
    nargs=2,
    metavar="KEY VALUE",
    help="Put, if all conditions hold.",
)
@click.option(
    "--del", "deletes", multiple=True, metavar="KEY", help="Delete, if all conditions hold."
)
@click.option("--get", "gets", multiple=True, metavar="KEY", help="Get, if all conditions hold.")
@click.option(
    "--else-put",
    "else_puts",
    multiple=True,
    nargs=2,
    metavar="KEY VALUE",
    help="Put, if a condition fails.",
)
@click.option(
    "--else-del", "else_deletes", multiple=True, metavar="KEY", help="Delete, if a condition fails."
)
@click.option(
    "--else-get", "else_gets", multiple=True, metavar="KEY", help="Get, if a condition fails."
)
@click.pass_obj
def txn(control: Control, /, **options: Any) -> None:
    """Run several operations in one transaction.

    The operations run at one revision: first puts, then deletions, then reads.

    Examples:
      kactors etcdctl txn --if mod counter = 7 --put counter 8 --else-get counter
    """
    control.run("keys.txn", **options)


COMMANDS: Final[tuple[click.Command, ...]] = (put, get, delete, watch, txn)


@click.group()
def lease() -> None:
    """Grant, renew and revoke leases."""


@lease.command("grant")
@click.argument("ttl", type=click.IntRange(min=1))
@click.option(
    "--id", "name", type=int, default=0, help="ID of the lease.  [default: chosen by the cluster]"
)
@click.pass_obj
def lease_grant(control: Control, /, **options: Any) -> None:
    """Grant a lease with a time to live of TTL seconds."""
    control.run("keys.lease_grant", **options)


@lease.command("revoke")
@click.argument("name", type=int, metavar="ID")
@click.pass_obj
def lease_revoke(control: Control, /, **options: Any) -> None:
    """Revoke a lease and delete its keys."""
    control.run("keys.lease_revoke", **options)


@lease.command("keep-alive")
@click.argument("name", type=int, metavar="ID")
@click.option("--once", is_flag=True, help="Renew the lease once and exit.")
@click.pass_obj
def lease_keep_alive(control: Control, /, **options: Any) -> None:
    """Renew a lease until Ctrl-C."""
    control.run("keys.lease_keep_alive", **options)


@lease.command("timetolive")
@click.argument("name", type=int, metavar="ID")
@click.pass_obj
def lease_time_to_live(control: Control, /, **options: Any) -> None:
    """Print the remaining time and the keys of a lease."""
    control.run("keys.lease_time_to_live", **options)


@lease.command("list")
@click.pass_obj
def lease_list(control: Control) -> None:
    """List the IDs of all leases."""
    control.run("keys.lease_list")
