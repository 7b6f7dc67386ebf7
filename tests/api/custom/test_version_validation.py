"""The versions of a CustomResourceDefinition."""

import pytest

from kactors.api.custom.version_validation import VersionChecker
from kactors.api.objects import Object


def test_a_selectable_field_may_begin_like_metadata() -> None:
    schema = {"type": "object", "properties": {"metadataUrl": {"type": "string"}}}
    version = {
        "schema": {"openAPIV3Schema": schema},
        "selectableFields": [{"jsonPath": ".metadataUrl"}],
    }
    assert not VersionChecker({"versions": [version]}, None).errors(
        version, "spec", {"selectableFields"}
    )


@pytest.mark.parametrize(
    "kind", [{"type": "string"}, {"x-kubernetes-preserve-unknown-fields": True}]
)
def test_the_rules_of_an_unchanged_schema_are_not_refused(kind: Object) -> None:
    field = {**kind, "x-kubernetes-validations": [{"rule": "ip(self) != ip('::1')"}]}
    version = {"schema": {"openAPIV3Schema": {"type": "object", "properties": {"a": field}}}}
    spec = {"versions": [version]}
    assert VersionChecker(spec, None).errors(version, "spec", {"schema"})
    assert not VersionChecker(spec, {"spec": spec}).errors(version, "spec", {"schema"})
