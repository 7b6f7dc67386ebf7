"""Names the cause of each outage, lost call and stuck event that a resilience check has measured.

A check installs a release (the objects of a chart) in a simulated cluster, and runs *events* on it:
rollouts, drains, and losses of a node, a zone or the control plane. Meanwhile, clients call its
Services. The measured effect of one event on one workload is an `Impact`: the seconds of outage,
the lost calls, and whether the rollout or the drain got stuck. An `Installation` is the release
with its cluster, and with the assumptions about its programs, such as their time to start.

`causes_of` and `cause_at_start` map an impact to members of `Cause`. `subject_of`, `severity_of`,
`is_mistake` and `title_of` then supply the other parts of the finding that the user reads.

Manifests are only read to explain an impact that was measured, never to look for mistakes. A cause
is a hypothesis, which the check tests later by applying its fix and running the event again.

The *disk* of a workload is a ReadWriteOnce PVC that all its pods share. A *budget* is a
PodDisruptionBudget. The ``label`` of a workload is its name in the report.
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

#: The causes with which a drain or a rollout never ends.
_NEVER_ENDS: Final = (Cause.BUDGET_BLOCKS, Cause.DISK_IN_ROLLOUT, Cause.NO_ROOM_FOR_SURGE)
#: The causes that depend on when a program starts and stops to listen. That is only an assumption
#: if its container is simulated.
_DEPEND_ON_PROGRAM: Final = (Cause.NO_READINESS, Cause.STOPS_TOO_EARLY, Cause.UNKNOWN)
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
    """Yield the causes of those parts of an impact that exceed the user's limits."""
    if impact.stuck:
        yield _stuck_cause(installation, workload, impact)
    if impact.full_outage_s > limits.outage_s(workload.label, impact.event):
        if impact.own_outage_s:
            yield _outage_cause(installation, workload, impact)
        else:  # its own pods were serving, but it needs a workload that was down
            yield Cause.DEPENDENCY

    # The rest explains the calls that were lost while the workload was up.
    max_lost_share = limits.share(workload.label, impact.event)
    has_limit = max_lost_share is not None
    if impact.lost_share(in_outage=False) <= (max_lost_share or 0.0):
        return
    for pod_state in impact.failures:  # the states of the pods to which these calls went
        if pod_state == "stopping":
            yield Cause.STOPS_TOO_EARLY
        elif pod_state == "starting" and unprobed_containers(installation, workload):
            yield Cause.NO_READINESS
        elif pod_state == "unreachable":
            # No manifest keeps calls away from a lost node before Kubernetes has noticed the loss,
            # so this is reported only to users who have set a limit.
            if has_limit:
                yield Cause.LOST_NODE_CALLED
        # Clients that have cached a pod's address still fail for a while after an outage. Such
        # calls need no cause of their own, unless the user has set a limit.
        elif has_limit or not impact.outage_s:
            yield Cause.UNKNOWN


def cause_at_start(installation: Installation, workload: Workload, impact: Impact) -> Cause | None:
    """Return why a workload does not come up; None if that may be the simulation's fault."""
    start_s = installation.assumptions.of(workload).start_s(workload)
    if any(allowed_start_s(container) < start_s for container in workload.containers):
        # A real program takes its own time, whatever time is assumed.
        return Cause.KILLED_AT_START if installation.is_simulated(workload) else None
    if impact.wait_reason is WaitReason.DISK:
        return Cause.ONE_DISK
    if impact.wait_reason is WaitReason.REFUSED:  # the API server refuses to create its pods
        return Cause.DOES_NOT_START
    # A lack of nodes is the user's problem only if the nodes are those of the user's cluster.
    if impact.wait_reason is WaitReason.NO_NODE and installation.cluster.is_given:
        return Cause.DOES_NOT_START
    return None


def subject_of(cause: Cause, release: Release, workload: Workload) -> Object:
    """Return the object that the user has to change."""
    subject = workload.manifest
    if cause in {Cause.BUDGET_BLOCKS, Cause.NO_BUDGET}:
        if budgets := release.budgets_of(workload):
            subject = budgets[0]
        elif budget_with_wrong_selector := meant_budget(release, workload):
            subject = budget_with_wrong_selector
    elif cause is Cause.TOO_FEW_REPLICAS and workload.autoscaler:
        subject = workload.autoscaler
    # If an operator creates the object, the user can only change its custom resource.
    return release.custom.source_of(subject)


def severity_of(
    cause: Cause, installation: Installation, workload: Workload, impact: Impact
) -> Severity:
    """Return the severity of a cause, given the impact that shows it best."""
    if cause in _NEVER_ENDS or impact.event == INSTALL or (cause is Cause.UNKNOWN and impact.stuck):
        return Severity.BROKEN
    is_assumed = cause in _DEPEND_ON_PROGRAM and installation.is_simulated(workload)
    is_unnoticed = bool(why_not_application(installation.release, workload))  # by any client
    return Severity.ADVICE if is_assumed or is_unnoticed else Severity.OUTAGE


