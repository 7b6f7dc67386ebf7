"""A node of another machine joins: names, certificates, tokens, and a network that reaches it."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from kactors.cluster.live.joining import JoinRefused, split_token
from kactors.transport.ca import Authority
from kactors.transport.errors import TlsError
from tests.cluster.live.cri.conftest import containers_alone

ADDRESSES = ("192.168.77.1", "192.168.77.2")


@contextmanager
def two_machines() -> Iterator[tuple[list[str], list[str]]]:
    """Have two networks with a wire between them; yield what runs a command in each."""
    holders = [
        subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; read -r _"],
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        for _ in ADDRESSES
    ]  # fmt: skip
    try:
        for holder in holders:
            assert holder.stdout is not None
            holder.stdout.readline()
        around = [["nsenter", f"--target={holder.pid}", "--net", "--"] for holder in holders]
        wire = f"ip link add wire type veth peer name wire netns {holders[1].pid}"
        subprocess.run([*around[0], "sh", "-c", wire], check=True)
        for place, address in zip(around, ADDRESSES, strict=True):
            up = f"ip link set lo up; ip addr add {address}/24 dev wire; ip link set wire up"
            subprocess.run([*place, "sh", "-c", up], check=True)
        yield around[0], around[1]
    finally:
        for holder in holders:
            holder.kill()
            holder.communicate()


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.live
def test_a_node_of_another_machine_joins_and_reaches_the_master(tmp_path: Path) -> None:
    module = "tests.cluster.live.joining"
    with containers_alone(), two_machines() as (one, other):
        first = subprocess.Popen(
            [*one, sys.executable, "-m", f"{module}.first", str(tmp_path / "a"), ADDRESSES[0]],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        try:
            assert first.stdout is not None
            token = first.stdout.readline().strip()
            second = subprocess.run(
                [*other, sys.executable, "-m", f"{module}.second", str(tmp_path / "b"),
                 ADDRESSES[0], token],
                capture_output=True, text=True, timeout=180, check=False,
            )  # fmt: skip
            assert second.returncode == 0, second.stderr
        finally:
            first.communicate(timeout=180)
    facts = json.loads(second.stdout)
    assert "the token is not this cluster's" in facts["secret"]
    assert "is not the one that the token is for" in facts["digest"]
    assert facts["processes"] == ["n2"]
    assert facts["peers"] == [ADDRESSES[0]]
    assert facts["own"] == ADDRESSES[1]
    assert facts["token"] == 2  # dots of a JSON web token
    assert facts["reached"] == 0


def test_a_request_that_proves_nothing_is_not_signed() -> None:
    now = datetime.now(UTC)  # noqa: TID251 - certificates are for now
    authority = Authority.create("test", now=now)
    with pytest.raises(TlsError, match="malformed"):
        authority.certify("n1", b"no request", now=now)


def test_half_a_token_is_refused() -> None:
    with pytest.raises(JoinRefused, match="not a valid token"):
        split_token("only-a-secret")
