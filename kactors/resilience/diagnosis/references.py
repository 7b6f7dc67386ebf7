"""Finds the names in a release that lead nowhere: of Services, Secrets, accounts and roles.

The named object may exist outside of the release. So a name counts as wrong only if it is formed
like the release's own names, or if the release has an object that almost matches.
"""

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Any, Final

from kactors.api.meta import annotations_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, deep_copy
from kactors.console.plain_text import listed
from kactors.resilience.inputs.application import account_of, accounts_in, roles_of
from kactors.resilience.inputs.backends import INGRESS_PATHS, Backend, port_in
from kactors.resilience.inputs.custom_resources import ANY, Product, title_of
from kactors.resilience.inputs.program_settings import has_name
from kactors.resilience.inputs.release import Release, Workload, identity_of
from kactors.resilience.inputs.resource_table import matches, values_at
from kactors.resilience.inputs.rollouts import is_rollout
from kactors.resilience.inputs.stand_ins import has_valid_name, needs_of
from kactors.resilience.patches import patch_of
from kactors.resilience.terms import Cause, Diagnosis, Fix, Severity
from kactors.scenario.manifest_files import keys_of, leaves_of
from kactors.scenario.stand_ins import is_stand_in

_INSTANCE: Final = ("app.kubernetes.io/instance", "release")
#: The paths of the fields that name an object of each kind.
_USES: Final = {
    "Secret": re.compile(r"(?i)(secret|certificate|credential|valuesFrom)\w*(\.\d+)?(\.name)?$"),
    "ConfigMap": re.compile(r"(?i)(configMap|certificate|valuesFrom)\w*(\.\d+)?\.name$"),
    "ServiceAccount": re.compile(r"serviceAccount(Name)?$"),
    "PersistentVolumeClaim": re.compile(r"claimName$"),
}


def wrong_references(release: Release) -> Iterator[Diagnosis]:
    """Yield the diagnoses of all these kinds."""
    for backend in release.backends:
        if not backend.is_guess and "webhooks" not in backend.caller:  # `workloads` has those
            yield from _wrong_backend(release, backend)
    for owner in (*release.workloads, *release.jobs):
        yield from _missing_objects(release, owner)
        yield from _missing_permissions(release, owner)
    for workload in release.workloads:
        yield from _wrong_governing_service(release, workload)


def is_own_name(release: Release, name: str) -> bool:
    """Return whether a name begins with that of the release or of one of its workloads."""
    return any(f"{name}-".startswith(f"{prefix}-") for prefix in _own_prefixes(release))


def _own_prefixes(release: Release) -> set[str]:
    manifests = [workload.manifest for workload in release.workloads]
    instances = {labels_of(obj).get(key, "") for obj in manifests for key in _INSTANCE}
    return {*instances, *map(name_of, manifests)} - {""}


def _is_guessed(release: Release, namespace: str, name: str, *, has_twin: bool) -> bool:
    """Return whether a custom resource with unknown effects may create an object.

    All names of a release may derive from that of one resource. An unused object that fits, the
    twin, is then the better explanation.
    """
    return any(
        guess.is_told(name) or not (has_twin and guess.name in _own_prefixes(release))
        for guess in release.custom.named(ANY, namespace, name)
    )


def _wrong_backend(release: Release, backend: Backend) -> Iterator[Diagnosis]:
    obj, namespace, name, port = backend.caller, backend.namespace, backend.name, backend.port
    if release.custom.named("Service", namespace, name):
        return
    services = {name_of(service): service for service in release.of_kind("Service", namespace)}
    ports = {key: service["spec"].get("ports") or [] for key, service in services.items()}
    fitting = [key for key in ports if any(map(backend.fits, ports[key]))]
    # With this name, the load balancer of AWS takes the backend from an annotation.
    if name in fitting or port == "use-annotation" or ports.get(name) == []:
        return
    title = f"{obj['kind']} {name_of(obj)} sends calls to Service {name}"
    right: Object | None
    if name in services:
        behind = release.behind(services[name])
        targets = (w.container_at(p["targetPort"], "TCP") for w in behind for p in ports[name])
        if backend.by_target and (not behind or any(t and str(t[1]) == port for t in targets)):
            return
        numbers = [str(p["port"]) for p in ports[name]]
        names = [p["name"] for p in ports[name] if p.get("name") and not port.isdecimal()]
        title += f" at the port {port}, but it has only {listed(names or numbers)}"
        # Some ingress controllers also accept the port of the pods, or any of an external name.
        is_sure = all(port != str(p.get("targetPort")) for p in ports[name])
        is_sure &= services[name]["spec"]["type"] != "ExternalName"
        right = None if ports[name][1:] else {"port": {"number": ports[name][0]["port"]}}
    else:
        # The Services of a Rollout select its own pods, so they are with the release's others.
        is_own = is_own_name(release, name) or (is_rollout(obj) and bool(services))
        near = get_close_matches(name, fitting or services, n=1, cutoff=0.5 if is_own else 0.85)
        moved = [s for s in release.of_kind("Service") if name_of(s) == name]
        right = {"name": near[0]} if near and fitting and not moved else None
        # This gets no patch: web-proxy may be a Service elsewhere, which must not be bypassed.
        near = near or [other for other in fitting if is_alike(name, other)]
        if not (is_own or near or moved):
            return
        title += f" in {namespace}, but it is in {namespace_of(moved[0])}" if moved else ""
        title += "" if moved else f", but the release has {f'only {near[0]}' if near else 'none'}"
        has_twin = bool({*near} & {*fitting} - {other.name for other in release.backends})
        is_here = moved or services or any(w.namespace == namespace for w in release.workloads)
        is_guessed = _is_guessed(release, namespace, name, has_twin=has_twin)
        is_sure = is_own and bool(is_here) and not is_guessed
    fix = None
    if right and obj["kind"] == "Ingress":
        fixed = deep_copy(obj)
        for named in values_at(fixed, *INGRESS_PATHS):
            named |= right if (named["name"], port_in(named)) == (name, port) else {}
        summary = f"name the Service {right['name']}" if "name" in right else "use that port"
        fix = Fix(summary, (patch_of(obj, {"spec": fixed["spec"]}),))
    severity = Severity.OUTAGE if is_sure else Severity.ADVICE
    effect, detail = "these calls fail", f"{name} {port}"
    yield Diagnosis(severity, Cause.BACKEND, title, obj, effect=effect, fix=fix, detail=detail)


