"""Strategies: the rules of a kind for creating, changing and deleting its objects.

A `Strategy` contains the rules of one kind, with the methods of upstream's. The order of a write is
that of upstream's store: `Strategy.default`, `Strategy.prepare_for_create` (or ``_update``),
admission, `Strategy.validate` (or ``_update``); `kactors.api.rest` calls them.

Methods named ``default`` and ``prepare_*`` change the given object, so it must not be shared, like
one that was just decoded from a request. The other methods change nothing.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/registry/rest/{create,update,delete}.go.
"""

from collections.abc import Callable
from enum import Enum
from typing import ClassVar, Final

import attrs

from kactors.api.features import MINOR, enabled
from kactors.api.field_errors import FieldError, invalid
from kactors.api.meta import name_of
from kactors.api.names import Faults, is_dns1123_subdomain, is_path_segment_name
from kactors.api.objects import Object, deep_copy, field
from kactors.api.validation.metadata import (
    validate_object_meta,
    validate_object_meta_update,
    validate_standard_finalizers,
)
from kactors.interpreter import classes

_KEPT_FOR_STATUS = ("labels", "annotations", "finalizers", "ownerReferences", "deletionTimestamp")


OWN_PARTS = ("approval", "ephemeralcontainers", "finalize", "resize")
"""Subresources through which an object of the kind itself is changed by rules of their own."""


class GarbageCollection(Enum):
    """The default deletion propagation of a kind."""

    BACKGROUND = "Background"
    ORPHAN = "Orphan"
    UNSUPPORTED = ""


def _no_errors(obj: Object) -> list[FieldError]:
    del obj
    return []


@classes.frozen
class Rules:
    """The validation functions of a built-in kind, in addition to those of metadata.

    Attributes:
        create: returns what is wrong with a new object.
        update: returns what is wrong with a change: of the new object and the old one. If it is
            missing, `create` checks the new object.
        status: returns what is wrong with a change of the status.
        name: returns the faults of a name; None if this kind has no metadata of its own.
        any_prefix: whether a ``generateName`` may be wrong, as long as the name is right.
        warnings: returns warnings about a valid object, and about its change if it is one.
        finalizers: whether finalizers without a domain have to be ones of the system.
        rechecked: the checks that upstream repeats in updates: those of the ``metadata`` of a new
            object, or of their ``change``.
        status_rechecked: the same of updates of the status.
    """

    create: Callable[[Object], list[FieldError]] = _no_errors
    update: Callable[[Object, Object], list[FieldError]] | None = None
    status: Callable[[Object, Object], list[FieldError]] | None = None
    name: Callable[[str], Faults] | None = attrs.field(default=is_dns1123_subdomain, kw_only=True)
    any_prefix: bool = attrs.field(default=False, kw_only=True)
    warnings: Callable[[Object, Object | None], list[str]] | None = attrs.field(
        default=None, kw_only=True
    )
    finalizers: bool = attrs.field(default=True, kw_only=True)
    rechecked: tuple[str, ...] = attrs.field(default=("change",), kw_only=True)
    status_rechecked: tuple[str, ...] = attrs.field(default=("change",), kw_only=True)


