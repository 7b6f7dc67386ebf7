"""A release: its objects, its workloads, and the ports of its Services."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from functools import cached_property
from typing import Final

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.meta import labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.node.claimed_volumes import claims_of
from kactors.node.pods.containers import is_sidecar
from kactors.node.pods.volumes import as_mounted
from kactors.node.runtime.addresses import ports_of
from kactors.resilience.inputs.backends import Backend, backends_of
from kactors.resilience.inputs.custom_resources import CustomResources
from kactors.resilience.inputs.network_policies import admits_anyone
from kactors.resilience.inputs.program_settings import (
    MONITORING,
    has_address,
    has_port,
    program_of,
    settings_of_pod,
)
from kactors.resilience.inputs.resource_table import Table
from kactors.resilience.inputs.rollouts import kind_of
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.script.hooks import phases_of, stays
from kactors.scenario.stand_ins import is_stand_in

HOSTNAME: Final = "kubernetes.io/hostname"
ZONE: Final = "topology.kubernetes.io/zone"
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"

CONTROLLERS: Final = (
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "ReplicaSet",
    "ReplicationController",
)
#: Labels that a StatefulSet gives to one of its pods.
OF_ONE_POD: Final = ("statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index")


class NoSuchWorkload(InvalidScenario):
    """A setting names a workload that a release lacks."""


def template_of(obj: Object) -> Object | None:
    """Return the pod template of an object, or a pod itself; None if it makes no pods."""
    if obj["kind"] == "Pod":
        return obj
    if obj["kind"] == "CronJob":
        obj = obj["spec"]["jobTemplate"]
    elif obj["kind"] not in {*CONTROLLERS, "Job"}:
        return None
    template: Object = obj["spec"]["template"]
    return template


def usual_key(topology_key: str) -> str:
    """Return the well-known label that another topology key, such as ``rack``, is treated as."""
    return HOSTNAME if re.search(r"(host|node)(name)?$", topology_key) else ZONE


def keeps_running(obj: Object) -> bool:
    """Return whether an object makes pods that are meant to run forever."""
    template = template_of(obj)
    return template is not None and template["spec"].get("restartPolicy", "Always") == "Always"


@attrs.frozen(eq=False, slots=False)
class Workload:
    """An object whose pods keep running: a row of the table.

    Attributes:
        label: its name, with the namespace or kind if that is needed to tell it from another.
        manifest: the object, with its defaults.
        autoscaler: its HorizontalPodAutoscaler, if it has one.
    """

    label: str
    manifest: Object
    autoscaler: Object | None = None

    @property
    def kind(self) -> str:
        """The kind, such as ``Deployment``."""
        return str(self.manifest["kind"])

    @property
    def namespace(self) -> str:
        """The namespace."""
        return namespace_of(self.manifest)

    @property
    def spec(self) -> Object:
        """The spec of its pods."""
        return dict((template_of(self.manifest) or {})["spec"])

    @property
    def pod_labels(self) -> dict[str, str]:
        """The labels that all its pods have."""
        return labels_of(template_of(self.manifest) or {})

    @property
    def replicas(self) -> int:
        """The number of its pods, which an autoscaler may raise; 1 for a DaemonSet."""
        given = int(self.manifest["spec"].get("replicas", 1))
        # Zero replicas turn a HorizontalPodAutoscaler off, but not an operator such as KEDA.
        if self.autoscaler and (given or is_stand_in(self.autoscaler)):
            return int(self.autoscaler["spec"].get("minReplicas", 1))
        return given

    @property
    def containers(self) -> list[Object]:
        """The containers that keep running, including sidecars among the init containers."""
        sidecars = filter(is_sidecar, self.spec.get("initContainers") or ())
        return [*self.spec["containers"], *sidecars]

    @property
    def rolls_out(self) -> bool:
        """Whether a change of its template replaces all its pods."""
        return not self.rollout_obstacle

    @property
    def rollout_obstacle(self) -> str:
        """Why a change of its template leaves some pods as they are; empty if it does not."""
        spec = self.manifest["spec"]
        if self.kind == "Deployment":
            return "it is paused" if spec.get("paused") else ""
        strategy = spec.get("updateStrategy") or {}
        if (kind := strategy.get("type")) != "RollingUpdate":
            return f"its updateStrategy is {kind}" if kind else f"it is a {self.kind}"
        partition = field(strategy, "rollingUpdate", "partition")
        return f"its updateStrategy has the partition {partition}" if partition else ""

    def nested(self, spec: Object) -> Object:
        """Return fields of a pod spec at the place that they have in its manifest."""
        return {"spec": spec if self.kind == "Pod" else {"template": {"spec": spec}}}

    def is_selected_by(self, selector: Object | None) -> bool:
        """Return whether a label selector selects its pods."""
        return LabelSelector.from_object(selector).matches(self.pod_labels)

    def spreads_over(self, key: str, *, required: bool) -> bool:
        """Return whether it requires, or else only prefers, to have its pods in several domains.

        A rule counts only if it selects the workload's own pods.
        """
        terms = field(self.spec, "affinity", "podAntiAffinity", default={})
        rules = list(terms.get(REQUIRED) or ())
        if not required:
            rules = [term["podAffinityTerm"] for term in terms.get(PREFERRED) or ()]
        rules += [
            constraint
            for constraint in self.spec.get("topologySpreadConstraints") or ()
            if (constraint["whenUnsatisfiable"] == "DoNotSchedule") == required
        ]
        return any(
            usual_key(rule["topologyKey"]) == key and self.is_selected_by(rule.get("labelSelector"))
            for rule in rules
        )

    def container_at(self, target: int | str, protocol: str) -> tuple[Object, int] | None:
        """Return the container that declares a port by number or name, and the port's number."""
        for container in self.containers:
            for port in container.get("ports") or ():
                is_target = target in {port["containerPort"], port.get("name")}
                if is_target and port.get("protocol", "TCP") == protocol:
                    return container, port["containerPort"]
        return None


