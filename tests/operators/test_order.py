"""The likeliest plans of all workloads come first."""

import json
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest

from kactors.cluster.clients import RIVAL_ANNOTATION
from kactors.evidence.notice import Notice
from kactors.faults.host import KillActor
from kactors.node.runtime.access import SimulatedCall
from kactors.operators import Workload, perturb
from kactors.operators.faults.campaign import _held_up_work
from kactors.operators.faults.plans import Perturbed, Planner
from kactors.operators.inputs.samples import Samples
from kactors.operators.runs.component import Component, component_of
from kactors.operators.runs.diagnosis import awaits_replacement, lasting_error, may_still_come
from kactors.operators.runs.observation import Effect, ObjectEvent, Observed, Written
from kactors.scenario import Delete, Scenario
from kactors.scenario.runner.end_differences import Difference
from kactors.scenario.runner.end_state import History
from kactors.scenario.runner.run import prepare

OPERATOR = Component("manager", "manager", "", "*", "*", "program")
STEPS = Scenario(name="steps", script=[Delete("db", at_s=at_s) for at_s in (0, 1, 60)], chaos_s=61)
VERBS = {"created": "create", "changed": "update", "deleted": "delete"}


def write(at_s: float, effect: Effect, title: str, *details: str) -> ObjectEvent:
    """Return the effect of a write on an object such as ``secrets/tls``."""
    resource, name = title.split("/")
    written = Written(VERBS[effect], resource, 1, at_s, "", name, "manager", "")
    return ObjectEvent(at_s, resource, title, name, effect, details, written, details)


def likeliest(
    *events: ObjectEvent, undoes: bool = False, earlier: Sequence[Perturbed] = ()
) -> list[Perturbed]:
    """Return the plans of the first rank."""
    step = attrs.evolve(write(1, "changed", "databases/db"), write=None)
    seen = Observed((step, *events), (), (), lease_s=0, reads_caches=True, log=())
    plans = Planner(STEPS, OPERATOR, seen, since_s=1, undoes=undoes, earlier=earlier).plans()
    return [plan for plan in plans if not plan.rank]


def crashes(plans: Sequence[Perturbed]) -> list[str]:
    """Return the object after whose write each crash comes."""
    return [plan.between[0].title for plan in plans if plan.pattern == "crash"]


def recorded(at_s: float, title: str, path: str = "data.config") -> tuple[ObjectEvent, ...]:
    """Return a change of an object, and the status that records it."""
    return write(at_s, "changed", title, path), write(at_s, "changed", "databases/db", "status.at")


def test_crashes_between_equal_writes_wait_for_other_members_and_workloads() -> None:
    events = (*recorded(2, "secrets/node-1"), *recorded(10, "secrets/node-2"))
    first = likeliest(*events)

    assert crashes(first) == ["secrets/node-1"]
    assert crashes(likeliest(*events, earlier=first)) == []


def test_two_crashes_of_a_workload_come_first_and_none_after_an_annotation() -> None:
    annotated = recorded(2, "secrets/a", "metadata.annotations.seen")
    changed = (*recorded(10, "secrets/b"), *recorded(20, "secrets/c"), *recorded(30, "secrets/d"))

    assert crashes(likeliest(*annotated, *changed)) == ["secrets/b", "secrets/c"]


def test_a_crash_between_two_volume_claims_comes_first() -> None:
    titles = ["services/db", "persistentvolumeclaims/db", "persistentvolumeclaims/db-wal"]

    assert crashes(likeliest(*(write(2, "created", title) for title in titles))) == titles[1:2]


def test_missing_a_change_with_its_reversal_comes_later() -> None:
    assert [plan.pattern for plan in likeliest()] == ["unseen"]
    assert likeliest(undoes=True) == []


