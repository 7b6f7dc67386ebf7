"""Every reader of a scheduler's configuration finds it inside a ConfigMap."""

import json

import pytest

from kactors.bench.meters.external import read_scheduler
from kactors.bench.workloads.config import ignored_settings, read_scheduler_config
from kactors.errors import KactorsError
from kactors.scheduler.config import SchedulerConfig
from kactors.whatif.config_file import read_config

TEXT = """apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
parallelism: 4
profiles:
- schedulerName: packer
  plugins: {placementGenerate: {}, placementScore: {disabled: [{name: "*"}]}}
  pluginConfig: [{name: NodePorts, args: {a: 1}}]
"""
ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount"}


def config_map(**data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "data": data}


def written(folder, documents):
    file = folder / "all.yaml"
    file.write_text("\n---\n".join(map(json.dumps, documents)))
    return file


@pytest.mark.parametrize(
    "documents",
    [
        [config_map(anything=TEXT)],
        [ACCOUNT, config_map(other="a: b"), config_map(a=TEXT, copy=TEXT)],
        [{"kind": "List", "items": [ACCOUNT, config_map(a=TEXT)]}],
        [config_map(script="[ grep KubeSchedulerConfiguration", a=TEXT)],
    ],
)
def test_a_configuration_is_found_among_manifests(tmp_path, documents):
    file, notes = written(tmp_path, documents), []

    config = SchedulerConfig.from_object(documents[-1])

    assert config.profiles[0].scheduler_name == "packer"
    assert read_scheduler_config(file) == read_config(file, notes.extend) == config
    assert read_scheduler(f"true --config {file}").scheduler_name == "packer"
    assert [note.partition(" are ignored")[0] for note in notes] == [
        "the arguments of NodePorts",
        "the plugins at placementScore",
    ]
    assert len(ignored_settings(file)) == 3


@pytest.mark.parametrize("read", [read_scheduler_config, lambda file: read_config(file, print)])
@pytest.mark.parametrize(
    ("document", "message"),
    [
        (config_map(a="b: c"), "write one, or a ConfigMap that contains one"),
        (config_map(a=TEXT, b=TEXT.replace("4", "5")), "the key a of document 2 and the key b"),
        (config_map(a=TEXT.replace("4", "a: b")), "the key a of document 2, line 3"),
    ],
)
def test_no_configuration_or_two_or_a_malformed_one_is_refused(tmp_path, read, document, message):
    with pytest.raises(KactorsError, match=message):
        read(written(tmp_path, [ACCOUNT, document]))
