"""Server-side apply: a patch whose manager owns the fields that it sets.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/patch.go`` of Kubernetes,
`applyPatcher`.
"""

import attrs

from kactors.api.codec import decode_patch
from kactors.api.errors import ApiError, BadRequest
from kactors.api.features import enabled
from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object, deep_copy, without
from kactors.api.schema.conform import json_type
from kactors.apiserver.handlers.bodies import check_size, shaped
from kactors.apiserver.options import WriteOptions
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.preconditions import check_name
from kactors.apiserver.registry.write import Write


def read_config(body: bytes, minor: int) -> Object:
    """Return the apply configuration in a request body.

    Raises:
        RequestEntityTooLarge: the body is too large.
        BadRequest: the body is not an object.
    """
    check_size(body)
    config = decode_patch(body) if body else {}
    if not isinstance(config, dict | None):
        subject = "patch" if enabled("PatchMessages", minor) else "YAML"
        raise BadRequest(
            f"error decoding {subject}: error unmarshaling JSON: while decoding JSON: json: cannot "
            f"unmarshal {json_type(config)} into Go value of type map[string]interface {{}}"
        )
    return config or {}


@attrs.frozen
class ApplyPatch:
    """A server-side apply of a configuration to one object.

    Attributes:
        store: manages the object's fields.
        write: the user and the object.
        config: the applied configuration, as sent by the client.
        force: whether to take over fields that other managers own.
    """

    store: ObjectStore
    write: Write
    config: Object
    force: bool

    @classmethod
    def read(
        cls, store: ObjectStore, write: Write, body: bytes, options: WriteOptions
    ) -> "ApplyPatch":
        """Return the patch in a request body, or raise `BadRequest`."""
        return cls(store, write, read_config(body, write.resource.minor), options.force)

    def apply(self, old: Object | None) -> Object:
        """Return a copy of the object with the configuration applied.

        Raises:
            ApiError: the configuration is invalid, or changes fields of other managers.
        """
        write, resource = self.write, self.write.requested or self.write.resource
        manager = self.store.field_manager(write)
        applied = manager.apply(self.config, old, force=self.force)
        if old is None:
            check_name(self.config, write.name)
            if uid := uid_of(self.config):
                raise write.conflict(
                    f"uid mismatch: the provided object specified uid {uid}, and no existing "
                    "object was found"
                )
            applied = without(applied, "metadata", "resourceVersion")
        elif name_of(self.config):
            check_name(self.config, write.name)
        try:
            checked = shaped(
                deep_copy(applied),
                resource.kind,
                resource.api_version,
                resource.structure or resource.schema,
                minor=resource.minor,
                validation="Ignore",
                warnings=write.warnings,
            )
        except BadRequest as problem:
            raise ApiError(f"failed to create typed patch object: {problem}") from problem
        if resource.structure is not None:  # it is not decoded again, so validation sees its nulls
            return {**deep_copy(applied), "metadata": checked["metadata"]}
        if resource is write.resource:
            return checked
        resource.strategy.default(checked)
        stored: Object = deep_copy(manager.stored(checked))
        return stored
