"""Predicates about clients: shares of calls, answered requests, writes that stop."""

import attrs
import pytest

from kactors.checking.actions import Action, Cas, Get, Put
from kactors.checking.operation import Operation
from kactors.cluster.traffic import Call, CallOutcome, Traffic, TrafficTarget
from kactors.errors import KactorsError
from kactors.scenario import (
    AllOf,
    Always,
    AnyOf,
    ApiAnswers,
    ApiFasterThan,
    At,
    Calls,
    Constant,
    Cut,
    Delay,
    FasterThan,
    FaultPlan,
    For,
    NodesReady,
    Not,
    NothingWritten,
    NoWriteAcknowledged,
    Served,
    Topology,
    Undecided,
    View,
)
from kactors.scenario.assertions.client_predicates import _latest_error
from kactors.scenario.assertions.predicates import Predicate
from kactors.scenario.oracles.store import StoreAgreement
from kactors.scenario.runner.run import run
from kactors.scenario.runner.view import ScenarioClock
from tests.scenario.oracles.stage import Stage
from tests.scenario.tiny import tiny

SECOND = 1_000_000_000


@pytest.fixture(scope="module")
def stage() -> Stage:
    """Return a cluster that nobody uses, at ten seconds of true time."""
    stage = Stage(StoreAgreement)
    stage.cluster.world.simulation.run_for(10.0)
    return stage


@pytest.fixture
def view(stage: Stage) -> View:
    """Return a view without calls and operations."""
    clock = ScenarioClock(stage.cluster, stage.truth)
    return View(stage.cluster, stage.truth, clock, ("m1",), {}, [])


def calls(view: View, *outcomes: tuple[float, CallOutcome]) -> View:
    """Return the view with calls of ``web``, each begun at a second."""
    traffic = Traffic(TrafficTarget(name="web"), lambda: 10.0, lambda _: True)
    for began_s, outcome in outcomes:
        traffic.latest.append(Call(began_s, 0.1, "n1", "web", outcome))
    return attrs.evolve(view, traffic={"web": traffic})


def answered(
    view: View, action: Action, at_s: float | None, result: object = None, error: str | None = None
) -> None:
    """Let a client have been answered."""
    end = None if at_s is None else round(at_s * SECOND)
    begun = 0 if end is None else end - 1000
    done = Operation(
        client="c", action=action, result=result, call_ns=begun, return_ns=end, error=error
    )
    assert isinstance(view.operations, list)
    view.operations.append(done)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("predicate", "said"),
    [
        (Served("web", over_s=4), "1 of 4 calls of web were not served"),
        (Served("web", share=0.75, over_s=4), ""),
        (Served("web", share=0.75, over_s=9), "2 of 5"),
        (Served("web", over_s=2), ""),
        (Served("web", over_s=2, least=3), "web was called 2 times instead of 3"),
        (Served("web", over_s=20, least=9), "web was called 5 times instead of 9"),
        (Served("db"), "no client calls db: add it to the scenario's `calls`"),
    ],
)
def test_a_share_of_the_latest_calls_is_served(view: View, predicate: Predicate, said: str) -> None:
    """Older ones do not count; too few say nothing; without any the scenario is to blame."""
    seen = calls(
        view,
        (2.0, CallOutcome.REFUSED),
        (6.5, CallOutcome.SERVED),
        (7.0, CallOutcome.TIMED_OUT),
        (8.5, CallOutcome.SERVED),
        (9.0, CallOutcome.SERVED),
    )

    found = predicate.missing(seen)

    assert found.startswith(said)
    assert bool(found) == bool(said)
    assert isinstance(found, Undecided) == ("of 9" in said), "there are not yet 20 seconds"


def test_calls_before_the_span_of_a_goal_do_not_count(view: View) -> None:
    seen = calls(
        view, (5.0, CallOutcome.REFUSED), (7.5, CallOutcome.SERVED), (9.5, CallOutcome.SERVED)
    )

    seen.since_s = 7.0
    assert Served("web").missing(seen) == ""
    seen.since_s = 9.0
    assert isinstance(Served("web").missing(seen), Undecided)
    seen.since_s = 10.0
    assert isinstance(Served("web").missing(seen), Undecided)


