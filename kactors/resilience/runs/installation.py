"""The scenario that installs a release: its objects as the assumptions make them behave."""

import re
from collections.abc import Callable, Iterator
from functools import cached_property
from math import ceil
from typing import Final

import attrs

from kactors.api.behaviour_annotations import PREFIX, SIMULATED_WEBHOOKS
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object, core_object, deep_copy, field, put
from kactors.cluster.dns import node_local_dns_manifests
from kactors.console.durations import parse_seconds
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.application import why_not_application
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.inputs.network_policies import with_test_clients
from kactors.resilience.inputs.release import (
    HOSTNAME,
    PREFERRED,
    ZONE,
    Release,
    Workload,
    identity_of,
    template_of,
    usual_key,
)
from kactors.resilience.inputs.rollouts import retarget
from kactors.resilience.inputs.sync_rules import deployer_assumptions
from kactors.resilience.inputs.webhooks import KINDS, Webhook, all_webhooks, webhooks_of
from kactors.resilience.runs.assumptions import HOOK_S, Assumptions
from kactors.resilience.runs.sizing import (
    Cluster,
    is_too_large_to_crowd,
    sized_for,
    with_node_selector,
)
from kactors.resilience.runs.volumes import storage_assumptions, storage_for
from kactors.resilience.terms import as_field
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.manifest_rendering import in_release
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.hooks import is_synced, phases_of, stays
from kactors.scenario.script.sync import by_wave
from kactors.scenario.stand_ins import is_stand_in

