"""Tests of the order in which clients get versions."""

from kactors.api.custom.definition import resources_of
from kactors.apiserver.http.discovery import group_of


def test_the_newest_stable_version_of_a_custom_kind_is_preferred() -> None:
    versions = [
        {"name": name, "served": True, "storage": name == "v1", "schema": {}}
        for name in ("v1alpha1", "v1", "v2beta1", "v2")
    ]
    names = {"kind": "Box", "plural": "boxes"}
    spec = {"group": "example.com", "scope": "Cluster", "names": names, "versions": versions}
    found = group_of(resources_of({"spec": spec}), "example.com")
    assert found is not None
    assert found["preferredVersion"]["version"] == "v2"
    assert [version["version"] for version in found["versions"]] == [
        "v2",
        "v1",
        "v2beta1",
        "v1alpha1",
    ]
