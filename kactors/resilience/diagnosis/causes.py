"""Names the cause of each outage, lost call and stuck event.

Nothing here reads a manifest for a mistake that did not show. A cause is only a hypothesis for a
measured impact, which `check` then tests by applying its fix and running the event again.
"""

from collections.abc import Iterator
from typing import Final

from kactors.api.objects import Object, field
from kactors.console.plain_text import listed
from kactors.controllers.deployment.rolling import limits_of
from kactors.controllers.disruption import rule_of
from kactors.controllers.fields import scaled_value
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.diagnosis.near_misses import (
    budget_miss,
    meant_budget,
    meant_spreading,
    spreads_over,
)
from kactors.resilience.inputs.application import why_not_application
from kactors.resilience.inputs.release import HOSTNAME, ZONE, Release, Workload
from kactors.resilience.runs.assumptions import allowed_start_s
from kactors.resilience.runs.events import DRAINS, LOSSES, ROLLOUTS, main_port
from kactors.resilience.runs.impact import Impact, WaitReason
from kactors.resilience.runs.installation import Installation
from kactors.resilience.terms import INSTALL, Cause, Severity

_NEVER_ENDS: Final = (Cause.BUDGET_BLOCKS, Cause.DISK_IN_ROLLOUT, Cause.NO_ROOM_FOR_SURGE)
#: These depend on when a program listens, which is known only of a real one.
_OF_PROGRAMS: Final = (Cause.NO_READINESS, Cause.STOPS_TOO_EARLY, Cause.UNKNOWN)
#: The causes that an author may intend or cannot avoid, whatever the number of replicas.
CHOICES: Final = (
    Cause.TOO_FEW_REPLICAS,
    Cause.NO_RECOVERY,
    Cause.PINNED,
    Cause.DEPENDENCY,
    Cause.LOST_NODE_CALLED,
)


def causes_of(
    installation: Installation, workload: Workload, impact: Impact, limits: Limits
) -> Iterator[Cause]:
    """Yield the causes of those parts of an impact that exceed the limits."""
    if impact.stuck:
        yield _stuck_cause(installation, workload, impact)
    if impact.full_outage_s > limits.outage_s(workload.label, impact.event):
        is_own = impact.own_outage_s
        yield _outage_cause(installation, workload, impact) if is_own else Cause.DEPENDENCY
    share = limits.share(workload.label, impact.event)
    if impact.lost_share(in_outage=False) <= (share or 0.0):
        return
    for state in impact.failures:
        if state == "stopping":
            yield Cause.STOPS_TOO_EARLY
        elif state == "starting" and unprobed_containers(installation, workload):
            yield Cause.NO_READINESS
        elif state != "unreachable":
            # Clients that have cached a pod's address still fail for a while after an outage.
            yield from () if impact.outage_s and share is None else [Cause.UNKNOWN]
        elif share is not None:
            # No manifest keeps calls away from a lost node before Kubernetes has noticed the loss.
            yield Cause.LOST_NODE_CALLED


def cause_at_start(installation: Installation, workload: Workload, impact: Impact) -> Cause | None:
    """Return why a workload does not come up; None if that may be the simulation's fault."""
    start_s = installation.assumptions.of(workload).start_s(workload)
    if any(allowed_start_s(container) < start_s for container in workload.containers):
        return Cause.KILLED_AT_START if installation.is_simulated(workload) else None
    if impact.wait_reason is WaitReason.DISK:
        return Cause.ONE_DISK
    lacks_node = impact.wait_reason is WaitReason.NO_NODE and installation.cluster.is_given
    return Cause.DOES_NOT_START if impact.wait_reason is WaitReason.REFUSED or lacks_node else None


def subject_of(cause: Cause, release: Release, workload: Workload) -> Object:
    """Return the object that has to change."""
    others: list[Object | None] = []
    if cause in {Cause.BUDGET_BLOCKS, Cause.NO_BUDGET}:
        others = [*release.budgets_of(workload), meant_budget(release, workload)]
    elif cause is Cause.TOO_FEW_REPLICAS:
        others = [workload.autoscaler]
    return release.custom.source_of(next(filter(None, others), workload.manifest))


def severity_of(
    cause: Cause, installation: Installation, workload: Workload, impact: Impact
) -> Severity:
    """Return the severity of a cause, given the impact that shows it best."""
    if cause in _NEVER_ENDS or impact.event == INSTALL or (cause is Cause.UNKNOWN and impact.stuck):
        return Severity.BROKEN
    is_assumed = cause in _OF_PROGRAMS and installation.is_simulated(workload)
    is_unnoticed = why_not_application(installation.release, workload)
    return Severity.ADVICE if is_assumed or is_unnoticed else Severity.OUTAGE


def is_mistake(
    cause: Cause, severity: Severity, release: Release, workload: Workload, impacts: list[Impact]
) -> bool:
    """Return whether no author intends the measured impacts of a cause.

    Whoever asks for one replica accepts that it is away at times. Whoever asks for several does not
    want them to go down together, but may have a cluster without zones.
    """
    if is_near_miss(cause, release, workload):
        return True
    if severity is not Severity.OUTAGE:
        return severity is Severity.BROKEN
    if cause is Cause.NOT_SPREAD and spreads_over(workload, HOSTNAME):
        return any(impact.event != "zone-loss" for impact in impacts)
    return workload.replicas > 1 and cause not in CHOICES


