"""Plays stories on a control plane, as their user and as the kubelet of their nodes."""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple, Protocol

from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from tools.stories.pictures import View, states_of
from tools.stories.story import (
    MANAGERS,
    OUTAGE_VERBS,
    WATCHED,
    Action,
    Outcome,
    Story,
    Trace,
    namespace_of,
    outages_of,
)

_PATCH_TYPES: Final = {
    "merge": "application/merge-patch+json",
    "strategic": "application/strategic-merge-patch+json",
    "apply": "application/apply-patch+yaml",
    "json": "application/json-patch+json",
}
_PRIORITIES: Final = (("low", 10, None), ("high", 100, None), ("polite", 200, "Never"))
_REVISION: Final = "deployment.kubernetes.io/revision"


class Request(NamedTuple):
    """A request to the API, with the first fields of an `ApiRequest`."""

    verb: str
    group: str
    version: str
    resource: str
    namespace: str
    name: str
    subresource: str
    query: dict[str, str]
    body: Any
    content_type: str


class Response(NamedTuple):
    """The API's answer to a request."""

    code: int
    body: Object
    warnings: list[str]


class ControlPlane(Protocol):
    """A real or simulated control plane without kubelets."""

    def call(self, request: Request) -> Response:
        """Send a request as an administrator."""

    def disturb(self, verb: str, component: str) -> None:
        """Stop, start or restart a component."""

    def settle(self) -> Collection[str]:
        """Wait until the stories are at rest; return the namespaces of those that never are."""

    def objects(self, resource: str) -> Iterable[Object]:
        """Return the objects of a resource of `WATCHED`."""


def request_for(action: Action, namespace: str = "") -> Request:
    """Return the request for an action with a verb of the API."""
    verb, resource = action["do"], action["on"]
    if "api" in action:
        group, _, version = action["api"].rpartition("/")
    else:
        group, version = (usual := REGISTRY.by_name(resource)).group, usual.version
    if (known := REGISTRY.find(group, version, resource)) and not known.namespaced:
        namespace = ""
    query = {"fieldManager": "user"} if verb in {"create", "update", "patch"} else {}
    return Request(
        verb,
        group,
        version,
        resource,
        namespace,
        action.get("name", ""),
        action.get("sub", ""),
        query | action.get("query", {}),
        action.get("body"),
        _PATCH_TYPES[action["how"]] if verb == "patch" else "",
    )


def _pod_status(pod: Object, state: str, address: str) -> Object:
    """Return a kubelet's report. Its times lie a day back, so that all backoffs have passed."""
    created = datetime.fromisoformat(pod["metadata"]["creationTimestamp"])
    time = f"{created - timedelta(days=state != 'just ready'):%Y-%m-%dT%H:%M:%SZ}"
    is_ready = state in {"ready", "just ready"}
    phase = "Running"
    container: Object = {"running": {"startedAt": time}}
    if state.startswith("exit"):
        code = int(state.removeprefix("exit"))
        phase = "Failed" if code else "Succeeded"
        container = {"terminated": {"exitCode": code, "startedAt": time, "finishedAt": time}}
    restarts = pod["status"].get("containerStatuses", [{}])[0].get("restartCount", 0)
    shared = {
        "ready": is_ready,
        "restartCount": restarts + (state == "restart"),
        "state": container,
    }
    return {
        "phase": phase,
        "startTime": time,
        "podIP": address,
        "podIPs": [{"ip": address}],
        "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": time}],
        "containerStatuses": [
            {"name": spec["name"], "image": "web", "imageID": "web", **shared}
            # Without this report the node does not support resizes. Stories need both cases.
            | ({"resources": spec["resources"]} if "resizePolicy" in spec else {})
            for spec in pod["spec"]["containers"]
        ],
    }


def _trimmed(resource: str, obj: Object) -> Object:
    """Return the part of an object that a trace keeps."""
    if resource == "events":
        words = {key: obj.get(key, "") for key in ("type", "reason", "message")}
        return {"kind": obj["involvedObject"].get("kind"), **words}
    metadata = dict(obj["metadata"])
    entries = metadata.pop("managedFields", ())
    if own := [entry for entry in entries if entry.get("manager") in MANAGERS]:
        metadata["managedFields"] = own
    return obj | {"metadata": metadata}


