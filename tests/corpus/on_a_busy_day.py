"""Bugs that a storm over a busy day shows, which was written for none of them."""

from pathlib import Path
from typing import Final

from kactors.scenario.corpus.planted_bugs import Planted
from kactors.testing.mutants import Edit, edited

BUSY_DAY: Final = Path(__file__).parent / "scenarios" / "busy_day.py"

PLANTED: Final = (
    Planted(
        id="k8s#28883",
        mechanism="A pod whose binding failed is tried again, but still counts on the node that "
        "it did not get.",
        breaks="liveness: did not settle, deployments",
        scenario=BUSY_DAY,
        apply=edited(
            Edit(
                "kactors.scheduler.cache",
                "Cache.forget",
                "self._take(pod.uid)",
                "pass",
            ),
        ),
    ),
    Planted(
        id="k8s#72122",
        mechanism="The scheduler does not notice the deletion that makes room for a pending pod.",
        breaks="liveness: did not settle, deployments",
        scenario=BUSY_DAY,
        apply=edited(
            Edit(
                "kactors.scheduler.core",
                "SchedulerCore._gone",
                "self.queue.move_all(Happening(ASSIGNED_POD_DELETE, known), now_ns)",
                "pass",
            ),
        ),
    ),
    Planted(
        id="kuberhealthy#1533",
        mechanism="A replica that has lost the Lease once never tries to lead again.",
        breaks="liveness: did not settle, leader of scheduler",
        scenario=BUSY_DAY,
        apply=edited(
            Edit(
                "kactors.scheduler.scheduler",
                "Scheduler._run",
                "await self._elector.run(self._lead)",
                "return await self._elector.run(self._lead)",
            ),
        ),
    ),
    Planted(
        id="k8s#109437",
        mechanism="A node joins before it is ready, and pending pods are not tried again when its "
        "taint is removed.",
        breaks="liveness: never came up, deployments",
        scenario=BUSY_DAY,
        apply=edited(
            Edit(
                "kactors.scheduler.queue.events",
                "changes_of_node",
                "if old.unschedulable != new.unschedulable or old.taints != new.taints:",
                "if old.unschedulable != new.unschedulable:",
            ),
        ),
    ),
)
