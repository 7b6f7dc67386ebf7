"""Unmodified clients at live members: over TLS with certificates, and from Python."""

import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest

from kactors.transport.ca import Authority
from tests.etcd.grpc.etcdctl import INSTALLED, WHY_NOT, run_session
from tests.etcd.grpc.processes import ServingMembers

pytestmark = [pytest.mark.slow, pytest.mark.live]


@pytest.mark.skipif(not INSTALLED, reason=WHY_NOT)
def test_clients_come_over_tls_and_are_the_users_of_their_certificates(tmp_path: Path) -> None:
    """A client without a certificate is refused; one with a certificate needs no password."""
    now = datetime.now(UTC)  # noqa: TID251 - certificates of a live test
    authority = Authority.create("test", now=now)
    authority.save(tmp_path)
    for name in ("localhost", "alice", "root"):
        authority.issue(name, now=now).save(tmp_path)
    options = [
        "--cert-file",
        f"{tmp_path}/localhost.crt",
        "--key-file",
        f"{tmp_path}/localhost.key",
    ]
    options += ["--trusted-ca-file", f"{tmp_path}/ca.crt", "--client-cert-auth"]
    as_user = "etcdctl --cacert $D/ca.crt --cert $D/{0}.crt --key $D/{0}.key "
    root, alice = as_user.format("root"), as_user.format("alice")
    typed = [
        f"until {root} endpoint health; do sleep 0.2; done",
        f"{root} user add root --no-password",
        f"{root} user add alice --no-password",
        f"{root} role add r; {root} role grant-permission r readwrite a",
        f"{root} user grant-role alice r",
        f"{root} auth enable",
        f"{alice} put a 1",
        f"{alice} put b 1",
        f"{root} put b 1",
        "ETCDCTL_DIAL_TIMEOUT=1s ETCDCTL_COMMAND_TIMEOUT=1s etcdctl --cacert $D/ca.crt put a 1",
    ]
    with ServingMembers(1, *options, scheme="https") as members:
        members.wait_until_led()
        place = members.clients["m1"].replace("127.0.0.1", "localhost")
        session = run_session(f"https://{place}", typed, tmp_path)
    answers = session.split("\n$ ")[-4:]
    assert [answer.splitlines()[1] for answer in answers[:3]] == [
        "OK",
        "Error: etcdserver: permission denied",
        "OK",
    ]
    assert "OK" not in answers[3]


AETCD = """
import asyncio, sys, aetcd

async def main():
    async with aetcd.Client(port=int(sys.argv[1])) as client:
        await client.put(b"fruit", b"apple")
        assert (await client.get(b"fruit")).value == b"apple"
        watched, events = [], await client.watch_prefix(b"fruit")
        async def watch():
            async for event in events:
                watched.append(event.kv.value)
                if len(watched) == 2:
                    return
        task = asyncio.create_task(watch())
        async with client.lock(b"a lock", ttl=120):
            await client.put(b"fruit", b"pear")
        done, _ = await client.transaction(
            compare=[client.transactions.value(b"fruit") == b"pear"],
            success=[client.transactions.put(b"fruit", b"plum")],
            failure=[],
        )
        assert done
        await task
        assert watched == [b"pear", b"plum"], watched
        assert [kv.key async for kv in await_all(await client.get_prefix(b"fr"))] == [b"fruit"]
        print("all well")

async def await_all(found):
    for each in found:
        yield each

asyncio.run(main())
"""


def test_a_python_client_puts_watches_locks_and_compares() -> None:
    pytest.importorskip("aetcd")
    with ServingMembers() as members:
        members.wait_until_led()
        port = members.clients["m1"].rpartition(":")[2]
        done = subprocess.run(
            [sys.executable, "-c", AETCD, port],
            capture_output=True,
            text=True,
            timeout=200,
            check=False,
        )
    assert done.stdout == "all well\n", done.stderr
