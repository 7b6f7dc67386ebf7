"""Extenders: external programs that take part in filtering, scoring, preemption and binding.

The scheduling code yields an `ExtenderRequest` and is sent the response. So it needs no
I/O, and tests can answer the questions themselves.

Sources: kubernetes pkg/scheduler/extender.go, staging/src/k8s.io/kube-scheduler/extender/v1.
"""

import base64
import json
import ssl
from collections.abc import Generator, Iterable, Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.runtime import TooSlowError
from kactors.scheduler.errors import CycleError
from kactors.scheduler.extender import Extender
from kactors.scheduler.framework.plugin import Code, NodeStatuses, Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.victims import Candidate, Victims
from kactors.scheduler.pod_info import PodInfo
from kactors.transport.streams import StreamError, StreamNetwork
lazy from kactors.transport.http.client import HttpClient
lazy from kactors.transport.http.messages import MalformedMessage

#: An extender scores from 0 to 10, a plugin to 100.
_SCALE: Final = 10
#: The name of all extenders among the plugins that have rejected a pod.
EXTENDER: Final = "Extender"


@classes.frozen
class ExtenderRequest:
    """A request to an extender.

    Attributes:
        extender: the extender to call.
        body: sent as JSON.
    """

    extender: Extender
    verb: str
    body: Object


class ExtenderFailed(CycleError):
    """An extender is unreachable, or has returned an error."""


Answer = Any
Questions = Generator[ExtenderRequest, Answer | ExtenderFailed, Answer]


class Extenders:
    """All extenders, in the order of the configuration, but the ignorable ones last."""

    def __init__(self, extenders: Iterable[Extender]) -> None:
        self._all = sorted(extenders, key=lambda extender: extender.ignorable)

    def filter(
        self, pod: PodInfo, nodes: Sequence[NodeInfo], statuses: NodeStatuses
    ) -> Generator[ExtenderRequest, Answer | ExtenderFailed, list[NodeInfo]]:
        """Return the nodes that all extenders accept, and record why others are rejected."""
        left = list(nodes)
        for extender in self._all:
            if not left or not extender.filter_verb or not extender.concerns(pod):
                continue
            answer = yield ExtenderRequest(
                extender, extender.filter_verb, {"Pod": pod.pod, **_encode_nodes(extender, left)}
            )
            try:
                fields = fields_of(extender, answer)
                left = _accepted_nodes(extender, fields, left)
            except ExtenderFailed:
                if extender.ignorable:
                    continue
                raise
            for field, code in (
                ("failednodes", Code.UNSCHEDULABLE),
                ("failedandunresolvablenodes", Code.UNSCHEDULABLE_AND_UNRESOLVABLE),
            ):
                for name, reason in (fields.get(field) or {}).items():
                    statuses.set(name, Status(code, (reason,), EXTENDER))
        return left

    def prioritize(
        self, pod: PodInfo, nodes: Sequence[NodeInfo]
    ) -> Generator[ExtenderRequest, Answer | ExtenderFailed, Mapping[str, int]]:
        """Return the scores from extenders; those of a failed extender are omitted."""
        added: dict[str, int] = {}
        for extender in self._all:
            if not extender.prioritize_verb or not extender.concerns(pod):
                continue
            answer = yield ExtenderRequest(
                extender,
                extender.prioritize_verb,
                {"Pod": pod.pod, **_encode_nodes(extender, nodes)},
            )
            for entry in answer if isinstance(answer, list) else ():
                fields = _lower(entry)
                score = int(fields.get("score") or 0) * extender.weight * _SCALE
                added[fields.get("host", "")] = added.get(fields.get("host", ""), 0) + score
        return added

    def preempt(
        self, pod: PodInfo, candidates: Sequence[Candidate]
    ) -> Generator[ExtenderRequest, Answer | ExtenderFailed, list[Candidate]]:
        """Return the candidates that all extenders accept, with the remaining victims."""
        left = {candidate.node: candidate for candidate in candidates}
        for extender in self._all:
            if not left or not extender.preempt_verb or not extender.concerns(pod):
                continue
            body = {"Pod": pod.pod, **_encode_victims(extender, left.values())}
            answer = yield ExtenderRequest(extender, extender.preempt_verb, body)
            try:
                wanted = fields_of(extender, answer).get("nodenametometavictims") or {}
            except ExtenderFailed:
                if extender.ignorable:
                    continue
                raise
            left = {
                name: _with_chosen_victims(left[name], _lower(victims))
                for name, victims in wanted.items()
                if name in left
            }
        return [candidate for candidate in left.values() if candidate.victims.pods]

    def binder(self, pod: PodInfo) -> Extender | None:
        """Return the extender that binds a pod; None if the scheduler does."""
        return next(
            (extender for extender in self._all if extender.bind_verb and extender.concerns(pod)),
            None,
        )


