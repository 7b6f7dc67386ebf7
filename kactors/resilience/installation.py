"""The scenario that installs a release: its objects as the assumptions make them behave."""

import re
from collections.abc import Callable, Iterator
from functools import cached_property
from typing import Final

import attrs

from kactors.api.behaviour_annotations import PREFIX
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object, deep_copy, field, put
from kactors.api.volume_binding import default_storage_class as default_class_of
from kactors.cluster.dns import node_local_dns_manifests
from kactors.cluster.manifests import default_storage_class, zonal_disks
from kactors.plain_text import listed
from kactors.resilience.assumptions import HOOK_S, Assumptions
from kactors.resilience.release import (
    HOSTNAME,
    PREFERRED,
    ZONE,
    Release,
    Workload,
    identity_of,
    is_shared,
    template_of,
    usual_key,
)
from kactors.resilience.sizing import Cluster, sized_for, with_node_selector
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.scenario import Scenario

#: The annotation of a pod with the label of its workload.
WORKLOAD: Final = "kactors.dev/workload"
#: The StorageClass for ReadWriteMany volumes.
SHARED_CLASS: Final = "shared-files"
#: Fields of a pod spec that wait for software which the simulated cluster lacks.
_NEEDS_SOFTWARE: Final = ("readinessGates", "schedulingGates", "resourceClaims")
_SLEEP: Final = re.compile(r"\bsleep +['\"]?(\d+)")
_ANNOTATION_NAME_MAX: Final = 63
#: The longest pull of a simulated image, and more than the start of a real program usually takes.
_PULL_S: Final = 7
_PROGRAM_START_S: Final = 90