@attrs.frozen(eq=False)
class ServicePort:
    """A port of a Service, with the workloads behind it.

    Attributes:
        workloads: those that listen on it; if none does, all that the Service selects.
        is_open: whether any of them listens on it.
        strays: the workloads that get its calls too, and do not listen on it.
        is_blocked: whether NetworkPolicies keep every client away from it.
        has_clients: whether the manifests show that it is called, although named for metrics.
    """

    service: Object
    port: Object
    workloads: tuple[Workload, ...]
    is_open: bool = True
    strays: tuple[Workload, ...] = ()
    is_blocked: bool = False
    has_clients: bool = False

    @property
    def host(self) -> str:
        """The name by which clients in any namespace call the Service."""
        return f"{name_of(self.service)}.{namespace_of(self.service)}"

    @property
    def protocol(self) -> str:
        """``TCP``, ``UDP`` or ``SCTP``."""
        return str(self.port.get("protocol", "TCP"))

    @property
    def target(self) -> int | str:
        """The number or the name of the pods' port."""
        target: int | str = self.port.get("targetPort") or self.port["port"]
        return target

    @property
    def is_headless(self) -> bool:
        """Whether clients get the addresses of the pods, and connect to their ports."""
        return bool(self.service["spec"].get("clusterIP") == "None")

    @property
    def is_broken(self) -> bool:
        """Whether calls to it fail without any event."""
        return not self.is_open or self.is_blocked or bool(self.strays)

    @property
    def is_for_monitoring(self) -> bool:
        """Whether it has no known client, and its name or its target's suggests metrics."""
        names = [
            port.get("name", "")
            for workload in self.workloads
            for container in workload.containers
            for port in container.get("ports") or ()
            if port["containerPort"] == self.target
        ]
        text = f"{self.port.get('name')} {self.target} {names}"
        return not self.has_clients and bool(MONITORING.search(text))

    @property
    def is_declared(self) -> bool:
        """Whether a container behind it declares its target port, or is probed there."""
        ports = (port for w in self.workloads for c in w.containers for port in ports_of(c))
        is_named = any(w.container_at(self.target, self.protocol) for w in self.workloads)
        return is_named or any(port["containerPort"] == self.target for port in ports)

    @property
    def called_port(self) -> int:
        """The port to which clients connect."""
        if not self.is_headless:
            return int(self.port["port"])
        return self.served_by(self.workloads[0])[1]

    @property
    def address(self) -> tuple[str, int, str]:
        """The host, the port and the protocol by which clients call it."""
        return self.host, self.called_port, self.protocol

    def served_by(self, workload: Workload) -> tuple[Object, int]:
        """Return the container and the port that serve it; the first container if none says so."""
        number = self.target if isinstance(self.target, int) else self.port["port"]
        declared = workload.container_at(self.target, self.protocol)
        return declared or (workload.containers[0], number)