def fields_of(extender: Extender, answer: Answer | ExtenderFailed) -> Object:
    """Return an extender's answer with lower-case keys; raise `ExtenderFailed` for an error."""
    if isinstance(answer, ExtenderFailed):
        raise answer
    if not isinstance(answer, dict | None):
        raise ExtenderFailed(f"extender {extender.url_prefix}: the answer is no JSON object")
    fields = _lower(answer or {})
    if text := fields.get("error"):
        raise ExtenderFailed(f"extender {extender.url_prefix}: {text}")
    return fields


def _lower(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return an object with lower-case keys, because Go ignores case."""
    return {name.lower(): value for name, value in fields.items()}


def _encode_nodes(extender: Extender, nodes: Iterable[NodeInfo]) -> Object:
    if extender.names_only:
        return {"Nodes": None, "NodeNames": [node.name for node in nodes]}
    return {"Nodes": {"items": [node.known.node for node in nodes]}, "NodeNames": None}


def _accepted_nodes(
    extender: Extender, fields: Object, nodes: Sequence[NodeInfo]
) -> list[NodeInfo]:
    names = fields.get("nodenames")
    if names is None or not extender.names_only:
        items = (fields.get("nodes") or {}).get("items") or ()
        names = [item["metadata"]["name"] for item in items]
    by_name = {node.name: node for node in nodes}
    unknown = [name for name in names if name not in by_name]
    if unknown:
        raise ExtenderFailed(
            f"extender {extender.url_prefix} claims a filtered node {unknown[0]} which is not "
            "found in the input node list"
        )
    return [by_name[name] for name in names]


def _encode_victims(extender: Extender, candidates: Iterable[Candidate]) -> Object:
    field = "NodeNameToMetaVictims" if extender.names_only else "NodeNameToVictims"
    return {
        field: {
            candidate.node: {
                "Pods": [
                    {"UID": pod.uid} if extender.names_only else pod.pod
                    for pod in candidate.victims.pods
                ],
                "NumPDBViolations": candidate.victims.violations,
            }
            for candidate in candidates
        }
    }


def _with_chosen_victims(candidate: Candidate, fields: Object) -> Candidate:
    uids = {_lower(pod).get("uid") for pod in fields.get("pods") or ()}
    pods = tuple(pod for pod in candidate.victims.pods if pod.uid in uids)
    return Candidate(candidate.node, Victims(pods, int(fields.get("numpdbviolations") or 0)))


_JSON = ((b"content-type", b"application/json"),)


class ExtenderClient:
    """Sends requests to extenders over persistent connections.

    Source: kubernetes pkg/scheduler/extender.go (``send``, ``makeTransport``).

    Args:
        network: the network of the scheduler's host.
    """

    def __init__(self, network: StreamNetwork) -> None:
        self._network = network
        self._clients: dict[str, HttpClient] = {}

    async def ask(self, question: ExtenderRequest) -> Any:
        """Return an extender's answer.

        Raises:
            ExtenderFailed: no response arrived, or it is an error.
        """
        extender = question.extender
        url = f"{extender.url_prefix}/{question.verb.lstrip('/')}"
        body = json.dumps(question.body).encode()
        try:
            response = await self._client_for(extender).request(
                "POST", urlsplit(url).path, headers=_JSON, body=body, timeout=extender.timeout
            )
        except (StreamError, MalformedMessage, TooSlowError, OSError) as problem:
            reason = str(problem) or type(problem).__name__
            raise ExtenderFailed(f'Post "{url}": {reason}') from problem
        if response.status != 200:
            raise ExtenderFailed(
                f"failed {question.verb} with extender at URL {url}, code {response.status}"
            )
        try:
            return json.loads(response.body)
        except ValueError as problem:
            raise ExtenderFailed(f"the answer of {url} is no JSON: {problem}") from problem

    def _client_for(self, extender: Extender) -> "HttpClient":
        client = self._clients.get(extender.url_prefix)
        if client is None:
            parts = urlsplit(extender.url_prefix)
            tls = None if extender.tls is None else _tls_context(extender)
            port = parts.port or (80 if tls is None else 443)
            name = (extender.tls or {}).get("serverName")
            client = HttpClient(
                self._network, parts.hostname or "", port, tls=tls, server_name=name
            )
            self._clients[extender.url_prefix] = client
        return client


def _tls_context(extender: Extender) -> ssl.SSLContext:
    config = extender.tls or {}
    data = config.get("caData")
    context = ssl.create_default_context(
        cafile=config.get("caFile"), cadata=base64.b64decode(data).decode() if data else None
    )
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Go accepts more certificates as well
    if config.get("certFile"):
        context.load_cert_chain(config["certFile"], config.get("keyFile"))
    if config.get("insecure"):
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context