#: The annotation of a pod with the label of its workload.
WORKLOAD: Final = "kactors.dev/workload"
#: Fields of a pod spec that wait for software which the simulated cluster lacks.
_NEEDS_SOFTWARE: Final = ("readinessGates", "schedulingGates", "resourceClaims", "schedulerName")
_SLEEP: Final = re.compile(r"\bsleep +['\"]?(\d+(?:\.\d+)?[smh]?)")
_ANNOTATION_NAME_MAX: Final = 63
#: More than a node takes to pull and create a container, and a real program usually to start.
_PULL_S: Final = 7
_PROGRAM_START_S: Final = 90
_HELM_TIMEOUT_S: Final = 300
#: The time to come up has this much beyond the starts of workloads and hooks.
_SPARE_S: Final = 120
#: Below any limit that a real container could live with.
_MEMORY_BYTES: Final = "1000000"
#: Otherwise a pull would last as long as the image's name says, and delay those of other workloads.
#: With 0, nodes would also have the images that a pod forbids them to pull.
_QUICK_PULL: Final = {f"{PREFIX}pull-seconds": "0.01"}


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
    lifecycle: Lifecycle = attrs.field(factory=Lifecycle, kw_only=True)

    @cached_property
    def uses_helm(self) -> bool:
        """Whether the release is a chart, or has hooks or sync waves."""
        has_hooks = any(map(phases_of, self.release.objects))
        return self.lifecycle.is_chart or has_hooks or self.waves > 1

    @cached_property
    def waves(self) -> int:
        """The number of waves in all phases of a sync; 0 unless Argo CD deploys the release."""
        return len(by_wave(filter(is_synced, self.release.objects)))

    @cached_property
    def helm_timeout_s(self) -> float:
        """How long Helm waits for each hook and for the workloads; its default for programs."""
        return max(60 + self.start_s, _HELM_TIMEOUT_S if self.images else 0)

    @cached_property
    def start_s(self) -> float:
        """A time within which all workloads start."""
        in_turn = (self.patience_s(w) * _pods_in_turn(w) for w in self.release.workloads)
        specs = [owner.spec for owner in (*self.release.workloads, *self.release.jobs)]
        images = {
            c["image"] for s in specs for c in (*s["containers"], *s.get("initContainers", ()))
        }
        return max(in_turn, default=0) + _PULL_S * len(images)  # a kubelet pulls them one by one

    @cached_property
    def scenario(self) -> Scenario:
        """The scenario in which the release comes up, and nothing else happens."""
        objects = list(map(self.as_simulated, self.release.objects))
        real = set(map(identity_of, self.cluster.objects))
        objects = [obj for obj in objects if not (is_stand_in(obj) and identity_of(obj) in real)]
        if self.uses_helm:
            objects = [obj if is_stand_in(obj) else in_release(obj) for obj in objects]
        objects += [job for _, job in self.first_jobs]
        # Applied with the rest, a webhook could refuse the objects that its own pods need.
        webhooks = [
            obj for obj in objects if SIMULATED_WEBHOOKS in annotations_of(obj) and stays(obj)
        ]
        objects = [obj for obj in objects if obj not in webhooks]
        known = set(map(identity_of, objects))
        objects += [obj for obj in self.cluster.objects if identity_of(obj) not in known]
        hooks = sum(
            phase.endswith("-install") and obj["kind"] in {"Job", "Pod"}
            for obj in objects
            for phase in phases_of(obj)
        )
        return Scenario(
            name="release",
            topology=self.cluster.as_registered,
            workload=(
                *self.cluster.labelled_nodes(),
                *node_local_dns_manifests(),
                *storage_for(objects),
                *objects,
            ),
            # Pods without a readiness probe are ready before they listen. Time 0 waits for them,
            # which a scenario can only do after a setup; the Namespace changes nothing.
            setup=(core_object("Namespace", "default"), *webhooks),
            setup_s=1 + max(map(self._unnoticed_start_s, self.release.workloads), default=0),
            images=self.images,
            come_up_s=_SPARE_S
            + self.start_s
            + (hooks + max(self.waves - 1, 0)) * self.helm_timeout_s,
        )

    @cached_property
    def first_jobs(self) -> list[tuple[str, Object]]:
        """The name of each simulated CronJob, and the one Job that stands for its schedule."""
        return [
            (name_of(job.manifest), _first_job(self._as_simulated(job)))
            for job in self.release.jobs
            if job.kind == "CronJob" and self.is_simulated(job)
            for spec in [job.manifest["spec"]]
            if not (spec.get("suspend") or spec["jobTemplate"]["spec"].get("suspend"))
        ]

    def as_simulated(self, obj: Object) -> Object:
        """Return a copy of an object of the release that works with simulated containers."""
        if template_of(obj) is not None:
            key = identity_of(obj)
            owners = (*self.release.workloads, *self.release.jobs)
            owner = next((w for w in owners if identity_of(w.manifest) == key), None)
            return self._as_simulated(owner or Workload(name_of(obj), obj))
        if obj["kind"] == "NetworkPolicy":
            return with_test_clients(obj)
        copy: Object = deep_copy(obj)
        if obj["kind"] == "HorizontalPodAutoscaler":
            retarget(copy, self.release.objects)
        if obj["kind"] in KINDS:
            hooks = list(filter(self._is_called, webhooks_of(self.release, copy)))
            copy["webhooks"] = [hook.spec for hook in hooks]
            if names := [h.spec["name"] for h in hooks if self._has_simulated_server(h)]:
                put(copy, " ".join(names), "metadata", "annotations", SIMULATED_WEBHOOKS)
        return copy

    def _has_simulated_server(self, webhook: Webhook) -> bool:
        return any(not self.is_real(w.containers[0]["image"]) for w in webhook.servers)

    def _is_called(self, webhook: Webhook) -> bool:
        """Return whether a webhook is installed; a real program may create the Service later."""
        if webhook.service is None:
            return bool(self.images)
        is_closed = any(p.service is webhook.service and not p.is_open for p in self.release.ports)
        return bool(webhook.servers) and webhook.has_port and not is_closed

    def warnings(self) -> Iterator[Notice]:
        """Yield a sentence for each part of the release that is installed without its effect."""
        if hooks := [h.spec["name"] for h in all_webhooks(self.release) if not self._is_called(h)]:
            text = (
                f"webhooks that no pod of the release serves were left out: {listed(hooks)}; add "
                "their servers to the release to have them called"
            )
            yield Notice(
                "objects-left-out", text, case="auxiliary", reason="webhook", names=as_field(hooks)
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
        initial = spec.get("initContainers") or ()
        # The containers behind a sidecar start only when its startup probe has succeeded.
        stages = 1 + sum("startupProbe" in container for container in initial)
        start_s = stages * (traits.start_s(workload) + 2 * max(probes, default=0))
        start_s += _PULL_S * (len(spec["containers"]) + len(initial))
        start_s += workload.manifest["spec"].get("minReadySeconds", 0)
        stop_s = traits.stop + max(map(hook_seconds, workload.containers))
        if any(self.is_real(container["image"]) for container in workload.containers):
            start_s, stop_s = start_s + _PROGRAM_START_S, spec["terminationGracePeriodSeconds"]
        return float(20 + max(start_s, stop_s))

    def sentences(self) -> Iterator[str]:
        """Yield the assumptions that follow from the manifests, for people."""
        release = self.release
        workloads = release.workloads
        yield from deployer_assumptions(self.lifecycle.deployer, is_chart=self.lifecycle.is_chart)
        yield from storage_assumptions([*release.objects, *self.cluster.objects])
        if namespaces := self._new_namespaces():
            yield (
                "The deployer creates these Namespaces, which the dump lacks: "
                f"{listed(namespaces)}."
            )
        if scaled := [workload.label for workload in workloads if workload.autoscaler]:
            yield f"Without load, autoscalers stay at their minReplicas: {listed(scaled)}."
        if jobs := [job.label for job in release.jobs if self.is_simulated(job)]:
            yield f"The pods of these Jobs succeed after a few seconds: {listed(jobs)}."
        if any(map(self._has_simulated_server, all_webhooks(release))):
            yield "Webhooks admit every request unchanged while one of their pods answers."
        if release.of_kind("NetworkPolicy"):
            yield "The clients of a port are among the peers that its NetworkPolicies admit."
        for workload in workloads:
            if reason := why_not_application(release, workload):
                yield f"An outage of {workload.label} is only advice: {reason}."
        hooked = [
            workload.label
            for workload in workloads
            for container in workload.containers
            if _sleep_s(container) is None and not self.is_real(container["image"])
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
            yield f"These ports are open, though not declared: {listed(undeclared)}."
        yield from self._sentences_about_placement()

    def _new_namespaces(self) -> list[str]:
        """Return the made-up Namespaces that the user's cluster is known to lack."""
        dump = self.cluster.dump
        if dump is None or not dump.of("Namespace"):
            return []
        existing = set(map(name_of, dump.of("Namespace")))
        made_up = filter(is_stand_in, self.release.of_kind("Namespace"))
        return [name for name in map(name_of, made_up) if name not in existing]

    def _sentences_about_placement(self) -> Iterator[str]:
        workloads = self.release.workloads
        if spread := [workload.label for workload in workloads if self._is_left_spread(workload)]:
            yield f"No zone has enough nodes for all pods of {listed(spread)}."
        keys = {rule["topologyKey"]: None for w in workloads for rule in _topology_rules(w.spec)}
        for key in () if self.cluster.is_given else keys:
            if key != usual_key(key):
                yield f"The node label {key} divides the cluster as {usual_key(key)} does."
        for key in _NEEDS_SOFTWARE:
            usual = (None, "default-scheduler")
            if users := [w.label for w in workloads if w.spec.get(key) not in usual]:
                yield f"The {key} of {listed(users)} make no difference."

    def _as_simulated(self, workload: Workload) -> Object:
        manifest: Object = deep_copy(workload.manifest)
        if workload.autoscaler is not None:
            manifest["spec"]["replicas"] = workload.replicas
        template = template_of(manifest) or {}
        spec = template["spec"] = with_node_selector(template["spec"])
        for key in _NEEDS_SOFTWARE:
            spec.pop(key, None)
        containers = {c["name"]: c for c in (*spec["containers"], *spec.get("initContainers", ()))}
        for container in containers.values():
            container.get("resources", {}).pop("claims", None)
            if not self.is_real(container["image"]):
                _simulate_container(container, spec.get("terminationGracePeriodSeconds", 30))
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
        if workload not in self.release.workloads:
            usual = {f"{PREFIX}memory-bytes": _MEMORY_BYTES, **_QUICK_PULL}
            put(template, usual | annotations_of(template), "metadata", "annotations")
            if workload.kind == "CronJob" and self.is_simulated(workload):
                manifest["spec"]["suspend"] = True  # its schedule would only make runs differ
            return manifest
        annotations = self._behaviour(workload) | _QUICK_PULL | annotations_of(template)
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
            "memory-bytes": _MEMORY_BYTES,
            "cpu-milli": "0",  # so that autoscalers stay at their minimum
        }
        for container in workload.containers:
            # Nothing waits for a sidecar without a probe, so its author expects it to be quick.
            key = f"up-seconds.{container['name']}"
            is_quick = container is not main and not container.get("readinessProbe")
            if is_quick and len(key) <= _ANNOTATION_NAME_MAX:
                settings[key] = "0"
        return {PREFIX + key: value for key, value in settings.items()}

    def _is_left_spread(self, workload: Workload) -> bool:
        return not self.cluster.is_given and is_too_large_to_crowd(workload)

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
            or self._is_left_spread(workload)
        ):
            return []
        zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [nodes[0].zone]}]}
        if workload.replicas > 1 and workload.spreads_over(HOSTNAME, required=False):
            return [{"weight": 100, "preference": zone}]
        node = {
            "matchFields": [{"key": "metadata.name", "operator": "In", "values": [nodes[0].name]}]
        }
        return [{"weight": 30, "preference": zone}, {"weight": 70, "preference": node}]


