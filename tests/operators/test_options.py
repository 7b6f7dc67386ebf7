"""Faults meet the options that matter, ``held`` needs a test, and findings can be accepted."""

import json
import shutil
import signal
from pathlib import Path

import attrs
import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import fault_took_effect
from kactors.operators.command import SavedCampaign
from kactors.operators.inputs.workloads import Subject
from kactors.operators.results.acceptance import marked, read_baseline
from kactors.operators.results.findings import (
    Circumstances,
    Found,
    Perturbation,
    Sighting,
    with_numbered_panics,
)
from kactors.operators.specs.changes import spec_changes
from kactors.operators.specs.option_workloads import OptionWorkloads
from kactors.operators.specs.probes import Probe, Steps
from kactors.operators.specs.runs import Reaction
from kactors.scenario import Scenario
from kactors.scenario.errors import InvalidScenario
from tests.operators.test_operators import kactors


@pytest.fixture
def perturb(tmp_path, monkeypatch):
    """Return a function that tests `option_operator` with a spec, and returns the JSON."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(Path(__file__).with_name("option_operator.py"), "gizmo.py")

    def run(arguments, spec, options):
        types = {bool: "boolean", int: "integer"}
        fields = {name: {"type": types[type(value)]} for name, value in spec.items()}
        status = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        properties = {"spec": {"type": "object", "properties": fields}, "status": status}
        schema = {"openAPIV3Schema": {"type": "object", "properties": properties}}
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": "gizmos.example.test"},
            "spec": {
                "group": "example.test",
                "scope": "Namespaced",
                "names": {"kind": "Gizmo", "plural": "gizmos"},
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
            },
        }
        sample = {"apiVersion": "example.test/v1", "kind": "Gizmo", "metadata": {"name": "g"}}
        documents = (definition, {**sample, "spec": spec})
        Path("gizmo.yaml").write_text("\n---\n".join(map(json.dumps, documents)))
        words = ("--samples=gizmo.yaml", f"--program=python gizmo.py {arguments}", "-j1")
        done = kactors("perturb", *words, "--json=out.json", *options.split())
        return done, json.loads(Path("out.json").read_text())

    return run


@pytest.mark.slow
@pytest.mark.usefixtures("quick_findings", "prompt_operator")
def test_a_port_that_switches_an_object_gets_faults_and_the_baseline_accepts_the_finding(perturb):
    options = "--fault stale --workload off-and-on --runs 1"
    done, result = perturb("port", {"uiPort": 8080}, options)

    assert (done.exit_code, result["workloads"]) == (1, ["g-create", "g-uiPort-off-and-on"])
    assert "Service g was deleted and recreated" in result["failures"][0]["text"]
    assert f"--accept {result['failures'][0]['ids'][0]}" in done.stdout
    replayed = kactors("replay", result["failures"][0]["file"])
    assert (replayed.exit_code, "Service g was deleted and recreated" in replayed.stdout) == (
        1,
        True,
    )

    earlier = Path("out.json").read_text()
    done, _ = perturb("port", {"uiPort": 8080}, f"{options} --baseline out.json --junit out.xml")
    assert done.exit_code == 0
    assert "(known from the baseline)" in done.stdout
    assert "<failure" not in Path("out.xml").read_text()
    assert "not all plans were run, so the earlier result is kept" in done.stderr
    assert Path("out.json").read_text() == earlier


@pytest.mark.nightly
def test_an_operator_that_asks_again_before_it_deletes_is_not_accused(perturb):
    options = "--fault stale --workload off-and-on --runs 1"
    _, result = perturb("port careful", {"uiPort": 8080}, options)
    assert (result["verdict"], result["tried"]) == ("held", {"stale": 1})


def test_an_option_about_deletion_gets_its_own_recreation_and_the_other_switches_share_one():
    spec = {"fast": False, "tidy": False, "wipeData": False}
    schema = {"type": "object", "properties": {name: {"type": "boolean"} for name in spec}}
    sample = {"apiVersion": "a.b/v1", "kind": "Gizmo", "metadata": {"name": "g"}, "spec": spec}
    subject = Subject(
        sample, sample, (), schema, "gizmos",
        lambda name, steps, **_: Scenario(name=name.lower(), script=steps, chaos_s=30),
        lambda _: True, frozenset(),
    )  # fmt: skip
    options = OptionWorkloads(subject, Steps(sample, sample, (), "gizmos", 10), gap_s=10)
    changes = [one for one in spec_changes(schema, spec, spec) if one.edits[0].sort == "switched"]
    options.expect(changes)
    no_effect = [Reaction((), (), spec="{}")] * 2

    recreated = {
        workload.scenario.name: workload.scenario.script[-1].manifests[0]["spec"]
        for change in changes
        for workload in options.after(Probe("there and back", (change,), 0), no_effect)
    }

    assert recreated == {
        "wipedata-recreate": {**spec, "wipeData": True},
        "switches-recreate": {**spec, "fast": True, "tidy": True},
    }


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("switch", "workload"), [("wipeData", "g-wipeData-recreate"), ("tidy", "g-switches-recreate")]
)
def test_a_resource_is_also_recreated_with_the_options_that_change_its_deletion(
    perturb, switch, workload
):
    spec = {"keepLogs": False, "tidy": False, "wipeData": False}
    _, result = perturb(f"deletion {switch}", spec, "--fault slow --workload recreate")
    assert result["workloads"] == ["g-create", "g-recreate", workload]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mode", "reason"),
    [
        pytest.param(
            "members", "does not pass the change on to its pods", marks=pytest.mark.nightly
        ),
        ("status", "changed nothing in it but the resource itself"),
    ],
)
@pytest.mark.usefixtures("quick_findings", "prompt_operator")
def test_a_workload_whose_change_never_happens_is_not_tested(perturb, mode, reason):
    done, result = perturb(mode, {"replicas": 2}, "--fault unseen --workload down-and-up")

    assert (done.exit_code, result["verdict"]) == (3, "inconclusive")
    assert f"g-replicas-down-and-up was not tested: gizmo {reason}" in "".join(result["warnings"])


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
def test_a_campaign_whose_only_sample_fails_without_faults_is_inconclusive(perturb):
    _, result = perturb("members pending", {"replicas": 2}, "--workload replicas-set")
    assert result["tried"] == {"spec": 1}
    assert result["inconclusive"].startswith("no sample comes up even without faults")


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
def test_an_object_joins_a_finding_only_after_a_confirmation_of_its_own(perturb):
    _, result = perturb("once", {}, "--fault spec --workload deleted")
    (failure,) = result["failures"]
    assert [one["damage"] for one in failure["sightings"]] == ["not recreated: Service g exists"]
    assert (result["tried"], failure["also"]) == ({"spec": 2}, [])


LOST = Sighting("db-create", "crash", "end state: Secret tls")


def result_with(*sightings, warnings=()):
    finding = Found(None, None, 1, sightings=frozenset(sightings))
    return Perturbation("db", {"crash": 1}, (finding,) * bool(sightings), warnings=warnings)


def judgement(result, *values, known=(), strict=False):
    acceptance = Acceptance.of(values)
    result = marked(result, acceptance, [frozenset([one]) for one in known])
    judged = result.judgement(strict=strict, acceptance=acceptance)
    assert any(found.fails for found in result.found) == (judged.verdict == "violated")
    return judged


def verdict(*arguments, **options):
    return judgement(*arguments, **options).verdict


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        ([LOST], "held"),
        ([LOST._replace(workload="db-larger")], "held"),
        ([LOST._replace(pattern="conflict")], "held"),
        ([LOST._replace(workload="db-larger", pattern="stale")], "violated"),
        ([LOST, LOST._replace(damage="end state: Secret users")], "violated"),
    ],
)
def test_a_finding_is_known_only_if_the_baseline_has_all_its_damage(now, expected):
    assert verdict(result_with(*now), known=[LOST]) == expected


def test_a_baseline_knows_a_finding_whose_damage_it_has_redacted():
    now, saved = (
        LOST._replace(damage=f"panic: db://a:{word}@db") for word in ("a0b", "<redacted>")
    )

    assert verdict(result_with(now), known=[saved]) == "held"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("crash", "violated"),
        ("db-create:crash", "violated"),
        ("controller-failure:crash:*", "held"),
        ("controller-failure:crash:*:db-create", "held"),
        ("controller-failure:crash:*:db", "violated"),
        ("controller-failure:spec:*", "violated"),
        ("controller-failure", "held"),
        ("controller-failure:crash:end-state-Secret-tls:db-create", "held"),
        ("controller-failure:crash:end-state-Secret-tls:*", "held"),
        ("controller-failure:crash:end-state-Secret-ca:*", "violated"),
        ("*:crash:*", "held"),
    ],
)
def test_a_pattern_of_ids_accepts_a_kind_of_fault_or_a_whole_workload(text, expected):
    assert verdict(result_with(LOST), text) == expected


def test_a_finding_is_accepted_only_in_all_its_new_workloads():
    result = result_with(LOST, LOST._replace(workload="db-larger", damage="end state: Secret ca"))
    assert verdict(result, "*:crash:*:db-larger") == "violated"
    assert verdict(result, "*:crash:*:db-larger", known=[LOST]) == "held"


@pytest.mark.reports("controller-failure")
def test_an_id_does_not_hide_other_damage_in_the_same_finding():
    other = LOST._replace(damage="end state: Secret ca")
    result = result_with(LOST, other)
    new, known = result.found[0].notices
    judged = judgement(result, known.id)
    assert (judged.findings, judged.accepted_findings) == ((new,), (known,))


@pytest.mark.parametrize(
    ("ends_run", "value", "warnings"),
    [
        (True, "controller-failure:crash:program-exit:db-create", ["check-incomplete:end-state"]),
        (False, "controller-failure:crash:program-exit:db-create", []),
        (True, "*:crash:*:db-create", []),  # which accepts whatever else these runs would show
    ],
)
def test_an_accepted_finding_that_ends_its_runs_is_no_silent_pass(ends_run, value, warnings):
    sightings = frozenset([LOST._replace(damage="program: exit")])
    ended = sightings if ends_run else frozenset()
    finding = Found(None, None, 1, sightings=sightings, ended=ended)

    judged = judgement(Perturbation("db", {"crash": 1}, (finding,)), value)

    assert judged.verdict == "held"
    assert [warning.id for warning in judged.warnings] == warnings


def test_a_known_finding_that_ends_its_runs_is_no_silent_pass():
    finding = Found(None, None, 1, sightings=frozenset([LOST]), ended=frozenset([LOST]))

    judged = judgement(Perturbation("db", {"crash": 1}, (finding,)), known=[LOST])

    assert judged.verdict == "held"
    assert [warning.id for warning in judged.warnings] == ["check-incomplete:end-state"]


def panics(*places):
    findings = []
    for place in places:
        seen = frozenset([Sighting.of("db-create", "crash", place)])
        evidence = Circumstances(field=place, is_panic=True)
        findings.append(Found(None, None, 1, evidence, sightings=seen))
    return Perturbation("db", {"crash": 1}, tuple(with_numbered_panics(findings)))


def test_the_id_of_a_panic_survives_a_moved_line_and_hides_no_second_panic():
    (known,) = judgement(panics("at db.go:42 in scale")).findings
    assert verdict(panics("at db.go:99 in scale"), known.id) == "held"
    result = panics("at db.go:100 in scale", "at db.go:99 in scale", "at db.go:1 in add")
    assert [found.notices[0].id == known.id for found in result.found] == [False, True, False]


def test_a_known_panic_hides_no_second_one_in_its_function():
    (known,) = panics("at db.go:42 in scale").found[0].sightings
    both = panics("at db.go:50 in scale", "at db.go:99 in scale")

    assert verdict(panics("at db.go:99 in scale"), known=[known]) == "held"
    assert verdict(both, known=[known]) == "violated"
    assert verdict(both, known=[known, known]) == "held"


def panics_by_line(lines):
    """Return panics in one function; each line has words of the form ``WORKLOAD:MESSAGE``."""
    findings = []
    for line, words in lines.items():
        place = f"at db.go:{line} in scale"
        pairs = (word.split(":") for word in words.split())
        seen = frozenset(Sighting.of(name, "crash", message, place) for name, message in pairs)
        evidence = Circumstances(field=place, is_panic=True)
        findings.append(Found(None, None, 1, evidence, sightings=seen))
    return Perturbation("db", {"crash": 1}, tuple(with_numbered_panics(findings)))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({10: "a:nil", 20: "a:nil a:index"}, {}),
        ({10: "a:nil", 20: "b:nil"}, {}),
        ({20: "a:nil"}, {10: "b:nil"}),
        ({20: "a:nil"}, {30: "b:nil"}),
        ({10: "a:nil", 20: "a:nil b:nil"}, {30: "b:nil"}),
    ],
)
def test_only_the_new_panics_of_a_function_fail_against_a_baseline(old, new):
    baseline = [found.sightings for found in panics_by_line(old).found]

    result = marked(panics_by_line(old | new), Acceptance(), baseline)

    assert [found.fails for found in result.found] == [line in new for line in old | new]
    assert result.judgement().verdict == ("violated" if new else "held")


def test_only_a_whole_campaign_with_evidence_may_become_a_baseline():
    result = result_with(LOST)
    assert result.why_incomplete == ""
    for lack in ({"complete": False}, {"plans": {}}):
        assert attrs.evolve(result, **lack).why_incomplete == "not all plans were run"
    coverage = result.coverage.requiring(fault_took_effect(observed=False))
    assert attrs.evolve(result, coverage=coverage).why_incomplete.startswith(
        "none of the faults had an effect"
    )


def test_ctrl_c_after_the_last_run_does_not_lose_the_result(tmp_path, monkeypatch):
    def run_campaign(*_, on_searched, **__):
        on_searched()
        signal.raise_signal(signal.SIGINT)
        return SavedCampaign(result_with(), "db", (), None, ())

    monkeypatch.setattr("kactors.cli.operators.perturb.run_campaign", run_campaign)
    done = kactors("perturb", f"--samples={tmp_path}", f"--program=python {__file__}", "--json=-")
    assert (done.exit_code, json.loads(done.stdout)["runs"]) == (0, 1)


@pytest.mark.parametrize("end", [{"complete": False}, {"lost": (Notice("runs-lost", "it died"),)}])
def test_an_early_end_keeps_a_finding_and_prevents_a_pass(end):
    result = attrs.evolve(result_with(LOST), **end)
    assert (verdict(result), verdict(result, "*:crash:*")) == ("violated", "inconclusive")
    assert not result.is_exhaustive


def test_strict_mode_allows_accepted_warnings_but_no_outdated_acceptance():
    calls = Notice("call-not-answered", "it calls port 80", servers="web/80")
    result = result_with(warnings=(calls,))
    assert verdict(result, strict=True) == "inconclusive"
    assert verdict(result, calls.id, strict=True) == "held"

    values = (calls.id, "call-not-answered:web/81")
    assert judgement(result, *values).warnings == (
        "--accept call-not-answered:web/81 matches no finding or warning; correct or remove it",
    )
    partial = attrs.evolve(result, unreached=("db-larger",))
    assert verdict(partial, *values, strict=True) == "held"


@pytest.mark.parametrize(
    "text", ["", "[]", '{"failures": []}', '{"patterns": {}, "failures": [{"sightings": [1]}]}']
)
def test_another_file_is_refused_as_a_baseline(tmp_path, text):
    (tmp_path / "other.json").write_text(text)
    with pytest.raises(InvalidScenario, match="is not a result of `kactors perturb --json"):
        read_baseline(tmp_path / "other.json")


def test_experiments_that_a_limit_has_left_are_a_warning():
    result = attrs.evolve(result_with(), has_leftovers=True)
    assert (result.is_exhaustive, verdict(result, strict=True)) == (
        False,
        "inconclusive",
    )
