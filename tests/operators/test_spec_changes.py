"""Changes of a spec show an operator's bugs, and raise no alarm for a correct one."""

import json
from pathlib import Path

import attrs
import pytest

from kactors.api.custom.validation import compile_schema
from kactors.operators.runs.diagnosis import unfinished_state
from kactors.operators.runs.snapshots import EXISTS, Fact
from kactors.operators.specs.changes import Edit, SpecChange, spec_changes
from kactors.operators.specs.checks import SpecChecks
from kactors.operators.specs.probes import Probe, Steps
from kactors.operators.specs.runs import Baseline, Reaction
from tests.operators.test_operators import kactors
from tests.search.test_junit import assert_fits_jenkins


def perturbed(bugs, *options):
    program = ("--program", f"python widget.py {bugs}")
    done = kactors(
        "perturb", "--samples=widgets.yaml", *program, "-j1", "--json=out.json", *options
    )
    return done, json.loads(Path("out.json").read_text()) if done.exit_code != 2 else None


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "prompt_operator")
def test_each_rule_finds_its_bug_once_and_the_reports_have_them():
    reports = ("--report=report.html", "--junit=junit.xml")
    done, result = perturbed("merges once ignores crashes remembers", "--fault=spec", *reports)

    failures = {failure["signature"]: failure for failure in result["failures"]}
    assert len(failures) == len(result["failures"])
    assert {
        signature: failure["text"].split(": ")[0] for signature, failure in failures.items()
    } == {
        "spec: the operator crashes": "The operator crashes (it ends)",
        "spec: a value stays after it was removed": "The change was taken back, but Service w "
        "still has metadata.annotations.probe0003",
        "spec: a change is not applied": "The state differs from that of a resource which is "
        "created with this spec",
        "spec: a field has no effect": "spec.service.labels has no effect on any object, unlike "
        "spec.service.annotations",
        "spec: a deleted object is not recreated": "Even after a restart of the operator, "
        "Service w is missing",
    }, done.stdout
    replayed = kactors("replay", failures["spec: a value stays after it was removed"]["file"])
    assert (replayed.exit_code, "probe0003" in replayed.stdout) == (1, True)
    assert len(assert_fits_jenkins(Path("junit.xml").read_text()).findall(".//failure")) == 5
    assert "widget: 5 findings" in Path("report.html").read_text()


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "one_node")
def test_an_operator_that_declines_a_change_holds_and_a_resumed_campaign_repeats_no_run():
    options = ("--fault=spec", "--resume=state.jsonl")
    done, result = perturbed("declines", *options)
    saved = Path("state.jsonl").read_text()
    Path("state.jsonl").write_text(saved.replace("not supported", "is recorded") + '{"of": "cut')
    _, again = perturbed("declines", *options)

    assert (done.exit_code, result["complete"]) == (0, True), done.stdout
    assert (
        "spec.service.port = 31002, and then this is taken back (no effect, declined)"
        in done.stderr
    )
    assert (again["runs"], again["failures"]) == (result["runs"], [])
    assert again["warnings"] == result["warnings"]
    assert Path("state.jsonl").read_text().endswith('{"of": "cut')
    with Path("widget.py").open("a") as program:
        program.write("# edited")
    assert (
        "because of a change in widget.py" in perturbed("declines", *options, "--runs=1")[0].stderr
    )


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "prompt_operator")
@pytest.mark.reports("call-not-answered")
def test_an_operator_that_waits_for_a_greeting_is_not_tested_until_a_stand_in_answers():
    done, result = perturbed("greeted", "--workload=service.port-set")

    assert (done.exit_code, result["verdict"]) == (3, "inconclusive")
    assert "widget calls port 3306 of db:1 (it waits for a greeting)" in done.stdout
    Path("db.py").write_text(result["stand_ins"])
    done, result = perturbed("greeted", "--workload=service.port-set", "--images=db.py")
    assert (done.exit_code, result["stand_ins"]) == (0, None)


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "prompt_operator")
def test_a_config_map_that_is_read_by_name_is_applied_and_its_absence_is_named():
    done, _ = perturbed("defaults", "--runs=1")
    assert "objects that do not exist: ConfigMap widget-defaults" in done.stderr

    Path("more.yaml").write_text(
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: widget-defaults}}"
    )
    done, _ = perturbed("defaults", "--runs=1", "--samples=more.yaml")
    assert "w-create: 2 writes" in done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "prompt_operator")
