"""Severities, acceptance, near misses and SARIF."""

import json
from pathlib import Path

import attrs
import pytest

from kactors.api.objects import deep_copy
from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.near_misses import budget_miss, meant_budget, meant_spreading
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.patches import as_yaml
from kactors.resilience.report import page, text, wording
from kactors.resilience.report.sarif import sarif
from kactors.resilience.terms import Severity
from kactors.scenario.manifest_files import Origin, origin_in, read_source
from tests.resilience.passwords import with_passwords
from tests.resilience.releases import MISTAKES, ZONE, Web, accepting
from tests.resilience.small_cluster import small_cluster

ROLLOUT = Check(events=("rollout",), fixes=False)
#: These need no event to be found.
WRONG_PORT = MISTAKES["misspelt_port"]


@pytest.fixture(scope="module")
@small_cluster()
def mixed():
    """Return the result for one outage, and for the same advice in two workloads."""
    hasty = [MISTAKES["no_pre_stop_delay"].objects(name=name) for name in ("api", "shop")]
    return ROLLOUT.run([*hasty[0], *hasty[1], *MISTAKES["recreate"].objects()])


def release_of(*objects):
    return take_in(objects, namespace="default", minor=37).release


@pytest.mark.slow
def test_the_worst_comes_first_and_advice_is_one_entry_for_each_cause(mixed):
    outage, advice = "\n".join(text.finding_lines(mixed)).split("\n\n")[:2]
    assert outage.startswith("\n1. [outage] The strategy Recreate")
    assert advice.startswith("2. [advice] ")
    assert "(stops-too-early; likewise " in " ".join(advice.split())
    assert "the rollout begins" in outage
    assert "the rollout begins" not in advice
    assert page.draw(mixed).count('class="card brief"') == 1
    assert wording.answer(mixed).startswith("web does not survive every event: 2 findings")


@pytest.mark.slow
@pytest.mark.parametrize(("fail_on", "failures"), [("broken", 0), ("outage", 1), ("advice", 3)])
def test_a_finding_fails_from_the_chosen_severity_on(mixed, fail_on, failures):
    result = attrs.evolve(mixed, fail_on=Severity(fail_on))
    assert result.judgement.verdict == ("violated" if failures else "held")
    assert text.junit(result).count("<failure") == failures
    assert ('class="found"' in page.draw(result)) == bool(failures)


@pytest.mark.slow
def test_a_worse_cell_fails_only_if_its_finding_would(mixed):
    worse = {("api", "rollout"): "more calls are lost"}
    assert attrs.evolve(mixed, regressions=worse).failing_cells == worse
    assert not attrs.evolve(mixed, regressions=worse, fail_on=Severity.OUTAGE).failing_cells


@pytest.mark.slow
@small_cluster()
def test_a_finding_is_accepted_for_one_workload_and_gets_no_fix():
    objects = [*WRONG_PORT.objects(name="shop-db"), *WRONG_PORT.objects()]
    result = Check(events=(), acceptance=accepting("service-port:shop-db:*")).run(objects)
    assert [(f.workload, result.fails(f), bool(f.fix)) for f in result.findings] == [
        ("web", True, True),
        ("shop-db", False, False),
    ]
    assert [bool(r["suppressions"]) for r in json.loads(sarif(result))["runs"][0]["results"]] == [
        False,
        True,
    ]


@pytest.mark.slow
@small_cluster()
def test_strict_mode_allows_accepted_warnings_and_no_stale_acceptance(monkeypatch):
    lookup = [Notice("chart-lookup", "the chart looks up a Secret")]
    acceptance = accepting("chart-lookup")
    check = Check(events=("drain",), strict=True, ignored=lookup, acceptance=acceptance)
    result = check.run(Web().objects)
    assert (result.judgement.verdict, len(result.judgement.accepted_warnings)) == ("held", 1)

    monkeypatch.setattr("kactors.resilience.check.run_trial", lambda *_, **__: result.trial)
    check = attrs.evolve(check, acceptance=accepting("chart-lookup", "ingress-not-called"))
    stale = check.run(Web().objects)
    assert (stale.judgement.verdict, len(stale.judgement.accepted_warnings)) == ("inconclusive", 1)


@pytest.mark.slow
@small_cluster()
def test_the_table_comes_before_the_search_and_does_not_change():
    seen = []
    result = Check(events=("drain",)).run(
        MISTAKES["budget_needs_all_pods"].objects(),
        lambda doing: seen.append(doing.partition(":")[0]) or False,
        lambda early: seen.append(list(text.table_lines(early))),
    )
    assert seen.index(list(text.table_lines(result))) < seen.index("verifying fixes")


@pytest.mark.slow
@with_passwords("no-budget")
@small_cluster()
def test_a_budget_that_selects_nothing_is_named_and_its_selector_is_the_one_fix():
    web = Web()
    web.budget["selector"]["matchLabels"]["instance"] = "shop"
    (finding,) = Check(events=("drain-all",)).run(web.objects).findings
    assert "PodDisruptionBudget web selects `instance: shop`" in finding.title
    assert (finding.subject["kind"], finding.verified) == ("PodDisruptionBudget", True)
    assert [change.document["spec"] for change in finding.changes] == [
        {"selector": {"matchLabels": {"instance": None, "app": "web"}}}
    ]


