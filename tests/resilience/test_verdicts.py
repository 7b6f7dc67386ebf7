"""A pass of a release needs evidence, and accepting one cause does not hide another."""

import json
import signal
from types import SimpleNamespace
from unittest.mock import patch

import attrs
import pytest

from kactors.evidence.acceptance import Acceptance, Rule
from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.inputs.reading import UNREAD
from kactors.resilience.report import page, text
from kactors.resilience.report.sarif import sarif
from kactors.resilience.runs.events import Event
from kactors.resilience.runs.impact import Impact, Second
from kactors.resilience.runs.trial import Trial
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.script.release_client import Failure
from kactors.search.limits import TimeUp
from tests.operators.test_operators import kactors
from tests.resilience.checkouts import application, resource, write, write_chart
from tests.resilience.releases import MISTAKES, Web, accepting

CALM = Impact(event="rollout", nodes=("n1", "n2"), seconds=(Second(2, down=False),))
OUTAGE = attrs.evolve(CALM, seconds=(Second(0, down=True),), own_outage_s=1)
ROLLOUT = Web("canary").workload | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
ROLLOUT["spec"] = {"workloadRef": {"kind": "Deployment", "name": "elsewhere"}}
WRONG_PORT = "service-port:web:Service/web:81"


def simulated(impact=CALM, **fields):
    """Replace the events by one run, which has an impact on web."""
    runs = [(Event("rollout", "", ("web",), None), {"web": impact} if impact else {})]
    fields = {"runs": runs, "is_complete": True} | fields
    return patch("kactors.resilience.check.run_trial", lambda *args, **_: Trial(*args, **fields))


def check(objects=None, *, accept=(), trial=(), **settings):
    settings = {"fixes": False, "acceptance": accepting(*accept)} | settings
    with simulated(**dict(trial)):
        return Check(**settings).run(objects or Web().objects)


def missing(result):
    return [one["code"] for one in result.as_json()["evidence"] if not one["observed"]]


def with_wrong_ports(*ports):
    web = Web()
    web.service["ports"] = [{"name": f"p{n}", "port": n, "targetPort": f"no{n}"} for n in ports]
    return web.objects


def test_a_whole_check_passes_and_may_become_a_baseline():
    result = check()
    assert (result.judgement.verdict, missing(result), result.why_incomplete) == ("held", [], "")
    assert check(strict=True).judgement.verdict == "inconclusive"
    interrupted = attrs.evolve(result, interrupted=True)
    assert interrupted.judgement.verdict == "inconclusive"
    assert interrupted.why_incomplete == "the check was interrupted"
    late = attrs.evolve(interrupted, out_of_time=True)
    assert late.judgement.reason == (
        "the time limit ended it: raise --max-time (in pytest, --kactors-max-time)"
    )
    assert late.why_incomplete == "the time limit ended the check"


@pytest.mark.reports("events-ran", "workload-checked", "workloads-came-up")
def test_the_basic_evidence_cannot_be_waived():
    for code, trial in {
        "events-ran": {"is_complete": False},
        "workload-checked": {"impact": None},
        "workloads-came-up": {"down": {"web": "it waits"}},
    }.items():
        result = check(trial=trial, accept=["*"])
        assert (result.judgement.verdict, missing(result)) == ("inconclusive", [code])
        assert result.why_incomplete == result.judgement.reason


def test_a_run_whose_process_has_died_prevents_a_pass_and_a_new_baseline():
    result = check(trial={"is_complete": False, "lost": [Notice("runs-lost", "it died")]})
    assert result.judgement.reason == "a run is missing"
    assert result.why_incomplete == "not all events were run: it died"


@pytest.mark.reports("applications-read")
@pytest.mark.parametrize("code", UNREAD)
def test_each_unread_application_has_to_be_accepted(code):
    unread = [Notice(code, f"{name} is left out", names=name) for name in ("blog", "shop")]
    partly = check(ignored=unread, accept=[unread[0].id])
    assert partly.judgement.reason == (
        "a part of the application was left out: check that part separately, and then give "
        f"--accept the id of each gap {code}"
    )
    assert partly.why_incomplete == partly.judgement.reason
    for accept in ([one.id for one in unread], ["missing-evidence:applications-read"]):
        result = check(ignored=unread, accept=accept)
        assert (result.judgement.verdict, result.why_incomplete) == ("held", "")
        assert missing(result) == ["applications-read"]


