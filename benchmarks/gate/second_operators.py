"""The second half of the operators, drawn by lot."""

# All operators have the same parameters, and some have no choice to make.
# ruff: noqa: ARG001

import re
from random import Random  # noqa: TID251

from benchmarks.gate.application import (
    Application,
    Json,
    ensure,
    find,
    mistype,
    name_in,
)


def harmful_probe_port(app: Application, rng: Random) -> None:
    """Mistype the port of a probe, so that new pods never become ready or are restarted."""
    actions = [
        action
        for probe in ("readinessProbe", "startupProbe", "livenessProbe")
        for action in find(app.container.get(probe), "httpGet", "tcpSocket")
        # The kubelet ignores a liveness probe whose port it cannot resolve.
        if probe != "livenessProbe" or isinstance(action["port"], int)
    ]
    mistype(rng, actions, "port", taken=find(app.pod, "containerPort", "name"))


def harmful_node_label(app: Application, rng: Random) -> None:
    """Mistype an operating system or an architecture, so that no node matches."""
    selector = app.pod.get("nodeSelector") or {}
    if keys := [key for key in ("kubernetes.io/os", "kubernetes.io/arch") if key in selector]:
        mistype(rng, [selector], rng.choice(keys))


def harmful_immutable_selector(app: Application, rng: Random) -> None:
    """Add a label to the workload's selector, which the API server refuses in an upgrade."""
    ensure(app.spec["selector"], "matchLabels", {})["track"] = app.labels["track"] = "stable"


def harmful_blocking_budget(app: Application, rng: Random) -> None:
    """Add or tighten a PodDisruptionBudget, so that it allows no eviction."""
    rules: list[Json] = [{"maxUnavailable": 0}, {"minAvailable": "100%"}]
    if not app.autoscalers:
        rules.append({"minAvailable": app.replicas})
    spec = {"selector": app.spec["selector"], **rng.choice(rules)}
    for budget in app.of("PodDisruptionBudget"):
        if app.matches(budget["spec"]["selector"].get("matchLabels")):
            budget["spec"] = spec
            return
    app.add("policy/v1", "PodDisruptionBudget", app.name, spec=spec)


def harmful_zero_replicas(app: Application, rng: Random) -> None:
    """Leave a Service without pods."""
    if app.services:
        app.spec["replicas"] = 0


def harmful_target_port(app: Application, rng: Random) -> None:
    """Mistype the port to which a Service forwards, while the program stays as it is."""
    declared = find(find(app.pod, "ports"), "containerPort", "name")
    ports = [service["spec"]["ports"][0] for service in app.services]
    ports = [port for port in ports if port.get("targetPort") in declared]
    mistype(rng, ports, "targetPort", taken=declared)


def harmful_renamed_key(app: Application, rng: Random) -> None:
    """Rename a key of a Secret or ConfigMap, but not the variable's reference to it."""
    places = [
        (data, reference["key"])
        for kind in ("Secret", "ConfigMap")
        for reference in app.references(kind)
        for data in find(app.named(kind)[name_in(reference)], "data", "stringData")
        if reference.get("key") in data
    ]
    if places:
        data, key = rng.choice(places)
        data[key.upper() if key != key.upper() else f"APP_{key}"] = data.pop(key)


def harmful_removed_secret(app: Application, rng: Random) -> None:
    """Remove a Secret that the pods still need, with nothing to take its place."""
    if needed := app.references("Secret"):
        app.objects.remove(app.named("Secret")[name_in(rng.choice(needed))])


def harmful_memory_unit(app: Application, rng: Random) -> None:
    """Write ``m`` for ``Mi``, which limits the container to less than a byte."""
    resources = ensure(app.container, "resources", {})
    amount = f"{rng.choice([256, 512])}m"
    for side in ("requests", "limits"):
        ensure(resources, side, {})["memory"] = amount


def harmful_service_namespace(app: Application, rng: Random) -> None:
    """Paste another namespace into a Service, in which it selects no pods."""
    if app.services and app.workload["metadata"].get("namespace") != "staging":
        rng.choice(app.services)["metadata"]["namespace"] = "staging"


