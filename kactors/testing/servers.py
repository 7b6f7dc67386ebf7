"""PostgreSQL and Redis on simulated hosts, from the servers that are installed on the machine."""

from __future__ import annotations

import os
import shlex
import shutil
import sys
import sysconfig
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final
from urllib.parse import quote

from kactors.programs.command import added_search_path
from kactors.programs.errors import ProgramError
lazy from kactors.actors import World
lazy from kactors.programs.native.prepared_disks import NEXT_STEP, prepare_disk

_DEBIAN_POSTGRES: Final = Path("/usr/lib/postgresql")
_POSTGRES_PORT: Final = 5432
_POSTGRES_DATA: Final = "/var/lib/postgresql/data"
#: PostgreSQL refuses to run as root, and only some machines have a user for it. Unlike `runuser`,
#: `setpriv` does not stay in between, so signals reach the server itself.
_AS_NOBODY: Final = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
_POSTGRES_SETTINGS: Final = {"listen_addresses": "*", "unix_socket_directories": "/tmp"}  # noqa: S108 - the host's
#: By default, a power failure loses what Redis has acknowledged.
_REDIS_SETTINGS: Final = {
    "protected-mode": "no",
    "appendonly": "yes",
    "appendfsync": "always",
    "dir": "/var/lib",
}
_RESTART_S: Final = 1.0
_START_S: Final = 60.0
_LOOK_S: Final = 0.05


def add_postgres(
    world: World,
    name: str = "db",
    *,
    user: str = "postgres",
    database: str = "postgres",
    settings: Mapping[str, object] | None = None,
    migrate: str | Sequence[str] = (),
    environment: Mapping[str, str] | None = None,
    directory: str | os.PathLike[str] = "",
) -> str:
    """Add a host with PostgreSQL, and run until that is ready; return the database's URL.

    Args:
        name: the name of the host.
        user: the superuser, for whom any password is right.
        database: created if it is not ``postgres``.
        settings: those of ``postgresql.conf``, such as ``{"synchronous_commit": "off"}``.
        migrate: a command that fills the database, once for all worlds of a process. It runs on
            the database's host, and cannot reach others.
        environment: its variables, besides ``DATABASE_URL``, ``PGHOST``, ``PGPORT``, ``PGUSER`` and
            ``PGDATABASE``.
        directory: its working directory.

    Raises:
        ProgramError: PostgreSQL is not installed or does not start, or the migration has failed.
    """
    programs = _postgres_programs()
    server = {**_POSTGRES_SETTINGS, **(settings or {})}
    url = f"postgresql://{quote(user, safe='')}@{_address(name, server)}/{quote(database, safe='')}"
    options = [f"--{setting}={value}" for setting, value in server.items()]
    initdb = (*_AS_NOBODY, f"{programs}/initdb", "--auth=trust", "--no-sync", f"--username={user}")
    lines = [
        f"install -d -o 65534 -g 65534 -m 700 {_POSTGRES_DATA}",
        shlex.join((*initdb, _POSTGRES_DATA)),
        f"echo host all all all trust >> {_POSTGRES_DATA}/pg_hba.conf",
    ]
    host = world.add_host(name)
    ours = f"the initialization of PostgreSQL on {name} has failed:"
    prepare_disk(host, ["sh", "-ec", "\n".join(lines)], {}, "/", [f"{ours} initdb"])
    commands: dict[str, str] = {}  # by the beginning of their errors
    if database != "postgres":
        commands[f"{ours} createdb"] = shlex.join(("createdb", "--", database))
    if migrate:
        command = migrate if isinstance(migrate, str) else shlex.join(migrate)
        commands[f"the migration of {name} has failed: {command!r}"] = command
    if commands:
        variables = {"DATABASE_URL": url, "PGHOST": name, "PGUSER": user, "PGDATABASE": database}
        variables["PGPORT"] = str(server.get("port", _POSTGRES_PORT))
        variables["PYTHONPATH"] = os.pathsep.join(added_search_path())
        script = _beside_postgres(programs, options, list(commands.values()))
        variables.update(environment or {})
        steps = [f"{ours} pg_ctl", *commands]
        prepare_disk(host, ["sh", "-ec", script], variables, directory, steps)
    postgres = (*_AS_NOBODY, f"{programs}/postgres", "-D", _POSTGRES_DATA, *options)
    _start(world, name, "postgres", postgres)
    return url


def add_redis(
    world: World, name: str = "redis", *, settings: Mapping[str, object] | None = None
) -> str:
    """Add a host with Redis, which syncs each write, and run until that is ready; return its URL.

    Args:
        name: the name of the host.
        settings: those of ``redis.conf``, such as ``{"appendonly": "no"}`` for a cache.

    Raises:
        ProgramError: Redis is not installed or does not start.
    """
    server = shutil.which("redis-server") or shutil.which("valkey-server")
    if server is None:
        raise ProgramError("redis-server is not in the PATH: `apt-get install redis-server`")
    words = [server]
    for setting, value in {**_REDIS_SETTINGS, **(settings or {})}.items():
        words += (f"--{setting}", *(str(value).split() or [""]))
    world.add_host(name)
    _start(world, name, "redis-server", words)
    return f"redis://{_address(name, settings or {})}"


def _address(host: str, settings: Mapping[str, object]) -> str:
    return f"{host}:{settings['port']}" if "port" in settings else host


def _beside_postgres(programs: Path, options: Sequence[str], commands: Sequence[str]) -> str:
    """Return a script that runs commands while the server is up, with the test's Python."""
    pg_ctl = shlex.join((*_AS_NOBODY, f"{programs}/pg_ctl", "--silent", "-D", _POSTGRES_DATA))
    folders = (sysconfig.get_path("scripts"), str(programs))
    lines = (
        f'PATH={shlex.quote(os.pathsep.join(folders))}:"$PATH"',
        f'python() {{ {shlex.quote(sys.executable)} "$@"; }}',
        f"(cd / && {pg_ctl} start -o {shlex.quote(shlex.join(options))})",
        # In a subshell, the failure of `a` in `a && b` ends the script, too.
        *(f"echo {NEXT_STEP}\n(\n{command}\n)" for command in commands),
        f"cd / && {pg_ctl} stop",
    )
    return "\n".join(lines)


def _postgres_programs() -> Path:
    """Return the folder of the PostgreSQL in the PATH, or else of Debian's latest."""
    if postgres := shutil.which("postgres"):
        return Path(postgres).resolve().parent
    installed = _DEBIAN_POSTGRES.glob("[0-9]*/bin/postgres")
    latest = max(installed, key=lambda file: float(file.parts[-3]), default=None)
    if latest is None:
        raise ProgramError("postgres is not in the PATH: `apt-get install postgresql`")
    return latest.parent


def _start(world: World, host: str, name: str, words: Sequence[str]) -> None:
    """Run a server until it has logged that it is ready; it listens before that."""
    server = world.hosts[host].run_program(
        words, name=name, directory="/", restart_after=_RESTART_S
    )
    deadline = world.time + _START_S
    while "ready to accept connections" not in server.output.lower():
        if server.exits:
            raise ProgramError(f"{name} on {host} has not started:\n{server.output}")
        if world.time > deadline:
            raise ProgramError(
                f"{name} on {host} has not said that it is ready: leave the level and the file of "
                f"its log at their defaults. Its output is:\n{server.output}"
            )
        world.run_for(_LOOK_S)
