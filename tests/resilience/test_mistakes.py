"""Well-known mistakes are found, explained and fixed, and their correct twins have no finding."""

import pytest

from kactors.resilience.check import Check
from tests.resilience.releases import MISTAKES
from tests.seeds import usually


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


def twins():
    """Return the name of one mistake for each different twin."""
    names = {repr((m.objects(right=True), m.assume)): name for name, m in MISTAKES.items()}
    return list(names.values())


# The losses of a node and of the control plane would add only time.
EVENTS = ("rollout", "bad-rollout", "upgrade", "zone-loss")
#: A Deployment, a StatefulSet and a DaemonSet.
EACH_KIND = ("no_grace_period", "quorum_of_two", "daemon_set_replaced_at_once")
#: The twins whose mistakes show when nodes go. Those of the others show when pods are replaced.
FOR_NODES = (
    "autoscaler_down_to_one", "budget_needs_all_pods", "spread_over_nodes_only", "pinned_to_a_zone",
)  # fmt: skip
GROUPS = {
    "each kind": (EACH_KIND, EVENTS),
    "nodes": (FOR_NODES, ("upgrade", "zone-loss")),
    "pods": ([name for name in twins() if name not in EACH_KIND + FOR_NODES], ("rollout",)),
}


@pytest.mark.slow
@pytest.mark.parametrize("group", GROUPS)
def test_the_corrected_twins_survive_the_events_together(group):
    names, events = GROUPS[group]
    events, objects, assume = usually(events, nightly=EVENTS), [], []
    for name in names:
        label = name.replace("_", "-")
        objects += MISTAKES[name].objects(right=True, name=label)
        assume += [f"{label}.{setting}" for setting in MISTAKES[name].assume]
    result = Check(assume=assume, events=events).run(objects)
    assert [finding.title for finding in result.findings] == []
    assert result.judgement.verdict == "held"
    assert all(tuple(result.trial.row(workload.label)) == events for workload in result.workloads)
