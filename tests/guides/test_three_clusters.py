"""The guide to one application in three clusters: its simulated part runs."""

from pathlib import Path

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from kactors.cluster.live.containers.images import ImageTable
from kactors.cluster.live.kubectl.manifests import read_manifests
from tests.guides.programs import GUIDES, ROOT


def test_an_application_grows_with_its_load_and_outlives_a_zone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """From 3 pods to 30 on machines that the cloud adds."""
    monkeypatch.chdir(ROOT)
    parsed = Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDES / "three_clusters.md")
    (example,) = parsed.examples()

    example.evaluate()


def test_the_image_of_the_manifests_is_declared() -> None:
    table = ImageTable(Path(GUIDES, "three_clusters", "images.yaml"))
    manifests = read_manifests(str(GUIDES / "three_clusters" / "shop.yaml"), "")
    (deployment,) = (manifest.obj for manifest in manifests if manifest.obj["kind"] == "Deployment")
    for container in deployment["spec"]["template"]["spec"]["containers"]:
        image = table.find(container["image"])
        assert image is not None
        assert "http.server" in image.command
