"""Finds the volumes of a run that went where a cloud's disk could not have gone.

The default StorageClass of scenarios is like a shared file system: its volumes need no attachment
and belong to no zone. That hides two well-known failures, so a run in which it mattered says so.
"""

from collections.abc import Iterator
from itertools import pairwise
from math import inf
from typing import NamedTuple

from kactors.api.meta import uid_of
from kactors.api.objects import field
from kactors.api.pods import is_terminal
from kactors.cluster.builtin_manifests import DEFAULT_STORAGE_CLASS
from kactors.evidence.notice import Notice
from kactors.node.claimed_volumes import claims_of
from kactors.node.pods.volumes import as_mounted
from kactors.scenario.runner.run_environment import RunEnvironment


class _Use(NamedTuple):
    """The time in which a pod had a volume on a node."""

    begin_ns: float
    end_ns: float
    node: str
    waits: bool = True  # a pod that does not mount the volume does not wait for its attachment


def lenient_volumes(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield a gap for each way in which the default StorageClass was kinder than a disk."""
    if len(environment.workload) == len(environment.scenario.workload):
        return  # the scenario has chosen its own class
    shared, moved = [], []
    hosts = environment.world.hosts
    for claim, uses in _uses_of_claims(environment).items():
        pairs = list(pairwise(sorted(use for use in uses if use.node in hosts)))
        if any(a.node != b.node and b.waits and b.begin_ns < a.end_ns for a, b in pairs):
            shared.append(claim)
        elif any(
            hosts[one.node].machine.zone != hosts[other.node].machine.zone for one, other in pairs
        ):
            moved.append(claim)
    for claims, feature, event, on_a_cloud in (
        (shared, "multi-attach", "was used on two nodes at once", "causes a Multi-Attach error"),
        (moved, "zonal-disks", "followed its pod to another zone", "stays in its zone"),
    ):
        if claims:
            more = f" (like {len(claims) - 1} more)" if claims[1:] else ""
            yield Notice(
                "not-simulated",
                f"the ReadWriteOnce PVC {claims[0]}{more} {event}, which the default StorageClass "
                f"allows; a cloud's disk {on_a_cloud}. To test that, add zonal_disks() to the "
                "workload, or `zonalDisks: zonal` in YAML",
                feature=feature,
            )


def _uses_of_claims(environment: RunEnvironment) -> dict[str, list[_Use]]:
    """Return the uses of each ReadWriteOnce PVC of the default class, by its namespace and name."""
    records = environment.records
    uses: dict[tuple[str, str], list[_Use]] = {}
    for key in records.names("persistentvolumeclaims"):
        change = records.history("persistentvolumeclaims", *key)[-1]
        # The records lack changes of a PVC's spec, such as the default class that came later.
        stored = environment.truth.get("persistentvolumeclaims", *key)
        spec = (stored or change.before or {}).get("spec") or {}
        is_shared = any(mode.endswith("Many") for mode in spec.get("accessModes") or ())
        if spec.get("storageClassName") == DEFAULT_STORAGE_CLASS and not is_shared:
            uses[key] = []
    for namespace, name in records.names("pods") if uses else ():
        by_uid: dict[str, _Use] = {}
        claims: dict[str, dict[str, bool]] = {}
        for change in records.history("pods", namespace, name):
            pod = change.after or change.before or {}
            uid = uid_of(pod)
            if uid not in by_uid and field(pod, "status", "phase") == "Running":
                by_uid[uid] = _Use(change.at_ns, inf, pod["spec"]["nodeName"])
                mounted = dict(claims_of(as_mounted(pod))).values()
                claims[uid] = {claim: claim in mounted for _, claim in claims_of(pod)}
            elif uid in by_uid and (change.after is None or is_terminal(pod)):
                by_uid[uid] = by_uid[uid]._replace(end_ns=min(by_uid[uid].end_ns, change.at_ns))
        for uid, use in by_uid.items():
            for claim, waits in claims[uid].items():
                uses.get((namespace, claim), []).append(use._replace(waits=waits))
    return {"/".join(key): claim_uses for key, claim_uses in uses.items()}
