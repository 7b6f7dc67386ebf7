"""The steps of Helm that upgrade an installed release, and roll it back."""

from collections.abc import Container, Iterator, Sequence
from functools import cached_property
from typing import Final, cast

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, deep_copy, field, put
from kactors.api.patch.strategic import apply_strategic_patch
from kactors.api.registry import REGISTRY
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.lifecycle import ROLLOUT, UPGRADE, Lifecycle
from kactors.resilience.inputs.release import (
    Identity,
    Release,
    ServicePort,
    Workload,
    identity_of,
    template_of,
)
from kactors.resilience.inputs.rollouts import is_other_object
from kactors.resilience.inputs.stand_ins import produced_in
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.installation import WORKLOAD, Installation
from kactors.resilience.terms import as_field
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.helm import HelmUpgrade
from kactors.scenario.script.hooks import (
    has_sync_option,
    is_forced,
    is_never_updated,
    is_upgrade_hook,
    phases_of,
)
from kactors.scenario.script.steps import Apply, Patch, Step
from kactors.scenario.stand_ins import STAND_IN, is_stand_in

Objects = dict[Identity, Object]
#: Ends the name of a Deployment that a Rollout replaces, or the reverse: both run as Deployments.
REPLACED: Final = "-replaced"


def upgraded(installation: Installation, event: str) -> Installation:
    """Return the installation of the objects that a release has after the upgrade in an event."""
    objects = installation.lifecycle.upgraded(installation.release.objects, event)
    if objects == installation.release.objects:
        return installation
    return attrs.evolve(installation, release=attrs.evolve(installation.release, objects=objects))


def self_upgrade(
    installation: Installation, restarts: Sequence[tuple[Workload, Patch]], at_s: float
) -> list[Step]:
    """Return the steps of an upgrade of a release to itself that also restarts workloads."""
    target = upgraded(installation, ROLLOUT)
    old, new = _objects_of(installation), _objects_of(target)
    _mark_changed_commands(installation.release, target.release, new)
    changed = [key for key in old | new if old.get(key) != new.get(key)]
    changed += [key for key, obj in new.items() if is_upgrade_hook(obj)]
    changed += [key for key, obj in new.items() if has_sync_option(obj, "Replace=true")]
    changed += [
        identity_of(w.manifest)
        for w in target.release.workloads
        if 0 < w.manifest["spec"].get("replicas", 0) < w.replicas
    ]
    if not changed:
        return [patch for _, patch in restarts]
    steps: list[Step] = []
    for workload, patch in restarts:
        key = identity_of(workload.manifest)
        if key in new and not (phases_of(workload.manifest) or is_never_updated(new[key])):
            schema = REGISTRY.of_object(new[key]).schema
            new[key] = apply_strategic_patch(new[key], cast("Object", patch.patch), schema)
            changed.append(key)
        elif not is_upgrade_hook(workload.manifest):
            steps.append(patch)
    # Helm sends nothing for the other objects.
    old, new = ({key: side[key] for key in changed if key in side} for side in (old, new))
    # Without any previous object, the step would be an installation.
    old = old or dict([next(iter(_objects_of(installation).items()))])
    new |= {key: obj for key, obj in _objects_of(target).items() if key in old and key not in new}
    return [*steps, *_steps(installation, target, old, new, at_s)]


