"""The pods of workloads, created by the same functions as in a cluster."""

from collections.abc import Iterable, Iterator
from typing import Final

from kactors.api.defaults import default_pod_resources
from kactors.api.meta import key_of, name_of, namespace_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.registry import REGISTRY
from kactors.client.control import pod_from_template
from kactors.controllers.cronjob.decisions import job_of
from kactors.controllers.daemonset.decisions import fitness, pod_template_for
from kactors.controllers.deployment.revisions import new_replica_set
from kactors.controllers.deployment.rolling import limits_of
from kactors.controllers.history import new_revision
from kactors.controllers.job.controller import pod_template
from kactors.controllers.persistentvolume.ephemeral import ephemeral_claims
from kactors.controllers.statefulset.identity import claims_of, first_ordinal, new_pod

#: The kinds that create pods.
WORKLOADS: Final = (
    "CronJob",
    "DaemonSet",
    "Deployment",
    "Job",
    "Pod",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
)


def with_defaults(obj: Object) -> Object:
    """Return a copy of an object with the defaults of its kind."""
    defaulted: Object = deep_copy(obj)
    REGISTRY.of_object(obj).strategy.default(defaulted)
    if defaulted["kind"] == "Pod":  # an apiserver does this only when it stores the pod
        default_pod_resources(defaulted["spec"], all_limits=False)
    return defaulted


def expand(obj: Object, nodes: Iterable[Object]) -> Iterator[Object]:
    """Yield the objects that a workload creates, including its pods, with names.

    Args:
        obj: an object such as a Deployment, Job or pod; for a CronJob, one Job is created.
        nodes: the nodes of the cluster, which determine the pods of a DaemonSet.
    """
    kind = obj["kind"]
    obj = with_defaults(obj)
    obj["metadata"].setdefault("uid", f"{kind}/{namespace_of(obj)}/{name_of(obj)}")
    for expanded in [obj] if kind == "Pod" else _EXPANSIONS[kind](obj, nodes):
        if expanded["kind"] != "Pod":
            yield expanded
            continue
        pod = with_defaults(expanded)
        pod["metadata"].pop("generateName", None)
        pod["metadata"]["uid"] = f"new/{namespace_of(pod)}/{name_of(pod)}"
        yield from ephemeral_claims(pod)
        yield pod


def _pods_of_deployment(deployment: Object, nodes: Iterable[Object]) -> Iterator[Object]:
    replicas = deployment["spec"]["replicas"]
    replica_set = new_replica_set(deployment, 1, limits_of(deployment), replicas)
    replica_set["metadata"]["uid"] = f"ReplicaSet/{namespace_of(deployment)}/{name_of(replica_set)}"
    yield from _pods_of_replica_set(replica_set, nodes, name_of(deployment))


def _pods_of_replica_set(
    replica_set: Object, _nodes: Iterable[Object], name: str = ""
) -> Iterator[Object]:
    yield replica_set
    for number in range(1, replica_set["spec"]["replicas"] + 1):
        pod = pod_from_template(replica_set["spec"]["template"], replica_set)
        yield _with_name(pod, f"{name or name_of(replica_set)}-{number}")


def _pods_of_stateful_set(stateful_set: Object, _nodes: Iterable[Object]) -> Iterator[Object]:
    yield stateful_set
    revision = new_revision(stateful_set, 1)
    first = first_ordinal(stateful_set)
    for ordinal in range(first, first + stateful_set["spec"]["replicas"]):
        yield from claims_of(stateful_set, ordinal)
        yield {"apiVersion": "v1", "kind": "Pod", **new_pod(stateful_set, revision, ordinal)}


def _pods_of_daemon_set(daemon_set: Object, nodes: Iterable[Object]) -> Iterator[Object]:
    for node in nodes:
        if fitness(daemon_set, node).should_run:
            template = pod_template_for(daemon_set, name_of(node), {})
            yield _with_name(
                pod_from_template(template, daemon_set), f"{name_of(daemon_set)}-{name_of(node)}"
            )


def _pods_of_job(job: Object, _nodes: Iterable[Object]) -> Iterator[Object]:
    completions = field(job, "spec", "completions")
    count = job["spec"]["parallelism"]
    count = count if completions is None else min(count, completions)
    indexed = field(job, "spec", "completionMode") == "Indexed"
    for number in range(0 if field(job, "spec", "suspend") else count):
        template = pod_template(job, number if indexed else None)
        yield _with_name(pod_from_template(template, job), f"{name_of(job)}-{number}")


def _pods_of_cron_job(cron_job: Object, nodes: Iterable[Object]) -> Iterator[Object]:
    job = job_of(cron_job, 0)
    job["metadata"] |= {"name": name_of(cron_job), "uid": f"Job/{key_of(cron_job)}"}
    yield from _pods_of_job(with_defaults(job), nodes)


def _with_name(pod: Object, name: str) -> Object:
    pod["metadata"]["name"] = name
    return pod


_EXPANSIONS: Final = {
    "CronJob": _pods_of_cron_job,
    "DaemonSet": _pods_of_daemon_set,
    "Deployment": _pods_of_deployment,
    "Job": _pods_of_job,
    "ReplicaSet": _pods_of_replica_set,
    "ReplicationController": _pods_of_replica_set,
    "StatefulSet": _pods_of_stateful_set,
}
