"""Well-known mistakes are found, explained and fixed, and their correct twins have no finding."""

from contextlib import nullcontext

import pytest

from kactors.resilience.check import Check
from tests.resilience.passwords import with_passwords
from tests.resilience.releases import MISTAKES
from tests.resilience.small_cluster import small_cluster
from tests.seeds import usually

pytestmark = pytest.mark.slow

#: Further mistakes of a cause that the default run finds and fixes in another mistake or test.
FURTHER = {
    "autoscaler_down_to_one", "no_pre_stop_delay", "budget_for_other_pods", "budget_needs_all_pods",
    "no_spread", "spread_over_nodes_only", "daemon_set_replaced_at_once", "one_pod_in_each_zone",
    "rolling_update_with_a_disk", "pinned_to_a_zone", "forgotten_target_port", "single_replica",
}  # fmt: skip


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=pytest.mark.reports(MISTAKES[name].cause))
        for name in usually([name for name in MISTAKES if name not in FURTHER], nightly=MISTAKES)
    ],
)
@with_passwords()
def test_a_mistake_is_found_in_its_event_and_its_patch_removes_it(name):
    mistake = MISTAKES[name]
    events = () if mistake.event == "install" else (mistake.event,)
    # With one node in each zone, a spread over nodes would pass for one over zones.
    with nullcontext() if mistake.cause == "not-spread" else small_cluster():
        result = Check(events=events, assume=mistake.assume).run(mistake.objects())
    finding, *uncovered = result.findings
    assert all(other.was_hidden for other in uncovered)
    assert (finding.cause, finding.events) == (mistake.cause, [mistake.event])
    assert finding.verified
    assert len(finding.changes) == (2 if mistake.cause == "no-controller" else 1)
    price = ["one-disk"] if mistake.cause == "multi-attach" else []  # the outage of Recreate
    assert [other.cause for other in result.fix_search.remaining] == price
    assert result.judgement.verdict == "violated"


def twins():
    """Return the name of one mistake for each different twin."""
    names = {repr((m.objects(right=True), m.assume)): name for name, m in MISTAKES.items()}
    return list(names.values())


# The losses of a node and of the control plane would add only time.
EVENTS = ("rollout", "bad-rollout", "drain-all", "zone-loss")
#: A Deployment, a StatefulSet and a DaemonSet.
EACH_KIND = ("no_grace_period", "quorum_of_two", "daemon_set_replaced_at_once")
#: The twins whose mistakes show when nodes go. Those of the others show when pods are replaced.
FOR_NODES = (
    "autoscaler_down_to_one", "budget_needs_all_pods", "spread_over_nodes_only", "pinned_to_a_zone",
)  # fmt: skip
GROUPS = {
    "each kind": EACH_KIND,
    "nodes": FOR_NODES,
    "pods": [name for name in twins() if name not in EACH_KIND + FOR_NODES],
}


@pytest.mark.parametrize("group", usually(["each kind"], nightly=GROUPS))
def test_the_corrected_twins_survive_the_events_together(group):
    events, objects, assume = usually(("rollout", "drain-all"), nightly=EVENTS), [], []
    for name in GROUPS[group]:
        label = name.replace("_", "-")
        objects += MISTAKES[name].objects(right=True, name=label)
        assume += [f"{label}.{setting}" for setting in MISTAKES[name].assume]
    result = Check(assume=assume, events=events).run(objects)
    assert [finding.title for finding in result.findings] == []
    assert result.judgement.verdict == "held"
    assert all(tuple(result.trial.row(workload.label)) == events for workload in result.workloads)
