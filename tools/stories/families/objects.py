"""Stories about objects of many kinds: owners, field managers, the schema and manifests."""

import json
import re
from collections.abc import Mapping
from itertools import count
from pathlib import Path
from typing import Any, Final

import click

from kactors.api.manifests import MANIFEST_SUFFIXES, MalformedManifest, manifest_entries
from kactors.api.objects import Object, deep_copy, field
from kactors.api.registry import REGISTRY
from tools.stories.actions import (
    APP,
    Steps,
    action,
    advance,
    apply,
    cascade,
    claim_spec,
    create,
    delete,
    kubelet,
    manifest_of,
    node,
    patch,
    pod_spec,
    rival_apply,
    scale,
    service_spec,
    template_of,
    workload_spec,
)
from tools.stories.dice import Dice
from tools.stories.families.workloads import pod_options
from tools.stories.options import definition_of, with_option
from tools.stories.story import Action, Step

_HOLD: Final = "example.com/hold"
#: What the real release drops or refuses, unlike the later one whose validation kactors has.
_OF_LATER_RELEASES: Final = re.compile(
    r'"(image|fileKeyRef|podCertificate)": {|"RestartAllContainers"|"[GL]t", "value"'
)
#: These leave out fields that the API server always writes, which is no change in an update.
_SPARSE_SPECS: Final = {
    "persistentvolumeclaims": claim_spec(dataSource={"kind": "PersistentVolumeClaim", "name": "a"}),
    "ingresses": {"defaultBackend": {"resource": {"kind": "Bucket", "name": "a"}}},
    "cronjobs": {
        "schedule": "0 12 29 2 *",
        "jobTemplate": {"spec": {"template": {"spec": pod_spec(restartPolicy="Never")}}},
    },
}
_RUNNING_KINDS: Final = (
    "Pod",
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "ReplicaSet",
    "ReplicationController",
    "Job",
)


def owners(dice: Dice) -> Steps:
    """ConfigMaps with finalizers own each other, and are deleted in all ways."""
    release = {"$deleteFromPrimitiveList/finalizers": [_HOLD]}
    for number in count():
        new = create("configmaps", f"c{number}", dice.some(0.25, finalizers=[_HOLD]))
        new["owners"] = [
            [dice.pick()["pick"], dice.chance(0.65)] for _ in range(dice.one(0, 1, 1, 1, 2))
        ]
        later = dice.weighted(
            (3, new),
            (4, cascade(dice, "configmaps", dice.pick())),
            (0.5, patch("configmaps", dice.pick(), metadata={"ownerReferences": None})),
            (2, patch("configmaps", dice.pick(), "strategic", metadata=release)),
        )
        yield new if number < 5 else later


def _contested(dice: Dice, resource: str) -> Object:
    """Return one manager's idea of an object, with maps, sets, keyed lists and atomic lists."""

    def texts() -> Object:
        return dice.some(0.5, a=dice.one("1", "2"), b=dice.one("1", "2"), c="1")

    finalizers = [f"example.com/{key}" for key in texts()]
    metadata = dice.some(labels=texts(), annotations=texts(), finalizers=finalizers)
    if resource == "configmaps":
        return {"metadata": metadata, "data": texts()}
    if resource == "services":
        return {"metadata": metadata, "spec": service_spec(dice)}
    if resource in _SPARSE_SPECS:
        return {"metadata": metadata, "spec": _SPARSE_SPECS[resource]}
    pod = pod_options(dice)
    pod["containers"][0]["image"] = dice.one("web:1", "web:1", "web:2")
    if dice.chance(0.3):
        pod["containers"].insert(dice.one(0, 1), {"name": "proxy", "image": "proxy"})
    spec = workload_spec(pod, paused=True, **dice.some(0.5, replicas=dice.one(1, 2)))
    return {"metadata": metadata, "spec": spec}


def server_side_apply(dice: Dice) -> Steps:
    """Two managers apply the same objects, which a user also patches, replaces and scales."""

    def write(resource: str) -> Any:
        body = _contested(dice, resource)
        return dice.weighted(
            (8, rival_apply(dice, resource, **body)),
            (1, apply(resource, "argo", metadata=body["metadata"])),
            (2, patch(resource, how=dice.one("merge", "strategic"), **body)),
            (1, action("update", resource, body=manifest_of(resource, **body))),
            (resource == "deployments", scale(resource, dice.one(1, 3))),
        )

    main = dice.one("services", "deployments", "deployments")
    resources = "configmaps", main, dice.one(*_SPARSE_SPECS)
    yield [apply(resource, **_contested(dice, resource)) for resource in resources]
    while True:
        yield [write(resource) for resource in resources]


