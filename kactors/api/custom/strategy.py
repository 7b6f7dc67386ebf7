"""The rules of custom kinds.

Source: ``pkg/registry/customresource/{strategy,status_strategy,validator}.go`` of
k8s.io/apiextensions-apiserver.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.custom.rules import OldValue
from kactors.api.custom.schema import CustomStructure
from kactors.api.custom.validation import BLOCKING, validate_replicas
from kactors.api.expressions.values import equal
from kactors.api.field_errors import NULL, FieldError, invalid
from kactors.api.meta import finalizers_of
from kactors.api.names import is_qualified_name
from kactors.api.objects import Object, take_field
from kactors.api.strategy import Strategy

_NO_SPEC: Final = ("apiVersion", "kind", "metadata", "status")
_STANDARD_FINALIZERS: Final = ("orphan", "foregroundDeletion", "kubernetes")
_UNCHECKED: Final = invalid(
    "<nil>",
    NULL,
    "some validation rules were not checked because the object was invalid; correct the "
    "existing errors to complete validation",
)


class CustomStrategy(Strategy):
    """The rules of one version of a custom kind.

    Args:
        has_status: whether the status has a subresource.
        scale_paths: the paths of the replicas and the selector, see `Resource.scale_paths`.
    """

    has_generation = True
    allow_unconditional_update = False

    def __init__(
        self,
        structure: CustomStructure,
        *,
        namespaced: bool,
        has_status: bool,
        scale_paths: Sequence[str] = (),
    ) -> None:
        self._structure = structure
        self._scale_paths = scale_paths
        self.namespaced = namespaced  # type: ignore[misc] # of a class for kinds that are built in
        self.has_status = has_status  # type: ignore[misc]

    def default(self, obj: Object) -> None:
        """Fill in the defaults of the schema."""
        self._structure.default(obj)

    def prepare_for_create(self, obj: Object) -> None:
        """Remove fields that clients may not set, and set the schema's defaults again."""
        super().prepare_for_create(obj)
        self.default(obj)

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Restore everything but the status and the managed fields."""
        super().prepare_for_status_update(new, old)
        sent, new["metadata"] = new["metadata"], dict(old["metadata"])
        take_field(new["metadata"], sent, "managedFields")

    def count_generation(self, new: Object, old: Object) -> None:
        """Increment the generation, unless only metadata or a status subresource has changed."""
        apart = _NO_SPEC if self.has_status else _NO_SPEC[:-1]
        before: int = (old.get("metadata") or {}).get("generation") or 0
        # For Python's own comparison, `0` and `false` are the same.
        changed = any(
            not equal(new.get(name), old.get(name)) for name in {**new, **old} if name not in apart
        )
        new.setdefault("metadata", {})["generation"] = before + 1 if changed else before

    def warnings(self, obj: Object) -> list[str]:
        """Return warnings about the names of finalizers."""
        return self.update_warnings(obj, {})

    def update_warnings(self, new: Object, old: Object) -> list[str]:
        """Return warnings about the names of added finalizers."""
        added = sorted({*finalizers_of(new)} - {*finalizers_of(old)})
        return [text for name in added for text in _finalizer_warnings(name)]

    def validate_object(self, obj: Object) -> list[FieldError]:
        """Return the errors in a new object."""
        structure = self._structure
        if self.has_status:  # upstream sets its default only when the stored object is read
            obj = {name: value for name, value in obj.items() if name != "status"}
        errors = structure.validator.errors(obj)
        errors += validate_replicas(obj, self._scale_paths)
        errors += structure.embedded.errors(obj)
        errors += structure.lists.errors(obj)
        return self._with_rules(errors, obj, None)

    def validate_object_update(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in an updated object."""
        structure = self._structure
        before = OldValue(structure.root, new, old)
        errors = structure.validator.errors(new, before)
        errors += validate_replicas(new, self._scale_paths)
        errors += structure.embedded.errors(new)
        errors += self._lists(new, old)
        return self._with_rules(errors, new, before)

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in an updated status."""
        structure = self._structure
        before = OldValue(structure.root, new, old)
        errors: list[FieldError] = []
        if "status" in new:
            errors += structure.status_validator.errors(
                new["status"], before.of("status"), "status"
            )
        errors += validate_replicas(new, ("", *self._scale_paths[1:]))
        errors += self._lists(new, old)
        return self._with_rules(errors, new, before)

    def _lists(self, new: Object, old: Object) -> list[FieldError]:
        """Return duplicate list items, unless the old object has some as well."""
        errors = list(self._structure.lists.errors(new))
        return [] if errors and any(self._structure.lists.errors(old)) else errors

    def _with_rules(
        self, errors: list[FieldError], new: Object, old: OldValue | None
    ) -> list[FieldError]:
        """Add the violated rules, if the other errors allow rules to be evaluated."""
        rules = self._structure.rules
        if rules is None:
            return errors
        if any(error.type in BLOCKING for error in (*errors, *self._common_meta(new))):
            return [*errors, _UNCHECKED]
        return [*errors, *rules.errors(new, old)]


def _finalizer_warnings(name: str) -> list[str]:
    prefix = f'metadata.finalizers: "{name}"'
    warnings = [f"{prefix}: {fault}" for fault in is_qualified_name(name)]
    if "/" not in name and name not in _STANDARD_FINALIZERS:
        path = " including a path (/)" if "." in name else ""
        warnings.append(
            f"{prefix}: prefer a domain-qualified finalizer name{path} to avoid accidental "
            "conflicts with other finalizer writers"
        )
    return warnings
