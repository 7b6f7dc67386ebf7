"""The pace of virtual time."""

from kactors.play.pace import IDLE, Pace

S = 10**9


def goal(
    pace: Pace, real_s: float, now_ns: int, *, waits: bool = False, connections: int = 1
) -> int:
    return pace.goal_ns(real_s, now_ns, waits=waits, connections=connections)


def test_time_runs_as_fast_as_it_shall() -> None:
    pace = Pace(speed=10)
    pace.anchor(100, 5 * S)

    assert goal(pace, 100.1, 5 * S) == 6 * S


def test_a_slow_machine_is_not_chased() -> None:
    """What was missed by more than a quarter of a second is left out."""
    pace = Pace(speed=10)
    pace.anchor(100, 0)

    assert goal(pace, 200, 0) == round(2.5 * S)
    assert goal(pace, 200.1, round(2.5 * S)) == round(3.5 * S)


def test_a_stopped_cluster_moves_only_to_answer() -> None:
    pace = Pace(stopped=True)
    pace.anchor(0, 0)

    assert goal(pace, 60, 7) == 7
    assert goal(pace, 60, 7, waits=True) > 7


def test_forward_goes_first() -> None:
    pace = Pace(stopped=True, until_ns=60 * S)

    assert goal(pace, 0, 0) == 60 * S
    assert goal(pace, 1, 60 * S) == 60 * S


def test_idle_time_waits_for_clients_that_think() -> None:
    pace = Pace(speed=IDLE)
    pace.heard(10)

    assert goal(pace, 10.01, 0) == 0
    assert goal(pace, 11, 0) == S
    assert goal(pace, 11, 0, connections=0) == 0
    pace.busy = True
    assert goal(pace, 12, 0) == 0
    assert goal(pace, 12, 0, waits=True) > 0


def test_idle_time_runs_while_a_command_sleeps_between_its_connections() -> None:
    pace = Pace(speed=IDLE, busy=False)

    assert goal(pace, 9, 0, connections=0) == 0
    pace.heard(10)
    assert goal(pace, 11, 0, connections=0) == S
