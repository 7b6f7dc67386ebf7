"""The smallest change to the manifests that removes each cause."""

import re
from collections.abc import Callable, Iterator, Mapping
from itertools import count
from math import ceil
from typing import Final

from kactors.api.meta import annotations_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.resilience.diagnosis.causes import unprobed_containers
from kactors.resilience.diagnosis.near_misses import meant_budget, meant_spreading, own_selector
from kactors.resilience.inputs.program_settings import repository_of
from kactors.resilience.inputs.release import HOSTNAME, REQUIRED, ZONE, Workload
from kactors.resilience.patches import Change, addition, deletion, patch_of
from kactors.resilience.runs.assumptions import HOOK_S, allowed_start_s
from kactors.resilience.runs.installation import Installation, hook_seconds
from kactors.resilience.runs.volumes import SHARED_CLASS
from kactors.resilience.terms import Cause, Fix
from kactors.scenario.manifest_rendering import Deployer

#: The first release in which a preStop hook can sleep without a program for it.
_SLEEP_SINCE: Final = 30
#: The first release in which a spread constraint has ``matchLabelKeys``.
_LABEL_KEYS_SINCE: Final = 27
_GRACE_S: Final = 30
_PROBE_PERIOD_S: Final = 5
_REPLICATES: Final = (
    "This assumes that any replica can serve. A database needs its own replication for that; "
    "otherwise accept the outage with --accept or --max-outage."
)
_DATABASES: Final = re.compile(
    r"(cassandra|clickhouse|couchdb|dragonfly|elasticsearch|etcd|influxdb|keydb|mariadb|mongo(db)?"
    r"|mssql|mysql|neo4j|opensearch|percona|pgvector|postgis|postgres(ql)?|redis|timescaledb|valkey"
    r"|arangodb|cockroach|meilisearch|pgvecto-rs|qdrant|questdb|scylla|solr|surrealdb|typesense)"
    r"([-/]?(\d+|ha|server|stack|photon|alpine))*$"
)
#: Those of SQL Server, MySQL, PostgreSQL, Redis and MongoDB.
_DATABASE_PORTS: Final = (1433, 3306, 5432, 6379, 27017)


def why_standalone(cause: Cause, installation: Installation, workload: Workload) -> str:
    """Return the sign of a database, if the fix of a cause would run a second pod beside it."""
    is_replicated = workload.replicas > 1 or installation.assumptions.of(workload).quorum != 1
    if is_replicated or cause not in {Cause.TOO_FEW_REPLICAS, Cause.STRATEGY}:
        return ""
    if workload.manifest["spec"].get("volumeClaimTemplates"):
        return "each of its pods has its own volume"
    for image in map(repository_of, workload.containers):
        if _DATABASES.search(image):
            return f"it runs the image {image}"
    main = installation.release.main_container(workload)
    ports = [port["containerPort"] for port in main.get("ports") or ()]
    ports += [port.target for port in installation.release.ports_of(workload)]
    return next((f"it serves the port {port}" for port in ports if port in _DATABASE_PORTS), "")


def fix_for(cause: Cause, installation: Installation, workload: Workload) -> Fix | None:
    """Return the fix for a cause; None if no change of the manifests is known to help."""
    if cause not in _FIXES or why_standalone(cause, installation, workload):
        return None
    fix = _FIXES[cause](installation, workload)
    return fix if fix is not None and fix.changes else None


def _pod_patch(workload: Workload, spec: Object) -> Change:
    return patch_of(workload.manifest, workload.nested(spec))


def _container_patch(workload: Workload, fields: Mapping[str, Object], **spec: object) -> Change:
    """Return a patch with fields for containers, by their names."""
    main = {container["name"] for container in workload.spec["containers"]}
    lists: Object = {}
    for name, container in fields.items():
        key = "containers" if name in main else "initContainers"
        lists.setdefault(key, []).append({"name": name, **container})
    return _pod_patch(workload, spec | lists)


# -- probes and hooks ------------------------------------------------------------------------------


