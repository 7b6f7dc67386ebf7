"""Files and folders are read as people keep them, and their errors quote no values."""

import codecs
import io
import json
import os
import traceback
from collections import Counter

import click
import pytest
from click.testing import CliRunner

from kactors.api.manifest_folders import folder_contents
from kactors.checking.any_history import read_any_history
from kactors.cli.common.options import fault_plan_option
from kactors.cluster import read_manifests
from kactors.errors import KactorsError
from kactors.operators.inputs import manifests as operator_manifests
from kactors.scenario import manifests
from kactors.scenario.loader import find_files, load
from kactors.scenario.manifest_files import parse_source, read_source
from kactors.scenario.manifest_rendering import ChartOptions
from kactors.scenario.path_kinds import is_release
from kactors.search.job_files import suffix_for
from kactors.whatif.additions import read_objects
from kactors.wire.documents import MalformedDocument, read_documents

MANIFEST = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: web\ndata:\n  size: groß\n"
SCENARIO = "apiVersion: kactors.dev/v1\nkind: Scenario\nname: small\n"
TOOL = "apiVersion: %s\nkind: %s\nmetadata: {name: shop}\n"
CLUTTER = {
    ".vscode/settings.json": '{\n  // on save\n  "a": 1\n}\n',
    ".history/web_1.yaml": MANIFEST.replace("web", "old"),
    "._web.yaml": "\0\5\26\7\0\2\0\0Mac OS X",
    "__MACOSX/web.yaml": "\0\5\26\7",
    "node_modules/chart/a.yaml": MANIFEST.replace("web", "theirs"),
    "package.json": '{"name": "shop", "metadata": {"a": 1}}',
    "tsconfig.json": '{\n  "compilerOptions": {}, // kind of strict\n}\n',
    "schema.json": '{"type": "array", "items": {"kind": "a"}}',
    "compose.yaml": "services:\n  web: {image: nginx}\n",
    "values.yaml": "kind: Deployment\nreplicas: 2\n",
    "skaffold.yaml": TOOL % ("skaffold/v4beta6", "Config"),
    "k3d.yaml": TOOL % ("k3d.io/v1alpha5", "Simple"),
    "catalog-info.yaml": TOOL % ("backstage.io/v1alpha1", "Component"),
    "kind.yaml": "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n",
    "kubeadm.yaml": "apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n",
    "kubeconfig.yaml": "apiVersion: v1\nkind: Config\nclusters: []\n",
    "mkdocs.yml": "emoji: !!python/name:material.twemoji\nurl: !ENV [URL, a]\n",
    "stack.yaml": "Metadata: {}\nResources:\n  A: !GetAtt B.Arn\n",
    "playbook.yml": "- tasks:\n    - k8s:\n        kind: Pod\n        metadata: {{ meta }}: a\n",
    "patch.json": '[{"op": "remove", "path": "/metadata/labels"}]',
    "scenario.yaml": SCENARIO,
    "empty.yaml": "",
}
READERS = {
    "scenario": manifests,
    "apply": lambda path: [manifest.obj for manifest in read_manifests(str(path), "")],
    "whatif": lambda path: read_objects([path], "", Counter()),
    "operator test": lambda path: list(operator_manifests.read_manifests(path, path)),
}
ENCODINGS = {
    "utf-8": codecs.BOM_UTF8,
    "utf-16-le": codecs.BOM_UTF16_LE,
    "utf-16-be": codecs.BOM_UTF16_BE,
    "utf-32-le": codecs.BOM_UTF32_LE,
}


def names(objects):
    return [obj["metadata"]["name"] for obj in objects]


def from_windows(text, encoding):
    return ENCODINGS[encoding] + text.replace("\n", "\r\n").encode(encoding)


@pytest.fixture
def repository(tmp_path):
    claim = "apiVersion: v1\nkind: Namespace\nmetadata: {name: web}\n"
    for name, text in {**CLUTTER, "web.yaml": claim, "web.yaml~": "{"}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / ".#web.yaml").symlink_to("user@host.1")
    (tmp_path / "gone.yaml").symlink_to("nowhere")
    (tmp_path / "loop.yaml").symlink_to("loop.yaml")
    (tmp_path / "up").symlink_to("..")
    os.mkfifo(tmp_path / "pipe.yaml")
    return tmp_path


def test_every_file_that_is_skipped_is_noted(repository):
    contents = folder_contents(repository)
    skipped = {path.name for path in (*contents.others, *contents.hidden, *contents.unreadable)}
    links = {".#web.yaml", "gone.yaml", "loop.yaml", "pipe.yaml"}
    assert contents.manifests == [repository / "web.yaml"]
    assert skipped == {name.partition("/")[0] for name in CLUTTER} | links
    assert len(read_source(repository).ignored) == 4