class _Player:
    """Plays one story in its namespace."""

    def __init__(self, plane: ControlPlane, namespace: str, story: Story) -> None:
        self.trace: Trace = []
        self.story: Story = json.loads(json.dumps(story).replace("$NS", namespace))
        self.namespace = namespace
        self._plane = plane
        self._view = View()
        self._addresses: dict[str, str] = {}
        self._call({"do": "create", "on": "namespaces", "body": {"metadata": {"name": namespace}}})

    def _call(self, action: Action) -> Response:
        return self._plane.call(request_for(action, self.namespace))

    def act(self, action: Action) -> Object | None:
        """Take an action; return the answer if the user has sent a request."""
        if action["do"] in OUTAGE_VERBS:
            return None
        if "pick" in action:
            objects = self._view.objects[action["on"]]
            if not (found := [obj for obj in objects if action["among"] in states_of(obj)]):
                return None
            chosen = found[action["pick"] % len(found)]
            if action["do"] == "kubelet":
                for pod in found if action.get("every") else [chosen]:
                    self._report(pod, action["to"])
                return None
            action = action | {"name": chosen["metadata"]["name"]}
        if action["do"] == "evict":
            body = {
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": action["name"]},
            }
            action = action | {"do": "create", "sub": "eviction", "body": body}
        elif action["do"] == "undo":
            if not (rollback := self._rollback()):
                return None
            action = action | rollback
        elif action.get("owners"):
            action["body"]["metadata"]["ownerReferences"] = self._references(action)
        return self._answer(action)

    def _answer(self, action: Action) -> Object:
        code, body, warnings = self._call(action)
        is_dry = "dryRun" in action.get("query", ())
        answer = {
            "to": f"{'dry-run' if is_dry else 'answer'}:{action['on']}",
            "name": action.get("name"),
            "code": code,
            "kind": body.get("kind"),
            "warnings": warnings or None,
        }
        if code >= 400:
            answer["refusal"] = body
        elif is_dry or action["on"] not in WATCHED:
            answer["body"] = body
        return answer

    def _rollback(self) -> Action | None:
        def revision(obj: Object) -> int:
            return int(obj.get("revision") or field(obj, "metadata", "annotations", _REVISION) or 0)

        objects = self._view.objects
        history = sorted(objects["replicasets"] + objects["controllerrevisions"], key=revision)
        if len(history) < 2:
            return None
        if "data" in history[-2]:
            return {"do": "patch", "how": "strategic", "body": history[-2]["data"]}
        operations = [
            {"op": "replace", "path": "/spec/template", "value": history[-2]["spec"]["template"]},
            {"op": "remove", "path": "/spec/template/metadata/labels/pod-template-hash"},
        ]
        return {"do": "patch", "how": "json", "body": operations}

    def _references(self, action: Action) -> list[Object]:
        objects = self._view.objects[action["on"]]
        blocking = {pick % len(objects): blocks for pick, blocks in action["owners"] if objects}
        return [
            {key: objects[place][key] for key in ("apiVersion", "kind")}
            | {key: objects[place]["metadata"][key] for key in ("name", "uid")}
            | {"blockOwnerDeletion": blocks}
            for place, blocks in blocking.items()
        ]

    def _report(self, pod: Object, state: str) -> None:
        uid, target = pod["metadata"]["uid"], {"on": "pods", "name": pod["metadata"]["name"]}
        if pod["status"]["phase"] not in {"Failed", "Succeeded"}:
            address = self._addresses.setdefault(uid, f"10.1.0.{len(self._addresses) + 1}")
            status = _pod_status(pod, "exit 143" if state == "gone" else state, address)
            patch = {"do": "patch", "how": "strategic", "sub": "status", **target}
            body = {"metadata": {"uid": uid}, "status": status}
            self._call({**patch, "body": body, "query": {"fieldManager": "kubelet"}})
        if state == "gone":
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
            self._call({"do": "delete", **target, "body": options})

    def note(self, answers: list[Object | None], objects: dict[str, Object]) -> None:
        """Add a step to the trace."""
        before = self._view.stored
        changes = {
            key: objects.get(key) for key in before | objects if objects.get(key) != before.get(key)
        }
        self.trace.append(Outcome(answers=answers, changes=changes))
        self._view.follow(self.trace[-1])


def _objects_by_story(plane: ControlPlane) -> dict[str, dict[str, Object]]:
    found = defaultdict[str, dict[str, Object]](dict)
    for resource in WATCHED:
        for obj in plane.objects(resource):
            if obj["metadata"]["name"] != "kube-root-ca.crt":
                key = f"{resource}/{obj['metadata']['uid']}"
                found[namespace_of(obj)][key] = _trimmed(resource, obj)
    return found


def play(plane: ControlPlane, stories: Sequence[Story]) -> list[Trace]:
    """Play stories with the same outages in lockstep, so that they share the waits for rest."""
    for name, value, policy in _PRIORITIES:
        body = {"metadata": {"name": name}, "value": value, "preemptionPolicy": policy}
        plane.call(request_for({"do": "create", "on": "priorityclasses", "body": body}))
    players = [_Player(plane, f"story{number:04}", story) for number, story in enumerate(stories)]
    for step in range(max(map(len, stories))):
        for number, verb, component in outages_of(stories[0]):
            if number == step:
                plane.disturb(verb, component)
        answers = {
            player: [player.act(action) for action in player.story[step]]
            for player in players
            if len(player.trace) == step < len(player.story)
        }
        restless = plane.settle()
        objects = _objects_by_story(plane)
        for player, answered in answers.items():
            if player.namespace not in restless:
                player.note(answered, objects[player.namespace])
    return [player.trace for player in players]
