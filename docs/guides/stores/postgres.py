"""Transactions of one PostgreSQL server, at two of its isolation levels.

It needs `apt-get install postgresql` and `pip install pg8000`. Run it as
`kactors store postgres.py:SERIALIZABLE` or `kactors store postgres.py:READ_COMMITTED`.
"""

from contextlib import suppress
from pathlib import Path
from shlex import quote

from pg8000.native import Connection, DatabaseError

from kactors.testing import Refused, Store

PROGRAMS = max(Path("/usr/lib/postgresql").glob("*/bin"))
# PostgreSQL refuses to run as root.
AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups"
SCRIPT = f"""
if [ ! -d /var/lib/data ]; then
  install -d -o 65534 -m 700 /var/lib/data
  {AS_NOBODY} {PROGRAMS}/initdb --auth=trust --no-sync --username=postgres /var/lib/data
  echo host all all all trust >> /var/lib/data/pg_hba.conf
  sync
fi
rm -f /var/lib/data/postmaster.pid
exec {AS_NOBODY} {PROGRAMS}/postgres -D /var/lib/data -h '*' -k ''
"""
READ = "select items from lists where key = :key"
APPEND = """
insert into lists values (:key, array[:value])
on conflict (key) do update set items = lists.items || excluded.items
"""
#: The codes of a serialization failure and of a deadlock, after which nothing was committed.
ROLLED_BACK = ("40001", "40P01")


def create_table(member):
    """Create the table of the lists, unless an earlier call has."""
    with Connection("postgres", host=member, timeout=5) as connection:
        connection.run("create table if not exists lists (key text primary key, items text[])")


class Client:
    """Runs each transaction on one connection."""

    level = "serializable"

    def __init__(self, member):
        self.connection = Connection("postgres", host=member, timeout=5)

    def __del__(self):
        # kactors keeps making new clients, and pg8000 would leave the old connections open.
        with suppress(Exception):
            self.connection.close()

    def transact(self, steps):
        """Return the result of each step of one transaction."""
        try:
            self.connection.run(f"begin isolation level {self.level}")
            results = [self.take(*step) for step in steps]
            self.connection.run("commit")
        except DatabaseError as error:
            if error.args[0]["C"] not in ROLLED_BACK:
                raise
            self.connection.run("rollback")
            raise Refused from error
        return results

    def take(self, kind, key, value):
        """Take one step; return the list if it is a read."""
        if kind == "append":
            return self.connection.run(APPEND, key=key, value=value)
        rows = self.connection.run(READ, key=key)
        return rows[0][0] if rows else []


class ReadCommittedClient(Client):
    """Uses PostgreSQL's default level, which is not serializable."""

    level = "read committed"


MEMBERS = {"db": f"sh -ec {quote(SCRIPT)}"}
SERIALIZABLE = Store(members=MEMBERS, client=Client, setup=create_table, isolation="serializable")
READ_COMMITTED = Store(
    members=MEMBERS, client=ReadCommittedClient, setup=create_table, isolation="serializable"
)