def _samples() -> list[Object]:
    """Return a plain object of each common kind."""
    pod, selector = pod_spec(is_bound=False), {"matchLabels": APP}
    job = {"template": template_of(pod | {"restartPolicy": "Never"})}
    backend = {"service": {"name": "web", "port": {"number": 80}}}
    paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    specs = {
        "pods": pod,
        **dict.fromkeys(
            ("deployments", "statefulsets", "daemonsets", "replicasets"), workload_spec(pod)
        ),
        "replicationcontrollers": {"template": template_of(pod)},
        "jobs": job,
        "cronjobs": {"schedule": "0 12 29 2 *", "jobTemplate": {"spec": job}},
        "services": {"selector": APP, "ports": [{"port": 80}]},
        "ingresses": {"rules": [{"http": {"paths": paths}}]},
        "networkpolicies": {"podSelector": selector},
        "poddisruptionbudgets": {"selector": selector},
        "persistentvolumeclaims": claim_spec(),
        "horizontalpodautoscalers": {"scaleTargetRef": target, "maxReplicas": 3},
        "limitranges": {"limits": [{"type": "Container"}]},
        "resourcequotas": {"hard": {"pods": "9"}},
    }
    return [manifest_of(resource, spec=spec) for resource, spec in specs.items()]


def _varied(dice: Dice, obj: Object) -> Object:
    return with_option(dice, definition_of(obj, dice.sources.schema), obj)


def _dry_run(obj: Object, verb: str = "create") -> Action:
    name = obj["metadata"]["name"] if verb == "patch" else ""
    request = action(verb, REGISTRY.of_object(obj).plural, name, api=obj["apiVersion"], body=obj)
    return request | {"query": {"dryRun": "All"}} | ({"how": "strategic"} if name else {})


def schema(dice: Dice) -> Steps:
    """Objects are created and changed with options from the schema.

    These are dry runs, because an arbitrary option could start a timer or reach into other stories.
    """
    samples = _samples()
    stored = dice.one(*(obj for obj in samples if obj["kind"] != "HorizontalPodAutoscaler"))
    yield node(0)
    yield apply(REGISTRY.of_object(stored).plural, **stored)
    while True:
        new = _varied(dice, dice.one(*samples)) | {"metadata": {"name": "new"}}
        yield [_dry_run(new), _dry_run(_varied(dice, stored), "patch")]


def _confined(workload: Object) -> Object:
    """Return a workload with few pods, which stay on the story's nodes and start no timers."""
    obj: Object = deep_copy(workload)
    spec = obj["spec"]
    pod = field(spec, "template", "spec") or spec
    pod |= {"nodeSelector": {"story": "$NS"}, "terminationGracePeriodSeconds": 3600}
    for key in ("nodeName", "serviceAccount", "serviceAccountName"):
        pod.pop(key, None)
    for key in ("minReadySeconds", "activeDeadlineSeconds", "ttlSecondsAfterFinished"):
        spec.pop(key, None)
    for key in ("replicas", "parallelism"):
        if isinstance(spec.get(key), int):
            spec[key] = min(spec[key], 3)
    return obj


def manifest(dice: Dice) -> Steps:
    """Workloads from manifests run one after another, beside dry runs of objects of all kinds.

    Without manifests, plain samples take their place.
    """
    manifests = dice.sources.manifests or _samples()
    running = [obj for obj in manifests if obj["kind"] in _RUNNING_KINDS and obj.get("spec")]
    yield node(0)
    while True:
        steps: list[Step] = [[]]
        if running:
            kind = dice.one(*sorted({obj["kind"] for obj in running}))
            obj = _confined(dice.one(*(obj for obj in running if obj["kind"] == kind)))
            resource, name = REGISTRY.of_object(obj).plural, obj["metadata"]["name"]
            restart = {"template": {"metadata": {"annotations": {"restartedAt": "now"}}}}
            change = patch(resource, name, spec=restart)
            if kind in {"Pod", "Job"}:
                change = kubelet(dice.one("exit 0", "exit 1"), dice.pick("live"))
            removal = delete(resource, name, propagationPolicy="Background")
            steps = [[apply(resource, **obj)], advance(), [change], advance(), [removal], advance()]
        for step in steps:
            yield [_dry_run(dice.one(*manifests)), _dry_run(dice.one(*manifests)), *step]


def read_manifests(folder: Path, definitions: Mapping[str, Object]) -> list[Object]:
    """Return the objects below a folder, without their namespaces, and say what is left out."""
    found: list[Object] = []
    malformed = 0
    for file in sorted(folder.rglob("*")):
        if file.suffix in MANIFEST_SUFFIXES and file.is_file():
            try:
                found += [entry.obj for entry in manifest_entries(file.read_bytes(), str(file))]
            except MalformedManifest:
                malformed += 1
    usable = [
        obj
        for obj in found
        if "name" in obj["metadata"]
        and definition_of(obj, definitions)
        and REGISTRY.find_kind(obj["apiVersion"], obj["kind"])
        and not _OF_LATER_RELEASES.search(json.dumps(obj))
    ]
    if not usable:
        raise click.UsageError(f"{folder} has no manifest of a built-in kind: check --manifests")
    for obj in usable:
        obj["metadata"].pop("namespace", None)
    click.echo(
        f"Drawing from {len(usable)} objects. Left out: {malformed} files that are no manifests, "
        f"and {len(found) - len(usable)} objects without a name or a served kind, "
        "or with features of later releases.",
        err=True,
    )
    return usable