@attrs.frozen(eq=False, slots=False)
class Installation:
    """A release with everything that is needed to install it.

    Attributes:
        images: the paths of images whose containers are real programs.
        is_real: tells whether the containers of an image are real programs.
    """

    release: Release
    cluster: Cluster
    assumptions: Assumptions
    images: tuple[str, ...] = ()
    is_real: Callable[[str], bool] = lambda _: False

    @cached_property
    def scenario(self) -> Scenario:
        """The scenario in which the release comes up, and nothing else happens."""
        workloads = {identity_of(w.manifest): w for w in self.release.workloads}
        objects = [
            self._as_simulated(workloads[key])
            if (key := identity_of(obj)) in workloads
            else deep_copy(obj)
            for obj in self.release.objects
            if obj["kind"] != "HorizontalPodAutoscaler"
        ]
        known = set(map(identity_of, objects))
        objects += [obj for obj in self.cluster.objects if identity_of(obj) not in known]
        in_turn = (self.patience_s(w) * _pods_in_turn(w) for w in self.release.workloads)
        return Scenario(
            name="release",
            topology=self.cluster.topology,
            workload=(*node_local_dns_manifests(), *_storage_classes(objects), *objects),
            # Pods without a readiness probe are ready before they listen. Time 0 waits for them,
            # which a scenario can only do after a setup; this one changes nothing.
            setup=({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}},),
            setup_s=1 + max(map(self._unnoticed_start_s, self.release.workloads), default=0),
            images=self.images,
            come_up_s=120 + max(in_turn, default=0),
        )

    def with_release(self, release: Release) -> "Installation":
        """Return the installation of a changed release, which may need a larger cluster."""
        cluster = self.cluster
        if not cluster.is_given:
            sized = sized_for(release)
            topology = attrs.evolve(
                cluster.topology, pools=sized.topology.pools, zones=sized.topology.zones
            )
            cluster = attrs.evolve(sized, topology=topology)
        return attrs.evolve(self, release=release, cluster=cluster)

    def is_simulated(self, workload: Workload) -> bool:
        """Return whether a workload has a container that is not a real program."""
        return not all(self.is_real(container["image"]) for container in workload.containers)

    def _unnoticed_start_s(self, workload: Workload) -> float:
        """Return for how long a ready pod of a workload may not be listening yet."""
        main = self.release.main_container(workload)
        if main.get("readinessProbe") or main.get("startupProbe"):
            return 0.0
        is_real = self.is_real(main["image"])
        return _PROGRAM_START_S / 3 if is_real else self.assumptions.of(workload).start_s(workload)

    def patience_s(self, workload: Workload) -> float:
        """Return a time within which a healthy pod of a workload stops, or becomes available."""
        traits, spec = self.assumptions.of(workload), workload.spec
        probes = [
            probe["periodSeconds"] * probe["successThreshold"] + probe.get("initialDelaySeconds", 0)
            for container in workload.containers
            for name in ("startupProbe", "readinessProbe")
            if (probe := container.get(name))
        ]
        containers = len(spec["containers"]) + len(spec.get("initContainers") or ())
        start_s = traits.start_s(workload) + 2 * max(probes, default=0) + _PULL_S * containers
        start_s += workload.manifest["spec"].get("minReadySeconds", 0)
        stop_s = traits.stop + max(map(_hook_seconds, workload.containers))
        if any(self.is_real(container["image"]) for container in workload.containers):
            start_s, stop_s = start_s + _PROGRAM_START_S, spec["terminationGracePeriodSeconds"]
        return float(20 + max(start_s, stop_s))

    def sentences(self) -> Iterator[str]:
        """Yield the assumptions that follow from the manifests, for people."""
        release = self.release
        workloads = release.workloads
        if scaled := [workload.label for workload in workloads if workload.autoscaler]:
            yield f"Autoscalers stay at their minReplicas: {listed(scaled)}."
        hooked = [
            workload.label
            for workload in workloads
            for container in workload.containers
            if _has_unknown_hook(container) and not self.is_real(container["image"])
        ]
        if hooked:
            yield f"The preStop hook of {listed(hooked)} keeps it serving for {HOOK_S} s."
        undeclared = [
            f"{workload.label}:{port.target}"
            for workload in workloads
            for port in release.ports_of(workload)
            if port.served_by(workload)[0].get("ports")
            and not workload.container_at(port.target, port.protocol)
            and self.is_simulated(workload)
        ]
        if undeclared:
            yield f"These ports are open, though only others are declared: {listed(undeclared)}."
        keys = {rule["topologyKey"]: None for w in workloads for rule in _topology_rules(w.spec)}
        for key in () if self.cluster.is_given else keys:
            if key != usual_key(key):
                yield f"The node label {key} divides the cluster as {usual_key(key)} does."
        for key in (*_NEEDS_SOFTWARE, "schedulerName"):
            users = [
                w.label for w in workloads if w.spec.get(key) not in (None, "default-scheduler")
            ]
            if users:
                yield f"The {key} of {listed(users)} make no difference."

    def _as_simulated(self, workload: Workload) -> Object:
        manifest: Object = deep_copy(workload.manifest)
        if workload.autoscaler is not None:
            manifest["spec"]["replicas"] = workload.replicas
        template = template_of(manifest) or {}
        spec = template["spec"] = with_node_selector(template["spec"])
        for key in (*_NEEDS_SOFTWARE, "schedulerName"):
            spec.pop(key, None)
        containers = {c["name"]: c for c in (*spec["containers"], *spec.get("initContainers", ()))}
        for container in containers.values():
            container.get("resources", {}).pop("claims", None)
            if not self.is_real(container["image"]):
                _simulate_container(container, spec["terminationGracePeriodSeconds"])
        for rule in () if self.cluster.is_given else _topology_rules(spec):
            rule["topologyKey"] = usual_key(rule["topologyKey"])
        if constraints := spec.get("topologySpreadConstraints"):
            unique = {
                (rule["topologyKey"], rule["whenUnsatisfiable"]): rule for rule in constraints
            }
            spec["topologySpreadConstraints"] = list(unique.values())
        for port in self.release.ports_of(workload):
            owner, number = port.served_by(workload)
            declared = containers[owner["name"]].get("ports")
            if declared and not workload.container_at(number, port.protocol):
                new_port = {"containerPort": number, "protocol": port.protocol}
                declared += [] if new_port in declared else [new_port]
        annotations = self._behaviour(workload) | annotations_of(template)
        put(template, annotations | {WORKLOAD: workload.label}, "metadata", "annotations")
        if preferences := self._unlucky_preferences(workload):
            path = ("affinity", "nodeAffinity", PREFERRED)
            put(spec, [*field(spec, *path, default=()), *preferences], *path)
        return manifest

    def _behaviour(self, workload: Workload) -> dict[str, str]:
        """Return the annotations with which simulated containers follow the assumptions."""
        traits, main = self.assumptions.of(workload), self.release.main_container(workload)
        settings = {
            "up-seconds": f"{traits.start_s(workload):g}",
            "stop-seconds": f"{traits.stop:g}",
            "memory-bytes": "1000000",  # below any limit that a real container could live with
        }
        for container in workload.containers:
            # Nothing waits for a sidecar without a probe, so its author expects it to be quick.
            key = f"up-seconds.{container['name']}"
            is_quick = container is not main and not container.get("readinessProbe")
            if is_quick and len(key) <= _ANNOTATION_NAME_MAX:
                settings[key] = "0"
        return {PREFIX + key: value for key, value in settings.items()}

    def _unlucky_preferences(self, workload: Workload) -> list[Object]:
        """Return node preferences that crowd a workload's pods, as a busy cluster may.

        In an empty cluster the scheduler spreads pods anyway, which hides that nothing obliges it
        to. Rules that a workload requires defend themselves, and those that it only prefers are
        respected: its author has thought about them.
        """
        nodes = self.cluster.nodes_for(workload)
        if (
            not nodes
            or workload.kind == "DaemonSet"
            or self.assumptions.of(workload).placement != "unlucky"
            or (workload.replicas > 1 and workload.spreads_over(ZONE, required=False))
        ):
            return []
        zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [nodes[0].zone]}]}
        if workload.replicas > 1 and workload.spreads_over(HOSTNAME, required=False):
            return [{"weight": 100, "preference": zone}]
        node = {
            "matchFields": [{"key": "metadata.name", "operator": "In", "values": [nodes[0].name]}]
        }
        return [{"weight": 30, "preference": zone}, {"weight": 70, "preference": node}]


