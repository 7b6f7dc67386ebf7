"""No command shows a password from manifests, whatever its result is."""

import json
import shlex
import shutil
from base64 import b64encode
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.console.safe_output import PRIVATE
from kactors.forks.forked_process import in_copy
from tests.cli.commands import output_words
from tests.cli.passwords import found_in, planted
from tests.resilience.small_cluster import small_cluster
from tests.seeds import usually

pytestmark = pytest.mark.slow

pytest_plugins = "pytester"

MARK = planted("mistake")
ENCODED = b64encode(planted("data").encode()).decode()
#: The passwords that a container prints without anything that would give them away.
PRINTED = ("data", "stringData", "variable", "url", "option", "args", "header", "configMap")
PROBE = [
    "sh",
    "-c",
    f"psql postgres://shop:{planted('probeUrl')}@db/shop && redis-cli -a {planted('probe')} ping",
]

MANIFESTS = f"""
apiVersion: v1
kind: Secret
metadata: {{name: login}}
data: {{password: {ENCODED}}}
stringData: {{token: {MARK}-token, other: {planted("stringData")}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: settings}}
data: {{redis.conf: "requirepass {planted("configMap")}"}}
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, ports: [{{port: 80}}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata:
      labels: {{app: web}}
    spec:
      tolerations: [{{operator: Exists, effect: NoExecute, tolerationSeconds: 1}}]
      containers:
      - name: web
        image: web:1
        command: [mysql, "--url=mysql://shop:{planted("url")}@db", --password, {planted("option")}]
        args: [-p{planted("args")}]
        livenessProbe: {{exec: {{command: {json.dumps(PROBE)}}}, periodSeconds: 5}}
        readinessProbe:
          httpGet: {{port: 80, httpHeaders: [{{name: X-Tenant, value: {planted("header")}}}]}}
        env:
        - {{name: DSN, value: "db://shop:{MARK}@db"}}
        - {{name: SETTING, value: {planted("variable")}}}
"""
PRINTING = f"""
apiVersion: v1
kind: Pod
metadata:
  name: printer
  annotations: {{behaviour.kactors.dev/log: uses {MARK} {" ".join(map(planted, PRINTED))}}}
spec: {{containers: [{{name: printer, image: "printer:1"}}]}}
"""
SCENARIO = f"""
apiVersion: kactors.dev/v1
kind: Scenario
topology: {{masters: 1, nodes: 1, dnsReplicas: 0, detail: fast}}
workload: [web.yaml, printing.yaml]
chaos: 3s
script:
  - apply:
      {{apiVersion: v1, kind: Secret, metadata: {{name: b}}, stringData: {{a: {planted("step")}}}}}
    at: 1s
  - {{exec: web, command: env, at: 1s}}
  - {{exec: web, command: "env PGPASSWORD={planted("exec")} true", at: 1s}}
  - patch:  # the explanation of the old pod's end names the change
      name: web
      patch:
        spec:
          template:
            spec: {{containers: [{{name: web, env: [{{name: A, value: {planted("patch")}}}]}}]}}
    at: 1s
  - patch: {{name: login, kind: secrets, patch: {{data: {{password: {ENCODED}}}}}}}
    at: 1s
  - patch:  # the error quotes the variable, which has no name
      name: printer
      kind: pods
      patch: {{spec: {{containers: [{{name: printer, env: [{{value: {MARK}}}]}}]}}}}
      may_fail: true
    at: 1s
"""
GOAL = """
goals: [{always: {not: {logged: {prefix: printer, pattern: uses}}}, after: 0s}]
"""
DUMP = f"""
apiVersion: v1
kind: Node
metadata: {{name: n1}}
status: {{allocatable: {{cpu: 4, memory: 9Gi, pods: 9}}}}
---
apiVersion: v1
kind: Pod
metadata: {{name: web}}
spec: {{containers: [{{name: a, image: a, env: [{{name: A, value: {planted("dump")}}}]}}]}}
---
"""
#: Mistakes at or beside the values, for the reader, the decoder and the validation.
MISTAKES = {
    "unclosed": (f"{MARK}-token", f'"{MARK}-token'),
    "alias": (f"{MARK}-token", f"*{MARK}"),
    "tag": (f"{MARK}-token", f"!{MARK} ["),
    "type": (f"{MARK}-token", f"!!int {MARK}"),
    "braces": (f"{MARK}-token", f"{{{{{MARK}}}}}"),
    "not base64": (ENCODED, f"{MARK}!"),
    "no list": ("- {name: DSN, value:", "  {DSN:"),
    "no name": ("name: DSN, value", "value"),
    "no space": (f'value: "db://shop:{MARK}@db"', f"value:{MARK}"),
    "with =": ("name: DSN,", f"name: DSN={MARK},"),
    "misspelled": ("DSN, value", "DSN, values"),
}
SCHEDULER = f"'python3 {Path(__file__).parents[1]}/programs/control_plane.py scheduler'"
#: The command lines for input that passes or fails; each is also given invalid input.
COMMAND_LINES = [
    "bench scheduler --cluster dump.yaml --pods 1",
    f"compare holds.yaml --scheduler {SCHEDULER}",
    "explain dump.yaml web",
    "hunt holds.yaml fails.yaml --runs 1 -j1",
    "list --scenarios holds.yaml",
    "perturb holds.yaml --controller deployment-controller --runs 1 -j1",
    "play start holds.yaml --exec true",
    "replay fails.yaml --why printer",
    "run fails.yaml --reference",
    "run holds.yaml",
    "run web.yaml --event rollout --max-outage any --max-lost 100%",
    "run web.yaml --event node-loss",
    "run web.yaml --event rollout --assume start=40s",  # the fix repeats the liveness probe
    "shrink fails.yaml --runs 1",
    "verify holds.yaml",
    "whatif dump.yaml --add web.yaml",
    "why holds.yaml web",
]
#: The files that need the values in order to work.
PRIVATE_FILES = {
    "run fails.yaml --reference": ["replays/*.yaml"],
    "run web.yaml --event node-loss": ["patches/manifests.yaml", "write-events-objects.yaml"],
}


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_inputs(manifests: str) -> None:
    """Write manifests, and scenarios and a dump with them."""
    Path("web.yaml").write_text(manifests)
    Path("printing.yaml").write_text(PRINTING)
    Path("dump.yaml").write_text(DUMP + manifests)
    Path("holds.yaml").write_text(SCENARIO)
    Path("fails.yaml").write_text(SCENARIO + GOAL)