@pytest.mark.parametrize("reader", READERS)
def test_every_reader_of_folders_skips_other_files_with_a_warning(repository, reader):
    if reader == "whatif":  # It has no verdict for the gap, so it refuses what it cannot open.
        for name in ("gone.yaml", "loop.yaml", "pipe.yaml"):
            (repository / name).unlink()

    with pytest.warns(UserWarning, match="not read, as|Docker Compose"):
        assert names(READERS[reader](repository)) == ["web"]


def test_the_repository_of_an_operator_may_have_other_files(repository):
    reader = operator_manifests.Repository(ChartOptions())
    assert names(reader.objects_at(repository)) == ["web"]
    assert reader.left_out


def test_a_hidden_folder_is_read_if_it_is_named(repository):
    assert names(manifests(repository / ".history")) == ["old"]


def test_a_folder_of_scenarios_may_have_other_files(repository):
    (repository / "._small.py").write_bytes(b"\0\5\26\7")
    with pytest.warns(UserWarning, match="hidden or not a regular file"):
        assert find_files([repository]) == [repository / "scenario.yaml"]


@pytest.mark.parametrize(
    "data",
    [
        MANIFEST.replace("metadata", "meta").encode(),
        MANIFEST.replace("apiVersion", "apiversion").encode(),
        MANIFEST.replace("kind", "Kind").encode(),
        MANIFEST.replace("kind:", "kind").encode(),
        MANIFEST.replace("  name", "\tname").encode(),
        MANIFEST.encode("latin-1"),
        MANIFEST.encode("utf-16")[:-1],
        b'{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"',
        b"apiVersion: example.com/v1\nkind: Database\nspec: {}\n",
    ],
)
def test_a_manifest_with_a_mistake_is_never_skipped(tmp_path, data):
    (tmp_path / "web.yaml").write_bytes(data)
    with pytest.raises(KactorsError, match=r"web\.yaml:\d"):
        read_source(tmp_path)


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_text_from_windows_means_the_same(tmp_path, encoding):
    data, expected = from_windows(MANIFEST, encoding), parse_source(MANIFEST.encode(), "").objects
    for name in ("web.yaml", "rendered"):
        (tmp_path / name).write_bytes(data)
        assert is_release(tmp_path / name)
    assert read_source(tmp_path).objects == parse_source(data, "").objects == expected
    (tmp_path / "small.yml").write_bytes(from_windows(SCENARIO, encoding))
    assert not is_release(tmp_path / "small.yml")
    assert load(tmp_path / "small.yml").scenario.name == "small"


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_a_history_may_come_from_windows(encoding):
    text = "".join(f"{{:type :{end} :f :write :value 1 :process 0}}\n" for end in ("invoke", "ok"))
    history = read_any_history(io.BytesIO(from_windows(text, encoding)))
    assert history.operations == read_any_history(io.BytesIO(text.encode())).operations != []


def test_a_fault_plan_may_come_from_windows():
    show = click.command()(fault_plan_option("plan", "")(lambda plan: click.echo(plan.read())))
    results = [
        CliRunner().invoke(show, ["--fault-plan", "-"], input=data)
        for data in (from_windows("faults: []\n", "utf-16-le"), b"a: 1\nb: \xe4")
    ]
    assert results[0].output == "faults: []\n\n"
    assert "-:2: this text is not UTF-8" in results[1].output


def test_a_long_comment_from_windows_does_not_hang_the_loader():
    assert suffix_for("# a comment\r\n" * 100 + "import kactors\r\n") == ".py"


@pytest.mark.parametrize(
    "value",
    [
        "*hunter2",
        "!hunter2!a b",
        "!!int hunter2",
        "@hunter2",
        "hunter2: a",
        '"hunter2\\q"',
        '["\\\'", !hunter2!a b]',
        "hunter2\x01",
    ],
)
def test_an_error_has_line_and_column_but_not_the_value(value):
    with pytest.raises(MalformedDocument, match=r"^line 2: .*\(column \d+\)$") as caught:
        list(read_documents(f"user: é\npassword: {value}\n"))
    assert "hunter2" not in "".join(traceback.format_exception(caught.value))


def test_an_error_in_json_has_its_column():
    with pytest.raises(MalformedDocument, match=r"^line 2: .*\(column 9\)$"):
        list(read_documents('{"a": 1,\n "b": 2 "c": 3}'))


def aliases(levels, first="[a]", level="[{0}, {0}, {0}, {0}, {0}]"):
    lines = (f"k{n}: &k{n} {level.format(f'*k{n - 1}')}\n" for n in range(1, levels))
    return f"k0: &k0 {first}\n{''.join(lines)}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("---\n".join([aliases(8)] * 1000), "aliases make more"),
        (aliases(7, first="a" * 100_000), "aliases make more"),
        (aliases(50, level="[" * 90 + "{}" + "]" * 90), "nested more than"),
        (json.dumps({"a": 10**400}), "too large"),
    ],
    ids=["many documents", "long texts", "depth", "number"],
)
def test_a_small_text_cannot_stand_for_a_huge_value(text, problem):
    with pytest.raises(MalformedDocument, match=problem):
        list(read_documents(text))