class Strategy:
    """The rules that most kinds share; each kind's own are in `kactors.api.kinds`.

    Attributes:
        rules: the checks of a built-in kind.
        has_status: whether there is a status that only its subresource may write.
        has_generation: whether ``metadata.generation`` counts the changes of the spec.
        allow_create_on_update: whether an update creates a missing object.
        allow_unconditional_update: whether an update may leave out the resource version.
        garbage_collection: the default propagation policy.
        returns_deleted: whether a deletion answers with the object, even if it is gone.
        status_leaves_metadata: whether an update of the status changes no metadata.
        deletion_warning: a warning for clients that delete without a propagation policy.
        deprecation: a warning for all clients that use the kind; may be empty.
        spec_fields: the top-level fields whose change is a new generation.
        pod_spec: the path of the spec of a pod, or of the template of one.
        newer_fields: the dotted paths of fields that older releases drop, with their features.
        minor: the second number of the release whose rules these are.
    """

    minor: int = MINOR
    rules: ClassVar[Rules] = Rules(finalizers=False)
    namespaced: ClassVar[bool] = True
    has_status: ClassVar[bool] = True
    has_generation: ClassVar[bool] = False
    allow_create_on_update: ClassVar[bool] = False
    allow_unconditional_update: ClassVar[bool] = True
    garbage_collection: ClassVar[GarbageCollection] = GarbageCollection.BACKGROUND
    returns_deleted: ClassVar[bool] = False
    status_leaves_metadata: ClassVar[bool] = False
    deletion_warning: ClassVar[str] = ""
    deprecation: ClassVar[str] = ""
    spec_fields: ClassVar[tuple[str, ...]] = ("spec",)
    pod_spec: ClassVar[tuple[str, ...]] = ()
    newer_fields: ClassVar[tuple[tuple[str, str], ...]] = ()

    def validate_name(self, name: str) -> Faults:
        """Return the faults of a name."""
        return (self.rules.name or is_path_segment_name)(name)

    def default(self, obj: Object) -> None:
        """Set the defaults."""

    def prepare_for_create(self, obj: Object) -> None:
        """Remove fields that clients may not set, and set the first generation."""
        if self.has_status:
            obj.pop("status", None)
        if self.has_generation:
            obj.setdefault("metadata", {})["generation"] = 1
        self._drop_disabled(obj, {})

    def _drop_disabled(self, new: Object, old: Object) -> None:
        """Remove the fields of features that the release lacks, unless the old object has them."""
        if self.pod_spec:
            after, before = (field(obj, *self.pod_spec, default={}) for obj in (new, old))
            drop_disabled_fields(after, before, self.minor)
        for path, feature in self.newer_fields:
            *parents, name = path.split(".")
            if not enabled(feature, self.minor) and field(old, *parents, name) is None:
                field(new, *parents, default={}).pop(name, None)

    def validate(self, obj: Object) -> list[FieldError]:
        """Return the errors in a new object, metadata included."""
        unchecked = self.rules.name is None
        errors = [*([] if unchecked else self._validate_meta(obj)), *self.validate_object(obj)]
        if errors:
            return errors
        if unchecked or self.rules.any_prefix:
            return self._common_meta(obj)
        name = name_of(obj)
        return [invalid("metadata.name", name, fault) for fault in is_path_segment_name(name)]

    def validate_object(self, obj: Object) -> list[FieldError]:
        """Return the errors in an object, except those in its metadata."""
        return self.rules.create(obj)

    def early_warnings(self, obj: Object) -> list[str]:
        """Return warnings about a new object as the client sent it, even if it is invalid."""
        del obj
        return []

    def warnings(self, obj: Object) -> list[str]:
        """Return warnings about a valid object."""
        warn = self.rules.warnings
        return [] if warn is None else warn(obj, None)

    def update_warnings(self, new: Object, old: Object) -> list[str]:
        """Return warnings about a valid update of an object."""
        warn = self.rules.warnings
        return [] if warn is None else warn(new, old)

    def status_warnings(self, new: Object) -> list[str]:
        """Return warnings about a valid update of a status."""
        del new
        return []

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Restore fields that updates may not change, and set the generation."""
        if self.has_status:
            _take(new, old, "status")
        self._drop_disabled(new, old)
        self.count_generation(new, old)

    def count_generation(self, new: Object, old: Object) -> None:
        """Set the generation of ``new``: one more than that of ``old`` if the spec differs."""
        if not self.has_generation:
            return
        before: int = (old.get("metadata") or {}).get("generation") or 0
        changed = any(new.get(name) != old.get(name) for name in self.spec_fields)
        new.setdefault("metadata", {})["generation"] = before + 1 if changed else before

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in a change of an object."""
        errors = self.validate_meta_update(new, old, self.rules.rechecked)
        return errors + self.validate_object_update(new, old)

    def validate_object_update(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in an update, except those in the metadata."""
        update = self.rules.update
        return self.validate_object(new) if update is None else update(new, old)

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Restore all fields but those of the status and the metadata."""
        for name in {**old, **new}:
            if name not in {"apiVersion", "kind", "metadata", "status"}:
                _take(new, old, name)
        if self.status_leaves_metadata:
            for name in _KEPT_FOR_STATUS:
                _take(new.setdefault("metadata", {}), old.get("metadata") or {}, name)

    def validate_status_update(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in a change of the status."""
        errors = self.validate_meta_update(new, old, self.rules.status_rechecked)
        return errors + self.validate_status(new, old)

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in the status itself, or in its change."""
        status = self.rules.status
        return [] if status is None else status(new, old)

    def prepare_for_subresource_update(self, name: str, new: Object, old: Object) -> None:
        """Restore all fields but those that a subresource may change."""
        raise NotImplementedError(f"{type(self).__name__} has no rules for {name}")

    def validate_subresource_update(self, name: str, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in a change by a subresource."""
        raise NotImplementedError(f"{type(self).__name__} has no rules for {name}")

    def set_times(self, new: Object, old: Object, now: str) -> None:
        """Set the times of changed fields in ``new``, which the caller may change."""

    def set_requester(self, obj: Object, requester: Object) -> None:
        """Set the requesting user in a new object: ``username``, ``uid`` and ``groups``."""

    def grace_period(self, obj: Object, asked_s: int | None) -> int | None:
        """Return the grace period for deleting an object, in seconds.

        Args:
            asked_s: ``gracePeriodSeconds`` of the ``DeleteOptions``, if given.

        Returns:
            ``None`` if the kind knows no grace: its objects go at once.
        """
        del obj, asked_s
        return None

    def _validate_meta(self, obj: Object) -> list[FieldError]:
        errors = validate_object_meta(
            obj,
            self.validate_name,
            namespaced=self.namespaced,
            any_prefix=self.rules.any_prefix,
        )
        return errors + self._finalizer_errors(obj)

    def validate_meta_update(
        self, new: Object, old: Object, rechecked: tuple[str, ...]
    ) -> list[FieldError]:
        """Return the errors in changed metadata; some errors are repeated, as upstream's."""
        changed = validate_object_meta_update(new, old)
        errors = [*self._common_meta(new), *changed]
        for part in rechecked:
            again = part == "change"
            errors += changed + self._finalizer_errors(new) if again else self._validate_meta(new)
        return errors

    def _finalizer_errors(self, obj: Object) -> list[FieldError]:
        meta: Object = obj.get("metadata") or {}
        if not self.rules.finalizers or "finalizers" not in meta:
            return []
        return validate_standard_finalizers(meta, "metadata")

    def _common_meta(self, obj: Object) -> list[FieldError]:
        """Return the errors in the metadata of an existing object."""
        return validate_object_meta(obj, is_path_segment_name, namespaced=self.namespaced)


def _take(new: Object, old: Object, name: str) -> None:
    """Copy the field ``name`` from ``old`` to ``new``."""
    if name in old:
        new[name] = deep_copy(old[name])
    else:
        new.pop(name, None)


_SOURCES: Final = {
    "clusterTrustBundle": "ClusterTrustBundle",
    "podCertificate": "PodCertificateRequest",
}
_CONTAINERS: Final = ("containers", "initContainers", "ephemeralContainers")


def drop_disabled_fields(spec: Object, old: Object | None, minor: int) -> None:
    """Remove fields of disabled features from a pod's spec, which the caller may change.

    Source: kubernetes pkg/api/pod/util.go, ``dropDisabledFields``; pkg/features/kube_features.go.
    """
    before = old or {}
    if "schedulingGroup" in spec and "schedulingGroup" not in before:
        del spec["schedulingGroup"]
    for volume in spec.get("volumes") or ():
        if projected := volume.get("projected"):
            _drop_sources(projected, before, minor)
    for name in _CONTAINERS:
        for container in spec.get(name) or ():
            if "stopSignal" in (container.get("lifecycle") or ()) and not _has_signals(before):
                del container["lifecycle"]["stopSignal"]
                if not container["lifecycle"]:
                    del container["lifecycle"]


def _drop_sources(projected: Object, old: Object, minor: int) -> None:
    for source in projected.get("sources") or ():
        for name, feature in _SOURCES.items():
            if name in source and not enabled(feature, minor) and not _has_source(old, name):
                del source[name]


def _has_source(spec: Object, name: str) -> bool:
    return any(
        name in source
        for volume in spec.get("volumes") or ()
        for source in (volume.get("projected") or {}).get("sources") or ()
    )


def _has_signals(spec: Object) -> bool:
    return any(
        "stopSignal" in (container.get("lifecycle") or ())
        for name in _CONTAINERS
        for container in spec.get(name) or ()
    )
