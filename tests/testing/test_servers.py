"""PostgreSQL and Redis start with one call, and keep what they have acknowledged."""

import socket
import sys
from pathlib import Path

import pg8000.native
import pytest
import redis

from kactors.actors import World
from kactors.programs import ProgramError
from kactors.testing import add_postgres, add_redis, servers
from tests.testing.installed_servers import needs_servers

pytestmark = pytest.mark.slow

MIGRATION = """
import os, pg8000.native
assert os.environ["DATABASE_URL"] == "postgresql://shop@store/my%20orders"
with pg8000.native.Connection("shop", host="store", database="my orders") as database:
    database.run(f"create table {os.environ['TABLE']} (number int)")
"""


def on_client(world, function):
    results = []
    client = world.hosts.get("client") or world.add_host("client")
    client.run_program(lambda: results.append(function()))
    world.run_for(5)
    return results[0]


def bounce(world, host):
    world.crash(host)
    world.hosts[host].machine.restart()
    world.run_for(5)


@needs_servers
def test_postgres_has_its_migration_and_keeps_a_commit(tmp_path, monkeypatch):
    def run(statement):
        with pg8000.native.Connection("shop", host="store", database="my orders") as database:
            return database.run(statement)

    monkeypatch.chdir(tmp_path)
    Path("app").mkdir()
    Path("app/migrate.py").write_text(MIGRATION)
    options = {"user": "shop", "database": "my orders", "directory": "app"}
    with World() as world:
        migrate = "TABLE=orders python migrate.py && psql -c 'insert into orders values (1)'"
        add_postgres(world, "store", migrate=migrate, settings={"work_mem": "7MB"}, **options)
        on_client(world, lambda: run("insert into orders values (2)"))
        bounce(world, "store")

        assert on_client(world, lambda: run("select * from orders")) == [[1], [2]]
        assert on_client(world, lambda: run("show work_mem")) == [["7MB"]]


@needs_servers
def test_a_migration_that_fails_halfway_is_an_error():
    with World() as world, pytest.raises(ProgramError, match='syntax error at or near "make"'):
        add_postgres(world, migrate="psql -c 'make table t ()' && true")


@needs_servers
@pytest.mark.parametrize(("settings", "kept"), [({}, b"1"), ({"appendonly": "no"}, None)])
def test_redis_keeps_a_write_unless_it_is_a_cache(settings, kept):
    def run(*command):
        with redis.Redis.from_url(url) as client:
            return client.execute_command(*command)

    with World() as world:
        url = add_redis(world, settings={"save": "", **settings})
        on_client(world, lambda: run("SET", "a", "1"))
        bounce(world, "redis")

        assert on_client(world, lambda: run("GET", "a")) == kept


@needs_servers
@pytest.mark.parametrize(
    ("settings", "words"),
    [({"apendonly": "no"}, "(?s)has not started.*apendonly"), ({"loglevel": "warning"}, "its log")],
)
def test_a_server_that_does_not_start_shows_its_output(settings, words):
    with World() as world, pytest.raises(ProgramError, match=words):
        add_redis(world, settings=settings)


@needs_servers
def test_the_urls_and_the_migration_have_the_port_of_the_settings():
    settings = {"port": 7000}
    with World() as world:
        assert add_redis(world, settings=settings) == "redis://redis:7000"
        assert add_postgres(world, database="a", settings=settings).endswith("@db:7000/a")


@pytest.mark.parametrize("add", [add_postgres, add_redis])
def test_a_missing_server_names_its_package(add, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", "")
    monkeypatch.setattr(servers, "_DEBIAN_POSTGRES", tmp_path)

    with World() as world, pytest.raises(ProgramError, match="apt-get install"):
        add(world)


def test_a_setup_waits_until_a_port_listens():
    def serve():
        sys.stdout.write("starting")
        socket.setdefaulttimeout(7)
        with socket.create_server(("", 79)) as first, pytest.raises(TimeoutError):
            first.accept()
        socket.setdefaulttimeout(None)
        with socket.create_server(("", 80)) as second:
            second.accept()

    with World() as world:
        world.add_host("web").run_program(serve)
        with pytest.raises(ProgramError, match=r"(?s)after 2 s .*listens on 79.*    starting"):
            world.wait_for_port("web", 80, timeout=2)
        world.wait_for_port("web", 80)

        assert world.time == pytest.approx(7, abs=0.1)
