"""Turns the objects of a story into pictures, from which what differs in every run is removed.

Times, UIDs, addresses and generated names are masked. Objects whose masked names are equal are
numbered by their state, so that choices between equal pods or nodes give the same picture.
"""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any, Final

from kactors.api.objects import Object, field
from kactors.controllers.job.decisions import is_finished
from tools.stories.story import MANAGERS, NAMESPACE, Outcome, Trace

#: The plain values of an object, by their paths.
Leaves = dict[str, Any]
#: The objects and answers of one step, by keys such as ``pods/web-#1-*/2``.
Picture = dict[str, Leaves]

_MASKS: Final = (
    (NAMESPACE, "NS"),
    (re.compile(r"NS-node\d"), "NODE"),
    (re.compile(r"[0-9a-f]{8}-[0-9a-f-]{27}"), "UID"),
    (re.compile(r"20\d\d-\d\d-\d\dT[\d:.]+"), "TIME"),
    (re.compile(r"\b10\.\d+\.\d+\.\d+"), "IP"),
    (re.compile(r"-[bcdfghjklmnpqrstvwxz2456789]{5}\b"), "-*"),
    (re.compile(r'odePort": [1-9]\d*'), 'odePort": "PORT"'),
    # The scheduler's message counts the nodes of all stories.
    (re.compile(r'0/\d+ nodes are available(\\.|[^"])*'), "no node fits"),
    # Some refusals quote a whole object, with its version, or with a field of later releases.
    (re.compile(r'(?<=Invalid value: )\\"{(\\.|[^"])*(?=: strict decoding)'), "OBJECT"),
    (re.compile(r',(\\n +)?\\"SchedulingGroup\\": ?null'), ""),
)
#: A CronJob names its Jobs after the minutes since 1970, of which the time of day is kept.
_SCHEDULED: Final = re.compile(r"(?<=cron-)\d{8}")
#: Lists whose order comes from Go's maps, from hashes, or from a race between controllers.
_UNORDERED: Final = re.compile(
    r"\.(endpoints|ports|subsets.*|spec\.taints|status\.active|metadata\.ownerReferences"
    r"|refusal\.details\.causes)"
)
#: The fields by which objects with the same masked name are sorted.
_TELLING: Final = re.compile(
    r"metadata\.(labels\.(?!topology)|ownerReferences\.0\.name|annotations\.behaviour)|ports"
    r"|endpoints|spec\.(taints.*effect|unschedulable)"
    r"|status\.(phase|.*restartCount|.*Target\.reason|.*Pressure\.status)"
)
#: The messages of Events about a write that has lost a race, and is repeated.
_LOST_RACE: Final = re.compile(r"the object has been modified|Precondition failed|cache is out of")


def _leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    if value in ({}, []):
        yield path[1:], value
    elif isinstance(value, dict | list):
        for key, item in (value if isinstance(value, dict) else _keyed(value, path)).items():
            if key != "resourceVersion":
                yield from _leaves(item, f"{path}.{key}")
    elif value is not None:
        yield path[1:], value


def _keyed(items: list[Any], path: str) -> dict[Any, Any]:
    if path.endswith("status.conditions"):
        return {item["type"]: item for item in items}
    if path.endswith("metadata.managedFields"):
        keys = ("manager", "operation", "apiVersion", "subresource")
        return {
            ":".join(filter(None, map(item.get, keys))): item.get("fieldsV1")
            for item in items
            if item.get("manager") in MANAGERS
        }
    if _UNORDERED.fullmatch(path):
        items = sorted(items, key=lambda item: str(sorted(_leaves(item, f"{path}.0"))))
    return dict(enumerate(items))


def _node_of(obj: Object) -> str:
    return str(field(obj, "spec", "nodeName", default=""))


def states_of(obj: Object) -> list[str]:
    """Return the words by which actions choose pods and Jobs, the most exact one last."""
    if obj.get("kind") == "Job" and is_finished(obj):
        return ["all", "ended"]
    if not _node_of(obj):
        return ["all"]
    conditions = {item["type"]: item["status"] for item in obj["status"].get("conditions", ())}
    words = ["live", "ready" if conditions.get("Ready") == "True" else "unready"]
    if obj["status"]["phase"] in {"Failed", "Succeeded"}:
        words = ["ended"]
    if "deletionTimestamp" in obj["metadata"]:
        words = ["leaving", f"was {words[-1]}"]
    return ["all", *words]