def _missing_objects(release: Release, owner: Workload) -> Iterator[Diagnosis]:
    owners = (*release.workloads, *release.jobs)
    for need in needs_of(owner.manifest):
        kind, name, keys = need["kind"], name_of(need), list(need.get("data", ()))
        if not has_valid_name(need):
            yield Diagnosis(
                Severity.BROKEN,
                Cause.MISSING_OBJECT,
                f"{owner.label} needs {title_of(need)}, but no object can have that name",
                owner.manifest,
                workload=_label_of(release, owner),
                effect="no pod starts",
                detail=f"{kind}/{name}",
            )
        if name not in map(name_of, filter(is_stand_in, release.of_kind(kind, owner.namespace))):
            continue
        guesses = release.custom.named(ANY, owner.namespace, name)
        is_told = any(guess.is_told(name) for guess in guesses)
        if is_told or release.custom.named(kind, owner.namespace, name):
            continue
        if kind in {"Secret", "ConfigMap"} and may_be_created(release, name):
            continue
        resource = f"{kind.lower()}s"
        users = [other.spec for other in owners] + release.of_kind("Ingress")
        users += [obj.get("spec") or {} for obj, _ in release.custom.entries]
        used = _names_in(users, kind)
        unused = [
            obj
            for obj in release.of_kind(kind)
            if not is_stand_in(obj)
            and {*keys} <= {*keys_of(obj)}
            and (namespace_of(obj) != owner.namespace) == (name_of(obj) == name)
            and (name_of(obj) == name or name_of(obj) not in used)
        ]
        twins = [obj for obj in unused if is_alike(name, name_of(obj))]
        # An account has no use but for pods.
        spares = twins or (unused if kind == "ServiceAccount" else [])
        is_own = is_own_name(release, name)
        product = None if spares else _misnamed_product(release, owner, kind, name, keys)
        if release.permits(resource, "create") or not (spares or product or is_own):
            continue
        title = f"{owner.label} needs {kind} {name}, which the release lacks"
        for spare in spares[:1]:
            title += f"; it has {name_of(spare)}"
            title += (
                f" in {namespace_of(spare)}" if name_of(spare) == name else ", which no pod uses"
            )
        if product:
            title += f"; {title_of(product.owner)} creates {product.name}, which no pod uses"
        # No pod has to name an object that a program reads through the API.
        is_sure = (twins or product) and is_own and (keys or not release.permits(resource, "get"))
        is_guessed = _is_guessed(release, owner.namespace, name, has_twin=bool(keys))
        yield Diagnosis(
            Severity.BROKEN if is_sure and not is_guessed else Severity.ADVICE,
            Cause.MISSING_OBJECT,
            title,
            owner.manifest,
            workload=_label_of(release, owner),
            effect="no pod starts until somebody creates it",
            detail=f"{kind}/{name}",
        )


def _misnamed_product(
    release: Release, owner: Workload, kind: str, name: str, keys: list[str]
) -> Product | None:
    """Return the object of an operator that nothing uses, and that a wrong name is meant for."""
    for product in release.custom.of_kind(kind, owner.namespace):
        users = [
            o.get("spec") for o in (*release.objects, *release.left_out) if o is not product.owner
        ]
        has_keys = keys and {*keys} <= {*product.keys}
        is_near = (
            name == name_of(product.owner)
            or get_close_matches(name, [product.name], cutoff=0.9)
            or (has_keys and is_alike(name, product.name))
        )
        is_only = sum(other.owner is product.owner for other in release.custom.products) == 1
        fits = all(matches(key, product.keys) for key in keys)
        if is_near and is_only and fits and product.name not in _names_in(users, kind):
            return product
    return None


