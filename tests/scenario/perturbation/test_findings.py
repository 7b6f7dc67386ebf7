"""The evidence of a finding has the lines of the log that explain it."""

from kactors.scenario.perturbation.findings import _around


def test_after_a_restart_the_log_shows_the_lines_that_a_run_without_faults_lacks() -> None:
    start = [f"started part {name}" for name in "uvwxyz"]
    usual = [(0.0, text) for text in (*start, "request 4f2 is done")]
    later = (
        *start,
        "request 9c1 is done",
        "claim is not ready, try 1",
        "claim is not ready, try 2",
    )
    log = [(1.0, "creating claim"), *((5.0, text) for text in later)]

    assert [text for _, text in _around(log, 1.0, usual)] == [
        "creating claim",
        *start[:3],
        "claim is not ready, try 1",
    ]
