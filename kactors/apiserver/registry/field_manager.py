"""Server-side field management: ``metadata.managedFields``, and merging in server-side apply.

An object has managed fields from its creation on if the request names a field manager, as every
HTTP request does, or if it is configured. Otherwise they are added by the first server-side apply,
as upstream does for objects created before that feature. Until then writes have no overhead.

Source: ``staging/src/k8s.io/apimachinery/pkg/util/managedfields`` of Kubernetes:
``fieldmanager.go`` and ``internal/{skipnonapplied,lastappliedmanager,lastappliedupdater}.go``.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

import attrs

from kactors.api.codec import Memo, is_paranoid
from kactors.api.errors import BadRequest, MalformedPatch
from kactors.api.go_text import json_text
from kactors.api.meta import annotations_of
from kactors.api.objects import Object, field, replaced, without
from kactors.api.patch.apply.compare import compare, fields_in
from kactors.api.patch.apply.managers import Fields, Managers, Path
from kactors.api.patch.apply.merge import check_declared
from kactors.api.patch.apply.ownership import Writer, applied, first_apply, reconciled, updated
from kactors.api.patch.apply.shapes import Shape
from kactors.api.patch.three_way import LAST_APPLIED, last_applied
from kactors.api.resource import Resource
from kactors.api.schema.types import fill_written
from kactors.apiserver.authentication.user import User, node_of
from kactors.apiserver.policy import controller_accounts
from kactors.apiserver.registry.served_versions import ServedVersions, alone, shape_in
from kactors.interpreter import classes

#: The manager that takes over the fields of client-side ``kubectl apply``.
_KUBECTL: Final = "kubectl"


#: The same limit as in validation.
_ANNOTATIONS_BYTES_MAX: Final = 256 * 1024


#: The managed fields of small new objects, by their content and their writer.
_NEW_ENTRIES: Final[Memo[Sequence[Object]]] = Memo(256)
_REMEMBERED_BYTES_MAX: Final = 16 * 1024


@classes.frozen
class FieldManager:
    """Updates the managed fields of an object for one write.

    Attributes:
        resource: the resource in the version of the request.
        subresource: the subresource that is written; empty for the object itself.
        name: the name of the manager in the request; may be empty.
        now: the current time in the format of API objects.
        always: whether all new objects have managed fields.
        versions: converts between versions; by default the resource has only one.
    """

    resource: Resource
    subresource: str
    name: str
    user: User
    now: str
    always: bool
    versions: ServedVersions = attrs.field()

    @versions.default
    def _default_versions(self) -> ServedVersions:
        return alone(self.resource)

    @property
    def _default_shape(self) -> Shape:
        return shape_in(self.resource)

    def stored(self, obj: Object) -> Object:
        """Convert an object from the request's version to the stored version."""
        return self.versions.to_stored(obj, self.resource)

    def _requested(self, obj: Object) -> Object:
        """Convert an object from the stored version to the request's version."""
        return self.versions.from_stored(obj, self.resource)

    def update(self, new: Object, old: Object | None) -> None:
        """Update the managed fields of an object before it is written.

        Both objects are in the stored version.

        Args:
            new: the new state, which is modified.
            old: the present state; None for a new object.
        """
        entries = self._after_update(new, old)
        new["metadata"].pop("managedFields", None)
        if entries:
            new["metadata"]["managedFields"] = entries

    def _after_update(self, new: Object, old: Object | None) -> list[Object]:
        """Return the ``managedFields`` of an updated object."""
        if self.versions.stored.structure is None:
            stored = self.versions.stored
            fill_written(stored.schema, new, stored.minor)  # as the old one has it
        if old is None:
            if not (self.name or self.always):
                return []
            return self._of_new_object(new)
        # Managers are set on the object itself alone.
        requested = None if self.subresource else new["metadata"].get("managedFields")
        if requested in ([], [{}]):
            return []  # this is how a client gives up all ownership
        # A client that leaves the field out, or garbles it, changes nothing.
        entries = old["metadata"].get("managedFields") or ()
        managers = Managers.read(requested or ()) or Managers.read(entries)
        if not managers:
            return []
        managers = reconciled(self.versions, managers)
        return self._updated_entries(self._requested(old), new, managers)

    def _of_new_object(self, new: Object) -> list[Object]:
        """Return the ``managedFields`` of a new object.

        The pods of one workload differ only in their names, which have no manager. Remembering the
        result saves a tenth of all that a live control plane spends on such a pod. The pods also
        share their ``fieldsV1``, which is a third of their memory, and is never changed in place.
        """
        resource, key = self.resource, None
        if resource.structure is None and resource is self.versions.stored and not is_paranoid():
            writer = (self.name or manager_of(self.user), self.subresource, self.now)
            kind = (resource.api_version, resource.plural, resource.minor)
            key = Memo.key_of((writer, kind, without(new, "metadata", "name")))
            key = key if key is not None and len(key) <= _REMEMBERED_BYTES_MAX else None
        entries = _NEW_ENTRIES.get(key)
        if entries is None:
            entries = self._updated_entries(_unset(resource), new, Managers())
            _NEW_ENTRIES.put(key, entries)
        return [dict(entry) for entry in entries]

    def _updated_entries(self, before: Object, new: Object, managers: Managers) -> list[Object]:
        """Return the entries after a change from ``before``, which is in the request's version."""
        after = self._requested(without(new, "metadata", "managedFields"))
        writer = self._current_writer()
        new_managers = updated(
            self._default_shape, before, after, managers, writer, versions=self.versions
        )
        return new_managers.entries()

    def apply(self, config: Object, live: Object | None, *, force: bool) -> Object:
        """Return an object with a configuration applied, and with updated managed fields.

        Args:
            config: the configuration, in the version of the request; so is the result.
            live: the stored object; None if it does not exist.
            force: whether to take over fields of other managers.

        Raises:
            BadRequest: the configuration has another kind, or contains managed fields.
            ApplyConflict: the configuration changes fields of other managers.
            ApiError: the configuration violates the schema.
        """
        self._check_apply_configuration(config)
        shape, writer = self._default_shape, self._current_writer()
        managers = Managers()
        if live is None:
            live = {"apiVersion": config["apiVersion"], "kind": config["kind"], "metadata": {}}
        else:
            live = self._requested(live)
            managers = Managers.read(live["metadata"].get("managedFields") or ())
            managers = managers or first_apply(shape, live, writer, _unset(self.resource))
            managers = reconciled(self.versions, managers)
        # kubectl may take over the fields of its own client-side apply without conflicts, so that
        # users can switch to --server-side.
        allowed = _from_last_applied(shape, live) if self.name == _KUBECTL else frozenset()
        result, managers = applied(
            shape,
            live,
            config,
            managers,
            writer,
            force=force,
            allowed=allowed,
            versions=self.versions,
        )
        if self.name == _KUBECTL and annotations_of(result).get(LAST_APPLIED):
            result = _with_last_applied(result, config)
        if not managers:
            return without(result, "metadata", "managedFields")
        return replaced(result, managers.entries(), "metadata", "managedFields")

    def _check_apply_configuration(self, config: Object) -> None:
        version, kind = config.get("apiVersion") or "", config.get("kind") or ""
        group, _, number = str(version).rpartition("/")
        type_name = f"{group}/{number}, Kind={kind}"
        if (version, kind) != (self.resource.api_version, self.resource.kind):
            raise BadRequest(f"invalid object type: {type_name}")
        if field(config, "metadata", "managedFields") is not None:
            raise BadRequest("metadata.managedFields must be nil")
        check_declared(self._default_shape, config)

    def _current_writer(self) -> Writer:
        return Writer(
            self.name or manager_of(self.user),
            self.resource.api_version,
            self.subresource,
            self.now,
            resets=reset_fields(self.resource, self.subresource),
            resets_other_versions=self.resource.structure is None or self.subresource == "status",
            # Only 1.36 has structured-merge-diff 6.3.2, whose change was reverted.
            leaves_nulls=self.resource.minor != 36,
        )


