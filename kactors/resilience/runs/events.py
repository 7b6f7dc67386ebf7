"""The events that every production cluster sees, as scenarios for an installed release."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

import attrs

from kactors.api.behaviour_annotations import PREFIX
from kactors.api.meta import name_of
from kactors.api.objects import Object, field, put
from kactors.faults.host import Bounce
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At, For
from kactors.resilience.inputs.lifecycle import ROLLBACK, UPGRADE
from kactors.resilience.inputs.release import PREFERRED, Identity, Workload, identity_of
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.upgrades import Upgrade, self_upgrade
from kactors.scenario.clients import Calls
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.node_steps import DrainInTurn
from kactors.scenario.script.steps import Drain, Patch, Step

#: The events, in the order of the table's columns, each with its name in a sentence.
EVENTS: Final = {
    "rollout": "a rollout",
    "bad-rollout": "a rollout that never becomes ready",
    "drain": "a drain",
    "drain-all": "a drain of all nodes in turn",
    "node-loss": "the loss of a node",
    "zone-loss": "the loss of a zone",
    "control-plane": "the loss of the control plane",
}
#: The further events of a release that replaces an old one.
CHANGES: Final = {
    UPGRADE: "the upgrade from the old release",
    ROLLBACK: "the rollback to the old release",
}
ALL_EVENTS: Final = EVENTS | CHANGES
ROLLOUTS: Final = ("rollout", "bad-rollout", *CHANGES)
DRAINS: Final = ("drain", "drain-all")
LOSSES: Final = ("node-loss", "zone-loss")

#: Clients call for this long before an event begins.
BEGIN_S: Final = 2
#: This long after its loss a node is marked as not ready, and its pods get no calls any more.
NOTICED_S: Final = 70
#: A loss lasts this long, or until slow pods have had the time to replace those that it evicts.
LOSS_S: Final = 900
_EVICTED_S: Final = NOTICED_S + 300
CONTROL_PLANE_LOSS_S: Final = 120
#: The image of a version that starts and never listens.
BAD_IMAGE: Final = "never-ready:1"
#: No run lasts longer, however slow its pods are.
_LONGEST_S: Final = 4 * 3600
#: Calls per second to each Service. A pod that stops too early loses calls for about a second.
_PLANNED_RATE: Final = 12.0
_UNPLANNED_RATE: Final = 2.0
_CALLERS_MAX: Final = 6

Placement = Mapping[str, Sequence[str]]
"""The node of each pod of a workload, by the workload's label."""
Refused = Collection[Identity]
"""The identities of the objects that Helm could not create. Such a Service gets no calls."""


@attrs.frozen
class Event:
    """One run of an event.

    Attributes:
        kind: a key of `ALL_EVENTS`.
        place: the node or the zone that it strikes, if it is one.
        tested: the labels of the workloads to which it applies.
        hosts: the hosts that it takes down.
        prelude: the steps that lead from the installed release to its beginning.
        moved: the labels of the workloads whose port it changes.
        spared: the labels of the workloads whose pods its drains leave alone.
    """

    kind: str
    place: str
    tested: tuple[str, ...]
    scenario: Scenario
    hosts: tuple[str, ...] = ()
    prelude: tuple[Step, ...] = ()
    moved: tuple[str, ...] = ()
    spared: tuple[str, ...] = ()

    @property
    def description(self) -> str:
        """The event in a sentence, with its place."""
        text = ALL_EVENTS[self.kind]
        if self.kind == "drain":
            return f"{text} of node {self.place}"
        return f"{text.replace(' a ', ' ')} {self.place}" if self.place else text


