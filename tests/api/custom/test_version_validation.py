"""The versions of a CustomResourceDefinition."""

from kactors.api.custom.version_validation import VersionChecker


def test_a_selectable_field_may_begin_like_metadata() -> None:
    schema = {"type": "object", "properties": {"metadataUrl": {"type": "string"}}}
    version = {
        "schema": {"openAPIV3Schema": schema},
        "selectableFields": [{"jsonPath": ".metadataUrl"}],
    }
    assert not VersionChecker({"versions": [version]}, None).errors(
        version, "spec", {"selectableFields"}
    )