def _startup_probe(installation: Installation, workload: Workload) -> Fix:
    start_s = installation.assumptions.of(workload).start_s(workload)
    timing = {
        "periodSeconds": _PROBE_PERIOD_S,
        "failureThreshold": ceil(2 * start_s / _PROBE_PERIOD_S),
    }
    probes = {}
    for container in workload.containers:
        if allowed_start_s(container) < start_s:
            liveness = {} if "startupProbe" in container else container["livenessProbe"]
            kinds = ("exec", "httpGet", "tcpSocket", "grpc")
            action = {kind: liveness[kind] for kind in kinds if kind in liveness}
            probes[container["name"]] = {"startupProbe": action | timing}
    summary = f"give it a startup probe that waits for {2 * start_s:g} s"
    return Fix(summary, (_container_patch(workload, probes),))


def _readiness_probe(installation: Installation, workload: Workload) -> Fix | None:
    probes = {
        name: {"readinessProbe": {"tcpSocket": {"port": port}, "periodSeconds": _PROBE_PERIOD_S}}
        for name, port in unprobed_containers(installation, workload).items()
    }
    if not probes:
        return None
    caveat = "An HTTP probe is better, if the application has a health check path."
    return Fix("add a readiness probe", (_container_patch(workload, probes),), caveat)


def _pre_stop_delay(installation: Installation, workload: Workload) -> Fix:
    caveats = []
    hook: Object = {"sleep": {"seconds": HOOK_S}}
    if installation.cluster.topology.minor < _SLEEP_SINCE:
        hook = {"exec": {"command": ["sleep", str(HOOK_S)]}}
        caveats.append("The image needs a sleep program, which distroless images lack.")
    called = [port.served_by(workload)[0] for port in installation.release.ports_of(workload)]
    hooks = {}
    # A hook that does more than sleep is replaced only if no other container can be to blame.
    for container in [c for c in called if hook_seconds(c) < HOOK_S] or called:
        others = dict.fromkeys(field(container, "lifecycle", "preStop", default={}))
        hooks[container["name"]] = {"lifecycle": {"preStop": others | hook}}
        if others:
            caveats.append(
                f"This replaces the hook of {container['name']}; keep what else it does."
            )
    summary, spec = f"keep it serving for {HOOK_S} s with a preStop hook", {}
    if workload.spec["terminationGracePeriodSeconds"] <= HOOK_S:
        summary += ", and a grace period that allows that"
        spec = {"terminationGracePeriodSeconds": _GRACE_S}
    if installation.is_simulated(workload):
        caveats.append(
            "The hook is not needed if the application keeps accepting connections for some "
            f"seconds after SIGTERM; say so with --assume NAME.stop={HOOK_S}s."
        )
    return Fix(
        summary, (_container_patch(workload, hooks, **spec),), " ".join(dict.fromkeys(caveats))
    )


# -- rollouts --------------------------------------------------------------------------------------


def _rolling_update(workload: Workload, **limits: int) -> Change:
    key = "strategy" if workload.kind == "Deployment" else "updateStrategy"
    return patch_of(
        workload.manifest, {"spec": {key: {"type": "RollingUpdate", "rollingUpdate": limits}}}
    )


def _surge_first(_: Installation, workload: Workload) -> Fix:
    if workload.kind != "Deployment":
        return Fix("replace one pod at a time", (_rolling_update(workload, maxUnavailable=1),))
    change = _rolling_update(workload, maxSurge=1, maxUnavailable=0)
    caveat = "This assumes that the old and the new version may run at the same time."
    return Fix("start each new pod before an old one stops", (change,), caveat)


def _no_surge(_: Installation, workload: Workload) -> Fix:
    change = _rolling_update(workload, maxSurge=0, maxUnavailable=1)
    return Fix("stop one old pod before its replacement starts", (change,))


