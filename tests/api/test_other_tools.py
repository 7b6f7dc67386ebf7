"""Files of other tools are recognized by name wherever manifests or experiments are read."""

from collections import Counter

import pytest

from kactors.api.dumps.dump import read_dump
from kactors.api.other_tools import other_tool_advice
from kactors.bench.workloads.document import read_document
from kactors.cluster.live.kubectl.manifests import read_manifests
from kactors.errors import KactorsError
from kactors.scenario import manifests
from kactors.scenario.chaos_manifests import read_fault_file
from kactors.scenario.loader import load
from kactors.whatif.additions import read_objects

FILES = [
    ("Chaos Toolkit", '{"title": "a", "description": "b", "method": []}'),
    ("Chaos Toolkit", "title: a\nsteady-state-hypothesis:\n  title: b\n"),
    ("Krkn", "kraken:\n  chaos_scenarios: []\ntunings: {}\n"),
    ("Krkn", "# pods\n- id: kill-pods\n  config:\n    namespace_pattern: ^a$\n"),
    ("Krkn", "node_scenarios:\n- actions: [node_reboot_scenario]\n"),
    ("Krkn", "scenarios:\n- name: a\n  label_selector: app=web\n"),
    ("ClusterLoader2", "{{$N := 3}}\nname: a\nsteps:\n- measurements:\n  - Method: {{$N}}\n"),
    ("Docker Compose", "version: '3'\nservices:\n  web:\n    image: nginx\n"),
]


@pytest.mark.parametrize(("tool", "text"), FILES)
def test_each_reader_names_the_tool(tool, text, tmp_path):
    file = tmp_path / "file.yaml"
    file.write_text(text)
    for read in (
        manifests,
        load,
        read_dump,
        read_document,
        lambda path: read_objects([path], "default", Counter()),
        lambda path: list(read_manifests(str(path), "default")),
        lambda _: read_fault_file(text, ("m1",), 60),
    ):
        with pytest.raises(KactorsError, match=tool):
            read(file)


@pytest.mark.parametrize(
    "text",
    [
        "apiVersion: v1\nkind: ConfigMap\ndata:\n  a: |\n    services:\n      a: {image: b}\n",
        "faults:\n- kind: Crash\n  host: m1\n",
        "services: [web]\n",
        "[1, 2]",
        "",
    ],
)
def test_other_files_are_left_to_their_readers(text):
    assert not other_tool_advice(text)
