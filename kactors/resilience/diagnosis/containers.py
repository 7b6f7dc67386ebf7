"""Finds the settings with which a container does not start, or starts without what it needs."""

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.pods import amounts_of
from kactors.node.pods.security import security_context
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.release import Release, Workload
from kactors.resilience.inputs.resource_table import matches
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause, Diagnosis, Severity, as_field
from kactors.scenario.manifest_files import keys_of
from kactors.scenario.stand_ins import is_stand_in, references_in

#: No container runtime starts in fewer bytes. Such a limit has the wrong unit, as in ``512m``.
_LEAST_MEMORY: Final = 1 << 20
_EFFECTS: Final = {
    Severity.BROKEN: "no pod starts",
    Severity.ADVICE: "the program may fail to start",
}

#: Each has a severity, a text, and the setting that is wrong.
_Reasons = Iterator[tuple[Severity, str, str]]


def wrong_containers(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    """Yield the worst of these diagnoses in a workload, with an id that names them all."""
    release, label = trial.installation.release, workload.label
    reasons = list(_missing_keys(release, workload, is_down=label in trial.down))
    for container in (*workload.spec.get("initContainers", ()), *workload.spec["containers"]):
        found = [*_refusals(workload, container)]
        if label in trial.down or not trial.installation.is_real(container["image"]):
            found += [*_wrong_mounts(release, workload, container), *_early_variables(container)]
        name = f"container {container['name']} of {label}"
        reasons += [
            (severity, f"{name} {text}", f"{container['name']}/{setting}")
            for severity, text, setting in found
        ]
    for severity, text, _ in sorted(reasons, key=lambda reason: reason[0].rank)[:1]:
        yield Diagnosis(
            severity,
            Cause.CONTAINER_CONFIG,
            text,
            workload.manifest,
            workload=label,
            effect=_EFFECTS[severity],
            detail=as_field(detail for _, _, detail in reasons),
        )


def _refusals(workload: Workload, container: Object) -> _Reasons:
    context = security_context({"spec": workload.spec}, container)
    if context.get("runAsNonRoot") and context.get("runAsUser") == 0:
        yield Severity.BROKEN, "has runAsNonRoot and runAsUser 0", "runAsUser"
    limits = field(container, "resources", "limits", default={})
    if 0 < amounts_of(limits).get("memory", 0) < _LEAST_MEMORY:
        yield Severity.BROKEN, f"has a memory limit of only {limits['memory']}", "memory"


def _missing_keys(release: Release, workload: Workload, *, is_down: bool) -> _Reasons:
    for kind, name, keys in references_in(workload.spec):
        products = release.custom.named(kind, workload.namespace, name)
        for obj in release.of_kind(kind, workload.namespace):
            present, origin = keys_of(obj), ""
            # A stand-in has every key that pods need, so that the events can still run.
            if is_stand_in(obj) and any(product.name == name for product in products):
                present = [key for product in products for key in product.keys]
                origin = f" from {title_of(products[0].owner)}"
            if name_of(obj) != name or not (is_down or origin):
                continue
            for key in (key for key in keys if not matches(key, present)):
                text = f"{workload.label} needs the key {key} of {kind} {name}{origin}, which "
                near = get_close_matches(key, present, n=1)
                text += f"has {near[0]} instead" if near else "lacks it"
                # An empty object is usually filled by a Job or a controller.
                yield Severity.BROKEN if present else Severity.ADVICE, text, f"{name}/{key}"


def _wrong_mounts(release: Release, workload: Workload, container: Object) -> _Reasons:
    spec = workload.spec
    volumes = {volume["name"]: volume for volume in spec.get("volumes") or ()}
    user = security_context({"spec": spec}, container).get("runAsUser")
    # An init container often changes the owner of a volume.
    may_write = not user or spec.get("initContainers") or "fsGroup" in spec["securityContext"]
    for mount in container.get("volumeMounts") or ():
        volume, path = volumes.get(mount["name"], {}), mount.get("subPath")
        is_disk = not volume or "persistentVolumeClaim" in volume
        if is_disk and not may_write and not mount.get("readOnly"):
            text = f"runs as user {user} without an fsGroup, so it cannot write to a new disk at "
            yield Severity.ADVICE, text + mount["mountPath"], mount["name"]
        for kind, name, _ in references_in(volume) if path and "projected" not in volume else ():
            items = field(volume, "configMap", "items") or field(volume, "secret", "items") or ()
            for obj in release.of_kind(kind, workload.namespace):
                files = [item["path"].partition("/")[0] for item in items] or keys_of(obj)
                is_known = name_of(obj) == name and files and not is_stand_in(obj)
                if is_known and path.partition("/")[0] not in files:
                    text = f"mounts the file {path}, which {kind} {name} lacks"
                    yield Severity.ADVICE, text, path


def _early_variables(container: Object) -> _Reasons:
    variables = container.get("env") or ()
    names = [variable["name"] for variable in variables]
    for position, variable in enumerate(variables):
        for used in re.findall(r"(?<!\$)\$\((\w+)\)", variable.get("value", "")):
            if used in names[position + 1 :] and used not in names[:position]:
                text = f"uses $({used}) in {variable['name']} before it is defined"
                yield Severity.ADVICE, text, used
