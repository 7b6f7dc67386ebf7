"""The first half of the operators, drawn by lot."""

# All operators have the same parameters, and some have no choice to make.
# ruff: noqa: ARG001

import re
from random import Random  # noqa: TID251

from benchmarks.gate.application import (
    Application,
    ensure,
    find,
    mistype,
    references,
)


def harmful_service_selector(app: Application, rng: Random) -> None:
    """Mistype a value in the selector of a Service."""
    if app.services:
        selector = rng.choice(app.services)["spec"]["selector"]
        mistype(rng, [selector], rng.choice(list(selector)))


def harmful_config_map_name(app: Application, rng: Random) -> None:
    """Mistype the name of a ConfigMap that the pods need."""
    mistype(rng, app.references("ConfigMap"), "name", taken=app.named("ConfigMap"))


def harmful_service_account(app: Application, rng: Random) -> None:
    """Mistype the name of the release's own ServiceAccount in the pods."""
    accounts = app.named("ServiceAccount")
    if app.pod.get("serviceAccountName") in accounts:
        mistype(rng, [app.pod], "serviceAccountName", taken=accounts)


def harmful_ingress_backend(app: Application, rng: Random) -> None:
    """Mistype the Service to which an Ingress sends its requests."""
    services = app.named("Service")
    backends = [b for b in find(app.of("Ingress"), "service") if b["name"] in services]
    mistype(rng, backends, "name", taken=services)


def harmful_deny_clients(app: Application, rng: Random) -> None:
    """Add a NetworkPolicy that admits nobody, where no other policy could admit the clients."""
    if app.services and not app.of("NetworkPolicy"):
        spec = {"podSelector": app.spec["selector"], "policyTypes": ["Ingress"]}
        app.add("networking.k8s.io/v1", "NetworkPolicy", app.name, spec=spec)


def harmful_rename_targeted_port(app: Application, rng: Random) -> None:
    """Rename a port, so that its Service loses all old pods before a new one is ready."""
    if app.replicas > 1 and (app.spec.get("strategy") or {}).get("type") != "Recreate":
        app.rename_port(targeted=True)


def harmful_renamed_claim(app: Application, rng: Random) -> None:
    """Rename a PVC along with its uses, so that the pods get an empty disk."""
    claims = app.named("PersistentVolumeClaim")
    names = [name for name in find(app.pod, "claimName") if name in claims]
    if names and not app.of("PersistentVolume"):
        old = rng.choice(names)
        if not find(claims[old], "volumeName", "selector", "dataSource", "dataSourceRef"):
            claims[old]["metadata"]["name"] = f"{old}-storage"
            for use in find(app.objects, "persistentVolumeClaim"):
                if use["claimName"] == old:
                    use["claimName"] = f"{old}-storage"


def harmful_cpu_unit(app: Application, rng: Random) -> None:
    """Forget the ``m`` of a request, which then asks for hundreds of cores."""
    resources = ensure(app.container, "resources", {})
    cores = ensure(resources, "requests", {})["cpu"] = rng.choice([500, 750])
    if "cpu" in (resources.get("limits") or {}):
        resources["limits"]["cpu"] = cores


def harmful_ingress_port(app: Application, rng: Random) -> None:
    """Give a Service another port, and leave the old number in the Ingress."""
    backends = find(app.of("Ingress"), "service")
    for service in app.services:
        ports = service["spec"]["ports"]
        name = service["metadata"]["name"]
        called = [backend["port"].get("number") for backend in backends if backend["name"] == name]
        free = [number for number in (80, 8000, 8080, 8888) if number not in find(ports, "port")]
        for port in ports:
            if port["port"] in called and free:
                port.setdefault("targetPort", port["port"])
                port["port"] = rng.choice(free)
                return


def harmful_renamed_volume(app: Application, rng: Random) -> None:
    """Rename a volume, but not its mount."""
    mounted = find(find(app.pod, "volumeMounts"), "name")
    if volumes := [volume for volume in app.pod.get("volumes") or [] if volume["name"] in mounted]:
        rng.choice(volumes)["name"] += "-files"


def harmful_persistence_off(app: Application, rng: Random) -> None:
    """Replace a PVC by an empty directory, as a chart does when one of its values gets lost."""
    claims = app.named("PersistentVolumeClaim")
    for volume in app.pod.get("volumes") or []:
        name = (volume.get("persistentVolumeClaim") or {}).get("claimName")
        if name in claims:
            del volume["persistentVolumeClaim"]
            volume["emptyDir"] = {}
            app.objects.remove(claims[name])
            return


