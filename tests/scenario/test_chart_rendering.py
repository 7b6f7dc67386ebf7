"""The real helm renders charts against our API, on a port that only it can use."""

import errno
import os
import socket
import sys
import tarfile

import pytest
from click.testing import CliRunner

from kactors.actors import World
from kactors.api.objects import put
from kactors.api.registry import REGISTRY
from kactors.cli.main import main
from kactors.operators.inputs.manifests import Repository, read_manifests
from kactors.resilience.inputs.lifecycle import read_lifecycle
from kactors.scenario import manifests
from kactors.scenario.charts import storage
from kactors.scenario.charts.loopback import run_client
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions, Deployer, RenderingLost
from kactors.scenario.script.hooks import HELM_RELEASE
from tests.scenario.test_manifest_sources import CHART, DEFINITION, fake_helm, needs_helm, write

SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: pw}\ndata: {key: {{ %s }} }\n"
KEPT = 'lookup "v1" "Secret" "default" "pw" | dig "data" "key" (randAlpha 12 | b64enc)'
THING = "apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: thing}\n"
SERVICE = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec:\n  ports: [{port: 80}]\n"
HAS = '.Capabilities.APIVersions.Has "%s"'


def answers(*expressions):
    """Return a template whose ConfigMap has the values of expressions."""
    lines = (f"  a{n}: {{{{ {text} | quote }}}}\n" for n, text in enumerate(expressions))
    return "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: answers}\ndata:\n" + "".join(lines)


def named(name, objects):
    return next(obj for obj in objects if obj["metadata"]["name"] == name)


def answers_in(objects):
    return list(named("answers", objects)["data"].values())


def chart_of(folder, *templates):
    files = {"Chart.yaml": CHART % "shop", "templates/a.yaml": "\n---\n".join(templates)}
    return write(folder, files)


def rendered(chart, **options):
    source = read_source(chart, ChartOptions(**options))
    if options.get("deployer") is Deployer.FLUX:  # whose label tells a chart's objects from others
        for obj in source.objects:
            put(obj, "web", "metadata", "labels", HELM_RELEASE)
    return source, read_lifecycle(chart, ChartOptions(**options), source, None)


@needs_helm
def test_lookup_finds_stored_objects_also_in_tpl_in_pipes_and_in_other_versions(tmp_path):
    scaler = (
        "apiVersion: autoscaling/v2\nkind: HorizontalPodAutoscaler\nmetadata: {name: web}\n"
        "spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}}"
    )
    template = answers(
        '"pw" | lookup "v1" "Secret" "default" | dig "metadata" "uid" "" | len',
        'lookup "example.com/v1" "Thing" "default" "thing" | dig "metadata" "uid" "" | len',
        '(lookup "autoscaling/v1" "HorizontalPodAutoscaler" "default" "web").apiVersion',
        'index .Release "Revision"',
        'len (lookup "v1" "Secret" "" "pw")',
    )
    chart = chart_of(tmp_path, "{{ tpl .Values.extra . }}", THING, scaler, template)
    source, lifecycle = rendered(chart, overrides=[{"extra": SECRET % KEPT}])
    assert answers_in(lifecycle.upgrades["rollout"]) == ["36", "36", "autoscaling/v1", "2", "0"]
    assert named("pw", lifecycle.upgrades["rollout"]) == named("pw", source.objects)
    assert not lifecycle.warnings


@pytest.mark.slow
@needs_helm
def test_an_installation_always_finds_the_same_objects_of_any_cluster(tmp_path):
    template = answers(
        '(lookup "v1" "Namespace" "" "kube-system").metadata.uid',
        '(lookup "v1" "Service" "kube-system" "kube-dns").spec.clusterIP',
        'len (lookup "v1" "Node" "" "").items',
        'len (lookup "unknown.example.com/v1" "Thing" "" "")',
        'len (lookup "apps/v1" "Thing" "default" "v1")',
    )
    source = read_source(chart_of(tmp_path, template))
    assert answers_in(source.objects)[1:] == ["10.96.0.10", "6", "0", "0"]
    assert "looks up all objects of the kind Node" in source.ignored[0]
    storage._through_api_server.cache_clear()
    assert read_source(tmp_path) == source


