"""A scheduler that places pods one by one, and can undo each placement."""

import re
from typing import Final

import attrs

from kactors.api.meta import key_of, name_of, uid_of
from kactors.api.objects import Object, replaced
from kactors.scheduler.core import SchedulerCore
from kactors.whatif.scheduling import Placement, place, unattempted
from kactors.whatif.storage import free_devices

PREEMPTION_SENTENCE: Final = re.compile(r"\.? (?:no new claims to deallocate, )?preemption: .*")


class Trial:
    """Places pods without preemption.

    Args:
        core: the result of `kactors.whatif.scheduling.scheduler_of`, whose queue is emptied.
    """

    def __init__(self, core: SchedulerCore) -> None:
        self.core = core
        self.placed_before = {
            placement.pod: placement.node for placement in place(core, {}) if placement.node
        }

    def put(self, pod: Object) -> tuple[Object, Placement]:
        """Schedule a pod; return the scheduled pod and its placement.

        If there is no suitable node, the pod is forgotten.
        """
        pod = replaced(pod, "Never", "spec", "preemptionPolicy")
        key = key_of(pod)
        self.core.pod_changed(None, pod, 0)
        placement = next(
            (candidate for candidate in place(self.core, {}) if candidate.pod == key),
            Placement(key, reason=unattempted(self.core, pod)),
        )
        if not placement.node:
            self.core.pod_changed(pod, None, 0)
            reason = PREEMPTION_SENTENCE.sub("", placement.reason)
            return pod, attrs.evolve(placement, reason=reason)
        pod = replaced(pod, placement.node, "spec", "nodeName")
        self.core.pod_changed(None, pod, 0)
        return pod, placement

    def take(self, pod: Object) -> list[Object]:
        """Remove a pod from its node; return its ResourceClaims as they were."""
        assert uid_of(pod), f"{name_of(pod)} has a uid"
        self.core.pod_changed(pod, None, 0)
        return free_devices(self.core, pod)

    def put_back(self, pod: Object, claims: list[Object]) -> None:
        """Undo `take`."""
        for claim in claims:
            self.core.view.put("ResourceClaim", claim)
        self.core.pod_changed(None, pod, 0)