def _recreate(installation: Installation, workload: Workload) -> Fix | None:
    if workload.replicas > 1:  # these would still have to share a node
        return _shared_volume(installation, workload)
    patch = {"spec": {"strategy": {"type": "Recreate", "rollingUpdate": None}}}
    caveat = "The rollout then ends, at the price of a short outage."
    if installation.lifecycle.deployer is Deployer.HELM:
        caveat += " Helm 4 needs --server-side=false for the upgrade that makes this change."
    return Fix("use the strategy Recreate", (patch_of(workload.manifest, patch),), caveat)


# -- drains ----------------------------------------------------------------------------------------


def _budget_changes(installation: Installation, workload: Workload) -> Iterator[Change]:
    """Yield the changes after which one PodDisruptionBudget lets one pod go at a time."""
    if workload.kind == "DaemonSet":
        return
    budgets = installation.release.budgets_of(workload)
    yield from map(deletion, budgets[1:])
    if not budgets:
        others = installation.release.of_kind("PodDisruptionBudget", workload.namespace)
        names = (name_of(workload.manifest) + (f"-{n}" if n > 1 else "") for n in count(1))
        name = next(name for name in names if name not in map(name_of, others))
        budget = {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": name, "namespace": workload.namespace},
            "spec": {"maxUnavailable": 1, "selector": own_selector(workload)},
        }
        yield addition(budget)
    elif budgets[0]["spec"].get("maxUnavailable") != 1:
        former = {"minAvailable": None} if "minAvailable" in budgets[0]["spec"] else {}
        yield patch_of(budgets[0], {"spec": {**former, "maxUnavailable": 1}})


def _budget(installation: Installation, workload: Workload) -> Fix:
    release = installation.release
    budgets, meant = release.budgets_of(workload), meant_budget(release, workload)
    if not budgets and meant and namespace_of(meant) == workload.namespace:
        selector = meant["spec"].get("selector") or {}
        labels = selector.get("matchLabels") or {}
        right = own_selector(workload)
        wrong = {key: None for key in labels if labels[key] != workload.pod_labels.get(key)}
        patch = {**dict.fromkeys(selector), **right}
        patch["matchLabels"] = wrong | right.get("matchLabels", {})
        summary = f"let the PodDisruptionBudget {name_of(meant)} select its pods"
        return Fix(summary, (patch_of(meant, {"spec": {"selector": patch}}),))
    verb = "let one PodDisruptionBudget allow" if budgets else "add a PodDisruptionBudget for"
    summary = f"{verb} one eviction at a time"
    return Fix(summary, tuple(_budget_changes(installation, workload)))


def _controller(_: Installation, workload: Workload) -> Fix:
    pod = workload.manifest
    labels = workload.pod_labels or {"app": name_of(pod)}
    notes = {"annotations": annotations_of(pod)} if annotations_of(pod) else {}
    template = {"metadata": {"labels": labels, **notes}, "spec": pod["spec"]}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name_of(pod), "namespace": namespace_of(pod)},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    }
    return Fix("run it as a Deployment", (deletion(pod), addition(deployment)))


# -- losses ----------------------------------------------------------------------------------------


def _domains(installation: Installation, workload: Workload) -> tuple[str, int]:
    """Return the label of the largest domains over which pods can spread, and their number."""
    nodes = installation.cluster.nodes_for(workload)
    zones = len({node.zone for node in nodes})
    has_zones = zones > 1 and all(ZONE in node.labels for node in nodes)
    return (ZONE, zones) if has_zones else (HOSTNAME, max(2, len(nodes)))


def _more_replicas(installation: Installation, workload: Workload) -> Fix | None:
    """Return the fewest replicas of which enough are left after the loss of one domain."""
    _, domains = _domains(installation, workload)
    needed, present = installation.assumptions.of(workload).needed, workload.replicas
    enough = (n for n in range(present, 2 * present + 4) if n - ceil(n / domains) >= needed(n))
    replicas = next(enough, present)
    if replicas == present or workload.kind == "DaemonSet":
        return None
    change = patch_of(workload.manifest, {"spec": {"replicas": replicas}})
    if (autoscaler := workload.autoscaler) is not None:
        most = {"maxReplicas": replicas} if autoscaler["spec"]["maxReplicas"] < replicas else {}
        change = patch_of(autoscaler, {"spec": {"minReplicas": replicas, **most}})
    return Fix(f"run {replicas} replicas", (change,), _REPLICATES)