def test_the_old_spec_that_has_deleted_data_comes_back_for_as_long_as_that_took() -> None:
    budget = (write(2, "deleted", "configmaps/db"), write(3, "created", "configmaps/db"))
    data = (write(41, "deleted", "secrets/db"), write(61, "created", "secrets/db"))
    (stale,) = (plan for plan in likeliest(*budget, *data) if plan.pattern == "stale")

    assert "a cache of databases from before delete secrets" in stale.text
    assert stale.chaos_s > stale.at_s + 40


def plan_for(component: Component, pattern: str, at_s: float) -> Perturbed:
    """Return the plan of a pattern for a component that updates one object."""
    seen = Observed((write(at_s, "changed", "pods/a"),), (), (), 0, reads_caches=True, log=())
    plans = Planner(STEPS, component, seen).plans()
    return next(plan for plan in plans if plan.pattern == pattern)


def test_caches_are_stale_until_the_next_controller_manager_has_listed() -> None:
    """It gets the Lease up to 25 s after the end of its predecessor."""
    stale = plan_for(component_of(STEPS, "job-controller"), "stale", 60)

    assert stale.plan.faults[0].end.seconds > 25
    assert stale.chaos_s > 60 + 25


def test_a_crash_of_the_kubelet_restarts_it() -> None:
    crash = plan_for(component_of(STEPS, "kubelet"), "crash", 2)

    assert KillActor in map(type, crash.plan.faults)


def test_conflicts_last_until_an_update_that_comes_long_after_the_last_step() -> None:
    assert plan_for(OPERATOR, "conflict", 70).plan.faults[0].end.seconds > 70


@pytest.mark.nightly
def test_an_operator_that_starts_slowly_replaces_data_for_its_old_spec(deploy: Path) -> None:
    (deploy / "sample.yaml").write_text(
        "{apiVersion: example.com/v1, kind: Database, metadata: {name: db}, spec: {storage: 1Gi}}"
    )
    samples = Samples("python manager.py replaces slow-start", ("deploy",), wanted=("larger",))
    tried: list[str] = []
    result = perturb(
        samples.workloads(),
        "manager",
        progress=lambda _done, _total, plan, _outcome: tried.append(plan.text),
        until=lambda _: True,
    )

    assert tried[0].endswith("reads a cache of databases from before the step at 1 s")
    assert result.found[0].outcome.signature == "end state: data was deleted"


@pytest.mark.slow
def test_a_third_field_of_one_sort_waits_for_the_other_sorts(deploy: Path) -> None:
    spec = "{a: {storage: 1Gi}, b: {storage: 1Gi}, c: {storage: 1Gi}, d: {enabled: true}}"
    (deploy / "sample.yaml").write_text(
        f"{{apiVersion: example.com/v1, kind: Database, metadata: {{name: db}}, spec: {spec}}}"
    )
    (creation,) = Samples("python manager.py", ("deploy",), wanted=(".", "-d-")).workloads()
    further = creation.further(Observed((), (), (), lease_s=0, reads_caches=True, log=()))

    assert [workload.scenario.name[3] for workload in further] == ["a", "b", "d", "c"]


@pytest.mark.slow
def test_endpoints_follow_a_pod_at_once(deploy: Path) -> None:
    """As upstream's do: operators read them when a pod gets ready, and may not look again."""
    (creation,) = Samples("python manager.py", ("deploy",)).workloads()
    changed_ns: dict[str, int] = {}
    with prepare(creation.scenario, 0) as environment:
        environment.truth.on_change.append(
            lambda change: changed_ns.update({change.resource: change.at_ns})
        )
        environment.come_up()

    for resource in ("endpoints", "endpointslices"):
        assert 0 < changed_ns[resource] - changed_ns["pods"] < 50_000_000


def test_a_lasting_error_is_one_line() -> None:
    """Errors in JSON often contain the output of a command."""
    line = json.dumps({"level": "error", "msg": "exec failed", "error": "sh: a\nsh: b\n"})
    seen = Observed((), (), (), 0, reads_caches=True, log=tuple((n, line) for n in range(1, 20)))

    assert lasting_error(seen) == "error: exec failed: sh: a sh: b"