def harmful_stale_role_binding(app: Application, rng: Random) -> None:
    """Rename a ServiceAccount but not the subject of its bindings, so that it loses its rights."""
    old = app.pod.get("serviceAccountName")
    bound = find(find(app.of("RoleBinding", "ClusterRoleBinding"), "subjects"), "name")
    users = find(app.objects, "serviceAccountName")
    if old in app.named("ServiceAccount") and old in bound and users.count(old) == 1:
        account = app.named("ServiceAccount")[old]
        account["metadata"]["name"] = app.pod["serviceAccountName"] = f"{old}-sa"


def harmless_rename_port(app: Application, rng: Random) -> None:
    """Rename a port that no Service knows by its name."""
    app.rename_port(targeted=False)


def harmless_image_tag(app: Application, rng: Random) -> None:
    """Take a later patch release of the image."""
    if image := re.fullmatch(r"([^@]+:v?\d+(?:\.\d+)*\.)(\d+)", app.container["image"]):
        app.container["image"] = f"{image[1]}{int(image[2]) + rng.randint(1, 3)}"


def harmless_variable(app: Application, rng: Random) -> None:
    """Add an environment variable."""
    variable = {"name": "BUILD_NUMBER", "value": str(rng.randrange(1000))}
    ensure(app.container, "env", []).append(variable)


def harmless_one_more_replica(app: Application, rng: Random) -> None:
    """Add a replica to a Deployment whose pods cannot be in each other's way."""
    exclusive = find(app.pod, "claimName", "hostPort", "hostNetwork")
    apart = find(app.pod, "requiredDuringSchedulingIgnoredDuringExecution")
    if app.workload["kind"] == "Deployment" and not (any(exclusive) or apart or app.autoscalers):
        app.spec["replicas"] = app.replicas + 1


def harmless_rename_config_map(app: Application, rng: Random) -> None:
    """Rename a ConfigMap along with all references to it, as kustomize's generator does."""
    if needed := app.references("ConfigMap"):
        old = rng.choice(needed)["name"]
        new = f"{old}-v{rng.randint(2, 9)}"
        metadata = app.named("ConfigMap")[old]["metadata"]
        for holder in [metadata, *references(app.objects, "ConfigMap")]:
            if holder.get("name") == old:
                holder["name"] = new


def harmless_outside_secret(app: Application, rng: Random) -> None:
    """Read a new variable from a Secret that is managed outside the release."""
    name, key, variable = rng.choice(
        [("error-reporting", "dsn", "SENTRY_DSN"), ("mail-relay", "password", "RELAY_PASSWORD")]
    )
    source = {"secretKeyRef": {"name": name, "key": key}}
    ensure(app.container, "env", []).append({"name": variable, "valueFrom": source})


def harmless_variables_to_config_map(app: Application, rng: Random) -> None:
    """Move the literal variables into a new ConfigMap, which the container reads as a whole."""
    variables = app.container.get("env") or []
    names = [variable["name"] for variable in variables]
    name = f"{app.name}-environment"
    # A ConfigMap's values are not expanded, and it cannot have a key twice.
    moved = {
        variable["name"]: variable["value"]
        for variable in variables
        if isinstance(variable.get("value"), str)
        and "$" not in variable["value"]
        and names.count(variable["name"]) == 1
    }
    if moved and name not in app.named("ConfigMap"):
        app.add("v1", "ConfigMap", name, data=moved)
        app.container["env"] = [variable for variable in variables if variable["name"] not in moved]
        ensure(app.container, "envFrom", []).append({"configMapRef": {"name": name}})


def harmless_more_memory(app: Application, rng: Random) -> None:
    """Raise the request and the limit of memory a little, or add a modest request."""
    resources = app.container.get("resources") or {}
    sides = [side for side in find(resources, "requests", "limits") if "memory" in side]
    if not sides:
        ensure(ensure(app.container, "resources", {}), "requests", {})["memory"] = "128Mi"
    elif all(re.fullmatch(r"\d+Mi", str(side["memory"])) for side in sides):
        more = rng.choice([64, 128])
        for side in sides:
            side["memory"] = f"{int(side['memory'].removesuffix('Mi')) + more}Mi"
