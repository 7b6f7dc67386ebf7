"""Read-only queries about the objects of a simulated or live cluster."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, Protocol

from kactors.api.dumps.dump import Dump
from kactors.api.objects import Object, without
from kactors.api.redaction import redacted
from kactors.api.resource import Resource
from kactors.errors import KactorsError
from kactors.play.errors import CannotPlay
from kactors.play.history import ChangeHistory
from kactors.play.picture import event_row, pod_state
from kactors.scenario.why.pods import explain, fate_lines
from kactors.scenario.why.records import Records
from kactors.whatif.cluster import DumpedCluster
from kactors.wire.yaml_writer import yaml_text

#: Maximum rows in an answer.
LISTED_MAX: Final = 200


class ClusterObjects(Protocol):
    """The objects of a cluster."""

    def objects(self, resource: str) -> Mapping[tuple[str, str], Object]:
        """Return the objects of a resource by namespace and name. Raises: `KeyError`."""
        ...

    def resources(self) -> Sequence[Resource]:
        """Return all resources."""
        ...


class ObjectQuestions:
    """Answers queries by name.

    Args:
        truth: provides the objects.
        records: the records that explain what happened to pods.
        seed: the seed for random choices of the scheduler.

    Attributes:
        answers: the function for each question.
    """

    def __init__(
        self, truth: ClusterObjects, history: ChangeHistory, records: Records, seed: int = 0
    ) -> None:
        self._truth = truth
        self._records = records
        self._history = history
        self._seed = seed
        self.answers: dict[str, Callable[..., Any]] = {
            "events": self.events,
            "history": self.history,
            "object": self.object,
            "objects": self.objects,
            "why": self.why,
        }

    def __contains__(self, name: object) -> bool:
        return name in self.answers

    def answer(self, name: str, arguments: dict[str, Any]) -> Any:
        """Answer a query.

        Raises:
            CannotPlay: the question cannot be answered.
        """
        try:
            return self.answers[name](**arguments)
        except TypeError as problem:
            raise CannotPlay(f"{name}: {problem}") from problem
        except KactorsError as problem:
            raise CannotPlay(str(problem)) from problem

    def objects(self, kind: str = "pods", search: str = "") -> dict[str, Any]:
        """Return objects of a kind whose name, node or state contains a text."""
        rows = [[*key, _state_of(kind, obj)] for key, obj in self._objects_of_kind(kind).items()]
        rows = [row for row in rows if search.lower() in f"{row[0]}/{row[1]} {row[2]}".lower()]
        plurals = {resource.plural for resource in self._truth.resources()}
        kinds = sorted(filter(self._truth.objects, plurals))
        return {"rows": rows[:LISTED_MAX], "total": len(rows), "kinds": kinds}

    def object(self, kind: str, name: str, namespace: str = "") -> dict[str, Any]:
        """Return an object as YAML, its history and its events."""
        obj = self._objects_of_kind(kind).get((namespace, name))
        text = yaml_text(redacted(without(obj, "metadata", "managedFields"))) if obj else ""
        kinds = {resource.plural: resource.kind for resource in self._truth.resources()}
        rows = map(event_row, self._truth.objects("events").values())
        events = [row for row in rows if row["about"] == f"{kinds.get(kind)} {namespace}/{name}"]
        return {
            "yaml": text,
            "state": "deleted" if obj is None else _state_of(kind, obj),
            "node": "" if obj is None else (obj.get("spec") or {}).get("nodeName", ""),
            "history": self.history(kind, name, namespace),
            "events": sorted(events, key=lambda row: str(row["at"]))[-30:],
        }

    def history(self, kind: str = "", name: str = "", namespace: str = "") -> list[dict[str, Any]]:
        """Return the changes of an object with their authors; of all objects if none is named."""
        if not name:
            return self._history.latest(100)
        return list(self._history.of(kind, namespace, name))[:100]

    def events(self, search: str = "") -> list[dict[str, Any]]:
        """Return the latest Events that contain a text."""
        rows = [event_row(event) for event in self._truth.objects("events").values()]
        wanted = search.lower()
        rows = [row for row in rows if wanted in " ".join(map(str, row.values())).lower()]
        return sorted(rows, key=lambda row: str(row["at"]))[-LISTED_MAX:]

    def why(self, name: str, namespace: str = "default") -> dict[str, Any]:
        """Explain the state of a pod; for an unscheduled one, include the scheduler's reasons.

        Raises:
            NoSuchPod: the run had no such pod.
        """
        fates = explain(self._records, name, namespace)
        pods, lines = [fate.as_json() for fate in fates], list(fate_lines(fates))
        answer = {"conclusion": "", "rows": [], "pods": pods, "lines": lines}
        pod = self._truth.objects("pods").get((namespace, name))
        if pod is None or (pod.get("spec") or {}).get("nodeName"):
            return answer
        dump = Dump()
        for resource in self._truth.resources():
            if resource.plural not in {"events", "leases"}:
                for obj in self._truth.objects(resource.plural).values():
                    dump.add({"apiVersion": resource.api_version, "kind": resource.kind, **obj})
        placement = DumpedCluster(dump, seed=self._seed).explain(name, namespace)
        return {**answer, "conclusion": placement.conclusion, "rows": list(placement)[:LISTED_MAX]}

    def _objects_of_kind(self, kind: str) -> Mapping[tuple[str, str], Object]:
        try:
            return self._truth.objects(kind)
        except KeyError:
            raise CannotPlay(
                f"there is no kind {kind!r}: give a plural name, such as pods"
            ) from None


def _state_of(kind: str, obj: Object) -> str:
    if kind == "pods":
        names = {
            "p": "Pending",
            "c": "ContainerCreating",
            "r": "Running, not ready",
            "R": "Ready",
            "t": "Terminating",
            "s": "Succeeded",
            "f": "Failed",
        }
        node = (obj.get("spec") or {}).get("nodeName", "")
        return f"{names[pod_state(obj)]} {node}".strip()
    status = obj.get("status") or {}
    if "replicas" in (obj.get("spec") or {}):
        return f"{status.get('readyReplicas', 0)}/{obj['spec']['replicas']} ready"
    return str(status.get("phase", ""))
