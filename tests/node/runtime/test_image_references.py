"""Names of images: those that no container runtime understands are not pulled.

The first rows are those of kubernetes pkg/kubelet/images/image_manager_test.go (Apache License
2.0).
"""

import pytest

from kactors.images.names import invalid_reference

DIGEST = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"


@pytest.mark.parametrize(
    ("image", "problem"),
    [
        ("FAILED_IMAGE", "repository name (library/FAILED_IMAGE) must be lowercase"),
        ("http://url", "invalid reference format"),
        (DIGEST, "cannot specify 64-byte hexadecimal strings"),
        ("a..b", "invalid reference format"), ("web:", "invalid reference format"),
        ("web", ""), ("team/web:1.2", ""), ("localhost/web", ""), ("[::1]:5000/web", ""),
        (f"Example.org:5000/a/b__c:v1@sha256:{DIGEST}", ""), ("Registry/web", ""),
    ],
)  # fmt: skip
def test_a_name_is_a_registry_a_path_a_tag_and_a_digest(image: str, problem: str) -> None:
    """Of which only the path must be there, in lower case."""
    found = invalid_reference(image)
    assert problem in found
    assert bool(found) is bool(problem)
