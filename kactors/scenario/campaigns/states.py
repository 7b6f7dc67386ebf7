"""The states that a run of a cluster reaches, as features that can be compared between runs."""

from collections.abc import Iterator

from kactors.apiserver.server import ApiServer
from kactors.etcd.server.member_base import MemberBase
from kactors.scenario.runner.run_environment import RunEnvironment

Feature = tuple[str | int, ...]
"""A name with its values; equal in all runs that reach the same state."""


def features_of(environment: RunEnvironment) -> frozenset[Feature]:
    """Return the features of the present state of a cluster."""
    parts = (_run_features, _member_features, _cache_features)
    return frozenset(feature for part in parts for feature in part(environment))


def _run_features(environment: RunEnvironment) -> Iterator[Feature]:
    probes = environment.world.probes
    if probes is not None:
        yield from (("probe", name) for name, hits in probes.hits.items() if hits)
    sample = environment.timeline.samples[-1]
    for part in ("etcd", "scheduler", "controllers"):
        yield "leader", part, getattr(sample, part)
    yield "nodes ready", sample.nodes_ready
    for phase, count in sample.pods.items():
        yield "pods", phase, _size(count)


def _member_features(environment: RunEnvironment) -> Iterator[Feature]:
    """Yield how members of etcd lag, and whether a write is under way."""
    members = environment.cluster.observer.of_kind(MemberBase)
    statuses = [status for _, member in members if (status := member.raft_status) is not None]
    yield "members", len(statuses), len({status.term for status in statuses})
    latest = max((status.commit_index for status in statuses), default=0)
    for status in statuses:
        yield "member lags", status.member, _size(latest - status.applied_index)
        if status.last_index > latest:
            yield "write under way", status.member


def _cache_features(environment: RunEnvironment) -> Iterator[Feature]:
    """Yield which caches do not have as many objects as there are."""
    observer, truth = environment.cluster.observer, environment.truth
    stored = {
        resource.plural: len(truth.objects(resource.plural)) for resource in truth.resources()
    }
    for host, replica in observer.of_kind(ApiServer):
        if not replica.ready:
            yield "apiserver is not ready", host
    for _, component, informers in observer.informers():
        for resource, selection, informer in informers.entries():
            everything = not (selection.label_selector or selection.field_selector)
            if everything and not selection.namespace:
                behind = len(informer.indexer) - stored.get(resource.resource, 0)
                if behind:
                    yield "cache is behind", component, resource.resource, behind > 0


def _size(count: int) -> int:
    """Return the size of a number as its number of bits."""
    return min(count.bit_length(), 6)
