"""The comparison of mean waits with kube-scheduler's."""

import pytest

from tests.bench.test_external import needs_kube_scheduler
from tools.compare_queues import Verdict, Waits, main


@pytest.mark.parametrize(
    ("ours", "theirs", "agree"),
    [(104, [100], True), (94, [100], False), (89, [88, 112], True), (87, [88, 112], False)],
)
def test_a_wait_agrees_within_five_percent_or_within_the_spread(ours, theirs, agree):
    assert Verdict({"default": Waits(ours, theirs)}, None).agrees == agree


@pytest.mark.parametrize(("firm", "agrees"), [("a", False), ("b", True), (None, True)])
def test_a_firm_ranking_must_be_that_of_kube_scheduler(firm, agrees):
    waits = {"a": Waits(99, [101]), "b": Waits(101, [99])}

    assert Verdict(waits, firm).agrees == agrees


@needs_kube_scheduler
@pytest.mark.slow
def test_a_trace_without_priorities_agrees_on_one_node(capsys):
    status = main(0, 1)

    assert "traces that agree: 1 of 1" in capsys.readouterr().out
    assert status == 0