@pytest.mark.parametrize(("later", "lasts"), [("create", False), ("update", True)])
def test_a_failed_handler_of_kopf_lasts_until_it_succeeds(later, lasts):
    failure = "kopf.objects [ERROR   ] [default/db] Handler 'create' failed with an exception: 404"
    success = f"kopf.objects [INFO    ] [default/db] Handler '{later}' succeeded."
    events = (write(3, "changed", "databases/db"),)
    seen = Observed(events, (), (), 0, reads_caches=True, log=((2, failure), (62, success)))
    assert lasting_error(seen) == " ".join(failure.split()) * lasts


def test_a_workload_whose_last_step_waits_for_a_database_is_no_standard() -> None:
    early, late = write(2, "changed", "statefulsets/db"), write(61, "changed", "statefulsets/db")
    seen = Observed((early,), (), (), 0, reads_caches=True, log=())
    waiting = attrs.evolve(seen, calls=(SimulatedCall("db", 6379, ""),))

    assert _held_up_work(Workload(STEPS), waiting).startswith("writes nothing after the step")
    assert not _held_up_work(Workload(STEPS), seen)
    assert not _held_up_work(Workload(STEPS), attrs.evolve(waiting, events=(early, late)))


@pytest.mark.parametrize(
    ("missing", "written_later", "waits", "is_excused"),
    [
        ("statefulsets/arbiter", "secrets/config", True, True),
        ("statefulsets/arbiter", "secrets/config", False, False),
        ("secrets/tls", "statefulsets/arbiter", True, False),
        ("secrets/config", "secrets/tls", True, True),
    ],
)
def test_an_operator_that_is_held_up_is_blamed_only_for_work_that_it_has_gone_past(
    missing, written_later, waits, is_excused
):
    titles = ("secrets/tls", "statefulsets/arbiter", "secrets/config")
    calls = (SimulatedCall("db", 6379, ""),)
    usual = Observed(tuple(write(2, "created", title) for title in titles), (), (), 0, True, ())
    crashed = attrs.evolve(usual, events=(write(9, "created", written_later),), calls=calls * waits)
    differences = [Difference("missing", missing, "")]

    assert may_still_come(differences, crashed, attrs.evolve(usual, calls=calls), 2) == is_excused


def test_lost_data_is_not_excused_by_other_work_that_may_still_come():
    calls = (SimulatedCall("db", 6379, ""),)
    seen = Observed((write(2, "created", "secrets/tls"),), (), (), 0, True, (), calls=calls)
    missing, lost = Difference("missing", "secrets/tls", ""), Difference("data", "claims/db", "")

    assert may_still_come([missing], seen, seen, 3)
    assert not may_still_come([lost, missing], seen, seen, 3)


def test_old_pods_that_are_ready_are_excused_only_while_the_operator_waits_for_its_database():
    old = Notice("not-settled", "", part="update")
    seen = Observed((), (), (), 0, reads_caches=True, log=())
    waiting = attrs.evolve(seen, calls=(SimulatedCall("db", 6379, ""),))
    stuck = attrs.evolve(waiting, custom=({"status": {"phase": "Pending"}},))

    assert awaits_replacement(old, waiting, waiting)
    assert not awaits_replacement(old, seen, waiting)
    assert not awaits_replacement(old, stuck, waiting)
    assert not awaits_replacement(Notice("not-settled", "", part="pods"), waiting, waiting)


def test_the_annotation_of_a_conflict_is_no_difference_where_an_operator_has_copied_it():
    history = History(SimpleNamespace(on_change=[]))
    template = {"metadata": {"annotations": {RIVAL_ANNOTATION: 1, "other": 2}}}

    assert list(history._facts("", template, frozenset())) == [("metadata.annotations.other", "2")]