def is_near_miss(cause: Cause, release: Release, workload: Workload) -> bool:
    """Return whether a rule was meant to prevent a cause, and misses the workload's pods."""
    if cause is Cause.NO_BUDGET:
        return meant_budget(release, workload) is not None
    return cause is Cause.NOT_SPREAD and meant_spreading(release, workload) is not None


def unprobed_containers(installation: Installation, workload: Workload) -> dict[str, int]:
    """Return the containers that clients call and that no probe watches, with their TCP ports."""
    release = installation.release
    main = release.main_container(workload)
    served = (
        port.served_by(workload) for port in release.ports_of(workload) if port.protocol == "TCP"
    )
    unprobed: dict[str, int] = {}
    for container, number in served:
        is_slow = container is main or installation.is_real(container["image"])
        if is_slow and not container.get("readinessProbe"):
            unprobed.setdefault(container["name"], number)
    return unprobed


def _stuck_cause(installation: Installation, workload: Workload, impact: Impact) -> Cause:
    release, wait_reason, pods = installation.release, impact.wait_reason, len(impact.nodes)
    if impact.event in DRAINS:
        budgets = release.budgets_of(workload)
        # A budget that permits an eviction may only be waiting for the pod that is refused.
        is_closed = budgets[1:] or evicted_at_once(release, workload, pods) <= 0
        if wait_reason is WaitReason.NONE or (wait_reason is WaitReason.REFUSED and is_closed):
            return Cause.BUDGET_BLOCKS if budgets else Cause.UNKNOWN
        return Cause.PINNED if _is_pinned(installation, workload, impact) else Cause.UNKNOWN
    at_once = replaced_at_once(workload, pods)
    if wait_reason is WaitReason.DISK and at_once < pods:
        return Cause.DISK_IN_ROLLOUT
    has_quota = release.of_kind("ResourceQuota", workload.namespace)
    lacks_room = wait_reason is WaitReason.NO_NODE or (
        wait_reason is WaitReason.REFUSED and has_quota
    )
    return Cause.NO_ROOM_FOR_SURGE if lacks_room and not at_once else Cause.UNKNOWN


def _outage_cause(installation: Installation, workload: Workload, impact: Impact) -> Cause:
    release, pods = installation.release, len(impact.nodes)
    spare = pods - installation.assumptions.of(workload).needed(pods)
    has_probe = release.main_container(workload).get("readinessProbe")
    # The main port may also be one for UDP, for which no probe can be proposed.
    is_main_unprobed = main_port(installation, workload) and not has_probe
    is_unprobed = is_main_unprobed or unprobed_containers(installation, workload)
    has_disk = bool(release.disks_of(workload))
    if impact.event == "control-plane":  # it takes no pod away, so more of them would not help
        return Cause.UNKNOWN
    if workload.kind == "Pod":
        return Cause.NO_CONTROLLER
    if impact.event in ROLLOUTS:
        at_once = replaced_at_once(workload, pods)
        if at_once <= spare:
            is_exposed = is_unprobed or (impact.event == "bad-rollout" and not has_probe)
            return Cause.NO_READINESS if is_exposed else Cause.UNKNOWN
        if not has_disk and (workload.kind == "Deployment" or at_once > 1):
            return Cause.STRATEGY
    if has_disk:
        return Cause.ONE_DISK
    # A rollout strikes no node, but the nodes of a DaemonSet decide how many pods it has.
    do_nodes_matter = impact.event not in ROLLOUTS or workload.kind == "DaemonSet"
    if do_nodes_matter and _is_pinned(installation, workload, impact):
        return Cause.PINNED
    if not spare:
        return Cause.TOO_FEW_REPLICAS
    if impact.event in LOSSES and impact.struck > spare:
        return Cause.NOT_SPREAD
    if impact.event in DRAINS and evicted_at_once(release, workload, pods) > spare:
        return Cause.NO_BUDGET
    return Cause.NO_READINESS if is_unprobed and impact.event in DRAINS else Cause.UNKNOWN


def replaced_at_once(workload: Workload, pods: int) -> int:
    """Return how many pods a rollout may take away before a new one is ready."""
    spec = workload.manifest["spec"]
    if workload.kind != "Deployment":
        limit = field(spec, "updateStrategy", "rollingUpdate", "maxUnavailable", default=1)
        is_set = workload.kind == "StatefulSet"  # it rounds down, but not to zero
        return max(int(is_set), scaled_value(limit, pods, round_up=not is_set))
    if spec["strategy"]["type"] == "Recreate":
        return pods
    return limits_of({"spec": spec | {"replicas": pods}}).max_unavailable