def _unset(resource: Resource) -> Object:
    """Return an object with only the fields that every object has, which get no manager."""
    empty: Object = {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": {}}
    if resource.structure is None:
        fill_written(resource.schema, empty, resource.minor)
    return empty


def _with_last_applied(obj: Object, config: Object) -> Object:
    """Return an object with the annotation of its last applied configuration.

    The annotation is removed if the configuration is too long.
    """
    recorded = config
    if annotations_of(config):
        rest = {
            name: value or ""
            for name, value in annotations_of(config).items()
            if name != LAST_APPLIED
        }
        recorded = replaced(config, rest, "metadata", "annotations")
    text = json_text(recorded, sort_keys=True) + "\n"
    annotated = replaced(obj, text, "metadata", "annotations", LAST_APPLIED)
    size = sum(
        len(key.encode()) + len((value or "").encode())
        for key, value in annotations_of(annotated).items()
    )
    if size > _ANNOTATIONS_BYTES_MAX:
        return without(obj, "metadata", "annotations", LAST_APPLIED)
    return annotated


def _from_last_applied(shape: Shape, live: Object) -> Fields:
    """Return the fields of the last client-side ``kubectl apply`` that are unchanged."""
    try:
        recorded = last_applied(live)
    except MalformedPatch:
        return frozenset()
    if recorded is None or recorded.get("apiVersion") != live.get("apiVersion"):
        return frozenset()
    changes = compare(shape, recorded, live)
    return fields_in(shape, recorded) - changes.modified - changes.added - changes.removed


def differs_in_times(new: Object, old: Object) -> bool:
    """Return whether two objects differ only in the timestamps of their managed fields.

    Source: ``managedfields/fieldmanager.go`` and ``handlers/fieldmanager/equality.go``,
    `IgnoreManagedFieldsTimestampsTransformer`.
    """
    after, before = new["metadata"].get("managedFields"), old["metadata"].get("managedFields")
    if not after or not before or len(after) != len(before):
        return False
    return _without_entry_times(new, after) == _without_entry_times(old, before)


def _without_entry_times(obj: Object, entries: Sequence[Object]) -> Object:
    return replaced(obj, [without(entry, "time") for entry in entries], "metadata", "managedFields")


def manager_of(user: User) -> str:
    """Return the default field manager of a component: upstream's name of its program."""
    if node_of(user):
        return "kubelet"
    name = user.name.rpartition(":")[2]
    if user.name == "system:apiserver":
        return "kube-apiserver"
    if user.name.startswith("system:serviceaccount:kube-system:") and name in controller_accounts():
        return "kube-controller-manager"
    return name


_METADATA: Final[Path] = ("f:metadata",)
_SPEC: Final[Path] = ("f:spec",)
_STATUS: Final[Path] = ("f:status",)


#: The object itself, and the subresource that is written like it.
_WITHOUT_STATUS: Final = ("", "finalize")


#: The fields that a write to the status resets, besides the spec.
_OF_STATUS: Final[Mapping[str, tuple[Path, ...]]] = {
    "pods": (("f:metadata", "f:deletionTimestamp"), ("f:metadata", "f:ownerReferences")),
    "deployments.apps": (("f:metadata", "f:labels"),),
    "certificatesigningrequests.certificates.k8s.io": (("f:status", "f:conditions"),),
    "validatingadmissionpolicies.admissionregistration.k8s.io": (_METADATA,),
    "flowschemas.flowcontrol.apiserver.k8s.io": (_METADATA,),
    "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io": (_METADATA,),
    "servicecidrs.networking.k8s.io": (_METADATA,),
    "resourceclaims.resource.k8s.io": (_METADATA,),
    "devicetaintrules.resource.k8s.io": (_METADATA,),
    "storageversionmigrations.storagemigration.k8s.io": (_METADATA,),
    "apiservices.apiregistration.k8s.io": (_METADATA,),
    "customresourcedefinitions.apiextensions.k8s.io": (_METADATA,),
    "volumeattachments.storage.k8s.io": (_METADATA,),
}


@lru_cache(maxsize=1024)
def reset_fields(resource: Resource, subresource: str) -> tuple[Path, ...]:
    """Return the paths of fields that a write cannot set, so that it never owns them.

    Whoever sends them does not become their manager.

    Source: `GetResetFields` in the strategies of ``pkg/registry`` of Kubernetes.
    """
    if subresource == "status":
        if resource.structure is not None:
            return (_METADATA, _SPEC)
        return (_SPEC, *_OF_STATUS.get(resource.qualified_name, ()))
    if subresource == "approval":
        return (_SPEC, ("f:status", "f:certificate"))
    if subresource not in _WITHOUT_STATUS:
        return ()
    if resource.qualified_name == "certificatesigningrequests.certificates.k8s.io":
        return (_SPEC, _STATUS)
    has_status = any(subresource.name == "status" for subresource in resource.subresources)
    return (_STATUS,) if has_status else ()
