"""Databases that count while the power fails, each configured to sync and not to.

``python -m tests.programs.native.databases`` prints how many of twenty seeds lose a write.
"""

import re
import shlex
import shutil
import subprocess
from contextlib import redirect_stderr
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory

from kactors.actors import World

NAMES = ("sqlite", "lmdb", "lmdb-writemap", "mariadb")
_NO_SYNC, _WRITE_MAP = 0x10000, 0x80000
_SQLITE = """(echo "pragma journal_mode = wal; create table if not exists t (n);
    pragma synchronous = {level}; select 'recovered ' || count(*) from t;"
    while sleep 0.1; do echo "insert into t values (1);"
    echo "select 'acknowledged ' || count(*) from t;"; done) | sqlite3 /srv/db"""
_MARIADB = """mariadbd --no-defaults --user=root --datadir=/srv --socket=/run/db --skip-networking \
    --skip-grant-tables --innodb-buffer-pool-size=8M --innodb-log-file-size=4M \
    --innodb-flush-log-at-trx-commit={level} &
    until mariadb --no-defaults -S /run/db -e 'create database if not exists d'; do sleep 1; done
    (echo "create table if not exists t (n int); select 'recovered', count(*) from t;"
    while sleep 0.1; do echo "insert into t values (1); select 'acknowledged', count(*) from t;"
    done) | mariadb --no-defaults -S /run/db --unbuffered --skip-column-names d"""


def is_installed(name):
    """Return whether this machine has a database."""
    if name.startswith("lmdb"):
        return Path("/usr/include/lmdb.h").exists()
    return bool(shutil.which({"sqlite": "sqlite3", "mariadb": "mariadbd"}[name]))


def command_of(name, folder, *, syncs):
    """Return the command that runs a database with its client."""
    if name == "sqlite":
        return shlex.join(["sh", "-c", _SQLITE.format(level="full" if syncs else "off")])
    if name == "mariadb":
        return shlex.join(["sh", "-c", _MARIADB.format(level=1 if syncs else 2)])
    source, program = Path(__file__).parent / "sources/lmdb_counter.c", folder / "counter"
    subprocess.run(["cc", "-o", program, source, "-llmdb"], check=True)
    return f"{program} {(0 if syncs else _NO_SYNC) | (_WRITE_MAP if 'map' in name else 0)}"


def outcome_of(command, seed, *, may_fail=True):
    """Return whether acknowledged writes were "kept" or "lost", or the database is "broken"."""
    with World(seed=seed) as world, redirect_stderr(StringIO()):
        host = world.add_host("a")
        program = host.run_program(command, may_fail=may_fail)
        assert world.run_until(lambda: "acknowledged" in program.output, timeout=30), program.output
        world.run_for(0.5 + seed % 10 / 10)
        world.crash("a", power=True)
        before = program.output
        host.machine.restart()
        world.run_until(lambda: "recovered" in program.output[len(before) :], timeout=30)
        assert not host.machine.limits_met
        recovered = re.search(r"^recovered\s(\d+)", program.output[len(before) :], re.MULTILINE)
    acknowledged = int(re.findall(r"acknowledged\s(\d+)", before)[-1])
    return "broken" if not recovered else "lost" if int(recovered[1]) < acknowledged else "kept"


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        for database in filter(is_installed, NAMES):
            for is_synced in (False, True):
                line = command_of(database, Path(temporary), syncs=is_synced)
                outcomes = [outcome_of(line, seed) for seed in range(20)]
                counts = {kind: outcomes.count(kind) for kind in ("kept", "lost", "broken")}
                print(database, "with" if is_synced else "without", "syncs:", counts, flush=True)  # noqa: T201 - a report