@pytest.mark.reports("change-not-judged/drawn")
def test_a_change_after_which_the_operator_adds_to_the_spec_is_named_and_spoils_no_other():
    manifests = Path("widgets.yaml")
    field = "\n              service:"
    manifests.write_text(
        manifests.read_text().replace(field, f"\n              noted: {{type: boolean}}{field}")
    )
    _, result = perturbed("notes", "--fault=spec", "--workload=service", "--runs=2")

    (warning,) = (text for text in result["warnings"] if "has added to the spec" in text)
    assert result["runs"] > 1
    assert warning.endswith(
        ": service.fields-set and service.labels-set; check by hand that they can be undone"
    )


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "one_node")
@pytest.mark.parametrize(
    ("bugs", "workload", "headline", "cause", "words"),
    [
        ("remembers expects", "deleted", "the operator crashes", "Service w is deleted", "start"),
        ("expires", "port-set", "the operator crashes", "nothing is changed", "expired"),
        pytest.param(
            "forces",
            "port-set",
            "an invariant is violated",
            "spec.service.port = 31002",
            "twice",
            marks=pytest.mark.nightly,
        ),
    ],
)
def test_a_violation_is_a_finding_in_whichever_run_it_comes(bugs, workload, headline, cause, words):
    _, result = perturbed(bugs, "--fault=spec", f"--workload={workload}")
    (failure,) = result["failures"]

    assert (failure["signature"], failure["what"]) == (f"spec: {headline}", cause)
    assert words in failure["text"]


def move_to_kube_system():
    manifests, program = Path("widgets.yaml"), Path("widget.py")
    manifests.write_text(
        manifests.read_text().replace("name: w}", "name: w, namespace: kube-system}")
    )
    program.write_text(program.read_text().replace("namespaces/default", "namespaces/kube-system"))


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "one_node")
@pytest.mark.reports("change-not-judged")
def test_an_operator_with_pods_in_kube_system_may_be_waiting_for_them():
    move_to_kube_system()
    _, result = perturbed("pod once remembers", "--fault=spec", "--workload=port-set")

    assert "spec: a change is not applied" not in [one["signature"] for one in result["failures"]]
    accepted = ("--workload=port-set", "--accept=controller-failure")
    done, result = perturbed("pod once remembers", "--fault=spec", *accepted)
    assert (done.exit_code, "were not judged, as the operator" in done.stdout) == (3, True)


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "prompt_operator")
def test_the_objects_of_an_operator_in_kube_system_are_judged():
    move_to_kube_system()
    _, result = perturbed("merges", "--fault=spec", "--workload=service.fields", "--runs=1")
    (failure,) = result["failures"]

    assert "Service kube-system/w still has metadata.annotations." in failure["text"]


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "prompt_operator")
def test_a_field_that_gets_its_default_back_is_not_taken_for_an_addition_to_the_spec():
    manifests = Path("widgets.yaml")
    manifests.write_text(manifests.read_text().replace("minimum: 1", "default: 80"))
    _, result = perturbed("", "--fault=spec", "--workload=port-removed", "--runs=1")

    assert result["runs"] == 1
    assert "has added to the spec" not in str(result["warnings"])


def part(required=(), **properties):
    return {"type": "object", "properties": properties, "required": list(required)}


def test_changes_come_from_the_schema_and_none_violates_it():
    flag, text = {"type": "boolean"}, {"type": "string"}
    schema = part(
        ["size"],
        size={"type": "integer", "minimum": 1},
        spare={"type": "integer"},
        mode={**text, "enum": ["a", "b"]},
        paused=flag,
        ui=part(["host"], enabled=flag, host=text, port={"type": "integer", "maximum": 9}),
    )
    spec = {"size": 1, "spare": 2, "mode": "a"}
    specs = [change.applied_to(spec) for change in spec_changes(schema, spec, spec)]

    assert not any(map(compile_schema(schema).errors, specs))
    assert {changed.get("spare") for changed in specs} == {None, 0, 2, 3}
    assert {changed["size"] for changed in specs} == {1, 2}
    assert {changed.get("mode") for changed in specs} == {None, "a", "b"}
    assert {changed["ui"].get("enabled") for changed in specs if "ui" in changed} == {True, None}
    assert not any("paused" in changed for changed in specs)