def _spread(installation: Installation, workload: Workload) -> Fix | None:
    if workload.kind == "DaemonSet":
        return None
    if slip := meant_spreading(installation.release, workload):
        return Fix("let that rule select its own pods", (_pod_patch(workload, slip[1]),))
    key, _ = _domains(installation, workload)
    constraint = {
        "maxSkew": 1,
        "topologyKey": key,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": own_selector(workload),
    }
    if workload.kind == "Deployment" and installation.cluster.topology.minor >= _LABEL_KEYS_SINCE:
        # Otherwise the old pods count during a rollout, and the new ones may end up together.
        constraint["matchLabelKeys"] = ["pod-template-hash"]
    present = workload.spec.get("topologySpreadConstraints", ())
    if constraint in present:
        return _more_replicas(installation, workload)
    # A weaker constraint with the same key is replaced, since merging would keep its selector.
    others = [other for other in present if other["topologyKey"] != key]
    kept = [{"$patch": "replace"}, *others] if len(others) < len(present) else []
    change = _pod_patch(workload, {"topologySpreadConstraints": [*kept, constraint]})
    caveat = "The scheduler usually spreads pods by itself, but not when other nodes are full."
    if workload.manifest["spec"].get("volumeClaimTemplates"):
        caveat += (
            " In an installed release, first move volumes that share a zone, or their pods stay "
            "Pending."
        )
    return Fix(f"spread the pods over {'zones' if key == ZONE else 'nodes'}", (change,), caveat)


def _shared_volume(installation: Installation, workload: Workload) -> Fix | None:
    if workload.replicas == 1:  # it would take another design, which no patch can give
        return None
    shared = {"spec": {"accessModes": ["ReadWriteMany"], "storageClassName": SHARED_CLASS}}
    changes = tuple(patch_of(claim, shared) for claim in installation.release.disks_of(workload))
    caveat = (
        f"Replace {SHARED_CLASS} by a class of your cluster; a PVC cannot be changed, so the data "
        "must be copied."
    )
    return Fix("use a ReadWriteMany volume", changes, caveat)


def _unpin(_: Installation, workload: Workload) -> Fix | None:
    spec: Object = {"nodeName": None} if "nodeName" in workload.spec else {}
    if keys := [key for key in (HOSTNAME, ZONE) if key in workload.spec.get("nodeSelector", ())]:
        spec["nodeSelector"] = dict.fromkeys(keys)
    terms = field(
        workload.spec, "affinity", "nodeAffinity", REQUIRED, "nodeSelectorTerms", default=[]
    )
    others = [
        [rule for rule in term.get("matchExpressions", ()) if rule["key"] not in {HOSTNAME, ZONE}]
        for term in terms
    ]
    if others != [term.get("matchExpressions") for term in terms]:
        rest = {"nodeSelectorTerms": [{"matchExpressions": rules} for rules in others]}
        spec["affinity"] = {"nodeAffinity": {REQUIRED: rest if all(others) else None}}
    return Fix("let it run on other nodes", (_pod_patch(workload, spec),)) if spec else None


_FIXES: Final[Mapping[Cause, Callable[[Installation, Workload], Fix | None]]] = {
    Cause.KILLED_AT_START: _startup_probe,
    Cause.NO_CONTROLLER: _controller,
    Cause.BUDGET_BLOCKS: _budget,
    Cause.DISK_IN_ROLLOUT: _recreate,
    Cause.NO_ROOM_FOR_SURGE: _no_surge,
    Cause.NO_READINESS: _readiness_probe,
    Cause.STOPS_TOO_EARLY: _pre_stop_delay,
    Cause.STRATEGY: _surge_first,
    Cause.PINNED: _unpin,
    Cause.NO_BUDGET: _budget,
    Cause.NOT_SPREAD: _spread,
    Cause.TOO_FEW_REPLICAS: _more_replicas,
    Cause.ONE_DISK: _shared_volume,
}
