"""NATS JetStream forgets a whole stream after its processes are killed. A bug.

Faulty: nats-server 2.10.22. Corrected: 2.12.1; the fix is in 2.10.23. Both are releases of the Go
module github.com/nats-io/nats-server/v2, with three replicas and the default `sync_interval`.

Symptom: after a few kills the stream and all acknowledged messages are gone for good. The client
then creates it again, so keys are absent.

Sources: https://github.com/nats-io/nats-server/issues/6888 and
https://jepsen.io/analyses/nats-2.12.1

Its name in the lot was nats_lost_stream.
"""

import json
import os
import socket
from base64 import b64decode
from shlex import quote
from typing import Any

from kactors.testing import Refused, Store

SERVERS = os.environ["KACTORS_SERVERS"]
MEMBERS = ("m1", "m2", "m3")
STREAM = {"name": "store", "subjects": ["store.*"], "num_replicas": 3, "storage": "file"}
NO_MESSAGE = 10037
NO_STREAM = 10059


class Client:
    """Keeps each key as the last message of a subject in one stream."""

    def __init__(self, member: str) -> None:
        self.member = member

    def read(self, key: str) -> str | None:
        query = json.dumps({"last_by_subj": f"store.{key}"})
        answer = self.ask_stream("$JS.API.STREAM.MSG.GET.store", query)
        if answer.get("error", {}).get("err_code") == NO_MESSAGE:
            return None
        return b64decode(answer["message"]["data"]).decode()

    def write(self, key: str, value: str) -> None:
        answer = self.ask_stream(f"store.{key}", value)
        if "error" in answer:
            raise ConnectionError(answer["error"])

    def is_leader(self) -> bool:
        answer = self.ask("$JS.API.STREAM.INFO.store", "") or {}
        return answer.get("cluster", {}).get("leader") == self.member

    def ask_stream(self, subject: str, text: str) -> Any:
        """Return the answer of the stream, or create the stream if it is missing."""
        answer = self.ask(subject, text)
        if answer is None or answer.get("error", {}).get("err_code") == NO_STREAM:
            self.ask("$JS.API.STREAM.CREATE.store", json.dumps(STREAM))
            raise Refused("no stream")
        return answer

    def ask(self, subject: str, text: str) -> Any:
        """Return the answer to a request, or None if nobody listens to its subject."""
        with (
            socket.create_connection((self.member, 4222), timeout=3) as connection,
            connection.makefile("rb") as lines,
        ):
            server = json.loads(lines.readline().removeprefix(b"INFO"))
            inbox = f"_INBOX.{server['server_id']}.{server['client_id']}"
            options = json.dumps({"verbose": False, "headers": True, "no_responders": True})
            connection.sendall(
                f"CONNECT {options}\r\nSUB {inbox} 1\r\n"
                f"PUB {subject} {inbox} {len(text.encode())}\r\n{text}\r\n".encode()
            )
            for line in lines:
                if line.startswith((b"MSG", b"HMSG")):
                    body = lines.read(int(line.split()[-1]))
                    return None if body.startswith(b"NATS/1.0 503") else json.loads(body)
        raise ConnectionError("the connection was closed")


def command(name: str, version: str, sync_interval: str) -> str:
    """Return the command of a member."""
    routes = ",".join(f"nats://{other}:6222" for other in MEMBERS if other != name)
    settings = f'jetstream {{ store_dir: "/var/lib/nats", sync_interval: "{sync_interval}" }}'
    script = (
        f'echo {quote(settings)} > /tmp/nats.conf && exec "$0" --config /tmp/nats.conf '
        f"--name {name} --cluster_name store --cluster nats://0.0.0.0:6222 --routes {routes}"
    )
    return f"sh -c {quote(script)} {SERVERS}/nats-{version}/bin/nats-server"


def store(version: str) -> Store:
    """Return three members of a version."""
    return Store(
        members={name: command(name, version, "2m") for name in MEMBERS},
        client=Client,
        promise="durable",  # a deposed leader may still answer reads
        # It syncs only every two minutes.
        faults=("kill", "pause", "stop", "network", "slow", "clock"),
        start=8.0,
    )


FAULTY = store("2.10.22")
CORRECTED = store("2.12.1")
