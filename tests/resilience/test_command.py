"""``kactors run PATH``: the guide's example, the files that it writes, and its errors."""

import json
import re
import shutil
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from click.testing import CliRunner

from kactors.cli.chaos import run_release
from kactors.cli.main import main
from kactors.resilience import DUMP_COMMAND
from kactors.resilience.check import Check
from kactors.resilience.patches import as_yaml
from kactors.resilience.report import page, text
from kactors.resilience.runs.events import ALL_EVENTS
from kactors.resilience.terms import Cause
from tests.guides.programs import REFERENCE, TUTORIAL
from tests.resilience.releases import MISTAKES, Web
from tests.resilience.small_cluster import small_cluster
from tests.search.test_junit import assert_fits_jenkins
from tests.seeds import usually

GUIDE = (TUTORIAL / "charts.md").read_text(encoding="utf-8")
EXAMPLE = re.search(r"^```yaml\n(.*?)^```", GUIDE, re.DOTALL | re.MULTILINE)[1]


def kactors(command, stdin=None):
    return CliRunner().invoke(main, command.split(), input=stdin, catch_exceptions=False)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("web.yaml").write_text(EXAMPLE)


@pytest.mark.slow
def test_the_example_of_the_guide_has_its_findings_in_every_format():
    files = "--json r.json --junit r.xml --markdown r.md --report r.html --write-events events.yaml"
    result = kactors(f"run web.yaml {files}")
    assert result.exit_code == 1
    shown = "".join(re.findall(r"```console\n(.*?)```", GUIDE, re.DOTALL))
    headings = re.findall(r"^\d\. .*", shown, re.MULTILINE)
    assert headings == re.findall(r"^\d\. .*", result.stdout, re.MULTILINE)
    findings = json.loads(Path("r.json").read_text())["findings"]
    assert [(f["cause"], f["verified"]) for f in findings] == [
        ("not-spread", True),
        ("no-budget", True),
    ]
    failed = ET.parse("r.xml").findall(".//testcase[failure]")
    assert [case.get("name") for case in failed] == ["drain", "drain-all", "node-loss", "zone-loss"]
    assert "kind: PodDisruptionBudget" in Path("r.md").read_text()
    assert 'href="#finding-2"' in Path("r.html").read_text()
    assert kactors("run events.yaml:drain-n1").exit_code == 1
    assert kactors("run events.yaml:rollout").exit_code == 0


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")
@small_cluster()
def test_the_written_patches_remove_the_findings_when_kustomize_applies_them():
    """They create, delete and change objects."""
    names = ("bare_pod", *usually((), nightly=("two_budgets",)), "misspelt_port")
    objects = [obj for name in names for obj in MISTAKES[name].objects(name=name.replace("_", "-"))]
    Path("web.yaml").write_text(as_yaml(objects))
    assert kactors("run web.yaml --event drain --patches fixed").exit_code == 1
    assert kactors("run fixed --event drain").exit_code == 0


def test_manifests_come_from_standard_input_and_json_goes_to_standard_output():
    result = kactors("run - --event rollout --json - --strict -j 1", EXAMPLE)
    assert (result.exit_code, json.loads(result.stdout)["verdict"]) == (0, "held")


def test_a_manifest_is_not_read_as_python():
    config = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata:\n  c: |\n    age: 168h\n"
    Path("app.yaml").write_text(config)
    result = kactors("run app.yaml")
    assert result.exit_code == 2
    assert (
        "no Deployment, StatefulSet, DaemonSet or pod that keeps running, only ConfigMap"
        in result.stderr
    )


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("run web.yaml --live", "--live is for scenarios"),
        ("run zone-loss --assume start=1s", "--assume is for charts and manifests"),
        ("run web.yaml --values web.yaml", "are for charts, and web.yaml is not one"),
        ("run web.yaml --baseline web.yaml", "web.yaml is not a result"),
        ("run web.yaml --cluster web.yaml", "the dump has no nodes"),
        ("run zone-loss --no-fixes", "--no-fixes is for charts and manifests"),
        ("run web.yaml --patches new --no-fixes", "cannot be used with --no-fixes"),
        ("run web.yaml --accept=", "is no id: give the id of a finding"),
        ("run web.yaml --patches .", "contains YAML files that kactors did not write"),
    ],
)
def test_a_misused_option_is_a_usage_error(command, message):
    result = kactors(command)
    assert (result.exit_code, message in result.stderr) == (2, True), result.stderr


