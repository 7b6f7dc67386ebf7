"""Finds the objects of a release that stand in the way of its own pods.

These are containers, tolerations, Jobs, webhooks and autoscalers. A diagnosis is worse than
advice only if a run has shown its effect, or if the object can never work.
"""

from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.placement import tolerates
from kactors.resilience.diagnosis.causes import evicted_at_once
from kactors.resilience.diagnosis.connections import failing_connections
from kactors.resilience.diagnosis.containers import wrong_containers
from kactors.resilience.diagnosis.dump_references import missing_from_dump
from kactors.resilience.diagnosis.probes import wrong_probes
from kactors.resilience.diagnosis.references import is_own_name, wrong_references
from kactors.resilience.diagnosis.replacement import hindered_replacements
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.release import Release, Workload, identity_of
from kactors.resilience.inputs.webhooks import Webhook, all_webhooks
from kactors.resilience.patches import patch_of
from kactors.resilience.runs.events import DRAINS, LOSSES
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.real_programs import diagnose_program
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import INSTALL, Cause, Diagnosis, Fix, Severity

_CORDON: Final = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
_LOST: Final = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}


def diagnose_workloads(trial: Trial) -> Iterator[Diagnosis]:
    """Yield the diagnoses of all these kinds."""
    release = trial.installation.release
    for workload in release.workloads:
        if workload.label in trial.down and workload.label in trial.programs:
            yield from diagnose_program(release, workload, trial.programs[workload.label])
        yield from wrong_probes(trial, workload)
        yield from hindered_replacements(trial, workload)
        yield from _tolerated_cordon(trial, workload)
        yield from _jobs_in_budgets(trial, workload)
        yield from wrong_containers(trial, workload)
    for webhook in all_webhooks(release):
        yield from _unreachable_webhook(release, webhook)
        yield from _blocked_servers(trial, webhook)
    yield from _idle_autoscalers(release)
    yield from _missing_references(trial.installation)
    yield from failing_connections(release)


def _missing_references(installation: Installation) -> Iterator[Diagnosis]:
    """Yield the names that lead nowhere; what a dump shows replaces a guess from the name."""
    certain = list(missing_from_dump(installation))
    yield from certain
    dump = installation.cluster.dump
    dumped_claims = {*map(identity_of, dump.of("PersistentVolumeClaim"))} if dump else set()
    for guess in wrong_references(installation.release):
        if guess.cause is Cause.MISSING_OBJECT:
            kind, _, name = guess.detail.partition("/")
            exists = (kind, namespace_of(guess.subject), name) in dumped_claims
            reported = [other.detail for other in certain if other.subject is guess.subject]
            if exists or guess.detail in reported:
                continue
        yield guess


