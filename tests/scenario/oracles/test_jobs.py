"""Job completions: what is counted happened, as often as was asked."""

import pytest

from kactors.api.objects import Object
from kactors.client.control import STAYED_UNKNOWN
from kactors.evidence.verdict import Coverage, judge
from kactors.runtime.probes import Probes
from kactors.scenario.oracles.jobs import JobCompletions
from tests.scenario.oracles.stage import Stage, pod


def job(succeeded: int, *, completions: int = 2, complete: bool = False) -> Object:
    """Return a Job that counts so many."""
    status: Object = {"succeeded": succeeded}
    if complete:
        status["conditions"] = [{"type": "Complete", "status": "True"}]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "count", "namespace": "default", "uid": "uid-of-count"},
        "spec": {"completions": completions},
        "status": status,
    }


def done(name: str) -> Object:
    """Return a pod of the Job that has succeeded."""
    return pod(name, phase="Succeeded", owner=("Job", "count"))


@pytest.fixture
def stage() -> Stage:
    """Give a stage with a Job of two completions that have both come about."""
    made = Stage(JobCompletions)
    made.write(job(0), done("a"), done("b"), pod("c", phase="Failed", owner=("Job", "count")))
    return made


def test_a_job_that_counts_right_is_left_alone(stage: Stage) -> None:
    stage.delete(done("a"))
    stage.write(job(1), job(2, complete=True))

    assert stage.findings == []


def test_a_success_policy_may_end_a_job_early(stage: Stage) -> None:
    early = job(1, complete=True)
    early["status"]["conditions"][0]["reason"] = "SuccessPolicy"
    stage.write(early)

    assert stage.findings == []


@pytest.mark.parametrize(
    ("wrong", "signature"),
    [
        (job(3, completions=5), "a Job counts what was not"),
        (job(2, completions=1), "a Job completes too often"),
        (job(1, complete=True), "a Job completes too early"),
    ],
)
def test_a_wrong_count_is_objected_to(stage: Stage, wrong: Object, signature: str) -> None:
    stage.write(wrong)

    assert stage.signatures == [signature]


@pytest.mark.reports("extra-completions")
def test_each_unanswered_creation_turns_one_surplus_completion_into_a_warning(stage: Stage) -> None:
    probes = stage.cluster.world.probes = Probes(0)
    probes.sometimes(STAYED_UNKNOWN)
    stage.write(job(2, completions=1), job(2, completions=1, complete=True))

    assert stage.findings == []
    (warning,) = stage.scene.limits_met
    assert warning.startswith("Job count has more completions than its spec asks for.")
    assert judge(Coverage(limits=(warning,))).exit_status == 0

    stage.write(done("d"), job(3, completions=1))

    assert stage.signatures == ["a Job completes too often"]


def test_an_indexed_job_may_be_scaled_below_its_count(stage: Stage) -> None:
    """Its status is corrected only afterwards."""
    stage.write(job(2, completions=4), job(2, completions=1), job(1, completions=1, complete=True))

    assert stage.findings == []


def test_exactly_the_wanted_completions_get_no_warning(stage: Stage) -> None:
    stage.write(job(2, complete=True))

    assert stage.scene.limits_met == []
