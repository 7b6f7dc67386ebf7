"""The fixes of a chart are values where it has them, and otherwise patches of named templates."""

import json
import shutil
import tarfile
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.resilience.fixes.search import changed
from kactors.resilience.fixes.value_search import ValueSearch, budget_goal, patch_goals
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.patches import patch_of
from kactors.resilience.report.wording import values_file
from kactors.scenario.charts.values import ChartValues
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions
from tests.resilience.releases import Web

pytestmark = pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")

WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: {{ .Values.server.replicaCount }}
  strategy: {type: {{ .Values.server.strategyType | default "RollingUpdate" }} }
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      {{- with .Values.server.topologySpreadConstraints }}{{ if .enabled }}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: {{ .topologyKey }}, whenUnsatisfiable: DoNotSchedule}
      {{- end }}{{ end }}
      containers:
        - name: web
          image: web:1
          env: [{name: PEERS, value: "{{ .Values.server.replicaCount }}"}]
          volumeMounts: [{name: data, mountPath: /data}]
          lifecycle: {{ toJson .Values.server.lifecycleHooks }}
          {{- if .Values.server.readinessProbe.enabled }}
          readinessProbe: {httpGet: {port: 80, path: /own}}
          {{- end }}
"""
BUDGET = """
{{- if .Values.server.pdb.create }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {minAvailable: {{ .Values.server.pdb.minAvailable }}, selector: {matchLabels: {app: web}}}
{{- end }}
"""
DISK = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
VALUES = """
replicas: 1  # which no template reads
server:
  replicaCount: 1
  strategyType: RollingUpdate
  readinessProbe: {enabled: false}
  topologySpreadConstraints: {enabled: false, topologyKey: rack}
  pdb: {create: false, minAvailable: 1}
"""
SPREAD = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}
HOOK = {"preStop": {"sleep": {"seconds": 5}}}


def write_chart(folder, files, **index):
    index = {"apiVersion": "v2", "name": folder.name, "version": "1.0.0", **index}
    for name, text in {"Chart.yaml": json.dumps(index), **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


@pytest.fixture
def chart(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    templates = {"templates/web.yaml": WEB, "templates/pdb.yaml": BUDGET}
    return write_chart(
        Path("web"), {"values.yaml": VALUES, "templates/disk.yaml": DISK, **templates}
    )


def release_of(source):
    return take_in(source.objects, namespace="default", minor=37).release


def search_in(chart, *settings):
    options = ChartOptions(settings=settings)
    search = ValueSearch(chart, options, read_source(chart, options))
    return search, release_of(search.source)


def find(search, release, spec):
    change = patch_of(release.workload("web").manifest, {"spec": spec})
    goals = list(patch_goals(change, release, changed(release, [change], 37)))
    return search.find(goals, release_of)


def in_container(**fields):
    return {"template": {"spec": {"containers": [{"name": "web", **fields}]}}}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("spec", "values"),
    [
        (in_container(lifecycle=HOOK), {"lifecycleHooks": HOOK}),  # only the template has it
        (
            in_container(readinessProbe={"tcpSocket": {"port": 80}}),
            {"readinessProbe": {"enabled": True}},
        ),
        (
            {"template": {"spec": {"topologySpreadConstraints": [SPREAD]}}},
            {"topologySpreadConstraints": {"enabled": True, "topologyKey": "zone"}},
        ),
        ({"minReadySeconds": 5}, None),
        ({"replicas": 2, "minReadySeconds": 5}, None),
    ],
)
def test_values_are_found_only_if_they_make_the_whole_change(chart, spec, values):
    search, release = search_in(chart)
    find(search, release, spec)
    assert search.found == ({"server": values} if values else {})


@pytest.mark.slow
def test_a_list_is_found_although_its_default_is_an_empty_map(chart):
    (chart / "values.yaml").write_text("tolerations: {}")
    web = Web()
    web.pod["tolerations"] = "LIST"
    action = "{{ toJson (.Values.tolerations | default list) }}"
    text = yaml.dump(web.workload).replace("LIST", action)
    for template in (chart / "templates").iterdir():
        template.write_text(text if template.name == "web.yaml" else "")
    search, release = search_in(chart)
    find(search, release, {"template": {"spec": {"tolerations": [{"operator": "Exists"}]}}})
    assert search.found == {"tolerations": [{"operator": "Exists"}]}


def test_values_that_contain_the_name_of_the_release_say_so(chart):
    search, _ = search_in(chart)
    result = SimpleNamespace(fix_search=SimpleNamespace(chart=search), shown=dict)
    search.found = {"labels": {"app": "web"}}
    assert "--release" not in values_file(result)
    search.found = {"labels": {"app": "release-web"}}
    assert "only a release with the name release" in values_file(result)


def test_the_release_gets_all_that_a_value_changes_and_a_setting_in_its_way_is_named(chart):
    search, release = search_in(chart, "replicas=7,server.replicaCount=3")
    values, rendered = find(search, release, {"replicas": 2})
    assert values == {"server": {"replicaCount": 2}}
    assert rendered.workload("web").containers[0]["env"] == [{"name": "PEERS", "value": "2"}]
    assert search.overridden_settings() == ["server.replicaCount"]


@pytest.mark.slow
def test_a_setting_shows_the_form_of_a_value_as_the_default_does(chart):
    strategy = {"strategy": {"type": "Recreate", "rollingUpdate": None}}
    values, _ = find(*search_in(chart, "server.strategyType=RollingUpdate"), strategy)
    assert values == {"server": {"strategyType": "Recreate"}}


@pytest.mark.slow
def test_a_value_for_the_type_alone_replaces_recreate_if_the_default_limits_do(chart):
    strategy = {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0}}}
    values, _ = find(*search_in(chart, "server.strategyType=Recreate"), strategy)
    assert values == {"server": {"strategyType": "RollingUpdate"}}
    four = search_in(chart, "server.strategyType=Recreate,server.replicaCount=4")
    assert find(*four, strategy) is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setting", "spare", "rule"),
    [
        ("server.replicaCount=2", 1, {"create": True}),
        ("server.replicaCount=3", 1, {"create": True, "minAvailable": 2}),
        ("server.pdb.create=true", 0, {"minAvailable": 0}),
    ],
)
def test_a_budget_is_set_to_allow_what_the_workload_can_spare(chart, setting, spare, rule):
    search, release = search_in(chart, setting)
    search.find([budget_goal(release, release.workload("web"), spare)], release_of)
    assert search.found == {"server": {"pdb": rule}}


def test_the_values_of_a_packaged_dependency_are_below_its_alias(chart):
    dependency = {"name": "web", "version": "1.0.0", "alias": "front"}
    shop = write_chart(Path("shop"), {"values.yaml": "replicas: 1"}, dependencies=[dependency])
    (shop / "charts").mkdir()
    with tarfile.open(shop / "charts" / "web-1.0.0.tgz", "w:gz") as archive:
        archive.add(chart)
    assert ChartValues.read(shop).defaults["front"]["server"]["replicaCount"] == 1
    search, release = search_in(shop)
    assert find(search, release, {"replicas": 2})[0] == {"front": {"server": {"replicaCount": 2}}}
    origin = search.origin_of(release.workload("web").manifest)
    assert origin.file == Path("shop/charts/web/templates/web.yaml")


def rollout(chart):
    words = ["run", str(chart), "--event", "rollout", "--patches", "fixed", "--json", "r.json"]
    output = CliRunner().invoke(main, words, catch_exceptions=False).stdout
    findings = json.loads(Path("r.json").read_text())["findings"]
    fixed = [finding for finding in findings if finding["fix"]]
    for finding in fixed:
        assert (finding["cause"], finding["verified"]) == ("multi-attach", True)
        assert finding["fix"] == ["use the strategy Recreate"]
    return output, fixed, yaml.safe_load(Path("fixed/values.yaml").read_text())


@pytest.mark.slow
def test_a_chart_that_needs_only_recreate_gets_that_one_value_for_all_its_workloads(chart):
    twin = f"{WEB}---{DISK}".replace("web", "api").replace(": data}", ": other}")
    (chart / "templates" / "api.yaml").write_text(twin)
    output, (api, web), written = rollout(chart)
    assert api["values"] == web["values"] == written == {"server": {"strategyType": "Recreate"}}
    assert "    server:\n      strategyType: Recreate\n" in output
    assert "type: Recreate" in Path("fixed/manifests.yaml").read_text()


@pytest.mark.slow
@pytest.mark.parametrize("harms", [pytest.param(False, marks=pytest.mark.nightly), True])
def test_a_chart_without_a_harmless_value_gets_a_patch_that_names_the_template(chart, harms):
    template = chart / "templates" / "web.yaml"
    harm = '{{ if eq .Values.server.strategyType "Recreate" }}colour: red{{ end }}'
    template.write_text(WEB + harm if harms else WEB.replace(".Values.server.strategyType", '""'))
    output, (finding,), written = rollout(chart)
    assert (finding["values"], written, finding["file"]) == (None, {}, str(template))
    assert f"No value was found for this, so change {template}:" in output


def test_a_chart_that_does_not_install_gets_no_patches(chart):
    words = ["run", str(chart), "--set", "server.replicaCount=-1", "--patches", "fixed"]
    result = CliRunner().invoke(main, words, catch_exceptions=False)
    assert "The release does not install" in result.stdout
    assert (result.exit_code, Path("fixed").exists()) == (1, False)


def test_the_search_keeps_the_values_of_an_application(tmp_path):
    template = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: {{ .Values.word }} }\n"
    files = {"values.yaml": VALUES, "templates/web.yaml": WEB, "templates/a.yaml": template}
    chart, options = write_chart(tmp_path / "web", files), ChartOptions(overrides=[{"word": "a"}])
    search = ValueSearch(chart, options, read_source(chart, options))
    assert find(search, release_of(search.source), {"replicas": 5})
    assert ("ConfigMap", "", "a") in search.source.origins


@pytest.mark.slow
def test_the_bounds_of_an_autoscaler_may_have_the_names_of_keda(chart):
    scaler = """
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: {{ .Values.minReplicaCount | default 1 }}
  maxReplicas: {{ .Values.maxReplicaCount | default 2 }}
"""
    search, release = search_in(write_chart(chart, {"templates/scaler.yaml": scaler}))
    bounds = {"minReplicas": 3, "maxReplicas": 3}
    change = patch_of(release.workload("web").autoscaler, {"spec": bounds})
    search.find(list(patch_goals(change, release, changed(release, [change], 37))), release_of)
    assert search.found == {"minReplicaCount": 3, "maxReplicaCount": 3}


@pytest.mark.slow
@pytest.mark.parametrize("wanted", [False, True])
def test_a_boolean_field_is_set_by_a_boolean_value(chart, wanted):
    template = WEB.replace("  replicas:", "  paused: {{ .Values.paused }}\n  replicas:")
    files = {"templates/web.yaml": template, "values.yaml": f"{VALUES}paused: {not wanted}"}
    search, release = search_in(write_chart(chart, files))
    find(search, release, {"paused": wanted})
    assert search.found == {"paused": wanted}