@pytest.mark.parametrize(
    ("field", "present", "changed"),
    [
        (part(["requests"], requests={"type": "integer"}), {"requests": 5}, {"requests": 6}),
        ({"type": "boolean", "default": True}, False, True),
    ],
)
def test_a_required_field_gets_another_value_of_its_type(field, present, changed):
    spec = {"limit": present}
    changes = spec_changes(part(["limit"], limit=field), spec, spec)

    assert {"limit": changed} in [change.applied_to(spec) for change in changes]


SAMPLE = {"apiVersion": "a.b/v1", "kind": "Db", "metadata": {"name": "db"}, "spec": {}}
SELECTOR = Fact("StatefulSet db", "spec.template.spec.nodeSelector.probe0001", "probe0001")
BAD = SpecChange((Edit("bad", ("nodeSelector",), {"probe0001": "probe0001"}, ("probe0001",)),))


def checks_after(*reactions, change=BAD, asks=False):
    checks = SpecChecks(
        Baseline(SAMPLE, "Db db", 4, 10), Steps(SAMPLE, SAMPLE, (), "dbs", 10), asks=asks
    )
    checks.learn(Probe("there and back", (change,), 0), reactions)
    return checks


def reaction(*added, waiting=""):
    return Reaction(added, (), waiting=waiting, moved_pods=True, spec="{}")


def test_a_sample_without_a_spec_has_none_again_when_a_change_is_taken_back():
    bare = {key: value for key, value in SAMPLE.items() if key != "spec"}

    assert Steps(bare, bare, (), "dbs", 10).patch(BAD, 0, back=True).patch == {"spec": None}


def test_pods_that_stay_pending_after_a_bad_value_are_suspected():
    pending = reaction(SELECTOR, waiting="pod db-0 is pending")
    (kept,) = checks_after(pending, pending).suspicions
    (stuck,) = checks_after(pending, reaction(waiting=pending.waiting)).suspicions

    assert (kept.rule, kept.wrongs[0].fact) == ("no recovery", SELECTOR)
    assert (stuck.rule, stuck.wrongs) == ("no recovery", ())
    assert checks_after(pending, reaction()).suspicions == []


def test_an_operator_that_may_wait_for_its_database_is_judged_only_after_a_control():
    checks = checks_after(reaction(SELECTOR), reaction(SELECTOR), asks=True)
    (suspicion,) = checks.suspicions
    assert not suspicion.has_control()

    other = reaction(Fact("StatefulSet db", "spec.template.spec.hostname", "a"))
    checks.learn(Probe("there and back", (BAD,), 0), [other, reaction()])
    assert suspicion.has_control()


def test_an_operator_that_has_followed_no_change_at_all_is_not_blamed_for_one():
    """It is stuck, for example in a creation that waits for a label from its database."""
    change = SpecChange((Edit("changed", ("port",), 81),))
    checks = checks_after(reaction(), reaction(), change=change)
    checks.usual = reaction()
    port = reaction(Fact("Service db", "spec.ports[].port", "81"))
    checks.learn(Probe("created", (change,), 0), [port])
    (suspicion,) = checks.suspicions
    assert (suspicion.rule, suspicion.has_control()) == ("not applied", False)

    checks.learn(Probe("there and back", (BAD,), 0), [reaction(SELECTOR), reaction()])
    assert suspicion.has_control()


@pytest.mark.parametrize(
    ("status", "state"),
    [
        ({"phase": "Waiting for pods"}, "the phase Waiting for pods"),
        ({"ClusterStatus": "Creating"}, "the ClusterStatus Creating"),
        ({"clusterStatus": "Running", "lastError": "failed"}, ""),
        ({"backupStatus": "no errors so far", "nodeState": {"a": "Pending"}}, ""),
        ("Pending", ""),
    ],
)
def test_an_unfinished_phase_is_recognized_under_any_name(status, state):
    assert unfinished_state({"status": status}) == state


