"""The families of stories. Each is a function that yields steps without an end.

The first step creates no pod, because the namespace has no service account yet.
"""

import re
from collections.abc import Callable, Mapping
from itertools import islice
from typing import Final

from tools.stories.actions import Steps
from tools.stories.dice import Dice, Sources
from tools.stories.families import (
    autoscalers,
    batch,
    custom_resources,
    objects,
    outages,
    pods,
    volumes,
    workloads,
)
from tools.stories.story import Story

STEPS: Final = 14
FAMILIES: Final[Mapping[str, Callable[[Dice], Steps]]] = {
    "deployment": workloads.deployment,
    "statefulset": workloads.statefulset,
    "daemonset": workloads.daemonset,
    "job": batch.job,
    "cronjob": batch.cronjob,
    "scheduling": pods.scheduling,
    "quota": pods.quota,
    "endpoints": pods.endpoints,
    "owners": objects.owners,
    "apply": objects.server_side_apply,
    "schema": objects.schema,
    "manifest": objects.manifest,
    "autoscaler": autoscalers.autoscaler,
    "volumes": volumes.volumes,
    "crd": custom_resources.custom_resource,
    "outage": outages.outage,
}
#: The families of consecutive seeds. Those of the workloads, with the most states, come twice.
_TURNS: Final = (*FAMILIES, "deployment", "statefulset", "daemonset", "job")


def name_of(seed: int) -> str:
    """Return the name of a seed's story."""
    return f"{_TURNS[seed % len(_TURNS)]}{seed}"


def family_of(name: str) -> str:
    """Return the family of a story such as ``job3`` or ``job3-shrunk``; empty if it has none."""
    found = re.match(r"([a-z]+)\d", name)
    return found[1] if found and found[1] in FAMILIES else ""


def generate(name: str, sources: Sources, length: int = STEPS) -> Story:
    """Return the story with a name."""
    steps = islice(FAMILIES[family_of(name)](Dice(name, sources)), length)
    return [step if isinstance(step, list) else [step] for step in steps]