@small_cluster()
def leaks(line: str) -> tuple[int, list[str]]:
    """Run a command with all output options; return its status, and the places with the value."""
    shutil.rmtree("out", ignore_errors=True)
    Path("out").mkdir()
    words = shlex.split(line)

    def invoke() -> tuple[int, str]:
        done = CliRunner().invoke(main, words + output_words(words, "out"), catch_exceptions=False)
        return done.exit_code, done.output

    status, output = in_copy(invoke) if words[0] == "play" else invoke()  # it keeps its sockets
    texts = {output: output}
    for file in filter(Path.is_file, Path("out").rglob("*")):
        is_private = file.stat().st_mode & 0o777 == PRIVATE
        if not (is_private and f"out/{file.parts[1]}" in "".join(notes(output))):
            texts[str(file)] = file.read_text()
    return status, [
        f"{found} in {place}" for place, text in texts.items() for found in found_in(text)
    ]


def notes(output: str) -> list[str]:
    """Return the notes about private files."""
    return [line for line in output.splitlines() if "may contain Secrets" in line]


@pytest.mark.usefixtures("jobs_here", "verified_here", "young_garbage_only")
@pytest.mark.parametrize("line", COMMAND_LINES)
def test_only_the_private_files_of_a_result_have_the_value(line: str) -> None:
    write_inputs(MANIFESTS)

    status, places = leaks(line)

    assert places == []
    assert status != 2
    assert status == 1 or "fails" not in line
    for pattern in PRIVATE_FILES.get(line, ()):
        (file,) = Path("out").glob(pattern)
        assert found_in(file.read_text())  # `leaks` has checked its permissions and the note
    if "start=40s" in line:
        assert "redis-cli -a <redacted" in Path("out/markdown").read_text()
    if line == "run holds.yaml":
        (log,) = Path().glob("out/logs/default_printer*")
        assert "uses <redacted " in log.read_text()


@pytest.mark.usefixtures("jobs_here", "verified_here")
@pytest.mark.parametrize("mistake", MISTAKES)
def test_an_error_shows_no_value(mistake: str) -> None:
    old, new = MISTAKES[mistake]
    write_inputs(MANIFESTS.replace(old, new))
    # The commands share the reader and the cluster.
    is_for_all = mistake in usually({"alias"}, nightly={"alias", "no name"})
    readers = ("run holds.yaml", "run web.yaml --event rollout --max", "whatif")
    lines = [line for line in COMMAND_LINES if is_for_all or line.startswith(readers)]

    results = {line: leaks(line) for line in lines}

    assert {line: places for line, (_, places) in results.items() if places} == {}
    assert results["run holds.yaml"][0] == 2


@pytest.mark.skipif(not shutil.which("helm"), reason="helm is not installed")
@pytest.mark.parametrize(
    "setting", [f"password={MARK}", f"password=a,{MARK}", f"password=*{MARK}", f"password:{MARK}"]
)
def test_an_error_of_helm_shows_no_value(setting: str) -> None:
    Path("chart/templates").mkdir(parents=True)
    Path("chart/Chart.yaml").write_text("{apiVersion: v2, name: chart, version: 1.0.0}")
    Path("chart/templates/secret.yaml").write_text("stringData:\n  a: {{ .Values.password }}")
    schema = {"properties": {"password": {"pattern": "^[^h]"}}}
    Path("chart/values.schema.json").write_text(json.dumps(schema))

    assert leaks(f"run chart --event rollout --set '{setting}'") == (2, [])


@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")
@pytest.mark.parametrize(
    "kustomization",
    [
        f"secretGenerator: [{{name: a, literals: [{MARK}]}}]",
        "secretGenerator: [{name: a, envs: [latin.env]}]",
        f'patches: [{{patch: "stringData: {{a: {MARK}}}"}}]',
    ],
)
def test_an_error_of_kustomize_shows_no_value(kustomization: str) -> None:
    Path("kustomization.yaml").write_text(kustomization)
    Path("latin.env").write_text(f"A={MARK}\xe4", encoding="latin-1")

    assert leaks("run . --event rollout") == (2, [])


@pytest.mark.own_copy  # pytester would unload the modules that the run imports
def test_pytest_shows_no_value_of_a_refused_manifest(pytester, monkeypatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makefile(".yaml", web=MANIFESTS.replace(*MISTAKES["no name"]))
    pytester.makepyfile("""
        import pytest

        @pytest.mark.kactors(seeds=1, masters=1, nodes=0)
        def test_web(cluster):
            cluster.apply("web.yaml")
    """)

    result = pytester.runpytest_inprocess("-p", "kactors.pytest_plugin")

    assert "env[0].name: Required value" in str(result.stdout)
    assert not found_in(str(result.stdout))
