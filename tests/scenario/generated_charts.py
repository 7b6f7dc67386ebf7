"""Draws two versions of a chart from a seed, and the objects that exist before it is installed."""

from random import Random  # noqa: TID251

import attrs

from kactors.api.behaviour_annotations import PREFIX
from kactors.api.objects import put
from kactors.scenario.script.hooks import DELETE_POLICY, HOOK, RESOURCE_POLICY, WEIGHT

#: The label that tells which version has written an object last.
WRITER = "written-by"
API_VERSIONS = {
    "ConfigMap": "v1", "Secret": "v1", "ServiceAccount": "v1", "Service": "v1", "Pod": "v1",
    "PersistentVolumeClaim": "v1", "Job": "batch/v1", "Deployment": "apps/v1",
    "StatefulSet": "apps/v1", "DaemonSet": "apps/v1",
}  # fmt: skip
_NEEDED = ("ConfigMap", "Secret", "ServiceAccount", "PersistentVolumeClaim")
_PHASES = [
    f"{p}-{action}" for p in ("pre", "post") for action in ("install", "upgrade", "rollback")
]
_ODD_PHASES = ["test", "pre-delete", "post-delete", " Pre-Install", "pre-sync"]
_POLICIES = ["before-hook-creation", "hook-succeeded", "hook-failed"]


@attrs.frozen
class Chart:
    """The objects that exist beforehand, those of both versions, and the apply method."""

    existing: list
    old: list
    new: list
    server_side: bool