def _names_in(users: list[Any], kind: str) -> list[Any]:
    """Return the values of the fields that name an object of a kind."""
    return [v for path, v in leaves_of(users) if _USES[kind].search(".".join(map(str, path)))]


def may_be_created(release: Release, name: str) -> bool:
    """Return whether a program with rights, or an issuer of certificates, is told a name."""
    return has_name(settings_of_creators(release), name)


def settings_of_creators(release: Release) -> str:
    """Return what the programs with rights, and the issuers of certificates, are told."""
    owners = (*release.workloads, *release.jobs)
    texts = [release.settings_of(owner) for owner in owners if _has_other_rights(release, owner)]
    # OpenShift makes the certificate that an annotation of a Service asks for.
    for service in release.of_kind("Service"):
        texts += [text for key, text in annotations_of(service).items() if "secret" in key]
    for ingress in release.of_kind("Ingress"):
        if any(key.startswith("cert-manager.io/") for key in annotations_of(ingress)):
            texts += values_at(ingress, "spec.tls.secretName")
    return "\n".join(texts)


def _has_other_rights(release: Release, owner: Workload) -> bool:
    """Return whether pods have an account or a role that the installed release does not define."""
    account = owner.namespace, account_of(owner)
    defined = {name_of(role) for kind in ("Role", "ClusterRole") for role in release.of_kind(kind)}
    return any(
        (is_stand_in(obj) and identity_of(obj) == ("ServiceAccount", *account))
        or (account in accounts_in(obj) and obj["roleRef"]["name"] not in defined)
        for obj in release.objects
        if obj["kind"] in {"ServiceAccount", "RoleBinding", "ClusterRoleBinding"}
    )


def is_alike(one: str, other: str) -> bool:
    """Return whether two names differ only in added words, or in a few letters."""
    words, others = {*one.split("-")}, {*other.split("-")}
    return words <= others or others <= words or bool(get_close_matches(one, [other], cutoff=0.9))


def _label_of(release: Release, owner: Workload) -> str:
    return owner.label if owner in release.workloads else ""


def _missing_permissions(release: Release, owner: Workload) -> Iterator[Diagnosis]:
    """Yield the binding that is meant for the pods of a workload, and gives them nothing."""
    account = (owner.namespace, account_of(owner))
    used = {(other.namespace, account_of(other)) for other in (*release.workloads, *release.jobs)}
    defined = {(namespace_of(obj), name_of(obj)) for obj in release.of_kind("ServiceAccount")}
    bindings = (*release.of_kind("RoleBinding"), *release.of_kind("ClusterRoleBinding"))
    is_bound = bool(roles_of(release, owner))
    for binding in bindings:
        subjects = accounts_in(binding)
        role, why = binding["roleRef"], ""
        if account in subjects:
            roles = map(name_of, release.of_kind(role["kind"]))
            if role["name"] not in roles and is_own_name(release, role["name"]):
                why = f"grants {role['kind']} {role['name']}, which the release lacks"
        elif used.isdisjoint(subjects):
            for namespace, name in subjects:
                if (namespace, name) in defined:
                    is_meant = account[1] == "default" and is_alike(name, name_of(owner.manifest))
                else:
                    is_meant = name == account[1] or (not is_bound and is_alike(name, account[1]))
                if is_meant:
                    why = f"is for {namespace}/{name}, but {owner.label} runs as "
                    why += "/".join(account)
        if why:
            yield Diagnosis(
                Severity.ADVICE,
                Cause.PERMISSIONS,
                f"the {binding['kind']} {name_of(binding)} {why}",
                binding,
                workload=_label_of(release, owner),
                effect="the API server refuses the requests that it should permit",
            )


def _wrong_governing_service(release: Release, workload: Workload) -> Iterator[Diagnosis]:
    """Yield the StatefulSet whose pods lack names below the headless Service that selects them."""
    given = workload.manifest["spec"].get("serviceName")
    headless = [
        name_of(service)
        for service in release.of_kind("Service", workload.namespace)
        if service["spec"].get("clusterIP") == "None" and workload in release.behind(service)
    ]
    if workload.kind == "StatefulSet" and headless and given not in headless:
        change = patch_of(workload.manifest, {"spec": {"serviceName": headless[0]}})
        caveat = "The field is immutable, so an installed StatefulSet has to be replaced."
        yield Diagnosis(
            Severity.ADVICE,
            Cause.SERVICE_NAME,
            f"the serviceName of {workload.label} is {given or 'empty'}, but its headless Service "
            f"is {headless[0]}",
            workload.manifest,
            workload=workload.label,
            effect="the DNS names of its pods do not resolve",
            fix=Fix(f"use the serviceName {headless[0]}", (change,), caveat),
        )
