"""ConfigMap, Secret, ServiceAccount, Namespace, Node, Event, Lease, quotas, limits and budgets.

Source: kubernetes pkg/registry/core/event/strategy.go; kubernetes
pkg/registry/core/{resourcequota,limitrange}/strategy.go, pkg/apis/core/v1/defaults.go:
SetDefaults_LimitRangeItem.
"""

import base64

import attrs

from kactors.api.defaults import fill, part
from kactors.api.field_errors import FieldError
from kactors.api.kinds.entry import served
from kactors.api.meta import name_of, uid_of
from kactors.api.names import is_dns1123_label, is_path_segment_name
from kactors.api.objects import Object, deep_copy, field
from kactors.api.resource import PROXIED, Conversion, Subresource, text_at
from kactors.api.strategy import GarbageCollection, Rules, Strategy
from kactors.api.validation.config_maps_and_secrets import (
    secret_warnings,
    service_account_warnings,
    validate_config_map,
    validate_config_map_update,
    validate_secret,
    validate_secret_update,
)
from kactors.api.validation.core import (
    validate_budget,
    validate_budget_status,
    validate_budget_update,
    validate_event,
    validate_lease,
    validate_namespace,
    validate_namespace_status,
    validate_namespace_update,
    validate_new_event,
    validate_new_event_update,
)
from kactors.api.validation.metadata import FINALIZERS
from kactors.api.validation.nodes import (
    node_warnings,
    validate_node,
    validate_node_status,
    validate_node_update,
)
from kactors.api.validation.quota import (
    quota_warnings,
    validate_limit_range,
    validate_quota,
    validate_quota_status,
    validate_quota_update,
)


class ConfigMapStrategy(Strategy):
    """The rules of ConfigMaps, which can be immutable."""

    rules = Rules(
        validate_config_map,
        validate_config_map_update,
        rechecked=("change", "metadata"),
    )
    has_status = False


class SecretStrategy(Strategy):
    """The rules of Secrets: data in base64, with required keys for some types."""

    rules = Rules(
        validate_secret,
        validate_secret_update,
        rechecked=("change", "metadata"),
        warnings=secret_warnings,
    )
    has_status = False

    def default(self, obj: Object) -> None:
        """Set the type, and move ``stringData`` to ``data``."""
        fill(obj, type="Opaque")
        for key, text in (obj.pop("stringData", None) or {}).items():
            part(obj, "data")[key] = base64.b64encode(text.encode()).decode()


