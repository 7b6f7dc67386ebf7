"""The verdict and the warnings about changes of a spec are true, and a busy loop is a finding."""

import json
import shutil
from pathlib import Path

import attrs
import pytest

from kactors.operators.runs.diagnosis import possible_wait, waits_at_end
from kactors.operators.runs.observation import ObjectEvent, Observed, Written
from kactors.operators.specs.changes import spec_changes
from kactors.operators.specs.twin_samples import Twins
from tests.operators.test_operators import kactors

DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: timers.example.test}
spec:
  group: example.test
  scope: Namespaced
  names: {kind: Timer, plural: timers}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              period: {type: integer}
              labels: {type: object, additionalProperties: {type: string}}
              zone:
                type: integer
                x-kubernetes-validations: [{rule: self == oldSelf}]
"""
SAMPLE = """---
{apiVersion: example.test/v1, kind: Timer, metadata: {name: %s}, spec: {period: %d, zone: 1}}
"""

STAND_IN = """
from kactors.cluster import StandIn

class Database(StandIn):
    image = "db"

    def answer(self, call):
        return 200
"""


@pytest.fixture
def perturbed(tmp_path, monkeypatch):
    """Return a function that changes some fields of Timers with the given periods."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(Path(__file__).with_name("timer_operator.py"), "timer.py")

    def run(ways, *workloads, periods=(5,)):
        samples = (SAMPLE % (f"t{period}", period) for period in periods)
        Path("timers.yaml").write_text(DEFINITION + "".join(samples))
        options = ("--samples=timers.yaml", "--fault=spec", "-j1", "--json=out.json")
        chosen = (f"--workload={name}" for name in workloads)
        done = kactors("perturb", "--program", f"python timer.py {ways}", *options, *chosen)
        assert done.exit_code != 2, done.output
        return json.loads(Path("out.json").read_text())

    return run


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
def test_a_value_that_sends_the_operator_into_a_busy_loop_is_a_finding_that_replays(perturbed):
    (failure,) = perturbed("spins", "period-empty")["failures"]
    replayed = kactors("replay", failure["file"])

    assert failure["signature"] == "spec: the operator enters a busy loop"
    assert (failure["what"], "127.0.0.1:9" in failure["text"]) == ("spec.period = 0", True)
    assert (replayed.exit_code, failure["text"] in replayed.stdout) == (1, True)


@pytest.mark.slow
@pytest.mark.usefixtures("one_node")
def test_a_correct_operator_holds_and_a_job_that_comes_and_goes_is_an_effect(perturbed):
    """It is also the counterpart of the operators with a busy loop and with an ignored change."""
    result = perturbed("updates jobs polls", "period-empty", "labels")

    assert (result["verdict"], result["runs"], result["warnings"]) == ("held", 2, [])


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
def test_changes_that_are_refused_or_have_no_effect_test_nothing(perturbed):
    result = perturbed("updates", "period-set", "zone-set")
    refused, ineffective = result["warnings"]

    assert (result["runs"], result["plans"]) == (1, 1)
    assert result["inconclusive"] == (
        "no change of the spec has had an effect: check that the operator reacts to updates of "
        "the sample, or give a sample with more fields with --samples"
    )
    assert refused.endswith(
        "were refused, and do not count as runs: zone-set; check that the refusals are intended"
    )
    assert ineffective.endswith(
        "had no effect on any object: spec.period; check that the operator implements them"
    )


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator", "perturbed")
def test_faults_in_a_workload_without_effect_do_not_make_up_for_changes_without_effect():
    definition = DEFINITION.partition("        properties:")[0]
    definition += "        x-kubernetes-preserve-unknown-fields: true\n"
    Path("timers.yaml").write_text(definition + (SAMPLE % ("t", 1)).replace("period", "size"))
    options = ("--fault=spec", "--fault=crash", "--workload=size-up", "--workload=size-set", "-j1")
    done = kactors(
        "perturb", "--program=python timer.py records", "--samples=timers.yaml", *options
    )

    assert "(spec 1, crash 2)" in done.stdout
    assert "INCONCLUSIVE: the change of no workload has had an effect" in done.stdout


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator", "perturbed")
def test_a_change_with_an_effect_keeps_the_warnings_of_the_runs_with_faults():
    Path("timers.yaml").write_text(DEFINITION + SAMPLE % ("t", 5))
    Path("stand_ins.py").write_text(STAND_IN)
    options = ("--fault=spec", "--fault=crash", "--workload=labels", "--workload=create", "-j1")
    inputs = ("--samples=timers.yaml", "--images=stand_ins.py")
    done = kactors("perturb", "--program=python timer.py updates", *inputs, *options)

    assert "was given, but no pod used it" in done.output


@pytest.mark.nightly
def test_an_operator_without_pods_is_blamed_for_an_ignored_change_once_for_twins(perturbed):
    result = perturbed("", "labels", periods=(5, 6))
    (failure,) = result["failures"]

    assert (failure["signature"], failure["runs"]) == ("spec: a change is not applied", 1)
    assert (result["runs"], result["warnings"]) == (1, [])


def creation(resource="configmaps", layout=1, **fields):
    write = Written("create", resource, 1, 1.0, "", "a", "operator", "")
    event = ObjectEvent(1.0, resource, "Thing a", "a", "created", (), write, layout=layout)
    return attrs.evolve(Observed((event,), (), (), 0, reads_caches=False, log=()), **fields)


@pytest.mark.parametrize(
    ("spec", "observed", "fields"),
    [
        ({"size": 1}, creation(), set()),
        ({"size": 2}, creation(), {"spec.size"}),
        ({"size": 1, "debug": True}, creation(), {"spec.size", "spec.labels", "spec.debug"}),
        ({"size": 1}, creation("secrets"), {"spec.size", "spec.labels"}),
        ({"size": 1}, creation(layout=2), {"spec.size", "spec.labels"}),
    ],
)
def test_a_second_sample_gets_the_changes_that_may_have_another_effect(spec, observed, fields):
    labels = {"type": "object", "additionalProperties": {"type": "string"}}
    schema = {"type": "object", "properties": {"size": {"type": "integer"}, "labels": labels}}
    twins = Twins()
    for own, seen in (({"size": 1}, creation()), (spec, observed)):
        sample = {"apiVersion": "a.b/v1", "kind": "Db", "spec": own}
        changes, _ = twins.without_repetitions(sample, seen, spec_changes(schema, own, own), [])

    assert {edit.field for change in changes for edit in change.edits} == fields


PENDING = ({"status": {"phase": "Pending"}},)


@pytest.mark.parametrize(
    ("observed", "words"),
    [
        (creation(custom=PENDING), "its database"),
        (creation(custom=PENDING, has_pods=False), "has the phase Pending"),
        (creation("clusters", has_pods=False), "another operator"),
        (creation(failed_calls=("refused",), has_pods=False), "calls that fail"),
    ],
)
def test_only_an_operator_with_pods_is_said_to_wait_for_its_database(observed, words):
    assert words in possible_wait(observed)
    assert waits_at_end(observed) == observed.has_pods
