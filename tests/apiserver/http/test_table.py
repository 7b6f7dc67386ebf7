"""Tests of objects as rows of a table, and as their metadata alone."""

from kactors.api.registry import REGISTRY
from kactors.apiserver.http.table import Rows, partial

GENERATION = "deprecated.daemonset.template.generation"


def test_the_metadata_of_a_daemonset_has_no_generation_of_its_template() -> None:
    """The annotation belongs to the whole object; what users add stays, and so does the object."""
    annotations = {GENERATION: "1", "a": "b"}
    found = {"kind": "DaemonSet", "metadata": {"name": "d", "annotations": annotations}}
    assert partial(found, "v1")["metadata"] == {"name": "d", "annotations": {"a": "b"}}
    assert annotations[GENERATION] == "1"
    found["metadata"] = {"name": "d", "annotations": {GENERATION: "1"}}
    assert partial(found, "v1")["metadata"] == {"name": "d"}
    other = {"kind": "ConfigMap", "metadata": {"name": "d", "annotations": {GENERATION: "1"}}}
    assert partial(other, "v1")["metadata"] == other["metadata"]


def test_columns_say_what_they_show() -> None:
    """In upstream's words: mostly those of the field, sometimes the column's own."""

    def said(name: str) -> dict[str, str]:
        columns = Rows(REGISTRY.by_name(name), "v1", "").table([], {}, 0)["columnDefinitions"]
        return {column["name"]: column["description"] for column in columns}

    nodes = said("nodes")
    assert nodes["Roles"] == "The roles of the node"
    assert nodes["Version"] == "Kubelet Version reported by the node."
    assert nodes["Name"].startswith("Name must be unique within a namespace.")
    assert all(text for resource in REGISTRY for name, text in said(resource.plural).items()
               if (resource.plural, name) != ("runtimeclasses", "Handler"))  # fmt: skip
