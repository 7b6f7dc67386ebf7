"""StorageVersionMigration, with its rules.

Source: kubernetes pkg/apis/storagemigration/validation/validation.go,
pkg/registry/storagemigration/storagemigration/strategy.go.
"""

import re

from kactors.api.field_errors import FieldError, invalid, required
from kactors.api.kinds.entry import served
from kactors.api.meta import is_true
from kactors.api.names import is_dns1035_label, is_dns1123_subdomain
from kactors.api.objects import Object, field
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.metadata import CONDITIONS


def _validate_migration(migration: Object) -> list[FieldError]:
    target: Object = migration["spec"]["resource"]
    errors = []
    if not target["resource"]:
        errors.append(required("spec.resource.resource", "resource is required to be set"))
    for name, check in (("resource", is_dns1035_label), ("group", is_dns1123_subdomain)):
        if target[name] and (faults := check(target[name])):
            errors.append(invalid(f"spec.resource.{name}", target[name], ",".join(faults)))
    return errors


def _validate_update(new: Object, old: Object) -> list[FieldError]:
    errors = _validate_migration(new)
    if new["spec"] != old["spec"]:
        shown = {"Resource": dict(sorted(new["spec"]["resource"].items()))}
        errors.append(invalid("spec", shown, "field is immutable"))
    return errors


def _validate_status(new: Object, old: Object) -> list[FieldError]:
    version = field(new, "status", "resourceVersion", default="")
    conditions = field(new, "status", "conditions", default=None)
    errors = []
    if version and not re.fullmatch(r"[1-9][0-9]*", version):
        detail = f"resource version is not well formed: {version}"
        errors.append(invalid("status.resourceVersion", version, detail))
    errors += CONDITIONS(conditions or (), "status.conditions")
    if field(old, "status", "resourceVersion", default=version) != version:
        errors.append(invalid("status.resourceVersion", version, "field is immutable"))
    faults = []
    if is_true(new, "Succeeded") and is_true(new, "Failed"):
        faults.append("Both success and failed conditions cannot be true at the same time")
    for outcome, name in (("Succeeded", "Success"), ("Failed", "Failed")):
        if is_true(old, outcome) and not is_true(new, outcome):
            faults.append(f"{name} condition cannot be set to false once it is true")
    return errors + [invalid("status.conditions", conditions, fault) for fault in faults]


class StorageVersionMigrationStrategy(Strategy):
    """The rules of StorageVersionMigrations, which have all objects of a resource written again."""

    rules = Rules(
        _validate_migration, _validate_update, _validate_status, rechecked=("metadata", "change")
    )
    namespaced = False
    allow_unconditional_update = False
    status_leaves_metadata = True

    def default(self, obj: Object) -> None:
        """Set the names that upstream writes even if they are empty."""
        spec = obj.setdefault("spec", {})
        spec["resource"] = {"group": "", "resource": "", **spec.get("resource", {})}


STORAGE_VERSION_MIGRATION = served(
    "storagemigration.k8s.io/v1 storageversionmigrations", StorageVersionMigrationStrategy()
)
