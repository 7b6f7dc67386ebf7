"""A misspelt value of a chart, and a limit whose event does not run, are gaps."""

import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.errors import UntestedWarning
from kactors.scenario.charts.misspellings import misspelt_values
from kactors.scenario.manifest_files import manifests
from kactors.scenario.manifest_rendering import ChartOptions
from tests.resilience.checkouts import run, write, write_chart
from tests.resilience.test_verdicts import simulated

DEFAULTS = """
replicaCount: 1
# replicaCounts: {}
image: {tag: v1}
labels: {colour: red}
ports: {metrics: 1}
worker1: {}
global: {registry: a}
"""
TEMPLATE = """
{{ .Values.replicaCount }} {{ .Values.image.tag }} {{ .Values.images }} {{ toYaml .Values.labels }}
{{ .Values.ports.metrics }} {{ range .Values.ports }}{{ end }} {{ .Values.global.registry }}
"""
SECRET = {"kind": "Secret", "data": {"env": "UkVQTElDQV9BTU9VTlQ9MQ=="}}  # REPLICA_AMOUNT=1


@pytest.fixture
def chart(tmp_path, monkeypatch):
    """Return a chart with a packaged dependency that has the alias ``cache``."""
    monkeypatch.chdir(tmp_path)
    write({
        "app/Chart.yaml": {"name": "app", "dependencies": [{"name": "redis", "alias": "cache"}]},
        "app/values.yaml": DEFAULTS,
        "app/templates/all.yaml": TEMPLATE,
        "redis/Chart.yaml": {"name": "redis"},
        "redis/values.yaml": {"sentinels": 1},
        "redis/templates/all.yaml": "{{ .Values.sentinels }} {{ .Values.sentinel }}",
    })  # fmt: skip
    Path(shutil.make_archive("app/charts/redis", "gztar", ".", "redis")).rename("app/charts/r.tgz")
    return Path("app")


@pytest.mark.parametrize(
    ("values", "meant"),
    [
        ("replicaCuont: 1", "replicaCount"),
        ("replicacount: 1", "replicaCount"),
        ("image: {tga: v2}", "image.tag"),
        ("cache: {sentinles: 1}", "cache.sentinels"),
        ("cchae: {sentinels: 1}", "cache"),
        ("replicaCount: 1\nimage: {tag: v2}\ncache: {sentinels: 1, sentinel: 1}", None),
        ("replicaCounts: 1\nimages: []\nunrelated: 1\nworker2: {}", None),
        ("labels: {colours: red}\nports: {metric: 2}\nglobal: {registyr: b}", None),
        ("xlabels:\n  common: &common {a: b}\nlabels: *common", None),
        ("xlabels: a\nlabels: {a: '{{ .Values.xlabels }}'}", None),
        ("replicaAmount: 1", None),
        ("1: a\nimage: {true: b}", None),
    ],
)
def test_only_a_key_that_resembles_a_default_and_has_no_use_is_misspelt(chart, values, meant):
    write({"app/prod/values.yaml": values})
    gaps = misspelt_values(chart, ChartOptions(values=["app/prod/values.yaml"]), [SECRET])
    assert [f"write `{meant}`" in gap for gap in gaps] == ([True] if meant else [])


def checked(*options):
    """Return the exit status of a check, and the inputs that it has ignored."""
    with simulated():
        status, result = run("app", "--event=rollout", "--no-fixes", *options)
    return status, [one["id"] for one in result["notices"] if one["code"] == "ignored-input"]


@pytest.fixture
def web(read):
    del read
    write_chart("app")
    Path("app/templates/echo.yaml").unlink()


@pytest.mark.slow
@pytest.mark.usefixtures("web")
def test_a_misspelt_value_is_a_gap_unless_it_is_the_old_releases():
    assert checked("--set=replicas=2,repilcas=1") == (3, ["ignored-input:repilcas:chart-values"])
    assert checked("--set=replicas=2", "--from=app", "--from-set=repilcas=1") == (0, [])
    with pytest.warns(UntestedWarning, match="`repilcas`: write `replicas`"):
        manifests("app", set="repilcas=1")


@pytest.mark.slow
@pytest.mark.usefixtures("web")
def test_a_limit_needs_its_event_and_its_workload():
    status, ignored = checked("--max-lost=drain=0%", "--max-outage=web:node-loss=5s")
    assert (status, len(ignored)) == (3, 2)
    assert checked("--max-lost=rollout=0%", "--max-outage=drain=any", "--max-outage=5s") == (0, [])
    refused = CliRunner().invoke(main, ["run", "app", "--max-outage=wbe=5s"])
    assert refused.exit_code == 2
    assert "--max-outage wbe=5s" in refused.output
