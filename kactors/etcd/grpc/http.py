"""The HTTP endpoints of a member: health, version and metrics, on the port for clients.

Source: ``server/etcdserver/api/etcdhttp`` of etcd.
"""

import json
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from typing import Final, TypeAlias
from urllib.parse import parse_qs, urlsplit

from kactors.actors.actor import Actor
from kactors.errors import KactorsError
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.config import REQUEST_SECONDS
from kactors.etcd.grpc.maintenance import ETCD_VERSION
from kactors.etcd.messages.kv import Range
from kactors.etcd.messages.maintenance import AlarmType, Status, StatusResponse
from kactors.transport.envelope import Address
from kactors.transport.grpc import Call, Method, StatusCode, Unary
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange

_TEXT: Final = "text/plain; charset=utf-8"
_METRICS: Final = "text/plain; version=0.0.4; charset=utf-8"
_ALARMS: Final = tuple(alarm.name for alarm in AlarmType if alarm.name != "NONE")


Query: TypeAlias = dict[str, list[str]]
"""The options of a request, by name."""


Check: TypeAlias = Callable[[], Awaitable[str]]
"""Checks a member; returns the problem, or raises it."""


class Pages:
    """The HTTP endpoints of one member.

    Args:
        actor: sends requests to the member.
    """

    def __init__(self, actor: Actor, member: Address) -> None:
        self._actor = actor
        self._member = member
        self._served: dict[str, Callable[[Query], Awaitable[Response]]] = {
            "/health": self._health,
            "/version": _version_page,
            "/metrics": self._metrics,
        }
        checks: dict[str, Check] = {
            "data_corruption": self._check_data,
            "serializable_read": partial(self._check_read, serializable=True),
            "linearizable_read": partial(self._check_read, serializable=False),
            "non_learner": self._check_vote,
        }
        alive = {"serializable_read": checks["serializable_read"]}
        for path, chosen in (("/livez", alive), ("/readyz", checks)):
            self._served[path] = partial(_run_checks, chosen)
            for name, check in chosen.items():
                self._served[f"{path}/{name}"] = partial(_run_checks, {name: check})

    async def serve(self, exchange: Exchange) -> Response:
        """Handle an HTTP/1.1 request."""
        return await self.answer(exchange.request.method, exchange.request.target)

    async def answer(self, method: str, path: str) -> Response:
        """Return the response for a request.

        Args:
            method: the HTTP method.
            path: the path with the query.
        """
        target = urlsplit(path)
        serve = self._served.get(target.path)
        if serve is None:
            return Response(404, b"404 page not found\n", _TEXT)
        if method != "GET":
            return Response(405, b"Method Not Allowed\n", _TEXT, ((b"allow", b"GET"),))
        return await serve(parse_qs(target.query, keep_blank_values=True))

    async def _check_data(self) -> str:
        status = await self._request_status()
        return "alarm activated: CORRUPT" if _has_alarm(status, "CORRUPT") else ""

    async def _check_vote(self) -> str:
        return "not supported for learner" if (await self._request_status()).is_learner else ""

    async def _check_read(self, *, serializable: bool) -> str:
        read = Range(b"/", limit=1, keys_only=True, serializable=serializable)
        await self._actor.request(self._member, read, timeout=REQUEST_SECONDS)
        return ""

    async def _health(self, options: Query) -> Response:
        """Return the health of the member; ``?exclude=NOSPACE`` ignores an alarm."""
        serializable = options.get("serializable") == ["true"]
        reason = await self._problem(set(options.get("exclude", ())), serializable=serializable)
        body = {"health": "false" if reason else "true", "reason": reason}
        text = json.dumps(body, separators=(",", ":")).encode()
        return Response(503, text + b"\n", _TEXT) if reason else Response(200, text, _TEXT)

    async def _problem(self, excluded: set[str], *, serializable: bool) -> str:
        """Return why the member is unhealthy; empty if it is healthy."""
        try:
            status = await self._request_status()
            for alarm in _ALARMS:
                if alarm not in excluded and _has_alarm(status, alarm):
                    return f"ALARM {alarm}"
            if not serializable and not status.leader:
                return "RAFT NO LEADER"
            await self._check_read(serializable=serializable)
        except KactorsError as error:
            return f"RANGE ERROR:{error}"
        return ""

    async def _metrics(self, _options: object) -> Response:
        """Return the member's metrics in Prometheus format, with etcd's names."""
        try:
            status = await self._request_status()
        except KactorsError as error:
            return Response(503, f"{error}\n".encode(), _TEXT)
        return Response(200, metrics_of(status).encode(), _METRICS)

    async def _request_status(self) -> StatusResponse:
        return await self._actor.request(self._member, Status(), timeout=REQUEST_SECONDS)


