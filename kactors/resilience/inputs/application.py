"""Tells the application from the workloads whose outage no client notices."""

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.resilience.inputs.program_settings import elects_leader, has_name, is_auxiliary
from kactors.resilience.inputs.release import Release, Workload, identity_of


def why_not_application(release: Release, workload: Workload) -> str:
    """Return why no client notices that a workload is away; empty if one may."""
    ports = [
        release.service_port(service, port)
        for service in release.of_kind("Service", workload.namespace)
        if workload in release.behind(service)
        for port in service["spec"].get("ports") or ()
    ]
    declared = [port for c in workload.containers for port in c.get("ports") or ()]
    scraped = {port.target for port in ports if port.is_for_monitoring}
    served = [port for port in declared if not scraped & {port.get("name"), port["containerPort"]}]
    is_on_host = workload.spec.get("hostNetwork")
    if any((is_on_host or port.get("hostPort")) and not is_auxiliary(port) for port in served):
        return ""  # its clients need no Service
    called = [port.service for port in ports if not port.is_for_monitoring]
    has_lease = _may_hold_lease(release, workload)
    is_elected = elects_leader(release.settings_of(workload)) or (has_lease and not called)
    has_users = any(_is_used(release, service) for service in called)
    has_clients = called and (workload.kind != "Deployment" or has_users)
    if is_elected and not has_clients:
        return "it is a controller that elects a leader, whose work only waits"
    is_watched = ports or (declared and all(map(is_auxiliary, declared)))
    return "it only serves metrics" if is_watched and not called else ""


def account_of(owner: Workload) -> str:
    """Return the name of the ServiceAccount of a workload's pods."""
    return owner.spec.get("serviceAccountName") or owner.spec.get("serviceAccount") or "default"


def accounts_in(binding: Object) -> list[tuple[str, str]]:
    """Return the namespace and the name of each ServiceAccount in a binding."""
    return [
        (subject.get("namespace") or namespace_of(binding), subject["name"])
        for subject in binding.get("subjects") or ()
        if subject["kind"] == "ServiceAccount"
    ]


def roles_of(release: Release, owner: Workload) -> list[tuple[str, str, str]]:
    """Return the identity of each role that the release grants to the pods of a workload."""
    return [
        (role["kind"], namespace_of(binding) if role["kind"] == "Role" else "", role["name"])
        for binding in (*release.of_kind("RoleBinding"), *release.of_kind("ClusterRoleBinding"))
        if (owner.namespace, account_of(owner)) in accounts_in(binding)
        for role in [binding["roleRef"]]
    ]


def _may_hold_lease(release: Release, workload: Workload) -> bool:
    """Return whether a role of a workload's ServiceAccount names leases, and may update them."""
    bound = roles_of(release, workload)
    return any(
        "leases" in rule.get("resources", ()) and {"*", "update"} & {*rule["verbs"]}
        for role in release.objects
        if identity_of(role) in bound
        for rule in role.get("rules") or ()
    )


def is_exposed(release: Release, service: Object) -> bool:
    """Return whether a Service has a node port, or a webhook, an Ingress or a route names it."""
    has_node_port = service["spec"].get("type") in {"NodePort", "LoadBalancer"}
    return has_node_port or any(b.names(service) and not b.is_guess for b in release.backends)


def _is_used(release: Release, service: Object) -> bool:
    """Return whether a Service is exposed, or another program names it."""
    others = [w for w in release.workloads if w not in release.behind(service)]
    settings = "\n".join(map(release.settings_of, others))
    is_named = any(backend.names(service) for backend in release.backends)
    return is_named or is_exposed(release, service) or has_name(settings, name_of(service))