@pytest.mark.slow
@needs_helm
def test_the_upgrade_of_a_scenario_finds_the_objects_of_an_installation(tmp_path):
    demand = '(lookup "v1" "Secret" "shop" "pw").data | required "give the current password"'
    key = f"{{{{ if .Release.IsUpgrade }}}}{answers(f'({demand}).key')}{{{{ end }}}}"
    chart_of(tmp_path, SECRET % 'b64enc "a"', key)
    assert answers_in(manifests(tmp_path, namespace="shop", upgrade=True)) == ["YQ=="]


@needs_helm
def test_a_full_disk_is_not_blamed_on_the_chart(tmp_path, monkeypatch):
    def refuse():
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr("kactors.scenario.charts.commands.TemporaryDirectory", refuse)
    with pytest.raises(RenderingLost, match="No space left"):
        read_source(chart_of(tmp_path, SERVICE))


@needs_helm
def test_a_vain_lookup_of_an_own_name_in_another_namespace_gets_a_warning(tmp_path):
    source = read_source(chart_of(tmp_path, SECRET % KEPT.replace("default", "vault")))
    assert "looks up Secret pw" in source.ignored[0]


@needs_helm
def test_a_chart_is_rendered_within_a_running_simulation(tmp_path):
    chart_of(tmp_path, answers('(lookup "v1" "Namespace" "" "within").status.phase'))

    async def render(_):
        return manifests(tmp_path, namespace="within")

    with World(1) as world:
        world.add_host("a")
        assert answers_in(world.call("a", render)) == ["Active"]


@pytest.mark.slow
@needs_helm
def test_kinds_that_the_cluster_lacks_are_rendered_but_are_no_capabilities(tmp_path):
    removed = "apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata: {name: old}\n"
    names = ("example.com/v1", "policy/v1beta1", "a.io/v1", "b.io/v2/Given")
    template = answers(*(HAS % name for name in names), ".Release.Revision")
    chart_of(tmp_path, removed, "{{ if .Release.IsUpgrade }}\n" + THING + "{{ end }}", template)
    source, lifecycle = rendered(tmp_path, definitions=names[2:])
    assert answers_in(source.objects) == ["false", "false", "true", "true", "1"]
    assert answers_in(lifecycle.upgrades["rollout"]) == ["false", "false", "true", "true", "2"]
    assert len(lifecycle.upgrades["rollout"]) == 3


@needs_helm
def test_a_packaged_chart_has_its_crds_and_hooks_in_an_upgrade_but_no_tests(tmp_path):
    hook = "apiVersion: v1\nkind: Secret\nmetadata: {name: %s, annotations: {helm.sh/hook: %s}}"
    template = answers(
        HAS % "example.com/v1/Thing", HAS % "a.io/v1", ".Capabilities.KubeVersion.Version"
    )
    chart = chart_of(tmp_path / "a", hook % ("a", "pre-upgrade"), hook % ("b", "test"), template)
    with tarfile.open(tmp_path / "shop.tgz", "w:gz") as archive:
        archive.add(write(chart, {"crds/a.yaml": DEFINITION}), "shop")
    source, lifecycle = rendered(tmp_path / "shop.tgz", definitions=["a.io/v1"], kubernetes="1.24")
    assert lifecycle.upgrades["rollout"] == source.objects
    assert list(map(source.is_in_crds, source.objects)) == [True, False, False]
    assert answers_in(source.objects) == ["true", "true", "v1.24.0"]