@attrs.frozen(eq=False, slots=False)
class Release:
    """The valid objects of a release, with their defaults and namespaces.

    Attributes:
        left_out: those that are not installed, because only a program gives them a meaning.
    """

    objects: tuple[Object, ...]
    left_out: tuple[Object, ...] = attrs.field(default=(), kw_only=True)
    table: Table = attrs.field(factory=Table, kw_only=True)

    def of_kind(self, kind: str, namespace: str | None = None) -> list[Object]:
        """Return the objects of a kind that an installation leaves, in one namespace or all."""
        return [
            obj
            for obj in self._by_kind.get(kind, ())
            if namespace is None or namespace == namespace_of(obj)
        ]

    @cached_property
    def _by_kind(self) -> dict[str, list[Object]]:
        by_kind: dict[str, list[Object]] = {}
        for obj in filter(stays, self.objects):
            by_kind.setdefault(obj["kind"], []).append(obj)
        return by_kind

    def namespace_labels(self, name: str) -> dict[str, str]:
        """Return the labels that a namespace is known to have."""
        own = next((labels_of(o) for o in self.of_kind("Namespace") if name_of(o) == name), {})
        return own | {"kubernetes.io/metadata.name": name}

    @cached_property
    def workloads(self) -> tuple[Workload, ...]:
        """The workloads, in the order of the objects."""
        lasting = (obj for obj in self.objects if keeps_running(obj) and stays(obj))
        # Helm waits for the end of a pod that is a hook.
        manifests = [obj for obj in lasting if obj["kind"] != "Pod" or not phases_of(obj)]
        return tuple(
            Workload(label, manifest, self._autoscaler_of(manifest))
            for label, manifest in zip(_labels_for(manifests), manifests, strict=True)
        )

    @cached_property
    def jobs(self) -> tuple[Workload, ...]:
        """The Jobs, CronJobs and pods that run to completion."""
        objects = (obj for obj in self.objects if template_of(obj) and not keeps_running(obj))
        return tuple(Workload(name_of(obj), obj) for obj in objects)

    def workload(self, name: str) -> Workload:
        """Return the workload with a name, or the only one whose name ends with it after a dash.

        Raises:
            InvalidScenario: there is none, or there are several.
        """
        labels = {workload.label: workload for workload in self.workloads}
        if name in labels:
            return labels[name]
        matches = [label for label in labels if label.endswith((f"-{name}", f"/{name}"))]
        if len(matches) == 1:
            return labels[matches[0]]
        similar = matches or get_close_matches(name, labels) or list(labels)
        problem = "several workloads are" if matches else "no workload is"
        error = InvalidScenario if matches else NoSuchWorkload
        raise error(f"{problem} called {name!r}: give one of {', '.join(similar)}")

    def behind(self, service: Object) -> tuple[Workload, ...]:
        """Return the workloads of which a Service selects at least one pod."""
        selector = service["spec"].get("selector") or {}
        common = {key: value for key, value in selector.items() if key not in OF_ONE_POD}
        return tuple(
            workload
            for workload in self.workloads
            if selector
            and workload.namespace == namespace_of(service)
            and workload.replicas
            and common.items() <= workload.pod_labels.items()
            and (common == selector or workload.kind == "StatefulSet")
        )

    def why_not_called(self, service: Object) -> str:
        """Return why calls to a Service say nothing about availability; empty if they do."""
        spec = service["spec"]
        if not spec.get("selector") or spec.get("type") == "ExternalName":
            return "it has no selector"
        if not self.behind(service):
            return "it selects no pod of these manifests"
        if any(key in spec["selector"] for key in OF_ONE_POD):
            return "it leads to one particular pod, which is meant to be away at times"
        if spec.get("publishNotReadyAddresses"):
            return "it also leads to pods that are not ready, as Services for peers do"
        if spec.get("internalTrafficPolicy") == "Local":
            return "it leads only to pods on the node of the caller"
        return "" if spec.get("ports") else "it has no ports"

    @cached_property
    def all_ports(self) -> tuple[ServicePort, ...]:
        """The ports of the Services that lead to ready pods."""
        return tuple(
            self._resolved(self.service_port(service, port))
            for service in self.of_kind("Service")
            if not self.why_not_called(service)
            for port in service["spec"]["ports"]
        )

    @cached_property
    def ports(self) -> tuple[ServicePort, ...]:
        """The ports that clients of the application use."""
        return tuple(port for port in self.all_ports if not port.is_for_monitoring)

    def _resolved(self, port: ServicePort) -> ServicePort:
        """Return a port with the workloads that listen on it, and those that do not.

        Declaring a port is optional. So its number also counts if the configuration mentions it,
        or if a workload declares no port at all, and no other one behind the Service has it.
        """
        owners = [w for w in port.workloads if attrs.evolve(port, workloads=(w,)).is_declared]
        strays: list[Workload] = []
        if isinstance(port.target, int):  # a pod that lacks a named port is no endpoint
            others = [w for w in port.workloads if w not in owners]
            programs = [program_of(owner.containers[0]) for owner in owners]
            owners += [w for w in others if program_of(w.containers[0]) in programs]
            silent = [w for w in others if not w.containers[0].get("ports")]
            owners = owners or [w for w in others if w in silent or self.mentions(w, port.target)]
            strays = [w for w in others if owners and w not in owners]
        policies = self.of_kind("NetworkPolicy", namespace_of(port.service))
        is_blocked = not all(
            admits_anyone(
                policies, template_of(w.manifest) or {}, port.served_by(w)[1], port.protocol
            )
            for w in owners
            if not w.spec.get("hostNetwork")
        )
        port = attrs.evolve(port, workloads=tuple(owners) or port.workloads, is_open=bool(owners))
        return attrs.evolve(port, strays=tuple(strays), is_blocked=is_blocked)

    @property
    def has_pods(self) -> bool:
        """Whether the release has a workload with at least one replica."""
        return any(workload.replicas for workload in self.workloads)

    def settings_of(self, workload: Workload) -> str:
        """Return the settings of a workload's containers, and its ConfigMaps, as lines of text."""
        return settings_of_pod(workload.spec, self.of_kind("ConfigMap", workload.namespace))

    def mentions(self, workload: Workload, port: int) -> bool:
        """Return whether a port is in a workload's arguments, variables or ConfigMaps."""
        return has_port(self.settings_of(workload), port)

    def permits(self, resource: str, *verbs: str) -> bool:
        """Return whether any role of the release permits one of some verbs on a resource."""
        return any(
            {"*", resource} & {*rule.get("resources", ())} and {"*", *verbs} & {*rule["verbs"]}
            for role in (*self.of_kind("Role"), *self.of_kind("ClusterRole"))
            for rule in role.get("rules") or ()
        )

    @cached_property
    def custom(self) -> CustomResources:
        """Its custom resources, with their effects."""
        return CustomResources((*self.objects, *self.left_out), self.table)

    @cached_property
    def backends(self) -> tuple[Backend, ...]:
        """The Services that its Ingresses, routes, webhooks and aggregated APIs name."""
        return tuple(backends_of((*self.objects, *self.left_out), self.custom))

    def service_port(self, service: Object, entry: Object) -> ServicePort:
        """Return a port of a Service, with all workloads that the Service selects."""
        port = ServicePort(service, entry, self.behind(service))
        callers = (w for w in self.workloads if w not in port.workloads)
        has_clients = port.is_for_monitoring and (
            service["spec"].get("type") in {"NodePort", "LoadBalancer"}
            or any(backend.names(service) and backend.fits(entry) for backend in self.backends)
            or any(has_address(self.settings_of(w), service, entry["port"]) for w in callers)
        )
        return attrs.evolve(port, has_clients=has_clients)

    def ports_of(self, workload: Workload) -> list[ServicePort]:
        """Return the ports at which clients reach a workload."""
        return [port for port in self.ports if workload in port.workloads and not port.is_broken]

    def main_container(self, workload: Workload) -> Object:
        """Return the first container of a workload that clients call, or else its first one."""
        called = [port.served_by(workload)[0] for port in self.ports_of(workload)]
        containers = workload.containers
        return next((container for container in containers if container in called), containers[0])

    def budgets_of(self, workload: Workload) -> list[Object]:
        """Return the PodDisruptionBudgets that cover a workload's pods."""
        budgets = self.of_kind("PodDisruptionBudget", workload.namespace)
        return [pdb for pdb in budgets if workload.is_selected_by(pdb["spec"].get("selector"))]

    def disks_of(self, workload: Workload) -> list[Object]:
        """Return the PVCs that all pods of a workload use, and only one node at a time can."""
        names = dict(claims_of(as_mounted({"metadata": {}, "spec": workload.spec}))).values()
        return [
            claim
            for claim in self.of_kind("PersistentVolumeClaim", workload.namespace)
            if name_of(claim) in names and not is_shared(claim)
        ]

    def _autoscaler_of(self, manifest: Object) -> Object | None:
        wanted = (kind_of(manifest), name_of(manifest))
        for autoscaler in self.of_kind("HorizontalPodAutoscaler", namespace_of(manifest)):
            target = autoscaler["spec"]["scaleTargetRef"]
            if (target["kind"], target["name"]) == wanted:
                return autoscaler
        return None


def is_shared(claim: Object) -> bool:
    """Return whether several nodes can use the volume of a PVC at the same time."""
    return any(mode.endswith("Many") for mode in claim["spec"].get("accessModes") or ())


def _labels_for(manifests: Sequence[Object]) -> Iterator[str]:
    """Yield the shortest of the name, with its namespace, and with its kind that is unique."""
    forms = [["/".join(identity_of(obj)[-count:]) for count in (1, 2, 3)] for obj in manifests]
    counts = Counter(form for choices in forms for form in choices)
    return (next(form for form in choices if counts[form] == 1) for choices in forms)


Identity = tuple[str, str, str]


def identity_of(obj: Object) -> Identity:
    """Return the kind, the namespace and the name of an object."""
    return obj["kind"], namespace_of(obj), name_of(obj)
