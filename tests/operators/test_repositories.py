"""An operator's repository is read as it is, and whatever is not applied is named."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kactors.api.meta import name_of
from kactors.images import Image
from kactors.operators.inputs.installation import Installation
from kactors.operators.inputs.operator_pod import command_in
from kactors.operators.inputs.samples import Samples
from kactors.programs.native import NativeUnavailable, check_available
from kactors.scenario.errors import InvalidScenario
from tests.operators.conftest import DEFINITION, OPERATOR, SAMPLE
from tests.operators.test_operators import kactors

OTHERS = """
{apiVersion: v1, kind: Service, metadata: {name: backend}, spec: {ports: [{port: 1}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fixed}, provisioner: a.b}
---
{apiVersion: v1, kind: Secret, metadata: {name: optional}, stringData: {a: b}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: <your name>}}
---
{apiVersion: v1, kind: Secret, metadata: {name: blank}, data: {key: <base64>}}
---
{apiVersion: monitoring.coreos.com/v1, kind: ServiceMonitor, metadata: {name: metrics}}
---
{apiVersion: example.com/v1, kind: Database, metadata: {name: b}, spec: {storageClassName: fixed}}
"""


def test_every_manifest_is_applied_as_it_is_or_named_with_a_reason(deploy):
    (deploy / "z.yaml").write_text(OTHERS)
    operator = Installation("./manager", [str(deploy)], str(deploy / "operator.yaml"))
    objects = {name_of(obj): obj for obj in operator.objects}

    assert {"backend", "data", "db-admins", "optional"} <= objects.keys()
    assert "allowVolumeExpansion" not in objects["fixed"]
    advice = "check that the operator needs none of them"
    assert [text.partition("because ")[2] for text in operator.left_out[2:]] == [
        (
            "they are patches or have invalid values: ConfigMap <your name>, Secret blank; "
            "correct them, or leave them out of --samples"
        ),
        f"the cluster does not know their kinds: ServiceMonitor metrics; {advice}",
        f"an earlier one has the same name: Secret optional; {advice}",
    ]


@pytest.mark.parametrize(
    ("version", "kind", "fields"),
    [
        ("policy/v1beta1", "PodDisruptionBudget", "spec: {minAvailable: 1}"),
        ("scheduling.k8s.io/v1beta1", "PriorityClass", "value: 1"),
        ("extensions/v1beta1", "Ingress", "spec: {backend: {serviceName: a, servicePort: 1}}"),
    ],
)
def test_the_kinds_of_an_older_release_are_applied_in_it(deploy, version, kind, fields):
    metadata = "metadata: {name: db-admins}"  # which the sample names
    (deploy / "z.yaml").write_text(f"{{apiVersion: {version}, kind: {kind}, {metadata}, {fields}}}")
    old, new = (Installation("./a", [str(deploy)], kubernetes=one) for one in ("1.21", "1.25"))

    assert kind in [obj["kind"] for obj in old.objects]
    ending = f"know their kinds: {kind} db-admins; correct the apiVersion and kind"
    assert any(ending in text for text in new.left_out)


def write(folder, files):
    for name, text in files.items():
        Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
        Path(folder, name).write_text(text)


@pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")
def test_of_a_kubebuilder_folder_the_default_overlay_and_the_samples_are_read(tmp_path):
    files = {
        "default/kustomization.yaml": "{namePrefix: my-, resources: [../manager]}",
        "manager/kustomization.yaml": "resources: [all.yaml]",
        "manager/all.yaml": f"{DEFINITION}---{OPERATOR}",
        "samples/db.yaml": SAMPLE,
    }
    write(tmp_path, files)
    operator = Installation("./manager", [str(tmp_path)], str(tmp_path))

    assert operator.program().pod == "system/my-operator-pod"
    assert list(map(name_of, operator.samples)) == ["db"]


def test_a_kustomization_that_does_not_render_is_read_file_by_file(deploy):
    (deploy / "kustomization.yaml").write_text("resources: [missing.yaml]")
    operator = Installation("./manager", [str(deploy)])

    assert list(map(name_of, operator.samples)) == ["db"]
    assert "the files of deploy were read one by one" in operator.left_out[1]


@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
def test_a_chart_is_rendered_with_its_values(tmp_path):
    files = {
        "chart/Chart.yaml": "{apiVersion: v2, name: db, version: 1.0.0}",
        "chart/crds/db.yaml": DEFINITION,
        "chart/templates/all.yaml": OPERATOR.replace("$(MODE)", "{{ .Values.mode }}"),
        "values.yaml": "mode: quick",
    }
    write(tmp_path, files)
    chart, values = str(tmp_path / "chart"), [str(tmp_path / "values.yaml")]

    assert (
        Installation("./manager", [chart], chart, values=values).program().program
        == "./manager quick"
    )


@pytest.mark.slow
def test_the_operator_runs_with_the_programs_and_files_of_its_image(deploy):
    try:
        check_available(images=True)
    except NativeUnavailable as problem:
        pytest.skip(str(problem))
    script = "#!/usr/bin/dash\nread a </usr/share/db.conf; echo $a $1 >/tmp/b; read b </tmp/b\n"
    write("root", {"manager": f"{script}echo $b; exit 3", "usr/share/db.conf": "template\n"})
    Path("root/manager").chmod(0o755)
    libraries = subprocess.run(["ldd", "/bin/sh"], capture_output=True, text=True, check=True)
    copies = {path: path for path in re.findall(r"/\S+", libraries.stdout)}
    for source, target in {**copies, "/bin/sh": "/usr/bin/dash"}.items():
        Path(f"root{target}").parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, f"root{target}")
    file = deploy / "operator.yaml"
    file.write_text(file.read_text().replace("${VERSION}", "1"))
    done = kactors("perturb", "--samples=deploy", "--images=operator:1=root", "-j1")

    assert "manager ends at every start: template <redacted MODE>" in done.stderr
    with pytest.raises(InvalidScenario, match="or the image operator:1 with --images"):
        Installation("", [str(deploy)], images=["other=root"])


@pytest.mark.parametrize(
    ("entrypoint", "container", "words"),
    [
        (["/app/manager", "-v"], {}, "-v default"),
        (["/app/manager"], {"args": ["a b"]}, "'a b'"),
        (["/other"], {"command": ["./manager", "-v"], "args": ["a"]}, "-v a"),
        ([], {"args": ["/app/manager", "a"]}, "a"),
        ([""], {"args": ["/app/manager", "a"]}, "a"),
    ],
)
def test_the_command_in_an_image_is_that_of_its_container(tmp_path, entrypoint, container, words):
    write(tmp_path, {"app/manager": ""})
    image = Image(names=["operator"], root=tmp_path, entrypoint=entrypoint, command=["default"])

    assert command_in(image, container, "/app") == f"env /app/manager {words}"


@pytest.mark.slow
def test_the_main_resource_comes_before_its_backups_and_further_samples(deploy):
    backups = DEFINITION.replace("databases", "backups").replace("Database", "Backup")
    samples = [("Backup", "nightly"), ("Database", "first")]
    objects = [
        {"apiVersion": "example.com/v1", "kind": kind, "metadata": {"name": name}}
        for kind, name in samples
    ]
    (deploy / "a.yaml").write_text("\n---\n".join((backups, *map(json.dumps, objects))))
    workloads = Samples("python manager.py", ("deploy",)).workloads()

    assert [one.scenario.name for one in workloads] == [
        "first-create",
        "nightly-create",
        "db-create",
    ]


BURN = """
import os
from kactors.actors import World
from kactors.forks.forked_process import in_copy

def plan():
    loop = 'i=0; while [ $i -lt 400000 ]; do i=$((i+1)); done'
    world.add_host("a").run_program(f"sh -c '{loop}; sleep 99'")
    world.run_for(5.0)
    return sum(os.times()[:2])

with World(seed=1) as world:
    own = in_copy(plan)
print(sum(os.times()[2:4]) - own)
"""


@pytest.mark.slow
def test_the_cpu_time_of_an_executable_in_a_copy_is_counted():
    try:
        check_available()
    except NativeUnavailable as problem:
        pytest.skip(str(problem))
    done = subprocess.run([sys.executable, "-c", BURN], capture_output=True, text=True, check=True)

    assert float(done.stdout) > 0.15
