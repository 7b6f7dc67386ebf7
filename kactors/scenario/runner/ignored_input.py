"""Finds the settings and fields that a run has accepted, but has not acted on."""

import re
from collections.abc import Callable, Iterator
from typing import Final

from kactors.api.meta import owner_of_controller
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers
from kactors.cluster.knobs import KNOBS
from kactors.scenario.runner.known_objects import WORKLOADS
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario
from kactors.scenario.zones import can_grow

#: A ``sleep`` in a condition or a loop, or one whose time is computed.
_UNCERTAIN_SLEEP: Final = re.compile(
    r"""\b(?:then|do)\s(?:(?![;\n]\s*(?:fi|done)\b).)*\bsleep\s | \bsleep\s+"?(?:\$\(|`)""",
    re.VERBOSE | re.DOTALL,
)

#: The hooks whose duration a simulated container cannot know, each with what it does instead.
_GUESSED_HOOKS: Final[dict[str, Callable[[Object], object]]] = {
    "answers its request at once": lambda hook: hook.get("httpGet"),
    "does not evaluate its conditions, loops and computed times": lambda hook: (
        _UNCERTAIN_SLEEP.search(" ".join(field(hook, "exec", "command") or ()))
    ),
}


def ignored_input(environment: RunEnvironment) -> Iterator[str]:
    """Yield a warning for each ignored setting or field that could change the result."""
    yield from _idle_settings(environment.scenario)
    yield from _guessed_hooks(environment)
    yield from _missed_nodes(environment)
    yield from (
        f"horizontalpodautoscalers/{name} has a selector for the metric {metric['name']}, which "
        "was ignored: a simulated metric has one value. Give each series a name of its own"
        for (_, name), obj in environment.truth.objects("horizontalpodautoscalers").items()
        for entry in obj["spec"].get("metrics") or ()
        if (metric := field(entry, entry["type"].lower(), "metric")) and metric.get("selector")
    )


def _idle_settings(scenario: Scenario) -> Iterator[str]:
    topology = scenario.topology
    needs = {} if can_grow(topology) else {"autoscaler": "`cloud: true` and a pool with `most`"}
    if topology.cloud is None:
        needs["cloud"] = "`cloud: true`"
        for name in (pool.name for pool in topology.pools if pool.most):
            yield f"`most` of the pool {name} was ignored: give the topology `cloud: true`"
    # A storm also turns the knobs of missing components. Its replay file does not say that it was
    # drawn, but has the knobs of other components at their extremes, too.
    extreme = {
        key for key, value in topology.knobs if key in KNOBS and value in KNOBS[key].extremes
    }
    is_drawn = scenario.is_drawn or any(name.partition(".")[0] not in needs for name in extreme)
    for name, _ in topology.knobs:
        if (need := needs.get(name.partition(".")[0])) and not (is_drawn and name in extreme):
            yield f"the knob {name} was ignored: give the topology {need}"


def _missed_nodes(environment: RunEnvironment) -> Iterator[str]:
    scenario, zones = environment.scenario, environment.timeline.zones
    for zone in scenario.replaced_zones:
        if any(zones[host] == zone for host in zones.keys() - scenario.hosts):
            yield (
                f"steps, Calls and Gone that name the zone {zone} leave out the nodes that the "
                "autoscaler has added to it. To include all, give its pools a fixed size"
            )


def _guessed_hooks(environment: RunEnvironment) -> Iterator[str]:
    return (
        f"the duration of the {moment} hook of container {container['name']} of {resource}/{name} "
        f"is a guess, because a simulated container {instead}. Replace the hook with "
        "`sleep: {seconds: N}`, giving the time that it really takes"
        for resource in (*WORKLOADS, "pods")
        for (_, name), obj in environment.truth.objects(resource).items()
        if owner_of_controller(obj) is None
        for container in all_containers(field(obj, "spec", "template", default=obj))
        for moment in ("postStart", "preStop")
        if (hook := field(container, "lifecycle", moment))
        for instead, applies in _GUESSED_HOOKS.items()
        if applies(hook) and container.get("image") not in environment.images.real
    )
