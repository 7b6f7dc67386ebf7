"""No object that the API accepts crashes a component, however little it contains."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache, partial

import pytest

from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.apiserver.http.table import Rows
from kactors.client import Client
from kactors.client.resources import GroupVersionResource
from kactors.cluster import SimulatedCluster, Topology
from kactors.cluster.builtin_manifests import ingress_manifests
from kactors.cluster.topology import NodePool
from kactors.cluster.traffic import TrafficTarget
from kactors.faults import At, For, Kill
from kactors.runtime import sleep
from kactors.runtime.random import stream
from tests.api.kinds.objects import NAMES, VALID, changed, sent
from tests.cluster.minimal_objects import (
    NAME,
    Change,
    changes_of,
    example_of,
    field_values,
    variant,
    with_value,
)
from tests.seeds import for_seeds

Case = tuple[Change, Object]

KINDS = [resource.kind for resource in REGISTRY]
#: Kinds that may keep others out, and so come last.
_GATES = ("LimitRange", "ResourceQuota", "Admission", "Webhook")
_NAMES = {**NAMES, "CSINode": "n1"}
_BATCH = 32
_PARTS = 20


def _named(kind: str, name: str, *changes: tuple[str, object]) -> Object:
    return changed(example_of(kind), ("metadata.name", name), *changes)


def _surroundings() -> Iterator[Object]:
    """Yield the objects that examples and references name."""
    yield from (_named(kind, "web") for kind in ("Deployment", "Service"))
    yield _named("DeviceClass", "c.example.com")
    yield _named("ResourceSlice", NAME, ("spec.pool.name", NAME))
    for kind in ("ConfigMap", "Secret", "ServiceAccount", "PersistentVolume", "ResourceClaim",
                 "PersistentVolumeClaim", "ResourceClaimTemplate", "PriorityClass", "RuntimeClass",
                 "MutatingAdmissionPolicy", "ValidatingAdmissionPolicy"):  # fmt: skip
        yield _named(kind, NAME)


def _users(kind: str, name: str) -> Iterator[Object]:  # noqa: PLR0912 - a case for each kind
    """Yield objects that use an object; selectors match the labels of every pod."""
    specs: list[Object] = []
    claims = {"resourceClaims": [{"name": "c", "resourceClaimName": name}]}
    volume = {"volumes": [{"name": NAME, "persistentVolumeClaim": {"claimName": name}}]}
    match kind:
        case "ResourceClaim":
            specs = [claims]
        case "ResourceClaimTemplate":
            specs = [{"resourceClaims": [{"name": "c", "resourceClaimTemplateName": name}]}]
        case "DeviceClass":
            path = "spec.devices.requests.0.exactly.deviceClassName"
            yield _named("ResourceClaim", name, (path, name))
            specs = [claims]
        case "ResourceSlice" | "DeviceTaintRule":
            yield _named("ResourceClaim", name)
            specs = [claims]
        case "PersistentVolumeClaim":
            specs = [volume]
        case "PersistentVolume" | "StorageClass" | "VolumeAttributesClass":
            key = "volumeName" if kind == "PersistentVolume" else f"{kind[0].lower()}{kind[1:]}Name"
            yield _named("PersistentVolumeClaim", name, (f"spec.{key}", name))
            specs = [volume]
        case "CSIDriver":
            specs = [{"volumes": [{"name": NAME, "csi": {"driver": name}}]}]
        case "ConfigMap" | "Secret":
            source = f"{kind[0].lower()}{kind[1:]}"
            container = {"name": "c", "image": "i", "envFrom": [{f"{source}Ref": {"name": name}}]}
            projected = {"name": NAME, "projected": {"sources": [{source: {"name": name}}]}}
            specs = [{"containers": [container], "volumes": [projected]}]
        case "Node" | "ServiceAccount" | "PriorityClass" | "RuntimeClass":
            specs = [{f"{kind[0].lower()}{kind[1:]}Name": name}, {}]
        case "Service":
            yield _named("Ingress", name, ("spec.defaultBackend.service.name", name))
        case "IngressClass":
            yield _named("Ingress", name, ("spec.ingressClassName", name))
        case "MutatingAdmissionPolicy" | "ValidatingAdmissionPolicy":
            yield _named(f"{kind}Binding", name, ("spec.policyName", name))
        case "Deployment" | "ReplicaSet" | "StatefulSet" | "ReplicationController":
            target = {"apiVersion": sent(kind)["apiVersion"], "kind": kind, "name": name}
            yield _named("HorizontalPodAutoscaler", name, ("spec.scaleTargetRef", target))
    if any(gate in kind for gate in _GATES):
        specs = [{}]
    for index, spec in enumerate(specs):
        yield _named("Pod", f"{name}-{index}", *((f"spec.{key}", spec[key]) for key in spec))


async def _write(client: Client, obj: Object, subresource: str = "") -> Object | None:
    """Create an object, or write a subresource of it; return None if that is refused."""
    resource = REGISTRY.of_object(obj)
    labels = {"app": "web", "kubernetes.io/service-name": "web"}
    metadata = {**obj["metadata"], "labels": labels}
    if resource.namespaced:
        metadata["namespace"] = "ns"
    objects = client.resource(resource.plural)
    with suppress(ApiError):
        if not subresource:
            return await objects.create({**obj, "metadata": metadata})
        return await objects.update({**obj, "metadata": metadata}, subresource=subresource)
    return None


def exercise(cases: Sequence[Case], seed: int) -> tuple[list[str], int]:
    """Let objects be created, used and deleted in a cluster.

    Returns:
        The failures of actors, and the number of objects that were accepted.
    """
    stored: list[Object] = []
    updates: list[tuple[Object, str]] = []
    failures: list[str] = []
    accepted = 0
    ordered = sorted(cases, key=lambda case: any(gate in case[0].kind for gate in _GATES))

    async def story(client: Client) -> None:
        nonlocal accepted
        await _write(client, _named("Namespace", "ns"))
        await sleep(1)
        for obj in _surroundings():
            assert await _write(client, obj), obj
        for index, (change, obj) in enumerate(ordered):
            name = _NAMES.get(change.kind, f"o{index}")
            renamed = [("metadata.name", name)]
            if change.kind == "ResourceSlice" and change.path[1:3] != ("pool", "name"):
                renamed.append(("spec.pool.name", name))
            first = example_of(change.kind) if change.subresource else obj
            if change.kind in _NAMES:  # the name can be taken only once
                with suppress(ApiError):
                    await client.resource(change.kind).delete(name)
            if (made := await _write(client, changed(first, *renamed))) is None:
                continue
            accepted += 1
            if change.subresource:
                updates.append((changed(obj, *renamed), change.subresource))
                made = await _write(client, *updates[-1]) or made
            stored.append(made)
            for user in _users(change.kind, name):
                stored.extend(filter(None, [await _write(client, user)]))
        await sleep(20)
        for update in updates:  # now the components have seen the objects, and written their own
            await _write(client, *update)
        await sleep(5)
        failures.extend(_failures(cluster))
        for host in ("n1", "m1"):  # components start from what they find
            cluster.world.inject(Kill(host, start=At(0), end=For(1)))
        await sleep(60)
        for obj in stored:
            resource, metadata = REGISTRY.of_object(obj), obj["metadata"]
            Rows(resource, "v1", "").table([obj], {}, 0)
            objects = client.resource(resource.plural)
            with suppress(ApiError):
                if resource.kind == "Pod":
                    await objects.evict(metadata["name"], "ns")
            with suppress(ApiError):
                await objects.delete(metadata["name"], metadata.get("namespace", ""))
        await sleep(10)

    topology = Topology(masters=1, pools=(NodePool(count=1, most=2),), dns_replicas=1, cloud=True)
    with SimulatedCluster(topology, seed=seed) as cluster:
        cluster.wait_until_ready()
        cluster.apply(*ingress_manifests(1))
        call = partial(TrafficTarget, namespace="ns", period_seconds=10)
        cluster.add_traffic(call(name="web", from_pods="ns/"))
        cluster.add_traffic(call(name="ingress.kube-system", host=NAME))
        for index, (change, _) in enumerate(ordered):
            if change.kind == "Service":
                cluster.add_traffic(call(name=f"o{index}"))
        cluster.call(story)
        return failures + _failures(cluster), accepted


def _failures(cluster: SimulatedCluster) -> list[str]:
    systems = [host.system for host in cluster.world.hosts.values()]
    failures = [
        f"{name}: {cell.last_failure}"
        for system in systems
        for name, cell in system.cells.items()
        if cell.last_failure
    ]
    assert failures or not any(system.failures for system in systems)
    return failures


@cache
def _changes(kind: str) -> list[Change]:
    return list(changes_of(kind))


def _check(changes: Sequence[Change], seed: int) -> int:
    """Check the valid variants of changes; return the number that the cluster has accepted."""
    variants = ((change, variant(change, seed + index)) for index, change in enumerate(changes))
    cases = [(change, obj) for change, obj in variants if obj is not None]
    total = 0
    for start in range(0, len(cases), _BATCH):
        batch = cases[start : start + _BATCH]
        failures, accepted = exercise(batch, seed)
        assert not failures, "\n".join([*failures, *(str(change) for change, _ in batch)])
        total += accepted
    return total


@pytest.mark.slow
def test_the_example_of_every_kind_crashes_nothing() -> None:
    """A new kind fails here until it has an example."""
    assert _check([_changes(kind)[0] for kind in KINDS], seed=1) == len(KINDS)


@pytest.mark.nightly
@pytest.mark.slow
def test_objects_without_a_whole_part_crash_nothing() -> None:
    """Such as a ResourceClaim with an empty spec."""
    changes = [
        change
        for kind in KINDS
        for change in _changes(kind)
        if len(change.path) == 1 and change.value == {}
    ]
    assert _check(changes, seed=1) > 30


@pytest.mark.nightly
@pytest.mark.slow
@for_seeds(range(2))
def test_drawn_variants_crash_nothing(seed: int) -> None:
    random = stream(seed, "changes")
    changes = [_changes(kind)[random.below(len(_changes(kind)))] for kind in KINDS]
    assert _check(changes, seed) > len(KINDS) // 2


@pytest.mark.slow
def test_empty_references_and_foreign_revisions_crash_no_controller() -> None:
    changes = [
        Change("CronJob", ("status", "active", 0), {}),
        Change("CronJob", ("status", "active", 0, "uid"), NAME),
        Change("ControllerRevision", ("data",), {"spec": {"template": 1}}),
        *(_changes(kind)[0] for kind in ("DaemonSet", "StatefulSet")),
    ]
    assert _check(changes, seed=1) == len(changes)


_ACCESS = {"resourceAttributes": {"namespace": "default"}}
#: Examples of the kinds that are only answered, or stored in another version.
_NOT_STORED: dict[str, Object] = {
    "Event": {"eventTime": "2030-01-01T00:00:00.000000Z", "type": "Normal", "reason": NAME,
              "action": NAME, "reportingController": NAME, "reportingInstance": NAME,
              "regarding": {"namespace": "default"}},
    "HorizontalPodAutoscaler": VALID["HorizontalPodAutoscaler"],
    "Binding": {"target": {"name": "n1"}},
    "SelfSubjectReview": {},
    "TokenReview": {"spec": {"token": NAME}},
    "LocalSubjectAccessReview": {"spec": {"user": NAME, **_ACCESS}},
    "SelfSubjectAccessReview": {"spec": _ACCESS},
    "SelfSubjectRulesReview": {"spec": {"namespace": NAME}},
    "SubjectAccessReview": {"spec": {"user": NAME, **_ACCESS}},
}  # fmt: skip


@pytest.mark.slow
def test_kinds_that_are_not_stored_as_they_are_sent_crash_nothing() -> None:
    accepted = set()

    async def story(client: Client) -> None:
        for resource in REGISTRY.served():
            if resource.stored or "create" not in resource.verbs:
                continue
            path = GroupVersionResource(resource.group, resource.version, resource.plural)
            example = _NOT_STORED[resource.kind]
            for index, change in enumerate(field_values(resource.schema, example)):
                metadata = {"namespace": "default"} if resource.namespaced else {}
                if "Review" not in resource.kind:
                    metadata["name"] = f"o{index}"
                if resource.kind == "Binding":
                    pod = _named("Pod", f"o{index}", ("spec.schedulerName", NAME))
                    await client.resource("pods").create({**pod, "metadata": metadata})
                obj = {"apiVersion": resource.api_version, "kind": resource.kind, **example}
                with suppress(ApiError):
                    obj = with_value({**obj, "metadata": metadata}, *change)
                    await client.resource(path).create(obj)
                    accepted.add(resource.kind)
        await sleep(20)

    with SimulatedCluster(Topology.of(masters=1, nodes=1), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.call(story)
        assert not _failures(cluster)
    assert accepted == set(_NOT_STORED)


@pytest.mark.slow
@pytest.mark.nightly
@pytest.mark.parametrize("part", range(_PARTS))
def test_no_variant_crashes_anything(part: int) -> None:
    """Kinds are mixed, since some objects do harm only beside others."""
    changes = [change for kind in KINDS for change in _changes(kind)]
    stream(1, "order").shuffle(changes)
    assert _check(changes[part::_PARTS], seed=part)
