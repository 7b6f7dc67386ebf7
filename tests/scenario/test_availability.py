"""Availability: calls, the share served, and the longest gap, for each service and the API."""

from typing import Any

import pytest

from kactors.checking.actions import Get, Put
from kactors.checking.availability import Availability, merge
from kactors.checking.operation import Operation
from kactors.cluster.traffic import Call, CallOutcome, Traffic, TrafficTarget
from kactors.scenario import ApiClients, At, Calls, Cut, FaultPlan, For, Topology
from kactors.scenario.runner.availability import availability_of
from kactors.scenario.runner.event_list import events_of
from kactors.scenario.why.records import Records
from tests.scenario.tiny import tiny


class Clock:
    """Scenario time that began after ten seconds."""

    def seconds(self, true_ns: int) -> float:
        """Return scenario time."""
        return true_ns / 1e9 - 10.0


def row(served: int = 9, gap_s: float = 1.5, **more: Any) -> Availability:
    """Return a row about ten calls."""
    fields: dict[str, Any] = {
        "gap_from": "n1", "gap_at_s": 3.0, "not_served_from": {"n1": 10 - served},
    }  # fmt: skip
    return Availability(
        service="web", calls=10, served=served, longest_gap_s=gap_s, **{**fields, **more}
    )


def test_calls_are_counted_in_the_order_of_their_beginnings() -> None:
    """A call that timed out ends after later ones that were served."""
    traffic = Traffic(TrafficTarget(name="web"), lambda: 30.0, lambda _: True)
    for began_s, took_s, outcome in (
        (11.0, 0.5, CallOutcome.SERVED),
        (13.0, 0.5, CallOutcome.SERVED),
        (12.0, 2.0, CallOutcome.TIMED_OUT),
    ):
        traffic.record(Call(began_s, took_s, "n1", "web", outcome))
    (found,) = availability_of({"web": traffic}, [], Clock())  # type: ignore[arg-type]
    assert (found.calls, found.served, found.not_served_from) == (3, 2, {"n1": 1})
    assert (found.longest_gap_s, found.gap_from, found.gap_at_s) == (2.0, "n1", 2.0)
    assert (found.percent, found.gap, found.losers) == ("66.67%", "2.0 s from n1, at 2.0 s", "n1 1")


def test_requests_to_the_api_are_counted_too() -> None:
    """One that failed, and one of unknown outcome, have not been served."""
    operations = [
        Operation(client="c", action=Get("a"), call_ns=11 * 10**9, return_ns=12 * 10**9),
        Operation(client="c", action=Put("a", "1"), call_ns=13 * 10**9, return_ns=None),
        Operation(client="c", action=Get("a"), call_ns=15 * 10**9, return_ns=16 * 10**9, error="x"),
        Operation(client="c", action=Get("a"), call_ns=17 * 10**9, return_ns=18 * 10**9),
    ]
    (found,) = availability_of({}, operations, Clock())  # type: ignore[arg-type]
    assert (found.service, found.calls, found.served) == ("API", 4, 2)
    assert (found.longest_gap_s, found.gap_at_s) == (5.0, 3.0)


def test_every_failed_request_to_the_api_counts_for_its_reason() -> None:
    errors = ["first"] * 60 + ["later"] * 70
    operations = [
        Operation(client="c", action=Get("a"), call_ns=at_ns, return_ns=at_ns, error=error)
        for at_ns, error in enumerate(errors)
    ]
    clock: Any = Clock()
    (api,) = availability_of({}, operations, clock, Records(clock, int, ()))
    assert api.problems == {"later": 70, "first": 60}


def test_almost_all_is_not_all() -> None:
    """One lost call of a million is seen in the share."""
    assert row(served=10).percent == "100%"
    assert share_of(1_000_000, 999_999) == "99.99%"
    assert share_of(0, 0) == "-"


def share_of(calls: int, served: int) -> str:
    """Return the share of a row for people."""
    return Availability(
        service="", calls=calls, served=served, longest_gap_s=0, gap_from="", gap_at_s=0
    ).percent


def test_runs_are_merged_by_their_worst_gap() -> None:
    """Calls add up."""
    other = row(served=4, gap_s=7.0, gap_from="n2", not_served_from={"n2": 5, "n1": 1})
    both = merge([row(), other])
    assert (both.calls, both.served, both.longest_gap_s, both.gap_from) == (20, 13, 7.0, "n2")
    assert both.not_served_from == {"n2": 5, "n1": 2}


def test_problems_that_differ_only_in_the_pod_of_a_workload_are_merged() -> None:
    first = row(problems={"pod web-64b75cd6fb-nshqt hangs": 2, "pod db-0 hangs": 1})
    second = row(problems={"pod web-64b75cd6fb-79vkv hangs": 3, "pod db-1 hangs": 1})
    assert merge([first, second]).problems == {
        "pod web-64b75cd6fb-nshqt hangs": 5,
        "pod db-0 hangs": 1,
        "pod db-1 hangs": 1,
    }


@pytest.mark.slow
def test_a_run_says_what_users_felt() -> None:
    outcome = tiny(
        topology=Topology.of(1, 2),
        calls=(Calls("web", hosts=("n1",)),),
        api_clients=ApiClients(1),
        faults=FaultPlan((Cut("n1", "n2", start=At(2), end=For(8)),)),
        chaos_s=12,
    ).run(seed=1)

    web, api = outcome.timeline.availability
    assert web.served < web.calls
    assert web.gap_from == "n1"
    assert 2 <= web.gap_at_s <= 10
    assert api.calls == api.served > 0
    assert outcome.as_json()["availability"][0]["share"] == round(web.served / web.calls, 6)
    texts = [event.text for event in events_of(outcome)]
    assert "Cut n1, n2 begins" in texts
    assert any(text.startswith("web: ") and "(longest gap)" in text for text in texts)
    assert [event.at_s for event in events_of(outcome)] == sorted(
        event.at_s for event in events_of(outcome)
    )
