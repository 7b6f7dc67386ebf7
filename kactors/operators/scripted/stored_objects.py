"""The methods with which a test reads the objects of its simulated cluster."""

from collections.abc import Mapping

from kactors.api.errors import UnknownKind
from kactors.api.meta import labels_of
from kactors.api.objects import Object, deep_copy
from kactors.api.registry import REGISTRY
from kactors.scenario.runner.ground_truth import Change, GroundTruth


class StoredObjects:
    """Reads objects as etcd has them, without a request: this takes no time, and cannot fail."""

    def __init__(self, truth: GroundTruth) -> None:
        self._truth = truth
        #: All versions of all objects so far, by resource.
        self._versions: dict[str, list[Object]] = {}
        truth.on_change.append(self._record_version)

    def objects(
        self,
        resource: str,
        namespace: str | None = None,
        *,
        labels: Mapping[str, str] | None = None,
    ) -> list[Object]:
        """Return the objects that are stored now.

        Args:
            resource: the plural or any other name of the kind, custom ones too.
            namespace: the namespace to look in; all of them unless given.
            labels: labels that the objects must have.
        """
        wanted = (labels or {}).items()
        stored = self._truth.objects(self._stored_name(resource))
        return [
            deep_copy(obj)
            for (object_namespace, _), obj in stored.items()
            if namespace in (None, object_namespace) and wanted <= dict(labels_of(obj)).items()
        ]

    def count(
        self,
        resource: str,
        namespace: str | None = None,
        *,
        labels: Mapping[str, str] | None = None,
    ) -> int:
        """Return the number of objects that `objects` would return."""
        return len(self.objects(resource, namespace, labels=labels))

    def get(self, resource: str, name: str, namespace: str = "default") -> Object | None:
        """Return an object as it is stored now; ``None`` if there is none."""
        objects = self._truth.objects(self._stored_name(resource))
        obj = objects.get((namespace, name)) or objects.get(("", name))
        return None if obj is None else deep_copy(obj)

    def history(self, resource: str, name: str = "") -> list[Object]:
        """Return all versions stored since the test began, in order, also of deleted objects.

        Each change adds another version of the object; versions of one object have the same
        ``metadata.uid``.

        Args:
            resource: the plural or any other name of the kind.
            name: the name of the object; all of the kind unless given.
        """
        return [
            deep_copy(obj)
            for obj in self._versions.get(self._stored_name(resource), ())
            if name in ("", obj["metadata"]["name"])
        ]

    def _record_version(self, change: Change) -> None:
        if change.after is not None:
            self._versions.setdefault(change.resource, []).append(change.after)

    def _stored_name(self, word: str) -> str:
        """Return the name by which the ground truth knows a kind."""
        try:
            return REGISTRY.by_name(word).plural
        except UnknownKind:
            truth = self._truth
            for name in truth.names():
                if word.lower() in truth.resource(name).words:
                    return name
            raise