async def _run_checks(checks: Mapping[str, Check], options: Query) -> Response:
    """Run health checks, except those in the query: ``?exclude=linearizable_read``."""
    report = []
    healthy = True
    for name, check in checks.items():
        if name in options.get("exclude", ()):
            continue
        try:
            problem = await check()
        except KactorsError as error:
            problem = str(error)
        healthy &= not problem
        report.append(f"[-]{name} failed: {problem}\n" if problem else f"[+]{name} ok\n")
    text = "".join(report)
    if not healthy:
        return Response(503, f"{text}\n".encode(), _TEXT)
    return Response(200, f"{text if 'verbose' in options else ''}ok\n".encode(), _TEXT)


def _has_alarm(status: StatusResponse, name: str) -> bool:
    return any(f"alarm:{name}" in error for error in status.errors)


async def _version_page(_options: object) -> Response:
    body = {"etcdserver": ETCD_VERSION, "etcdcluster": ETCD_VERSION}
    text = json.dumps(body, separators=(",", ":")).encode()
    return Response(200, text, "application/json")


def metrics_of(status: StatusResponse) -> str:
    """Convert the status of a member to metrics in Prometheus format."""
    member, leader = status.header.member_id, status.leader
    minor = ETCD_VERSION.rpartition(".")[0]
    rows = (
        ("cluster_version", f'{{cluster_version="{minor}"}}', "the version of etcd's interface", 1),
        ("server_version", f'{{server_version="{ETCD_VERSION}"}}', "the same, in full", 1),
        ("server_id", f'{{server_id="{member:x}"}}', "the ID of the member", 1),
        ("server_has_leader", "", "1 if the member knows a leader", int(leader != 0)),
        ("server_is_leader", "", "1 if the member leads", int(leader == member)),
        ("server_is_learner", "", "1 if the member has no vote", int(status.is_learner)),
        ("server_proposals_committed_total", "", "committed entries", status.raft_committed_index),
        ("server_proposals_applied_total", "", "applied entries", status.raft_applied_index),
        ("server_proposals_pending", "", "proposals that wait", status.proposals),
        ("server_quota_backend_bytes", "", "bytes that the store may hold", status.db_size_quota),
        ("mvcc_db_total_size_in_bytes", "", "bytes that the store holds", status.db_size),
        ("mvcc_db_total_size_in_use_in_bytes", "", "those in use", status.db_size_in_use),
        ("debugging_mvcc_current_revision", "", "the store's revision", status.header.revision),
        ("debugging_mvcc_compact_revision", "", "the compact revision", status.compact_revision),
        ("debugging_mvcc_keys_total", "", "keys", status.keys),
        ("debugging_mvcc_watcher_total", "", "watches at this member", status.watches),
    )
    return "".join(
        f"# HELP etcd_{name} {about}\n# TYPE etcd_{name} gauge\netcd_{name}{labels} {value}\n"
        for name, labels, about, value in rows
    )


#: The field ``status``, SERVING.
_SERVING: Final = b"\x08\x01"


def methods(_backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths.

    Source: ``server/etcdserver/api/v3rpc/health.go`` of etcd, and ``grpc/health/v1/health.proto``.
    """
    yield "/grpc.health.v1.Health/Check", Unary(_check)


def _check(call: Call, request: bytes) -> None:
    """Return the health of the server; individual services have no status of their own."""
    if request:
        call.refuse(StatusCode.NOT_FOUND, "unknown service")
    else:
        call.answer(_SERVING)
