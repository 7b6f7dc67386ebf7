"""Finds the settings and fields that a run has accepted, but has not acted on."""

import re
from collections.abc import Callable, Iterator
from typing import Final

from kactors.api.meta import owner_of_controller
from kactors.api.objects import Object, field
from kactors.api.pod_security import SAFE_SYSCTLS
from kactors.api.pods import all_containers
from kactors.cluster.topology import Topology
from kactors.evidence.notice import Notice
from kactors.node.runtime.addresses import ports_of
from kactors.scenario.manifest_files import texts_in
from kactors.scenario.runner.known_objects import WORKLOADS
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.storms.storm import unmet_need
from kactors.scenario.why.lives import lives_in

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


def ignored_input(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield a notice for each ignored setting or field that could change the result."""
    yield from _undeclared_probed_ports(environment)
    for _, title, pod in _pod_templates(environment):
        yield from unsafe_sysctls(title, pod, environment.scenario.topology.minor)
    yield from _idle_settings(environment.scenario.topology)
    yield from _guessed_hooks(environment)
    yield from _missed_nodes(environment)
    yield from _metric_selectors(environment)


def _metric_selectors(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield a notice for each selector of a metric; a gap if it tells two series apart."""
    metrics = [
        (name, metric)
        for (_, name), obj in environment.truth.objects("horizontalpodautoscalers").items()
        for entry in obj["spec"].get("metrics") or ()
        if (metric := field(entry, entry["type"].lower(), "metric"))
    ]
    for name, metric in metrics:
        if metric.get("selector"):
            text = (
                f"horizontalpodautoscalers/{name} has a selector for the metric "
                f"{metric['name']}, which was ignored: a simulated metric has one value. Give "
                "each series a name of its own"
            )
            is_shared = any(one["name"] == metric["name"] and one != metric for _, one in metrics)
            case = "" if is_shared else "tuning"
            yield Notice("ignored-input", text, case=case, input="metric-selector", of=name)


def _idle_settings(topology: Topology) -> Iterator[Notice]:
    for pool in topology.pools:
        if pool.most and topology.cloud is None:
            text = f"`most` of the pool {pool.name} was ignored: give the topology `cloud: true`"
            yield Notice("ignored-input", text, input="most", of=pool.name)
    for name, _ in topology.knobs:
        if need := unmet_need(topology, name):
            text = f"the knob {name} was ignored: give the topology {need}"
            yield Notice("ignored-input", text, input=name)


def _missed_nodes(environment: RunEnvironment) -> Iterator[Notice]:
    scenario, zones = environment.scenario, environment.timeline.zones
    for zone in scenario.replaced_zones:
        if any(zones[host] == zone for host in zones.keys() - scenario.hosts):
            yield Notice(
                "not-simulated",
                f"steps, Calls and Gone that name the zone {zone} leave out the nodes that the "
                "autoscaler has added to it. To include all, give its pools a fixed size: "
                "remove `most` from the zone's node pools in the topology",
                feature="added-nodes",
                of=zone,
            )


def _pod_templates(environment: RunEnvironment) -> Iterator[tuple[str, str, Object]]:
    """Yield the namespace, the title and the pod of each workload that no controller has made."""
    for resource in (*WORKLOADS, "jobs", "cronjobs", "pods"):
        for (namespace, name), obj in environment.truth.objects(resource).items():
            if owner_of_controller(obj) is None:
                holder = field(obj, "spec", "jobTemplate", default=obj)
                pod = field(holder, "spec", "template", default=obj)
                yield namespace, f"{resource}/{name}", pod


def _undeclared_probed_ports(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield a notice for each port that a simulated container opens only for its probes."""
    return (
        Notice(
            "undeclared-port",
            f"container {container['name']} of {title} is probed on port "
            f"{port['containerPort']}, which it does not declare; a simulated container answers "
            "there, but the real one may not. Correct the probe, or declare the port",
            case="configured" if _is_configured(environment, namespace, pod, port) else "",
            workload=title,
            port=port["containerPort"],
        )
        for namespace, title, pod in _pod_templates(environment)
        if namespace != "kube-system"
        for container in all_containers(pod)
        for port in ports_of(container)
        if port not in container["ports"] and container.get("image") not in environment.images.real
    )


def _is_configured(environment: RunEnvironment, namespace: str, pod: Object, port: Object) -> bool:
    """Return whether a port is in a pod's commands, arguments, variables or ConfigMaps."""
    settings = [one.get(key) for one in all_containers(pod) for key in ("command", "args", "env")]
    names = set(texts_in(pod["spec"]))
    settings += (
        config_map.get("data")
        for key, config_map in environment.truth.objects("configmaps").items()
        if key[0] == namespace and key[1] in names
    )
    number = re.compile(rf"(?<!\d){port['containerPort']}(?!\d)")
    return any(map(number.search, texts_in(settings)))


def unsafe_sysctls(title: str, pod: Object, minor: int) -> Iterator[Notice]:
    """Yield a gap for each sysctl of a pod that a real kubelet refuses by default."""
    safe = {name for name, since in SAFE_SYSCTLS.items() if since <= minor}
    return (
        Notice(
            "unsafe-sysctl",
            f"{title} sets the unsafe sysctl {sysctl['name']}; a real kubelet rejects such "
            "a pod with SysctlForbidden, unless its allowedUnsafeSysctls include that name. "
            "Allow it on your nodes, or remove it",
            workload=title,
            sysctl=sysctl["name"],
        )
        for sysctl in field(pod, "spec", "securityContext", "sysctls") or ()
        if sysctl["name"].replace("/", ".") not in safe
    )


def _has_run(environment: RunEnvironment, namespace: str, container: Object, moment: str) -> bool:
    """Return whether a pod has had a reason to run a container's hook since time 0."""
    records, name = environment.records, container["name"]
    for life in lives_in(records, namespace, environment.clock.now_s):
        hooks = {one["name"]: field(one, "lifecycle", moment) for one in all_containers(life.last)}
        if hooks.get(name) != container["lifecycle"][moment]:
            continue
        change = life.mark if moment == "preStop" else life.changes[0]
        is_since_start = change is not None and records.seconds(change.at_ns) >= 0
        statuses = field(life.last, "status", "containerStatuses") or ()
        if is_since_start or life.has_failed or any(one["restartCount"] for one in statuses):
            return True
    return False


def _guessed_hooks(environment: RunEnvironment) -> Iterator[Notice]:
    return (
        Notice(
            "hook-duration-guessed",
            f"the duration of the {moment} hook of container {container['name']} of {title} "
            f"is a guess, because a simulated container {instead}. Replace the hook with "
            "`sleep: {seconds: N}`, giving the time that it really takes",
            case="" if _has_run(environment, namespace, container, moment) else "unused",
            workload=title,
            hook=moment,
        )
        for namespace, title, pod in _pod_templates(environment)
        for container in all_containers(pod)
        for moment in ("postStart", "preStop")
        if (hook := field(container, "lifecycle", moment))
        for instead, applies in _GUESSED_HOOKS.items()
        if applies(hook) and container.get("image") not in environment.images.real
    )
