"""Pod."""

from collections.abc import Iterator

from kactors.api.defaults import containers_of, default_pod, default_pod_resources, fill, part
from kactors.api.features import enabled
from kactors.api.field_errors import FieldError
from kactors.api.kinds.entry import served
from kactors.api.meta import annotations_of, labels_of, owners_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.placement import with_label_keys, with_spread_label_keys
from kactors.api.pods import is_terminal
from kactors.api.qos import qos_class
from kactors.api.resource import PROXIED, Subresource, text_at
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.pod import (
    take_resources,
    validate_ephemeral_containers,
    validate_pod,
    validate_pod_update,
    validate_resize,
)
from kactors.api.validation.pod_annotations import APP_ARMOR, profile_of_annotation
from kactors.api.validation.pod_status import validate_pod_status_update
from kactors.api.validation.pod_warnings import (
    APP_ARMOR_WARNING,
    pod_status_warnings,
    pod_warnings,
)

_GATED = {
    "type": "PodScheduled",
    "status": "False",
    "reason": "SchedulingGated",
    "message": "Scheduling is blocked due to non-empty scheduling gates",
}


class PodStrategy(Strategy):
    """The rules of Pods."""

    rules = Rules(
        validate_pod,
        validate_pod_update,
        validate_pod_status_update,
        rechecked=("change", "metadata"),
        warnings=pod_warnings,
    )
    pod_spec = ("spec",)
    has_generation = True
    returns_deleted = True

    @property
    def _defaults_resources_late(self) -> bool:
        """Whether pod-level resources get their defaults after admission instead of before it.

        See https://github.com/kubernetes/kubernetes/issues/136120.
        """
        return enabled("PodLevelResourcesFixDefaulting", self.minor)

    def default(self, obj: Object) -> None:
        """Set the defaults of the pod."""
        default_pod(obj)
        if not self._defaults_resources_late:
            default_pod_resources(obj["spec"], all_limits=False)
        if field(obj, "spec", "terminationGracePeriodSeconds", default=0) < 0:
            obj["spec"]["terminationGracePeriodSeconds"] = 1

    def prepare_for_create(self, obj: Object) -> None:
        """Set the phase Pending, and a condition if the pod has scheduling gates."""
        super().prepare_for_create(obj)
        spec = with_label_keys(obj.get("spec") or {}, labels_of(obj), new=True)
        if enabled("MatchLabelKeysInPodTopologySpreadSelectorMerge", self.minor):
            spec = with_spread_label_keys(spec, labels_of(obj))
        for _, container, profile in _profiles_to_take(obj):
            if profile is not None:
                part(container, "securityContext")["appArmorProfile"] = profile
        obj["spec"] = spec
        if self._defaults_resources_late:
            default_pod_resources(spec, all_limits=True)
        quality = field(obj, "status", "qosClass") or qos_class(obj)
        status: Object = {"phase": "Pending", "qosClass": quality}
        if spec.get("schedulingGates"):
            created = field(obj, "metadata", "creationTimestamp")
            status["conditions"] = [{**_GATED, "lastTransitionTime": created}]
        obj["status"] = status

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Keep the pod's own resources, which older clients drop."""
        self._keep_resources(new, old)
        super().prepare_for_update(new, old)

    def _keep_resources(self, new: Object, old: Object) -> None:
        resources = field(old, "spec", "resources")
        if resources is not None and self._defaults_resources_late:
            new["spec"].setdefault("resources", deep_copy(resources))

    def early_warnings(self, obj: Object) -> list[str]:
        """Return warnings about AppArmor profiles that are only in annotations."""
        return [
            f"metadata.annotations[{key}]: {APP_ARMOR_WARNING}"
            for key, _, _ in _profiles_to_take(obj)
        ]

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Restore the owner references and the QoS class, too."""
        super().prepare_for_status_update(new, old)
        meta = part(new, "metadata")
        meta.pop("deletionTimestamp", None)
        meta.pop("ownerReferences", None)
        if owners := owners_of(old):
            meta["ownerReferences"] = list(owners)
        _match_addresses(part(new, "status"))
        if quality := field(old, "status", "qosClass"):
            fill(part(new, "status"), qosClass=quality)
        _keep_generations(new["status"], old.get("status") or {})
        for name in ("resourceClaimStatuses", "extendedResourceClaimStatus"):
            # Older clients drop these fields, and the pod could then never be cleaned up.
            if claims := field(old, "status", name):
                new["status"].setdefault(name, deep_copy(claims))

    def grace_period(self, obj: Object, asked_s: int | None) -> int | None:
        """Return the requested grace period, or the pod's own; 0 if no container runs."""
        period: int = field(obj, "spec", "terminationGracePeriodSeconds", default=0)
        if asked_s is not None:
            period = asked_s
        if is_terminal(obj) or not field(obj, "spec", "nodeName"):
            period = 0
        return 1 if period < 0 else period

    def prepare_for_subresource_update(self, name: str, new: Object, old: Object) -> None:
        """Restore all fields but the ephemeral containers, or the resources."""
        spec = dict(old.get("spec") or {})
        if name == "resize":
            self._keep_resources(new, old)
            spec = take_resources(new, old)
            if self._defaults_resources_late:
                default_pod_resources(spec, all_limits=True)
        elif added := field(new, "spec", "ephemeralContainers"):
            spec["ephemeralContainers"] = added
        else:
            spec.pop("ephemeralContainers", None)
        meta = {**(old.get("metadata") or {})}
        if (managed := field(new, "metadata", "managedFields")) is not None:
            meta["managedFields"] = managed
        new.clear()
        new.update({**old, "metadata": meta, "spec": spec})
        self.count_generation(new, old)

    def validate_subresource_update(self, name: str, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in the ephemeral containers, or in the resources."""
        if name == "resize":
            return validate_resize(new, old)
        return validate_ephemeral_containers(new, old)

    def status_warnings(self, new: Object) -> list[str]:
        """Return warnings about invalid addresses."""
        return pod_status_warnings(new)


def _profiles_to_take(pod: Object) -> Iterator[tuple[str, Object, Object | None]]:
    """Yield the containers whose AppArmor profile has to be read from an annotation.

    Each comes with the name of its annotation; the profile is None if the annotation is invalid.
    """
    annotations, spec = annotations_of(pod), pod.get("spec") or {}
    if not annotations or field(spec, "os", "name") == "windows":
        return
    common = field(spec, "securityContext", "appArmorProfile")
    for container in containers_of(spec):
        key = f"{APP_ARMOR}{container.get('name')}"
        if key in annotations and not field(container, "securityContext", "appArmorProfile"):
            profile = profile_of_annotation(annotations[key])
            if profile is None or profile != common:
                yield key, container, profile


def _keep_generations(status: Object, old: Object) -> None:
    """Keep the observed generations that a client's status omits."""
    if known := old.get("observedGeneration"):
        status["observedGeneration"] = status.get("observedGeneration") or known
    before = [
        dict(condition)
        for condition in old.get("conditions") or ()
        if "observedGeneration" in condition
    ]
    for condition in status.get("conditions") or () if before else ():
        for old_condition in before:
            if old_condition.get("type") == condition.get("type"):
                if not condition.get("observedGeneration"):
                    condition["observedGeneration"] = old_condition["observedGeneration"]
                before.remove(old_condition)
                break


def _match_addresses(status: Object) -> None:
    """Synchronise ``podIP`` with ``podIPs``."""
    address, addresses = status.get("podIP"), status.get("podIPs") or ()
    if address and (not addresses or addresses[0].get("ip") != address):
        status["podIPs"] = [{"ip": address}]
    elif addresses and not address:
        status["podIP"] = addresses[0].get("ip")


_STREAMED = ("create", "get")
POD = served(
    "v1 pods",
    PodStrategy(),
    short_names=("po",),
    categories=("all",),
    connects=(
        Subresource("attach", "PodAttachOptions", verbs=_STREAMED),
        Subresource("exec", "PodExecOptions", verbs=_STREAMED),
        Subresource("portforward", "PodPortForwardOptions", verbs=_STREAMED),
        Subresource("proxy", "PodProxyOptions", verbs=PROXIED),
    ),
    field_labels={
        "spec.nodeName": text_at("spec", "nodeName"),
        "spec.restartPolicy": text_at("spec", "restartPolicy"),
        "spec.schedulerName": text_at("spec", "schedulerName"),
        "spec.serviceAccountName": text_at("spec", "serviceAccountName"),
        "spec.hostNetwork": text_at("spec", "hostNetwork", absent="false"),
        "status.phase": text_at("status", "phase"),
        "status.podIP": text_at("status", "podIP"),
        "status.podIPs": lambda _: "",  # upstream accepts the label, but gives it no value
        "status.nominatedNodeName": text_at("status", "nominatedNodeName"),
    },
)