@attrs.frozen(eq=False, slots=False)
class Upgrade:
    """The way from the old release to the new one, and back."""

    installation: Installation

    @cached_property
    def new(self) -> Installation:
        """The new release, in a cluster that suits both."""
        new = upgraded(self.installation, UPGRADE)
        others = [
            obj | {"metadata": obj["metadata"] | {"name": f"{name_of(obj)}:old"}}
            for obj in self.installation.lifecycle.previous or ()
        ]
        both = new.with_release(Release((*new.release.objects, *others)))
        return attrs.evolve(new, cluster=both.cluster)

    @cached_property
    def _old_release(self) -> Release:
        heirs = {identity_of(obj): obj for obj in self.new.release.objects}
        previous = self.installation.lifecycle.previous or ()
        replaced = {
            identity_of(obj)[1:]
            for obj in previous
            if is_other_object(obj, heirs.get(identity_of(obj), obj))
        }
        objects = [_adoptable(obj, heirs.get(identity_of(obj), obj)) for obj in previous]
        objects = [_set_apart(obj, replaced) for obj in objects]
        return Release((*_adopted_volumes(objects, self.new.release), *objects))

    @cached_property
    def old(self) -> Installation:
        """The old release, in the same cluster, with the assumptions about its heirs."""
        traits = {old.label: self.new.assumptions.of(new) for old, new in self.pairs}
        return attrs.evolve(
            self.new,
            release=self._old_release,
            assumptions=Assumptions(traits),
            lifecycle=Lifecycle(is_chart=True),
        )

    @cached_property
    def pairs(self) -> list[tuple[Workload, Workload]]:
        """Each old workload with the new one that has its name, or takes over its Service."""
        old, new = self._old_release, self.new.release
        names = {(w.namespace, name_of(w.manifest)): w for w in new.workloads}
        same = {identity_of(w.manifest): w for w in new.workloads}
        kept = {identity_of(w.manifest) for w in old.workloads}
        pairs = []
        for workload in old.workloads:
            hosts = {port.host for port in old.ports_of(workload)}
            heirs = [
                names.get((workload.namespace, name_of(workload.manifest).removesuffix(REPLACED))),
                *(w for port in new.ports if port.host in hosts for w in port.workloads),
            ]
            heir = next((w for w in heirs if w and identity_of(w.manifest) not in kept), None)
            if heir := same.get(identity_of(workload.manifest), heir):
                pairs.append((workload, heir))
        return pairs

    @cached_property
    def scenario(self) -> Scenario:
        """The installation of the old release, whose pods count for the rows of the new one."""
        labels = {identity_of(old.manifest): new.label for old, new in self.pairs}
        objects = list(map(deep_copy, self.old.scenario.workload))
        for workload in self.old.release.workloads:
            key = identity_of(workload.manifest)
            template = template_of(next(obj for obj in objects if identity_of(obj) == key)) or {}
            label = labels.get(key, f"{workload.label} (old)")
            put(template, label, "metadata", "annotations", WORKLOAD)
        return attrs.evolve(self.old.scenario, workload=objects)

    def warnings(self) -> Iterator[Notice]:
        """Yield a sentence for each workload and port of the old release that the new one lacks."""
        paired = dict(self.pairs)
        if gone := [w.label for w in self.old.release.workloads if w not in paired]:
            text = (
                f"the upgrade removes {listed(gone)}, for which no outage was measured; check "
                "that no client still needs what is removed"
            )
            yield Notice("removed-by-upgrade", text, case="workload", names=as_field(gone))
        new = self.new.release
        kept = {port.address for port in new.all_ports}
        kept |= {
            (port.host, port.port["port"], port.protocol)
            for service in filter(new.why_not_called, new.of_kind("Service"))
            for spec in service["spec"].get("ports") or ()
            for port in [ServicePort(service, spec, ())]
        }
        for port in self.old.release.ports:
            if not port.is_broken and port.address not in kept:
                text = (
                    f"the new release lacks {port.host}:{port.called_port} ({port.protocol}), so "
                    "the upgrade was not tested with calls to it, and cuts off its clients; keep "
                    "the port until they have moved"
                )
                address = f"{port.host} {port.called_port} {port.protocol}"
                yield Notice("removed-by-upgrade", text, names=address)

    def steps(self, at_s: float, *, rollback: bool = False) -> list[Step]:
        """Return the steps of the upgrade, or of its rollback."""
        old, new = _objects_of(self.old, self.scenario), _objects_of(self.new)
        _mark_changed_commands(self.old.release, self.new.release, new)
        if rollback:
            return [_helm(self.old, new, old, at_s, rollback=True)]
        return list(_steps(self.old, self.new, old, new, at_s))


def _set_apart(obj: Object, replaced: Container[tuple[str, str]]) -> Object:
    """Return an old object in which the replaced Deployments have names of their own."""
    paths = {"Deployment": ("metadata",), "HorizontalPodAutoscaler": ("spec", "scaleTargetRef")}
    path = paths.get(obj["kind"])
    if path is None or (namespace_of(obj), name := field(obj, *path, "name")) not in replaced:
        return obj
    renamed: Object = deep_copy(obj)
    put(renamed, name + REPLACED, *path, "name")
    return renamed


def _adoptable(obj: Object, heir: Object) -> Object:
    """Return an old object; a stand-in with the immutable fields of its heir, not made-up ones."""
    if not is_stand_in(obj) or is_stand_in(heir) or phases_of(heir):
        return obj
    data = {"data": obj["data"] | (heir.get("data") or {})} if obj.get("data") else {}
    return heir | data | {"metadata": obj["metadata"]}