@pytest.mark.slow
@needs_helm
def test_ports_and_owners_from_lookup_do_not_reach_the_cluster_of_a_run(tmp_path):
    copied = """  type: LoadBalancer
  externalTrafficPolicy: Local
{{ with lookup "v1" "Service" "default" "web" }}
  healthCheckNodePort: {{ required "" .spec.healthCheckNodePort }}
---
apiVersion: v1
kind: Secret
metadata: {name: owned, ownerReferences: [{uid: {{ .metadata.uid }} }]}
{{ end }}"""
    upgraded = rendered(chart_of(tmp_path, SERVICE + copied))[1].upgrades["rollout"]
    assert "healthCheckNodePort" not in named("web", upgraded)["spec"]
    assert not named("owned", upgraded)["metadata"]["ownerReferences"]


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    ("condition", "name", "is_excused"),
    [
        ('lookup "v1" "Namespace" "" "kube-system"', "licence", True),
        (".Release.IsUpgrade", "existing", True),
        (".Release.IsUpgrade", "misspelt", False),
    ],
)
def test_a_chart_may_demand_a_secret_of_the_user(tmp_path, condition, name, is_excused):
    demand = '{{ if %s }}{{ required "none" (lookup "v1" "Secret" "default" "%s").data }}{{ end }}'
    _, lifecycle = rendered(chart_of(tmp_path, answers('"existing"'), demand % (condition, name)))
    assert (bool(lifecycle.warnings), bool(lifecycle.refusals)) == (is_excused, not is_excused)


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    ("expression", "is_excused"),
    [
        ('index (lookup "v1" "Service" "default" "web").status.loadBalancer.ingress 0', True),
        ('(lookup "v1" "Secret" "default" "thing").data.key', True),
        ('index (lookup "v1" "Pod" "default" "").items 0', True),
        ('(lookup "v1" "Secret" "default" "web").data.key', False),
        (".Values.misspelt.key", False),
    ],
)
def test_an_upgrade_may_need_only_what_controllers_provide(tmp_path, expression, is_excused):
    optional = answers('lookup "config.openshift.io/v1" "Ingress" "" "cluster"')
    demand = "{{ if .Release.IsUpgrade }}{{ " + expression + " }}{{ end }}"
    chart_of(tmp_path, SERVICE, THING + "spec: {secretName: thing}", optional, demand)
    _, lifecycle = rendered(tmp_path)
    assert (bool(lifecycle.warnings), bool(lifecycle.refusals)) == (is_excused, not is_excused)


def test_a_stored_secret_has_its_texts_as_data():
    texts = {"metadata": {"name": "pw"}, "stringData": {"a": "a", "b": None}}
    given = {"apiVersion": "v1", "kind": "Secret", **texts}
    [secret] = storage.stored_objects(REGISTRY.of_object(given), [given], "default", "1.30")
    assert (secret["type"], secret["data"]) == ("Opaque", {"a": "YQ==", "b": ""})


@pytest.mark.slow
@needs_helm
def test_an_object_has_the_same_uid_in_an_upgrade(tmp_path):
    account = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: a}"
    template = answers('(lookup "v1" "ServiceAccount" "default" "default").metadata.uid')
    source, lifecycle = rendered(chart_of(tmp_path, account, template))
    assert lifecycle.upgrades["rollout"] == source.objects


@needs_helm
def test_a_chart_may_demand_the_served_versions_of_its_own_crds(tmp_path):
    demand = HAS % "example.com/v1" + ' | ternary "yes" "" | required "no CRD"'
    crd = DEFINITION.replace("{name: v1}", "{name: v1}, {name: v2, served: false}")
    write(chart_of(tmp_path, answers(demand, HAS % "example.com/v2")), {"crds/a.yaml": crd})
    assert answers_in(read_source(tmp_path).objects) == ["yes", "false"]


@needs_helm
def test_the_error_of_an_upgrade_does_not_quote_a_secret_from_lookup(tmp_path):
    failure = '{{ with lookup "v1" "Secret" "default" "pw" }}{{ fail (b64dec .data.key) }}{{ end }}'
    _, lifecycle = rendered(chart_of(tmp_path, SECRET % 'b64enc "hunter2hunter2"', failure))
    assert "hunter2" not in lifecycle.refusals[0].text


@needs_helm
@pytest.mark.parametrize("deployer", [Deployer.ARGO_CD, Deployer.FLUX])
def test_argo_cd_renders_without_a_cluster_and_flux_like_helm(tmp_path, deployer):
    template = answers(".Release.IsUpgrade", HAS % "a.io/v1")
    chart = chart_of(tmp_path, SECRET % KEPT, DEFINITION, THING, template)
    source, lifecycle = rendered(chart, deployer=deployer, definitions=["a.io/v1"])
    upgraded, is_flux = lifecycle.upgrades["rollout"], deployer is Deployer.FLUX
    assert answers_in(upgraded) == [str(is_flux).lower(), "true"]
    assert (named("pw", upgraded)["data"] == named("pw", source.objects)["data"]) is is_flux
    assert bool(lifecycle.refusals) is is_flux


@needs_helm
def test_a_helm_without_dry_runs_on_a_server_is_refused(tmp_path, monkeypatch):
    fake_helm(tmp_path / "bin", monkeypatch, "echo v3.12.3")
    chart = chart_of(tmp_path / "chart", answers(".Release.Revision"))
    result = CliRunner().invoke(main, ["run", str(chart)])
    assert result.exit_code == 2
    assert "needs Helm 3.13 or later" in result.output