def evicted_at_once(release: Release, workload: Workload, pods: int) -> int:
    """Return how many pods the workload's PodDisruptionBudget lets go together."""
    allowed = [pods]
    for budget in release.budgets_of(workload):
        spec = budget["spec"]
        # A budget that also covers other workloads may be satisfied by their pods alone.
        total = sum(w.replicas for w in release.workloads if budget in release.budgets_of(w))
        if "maxUnavailable" in spec:
            allowed.append(scaled_value(spec["maxUnavailable"], total, round_up=True))
        else:  # one without any rule allows no eviction
            least = scaled_value(spec.get("minAvailable", total), total, round_up=True)
            allowed.append(total - least)
    return min(allowed)


def _is_pinned(installation: Installation, workload: Workload, impact: Impact) -> bool:
    """Return whether a workload's selectors leave it only nodes that the event strikes."""
    nodes = installation.cluster.nodes_for(workload)
    places = {node.zone if impact.event == "zone-loss" else node.name for node in nodes}
    return len(places) == 1 and len(nodes) < len(installation.cluster.nodes)


def title_of(cause: Cause, installation: Installation, workload: Workload, impact: Impact) -> str:
    """Return the cause as a sentence without a full stop."""
    release, name = installation.release, workload.label
    traits, pods = installation.assumptions.of(workload), len(impact.nodes)
    budgets = release.budgets_of(workload)
    rules = listed(f"{pdb['metadata']['name']} ({rule_of(pdb)})" for pdb in budgets)
    disks = [claim["metadata"]["name"] for claim in release.disks_of(workload)]
    disk = f"the ReadWriteOnce volume {listed(disks)}" if disks else "a volume"
    strategy = field(workload.manifest, "spec", "strategy", "type")
    has_hook = any(field(container, "lifecycle", "preStop") for container in workload.containers)
    is_zonal = impact.event == "zone-loss"
    meant = meant_budget(release, workload)
    no_budget = budget_miss(meant, workload) if meant else f"{name} has no PodDisruptionBudget"
    titles = {
        Cause.KILLED_AT_START: (
            f"the probes of {name} kill it before its {traits.start_s(workload):g} s start is over"
        ),
        Cause.DOES_NOT_START: f"{name} does not start: {impact.stuck}",
        Cause.NO_CONTROLLER: f"{name} is a pod without a controller, so nothing replaces it",
        Cause.BUDGET_BLOCKS: (
            f"the PodDisruptionBudgets {rules} overlap, so no pod of {name} can ever be evicted"
            if budgets[1:]
            else f"the PodDisruptionBudget {rules} never lets a pod of {name} be evicted"
        ),
        Cause.DISK_IN_ROLLOUT: f"a new pod of {name} cannot get {disk} while the old one has it",
        Cause.NO_ROOM_FOR_SURGE: (
            f"a rollout of {name} needs room for one more pod before an old one may go"
        ),
        Cause.NO_READINESS: f"{name} has no readiness probe, so it gets calls before it listens",
        Cause.STOPS_TOO_EARLY: f"{name} stops before the nodes have stopped sending it calls"
        + (", in spite of its preStop hook" if has_hook else ""),
        Cause.STRATEGY: (
            f"the strategy Recreate stops all pods of {name} before it starts a new one"
            if strategy == "Recreate"
            else f"the maxUnavailable of {name} lets a rollout stop too many pods at once"
        ),
        Cause.PINNED: f"{name} may run only {'in one zone' if is_zonal else 'on one node'}",
        Cause.NO_BUDGET: (
            f"the PodDisruptionBudget {rules} lets drains evict too many pods of {name} at once"
            if budgets
            else f"{no_budget}, so drains may evict all its pods at once"
        ),
        Cause.NOT_SPREAD: _why_together(release, workload, impact),
        Cause.TOO_FEW_REPLICAS: (
            f"{name} has a single replica" if pods == 1 else f"{name} needs all its {pods} replicas"
        ),
        Cause.ONE_DISK: (
            f"{name} {'has a single replica, and ' * (workload.replicas == 1)}depends on {disk}, "
            "which only one node in one zone can use at a time"
        ),
        Cause.DEPENDENCY: f"{name} is down while {listed(impact.waited_for or ('another',))} is",
        Cause.LOST_NODE_CALLED: (
            f"pods of {name} on a lost node get calls until Kubernetes notices the loss"
        ),
    }
    if cause in titles:
        return titles[cause]
    harm = "is down" if impact.outage_s else "loses calls"
    effect = impact.stuck or f"it {harm} for an unknown reason"
    return f"{name} does not survive {impact.description}: {effect}"


def _why_together(release: Release, workload: Workload, impact: Impact) -> str:
    is_zonal = impact.event == "zone-loss"
    if slip := meant_spreading(release, workload):
        return slip[0]
    if spreads_over(workload, ZONE if is_zonal else HOSTNAME):
        where = "in one zone" if is_zonal else "on one node"
        return f"the rules that spread the pods of {workload.label} leave too many of them {where}"
    if is_zonal and spreads_over(workload, HOSTNAME):
        return f"the pods of {workload.label} are kept on different nodes, but not zones"
    is_only_zonal = is_zonal and len({*impact.nodes}) > 1
    where = "in different zones" if is_only_zonal else "on different nodes"
    return f"nothing keeps the pods of {workload.label} {where}"