@attrs.frozen
class Draft:
    """The traits of an object.

    Attributes:
        variant: decides the value of an immutable field.
        flaw: ``invalid``, ``unknown-field``, or ``unhealthy`` for one that fails or is never ready.
        need: the object without which its pods cannot start.
    """

    kind: str
    name: str
    annotations: dict = attrs.field(factory=dict)
    variant: int = 0
    flaw: str = ""
    need: "Draft | None" = None

    def manifest(self, writer):
        labels = {WRITER: writer, writer: "not valid" if self.flaw == "invalid" else "yes"}
        metadata = {"name": self.name, "labels": labels, "annotations": dict(self.annotations)}
        obj = {"apiVersion": API_VERSIONS[self.kind], "kind": self.kind, "metadata": metadata}
        if self.kind in {"ConfigMap", "Secret"}:
            obj |= {"data": {f"key{self.variant}": "MQ=="}, "immutable": self.kind == "Secret"}
        elif self.kind == "Pod":
            template = self._template()
            metadata["annotations"] |= template["metadata"]["annotations"]
            obj["spec"] = template["spec"]
        elif self.kind != "ServiceAccount":
            obj["spec"] = self._spec()
        return obj | ({"unknown": 1} if self.flaw == "unknown-field" else {})

    def _spec(self):
        if self.kind == "Service":
            kind = "LoadBalancer" if self.flaw == "unhealthy" else "ClusterIP"
            return {"type": kind, "ports": [{"port": 80 + self.variant}]}
        if self.kind == "PersistentVolumeClaim":
            return {
                "accessModes": ["ReadWriteMany" if self.variant else "ReadWriteOnce"],
                "resources": {"requests": {"storage": "1Gi"}},
                "storageClassName": "absent" if self.flaw == "unhealthy" else "standard",
            }
        template = self._template()
        if self.kind == "Job":
            return {"backoffLimit": 0, "template": template}
        return {"selector": {"matchLabels": template["metadata"]["labels"]}, "template": template}

    def _template(self):
        container = {"name": f"main{self.variant}", "image": "web:1"}
        spec, behaviour = {"containers": [container]}, {"pull-seconds": "0"}
        if self.kind == "Job" or (self.kind == "Pod" and HOOK in self.annotations):
            spec["restartPolicy"] = "Never"
            # An ordinary Job ends long after workloads are ready, or --wait would race with it.
            behaviour["run-seconds"] = "1" if HOOK in self.annotations else "15"
            behaviour["exit-code"] = "1" if self.flaw == "unhealthy" else "0"
        elif self.flaw == "unhealthy":
            container["readinessProbe"] = {"tcpSocket": {"port": 80}}
            behaviour["ready-seconds"] = "never"
        match self.need:
            case Draft("ServiceAccount", name):
                spec["serviceAccountName"] = name
            case Draft("PersistentVolumeClaim", name):
                spec["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
                container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
            case Draft(kind, name):
                key = "secretRef" if kind == "Secret" else "configMapRef"
                container["envFrom"] = [{key: {"name": name}}]
        labels = {"app": f"{self.kind}-{self.name}-{self.variant}"}
        annotations = {PREFIX + key: value for key, value in behaviour.items()}
        return {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec}


def generate(seed):
    """Return the chart of a seed."""
    random = Random(seed)
    names, old = iter(random.sample("abcdefghijklmnopqrstuvwxyz", 26)), []
    for _ in range(random.randint(2, 7)):
        old.append(_draft(random, next(names), old))
    if random.random() < 0.5:  # or few upgrades would begin with a complete installation
        old = [attrs.evolve(draft, flaw="", need=None) for draft in old]
    new = [_changed(random, draft, next(names)) for draft in old if random.random() > 0.15]
    for _ in range(random.randint(0 if new else 1, 2)):
        new.append(_draft(random, next(names), new))
    drafts = {draft.name: draft for draft in (*new, *old)}.values()
    existing = [_existing(random, draft) for draft in drafts if random.random() < 0.07]
    versions = [d.manifest("old") for d in old], [d.manifest("new") for d in new]
    return Chart(existing, *versions, server_side=random.random() < 0.5)


def _draft(random, name, others):
    kind = random.choice([*API_VERSIONS, "Job", "ConfigMap"])
    is_hook = random.random() < (0.7 if kind in {"Job", "Pod"} else 0.3)
    needed = [other for other in others if other.kind in _NEEDED]
    need = random.choice(needed) if needed and random.random() < 0.35 else None
    return Draft(kind, name, _annotations(random, is_hook), flaw=_flaw(random), need=need)


def _flaw(random):
    return random.choices(["", "unhealthy", "invalid", "unknown-field"], [88, 9, 2, 1])[0]


def _annotations(random, is_hook):
    annotations = {}
    if random.random() < 0.2:
        annotations[RESOURCE_POLICY] = random.choice(["keep", "keep", "keep", "Keep"])
    if is_hook:
        phases = random.sample(_PHASES * 4 + _ODD_PHASES, random.randint(1, 4))
        annotations[HOOK] = ",".join(phases)
        if random.random() < 0.5:
            annotations[WEIGHT] = random.choice(["-5", "-1", "0", "+2", "10", "heavy"])
        if random.random() < 0.6:
            annotations[DELETE_POLICY] = ", ".join(random.sample(_POLICIES, random.randint(1, 3)))
    return annotations


def _changed(random, draft, name):
    is_hook = HOOK in draft.annotations
    changes = [
        {"name": name},
        {"variant": 1},
        {"flaw": "" if draft.flaw else "unhealthy"},
        {"annotations": _annotations(random, is_hook)},
        {"annotations": _annotations(random, not is_hook)},
    ]
    return attrs.evolve(draft, **random.choice(changes)) if random.random() < 0.45 else draft


def _existing(random, draft):
    """Return an object with the name of one in the chart, and with any owner."""
    obj = Draft(draft.kind, draft.name).manifest("other")
    owner = {
        ("labels", "app.kubernetes.io/managed-by"): "Helm",
        ("annotations", "meta.helm.sh/release-name"): "release",
        ("annotations", "meta.helm.sh/release-namespace"): "default",
    }
    for path, value in owner.items() if random.random() < 0.75 else ():
        put(obj, value if random.random() < 0.85 else "other", "metadata", *path)
    if random.random() < 0.7:  # otherwise server-side apply has a conflict with its manager
        del obj["metadata"]["labels"][WRITER]
    return obj