@pytest.mark.slow
@small_cluster()
def test_the_text_of_users_stays_text_in_pages_and_summaries():
    web = Web()
    web.add("example.com/v1", "Thing", {}, "<script>|`x`\x1b")
    result = Check(name="<b>[a](b)", events=("drain",)).run(web.objects)
    assert "<script>" not in page.draw(result)
    assert "<b>[" not in page.draw(result)
    assert r"\<b\>\[a\](b)" in text.markdown(result)
    assert r"\<script\>\|\`x\`" in text.markdown(result)
    assert "<script>" in assert_fits_jenkins(text.junit(result)).find(".//skipped").get("message")


def test_the_help_and_the_reference_know_every_event_and_cause():
    assert tuple(ALL_EVENTS) == run_release.EVENT_NAMES
    reference = (REFERENCE / "charts.md").read_text(encoding="utf-8")
    assert [name for name in (*ALL_EVENTS, *Cause) if f"`{name}`" not in reference] == []


@pytest.mark.slow
@small_cluster()
def test_a_report_on_standard_output_is_not_mixed_with_the_table():
    output = kactors("run web.yaml --event drain --no-fixes --junit -").stdout
    assert ET.fromstring(output).findall(".//testcase[failure]")


@pytest.mark.slow
@small_cluster()
def test_advice_shows_the_conditions_of_its_fix():
    Path("web.yaml").write_text(as_yaml(MISTAKES["no_pre_stop_delay"].objects()))
    output = " ".join(kactors("run web.yaml --kubernetes 1.28 --event rollout -j 1").stdout.split())
    assert "1. [advice] " in output
    assert "preStop hook. The image needs a sleep program, which distroless images lack." in output
    assert "--patches DIR writes the fixes." in output


@pytest.mark.slow
@small_cluster()
@pytest.mark.parametrize("arguments", ["web.yaml --patches fixed", ". --all"])
def test_patches_are_not_recommended_if_they_are_given_or_refused(arguments):
    Path("web.yaml").write_text(as_yaml(MISTAKES["no_pre_stop_delay"].objects()))
    output = " ".join(kactors(f"run {arguments} --event rollout -j 1").stdout.split())
    assert "With all fixes together" in output
    assert "--patches DIR" not in output


@pytest.mark.parametrize("content", [EXAMPLE, "", "a: 1", "- 1"])
def test_errors_about_a_dump_recommend_the_command_for_charts(content):
    Path("dump.yaml").write_text(content)
    assert DUMP_COMMAND in kactors("run web.yaml --cluster dump.yaml").stderr


def test_the_help_and_the_guide_have_the_same_command_for_a_dump():
    assert DUMP_COMMAND.replace(" ", "") in "".join(kactors("run --help").stdout.split())
    guide = REFERENCE.parent / "guides" / "charts_in_ci.md"
    assert DUMP_COMMAND in guide.read_text(encoding="utf-8")


@pytest.mark.parametrize("part", ["templates", "templates/web.yaml", "values.yaml"])
@pytest.mark.parametrize("command", ["run {}", "run web.yaml --from {}"])
def test_a_part_of_a_chart_is_an_error_that_names_its_folder(command, part):
    Path("shop/templates").mkdir(parents=True)
    Path("shop/Chart.yaml").write_text("apiVersion: v2\nname: shop\nversion: 1.0.0\n")
    Path("shop/values.yaml").write_text("replicas: 2\n")
    Path("shop/templates/web.yaml").write_text(
        EXAMPLE.replace(": 2\n", ": {{ .Values.replicas }}\n")
    )
    result = kactors(command.format(f"shop/{part}"))
    assert (result.exit_code, "give the chart's folder, shop" in result.stderr) == (2, True)


@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
def test_a_setting_without_a_value_is_explained_but_not_shown():
    Path("shop/templates").mkdir(parents=True)
    Path("shop/Chart.yaml").write_text("apiVersion: v2\nname: shop\nversion: 1.0.0\n")
    Path("shop/templates/web.yaml").write_text(EXAMPLE)
    result = kactors("run shop --set password=open,sesame")
    assert result.exit_code == 2
    assert "each part needs the form KEY=VALUE" in result.stderr
    assert r"--set 'hosts=a\,b'" in result.stderr
    assert "sesame" not in result.output + result.stderr