def is_mistake(
    cause: Cause, severity: Severity, release: Release, workload: Workload, impacts: list[Impact]
) -> bool:
    """Return whether a cause is a mistake, as opposed to a choice that an author may have made.

    An author who asks for one replica accepts that it is down at times. One who asks for several
    does not want them to go down together.
    """
    if is_near_miss(cause, release, workload):
        return True
    if severity is not Severity.OUTAGE:
        return severity is Severity.BROKEN
    if cause is Cause.NOT_SPREAD and spreads_over(workload, HOSTNAME):
        # Spreading over nodes but not over zones is a choice: the cluster may have no zones.
        return any(impact.event != "zone-loss" for impact in impacts)
    return workload.replicas > 1 and cause not in CHOICES


def is_near_miss(cause: Cause, release: Release, workload: Workload) -> bool:
    """Return whether a budget or a spreading rule would prevent a cause, but for its selector."""
    if cause is Cause.NO_BUDGET:
        return meant_budget(release, workload) is not None
    return cause is Cause.NOT_SPREAD and meant_spreading(release, workload) is not None


def unprobed_containers(installation: Installation, workload: Workload) -> dict[str, int]:
    """Return the TCP port of each container behind a Service that lacks a readiness probe.

    Simulated sidecars are left out, because only the main container is assumed to start slowly.
    """
    release = installation.release
    main = release.main_container(workload)
    unprobed: dict[str, int] = {}
    for port in release.ports_of(workload):
        if port.protocol != "TCP":
            continue
        container, number = port.served_by(workload)
        may_start_slowly = container is main or installation.is_real(container["image"])
        if may_start_slowly and not container.get("readinessProbe"):
            unprobed.setdefault(container["name"], number)
    return unprobed


def _stuck_cause(installation: Installation, workload: Workload, impact: Impact) -> Cause:
    """Return why a drain or a rollout never ends."""
    release, wait_reason = installation.release, impact.wait_reason
    pods = len(impact.nodes)  # it has one entry for each pod
    if impact.event in DRAINS:
        budgets = release.budgets_of(workload)
        # The API server never evicts a pod that several budgets select.
        forbids_eviction = len(budgets) > 1 or evicted_at_once(release, workload, pods) <= 0
        # A budget is to blame if all pods are ready. If the API server refuses a new pod, the
        # budget may only be waiting for that one.
        if wait_reason is WaitReason.NONE or (
            wait_reason is WaitReason.REFUSED and forbids_eviction
        ):
            return Cause.BUDGET_BLOCKS if budgets else Cause.UNKNOWN
        return Cause.PINNED if _is_pinned(installation, workload, impact) else Cause.UNKNOWN

    max_unavailable = replaced_at_once(workload, pods)
    if wait_reason is WaitReason.DISK and max_unavailable < pods:
        return Cause.DISK_IN_ROLLOUT  # an old pod keeps the disk that the new one waits for
    has_quota = bool(release.of_kind("ResourceQuota", workload.namespace))
    lacks_room = wait_reason is WaitReason.NO_NODE or (
        wait_reason is WaitReason.REFUSED and has_quota
    )
    return Cause.NO_ROOM_FOR_SURGE if lacks_room and max_unavailable == 0 else Cause.UNKNOWN


def _outage_cause(installation: Installation, workload: Workload, impact: Impact) -> Cause:
    """Return why too few pods of a workload were serving; the first cause that fits wins."""
    if impact.event == "control-plane":  # it takes no pod away, so more of them would not help
        return Cause.UNKNOWN
    if workload.kind == "Pod":
        return Cause.NO_CONTROLLER

    release = installation.release
    pods = len(impact.nodes)  # it has one entry for each pod
    # The workload stays up while no more than this number of its pods are missing.
    spare_pods = pods - installation.assumptions.of(workload).needed(pods)
    has_disk = bool(release.disks_of(workload))
    has_probe = bool(release.main_container(workload).get("readinessProbe"))
    # The main port may be a UDP port, which `unprobed_containers` leaves out.
    is_main_unprobed = bool(main_port(installation, workload)) and not has_probe
    is_unprobed = is_main_unprobed or bool(unprobed_containers(installation, workload))

    if impact.event in ROLLOUTS:
        max_unavailable = replaced_at_once(workload, pods)
        if max_unavailable <= spare_pods:
            # The strategy keeps enough pods, unless new ones count as ready before they serve.
            if is_unprobed or (impact.event == "bad-rollout" and not has_probe):
                return Cause.NO_READINESS
            return Cause.UNKNOWN
        # Another strategy helps if it can add a pod first, or take fewer away. With a disk it
        # would not, because the new pod could not get that.
        if not has_disk and (workload.kind == "Deployment" or max_unavailable > 1):
            return Cause.STRATEGY
    if has_disk:
        return Cause.ONE_DISK
    # A rollout takes no node away, but the nodes of a DaemonSet decide how many pods it has.
    do_nodes_matter = impact.event not in ROLLOUTS or workload.kind == "DaemonSet"
    if do_nodes_matter and _is_pinned(installation, workload, impact):
        return Cause.PINNED
    if not spare_pods:
        return Cause.TOO_FEW_REPLICAS
    if impact.event in LOSSES and impact.struck > spare_pods:  # the pods on the lost nodes
        return Cause.NOT_SPREAD
    if impact.event in DRAINS and evicted_at_once(release, workload, pods) > spare_pods:
        return Cause.NO_BUDGET
    # Without a probe, a budget counts new pods as available before they serve.
    return Cause.NO_READINESS if impact.event in DRAINS and is_unprobed else Cause.UNKNOWN