@pytest.mark.slow
@pytest.mark.reports("application-not-rendered")
@pytest.mark.usefixtures("read")
@pytest.mark.parametrize("options", [(), ("--charts", "../charts")])
def test_an_app_of_apps_does_not_pass_with_only_its_own_workload(options):
    write_chart("root")
    write({"root/templates/shop.yaml": application("shop", path="apps/shop")})
    with simulated():
        done = kactors("run", "root", "--release", "prod", *options)
    assert done.exit_code == 3
    assert "[application-not-rendered:shop]" in done.stdout


@pytest.mark.reports("pod-templates-ran", "operator-not-run")
def test_an_argo_rollout_without_its_template_counts_neither_as_checked_nor_as_empty():
    objects = [*Web().objects, ROLLOUT]
    assert check(objects).judgement.reason == (
        "the pods of Rollout canary were not tested, because an operator creates them: try them "
        "in a real test cluster, and then give --accept operator-not-run"
    )
    for accepted in ("operator-not-run:Rollout-canary", "operator-not-run"):
        assert check(objects, accept=[accepted]).judgement.verdict == "held"
    with pytest.raises(InvalidScenario, match=r"cannot be checked: .*Rollout canary"):
        check([ROLLOUT])


@pytest.mark.parametrize("code", [*UNREAD, "part-not-built"])
def test_an_application_with_an_unread_part_is_empty_only_if_that_is_accepted(code):
    objects, ignored = [resource("ConfigMap")], [Notice(code, "it was left out")]
    with pytest.raises(InvalidScenario, match=f"cannot be checked: .*{code}"):
        check(objects, ignored=ignored)
    with pytest.raises(InvalidScenario, match="has no Deployment, StatefulSet"):
        check(objects, ignored=ignored, accept=[code])


def test_a_further_custom_resource_changes_the_id_only_if_it_has_a_pod_template():
    def id_with(obj, names):
        copies = [obj | {"metadata": {"name": name}} for name in names]
        return check([*Web().objects, *copies]).warnings[0].id

    gizmo = {"apiVersion": "a.b/v1", "kind": "Gizmo"}
    assert id_with(gizmo, "a") == id_with(gizmo, "ab") == "operator-not-run:Gizmo"
    assert id_with(ROLLOUT, "a") != id_with(ROLLOUT, "ab")


@pytest.mark.parametrize(("exclude", "codes"), [("", ["package-not-read"]), ("*.jsonnet", [])])
def test_jsonnet_counts_as_unread_unless_argo_cd_excludes_it(read, exclude, codes):
    write({"app.yaml": application(path="web", directory={"exclude": exclude})})
    write({"web/all.yaml": Web().objects, "web/more.jsonnet": "{}"})
    assert [warning.code for warning in read("app.yaml").source.ignored] == codes


@pytest.mark.reports("deployer-succeeded", "deployer-failed")
def test_a_doubtful_failure_of_helm_has_to_be_accepted():
    trial = {"failures": [("install", Failure("refused", "install", ROLLOUT, "no such kind"))]}
    assert check(trial=trial).judgement.reason == (
        "Helm has failed, perhaps only in the simulation: deploy the release to a real "
        "test cluster, and if that works, give --accept deployer-failed. The gap "
        "with that code has the error"
    )
    assert check(trial=trial, accept=["deployer-failed"]).judgement.verdict == "held"


@pytest.mark.parametrize("value", [WRONG_PORT, "service-port", "service-port:web:*"])
def test_a_finding_is_accepted_by_its_id_its_code_or_a_pattern(value):
    result = check(with_wrong_ports(81), accept=[value])
    assert (result.judgement.verdict, result.findings[0].is_accepted) == ("held", True)
    assert "unused-accept" not in [warning.code for warning in result.warnings]


def test_an_id_does_not_hide_another_mistake_in_the_same_finding():
    result = check(with_wrong_ports(80, 81), accept=[WRONG_PORT])
    assert [finding.is_accepted for finding in result.findings] == [False]
    assert [one.id for one in result.judgement.findings] == ["service-port:web:Service/web:80"]


