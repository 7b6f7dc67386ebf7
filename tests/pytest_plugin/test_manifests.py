"""The manifests of a test are read as `kactors apply` reads them."""

from pathlib import Path

import pytest

from kactors.errors import KactorsError
from kactors.operators.inputs.manifests import read_manifests


def test_a_key_that_stands_there_twice_is_refused(tmp_path: Path) -> None:
    """With the file and the line; one that stands there once means what Go's reader makes of it."""
    path = tmp_path / "maps.yaml"
    path.write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {color: on}}")
    (config_map,) = read_manifests("maps.yaml", tmp_path)
    assert config_map["data"] == {"color": True}
    path.write_text("kind: ConfigMap\nkind: Secret")
    with pytest.raises(KactorsError, match=r"maps.yaml:2: duplicate key 'kind'"):
        list(read_manifests("maps.yaml", tmp_path))


@pytest.mark.parametrize("text", ["just a text", "[1, 2]", "kind: Secret"])
def test_a_document_that_is_no_object_is_refused(tmp_path: Path, text: str) -> None:
    (tmp_path / "odd.yaml").write_text(text)
    with pytest.raises(KactorsError, match=r"odd.yaml:1: an object needs apiVersion, kind and"):
        list(read_manifests("odd.yaml", tmp_path))
