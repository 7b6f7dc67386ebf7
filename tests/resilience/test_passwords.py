"""No report shows a password, whatever the cause of a finding is. Nothing here is simulated."""

from unittest.mock import patch

import attrs
import pytest

from kactors.api.redaction import Redactor
from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.fixes.value_search import ValueSearch
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.runs.events import Event
from kactors.resilience.runs.impact import Impact, Second, WaitReason
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions
from kactors.scenario.why.explanation import Cause as Link
from kactors.scenario.why.explanation import Explanation
from kactors.wire.yaml_writer import yaml_text
from tests.resilience import (
    test_check,
    test_contradictions,
    test_findings,
    test_gate,
    test_mistakes,
    test_upgrades,
    test_whole_release,
)
from tests.resilience.passwords import (
    IN_SECRET,
    IN_VARIABLE,
    MARK,
    SECRET,
    leaks,
    marked,
    reports,
    with_passwords,
)
from tests.resilience.releases import MISTAKES, ZONE, Web, accepting
from tests.scenario.test_helm import CHART, needs_helm, plain
from tests.scenario.test_manifest_sources import write

CAVEAT = "Do not apply this as shown"
QUOTE = f"login with {IN_SECRET} failed"
CALM = Impact(event="rollout", nodes=("n1", "n2"), seconds=(Second(2, down=False),))
OUTAGE = attrs.evolve(
    CALM, seconds=(Second(0, down=True),), explanation=Explanation((Link(0.0, QUOTE, "pod"),))
)


def check(objects, impact=CALM, wait_reason=None, **settings):
    """Check a release of which ``web`` has an impact, or with an obstacle does not come up."""

    def run_trial(installation, kinds, **_):
        trial = Trial(
            installation, kinds, is_complete=True, warnings=[Notice("quote", QUOTE, line=IN_SECRET)]
        )
        if wait_reason:
            trial.down["web"], trial.wait_reasons["web"] = QUOTE, wait_reason
        else:
            trial.runs.append((Event(impact.event, "", ("web",), None), {"web": impact}))
        return trial

    with patch("kactors.resilience.check.run_trial", run_trial):
        return Check(**settings).run(objects)


def causes_in(result):
    return [finding.cause for finding in result.findings]


def test_each_cause_has_a_test_with_passwords():
    """A new cause needs a row in one of these tables, or a test with `with_passwords`."""
    tested = {MISTAKES[name].cause for name in MISTAKES.keys() - test_mistakes.FURTHER}
    tested |= {cause for _, _, cause, _ in test_contradictions.MISTAKES.values()}
    tested |= {cause for *_, cause in test_whole_release.IN_MANIFESTS + test_whole_release.IN_RUNS}
    for names in (globals(), *map(vars, (test_check, test_findings, test_gate, test_upgrades))):
        tested |= {cause for test in names.values() for cause in getattr(test, "causes", ())}
    assert tested == set(Cause)


@pytest.mark.slow
@pytest.mark.parametrize("name", test_contradictions.MISTAKES)
@with_passwords()
def test_a_contradiction_shows_no_password(name):
    edit, _, cause, _ = test_contradictions.MISTAKES[name]
    edit(web := Web(), right=False)
    assert cause in causes_in(check(web.objects))


@pytest.mark.parametrize(("edit", "cause"), [row[::2] for row in test_whole_release.IN_MANIFESTS])
@with_passwords()
def test_a_mistake_in_the_manifests_shows_no_password(edit, cause):
    edit(web := Web())
    assert cause in causes_in(check(web.objects, wait_reason=WaitReason.NOT_READY))


@with_passwords("version-label", "revoked-token", "never-ready", "lost-data", "new-secret")
def test_what_follows_from_the_renderings_of_a_chart_shows_no_password():
    old, web = Web(), test_upgrades.versioned("1.2")
    old.mount("ReadWriteMany")
    test_contradictions.add_binding(web, "default")
    web.objects[3] = plain("ServiceAccount", "web", hook="pre-install,pre-upgrade")
    web.add("v1", "Pod", {"restartPolicy": "Never", "containers": [web.container]}, "setup")
    web.container["envFrom"] = [{"secretRef": {"name": "key"}}]
    first, second = (
        [*web.objects, plain("Secret", "key") | {"stringData": {"key": MARK * n}}] for n in (2, 3)
    )
    lifecycle = Lifecycle(is_chart=True, previous=old.objects, upgrades={"rollout": second})
    check(first, lifecycle=lifecycle)


@with_passwords("does-not-start", "unknown", "dependency")
def test_what_the_cluster_says_shows_no_password():
    check(Web().objects, wait_reason=WaitReason.REFUSED)
    check(Web().objects, attrs.evolve(OUTAGE, stuck=QUOTE))