def events_for(
    installation: Installation, placement: Placement, refused: Refused
) -> Iterator[Event]:
    """Yield the runs that are needed for each event to strike each workload where it hurts most.

    Args:
        placement: of the workloads that have come up.
    """
    plan = _Planner(installation, placement, refused)
    release = installation.release
    zones = {node.name: node.zone for node in installation.cluster.nodes}
    rolling = [w for w in release.workloads if w.label in placement and w.rolls_out]
    if steps := self_upgrade(installation, [(w, plan.rollout(w)) for w in rolling], BEGIN_S):
        yield plan.event("rollout", steps=steps, only=rolling)
    # Without a probe or a client, a version that does not work cannot be told from one that does.
    observed = [
        workload
        for workload in rolling
        if release.ports_of(workload)
        or release.main_container(workload).keys() & {"readinessProbe", "startupProbe"}
    ]
    if observed:
        yield plan.event("bad-rollout", steps=map(_bad_rollout, observed), only=observed)
    worst_nodes = _worst_places(placement)
    yield from plan.drains(worst_nodes)
    yield from plan.drains_without_rivals()
    for node in worst_nodes:
        yield plan.event("node-loss", node, hosts=(node,))
    by_zone = {label: [zones[node] for node in nodes] for label, nodes in placement.items()}
    for zone in _worst_places(by_zone) if len({*zones.values()}) > 1 else ():
        yield plan.event("zone-loss", zone, hosts=[node for node in zones if zones[node] == zone])
    yield plan.event("control-plane", hosts=installation.cluster.topology.master_names)


def changes_for(upgrade: Upgrade, labels: Collection[str], refused: Refused) -> Iterator[Event]:
    """Yield the upgrade from the old release and its rollback, under calls to their common ports.

    Args:
        labels: those of the workloads that have come up in both releases.
    """
    plan = _Planner(upgrade.new, dict.fromkeys(labels, ()), refused)
    common = {port.address for port in upgrade.old.release.ports if not port.is_broken}
    moved = tuple(
        after.label
        for before, after in upgrade.pairs
        if main_port(upgrade.old, before) != main_port(upgrade.new, after)
    )
    for kind in CHANGES:
        event = plan.event(kind, steps=upgrade.steps(BEGIN_S, rollback=kind == ROLLBACK))
        calls = [c for c in event.scenario.calls if (c.service, c.port, c.protocol) in common]
        start = upgrade.scenario if kind == UPGRADE else upgrade.new.scenario
        scenario = attrs.evolve(
            start, name=kind, script=event.scenario.script, calls=calls, chaos_s=_LONGEST_S
        )
        prelude = tuple(upgrade.steps(BEGIN_S)) if kind == ROLLBACK else ()
        yield attrs.evolve(event, scenario=scenario, prelude=prelude, moved=moved)


def main_port(installation: Installation, workload: Workload) -> tuple[int, str] | None:
    """Return the number and the protocol of the port by which a workload is seen to serve."""
    main = installation.release.main_container(workload)
    for port in installation.release.ports_of(workload):
        container, number = port.served_by(workload)
        # The runtime knows only the TCP ports of real programs.
        if container is main and (
            port.protocol == "TCP" or not installation.is_real(main["image"])
        ):
            return number, port.protocol
    return None


def _worst_places(placement: Placement) -> list[str]:
    """Return few places among which each workload has one with the most of its pods."""
    worst = []
    for places in placement.values():
        counts = Counter(places)
        worst.append([place for place in counts if counts[place] == max(counts.values())])
    chosen: list[str] = []
    while worst := [places for places in worst if not set(chosen) & set(places)]:
        chosen.append(Counter(place for places in worst for place in places).most_common(1)[0][0])
    return chosen


