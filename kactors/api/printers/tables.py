"""The columns of each kind, and their cells."""

import json
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from importlib.resources import files
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.api.printers import extensions, networking, others, workloads
from kactors.api.printers.columns import AGE, CREATED_AT, NAME, NONE, Column, Table, Value
from kactors.api.registry import describe
from kactors.api.resource import Resource

_CREATED: Final[Table] = (NAME, CREATED_AT)
_ADMISSION: Final = "admissionregistration.k8s.io"
_TABLES: Final[dict[str, Table]] = {
    "apiservices.apiregistration.k8s.io": extensions.API_SERVICE,
    "certificatesigningrequests.certificates.k8s.io": extensions.CERTIFICATE_SIGNING_REQUEST,
    "clusterrolebindings.rbac.authorization.k8s.io": extensions.BINDING,
    "clusterroles.rbac.authorization.k8s.io": _CREATED,
    "clustertrustbundles.certificates.k8s.io": extensions.CLUSTER_TRUST_BUNDLE,
    "componentstatuses": others.COMPONENT_STATUS,
    "configmaps": others.CONFIG_MAP,
    "controllerrevisions.apps": workloads.CONTROLLER_REVISION,
    "cronjobs.batch": workloads.CRON_JOB,
    "csidrivers.storage.k8s.io": others.CSI_DRIVER,
    "csinodes.storage.k8s.io": others.CSI_NODE,
    "csistoragecapacities.storage.k8s.io": _CREATED,
    "customresourcedefinitions.apiextensions.k8s.io": extensions.CUSTOM_RESOURCE_DEFINITION,
    "daemonsets.apps": workloads.DAEMON_SET,
    "deployments.apps": workloads.DEPLOYMENT,
    "devicetaintrules.resource.k8s.io": extensions.DEVICE_TAINT_RULE,
    "endpoints": networking.ENDPOINTS,
    "endpointslices.discovery.k8s.io": networking.ENDPOINT_SLICE,
    "events": others.EVENT,
    "flowschemas.flowcontrol.apiserver.k8s.io": extensions.FLOW_SCHEMA,
    "horizontalpodautoscalers.autoscaling": extensions.HORIZONTAL_POD_AUTOSCALER,
    "ingressclasses.networking.k8s.io": networking.INGRESS_CLASS,
    "ingresses.networking.k8s.io": networking.INGRESS,
    "ipaddresses.networking.k8s.io": networking.IP_ADDRESS,
    "jobs.batch": workloads.JOB,
    "leases.coordination.k8s.io": others.LEASE,
    "limitranges": _CREATED,
    f"mutatingadmissionpolicies.{_ADMISSION}": extensions.MUTATING_ADMISSION_POLICY,
    f"mutatingadmissionpolicybindings.{_ADMISSION}": extensions.POLICY_BINDING,
    f"mutatingwebhookconfigurations.{_ADMISSION}": extensions.WEBHOOK_CONFIGURATION,
    "namespaces": others.NAMESPACE,
    "networkpolicies.networking.k8s.io": networking.NETWORK_POLICY,
    "nodes": others.NODE,
    "persistentvolumeclaims": others.PERSISTENT_VOLUME_CLAIM,
    "persistentvolumes": others.PERSISTENT_VOLUME,
    "podcertificaterequests.certificates.k8s.io": extensions.POD_CERTIFICATE_REQUEST,
    "poddisruptionbudgets.policy": others.POD_DISRUPTION_BUDGET,
    "pods": workloads.POD,
    "podtemplates": workloads.POD_TEMPLATE,
    "priorityclasses.scheduling.k8s.io": others.PRIORITY_CLASS,
    "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io": extensions.PRIORITY_LEVEL,
    "replicasets.apps": workloads.REPLICA_SET,
    "replicationcontrollers": workloads.REPLICATION_CONTROLLER,
    "resourceclaims.resource.k8s.io": others.RESOURCE_CLAIM,
    "resourcequotas": extensions.RESOURCE_QUOTA,
    "resourceslices.resource.k8s.io": others.RESOURCE_SLICE,
    "rolebindings.rbac.authorization.k8s.io": extensions.BINDING,
    "roles.rbac.authorization.k8s.io": _CREATED,
    "runtimeclasses.node.k8s.io": extensions.RUNTIME_CLASS,
    "secrets": others.SECRET,
    "servicecidrs.networking.k8s.io": networking.SERVICE_CIDR,
    "services": networking.SERVICE,
    "statefulsets.apps": workloads.STATEFUL_SET,
    "storageclasses.storage.k8s.io": others.STORAGE_CLASS,
    "storageversionmigrations.storagemigration.k8s.io": extensions.STORAGE_VERSION_MIGRATION,
    f"validatingadmissionpolicies.{_ADMISSION}": extensions.VALIDATING_ADMISSION_POLICY,
    f"validatingadmissionpolicybindings.{_ADMISSION}": extensions.POLICY_BINDING,
    f"validatingwebhookconfigurations.{_ADMISSION}": extensions.WEBHOOK_CONFIGURATION,
    "volumeattachments.storage.k8s.io": others.VOLUME_ATTACHMENT,
    "volumeattributesclasses.storage.k8s.io": others.VOLUME_ATTRIBUTES_CLASS,
}
_OTHERS: Final[Table] = (NAME, AGE)


def columns_of(resource: Resource, *, wide: bool = False, listed: Sequence[Object] = ()) -> Table:
    """Return the columns of a resource: its own, or name and age.

    Args:
        wide: whether to include the columns of ``kubectl get -o wide``.
        listed: the objects of the table, if they are a list.
    """
    if resource.columns:
        return tuple(column for column in resource.columns if wide or not column.wide)
    if (conversion := resource.conversion) is not None:
        return tuple(
            _converting(column, conversion.to_stored)
            for column in columns_of(conversion.stored, wide=wide, listed=listed)
        )
    return tuple(
        column if column.among is None else attrs.evolve(column, cell=column.among(listed))
        for column in _TABLES.get(resource.qualified_name, _OTHERS)
        if (wide or not column.wide) and column.exists_in(resource.minor)
    )


def _converting(column: Column, to_stored: Callable[[Object], Object]) -> Column:
    """Return a column for objects that are converted to the stored version first."""
    return attrs.evolve(column, cell=lambda obj, now_ns: column.cell(to_stored(obj), now_ns))


def row(obj: Object, columns: Iterable[Column], now_ns: int) -> list[str]:
    """Return an object's cells as text.

    Args:
        columns: the columns to fill.
        now_ns: the present time, in nanoseconds since 1970.
    """
    return [_cell_text(column.cell(obj, now_ns)) for column in columns]


def _cell_text(value: Value) -> str:
    if value is None:
        return NONE
    return str(value).lower() if isinstance(value, bool) else str(value)


@cache
def _columns() -> dict[str, dict[str, str]]:
    """Return for each resource and column its definition and field, or a text after ``=``."""
    text = (files("kactors.api.schema") / "columns.json").read_text(encoding="utf-8")
    descriptions: dict[str, dict[str, str]] = json.loads(text)
    return descriptions


def column_description(resource: str, column: str) -> str:
    """Return the description of a column; empty if there is none.

    Example:
        >>> column_description("nodes", "Roles")
        'The roles of the node'

    Source: ``pkg/printers/internalversion/printers.go`` of Kubernetes.
    """
    known = _columns()
    description = known.get(resource, {}).get(column, known[""].get(column, ""))
    if description.startswith("=") or not description:
        return description[1:]
    definition, _, field = description.partition(" ")
    return describe(definition, field)
