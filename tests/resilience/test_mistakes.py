"""Well-known mistakes are found, explained and fixed, and their correct twins have no finding."""

import pytest

from kactors.resilience.check import Check
from tests.resilience.releases import MISTAKES


@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_found_in_its_event_and_its_patch_removes_it(name):
    mistake = MISTAKES[name]
    events = () if mistake.event == "install" else (mistake.event,)
    result = Check(events=events, assume=mistake.assume).run(mistake.objects())
    finding, *uncovered = result.findings
    assert all(other.was_hidden for other in uncovered)
    assert (finding.cause, finding.events) == (mistake.cause, [mistake.event])
    assert finding.verified
    assert len(finding.changes) == (2 if mistake.cause == "no-controller" else 1)
    price = ["one-disk"] if mistake.cause == "multi-attach" else []  # the outage of Recreate
    assert [other.cause for other in result.repair.remaining] == price
    assert result.judgement.verdict == "violated"


@pytest.mark.slow
def test_the_corrected_twins_survive_all_events_together():
    objects, assume, seen = [], [], []
    for name, mistake in MISTAKES.items():
        twin = mistake.objects(right=True), mistake.assume
        if twin not in seen:
            seen.append(twin)
            label = name.replace("_", "-")
            objects += mistake.objects(right=True, name=label)
            assume += [f"{label}.{setting}" for setting in mistake.assume]
    # The losses of a node and of the control plane would add only time.
    events = ("rollout", "bad-rollout", "upgrade", "zone-loss")
    result = Check(assume=assume, events=events).run(objects)
    assert [finding.title for finding in result.findings] == []
    assert result.judgement.verdict == "held"
    assert all(tuple(result.trial.row(workload.label)) == events for workload in result.workloads)