@pytest.mark.parametrize(
    ("fact", "is_suspected"),
    [
        (Fact("PodDisruptionBudget db", EXISTS, ""), True),
        (Fact("Service db", "spec.ports[metrics].port", "9121"), True),
        (Fact("Secret db-probe0001", EXISTS, ""), True),
        (Fact("Secret db-tls", EXISTS, ""), False),
        (Fact("PersistentVolumeClaim db-3", EXISTS, ""), False),
        (Fact("ConfigMap db", "data.state", "existing"), False),
        (Fact("StatefulSet db", "spec.template.metadata.annotations.restarted", "<time>"), False),
    ],
)
def test_what_operators_keep_on_purpose_is_not_suspected(fact, is_suspected):
    assert bool(checks_after(reaction(fact), reaction(fact)).suspicions) == is_suspected


def test_lost_variables_are_noted_and_each_lost_field_of_a_container_is_suspected():
    paths = ("env[MODE].name", "env[MODE].value", "imagePullPolicy", "resources.limits.cpu")
    lost = [Fact("Deployment db", f"spec.template.spec.containers[db].{p}", "1") for p in paths]
    step = attrs.evolve(reaction(), removed=lost)
    checks = checks_after(step, step)

    assert list(checks.vanished) == ["containers[db].env[MODE] of Deployment db"]
    assert [wrong.fact for wrong in checks.suspicions[0].wrongs] == lost[2:]


def test_a_change_that_works_is_also_tried_during_the_creation_and_taken_back_at_once():
    change = SpecChange((Edit("changed", ("port",), 81),))
    port = reaction(Fact("Service db", "spec.ports[].port", "81"))
    checks = checks_after(port, reaction(), change=change)
    checks.usual = reaction()
    checks.learn(Probe("created", (change,), 0), [port])
    assert {probe.mode for probe in checks.queue} == {"created", "during creation", "at once"}

    checks.learn(Probe("during creation", (change,), 0), [reaction()])
    checks.learn(Probe("at once", (change,), 0), [port])
    assert [suspicion.rule for suspicion in checks.suspicions] == ["not applied", "stays"]


@pytest.mark.parametrize(
    ("neighbour", "asks", "is_suspected"),
    [("tolerations", False, True), ("tolerations", True, True), ("labels", False, False)],
)
def test_a_field_without_effect_needs_a_neighbour_that_has_reached_a_pod(
    neighbour, asks, is_suspected
):
    fields = {neighbour: "probe0001", "affinity": "probe0002"}
    change = SpecChange(tuple(Edit("known", (key,), text, (text,)) for key, text in fields.items()))
    checks = checks_after(reaction(SELECTOR), reaction(), change=change, asks=asks)
    checks.usual = reaction()
    checks.learn(Probe("created", (change,), 0), [reaction(SELECTOR)])

    assert [suspicion.rule for suspicion in checks.suspicions] == ["no effect"] * is_suspected


PORT = Fact("Service db-ui", "spec.ports[].port", "81")
UI = Fact("Service db-ui", EXISTS, "")


@pytest.mark.parametrize(
    ("changed", "back", "rules"),
    [((PORT,), (), []), ((), (), ["not applied"]), ((PORT,), (PORT,), ["stays"])],
)
def test_a_field_of_an_optional_part_is_also_changed_after_the_part_was_added(changed, back, rules):
    change = SpecChange((Edit("changed", ("ui", "port"), 81, parents=((("ui",), {"on": True}),)),))
    checks = checks_after(reaction(UI, PORT), reaction(), change=change)
    (probe,) = (probe for probe in checks.queue if probe.mode == "in new part")
    checks.learn(probe, [reaction(UI), reaction(UI, *changed), reaction(UI, *back), reaction()])

    assert [step.patch["spec"]["ui"] for (step,) in checks.steps.experiment(probe).steps] == [
        {"on": True},
        {"port": 81},
        {"port": None},
        None,
    ]
    assert [suspicion.rule for suspicion in checks.suspicions] == rules


@pytest.mark.parametrize(("started", "is_judged"), [(False, True), (True, False)])
def test_no_database_excuses_a_bad_value_that_stays_before_any_pod_has_started(started, is_judged):
    checks = checks_after(reaction(), reaction(), asks=True)
    pending = attrs.evolve(reaction(SELECTOR, waiting="pod db-0 is pending"), started_pods=started)
    checks.learn(Probe("corrected", (BAD,), 0), [pending, pending])

    (suspicion,) = checks.suspicions
    assert (suspicion.rule, suspicion.has_control()) == ("no recovery", is_judged)


