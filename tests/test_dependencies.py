"""A live program with entities needs few libraries, so that an image can leave out the others."""

import subprocess
import sys
from contextlib import ExitStack
from datetime import UTC, datetime

import pytest

from benchmarks.processes import free_endpoints
from kactors.transport import Authority

pytestmark = [pytest.mark.slow, pytest.mark.live]

ALWAYS = {"attrs", "crc32c", "msgpack", "sortedcontainers"}
FOR_TLS = {"cryptography"}
FOR_METRICS = {"prometheus_client"}

#: Prints the libraries that kactors itself imports; pip installs what these need in turn.
PROGRAM = """
import builtins
import sys

loop, endpoint, tls = sys.argv[1:]
imported, original = set(), builtins.__import__


def noting_import(name, globals=None, *arguments, **options):
    if (globals or {}).get("__name__", "").startswith("kactors"):
        imported.add(name.partition(".")[0])
    return original(name, globals, *arguments, **options)


builtins.__import__ = noting_import

from kactors.actors import Request, message, serves
from kactors.entities import *


@message("add")
class Add(Request[int]):
    amount: int


class Counter(Entity[int]):
    @serves
    def add(self, request: Add) -> int:
        self.state += request.amount
        return self.state


async def main():
    async with (
        open_node([Counter], "a", {"a": endpoint}, "data", tls=tls or None) as node,
        open_node([], "client", {"a": endpoint}, None, tls=tls or None) as client,
    ):
        assert await client.ref(Counter, "x").request(Add(2), timeout=600) == 2
        if tls:
            assert "kactors_entity" in node.metrics()


assert "kactors.raft" not in sys.modules, "only a member needs Raft"
original(loop).run(main if loop == "trio" else main())
assert "kactors.actors.world" not in sys.modules
print(*imported - sys.stdlib_module_names - {"kactors"})
"""


@pytest.mark.parametrize(
    ("loop", "tls", "needed"),
    [
        ("asyncio", "", ALWAYS),
        ("asyncio", "certificates", ALWAYS | FOR_TLS | FOR_METRICS),
        ("trio", "certificates", ALWAYS | FOR_TLS | FOR_METRICS | {"trio"}),
    ],
)
def test_a_node_and_its_client_import_only_the_named_libraries(tmp_path, loop, tls, needed):
    now = datetime.now(UTC)  # noqa: TID251 - TLS checks the real time
    authority = Authority.create("test", now=now)
    for host in ("a", "client"):
        authority.issue(host, now=now).save(tmp_path / "certificates")

    with ExitStack() as ports:
        command = [sys.executable, "-c", PROGRAM, loop, *free_endpoints(1, ports), tls]
        printed = subprocess.check_output(command, cwd=tmp_path, text=True)

    assert set(printed.split()) == needed