def _tolerated_cordon(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    tolerations, row = workload.spec.get("tolerations") or (), trial.row(workload.label)
    others = [toleration for toleration in tolerations if not tolerates(toleration, _CORDON)]
    if workload.kind in {"DaemonSet", "Pod"} or len(others) == len(tolerations):
        return
    # Only a Deployment replaces a pod that was evicted from a lost node.
    is_held = workload.kind == "Deployment" and any(
        tolerates(toleration, _LOST) for toleration in tolerations if toleration not in others
    )
    stays = [event for event in LOSSES if is_held and event in row and row[event].unending]
    change = patch_of(workload.manifest, workload.nested({"tolerations": others or None}))
    caveat = "Name the taints that it must tolerate by their keys."
    title = (
        f"{workload.label} tolerates the taint of a cordoned node, so its pods can return to a "
        "drained node"
    )
    if stays:
        title += ", and they stay on a lost one"
    for event in (*stays, *(event for event in DRAINS if event in row)):
        yield Diagnosis(
            Severity.OUTAGE if stays else Severity.ADVICE,
            Cause.TOLERATES_CORDON,
            title,
            workload.manifest,
            workload=workload.label,
            event=event,
            fix=Fix("remove that toleration", (change,), caveat),
        )


def _jobs_in_budgets(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    """Yield the PodDisruptionBudgets that need the scale of a Job, which has none."""
    release, row = trial.installation.release, trial.row(workload.label)
    budgets = release.budgets_of(workload)
    # The Job is to blame only for a drain that the budgets would otherwise let through.
    is_open = not budgets[1:] and evicted_at_once(release, workload, workload.replicas) > 0
    stuck: list[str] = [event for event in DRAINS if is_open and event in row and row[event].stuck]
    for budget in budgets:
        spec = budget["spec"]
        jobs = [j for j in release.jobs if j.kind != "Pod" and budget in release.budgets_of(j)]
        if not jobs or (
            "maxUnavailable" not in spec and isinstance(spec.get("minAvailable", 0), int)
        ):
            continue
        rules = [*spec["selector"].get("matchExpressions", ())]
        if any(r["key"].endswith("job-name") and r["operator"] == "DoesNotExist" for r in rules):
            continue
        rules.append({"key": "job-name", "operator": "DoesNotExist"})
        change = patch_of(
            budget, {"spec": {"selector": spec["selector"] | {"matchExpressions": rules}}}
        )
        for event in stuck or [INSTALL]:
            yield Diagnosis(
                Severity.BROKEN if stuck else Severity.ADVICE,
                Cause.BUDGET_SELECTS_JOB,
                f"the PodDisruptionBudget {name_of(budget)} also selects the pods of "
                f"{jobs[0].kind} {jobs[0].label}, and allows no eviction while one of them exists",
                budget,
                workload=workload.label,
                event=event,
                replaces=(Cause.BUDGET_BLOCKS,),
                fix=Fix("leave the pods of Jobs out of its selector", (change,)),
            )


def _unreachable_webhook(release: Release, webhook: Webhook) -> Iterator[Diagnosis]:
    named = webhook.spec["clientConfig"].get("service")
    if named is None or webhook.has_port or field(webhook.service or {}, "spec", "externalName"):
        return
    names = [f"{namespace_of(s)}/{name_of(s)}" for s in release.of_kind("Service")]
    wanted = f"{named['namespace']}/{named['name']}"
    title = f"the webhook {webhook.spec['name']} calls Service {wanted}"
    is_sure = webhook.service is not None or (
        is_own_name(release, named["name"])
        and not release.custom.may_create("Service", named["namespace"], named["name"])
    )
    is_required = webhook.spec.get("failurePolicy") != "Ignore"
    severity = Severity.BROKEN if is_sure and is_required else Severity.ADVICE
    if webhook.service is not None:
        title += f" at the port {named.get('port', 443)}, which it does not have"
    elif near := get_close_matches(wanted, names, n=1):
        title += f", but the release has only {near[0]}"
    else:
        return
    effect = "the API server cannot call it"
    subject, detail = webhook.configuration, webhook.spec["name"]
    yield Diagnosis(severity, Cause.WEBHOOK_SERVICE, title, subject, effect=effect, detail=detail)


def _blocked_servers(trial: Trial, webhook: Webhook) -> Iterator[Diagnosis]:
    release = trial.installation.release
    if not all(webhook.must_admit(release, server) for server in webhook.servers):
        return
    for server in webhook.servers:
        seen = [event for event, impact in trial.row(server.label).items() if impact.unending]
        if not seen and webhook.spec.get("matchConditions"):
            continue
        fix = None
        for key in sorted(server.pod_labels, key=lambda key: not key.endswith(("name", "app")))[:1]:
            rules = field(webhook.spec, "objectSelector", "matchExpressions", default=[])
            rule = {"key": key, "operator": "NotIn", "values": [server.pod_labels[key]]}
            entry = {
                "name": webhook.spec["name"],
                "objectSelector": {"matchExpressions": [*rules, rule]},
            }
            caveat = "Any pod with that label then bypasses it; a namespaceSelector is safer."
            change = patch_of(webhook.configuration, {"webhooks": [entry]})
            fix = Fix("exempt its own pods from the webhook", (change,), caveat)
        for event in seen or [INSTALL]:
            yield Diagnosis(
                Severity.BROKEN if seen else Severity.ADVICE,
                Cause.WEBHOOK_BLOCKS_ITSELF,
                f"the webhook {webhook.spec['name']} must admit the pods of {server.label}, which "
                "serve it, so none can be created once all are down",
                webhook.configuration,
                workload=server.label,
                event=event,
                fix=fix,
                detail=webhook.spec["name"],
            )


def _idle_autoscalers(release: Release) -> Iterator[Diagnosis]:
    """Yield the HorizontalPodAutoscalers that can never scale."""
    for autoscaler in release.of_kind("HorizontalPodAutoscaler"):
        target = autoscaler["spec"]["scaleTargetRef"]
        scaled = next((w for w in release.workloads if w.autoscaler is autoscaler), None)
        names = [title_of(w.manifest) for w in release.workloads]
        wanted, why = f"{target['kind']} {target['name']}", ""
        is_known = target["kind"].lower().rstrip("s") in {"deployment", "statefulset", "daemonset"}
        if is_known and wanted not in names:
            near = get_close_matches(wanted, names, n=1)
            why = f"scales {wanted}, but the release has only {near[0]}" if near else ""
        has_defaults = release.of_kind("LimitRange", namespace_of(autoscaler))
        metrics = () if has_defaults else autoscaler["spec"].get("metrics", ())
        needs = [_missing_request(scaled, metric) for metric in metrics if scaled]
        if why := next(filter(None, needs), why):
            # A metric that works can still add replicas.
            effect = "it does not scale" if all(needs) else "it does not scale down"
            subject = release.custom.source_of(autoscaler)
            title = f"the {subject['kind']} {name_of(subject)} {why}"
            yield Diagnosis(Severity.ADVICE, Cause.AUTOSCALER_IDLE, title, subject, effect=effect)


def _missing_request(workload: Workload, metric: Object) -> str:
    """Describe a request that a metric needs and a container lacks; empty if there is none."""
    source = metric.get("resource") or metric.get("containerResource") or {}
    name, only = source.get("name", ""), source.get("container")
    for container in (
        workload.containers if field(source, "target", "type") == "Utilization" else ()
    ):
        holders = [container] if only else [container, workload.spec]
        amounts = (field(h, "resources", p, name) for h in holders for p in ("requests", "limits"))
        if only in (None, container["name"]) and not any(amounts):
            return f"needs a {name} request in container {container['name']}"
    return ""