def _adopted_volumes(old: Sequence[Object], new: Release) -> Iterator[Object]:
    """Yield stand-ins for the volumes that old PVCs name, and that only the new release has."""
    names = {obj["spec"].get("volumeName") for obj in old if obj["kind"] == "PersistentVolumeClaim"}
    names -= {name_of(obj) for obj in old if obj["kind"] == "PersistentVolume"}
    for volume in new.of_kind("PersistentVolume"):
        if (name := name_of(volume)) in names:
            yield volume | {"metadata": {"name": name, "annotations": {STAND_IN: "true"}}}


def _objects_of(installation: Installation, scenario: Scenario | None = None) -> Objects:
    """Return the simulated objects of a release, with the replicas that its manifests give."""
    scenario = scenario or installation.scenario
    own = {identity_of(obj): obj for obj in installation.release.objects if not is_stand_in(obj)}
    simulated = {identity_of(obj): obj for obj in (*scenario.setup, *scenario.workload)}
    objects = {key: deep_copy(simulated[key]) for key in own if key in simulated}
    for workload in installation.release.workloads:
        spec = objects[identity_of(workload.manifest)]["spec"]
        spec.pop("replicas", None)
        if "replicas" in workload.manifest["spec"]:
            spec["replicas"] = workload.manifest["spec"]["replicas"]
            if workload.autoscaler and is_stand_in(workload.autoscaler):
                # KEDA scales up from zero, which its stand-in cannot.
                spec["replicas"] = spec["replicas"] or workload.replicas
    return objects


def _mark_changed_commands(old: Release, new: Release, simulated: Objects) -> None:
    """Change the pods whose only change is a command, which simulated containers lack."""

    def commands(owner: Workload) -> list[object]:
        containers = (*owner.spec["containers"], *owner.spec.get("initContainers", ()))
        return [c.get(key) for c in containers for key in ("command", "args", "lifecycle")]

    before = {identity_of(w.manifest): commands(w) for w in (*old.workloads, *old.jobs)}
    for owner in (*new.workloads, *new.jobs):
        key = identity_of(owner.manifest)
        if key in before and before[key] != commands(owner):
            container = (template_of(simulated[key]) or {})["spec"]["containers"][0]
            container.setdefault("env", []).append({"name": "COMMAND", "value": "changed"})


def _steps(
    source: Installation, target: Installation, old: Objects, new: Objects, at_s: float
) -> Iterator[Step]:
    """Yield the creation of the stand-ins that only the target needs, and the upgrade."""
    both = (*source.release.objects, *target.release.objects)
    own = {identity_of(obj) for obj in both if not is_stand_in(obj)}
    present = {identity_of(obj): obj for obj in source.scenario.workload}
    # A made-up volume and the first Job of a CronJob stay, whatever the new release asks of them.
    own |= {key for key, obj in present.items() if obj["kind"] in {"PersistentVolume", "Job"}}
    needed = []
    for obj in target.scenario.workload:
        before = present.get(identity_of(obj), {})
        if identity_of(obj) not in own and obj != before:
            # The keys that only the old pods need are kept for the rollback.
            data = before.get("data", {}) | obj.get("data", {})
            needed.append(obj | {"data": data} if data else obj)
    if needed:
        yield Apply(needed, at_s=0.0)
    yield _helm(target, old, new, at_s)


def _helm(
    target: Installation, old: Objects, new: Objects, at_s: float, *, rollback: bool = False
) -> HelmUpgrade:
    # An operator takes these over, or creates them again at once.
    taken = produced_in(target.release.objects) & old.keys()
    new = {
        key: old[key] | {"data": obj.get("data", {}) | old[key].get("data", {})}
        for obj in target.release.objects
        if (key := identity_of(obj)) in taken
    } | new
    last = "post-rollback" if rollback else "post-upgrade"
    hooks = [obj for obj in new.values() if phases_of(obj)]
    waits = len(hooks) + sum(map(is_forced, new.values())) + target.waves
    return HelmUpgrade(
        new.values(),
        previous=old.values(),
        at_s=at_s,
        rollback=rollback,
        keep_going=True,
        wait=any(last in phases_of(hook) for hook in hooks),
        timeout_s=target.helm_timeout_s,
        patience_s=target.helm_timeout_s * (2 * waits + 2),
    )
