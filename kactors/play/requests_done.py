"""The requests of external clients, and their conversion to scenario steps."""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any, Final

import attrs
import orjson

from kactors.api.codec import decode_patch, decode_request
from kactors.api.errors import ApiError
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.apiserver.http.reading import body_of, media_type_of
from kactors.apiserver.http.requests import ResourcePath, place_of, segments_of
from kactors.scenario.runner.ground_truth import GroundTruth
from kactors.scenario.runner.view import ScenarioClock
from kactors.scenario.script.steps import (
    Apply,
    Cordon,
    Delete,
    Drain,
    Patch,
    Scale,
    Step,
    Uncordon,
)
from kactors.transport.http.messages import Request

#: Maximum requests kept for lists; all writes are kept.
_REQUESTS_MAX: Final = 500
_WRITES: Final = frozenset({"POST", "PUT", "PATCH", "DELETE"})
#: Questions in the form of a POST, which change nothing.
_QUESTIONS: Final = ("accessreviews", "rulesreviews", "tokenreviews", "selfsubjectreviews")
#: The resources of operators' heartbeats, which a saved scenario does not repeat.
_QUIET: Final = ("leases", "events")
#: A cordon that precedes an eviction by at most these seconds is part of the drain.
_CORDON_S: Final = 1.0
_APPLY: Final = "application/apply-patch+yaml"
#: The metadata that the apiserver sets, which is not part of a manifest.
_WRITTEN: Final = ("creationTimestamp", "generation", "managedFields", "resourceVersion", "uid")


@attrs.frozen
class AnsweredRequest:
    """An answered request.

    Attributes:
        at_s: scenario time at which the answer came.
        request: the client's request.
        status: the status code of the response.
    """

    at_s: float
    request: Request
    status: int
    node: str = ""

    @property
    def changes(self) -> bool:
        """True if the request was a successful write, not a dry run."""
        path = self.request.target.partition("?")[0]
        return (
            self.request.method in _WRITES
            and self.status < 300
            and "dryRun=" not in self.request.target
            and not path.endswith(_QUESTIONS)
        )


class RequestsDone:
    """Records requests.

    Args:
        clock: the scenario time.
        truth: provides the stored objects.
        saved_body: returns the body of a write as it may be saved.

    Attributes:
        latest: the latest requests of all kinds.
        writes: all that changed something, with the bodies that are saved.
    """

    def __init__(
        self, clock: ScenarioClock, truth: GroundTruth, saved_body: Callable[[bytes], bytes]
    ) -> None:
        self.latest: deque[AnsweredRequest] = deque(maxlen=_REQUESTS_MAX)
        self.writes: list[AnsweredRequest] = []
        self._clock = clock
        self._truth = truth
        self._saved_body = saved_body

    def add(self, request: Request, status: int) -> None:
        """Add a request with the status code of its response."""
        done = AnsweredRequest(self._clock.now_s, request, status, self._node_of(request))
        self.latest.append(done)
        if done.changes:
            saved = attrs.evolve(request, body=self._saved_body(request.body))
            self.writes.append(attrs.evolve(done, request=saved))

    def _node_of(self, request: Request) -> str:
        """Return the node of an evicted pod, whose name would differ in another run."""
        path = request.target.partition("?")[0]
        if request.method != "POST" or not path.endswith("/eviction"):
            return ""
        target = place_of(segments_of(path))
        pod = target and self._truth.get("pods", target.namespace, target.name)
        return str(field(pod, "spec", "nodeName", default="")) if pod else ""


def steps_of(writes: Iterable[AnsweredRequest]) -> tuple[list[Step], list[str]]:
    """Return steps that repeat writes, and descriptions of writes that no step can repeat."""
    steps: list[Step] = []
    others: list[str] = []
    for done in writes:
        path = done.request.target.partition("?")[0]
        target = place_of(segments_of(path))
        if target is None or target.resource in _QUIET:
            continue
        try:
            step = _step_for_request(done, target)
        except ApiError, KeyError, TypeError, ValueError:
            step = None
        if step is None:
            others.append(f"{done.at_s:.1f} s: {done.request.method} {path}")
        elif not isinstance(step, Drain):
            steps.append(step)
        else:
            _add_drain(steps, step)
    return steps, others


def _add_drain(steps: list[Step], drain: Drain) -> None:
    """Add the drain that an eviction belongs to, unless it has begun with an earlier one."""
    of_node = (step for step in reversed(steps) if getattr(step, "node", "") == drain.node)
    last = next(of_node, None)
    if isinstance(last, Cordon) and drain.at_s - last.at_s <= _CORDON_S:
        steps.remove(last)
    if not isinstance(last, Drain):
        steps.append(drain)


def _step_for_request(done: AnsweredRequest, target: ResourcePath) -> Step | None:
    request, at_s = done.request, round(done.at_s, 3)
    if target.subresource == "eviction":
        return Drain(done.node, at_s=at_s) if done.node else None
    if target.subresource not in {"", "scale", "status"}:
        return None
    if request.method == "DELETE":
        if not target.name:
            return None
        options = orjson.loads(request.body) if request.body[:1] == b"{" else {}
        return Delete(
            target.name,
            kind=_kind_of(target),
            namespace=target.namespace or "default",
            propagation=options.get("propagationPolicy") or "",
            at_s=at_s,
        )
    if request.method == "PATCH":
        return _patch_step(target, decode_patch(body_of(request)), media_type_of(request), at_s)
    body: Any = decode_request(body_of(request))
    if target.subresource == "scale":
        return _scale_step(target, body["spec"]["replicas"], at_s)
    return Apply((_manifest_in(body, target),), at_s=at_s) if not target.subresource else None


def _patch_step(target: ResourcePath, body: Any, media_type: str, at_s: float) -> Step:
    replicas = field(body, "spec", "replicas", default=None) if isinstance(body, dict) else None
    if target.subresource == "scale" and replicas is not None:
        return _scale_step(target, replicas, at_s)
    if target.resource == "nodes" and isinstance(body, dict) and list(body) == ["spec"]:
        match body["spec"]:
            case {"unschedulable": True}:
                return Cordon(target.name, at_s=at_s)
            case {"unschedulable": None | False}:
                return Uncordon(target.name, at_s=at_s)
    if media_type == _APPLY:
        return Apply((_manifest_in(body, target),), at_s=at_s)
    return Patch(
        target.name,
        kind=_kind_of(target),
        namespace=target.namespace or "default",
        patch=body,
        at_s=at_s,
        content_type=media_type,
        subresource=target.subresource,
    )


def _scale_step(target: ResourcePath, replicas: int, at_s: float) -> Scale:
    namespace = target.namespace or "default"
    return Scale(
        target.name, kind=_kind_of(target), namespace=namespace, replicas=replicas, at_s=at_s
    )


def _kind_of(target: ResourcePath) -> str:
    """Return the kind as steps name it, which includes the group of a custom resource."""
    is_built_in = REGISTRY.find(target.group, target.version, target.resource) is not None
    return target.resource if is_built_in else f"{target.resource}.{target.group}"


def _manifest_in(body: Object, target: ResourcePath) -> Object:
    """Return the manifest in a request body, without fields that the server sets."""
    metadata = {key: value for key, value in body["metadata"].items() if key not in _WRITTEN}
    if target.namespace:
        metadata["namespace"] = target.namespace
    if not name_of(body) and target.name:
        metadata["name"] = target.name
    wanted = {key: value for key, value in body.items() if key != "status"}
    return {**wanted, "metadata": metadata}
