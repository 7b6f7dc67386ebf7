"""Stories of other families, during which parts of the control plane are down."""

from itertools import count
from typing import Final

from tools.stories.actions import Steps
from tools.stories.dice import Dice
from tools.stories.families import batch, objects, pods, workloads

#: What happens at the start of a step. It is the same in all stories, which share a control plane.
_OUTAGES: Final = {
    4: ("stop", "kube-controller-manager"),
    6: ("start", "kube-controller-manager"),
    8: ("stop", "kube-scheduler"),
    10: ("start", "kube-scheduler"),
    12: ("restart", "kube-apiserver"),
}
_FAMILIES: Final = (
    *(workloads.deployment, workloads.statefulset, workloads.daemonset, batch.job, batch.cronjob),
    *(pods.scheduling, pods.quota, pods.endpoints, objects.owners),
)


def outage(dice: Dice) -> Steps:
    """The controller manager and the scheduler each miss two steps, and the API server restarts."""
    steps = dice.one(*_FAMILIES)(dice)
    for number in count():
        verb, component = _OUTAGES.get(number, ("", ""))
        step = [] if verb == "start" else next(steps)  # catching up is a step of its own
        disturbance = [{"do": verb, "on": component}] if verb else []
        yield disturbance + (step if isinstance(step, list) else [step])