@pytest.mark.parametrize(
    "rule",
    [
        Rule("pinned"),
        Rule("web:service-port"),
        Rule("service-prot"),
        Rule("service-por*x"),
        Rule("Service/db:service-port"),
        Rule("fault-without-effect:Pinned"),
        Rule("not-simulated:nfs:pinned"),
        Rule("single-zone"),
        Rule("db:service-port", "known.txt:1"),
        Rule("web:crash", "known.txt:2"),
    ],
)
def test_a_value_that_matches_nothing_is_pointed_out(rule):
    judgement = check(with_wrong_ports(81), acceptance=Acceptance((rule,))).judgement
    assert (judgement.verdict, judgement.warnings[-1].code) == ("violated", "unused-accept")


@pytest.mark.parametrize("value", ["pinned:db", "pinned:unknown", "worse-than-baseline:web:drain"])
def test_an_id_is_unused_only_if_no_failing_finding_can_mask_it(value):
    for accept, is_unused in (([value], False), ([value, WRONG_PORT], True)):
        notices = check(with_wrong_ports(81), accept=accept).judgement.as_json()["notices"]
        assert ("unused-accept" in [notice["code"] for notice in notices]) == is_unused


def test_an_accepted_liveness_probe_does_not_hide_the_same_mistake_in_another_probe():
    web = Web()
    web.container["livenessProbe"] = {"httpGet": {"port": "nowhere"}}
    (known,) = check(web.objects).judgement.findings
    web.container["readinessProbe"] = web.container["livenessProbe"]
    assert check(web.objects, accept=[known.id]).judgement.verdict == "violated"


def test_the_same_mistake_in_another_container_has_another_id():
    web, probe = Web(), {"httpGet": {"port": 8443}}
    containers = web.workload["spec"]["template"]["spec"]["containers"]
    containers += [{"name": name, "image": "proxy:1", "livenessProbe": probe} for name in "ab"]
    ids = {finding.id for finding in check(web.objects).judgement.findings}
    assert {"probe-scheme:web:a", "probe-scheme:web:b"} <= ids


def test_mistakes_with_one_detail_are_numbered_without_regard_to_the_others():
    (finding,) = check(with_wrong_ports(80, 81)).findings
    finding.add_part("81", "it is wrong for UDP, too")
    assert finding.notices[-1].id == f"{WRONG_PORT}-2"


def test_a_time_limit_before_the_first_run_is_an_error_in_junit(tmp_path):
    write({tmp_path / "web.yaml": Web().objects})
    with patch("kactors.cli.chaos.run_release.check_release", side_effect=TimeUp):
        done = kactors("run", f"{tmp_path}/web.yaml", "--junit=-")
    assert (done.exit_code, "<error" in done.stdout) == (3, True)


def press_ctrl_c(*_, **_options):
    signal.raise_signal(signal.SIGINT)
    return ()


@pytest.mark.parametrize("step", ["table_lines", "finding_lines"])
def test_a_violation_survives_ctrl_c_while_it_is_reported(step, tmp_path):
    write({tmp_path / "web.yaml": with_wrong_ports(81)})
    with simulated(), patch.object(text, step, press_ctrl_c):
        done = kactors("run", f"{tmp_path}/web.yaml", "--no-fixes", f"--json={tmp_path}/out")
    assert done.exit_code == 1
    assert WRONG_PORT in (tmp_path / "out").read_text()


@pytest.mark.parametrize("accept", [(), ("*",)])
def test_every_report_has_the_id_of_a_finding(accept):
    result = check(with_wrong_ports(81), accept=accept)
    reports = [write(result) for write in (page.draw, sarif, text.junit, text.markdown)]
    for report in (*reports, str(result.as_json()), "".join(text.finding_lines(result))):
        assert WRONG_PORT in report
        assert accept or "workload-not-tested:web:bad-rollout" in report


@pytest.mark.parametrize(
    ("fail_on", "verdict"), [("broken", "held"), ("outage", "violated"), ("mistake", "violated")]
)
def test_a_finding_fails_from_its_severity_on_unless_the_baseline_has_it(fail_on, verdict):
    result = check(with_wrong_ports(81), fail_on=fail_on)
    assert result.judgement.verdict == verdict
    baseline = Baseline.parse(json.dumps(result.as_json()), "")
    assert (
        check(with_wrong_ports(81), fail_on=fail_on, baseline=baseline).judgement.verdict == "held"
    )


