"""CustomResourceDefinition and APIService."""

from kactors.api.defaults import fill, part
from kactors.api.features import enabled
from kactors.api.field_errors import FieldError
from kactors.api.meta import metadata_of
from kactors.api.names import is_path_segment_name
from kactors.api.objects import Object
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.webhooks import validate_api_service, validate_api_service_status
lazy from kactors.api.custom.definition_validation import (
    compound_set_items,
    unknown_formats,
    validate_definition,
    validate_definition_update,
)


def _stored_in(obj: Object) -> list[str]:
    """Return the versions marked as storage version; exactly one is valid."""
    versions = obj["spec"].get("versions") or ()
    return [version.get("name") or "" for version in versions if version.get("storage")]


class CustomResourceDefinitionStrategy(Strategy):
    """The rules of CustomResourceDefinitions."""

    namespaced = False
    has_generation = True
    allow_unconditional_update = False

    def default(self, obj: Object) -> None:
        """Set the missing names, the conversion strategy, and the port of its webhook."""
        spec = part(obj, "spec")
        names = part(spec, "names")
        if kind := names.get("kind"):
            fill(names, singular=kind.lower(), listKind=f"{kind}List")
        conversion = part(spec, "conversion")
        fill(conversion, strategy="None")
        client = (conversion.get("webhook") or {}).get("clientConfig") or {}
        if service := client.get("service"):
            fill(service, port=443)

    def prepare_for_create(self, obj: Object) -> None:
        """Reset the status: no names are accepted yet."""
        super().prepare_for_create(obj)
        stored = _stored_in(obj)[:1]
        names = {"plural": "", "kind": ""}
        obj["status"] = {"conditions": None, "acceptedNames": names, "storedVersions": stored}

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Add the storage version to ``status.storedVersions``."""
        super().prepare_for_update(new, old)
        status = dict(new.get("status") or {})
        stored = list(status.get("storedVersions") or ())
        stored += [version for version in _stored_in(new)[:1] if version not in stored]
        new["status"] = {**status, "storedVersions": stored}

    def warnings(self, obj: Object) -> list[str]:
        """Return warnings about unknown formats, and about sets of objects or lists."""
        warnings = [f'unrecognized format "{name}"' for name in unknown_formats(obj)]
        if enabled("CompoundSetWarning", self.minor):
            warnings += [
                f'x-kubernetes-list-type: set for items of type "{item_type}" is not supported by '
                "server-side apply or CEL validation rules"
                for item_type in compound_set_items(obj)
            ]
        return warnings

    def update_warnings(self, new: Object, old: Object) -> list[str]:
        """Return the warnings that the old definition did not cause."""
        known = self.warnings(old)
        return [warning for warning in self.warnings(new) if warning not in known]

    def validate_object(self, obj: Object) -> list[FieldError]:
        """Return the errors in names, versions and schemas."""
        return validate_definition(obj)

    def validate_object_update(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in an updated definition."""
        return validate_definition_update(new, old)


class APIServiceStrategy(Strategy):
    """The rules of APIServices, which map a group version to its server."""

    rules = Rules(
        validate_api_service,
        status=validate_api_service_status,
        name=is_path_segment_name,
        finalizers=False,
    )
    status_leaves_metadata = True
    allow_unconditional_update = False
    namespaced = False

    def default(self, obj: Object) -> None:
        """Set the port of an aggregated apiserver."""
        if service := (obj.get("spec") or {}).get("service"):
            fill(service, port=443)

    def prepare_for_create(self, obj: Object) -> None:
        """Reset the status; local groups are available at once."""
        obj["status"] = {}
        if not (obj.get("spec") or {}).get("service"):
            condition = {
                "type": "Available",
                "status": "True",
                "lastTransitionTime": metadata_of(obj).get("creationTimestamp"),
                "reason": "Local",
                "message": "Local APIServices are always available",
            }
            obj["status"] = {"conditions": [condition]}