def _first_job(cron_job: Object) -> Object:
    """Return the Job of ``kubectl create job --from``."""
    metadata = {
        "name": f"{name_of(cron_job)}-first",
        "namespace": cron_job["metadata"]["namespace"],
    }
    spec = cron_job["spec"]["jobTemplate"]["spec"]
    if cron_job["spec"].get("successfulJobsHistoryLimit") == 0:  # its pods would count for budgets
        spec = spec | {"ttlSecondsAfterFinished": 0}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


def _topology_rules(spec: Object) -> list[Object]:
    """Return the affinity terms and the spread constraints of a pod spec."""
    return [rule for _, rule in leaves_of(spec) if isinstance(rule, dict) and "topologyKey" in rule]


def _pods_in_turn(workload: Workload) -> int:
    """Return how many pods of a workload start one after another."""
    is_ordered = workload.manifest["spec"].get("podManagementPolicy") == "OrderedReady"
    return workload.replicas if is_ordered else 1 + workload.replicas // 100


def _simulate_container(container: Object, grace_s: int) -> None:
    """Replace the parts of a container that only its real program could execute."""
    seconds = min(hook_seconds(container), grace_s)
    for key in ("lifecycle", "command", "args"):
        container.pop(key, None)
    if seconds:
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": seconds}}}


def hook_seconds(container: Object) -> int:
    """Return how long the preStop hook of a container takes; 0 if it has none."""
    seconds = _sleep_s(container)
    return HOOK_S if seconds is None else seconds


def _sleep_s(container: Object) -> int | None:
    """Return how long a preStop hook sleeps; None if something else may take it longer."""
    hook = field(container, "lifecycle", "preStop")
    if hook is None or "sleep" in hook:
        return int(field(hook or {}, "sleep", "seconds", default=0))
    command = " ".join(field(hook, "exec", "command", default=()))
    seconds = ceil(sum(parse_seconds(text) or 0 for text in _SLEEP.findall(command)))
    is_plain = re.fullmatch(rf"(\S*sh -c )?\S*{_SLEEP.pattern}", command)
    return seconds if is_plain or seconds >= HOOK_S else None