class ServiceAccountStrategy(Strategy):
    """The rules of ServiceAccounts, the identities of pods."""

    rules = Rules(rechecked=("change", "metadata"), warnings=service_account_warnings)
    returns_deleted = True
    has_status = False

    def prepare_for_create(self, obj: Object) -> None:
        """Remove all fields of secret references but the names."""
        super().prepare_for_create(obj)
        _clean_secrets(obj)

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Remove all fields of secret references but the names."""
        super().prepare_for_update(new, old)
        _clean_secrets(new)


def _clean_secrets(account: Object) -> None:
    for secret in account.get("secrets") or ():
        for key in [key for key in secret if key != "name"]:
            del secret[key]


CONFIG_MAP = served("v1 configmaps", ConfigMapStrategy(), short_names=("cm",))
SECRET = served("v1 secrets", SecretStrategy(), field_labels={"type": text_at("type")})
SERVICE_ACCOUNT = served("v1 serviceaccounts", ServiceAccountStrategy(), short_names=("sa",))


FINALIZER = "kubernetes"
NAME_LABEL = "kubernetes.io/metadata.name"


class NamespaceStrategy(Strategy):
    """The rules of Namespaces, which contain other objects.

    Source: kubernetes pkg/registry/core/namespace/strategy.go.
    """

    rules = Rules(
        validate_namespace,
        validate_namespace_update,
        validate_namespace_status,
        name=is_dns1123_label,
        rechecked=("metadata", "change"),
    )
    namespaced = False

    def default(self, obj: Object) -> None:
        """Add the label ``kubernetes.io/metadata.name``."""
        meta = part(obj, "metadata")
        if name := meta.get("name"):
            part(meta, "labels")[NAME_LABEL] = name
        fill(part(obj, "status"), phase="Active")

    def prepare_for_create(self, obj: Object) -> None:
        """Set the phase Active, and the finalizer ``kubernetes``."""
        # A name that was generated is known only now.
        self.default(obj)
        obj["status"] = {"phase": "Active"}
        finalizers = part(obj, "spec").get("finalizers") or []
        if FINALIZER not in finalizers:
            obj["spec"]["finalizers"] = [*finalizers, FINALIZER]

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Restore the finalizers of the spec, which only the subresource ``finalize`` changes."""
        super().prepare_for_update(new, old)
        new["spec"] = deep_copy(old.get("spec") or {})

    def prepare_for_subresource_update(self, name: str, new: Object, old: Object) -> None:
        """Restore the status: ``finalize`` changes the metadata and the finalizers of the spec."""
        del name
        super().prepare_for_update(new, old)

    def validate_subresource_update(self, name: str, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in a change by ``finalize``."""
        del name
        errors = self.validate_meta_update(new, old, self.rules.rechecked)
        return errors + FINALIZERS(field(new, "spec", "finalizers", default=[]), "spec.finalizers")


NAMESPACE = served(
    "v1 namespaces",
    NamespaceStrategy(),
    short_names=("ns",),
    field_labels={"status.phase": text_at("status", "phase")},
)


class NodeStrategy(Strategy):
    """The rules of Nodes, the machines that run pods.

    Source: kubernetes pkg/registry/core/node/strategy.go.
    """

    rules = Rules(
        validate_node,
        validate_node_update,
        validate_node_status,
        rechecked=("metadata", "change"),
        warnings=node_warnings,
    )
    namespaced = False

    def default(self, obj: Object) -> None:
        """Copy ``capacity`` to a missing ``allocatable``, and make the pod CIDRs agree."""
        spec: Object = obj.get("spec") or {}
        if (block := spec.get("podCIDR")) and (spec.get("podCIDRs") or [""])[0] != block:
            spec["podCIDRs"] = [block]
        elif blocks := spec.get("podCIDRs"):
            spec["podCIDR"] = blocks[0]
        status: Object = obj.get("status") or {}
        if "capacity" in status and "allocatable" not in status:
            status["allocatable"] = dict(status["capacity"])

    def prepare_for_create(self, obj: Object) -> None:
        """Remove configuration sources; the rest of the status stays, as a kubelet sends it."""
        (obj.get("spec") or {}).pop("configSource", None)
        (obj.get("status") or {}).pop("config", None)

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Remove the configuration source, unless the node has one already."""
        super().prepare_for_update(new, old)
        if not (old.get("spec") or {}).get("configSource"):
            (new.get("spec") or {}).pop("configSource", None)


NODE = served(
    "v1 nodes",
    NodeStrategy(),
    short_names=("no",),
    storage_prefix="minions",
    connects=(Subresource("proxy", "NodeProxyOptions", verbs=PROXIED),),
    field_labels={"spec.unschedulable": text_at("spec", "unschedulable", absent="false")},
)


_REFERENCE = ("kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath")
_NEWER_NAMES = {
    "involvedObject": "regarding",
    "message": "note",
    "reportingComponent": "reportingController",
    "source": "deprecatedSource",
    "firstTimestamp": "deprecatedFirstTimestamp",
    "lastTimestamp": "deprecatedLastTimestamp",
    "count": "deprecatedCount",
}
_OLDER_NAMES = {newer: older for older, newer in _NEWER_NAMES.items()}


class EventStrategy(Strategy):
    """The rules of Events, which are deleted after a while."""

    rules = Rules(validate_event, name=None, finalizers=False, rechecked=())
    has_status = False
    allow_create_on_update = True
    garbage_collection = GarbageCollection.UNSUPPORTED


class NewEventStrategy(EventStrategy):
    """The rules of ``events.k8s.io/v1`` Events, of which only the series can change."""

    rules = Rules(validate_new_event, validate_new_event_update)


def _event_source(event: Object) -> str:
    return str(field(event, "source", "component") or event.get("reportingComponent") or "")


EVENT = served(
    "v1 events",
    EventStrategy(),
    short_names=("ev",),
    field_labels={
        **{f"involvedObject.{name}": text_at("involvedObject", name) for name in _REFERENCE},
        "reason": text_at("reason"),
        "reportingComponent": text_at("reportingComponent"),
        "source": _event_source,
        "type": text_at("type"),
    },
)


def _rename_event_fields(event: Object, names: dict[str, str], api_version: str) -> Object:
    renamed = {names.get(name, name): value for name, value in event.items() if value != ""}
    return {**renamed, "apiVersion": api_version}


EVENT_V1 = served(
    "events.k8s.io/v1 events",
    EventStrategy(),
    short_names=("ev",),
    conversion=Conversion(
        attrs.evolve(EVENT, strategy=NewEventStrategy()),
        lambda event: _rename_event_fields(event, _OLDER_NAMES, "v1"),
        lambda event: _rename_event_fields(event, _NEWER_NAMES, "events.k8s.io/v1"),
        labels={
            **{f"regarding.{name}": f"involvedObject.{name}" for name in _REFERENCE},
            "reportingController": "reportingComponent",
        },
    ),
    field_labels={
        **{f"regarding.{name}": text_at("regarding", name) for name in _REFERENCE},
        "reason": text_at("reason"),
        "reportingController": text_at("reportingController"),
        "type": text_at("type"),
    },
)


class ResourceQuotaStrategy(Strategy):
    """The rules of ResourceQuotas, which limit the total of a namespace."""

    rules = Rules(
        validate_quota, validate_quota_update, validate_quota_status, warnings=quota_warnings
    )
    returns_deleted = True

    def default(self, obj: Object) -> None:
        """Set an empty spec if there is none."""
        obj.setdefault("spec", {})


class LimitRangeStrategy(Strategy):
    """The rules of LimitRanges, which limit and default the objects in a namespace."""

    rules = Rules(validate_limit_range, rechecked=("metadata",))
    has_status = False
    allow_create_on_update = True

    def prepare_for_create(self, obj: Object) -> None:
        """Generate a name for an object that has none."""
        if not name_of(obj):
            part(obj, "metadata")["name"] = uid_of(obj)

    def default(self, obj: Object) -> None:
        """Set missing default limits from the maxima, and missing default requests from limits."""
        for limit in (obj.get("spec") or {}).get("limits") or ():
            if limit.get("type") != "Container":
                continue
            limits = {**(limit.get("max") or {}), **(limit.get("default") or {})}
            requests = {
                **(limit.get("min") or {}),
                **limits,
                **(limit.get("defaultRequest") or {}),
            }
            if limits:
                limit["default"] = limits
            if requests:
                limit["defaultRequest"] = requests


RESOURCE_QUOTA = served("v1 resourcequotas", ResourceQuotaStrategy(), short_names=("quota",))
LIMIT_RANGE = served("v1 limitranges", LimitRangeStrategy(), short_names=("limits",))


_OF_ELECTIONS = ("strategy", "preferredHolder")


class LeaseStrategy(Strategy):
    """The rules of Leases, for leader election and node heartbeats.

    Source: kubernetes pkg/registry/coordination/lease/strategy.go.
    """

    rules = Rules(validate_lease, finalizers=False)
    has_status = False
    allow_create_on_update = True
    allow_unconditional_update = False

    def prepare_for_create(self, obj: Object) -> None:
        """Remove the fields of coordinated leader elections, which are off by default."""
        super().prepare_for_create(obj)
        for name in _OF_ELECTIONS:
            (obj.get("spec") or {}).pop(name, None)

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Remove the fields of coordinated leader election, unless they were set before."""
        super().prepare_for_update(new, old)
        for name in _OF_ELECTIONS:
            if (old.get("spec") or {}).get(name) is None:
                (new.get("spec") or {}).pop(name, None)


LEASE = served("coordination.k8s.io/v1 leases", LeaseStrategy())


class PodDisruptionBudgetStrategy(Strategy):
    """The rules of PodDisruptionBudgets, which limit voluntary disruptions.

    Source: kubernetes pkg/registry/policy/poddisruptionbudget/strategy.go.
    """

    rules = Rules(
        validate_budget,
        validate_budget_update,
        validate_budget_status,
        name=is_path_segment_name,
        finalizers=False,
        rechecked=(),
        status_rechecked=(),
    )
    has_generation = True
    allow_unconditional_update = False


POD_DISRUPTION_BUDGET = served(
    "policy/v1 poddisruptionbudgets", PodDisruptionBudgetStrategy(), short_names=("pdb",)
)
