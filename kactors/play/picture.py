"""The state of a cluster for the page, and its changes."""

from typing import Any, Final

from kactors.api.meta import is_being_deleted, is_true
from kactors.api.objects import Object, field
from kactors.play.played_cluster import PlayedCluster
from kactors.scenario.runner.ground_truth import Change

#: States of pods, as single letters: that is most of what goes over the wire.
_PHASES: Final = {"Succeeded": "s", "Failed": "f", "Unknown": "f"}


def pod_state(pod: Object) -> str:
    """Return a pod's state: ``p`` without a node, ``c`` created, ``r`` running, ``R`` ready.

    ``t`` means terminating, ``s`` succeeded, ``f`` failed.
    """
    phase = field(pod, "status", "phase", default="Pending")
    if phase in _PHASES:
        return _PHASES[phase]
    if is_being_deleted(pod):
        return "t"
    if phase == "Running":
        return "R" if is_true(pod, "Ready") else "r"
    return "c" if field(pod, "spec", "nodeName", default="") else "p"


def node_and_state(pod: Object | None) -> list[str] | None:
    """Return a pod's entry in the map; None if it was deleted."""
    return None if pod is None else [field(pod, "spec", "nodeName", default=""), pod_state(pod)]


def node_state(node: Object) -> str:
    """Return a node's state: ``u`` up, ``c`` cordoned, ``n`` not ready."""
    cordoned = field(node, "spec", "unschedulable", default=False)
    return "n" if not is_true(node, "Ready") else "c" if cordoned else "u"


class Picture:
    """Records the changes of pods and nodes.

    Args:
        played: the cluster, before it starts.
    """

    def __init__(self, played: PlayedCluster) -> None:
        self._played = played
        self._pods: dict[str, list[str] | None] = {}
        self._nodes: dict[str, str] = {}
        self._hosts = ""
        played.environment.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        after = change.after
        if change.resource == "pods":
            self._pods[f"{change.namespace}/{change.name}"] = node_and_state(after)
        elif change.resource == "nodes":
            self._nodes[change.name] = "x" if after is None else node_state(after)

    def whole(self) -> dict[str, Any]:
        """Return the complete state, for a newly opened page."""
        played = self._played
        truth, environment = played.environment.truth, played.environment
        topology = played.scenario.topology
        zones = environment.timeline.zones
        pods = {"/".join(key): node_and_state(pod) for key, pod in truth.objects("pods").items()}
        return {
            "scenario": played.scenario.name,
            "seed": played.seed,
            "hosts": [
                [name, zones[name], name in topology.master_names] for name in played.scenario.hosts
            ],
            "states": self._host_states(),
            "pods": pods,
            **self.now(),
        }

    def changes(self) -> dict[str, Any]:
        """Return what has changed since the last call."""
        picture: dict[str, Any] = self.now()
        if self._pods:
            picture["pods"], self._pods = self._pods, {}
        hosts = self._host_states()
        if hosts != self._hosts:
            picture["states"] = self._hosts = hosts
        return picture

    def now(self) -> dict[str, Any]:
        """Return the time, the leaders, and the active faults."""
        played = self._played
        observer, environment = played.cluster.observer, played.environment
        return {
            "now_s": round(played.now_s, 3),
            "zero_s": round(played.now_ns / 1e9 - played.now_s, 3),
            "now_ns": played.now_ns,
            "revision": played.revision,
            "leaders": [
                observer.etcd_leader() or "",
                observer.scheduler_leader() or "",
                observer.controller_manager_leader() or "",
            ],
            "faults": [
                [span.fault, list(span.hosts), round(span.begin_s, 1)]
                for span in played.faults()
                if span.end_s is None
            ],
            "violations": [violation.text for violation in environment.violations],
            "ended": played.ended,
            "incident": played.incident is not None,
        }

    def _host_states(self) -> str:
        """Return the states of all hosts, one letter for each.

        ``u`` up, ``c`` cordoned, ``n`` not ready, ``p`` paused, ``d`` down, ``x`` without a Node.
        """
        hosts, nodes = self._played.environment.world.hosts, self._nodes
        masters = self._played.scenario.topology.master_names
        return "".join(
            "d"
            if not (machine := hosts[name].machine).up
            else "p"
            if machine.paused
            else "u"
            if name in masters
            else nodes.get(name, "x")
            for name in self._played.scenario.hosts
        )


def event_row(event: Object) -> dict[str, Any]:
    """Return an Event as a row of the page's list."""
    about = event.get("involvedObject") or event.get("regarding") or {}
    return {
        "at": str(event.get("lastTimestamp") or event.get("eventTime") or ""),
        "type": event.get("type", ""),
        "reason": event.get("reason", ""),
        "about": f"{about.get('kind', '')} {about.get('namespace', '')}/{about.get('name', '')}",
        "text": event.get("message") or event.get("note") or "",
        "count": event.get("count") or 1,
    }