@pytest.mark.parametrize("has_passwords", [False, True])
def test_a_patch_with_placeholders_says_so_and_its_file_has_the_values(has_passwords):
    objects = MISTAKES["bare_pod"].objects()
    impact = attrs.evolve(OUTAGE, event="drain", own_outage_s=1)
    result = check(marked(objects) if has_passwords else objects, impact)
    warned = {name for name, text in reports(result).items() if CAVEAT in " ".join(text.split())}
    assert warned == (reports(result).keys() - {"sarif"} if has_passwords else set())
    assert (IN_VARIABLE in result.patched_files()["01-web-no-controller-new.yaml"]) == has_passwords


@needs_helm
def test_values_that_copy_the_command_of_a_probe_show_no_password(tmp_path):
    web = Web()
    web.container |= {"livenessProbe": {"exec": {"command": ["ping"]}}, "startupProbe": "PROBE"}
    template = yaml_text(*marked(web.objects)).replace("PROBE", "{{ toJson .Values.startupProbe }}")
    source = read_source(write(tmp_path, CHART | {"templates/web.yaml": template}))
    chart = ValueSearch(tmp_path, ChartOptions(), source)
    result = check(
        source.objects, wait_reason=WaitReason.NOT_READY, assume=["start=45s"], chart=chart
    )
    assert IN_SECRET in result.patched_files()["values.yaml"]
    assert leaks(result) == []
    assert f"# {CAVEAT}" in reports(result)["terminal"]


def test_a_patch_keeps_the_labels_that_variables_repeat():
    web = Web()
    del web.pod["topologySpreadConstraints"]
    web.spec["selector"]["matchLabels"]["line"] = "shop-blue"
    web.container["env"] = [{"name": "LINE", "value": "shop-blue"}, {"name": "RACK", "value": ZONE}]
    result = check(web.objects, attrs.evolve(OUTAGE, event="zone-loss", own_outage_s=1, struck=2))
    (shown,) = result.as_json()["findings"][0]["patch"]
    assert "shop-blue" in str(shown)
    assert shown["document"] == result.findings[0].changes[0].document


@pytest.mark.parametrize(
    ("value", "named"),
    [
        ("postgres://web:54321@web:81/shop", "web:81"),
        ("postgres://web:54321,a!@web:81/shop", "web:81"),
        ("web:54321!a@tcp(web:81)/shop", "web:81"),
        ("postgres://web:54321/a@web:81/shop", "web:81"),
        ("0@web:81,1@web:80", "web:81"),
        ("web:54321", "<redacted LOGIN>"),
    ],
)
def test_a_password_is_not_shown_as_the_port_of_an_address(value, named):
    web = Web()
    web.container["env"] = [{"name": "LOGIN", "value": value}]
    result = check(web.objects)
    assert f"name {named}, but" in result.findings[0].title
    assert "54321" not in str(reports(result))


def test_an_invalid_object_does_not_quote_the_secret_beside_it():
    web = Web()
    web.container["imagePullPolicy"] = IN_SECRET
    invalid = [*web.objects, SECRET]
    assert leaks(check(invalid, lifecycle=Lifecycle(is_chart=True))) == []
    for new, old in ((invalid, None), (Web().objects, invalid)):
        with pytest.raises(InvalidScenario, match='Unsupported value: "<redacted token>"'):
            check(new, lifecycle=Lifecycle(previous=old))


@pytest.mark.parametrize("line", [IN_SECRET, "<redacted token>"])
def test_a_warning_is_accepted_by_its_plain_id_or_by_the_shown_one(line):
    acceptance = accepting(Notice("quote", "", line=line).id)
    result = check([*Web().objects, SECRET], acceptance=acceptance)
    assert "unused-accept" not in {warning.code for warning in result.warnings}
    assert result.judgement.accepted_warnings == ("login with <redacted token> failed",)
    assert "<redacted" not in str(result.warnings)


@pytest.mark.parametrize("namespace", ["default", "shop-prod"])
def test_a_patch_keeps_the_namespace_that_a_secret_repeats(namespace):
    test_whole_release.add_policy(web := Web())
    login = plain("Secret", "login") | {"stringData": {"user": namespace}}
    (finding,) = check([*web.objects, login], namespace=namespace).as_json()["findings"]
    assert finding["patch"][0]["document"]["metadata"]["namespace"] == namespace


def test_the_verdict_does_not_depend_on_the_values_of_later_renderings():
    with patch.object(Trial, "doubts", [Notice("deployer-failed", QUOTE)]):
        result = check(Web().objects)
        result.redactor.add(SECRET)
        assert result.judgement.verdict == "inconclusive"


def test_any_header_of_a_probe_may_be_a_credential_except_for_the_usual_ones():
    values = {"Cookie": "s=a1b2c3", "X-Signature": "d4e5f6", "Accept": "text/plain"}
    headers = [{"name": name, "value": value} for name, value in values.items()]
    web = Web()
    web.container["livenessProbe"] = {"httpGet": {"httpHeaders": headers}}
    redactor = Redactor(*web.objects)
    shown = redactor.mask(" ".join(values.values()))
    assert shown == "<redacted Cookie> <redacted X-Signature> text/plain"