@pytest.mark.parametrize(
    ("settings", "verdict"),
    [
        pytest.param(
            {"fail_on": "mistake"}, "violated", marks=pytest.mark.reports("worse-than-baseline")
        ),
        ({"fail_on": "mistake", "accept": ["worse-than-baseline:web:drain"]}, "held"),
        ({"fail_on": "mistake", "accept": ["too-few-replicas:web"]}, "held"),
        ({"fail_on": "broken"}, "held"),
        ({"max_outage": ["any"]}, "violated"),
    ],
)
def test_a_worse_cell_fails_unless_it_has_an_excuse(settings, verdict):
    baseline = Baseline({}, {("web", "drain"): (0, 0, False)})
    trial = {"impact": attrs.evolve(OUTAGE, event="drain", nodes=("n1",))}
    result = check(MISTAKES["single_replica"].objects(), trial=trial, baseline=baseline, **settings)
    assert result.judgement.verdict == verdict
    assert bool(result.failing_cells) == (verdict == "violated")


@pytest.mark.parametrize("fail_on", ["outage", "mistake"])
@pytest.mark.parametrize(
    ("value", "unending", "verdict"),
    [
        ("too-few-replicas", False, "held"),
        ("too-few-replicas", True, "violated"),
        ("too-few-replicas:web", False, "violated"),
        ("worse-than-baseline:web:drain", True, "held"),
    ],
)
def test_a_known_finding_excuses_only_by_its_code_and_no_permanent_outage(
    fail_on, value, unending, verdict
):
    objects = MISTAKES["single_replica"].objects()
    impact = attrs.evolve(OUTAGE, event="drain", nodes=("n1",), seconds=OUTAGE.seconds * 10)
    trial = {"impact": attrs.evolve(impact, unending=unending)}
    baseline = Baseline.parse(json.dumps(check(objects, trial=trial).as_json()), "")
    baseline = attrs.evolve(baseline, cells={("web", "drain"): (0, 0, False)})
    result = check(objects, trial=trial, baseline=baseline, accept=[value], fail_on=fail_on)
    assert [finding.cause for finding in result.findings] == ["too-few-replicas"]
    assert result.judgement.verdict == verdict


def test_a_second_of_outage_with_a_known_cause_is_no_regression():
    objects = MISTAKES["single_replica"].objects()
    trial = {"impact": attrs.evolve(OUTAGE, event="drain", nodes=("n1",))}
    baseline = Baseline.parse(json.dumps(check(objects, trial=trial).as_json()), "")
    baseline = attrs.evolve(baseline, cells={("web", "drain"): (0, 0, False)})
    assert check(objects, trial=trial, baseline=baseline).regressions == {}


@pytest.mark.parametrize("interrupt", [KeyboardInterrupt, TimeUp])
def test_a_finding_survives_an_interrupt_in_the_installation_and_in_the_fixes(interrupt):
    with patch("kactors.resilience.runs.boots.prepare", side_effect=interrupt):
        early = Check().run(with_wrong_ports(81))
    with patch("kactors.resilience.check.FixSearch.search", side_effect=interrupt):
        late = check(with_wrong_ports(81), fixes=True)
    for result in (early, late):
        assert (result.judgement.verdict, result.judgement.gaps[-1].code) == ("violated", "cut-off")
        assert result.why_incomplete


@pytest.mark.reports("cluster-not-up")
def test_a_cluster_that_does_not_come_up_is_no_pass():
    def fail(environment, _installation):
        environment.violations.append(SimpleNamespace(text="no leader"))

    with patch("kactors.resilience.runs.trial._install", fail):
        judgement = Check().run(Web().objects).judgement
    warning = (
        "no leader; no event was run, so correct the object that this names, or the file of "
        "--cluster, and run the check again"
    )
    assert (judgement.verdict, judgement.warnings) == ("inconclusive", (warning,))


@pytest.mark.reports("job-not-finished")
def test_a_job_that_does_not_succeed_is_a_gap():
    job = Web("seed").workload | {"apiVersion": "batch/v1", "kind": "Job"}
    result = check(trial={"failures": [("install", Failure("not-ready", "install", job, "late"))]})
    assert (result.judgement.exit_status, result.warnings[0].id) == (3, "job-not-finished:seed")