def harmful_resized_claim(app: Application, rng: Random) -> None:
    """Enlarge a volume claim template or shrink a PVC, both of which the API server refuses."""
    templates = app.spec.get("volumeClaimTemplates") or []
    if claims := templates or app.of("PersistentVolumeClaim"):
        requests = rng.choice(claims)["spec"]["resources"]["requests"]
        if size := re.fullmatch(r"(\d+)Gi", str(requests["storage"])):
            requests["storage"] = (
                f"{2 * int(size[1])}Gi" if templates else f"{512 * int(size[1])}Mi"
            )


def harmful_autoscaler_target(app: Application, rng: Random) -> None:
    """Mistype the workload of an autoscaler, which then scales nothing."""
    targets = find(app.autoscalers, "scaleTargetRef")
    mistype(rng, targets, "name", taken=app.named(app.workload["kind"]))


def harmless_annotation(app: Application, rng: Random) -> None:
    """Annotate the workload or its pods."""
    metadata = rng.choice([app.workload, app.spec["template"]])["metadata"]
    ensure(metadata, "annotations", {})["example.com/owner"] = f"team-{rng.randrange(100)}"


def harmless_pre_stop(app: Application, rng: Random) -> None:
    """Add a delay before the program is stopped, well within the grace period."""
    grace = app.pod.get("terminationGracePeriodSeconds", 30)
    if app.replicas > 1 and grace >= 30 and not app.container.get("lifecycle"):
        app.container["lifecycle"] = {"preStop": {"sleep": {"seconds": rng.choice([5, 10])}}}


def harmless_node_pool(app: Application, rng: Random) -> None:
    """Move the pods to a pool of tainted nodes, unless a disk or a rule may tie them elsewhere."""
    tied = find(app.spec, "claimName", "volumeClaimTemplates", "hostPath", "nodeAffinity")
    if not any(tied) and set(app.pod.get("nodeSelector") or {}) <= {"kubernetes.io/os"}:
        key = rng.choice(["cloud.google.com/gke-nodepool", "karpenter.sh/nodepool", "pool"])
        ensure(app.pod, "nodeSelector", {})[key] = "services"
        ensure(app.pod, "tolerations", []).append(
            {"key": "dedicated", "operator": "Equal", "value": "services", "effect": "NoSchedule"}
        )


def harmless_priority_class(app: Application, rng: Random) -> None:
    """Give the pods a PriorityClass that the cluster's administrators provide."""
    if not app.pod.get("priorityClassName"):
        app.pod["priorityClassName"] = rng.choice(["high-priority", "production"])


def harmless_registry_mirror(app: Application, rng: Random) -> None:
    """Pull the same image from a private mirror, with credentials from outside the release."""
    image = app.container["image"]
    host, slash, path = image.partition("/")
    app.container["image"] = f"mirror.example.com/{path if slash and '.' in host else image}"
    ensure(app.pod, "imagePullSecrets", []).append({"name": "mirror-credentials"})


def harmless_reorder(app: Application, rng: Random) -> None:
    """Shuffle the documents and the pod's volumes, whose order means nothing."""
    rng.shuffle(app.objects)
    rng.shuffle(app.pod.get("volumes") or [])


def harmless_port_by_number(app: Application, rng: Random) -> None:
    """Refer to the same ports by number instead of by name, in Services and probes."""
    ports = app.container.get("ports") or []
    numbers = {port["name"]: port["containerPort"] for port in ports if "name" in port}
    templates = find(app.of("Deployment", "StatefulSet", "DaemonSet"), "template")
    for service in app.services:
        # In the pods of another workload, the name may stand for another number.
        selector = service["spec"]["selector"].items()
        if sum(selector <= pods["metadata"]["labels"].items() for pods in templates) == 1:
            for port in service["spec"]["ports"]:
                if port.get("targetPort") in numbers:
                    port["targetPort"] = numbers[port["targetPort"]]
    for action in find(app.container, "httpGet", "tcpSocket"):
        action["port"] = numbers.get(action["port"], action["port"])


def harmless_rename_volume(app: Application, rng: Random) -> None:
    """Rename a volume along with its mounts. What it holds stays the same."""
    if volumes := [volume for volume in app.pod.get("volumes") or [] if "ephemeral" not in volume]:
        volume = rng.choice(volumes)
        old = volume["name"]
        lists = find(app.pod, "volumeMounts", "volumeDevices")
        for holder in [volume, *(mount for mounts in lists for mount in mounts)]:
            if holder["name"] == old:
                holder["name"] = f"{old}-vol"
