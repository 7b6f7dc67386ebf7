"""A small played cluster, and requests to it, without a door."""

import json
from typing import Any

from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import admin_user
from kactors.play.opening import plain_cluster
from kactors.play.outside import Input
from kactors.play.played_cluster import PlayedCluster
from kactors.scenario.oracles.end_state import EndRecorder

SECOND = 10**9


class Player:
    """Plays a cluster of one node, and keeps the record."""

    def __init__(self, authority: TokenAuthority | None = None) -> None:
        self.received: dict[int, bytes] = {}
        self.record: list[Input] = []
        scenario = plain_cluster(3, 1, replicas=1).scenario
        self.played = PlayedCluster(scenario, 0, self._take, authority=authority)
        self.token = self.played.cluster.blueprint.authority.for_user(admin_user())
        self.end = EndRecorder(self.played.environment.scene)

    def _take(self, number: int, data: bytes | None) -> None:
        self.received[number] = self.received.get(number, b"") + (data or b"")

    def input(self, *given: Any, **more: Any) -> None:
        """Let something come from outside."""
        self.record.append(self.played.take(*given, **more))

    def run(self, seconds: float) -> None:
        """Let time pass."""
        self.played.run_to(self.played.now_ns + round(seconds * SECOND))

    def request(self, number: int, method: str, path: str, body: Any = None, kind: str = "") -> Any:
        """Send a request on a new connection; return the status and the answer."""
        sent = b"" if body is None else json.dumps(body).encode()
        head = (
            f"{method} {path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {self.token}\r\n"
            f"content-type: {kind or 'application/json'}\r\ncontent-length: {len(sent)}\r\n\r\n"
        )
        self.input("open", number)
        self.input("data", number, head.encode() + sent)
        while self.played.waits():
            self.run(0.001)
        self.run(0.001)
        top, _, answer = self.received[number].partition(b"\r\n\r\n")
        return int(top.split()[1]), answer

    def scale(self, number: int, replicas: int) -> int:
        """Scale web as kubectl does; return the status."""
        path = "/apis/apps/v1/namespaces/default/deployments/web/scale"
        body = {"spec": {"replicas": replicas}}
        return int(self.request(number, "PATCH", path, body, "application/merge-patch+json")[0])