def replaced_at_once(workload: Workload, pods: int) -> int:
    """Return how many pods a rollout may take away before a new one is ready."""
    spec = workload.manifest["spec"]
    if workload.kind != "Deployment":
        limit = field(spec, "updateStrategy", "rollingUpdate", "maxUnavailable", default=1)
        if workload.kind == "StatefulSet":  # it rounds a percentage down, but not to zero
            return max(1, scaled_value(limit, pods, round_up=False))
        return max(0, scaled_value(limit, pods, round_up=True))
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
        else:  # a budget with neither field allows no eviction
            least = scaled_value(spec.get("minAvailable", total), total, round_up=True)
            allowed.append(total - least)
    return min(allowed)


def _is_pinned(installation: Installation, workload: Workload, impact: Impact) -> bool:
    """Return whether selectors confine a workload to one node, or in a zone loss to one zone."""
    nodes = installation.cluster.nodes_for(workload)
    places = {node.zone if impact.event == "zone-loss" else node.name for node in nodes}
    return len(places) == 1 and len(nodes) < len(installation.cluster.nodes)


def title_of(cause: Cause, installation: Installation, workload: Workload, impact: Impact) -> str:
    """Return the cause as a sentence without a full stop."""
    release, name = installation.release, workload.label
    start_s = installation.assumptions.of(workload).start_s(workload)
    pods = len(impact.nodes)
    budgets = release.budgets_of(workload)
    rules = listed(f"{pdb['metadata']['name']} ({rule_of(pdb)})" for pdb in budgets)
    disks = [claim["metadata"]["name"] for claim in release.disks_of(workload)]
    disk = f"the ReadWriteOnce volume {listed(disks)}" if disks else "a volume"
    strategy = field(workload.manifest, "spec", "strategy", "type")
    has_hook = any(field(container, "lifecycle", "preStop") for container in workload.containers)
    is_zonal = impact.event == "zone-loss"
    no_budget = f"{name} has no PodDisruptionBudget"
    if budget_with_wrong_selector := meant_budget(release, workload):
        no_budget = budget_miss(budget_with_wrong_selector, workload)
    disk_user = f"{name} has a single replica, and" if workload.replicas == 1 else name
    titles = {
        Cause.KILLED_AT_START: (
            f"the probes of {name} kill it before its {start_s:g} s start is over"
        ),
        Cause.DOES_NOT_START: f"{name} does not start: {impact.stuck}",
        Cause.NO_CONTROLLER: f"{name} is a pod without a controller, so nothing replaces it",
        Cause.BUDGET_BLOCKS: (
            f"the PodDisruptionBudgets {rules} overlap, so no pod of {name} can ever be evicted"
            if len(budgets) > 1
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
            f"{disk_user} depends on {disk}, which only one node in one zone can use at a time"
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
    """Return the title of `Cause.NOT_SPREAD`: why too many pods were on one node or in one zone."""
    is_zonal = impact.event == "zone-loss"
    if rule_with_wrong_selector := meant_spreading(release, workload):
        description, _corrected_field = rule_with_wrong_selector
        return description
    if spreads_over(workload, ZONE if is_zonal else HOSTNAME):
        where = "in one zone" if is_zonal else "on one node"
        return f"the rules that spread the pods of {workload.label} leave too many of them {where}"
    if is_zonal and spreads_over(workload, HOSTNAME):
        return f"the pods of {workload.label} are kept on different nodes, but not zones"
    is_on_several_nodes = len(set(impact.nodes)) > 1
    where = "in different zones" if is_zonal and is_on_several_nodes else "on different nodes"
    return f"nothing keeps the pods of {workload.label} {where}"
