"""The hosts of the shop: PostgreSQL, Redis, the API, a worker, and a client."""

import os
from pathlib import Path

# Where Debian and Ubuntu install PostgreSQL; other systems have it in the PATH.
BIN = max((f"{folder}/" for folder in Path("/usr/lib/postgresql").glob("*/bin")), default="")
DATA = "/var/lib/postgresql/data"
AS_POSTGRES = "setpriv --reuid=postgres --regid=postgres --init-groups"
ENVIRONMENT = {"DATABASE_URL": "postgresql://postgres@db/postgres", "REDIS_URL": "redis://redis"}


def start_postgres(host):
    host.prepare_disk(f"{AS_POSTGRES} {BIN}initdb --auth=trust --no-sync {DATA}")
    host.prepare_disk(f"sh -c 'echo host all all all trust >> {DATA}/pg_hba.conf'")
    host.run_program(f"{AS_POSTGRES} {BIN}postgres -D {DATA} -h 0.0.0.0", restart_after=1)


def start_redis(host):
    options = "--protected-mode no --appendonly yes --appendfsync always --dir /var/lib"
    host.run_program(f"redis-server {options}", restart_after=1)


def start(world):
    start_postgres(world.add_host("db"))
    start_redis(world.add_host("redis"))
    world.run_for(1)
    environment = {**ENVIRONMENT, "FIXED": os.environ.get("FIXED", "")}
    options = {"environment": environment, "restart_after": 1}
    world.add_host("api").run_program("uvicorn app:app --host 0.0.0.0 --no-access-log", **options)
    world.add_host("worker").run_program("arq worker.Settings", **options)
    world.add_host("client")
    world.run_for(1)