def test_calls_that_have_no_outcome_yet_end_the_time_that_is_looked_at(view: View) -> None:
    """Of those that began later only the quick ones are known."""
    now_s = 8.5
    traffic = Traffic(TrafficTarget(name="web"), lambda: now_s, lambda _: True)
    for began_s in (5.0, 7.0, 9.5):
        traffic.latest.append(Call(began_s, 0.1, "n1", "web", CallOutcome.SERVED))
    lost = traffic.begin()
    now_s = 10.0
    seen = attrs.evolve(view, traffic={"web": traffic})

    assert traffic.decided_s == 8.5
    assert Served("web", over_s=5, least=3).missing(seen) == "web was called 2 times instead of 3"
    now_s = 12.0
    assert traffic.decided_s == 10.0, "a client that stands still does not matter for ever"
    traffic.end(lost)
    assert traffic.decided_s == 12.0


def test_answers_are_counted_that_came_of_late(view: View) -> None:
    """Refusals are none, nor is what is not answered; writes can be asked for alone."""
    answered(view, Put("k", "1"), 2.0)
    answered(view, Get("k"), 7.0, "1")
    answered(view, Put("k", "2"), None)
    answered(view, Put("k", "3"), 8.0, error="conflict")
    answered(view, Put("k", "4"), 9.0)

    assert ApiAnswers(2).missing(view) == ""
    assert ApiAnswers(3).missing(view) == (
        "the API answered 2 requests in 5 s, and should answer 3: conflict"
    )
    assert ApiAnswers(1, writes=True).missing(view) == ""
    assert (
        ApiAnswers(2, writes=True).missing(view)
        == "the API answered 1 writes in 5 s, and should answer 2: conflict"
    )
    assert ApiAnswers(3, over_s=9).missing(view) == ""


@pytest.mark.parametrize(
    ("action", "result", "error", "stops"),
    [
        (Get("k"), "1", None, True),
        (Put("k", "2"), None, "no leader", True),
        (Cas("k", "1", "2"), False, None, True),
        (Cas("k", "1", "2"), True, None, False),
        (Put("k", "2"), None, None, False),
    ],
)
def test_writes_stop_unless_one_is_acknowledged(
    view: View, action: Action, result: object, error: str | None, *, stops: bool
) -> None:
    """Reads, refusals and swaps that did not happen are no writes."""
    answered(view, Put("k", "0"), 5.0)
    answered(view, action, 9.5, result, error)

    assert (NoWriteAcknowledged(2.0).missing(view) == "") == stops


def test_answers_before_the_span_of_a_goal_do_not_count(view: View) -> None:
    """A write at the instant before a fault neither shows that writes go on, nor that one did."""
    answered(view, Put("k", "1"), 8.9)

    assert ApiAnswers().missing(view) == ""
    assert NoWriteAcknowledged(2).missing(view).startswith("the API told c that put")
    assert not isinstance(NoWriteAcknowledged(2).missing(view), Undecided)
    view.since_s = 9.0
    assert isinstance(ApiAnswers().missing(view), Undecided)
    assert isinstance(NoWriteAcknowledged(2).missing(view), Undecided)
    view.since_s = 3.0
    assert ApiAnswers(2).missing(view) == "the API answered 1 requests in 5 s, and should answer 2"
    assert not isinstance(ApiAnswers(2).missing(view), Undecided)


@pytest.mark.parametrize("predicate", [ApiAnswers(), NoWriteAcknowledged()])
def test_without_clients_the_scenario_is_to_blame(view: View, predicate: Predicate) -> None:
    assert predicate.missing(view).startswith("there are no clients of the API; add")
    view.api_clients = 3
    assert "there are no clients" not in predicate.missing(view)


def test_what_is_made_of_undecided_predicates_is_undecided(view: View) -> None:
    yes, no, open_ = Not(Served("db")), Served("db"), Served("web", over_s=20)
    seen = calls(view)

    for made, decided in [
        (AllOf((yes, open_)), False), (AllOf((no, open_)), True),
        (AnyOf((no, open_)), False), (AnyOf((yes, open_)), True), (Not(open_), False),
    ]:  # fmt: skip
        assert isinstance(made.missing(seen), Undecided) != decided


def test_a_write_before_the_span_of_a_goal_does_not_break_it(view: View) -> None:
    object.__setattr__(view.clock, "_last_write_ns", 9 * SECOND)

    assert not isinstance(NothingWritten(2).missing(view), Undecided)
    view.since_s = 9.5
    assert isinstance(NothingWritten(2).missing(view), Undecided)


