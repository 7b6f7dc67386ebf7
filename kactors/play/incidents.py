"""Incidents for training: each breaks a healthy cluster, and can be repaired with kubectl.

All of them begin with the same cluster. The calls of ``web`` measure what users notice. An incident
is solved when its `Incident.solved` is true and calls have been served for a while.
"""

from __future__ import annotations

import secrets  # noqa: TID251 - live-only module: which incident it is must be a surprise
from collections.abc import Callable
from typing import Any, Final

import attrs

from kactors.api.objects import Object, field
from kactors.cluster.topology import Topology
from kactors.play.errors import CannotPlay
from kactors.scenario.clients import Calls
from kactors.scenario.runner.view import View
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Apply, Cordon, Drain, Patch, Scale, SetImage, Step
from kactors.scenario.workload import deployment, disruption_budget, service
lazy from kactors.play.opening import Opening
lazy from kactors.play.played_cluster import PlayedCluster

_NODES: Final = tuple(f"n{number}" for number in range(1, 7))
_BREAKS_S: Final = 5.0
#: Time for which calls must be served until an incident counts as repaired.
_HELD_S: Final = 10.0
#: The age of an incident when the player is alerted.
AHEAD_S: Final = 45.0


def _n1_is_empty(view: View) -> bool:
    """Return whether no pod of web is left on n1."""
    return not any(
        name.startswith("web-") and field(pod, "spec", "nodeName", default="") == "n1"
        for (_, name), pod in view.truth.objects("pods").items()
    )


@attrs.frozen
class Incident:
    """One outage.

    Attributes:
        symptom: the description for users at the beginning.
        cause: the explanation at the end.
        remedy: the command that mends it fastest.
        script: the steps and faults that cause the problem.
        solved: the conditions of the solution, besides successful calls.
    """

    name: str
    symptom: str
    cause: str
    remedy: str
    script: tuple[Step, ...]
    solved: Callable[[View], bool] = lambda _view: True


def _release(at_s: float = _BREAKS_S + 2) -> SetImage:
    """Return the release of a new version, for which all pods are replaced."""
    return SetImage("web", image="web:2", at_s=at_s)


