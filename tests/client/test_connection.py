"""The health check gives up a silent connection 45 s after its last frame."""

from hypothesis import given
from hypothesis import strategies as st

from kactors.client.connection import Connection


def test_a_connection_is_kept_for_45_seconds_after_an_answer():
    connection = Connection()
    connection.answered(100.0)
    assert connection.lost_at == 145.0


@given(st.integers(0, 10_000))
def test_an_idle_connection_is_lost_15_to_45_seconds_after_its_peer_falls_silent(silent_at):
    connection = Connection()
    connection.answered(0.0)
    connection.was_alive(0.0, silent_at)
    assert 15 < connection.lost_at - silent_at <= 45
    assert connection.lost_at % 30 == 15


def test_events_do_not_keep_a_connection_whose_requests_are_unanswered():
    connection = Connection()
    connection.answered(0.0)
    connection.stall()
    connection.received(40.0)
    assert connection.lost_at == 45.0


def test_a_refused_connection_is_not_kept():
    connection = Connection()
    connection.answered(0.0)
    connection.close()
    assert connection.lost_at < 0