@pytest.mark.parametrize("predicate", [Served("web", 0.56), FasterThan("web", 1, share=0.56)])
def test_a_share_that_is_met_exactly_is_enough(view: View, predicate: Predicate) -> None:
    """As floats, 0.56 times 25 is more than 14."""
    outcomes = [CallOutcome.SERVED] * 14 + [CallOutcome.REFUSED] * 11

    assert predicate.missing(calls(view, *((9.0, outcome) for outcome in outcomes))) == ""


def test_a_share_is_shown_with_all_its_digits(view: View) -> None:
    text = FasterThan("web", 0.01, share=0.999).missing(calls(view, (9.0, CallOutcome.SERVED)))

    assert text.endswith("; 99.9% should take at most 0.01 s")


def test_a_percentage_is_no_share() -> None:
    with pytest.raises(KactorsError, match="give a number from 0 to 1"):
        Served("web", share=99)


def test_a_zone_without_worker_nodes_is_reported_as_unmatched(view: View) -> None:
    assert NodesReady(zone="zone-a").unmatched(view) == "no worker node in zone `zone-a`"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("predicate", "until_s", "is_met"),
    [
        (Served("web", over_s=2), 7, True),
        (Served("web", over_s=2), 10, False),
        (FasterThan("web", 1, over_s=2), 20, False),
        (AllOf((NodesReady(0), FasterThan("web", 1))), 10, False),
    ],
)
def test_calls_that_hang_beyond_a_goal_or_its_window_are_judged(
    predicate: Predicate, until_s: int, is_met: bool
) -> None:
    scenario = tiny(
        topology=Topology.of(1, 2, detail="fast"),
        calls=(Calls("web", period_s=0.5, timeout_s=5),),
        faults=FaultPlan((Cut("n1", "n2", start=At(8), end=For(1)),)),
        goals=(Always("served", predicate, until=until_s),),
        chaos_s=11,
    )

    outcome, _ = run(scenario, 1)

    assert [violation.signature for violation in outcome.violations] == ["goal: served"][is_met:]


@pytest.mark.slow
def test_a_goal_that_is_shorter_than_its_calls_says_so_at_its_own_end() -> None:
    scenario = tiny(
        topology=Topology.of(1, 2, detail="fast"),
        calls=(Calls("web", period_s=0.1, timeout_s=3),),
        faults=FaultPlan((Cut("n1", "n2", start=At(1), end=For(5)),)),
        goals=(Always("served", Served("web"), after=2, until=4),),
    )

    (violation,) = run(scenario, 1)[0].violations

    assert violation.at_s == 4
    assert violation.text.endswith("web was called for only 1.0 s of the necessary 3 s")


@pytest.mark.slow
def test_a_fault_at_the_end_of_a_goal_is_not_blamed_for_the_calls_under_way() -> None:
    delay = Delay("n1", "n2", Constant(0.05), start=At(0), end=For(4))
    scenario = tiny(
        topology=Topology.of(1, 2, detail="fast"),
        calls=(Calls("web", period_s=0.1, timeout_s=2),),
        faults=FaultPlan((delay, Cut("n1", "n2", start=At(3), end=For(3)))),
        goals=(
            Always("served", Served("web"), until=3),
            Always("fast", FasterThan("web", 1), until=3),
        ),
    )

    assert not run(scenario, 1)[0].violations


@pytest.mark.parametrize(
    ("at_s", "error", "why"), [(9, "refused", "refused"), (None, None, "no answer came")]
)
def test_a_request_that_fails_at_once_or_never_ends_is_not_fast(
    view: View, at_s: float | None, error: str | None, why: str
) -> None:
    answered(view, Get("a"), None, error="long ago")
    answered(view, Get("a"), 4.9)
    answered(view, Get("a"), 5)
    answered(view, Get("a"), at_s, error=error)

    assert not ApiFasterThan(share=0.5).missing(view)
    assert ApiFasterThan().missing(view) == f"of 2 requests to the API in 5 s, 1 failed ({why})"


def test_an_error_without_an_end_is_as_old_as_the_answer_after_it(view: View) -> None:
    answered(view, Put("a", "1"), None, error="timeout")
    answered(view, Get("a"), 5)

    assert (_latest_error(view, 5), _latest_error(view, 5.1)) == ("timeout", "")
