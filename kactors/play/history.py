"""The history of objects: who changed them, when, and what."""

from collections import deque
from collections.abc import Iterator
from typing import Any, Final, Protocol

from kactors.api.meta import metadata_of, owner_of_controller
from kactors.api.objects import Object, field
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.objects import author_text
from kactors.scenario.why.records import Records


class ScenarioTime(Protocol):
    """Converts times to seconds since the cluster was ready."""

    def seconds(self, at_ns: int, /) -> float:
        """Return a time in seconds."""
        ...


_CHANGES_MAX: Final = 10_000
_QUIET: Final = ("leases", "events")
_PATHS_MAX: Final = 12
#: Bookkeeping that says nothing about what was changed.
_SKIPPED: Final = ("metadata.managedFields", "metadata.resourceVersion", "metadata.generation")


class ChangeHistory:
    """The latest changes of objects, except for heartbeats.

    Args:
        records: the records that contain the authors of writes; without them, authors are derived
            from the objects.
    """

    def __init__(self, clock: ScenarioTime, records: Records | None = None) -> None:
        self._clock = clock
        self._records = records
        self._changes: deque[Change] = deque(maxlen=_CHANGES_MAX)

    def add(self, change: Change) -> None:
        """Add a change."""
        if change.resource in _QUIET:
            return
        if change.resource == "nodes" and change.before is not None and change.after is not None:
            paths = changed_paths(change.before, change.after)
            if all("heartbeat" in path.lower() for path in paths):
                return
        self._changes.append(change)

    def latest(self, count: int = 1) -> list[dict[str, Any]]:
        """Return the latest changes, the newest first."""
        rows = [self._history_row(change) for change in list(self._changes)[-count:]]
        return rows[::-1]

    def since(self, revision: int) -> list[dict[str, Any]]:
        """Return the changes after a revision, the oldest first."""
        return [self._history_row(change) for change in self._changes if change.revision > revision]

    def of(self, resource: str, namespace: str, name: str) -> Iterator[dict[str, Any]]:
        """Yield the changes of one object, the newest first."""
        for change in reversed(self._changes):
            if (change.resource, change.namespace, change.name) == (resource, namespace, name):
                yield self._history_row(change)

    def _history_row(self, change: Change) -> dict[str, Any]:
        action = (
            "created" if change.before is None else "deleted" if change.after is None else "changed"
        )
        paths = (
            [] if action != "changed" else changed_paths(change.before or {}, change.after or {})
        )
        return {
            "at_s": round(self._clock.seconds(change.at_ns), 3),
            "what": action,
            "resource": change.resource,
            "namespace": change.namespace,
            "name": change.name,
            "who": self._author_of(change),
            "paths": paths,
        }

    def _author_of(self, change: Change) -> str:
        """Return the user who made a change, or else the component that is responsible for it."""
        author = None if self._records is None else self._records.author(change)
        return manager_of(change) if author is None else author_text(author).removeprefix("the ")


def manager_of(change: Change) -> str:
    """Return the field manager of a change, or else the component that is responsible for it.

    This cluster's components do not set a field manager, so they are recognized by the changed
    fields.
    """
    before, after = change.before or {}, change.after or change.before or {}
    known = {str(entry) for entry in metadata_of(before).get("managedFields") or ()}
    new = [
        entry for entry in metadata_of(after).get("managedFields") or () if str(entry) not in known
    ]
    if new:
        return str(max(new, key=lambda entry: str(entry.get("time", ""))).get("manager", ""))
    if change.after is None:
        return ""
    if change.before is None:
        owner = owner_of_controller(after)
        return f"{owner['kind']} controller" if owner is not None else ""
    if before.get("spec") == after.get("spec") and before.get("status") == after.get("status"):
        return ""
    if change.resource != "pods":
        same = before.get("spec") == after.get("spec")
        return f"{after.get('kind', change.resource)} controller" if same else ""
    node = field(after, "spec", "nodeName", default="")
    if not node or not field(before, "spec", "nodeName", default=""):
        return "scheduler"
    return f"kubelet of {node}"


def changed_paths(before: Object, after: Object) -> list[str]:
    """Return the changed fields of an object, each with its new value."""
    paths: list[str] = []
    _collect_changed_paths("", before, after, paths)
    return paths[:_PATHS_MAX]


def _collect_changed_paths(path: str, before: Any, after: Any, paths: list[str]) -> None:
    if before == after or path in _SKIPPED:
        return
    if isinstance(before, dict) and isinstance(after, dict):
        for key in sorted({**before, **after}):
            _collect_changed_paths(
                f"{path}.{key}" if path else key, before.get(key), after.get(key), paths
            )
    elif isinstance(before, list) and isinstance(after, list):
        for index in range(max(len(before), len(after))):
            old = before[index] if index < len(before) else None
            new = after[index] if index < len(after) else None
            name = (new or old or {}).get("type") or (new or old or {}).get("name") if isinstance(
                new or old, dict) else None  # fmt: skip
            _collect_changed_paths(f"{path}[{name or index}]", old, new, paths)
    else:
        text = "removed" if after is None else str(after)
        paths.append(f"{path}: {text[:80]}")