@pytest.mark.parametrize(
    ("metadata", "selector", "miss"),
    [
        ({"name": "x"}, {"matchLabels": {"app": "wbe"}}, "`app: wbe`, but the pods of web have"),
        ({"name": "web-pdb"}, None, "has no selector"),
        ({"name": "web"}, {"matchExpressions": [{"key": "a", "operator": "Exists"}]}, "`a Exists`"),
        ({"name": "x", "namespace": "b"}, {"matchLabels": {"app": "web"}}, "in the namespace b"),
        ({"name": "postgres"}, {"matchLabels": {"app": "postgres"}}, None),
    ],
)
def test_only_a_budget_that_resembles_a_workload_was_meant_for_it(metadata, selector, miss):
    web = Web()
    web.objects[2]["metadata"], web.budget["selector"] = metadata, selector
    release = release_of(*web.objects, *Web("cache").objects)
    workload, other = release.workloads
    budget = meant_budget(release, workload)
    assert miss in budget_miss(budget, workload) if miss else budget is None
    assert meant_budget(release, other) is None


def test_an_anti_affinity_is_a_slip_only_if_it_selects_no_workload():
    web = Web()
    web.keep_apart(ZONE, "cache")
    alone, both = release_of(*web.objects), release_of(*web.objects, *Web("cache").objects)
    assert (
        "anti-affinity of web selects `app: cache`" in meant_spreading(alone, *alone.workloads)[0]
    )
    assert meant_spreading(both, both.workloads[0]) is None


@pytest.mark.slow
@small_cluster()
def test_sarif_has_the_line_of_the_object_in_a_manifest_or_a_template(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("my web.yaml").write_text(manifests := as_yaml(WRONG_PORT.objects()))
    source = read_source(Path("my web.yaml"))
    result = Check(events=(), fixes=False, origins=source.origins).run(source.objects)

    def place(origins):
        (found,) = json.loads(sarif(attrs.evolve(result, origins=origins)))["runs"][0]["results"]
        assert (found["ruleId"], found["level"]) == ("service-port", "error")
        where = found["locations"][0]["physicalLocation"]
        return where["artifactLocation"]["uri"], where["region"]["startLine"]

    line = manifests.splitlines().index("kind: Service") + 1
    uri, start = place(source.origins)
    assert uri == "my%20web.yaml"
    assert line - 2 <= start < line  # the beginning of its document
    assert place({}) == ("the%20release", 1)
    Path("templates").mkdir()
    template = Path("my web.yaml").rename("templates/all.yaml")
    assert place({("Service", "", "web"): Origin(template)}) == ("templates/all.yaml", line)
    names = ("{{ .name }}-debug", "{{ .name }}", '"w{{ .rest }}"', "{{ .name }}")
    template.write_text("".join(f"kind: Service\nmetadata:\n  name: {n}\n---\n" for n in names))
    assert place({("Service", "", "web"): Origin(template)}) == ("templates/all.yaml", 9)
    Path("Chart.yaml").touch()
    packaged = Origin(Path("charts/db/templates/all.yaml"))
    assert place({("Service", "", "web"): packaged}) == ("Chart.yaml", 1)
    assert place({("Service", "", "web"): Origin(Path("charts/db/crds/a.yaml"))})[0] == "Chart.yaml"


@pytest.mark.slow
@small_cluster()
def test_a_baseline_does_not_excuse_a_second_mistake_of_the_same_cause():
    web = Web()
    web.container["args"] = ["--first=web:81"]
    install = Check(events=(), fixes=False)
    before = json.dumps(install.run(deep_copy(web.objects)).as_json())
    web.container["args"].append("--second=web:82")
    result = attrs.evolve(install, baseline=Baseline.parse(before, "")).run(web.objects)
    assert result.judgement.verdict == "violated"
    assert "web:82" in text.markdown(result)


@pytest.mark.slow
@small_cluster()
def test_each_service_with_a_mistake_is_a_finding():
    web = Web()
    web.service["ports"][0]["targetPort"] = "htp"
    web.add("v1", "Service", web.service, "admin")
    result = Check(events=(), fixes=False).run(web.objects)
    objects = [finding["object"] for finding in result.as_json()["findings"]]
    assert sorted(objects) == ["Service/admin", "Service/web"]


@pytest.mark.parametrize(
    ("earlier", "is_known"),
    [
        ({"severity": "advice"}, False),
        ({"severity": "outage", "object": "Service/web"}, True),
        ({"severity": "outage", "object": "Service/admin"}, False),
        ({}, True),
    ],
)
def test_a_baseline_excuses_no_worse_severity_and_no_other_object(earlier, is_known):
    entry = {"workload": "web", "cause": "service-port", **earlier}
    baseline = Baseline.parse(json.dumps({"findings": [entry], "workloads": []}), "baseline.json")
    assert baseline.knows(("web", "service-port", "Service/web"), Severity.OUTAGE) == is_known


def test_objects_of_one_name_in_two_namespaces_keep_their_files(tmp_path):
    for name in "ab":
        metadata = {"name": "web", "namespace": name}
        obj = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
        (tmp_path / f"{name}.yaml").write_text(json.dumps(obj))
    source = read_source(tmp_path)
    assert [origin_in(source.origins, obj).file.stem for obj in source.objects] == ["a", "b"]