@needs_helm
def test_helm_reaches_neither_the_cluster_nor_the_proxy_of_the_user(tmp_path, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as other:
        for name in ("HELM_KUBEAPISERVER", "KUBERNETES_MASTER", "HTTP_PROXY", "http_proxy"):
            monkeypatch.setenv(name, f"http://127.0.0.1:{other.getsockname()[1]}")
        for name in ("HELM_KUBECONTEXT", "HELM_DRIVER", "KUBECONFIG", "NO_PROXY", "no_proxy"):
            monkeypatch.setenv(name, "production")
        assert rendered(chart_of(tmp_path, SERVICE))[1].upgrades
        other.setblocking(False)
        with pytest.raises(BlockingIOError):
            other.accept()


def test_a_helm_that_hangs_is_ended_without_showing_its_arguments(tmp_path, monkeypatch):
    fake_helm(tmp_path / "bin", monkeypatch, "[ $1 = version ] || exec /bin/sleep 1000")
    monkeypatch.setattr("kactors.scenario.manifest_rendering._TIMEOUT_S", 0.1)
    with pytest.raises(RenderingLost, match=r"chart within 0.1 s; run the command again .* busy$"):
        manifests(chart_of(tmp_path / "chart"), set="password=hunter2")


@pytest.mark.parametrize(
    ("read", "is_invalid"),
    [
        (manifests, True),
        (lambda chart: list(read_manifests(chart, chart)), True),
        (Repository(ChartOptions()).objects_at, True),
        (read_source, False),
    ],
)
def test_a_killed_helm_is_an_invalid_scenario_only_for_users(
    tmp_path, monkeypatch, read, is_invalid
):
    fake_helm(tmp_path / "bin", monkeypatch, "[ $1 = version ] || kill -9 $$")
    with pytest.raises(RenderingLost) as caught:
        read(chart_of(tmp_path / "chart"))

    assert isinstance(caught.value, InvalidScenario) == is_invalid


CLIENT = """
import base64, http.client, json, os, urllib.parse
server = json.load(open(os.environ["KUBECONFIG"]))["clusters"][0]["cluster"]["server"]
url = urllib.parse.urlsplit(server)
for method, token in ("GET", ""), ("GET", "wrong"), ("DELETE", url.password), ("GET", url.password):
    basic = {"Authorization": b"Basic " + base64.b64encode(f"helm:{token}".encode())}
    connection = http.client.HTTPConnection(url.hostname, url.port)
    connection.request(method, f"/{os.getpid()}", headers=basic if token else {})
    print(connection.getresponse().status)
"""


def test_the_port_answers_only_reads_with_the_token(tmp_path):
    result = run_client([sys.executable, "-c", CLIENT], tmp_path, os.environ, lambda *_: {}, 60)
    assert result.stdout.split() == [b"401", b"401", b"405", b"200"]


def test_a_client_is_served_after_it_has_redirected_its_errors(tmp_path):
    command = [sys.executable, "-c", f"import os; os.dup2(1, 2){CLIENT}"]
    assert run_client(command, tmp_path, os.environ, lambda *_: {}, 60).returncode == 0


def test_an_interrupt_ends_the_client(tmp_path):
    def interrupt(target, _):
        raise KeyboardInterrupt(int(target[1:]))

    with pytest.raises(KeyboardInterrupt) as interruption:
        run_client([sys.executable, "-c", CLIENT], tmp_path, os.environ, interrupt, 60)
    with pytest.raises(ProcessLookupError):
        os.getpgid(interruption.value.args[0])


@pytest.mark.slow
@needs_helm
def test_an_upgrade_with_invalid_metadata_is_rendered_with_lookups_and_a_warning(tmp_path):
    invalid = "apiVersion: v1\nkind: Secret\nmetadata: {name: a, namespace: 12}"
    template = answers(
        *(f'len (lookup "v1" "{kind}" "" "").items' for kind in ("Secret", "ComponentStatus"))
    )
    _, lifecycle = rendered(chart_of(tmp_path, invalid, template))
    assert answers_in(lifecycle.upgrades["rollout"])[0] == "1"
    assert "revision 1" in lifecycle.warnings[0]