@attrs.frozen
class _Planner:
    installation: Installation
    placement: Placement
    refused: Refused

    def event(
        self,
        kind: str,
        place: str = "",
        *,
        steps: Iterator[Step] | Sequence[Step] = (),
        hosts: Sequence[str] = (),
        only: Sequence[Workload] = (),
    ) -> Event:
        loss_s = max(LOSS_S, _EVICTED_S + self.installation.start_s)
        down = For(CONTROL_PLANE_LOSS_S if kind == "control-plane" else loss_s)
        scenario = attrs.evolve(
            self.installation.scenario,
            name=f"{kind}-{place}" if place else kind,
            script=tuple(steps),
            faults=FaultPlan(tuple(Bounce(host, start=At(BEGIN_S), end=down) for host in hosts)),
            calls=tuple(self._calls(hosts)),
            chaos_s=BEGIN_S + down.seconds if hosts else _LONGEST_S,
        )
        tested = tuple(workload.label for workload in only) or tuple(self.placement)
        return Event(kind, place, tested, scenario, tuple(hosts))

    def drains(self, nodes: Sequence[str], only: Sequence[Workload] = ()) -> Iterator[Event]:
        """Yield the drain of each of some nodes, and that of all nodes in turn."""
        for node in nodes:
            drain = Drain(node, at_s=BEGIN_S, patience_s=_LONGEST_S)
            yield self.event("drain", node, steps=[drain], only=only)
        every = self.installation.cluster.topology.node_names
        in_turn = DrainInTurn(every, at_s=BEGIN_S, patience_s=_LONGEST_S)
        yield self.event("drain-all", steps=[in_turn], only=only)

    def drains_without_rivals(self) -> Iterator[Event]:
        """Yield the drains in which a workload is the first to use a budget that it shares."""
        release = self.installation.release
        budgets = {
            workload: set(map(identity_of, release.budgets_of(workload)))
            for workload in release.workloads
            if workload.label in self.placement
        }
        for workload, own in budgets.items():
            rivals = tuple(w.label for w in budgets if w is not workload and own & budgets[w])
            if rivals and workload.replicas > 1:
                nodes = _worst_places({workload.label: self.placement[workload.label]})
                for event in self.drains(nodes, only=[workload]):
                    yield attrs.evolve(event, spared=rivals)

    def _calls(self, lost: Sequence[str]) -> Iterator[Calls]:
        """Yield the clients: on nodes that stay up, since a lost client complains to nobody."""
        names = self.installation.cluster.topology.node_names
        callers = [name for name in names if name not in lost][-_CALLERS_MAX:] or names
        rate = _UNPLANNED_RATE if lost else _PLANNED_RATE
        ports = [
            port
            for port in self.installation.release.ports
            if not port.is_broken and identity_of(port.service) not in self.refused
        ]
        sharing = Counter(port.host for port in ports)
        for port in ports:
            if all(workload.label in self.placement for workload in port.workloads):
                period_s = len(callers) * sharing[port.host] / rate
                yield Calls(
                    port.host,
                    callers,
                    port=port.called_port,
                    protocol=port.protocol,
                    period_s=round(period_s, 3),
                )

    def rollout(self, workload: Workload) -> Patch:
        """Return the step of ``kubectl rollout restart``."""
        annotations = {"kubectl.kubernetes.io/restartedAt": "2000-01-01T00:00:00Z"}
        template: Object = {"metadata": {"annotations": annotations}}
        is_unlucky = self.installation.assumptions.of(workload).placement == "unlucky"
        if is_unlucky and self.installation.release.disks_of(workload):
            # For a disk, bad luck is the opposite of crowding: a new pod on another node.
            away = [
                {"key": "metadata.name", "operator": "NotIn", "values": [node]}
                for node in dict.fromkeys(self.placement[workload.label])
            ]
            if not field(workload.spec, "affinity", "podAffinity"):
                preferences = [{"weight": 100, "preference": {"matchFields": away}}]
                put(template, preferences, "spec", "affinity", "nodeAffinity", PREFERRED)
        return _patch_template(workload, template)


def _bad_rollout(workload: Workload) -> Patch:
    """Return the change to a version that starts and never listens; it is always simulated."""
    main = workload.spec["containers"]
    containers = [{"name": container["name"], "image": BAD_IMAGE} for container in main]
    metadata = {"annotations": {f"{PREFIX}up-seconds": "never"}}
    return _patch_template(workload, {"metadata": metadata, "spec": {"containers": containers}})


def _patch_template(workload: Workload, template: Object) -> Patch:
    return Patch(
        name_of(workload.manifest),
        kind=f"{workload.kind.lower()}s",
        namespace=workload.namespace,
        patch={"spec": {"template": template}},
        at_s=BEGIN_S,
    )