class View:
    """Follows one run of a story.

    Attributes:
        stored: the objects by ``RESOURCE/UID``.
        objects: the objects of each resource, in an order that is the same in every run.
    """

    def __init__(self) -> None:
        self.stored: dict[str, Object] = {}
        self.objects = defaultdict[str, list[Object]](list)
        self._answers: list[Object | None] = []
        self._hashes: dict[str, str] = {}
        self._revisions = Counter[str]()
        self._leaves: dict[str, Leaves] = {}
        self._orders: dict[str, tuple[str, ...]] = {}
        self._ranks: dict[str, int] = {}

    def follow(self, outcome: Outcome) -> None:
        """Take in the next step."""
        self._answers = outcome["answers"]
        self.stored = {key: obj for key, obj in (self.stored | outcome["changes"]).items() if obj}
        self.objects.clear()
        for key, obj in self.stored.items():
            self.objects[key.partition("/")[0]].append(obj)
        self._number_hashes()
        for key, changed in outcome["changes"].items():
            if changed and not key.startswith("events/"):
                self._describe(changed)
        self._sort()

    def _number_hashes(self) -> None:
        revisions = self.objects["replicasets"] + self.objects["controllerrevisions"]
        for obj in sorted(revisions, key=lambda obj: obj["metadata"]["creationTimestamp"]):
            owner, _, digest = obj["metadata"]["name"].rpartition("-")
            is_hash = owner and digest in obj["metadata"].get("labels", {}).values()
            if is_hash and digest not in self._hashes:
                self._revisions[owner] += 1
                self._hashes[digest] = f"#{self._revisions[owner]}"

    def _masked(self, value: Object) -> Leaves:
        text = _SCHEDULED.sub(lambda found: f"{int(found[0]) % 1440:04}", json.dumps(value))
        for digest, alias in self._hashes.items():
            text = text.replace(digest, alias)
        for pattern, mask in _MASKS:
            text = pattern.sub(mask, text)
        return dict(_leaves(json.loads(text)))

    def _describe(self, obj: Object) -> None:
        uid, generation = obj["metadata"]["uid"], obj["metadata"].get("generation")
        leaves = self._leaves[uid] = self._masked(obj)
        for path, value in leaves.items():
            if path.endswith("observedGeneration"):
                leaves[path] = "current" if value == generation else "earlier"
        telling = sorted(item for item in leaves.items() if _TELLING.match(item[0]))
        self._orders[uid] = leaves["metadata.name"], states_of(obj)[-1], str(telling)

    def _sort(self) -> None:
        def order(obj: Object) -> tuple[str, ...]:
            return self._orders[obj["metadata"]["uid"]]

        def node_order(node: Object) -> tuple[Any, ...]:
            name = node["metadata"]["name"]
            pods = sorted(order(pod) for pod in self.objects["pods"] if _node_of(pod) == name)
            # The UID decides between equal nodes. Where upstream takes any node and kactors takes
            # the first by name, simulations with other seeds then show the other outcomes.
            uid = node["metadata"]["uid"]
            history = sorted(path for path in self._leaves[uid] if "managedFields" in path)
            return node["status"]["capacity"]["cpu"], order(node), pods, history, uid

        def object_order(obj: Object) -> tuple[Any, ...]:
            rank = self._ranks.get(_node_of(obj), -1)
            return order(obj), rank, obj["metadata"]["creationTimestamp"]

        nodes = self.objects["nodes"]
        nodes.sort(key=node_order)
        self._ranks = {node["metadata"]["name"]: rank for rank, node in enumerate(nodes)}
        for resource, objects in self.objects.items():
            if resource not in {"nodes", "events"}:
                objects.sort(key=object_order)

    def picture(self) -> Picture:
        """Return the picture of the last step. Of Events, it has the reasons that have occurred."""
        picture: Picture = {"events/": {}}
        counts = Counter[str]()
        for resource, objects in self.objects.items():
            for obj in objects:
                if resource == "events":
                    if not _LOST_RACE.search(obj["message"]):
                        picture["events/"][f"{obj['kind']}.{obj['reason']}"] = obj["type"]
                    continue
                leaves = self._leaves[obj["metadata"]["uid"]]
                if resource == "pods":
                    leaves = leaves | {
                        "node": self._ranks.get(_node_of(obj)),
                        "nominated": self._ranks.get(obj["status"].get("nominatedNodeName")),
                        "state": states_of(obj)[-1],
                    }
                counts[name := f"{resource}/{leaves['metadata.name']}"] += 1
                picture[f"{name}/{counts[name]}"] = leaves
        for number, answer in enumerate(self._answers):
            if answer:
                picture[f"{answer['to']}/{number}"] = self._masked(answer)
        return picture


def pictures_of(trace: Trace) -> list[Picture]:
    """Return the picture after each step."""
    view, pictures = View(), []
    for outcome in trace:
        view.follow(outcome)
        pictures.append(view.picture())
    return pictures
