"""The history of objects: who changed them, when, and what."""

from collections import deque
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

from kactors.api.meta import kind_of, metadata_of, owner_of_controller
from kactors.api.objects import Object, field
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.objects import author_text, differences
from kactors.scenario.why.records import Clock, Records

_CHANGES_MAX: Final = 10_000
_QUIET: Final = ("leases", "events")
_PATHS_MAX: Final = 12


class ChangeHistory:
    """The latest changes of objects, except for heartbeats.

    Args:
        records: the records that contain the authors of writes; without them, authors are derived
            from the objects.
    """

    def __init__(self, clock: Clock, records: Records | None = None) -> None:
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
    changes = islice(differences(before, after, kind=kind_of(after)), _PATHS_MAX)
    return [f"{path}: {'removed' if new is None else str(new)[:80]}" for path, _, new in changes]
