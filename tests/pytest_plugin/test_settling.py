"""Activity in a cluster: which changes and delays are waited for."""

import pytest

from kactors.operators.scripted.settling import Delay, Delays, _kopf_progress, is_heartbeat
from kactors.scenario.runner.ground_truth import Change

EARLIER, LATER = "2026-01-01T00:00:00Z", "2026-01-01T00:01:00.25+00:00"


def change(before, after, resource="things"):
    """Return a change of an object's fields."""
    metadata = {"name": "one"}
    objects = [
        None if fields is None else {"metadata": {**metadata, "resourceVersion": str(n)}, **fields}
        for n, fields in enumerate((before, after))
    ]
    return Change(1, 0, resource, "default", "one", *objects)


@pytest.mark.parametrize(
    ("before", "after", "beats"),
    [
        ({"status": {"seen": EARLIER}}, {"status": {"seen": LATER}}, True),
        (
            {"status": {"a": f'{{"at": "{EARLIER}"}}'}},
            {"status": {"a": f'{{"at": "{LATER}"}}'}},
            True,
        ),
        ({"status": {"seen": EARLIER}}, {"status": {"seen": LATER, "by": "b"}}, False),
        ({"spec": {"size": 1}}, {"spec": {"size": 2}}, False),
        (None, {"spec": {}}, False),
        ({"spec": {}}, None, False),
    ],
)
def test_a_change_of_times_alone_is_a_heartbeat(before, after, beats):
    """As of kopf's peering objects, and of annotations for leader election."""
    assert is_heartbeat(change(before, after)) is beats


def test_leases_are_heartbeats_whatever_changes():
    assert is_heartbeat(change({"spec": {"holder": "a"}}, {"spec": {"holder": "b"}}, "leases"))


def delay(identity, seconds, site="loop", *, failing=False):
    return Delay(identity, (site,), seconds, f"{site} waits", failing)


def test_each_delay_is_waited_for_once():
    """What follows at the same place is a repetition, until something changes."""
    delays, first, second = Delays(120.0), object(), object()
    assert delays.waits_for(iter([delay(first, 30.0)])) == "loop waits, for 30 s more"
    assert delays.waits_for(iter([delay(second, 30.0)])) == ""
    delays.changed()
    assert delays.waits_for(iter([delay(second, 9.0)])) == "loop waits, for 9 s more"


def test_long_delays_are_not_waited_for_and_retries_of_failures_always_are():
    delays = Delays(120.0)
    assert delays.waits_for(iter([delay(object(), 300.0)])) == ""
    for seconds in (1.0, 1.0, 1.0, 300.0):
        assert delays.waits_for(iter([delay(object(), seconds, failing=True)]))


def test_a_delay_at_another_place_is_waited_for_after_the_first():
    """A handler that is tried again may pause before it writes."""
    delays = Delays(120.0)
    assert delays.waits_for(iter([delay(object(), 60.0, "retry")]))
    assert delays.waits_for(iter([delay(object(), 5.0, "handler")])).startswith("handler waits")
    assert delays.waits_for(iter([])) == ""


@pytest.mark.parametrize("status", ["Ready", {"kopf": None}])
def test_a_status_of_any_form_has_no_handlers_of_kopf(status):
    assert not list(_kopf_progress({"metadata": {}, "status": status}))