@pytest.mark.parametrize("follower_has_pods", [True, False])
def test_a_switch_has_to_create_what_its_twin_creates_if_its_part_has_pods(follower_has_pods):
    role = part(pdb=part(enabled={"type": "boolean"}), image={"type": "string"}, size={})
    spec = {"leader": {"size": 1}, "follower": {"size": 1}}
    changes = {one.name: one for one in spec_changes(part(leader=role, follower=role), spec, spec)}
    checks = checks_after(reaction(), reaction(), change=changes["follower.pdb-set"], asks=True)
    effects = {"leader.pdb-set": [Fact("PodDisruptionBudget db", EXISTS, "")]}
    effects["follower.image-set"] = [SELECTOR] * follower_has_pods
    for name, facts in effects.items():
        checks.learn(Probe("there and back", (changes[name],), 0), [reaction(*facts), reaction()])

    assert [suspicion.text for suspicion in checks.suspicions] == [
        "spec.follower.pdb has no effect on any object, unlike spec.leader.pdb"
    ] * follower_has_pods


def test_the_objects_that_an_optional_part_names_are_created_first():
    schema = part(tls=part(secretName={"type": "string"}))
    change = next(one for one in spec_changes(schema, {}, {}) if one.provides)
    experiment = Steps(SAMPLE, SAMPLE, (), "dbs", 10).experiment(Probe("at once", (change,), 0))

    provided, patch, _ = experiment.steps[0]
    secret = provided.manifests[0]
    assert secret["metadata"]["name"] == patch.patch["spec"]["tls"]["secretName"]
    assert {"tls.crt", "tls.key", "password"} <= secret["data"].keys()


def test_the_usual_fields_of_pods_are_tried_where_the_crd_has_no_schema():
    spec = {"db": {"replicas": 1}}
    edits = [edit for change in spec_changes({}, spec, spec) for edit in change.edits]

    assert {edit.is_guess for edit in edits if edit.field == "spec.db.tolerations"} == {True}
    assert not any(edit.field == "spec.tolerations" for edit in edits)


def test_an_operator_gets_as_much_time_for_a_change_as_it_has_needed_for_others():
    prompt = slow = Baseline(SAMPLE, "Db db", 4, 10)
    assert prompt.patience_s(has_reacted=False) == 25
    for _ in range(3):
        prompt = prompt.after(attrs.evolve(reaction(SELECTOR), delay_s=1, written_s=1))
        slow = slow.after(attrs.evolve(reaction(SELECTOR), delay_s=8, written_s=60))

    assert (prompt.patience_s(has_reacted=False), prompt.is_prompt) == (4, True)
    assert (slow.patience_s(has_reacted=False), slow.is_prompt) == (18, False)


@pytest.mark.parametrize("asks", [False, True])
def test_the_objects_of_a_removed_part_are_one_finding_unless_its_data_may_still_be_moved(asks):
    left = Reaction([Fact("StatefulSet db-ui", EXISTS, ""), UI], (), spec="{}")
    (suspicion,) = checks_after(left, left, asks=asks).suspicions

    assert suspicion.text == "Service db-ui still exists; StatefulSet db-ui still exists"
    assert suspicion.has_control() != asks


@pytest.mark.parametrize("asks", [False, True])
def test_the_service_of_a_member_may_stay_while_the_database_has_not_released_it(asks):
    left = Reaction([Fact("StatefulSet db", "spec.replicas", "4"), UI], (), spec="{}")

    assert bool(checks_after(left, left, asks=asks).suspicions) != asks


@pytest.mark.parametrize(("part", "count"), [("labels", 1), ("annotations", 2)])
def test_the_same_label_that_stays_on_objects_of_two_kinds_is_one_suspicion(part, count):
    left = reaction(
        Fact("ConfigMap db", "metadata.labels.probe0001", "a"),
        Fact("Secret db", f"metadata.{part}.probe0001", "a"),
    )

    assert len(checks_after(left, left).suspicions) == count
