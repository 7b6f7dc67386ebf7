"""Tests of the ConfigMap with the cluster's root certificates."""

import pytest

from kactors.api.objects import field
from kactors.controllers.root_ca_publisher import CONFIG_MAP, RootCACertPublisher
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make


@pytest.mark.parametrize("path", [("data",), ("metadata", "annotations")])
def test_the_certificates_and_their_description_are_restored(path: tuple[str, ...]) -> None:
    key = f"shop/{CONFIG_MAP}"
    with ControlPlane() as plane:
        plane.run(RootCACertPublisher)
        plane.create("namespaces", make("v1", "Namespace", "shop", namespace=None))
        plane.settle()
        published = field(plane.objects("configmaps")[key], *path)
        plane.set("configmaps", key, {}, *path)
        plane.settle()
        assert field(plane.objects("configmaps")[key], *path) == published
