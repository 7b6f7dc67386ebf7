"""Follows the work that a disturbed operator may leave out or repeat without a trace in any spec.

There are three principles. An object is not deleted and recreated while its owner exists. Nothing
is created for an owner that is gone. Every part of the desired state arrives: a new configuration
in the pods that use it, and a result in the status. Each is recorded in every run, and is a
difference only if the runs without faults keep it.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Final

import attrs

from kactors.api.meta import finalizers_of, generation_of, is_being_deleted, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.interpreter import classes
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.objects import of_change, thing

#: Objects that are meant to be replaced.
_REPLACEABLE: Final = ("jobs", "pods")
_CONFIGURATIONS: Final = ("configmaps", "secrets")
_REFERENCES: Final = {
    **dict.fromkeys(("configMap", "configMapRef", "configMapKeyRef"), "configmaps"),
    **dict.fromkeys(("secret", "secretRef", "secretKeyRef"), "secrets"),
}
#: Fields of a status that tell of passing trouble, which an operator that was down has not met.
_TROUBLE: Final = re.compile(r"[Ee]rr|ERR|[Rr]etr|RETR|(?i:fail|message|reason|warn)")
#: Later creations for a resource that is gone come from an old cache, which no operator can know.
_SAME_ATTEMPT_NS: Final = 10 * NANOSECONDS


@classes.frozen
class Omissions:
    """The traces of one run; objects are known by their titles.

    Attributes:
        reloaded: the ConfigMaps and Secrets whose change has been followed by a new pod.
        outdated: those that have changed since the start of a pod that uses them.
        filled: the custom resources, each with a path in its status that has a value at the end.
        filled_first: those that got their value before the spec changed.
        repeated: how often each sentence about needless work on an object is true.
        recreated: how often each owned object was deleted and recreated while its owner existed.
    """

    reloaded: frozenset[str] = frozenset()
    outdated: frozenset[str] = frozenset()
    filled: frozenset[tuple[str, str]] = frozenset()
    filled_first: frozenset[tuple[str, str]] = frozenset()
    repeated: Counter[tuple[str, str]] = attrs.Factory(Counter)
    recreated: Counter[str] = attrs.Factory(Counter)

    def unlike(self, references: Sequence["Omissions"]) -> Iterator[tuple[str, str]]:
        """Yield a title and a sentence for all that is wrong here, but not without faults."""
        for title in sorted(self.outdated):
            if all(title in other.reloaded - other.outdated for other in references):
                yield title, f"{title} has changed, but unlike without faults no pod has restarted"
        titles = {title for title, _ in self.filled}
        for title, path in sorted(references[0].filled_first - self.filled):
            if title in titles and all((title, path) in other.filled for other in references):
                yield title, f"{title} has no {path}, unlike without faults"
        for (title, text), times in sorted(self.repeated.items()):
            # Varied runs excuse nothing here: one of them has a slow operator.
            if times > references[0].repeated[title, text]:
                yield title, f"{title} {text}"
        for title, times in sorted(self.recreated.items()):
            if times > (usual := references[0].recreated[title]):
                how_often = f" {times} times; without faults {usual}" if usual else ""
                yield title, f"{title} was deleted and recreated while its owner existed{how_often}"


class OmissionHistory:
    """Follows the stored objects of a run, for its `Omissions`."""

    def __init__(self) -> None:
        self._users: dict[str, dict[str, bool]] = {}  # whether each pod of a title is outdated
        self._reloaded: set[str] = set()
        self._first_generations: dict[str, int] = {}  # by uid
        self._filled: dict[str, set[str]] = {}
        self._filled_first: set[tuple[str, str]] = set()
        self._owners: set[str] = set()  # the uids of the custom resources that exist
        self._deleted: dict[str, set[str]] = {}  # the uids of the owners, by title
        self._recreated: Counter[str] = Counter()
        self._released_ns: dict[str, int] = {}  # by uid
        self._repeated: Counter[tuple[str, str]] = Counter()

    def note(self, change: Change, *, custom: bool) -> None:
        """Record a change of an object, which may be a custom resource."""
        before, after = change.before, change.after
        if custom:
            self._note_custom(change)
        elif change.resource == "pods":
            self._note_pod(before, after)
        elif change.resource in _CONFIGURATIONS and before and after:
            users = self._users.get(of_change(change), {})
            users |= dict.fromkeys(users if before.get("data") != after.get("data") else (), True)
        if before is None or after is None:
            self._note_ownership(change)

    def _note_ownership(self, change: Change) -> None:
        """Record the creation or the end of an object that a custom resource owns."""
        references = field(change.after or change.before or {}, "metadata", "ownerReferences")
        owners = {owner.get("uid") for owner in references or ()}
        if change.after is not None and any(
            change.at_ns - self._released_ns[uid] < _SAME_ATTEMPT_NS
            for uid in owners & self._released_ns.keys()
        ):
            text = "was created after the last finalizer of its owner had been removed"
            self._repeated[of_change(change), text] += 1
        if (owners := owners & self._owners) and change.resource not in _REPLACEABLE:
            title = of_change(change)
            if change.after is None:
                self._deleted[title] = owners
            elif self._deleted.pop(title, set()) & owners:
                self._recreated[title] += 1

    def _note_pod(self, before: Object | None, after: Object | None) -> None:
        if after is not None and before is None:
            for title in _configurations_of(after):
                self._users.setdefault(title, {})[uid_of(after)] = False
        elif before is not None and after is None:
            for title in _configurations_of(before):
                if self._users.get(title, {}).pop(uid_of(before), False):
                    self._reloaded.add(title)

    def _note_custom(self, change: Change) -> None:
        title, before, after = of_change(change), change.before, change.after
        if after is None or is_being_deleted(after):
            self._owners.discard(uid_of(after or before or {}))
        else:
            self._owners.add(uid_of(after))
        if after is None:
            self._filled.pop(title, None)
            if before is not None and is_being_deleted(before) and finalizers_of(before):
                self._released_ns[uid_of(before)] = change.at_ns
        elif status := after.get("status"):
            self._filled[title] = paths = set(_paths_of_values("status", status))
            generation = generation_of(after)
            # What later specs add to a status is rightly missing if they were never seen.
            if self._first_generations.setdefault(uid_of(after), generation) == generation:
                self._filled_first.update((title, path) for path in paths)

    def result(self) -> Omissions:
        """Return the traces as they are at present."""
        return Omissions(
            frozenset(self._reloaded),
            frozenset(title for title, users in self._users.items() if any(users.values())),
            frozenset((title, path) for title, paths in self._filled.items() for path in paths),
            frozenset(self._filled_first),
            self._repeated.copy(),
            self._recreated.copy(),
        )


def _configurations_of(pod: Object) -> set[str]:
    """Return the titles of the ConfigMaps and Secrets that a pod mounts or takes variables from."""
    titles = set()
    for path, value in leaves_of(pod.get("spec")):
        resource = _REFERENCES.get(str(path[-1]))
        if resource and isinstance(value, dict):
            name = value.get("name") or value.get("secretName") or ""
            titles.add(thing(resource, namespace_of(pod), name))
    return titles


def _paths_of_values(path: str, value: Any) -> Iterator[str]:
    """Yield the paths of the values in nested maps; lists are records of the past."""
    if isinstance(value, dict):
        for key, member in value.items():
            if not _TROUBLE.search(key):
                yield from _paths_of_values(f"{path}.{key}", member)
    elif value and not isinstance(value, list):
        yield path
