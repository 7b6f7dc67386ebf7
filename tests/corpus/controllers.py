"""Bugs of controllers."""

from pathlib import Path
from typing import Final

from kactors.scenario.corpus.planted_bugs import Planted
from kactors.testing.mutants import Edit, edited

SCENARIOS: Final = Path(__file__).parent / "scenarios"
COLLECTOR: Final = "kactors.controllers.garbage_collector.controller"

PLANTED: Final = (
    Planted(
        id="k8s#24597",
        mechanism="The masters are cut off from all nodes: the node lifecycle controller takes "
        "all nodes for lost and evicts their pods.",
        breaks="goal: nobody is evicted",
        scenario=SCENARIOS / "masters_unheard.py",
        apply=edited(
            Edit(
                "kactors.controllers.node_lifecycle.decisions",
                "_all_full",
                "return bool(states) and all",
                "return False and all",
            )
        ),
    ),
    Planted(
        id="k8s#61832",
        mechanism="A StatefulSet's pod on a node that is cut off is deleted by force and replaced "
        "while the old one still writes.",
        breaks="one identity: two pods of one identity",
        scenario=SCENARIOS / "writer_cut_off.py",
        apply=edited(
            Edit(
                "kactors.controllers.taint_eviction",
                "add_condition_and_delete",
                "options = {} if any_uid",
                "options = {'gracePeriodSeconds': 0} if any_uid",
            )
        ),
    ),
    Planted(
        id="k8s#88097",
        mechanism="The garbage collector takes an owner that is not in its graph yet for deleted, "
        "and deletes the dependents.",
        breaks="garbage collection: the collector deletes what is owned",
        scenario=SCENARIOS / "owners_unseen.py",
        apply=edited(
            Edit(
                COLLECTOR,
                "GarbageCollector._state_of",
                "if known is None or known.identity != identity:",
                "if known is None: return OwnerState.ABSENT\n    if known.identity != identity:",
            ),
            Edit(
                "kactors.client.controller",
                "Controller._run",
                "await informer.wait_for_sync()",
                "if self.component != 'garbage-collector-controller': "
                "await informer.wait_for_sync()",
            ),
        ),
    ),
    Planted(
        id="k8s#109748",
        mechanism="Objects whose owner was deleted while the garbage collector was down are never "
        "collected.",
        breaks="garbage collection: an orphan is left",
        scenario=SCENARIOS / "collector_down.py",
        apply=edited(
            Edit(
                COLLECTOR,
                "_Grow.on_add",
                "del is_in_initial_list\n    self._add(self.graph.put(obj))",
                "found = self.graph.put(obj)\n    if not is_in_initial_list: self._add(found)",
            ),
        ),
    ),
    Planted(
        id="KEP-2307",
        mechanism="The Job controller counts a pod twice if it sees the pod's entry in "
        "``uncountedTerminatedPods`` and the removal of its finalizer at different "
        "times.",
        breaks="job completions: ",
        scenario=SCENARIOS / "counting.py",
        component="job-controller",
        apply=edited(
            Edit(
                "kactors.controllers.job.tracking",
                "account",
                "- len(succeeded)",
                "",
            ),
        ),
    ),
    Planted(
        id="k8s#95432",
        mechanism="The DaemonSet controller ignores that a taint was removed, so the node never "
        "gets its daemon pod.",
        breaks="end state: the end differs from that without faults",
        scenario=SCENARIOS / "daemons.py",
        reference=True,
        apply=edited(
            Edit(
                "kactors.controllers.daemonset.controller",
                "DaemonSetController._if_moved",
                'and field(old, "spec") == field(new, "spec")',
                "",
            )
        ),
    ),
)