def _topology_rules(spec: Object) -> list[Object]:
    """Return the affinity terms and the spread constraints of a pod spec."""
    return [rule for _, rule in leaves_of(spec) if isinstance(rule, dict) and "topologyKey" in rule]


def _pods_in_turn(workload: Workload) -> int:
    """Return how many pods of a workload start one after another."""
    is_ordered = workload.manifest["spec"].get("podManagementPolicy") == "OrderedReady"
    return workload.replicas if is_ordered else 1 + workload.replicas // 100


def _simulate_container(container: Object, grace_s: int) -> None:
    """Replace the parts of a container that only its real program could execute."""
    seconds = min(_hook_seconds(container), grace_s)
    for key in ("lifecycle", "command", "args"):
        container.pop(key, None)
    if seconds:
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": seconds}}}


def _hook_seconds(container: Object) -> int:
    """Return how long the preStop hook of a container takes; 0 if it has none."""
    hook = field(container, "lifecycle", "preStop")
    if hook is None:
        return 0
    if "sleep" in hook:
        return int(hook["sleep"].get("seconds", 0))
    return HOOK_S if _has_unknown_hook(container) else sum(_sleeps_in(hook))


def _sleeps_in(hook: Object) -> list[int]:
    return list(map(int, _SLEEP.findall(" ".join(field(hook, "exec", "command", default=())))))


def _has_unknown_hook(container: Object) -> bool:
    """Return whether a container has a preStop hook that does more than sleep."""
    hook = field(container, "lifecycle", "preStop")
    if hook is None or "sleep" in hook:
        return False
    return sum(_sleeps_in(hook)) < HOOK_S and not re.fullmatch(
        r"(\S*sh -c )?\S*sleep \d+s?", " ".join(field(hook, "exec", "command", default=()))
    )


def _storage_classes(objects: list[Object]) -> Iterator[Object]:
    """Yield the StorageClasses that the objects lack, and give shared PVCs one that suits them.

    A class that is only named stands for disks, as the default class of a cloud does.
    """
    defined = [obj for obj in objects if obj["kind"] == "StorageClass"]
    has_volumes = {obj["spec"].get("storageClassName") for obj in objects if _is_volume(obj)}
    known = {*map(name_of, defined), *has_volumes, ""}
    named: dict[str, None] = {}
    for claim in _claims_in(objects):
        name = claim["spec"].get("storageClassName")
        if is_shared(claim) and (name is None or name not in known):
            claim["spec"]["storageClassName"] = SHARED_CLASS
        elif name is not None and name not in known:
            named[name] = None
    if not default_class_of(defined):
        named.pop("zonal", None)
        yield zonal_disks()
    yield from (zonal_disks(name, default=False) for name in named)
    if SHARED_CLASS not in known:
        yield default_storage_class(SHARED_CLASS) | {"metadata": {"name": SHARED_CLASS}}


def _is_volume(obj: Object) -> bool:
    return bool(obj["kind"] == "PersistentVolume")


def _claims_in(objects: list[Object]) -> list[Object]:
    """Return the PVCs among objects, and the templates of PVCs in them."""
    claims = [obj for obj in objects if obj["kind"] == "PersistentVolumeClaim"]
    workloads = [obj for obj in objects if template_of(obj) is not None]
    for path, member in leaves_of(workloads):
        if "volumeClaimTemplates" in path[-2:-1] or path[-1] == "volumeClaimTemplate":
            claims.append(member)
    return claims