def _new_object(api_version: str, kind: str, name: str, **fields: Any) -> Object:
    metadata = {"name": name, **fields.pop("metadata", {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


_DOWN: Final = "Users report that the shop is down: calls of the Service web fail."
_WEBHOOK: Final = _new_object(
    "admissionregistration.k8s.io/v1",
    "ValidatingWebhookConfiguration",
    "image-policy",
    webhooks=[
        {
            "name": "image-policy.example.com",
            "clientConfig": {"service": {"namespace": "default", "name": "image-policy"}},
            "rules": [
                {
                    "apiGroups": [""],
                    "apiVersions": ["v1"],
                    "resources": ["pods"],
                    "operations": ["CREATE"],
                }
            ],
            "failurePolicy": "Fail",
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "timeoutSeconds": 5,
        }
    ],
)
_QUOTA: Final = _new_object(
    "v1",
    "ResourceQuota",
    "team-budget",
    metadata={"namespace": "default"},
    spec={"hard": {"pods": "0"}},
)
_TAINT: Final = {"spec": {"taints": [{"key": "maintenance", "effect": "NoExecute"}]}}
_URGENT: Final = _new_object("scheduling.k8s.io/v1", "PriorityClass", "urgent", value=1_000_000)
_BATCH: Final = deployment(
    "batch",
    6,
    template={
        "metadata": {"labels": {"app": "batch"}},
        "spec": {
            "priorityClassName": "urgent",
            "topologySpreadConstraints": [
                {
                    "maxSkew": 1,
                    "topologyKey": "kubernetes.io/hostname",
                    "whenUnsatisfiable": "DoNotSchedule",
                    "labelSelector": {"matchLabels": {"app": "batch"}},
                }
            ],
            "containers": [
                {"name": "batch", "image": "batch:1", "resources": {"requests": {"cpu": "3900m"}}}
            ],
        },
    },
)
_MEMORY: Final = {
    "spec": {
        "template": {
            "spec": {"containers": [{"name": "web", "resources": {"requests": {"memory": "1Ti"}}}]}
        }
    }
}

INCIDENTS: Final = (
    Incident(
        "webhook", _DOWN,
        "An admission webhook has to admit every new pod, and its Service does not exist: "
        "the new version's pods cannot be created.",
        "kubectl delete validatingwebhookconfiguration image-policy",
        (Apply((_WEBHOOK,), at_s=_BREAKS_S), _release()),
    ),
    Incident(
        "selector", _DOWN,
        "The Service selects pods with a label that none has, so it has no endpoints.",
        "kubectl set selector service web app=web",
        (Patch("web", kind="services", patch={"spec": {"selector": {"app": "shop"}}},
               at_s=_BREAKS_S),),
    ),
    Incident(
        "image", _DOWN,
        "The new version's image does not exist, and the Deployment replaces all pods at once.",
        "kubectl rollout undo deployment web",
        (SetImage("web", image="web:latst", behaviour={"image-tags": "1 2"}, at_s=_BREAKS_S),),
    ),
    Incident(
        "dns", _DOWN,
        "CoreDNS was scaled to 0: no pod can look up the Service's name.",
        "kubectl -n kube-system scale deployment coredns --replicas 2",
        (Scale("coredns", namespace="kube-system", replicas=0, at_s=_BREAKS_S),),
    ),
    Incident(
        "cordon", _DOWN,
        "All nodes are cordoned, and a new version was released: its pods have nowhere to go.",
        "kubectl uncordon n1 n2 n3 n4 n5 n6",
        (*(Cordon(name, at_s=_BREAKS_S) for name in _NODES), _release()),
    ),
    Incident(
        "quota", _DOWN,
        "A ResourceQuota allows no pods in the namespace: those of the new version are refused.",
        "kubectl delete resourcequota team-budget",
        (Apply((_QUOTA,), at_s=_BREAKS_S), _release()),
    ),
    Incident(
        "taint", _DOWN,
        "All nodes have a taint that evicts every pod without a toleration for it.",
        "kubectl taint nodes --all maintenance-",
        tuple(Patch(name, kind="nodes", namespace="", patch=_TAINT, at_s=_BREAKS_S)
              for name in _NODES),
    ),
    Incident(
        "priority", _DOWN,
        "A batch job with a higher priority takes the CPU of every node; web was preempted.",
        "kubectl scale deployment batch --replicas 0",
        (Apply((_URGENT,), at_s=_BREAKS_S), Apply((_BATCH,), at_s=_BREAKS_S + 2)),
    ),
    Incident(
        "memory", _DOWN,
        "The new version requests 1 TiB of memory: it fits on no node.",
        "kubectl rollout undo deployment web",
        (Patch("web", patch=_MEMORY, at_s=_BREAKS_S),),
    ),
    Incident(
        "drain",
        "The machine of node n1 has to be replaced. Its drain has hung for a while: get the pods "
        "of web off n1, and keep the shop up.",
        "A PodDisruptionBudget demands all 6 pods of web, so that none may ever be evicted.",
        "kubectl scale deployment web --replicas 7",
        (Apply((disruption_budget("web", 6),), at_s=_BREAKS_S),
         Drain("n1", at_s=_BREAKS_S + 2, patience_s=1e6, may_fail=True)),
        solved=_n1_is_empty,
    ),
)  # fmt: skip


def _healthy_cluster() -> Scenario:
    """Return the cluster that all incidents begin with."""
    web = deployment(
        "web",
        6,
        strategy={"type": "Recreate"},
        container={"resources": {"requests": {"cpu": "200m"}}},
    )
    return Scenario(
        name="incident",
        topology=Topology.of(masters=3, nodes=len(_NODES)),
        workload=(web, service("web")),
        calls=(Calls("web"),),
        chaos_s=60.0,
    )


def incident_numbered(number: str) -> Incident:
    """Return an incident by its number, from 1 on, or its name; any for ``0``.

    Raises:
        CannotPlay: the incident does not exist.
    """
    for position, incident in enumerate(INCIDENTS, 1):
        if number in {incident.name, str(position)}:
            return incident
    if number != "0":
        raise CannotPlay(f"there is no incident {number!r}: give a number up to {len(INCIDENTS)}")
    return secrets.choice(INCIDENTS)


def rehearsal(number: str) -> Opening:
    """Return the cluster of an incident, with its fault. Raises: as `incident_numbered`."""
    incident = incident_numbered(number)
    return Opening(_healthy_cluster(), incident=incident, notes=(incident.symptom,))


def standing(played: PlayedCluster, *, tell: bool = False) -> dict[str, Any]:
    """Return the status of an incident; its cause once it is repaired, or if requested.

    Raises:
        CannotPlay: no incident is being rehearsed.
    """
    if played.incident is None:
        raise CannotPlay("this session has no incident: start with `kactors play --incident`")
    incident, begun_s = played.incident
    since_s = begun_s + _BREAKS_S
    samples = [sample for sample in played.environment.timeline.samples if sample.at_s >= since_s]
    bad = [sample.at_s for sample in samples if _failed_call_count(sample.calls.get("web", {}))]
    quiet_s = played.now_s - max(bad, default=since_s)
    mended = quiet_s >= _HELD_S and incident.solved(played.environment.view())
    result: dict[str, Any] = {
        "symptom": incident.symptom,
        "mended": mended,
        "felt_s": len(bad),
        "since_s": round(max(played.now_s - since_s, 0.0), 1),
    }
    if mended or tell:
        result |= {"name": incident.name, "cause": incident.cause, "remedy": incident.remedy}
    return result


def _failed_call_count(calls: dict[str, int]) -> int:
    return sum(count for outcome, count in calls.items() if outcome != "served")
