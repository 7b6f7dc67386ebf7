"""StorageVersionMigration, with its rules.

Source: kubernetes pkg/apis/storagemigration/validation/validation.go,
pkg/registry/storagemigration/storagemigration/strategy.go.
"""

import re
from collections.abc import Callable
from typing import Final

from kactors.api.field_errors import FieldError, immutable_field, invalid
from kactors.api.meta import is_true
from kactors.api.names import Faults, is_dns1035_label, is_dns1123_subdomain
from kactors.api.objects import Object, field
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation import rules as k8s
from kactors.api.validation.metadata import CONDITIONS


def _in_one_error(find_faults: Callable[[str], Faults]) -> k8s.Rule:
    return k8s.formatted(lambda name: [",".join(faults)] if (faults := find_faults(name)) else ())


def _check_progress(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a status that takes back the version or the outcome."""
    version = field(new, "status", "resourceVersion", default="")
    is_kept = field(old, "status", "resourceVersion", default=version) == version
    errors = [] if is_kept else [immutable_field("status.resourceVersion", version)]
    faults = []
    if is_true(new, "Succeeded") and is_true(new, "Failed"):
        faults.append("Both success and failed conditions cannot be true at the same time")
    for outcome, name in (("Succeeded", "Success"), ("Failed", "Failed")):
        if is_true(old, outcome) and not is_true(new, outcome):
            faults.append(f"{name} condition cannot be set to false once it is true")
    conditions = field(new, "status", "conditions")
    return errors + [invalid("status.conditions", conditions, fault) for fault in faults]


_TARGET: Final = k8s.table(
    k8s.required(
        "resource", _in_one_error(is_dns1035_label), detail="resource is required to be set"
    ),
    k8s.optional("group", _in_one_error(is_dns1123_subdomain)),
)
_MIGRATION: Final = k8s.struct("spec", k8s.struct("resource", _TARGET))
_UPDATE: Final = k8s.update(
    _MIGRATION,
    k8s.immutable("spec", lambda spec: {"Resource": dict(sorted(spec["resource"].items()))}),
)
_VERSION: Final = k8s.satisfies(
    re.compile("[1-9][0-9]*").fullmatch,
    lambda path, version: invalid(path, version, f"resource version is not well formed: {version}"),
)
_STATUS: Final = k8s.update(
    k8s.struct(
        "status", k8s.optional("resourceVersion", _VERSION), k8s.optional("conditions", CONDITIONS)
    ),
    k8s.compared(_check_progress),
)


class StorageVersionMigrationStrategy(Strategy):
    """The rules of StorageVersionMigrations, which have all objects of a resource written again."""

    rules = Rules(_MIGRATION, _UPDATE, _STATUS, rechecked=("metadata", "change"))
    namespaced = False
    allow_unconditional_update = False
    status_leaves_metadata = True

    def default(self, obj: Object) -> None:
        """Set the names that upstream writes even if they are empty."""
        spec = obj.setdefault("spec", {})
        spec["resource"] = {"group": "", "resource": "", **spec.get("resource", {})}
