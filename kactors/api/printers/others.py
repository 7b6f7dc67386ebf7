"""Nodes, configuration, storage, events and other kinds as rows.

Source: kubernetes pkg/printers/internalversion/printers.go.
"""

from collections.abc import Sequence
from typing import Final

import attrs

from kactors.api.meta import annotations_of, get_condition, is_being_deleted, labels_of, name_of
from kactors.api.objects import Object, field
from kactors.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    Cell,
    Column,
    Table,
    at,
    joined,
    marked_name,
    number,
    since,
    text_at,
    wide,
)
from kactors.api.volume_binding import default_storage_class

_ROLE: Final = "node-role.kubernetes.io/"
_MODES: Final = {
    "ReadWriteOnce": "RWO",
    "ReadOnlyMany": "ROX",
    "ReadWriteMany": "RWX",
    "ReadWriteOncePod": "RWOP",
}


def _node_status_cell(node: Object, now_ns: int) -> str:
    del now_ns
    ready = get_condition(node, "Ready")
    words = ["Unknown"]
    if ready is not None:
        words = ["Ready" if ready.get("status") == "True" else "NotReady"]
    if field(node, "spec", "unschedulable"):
        words.append("SchedulingDisabled")
    return ",".join(words)


def _roles_cell(node: Object, now_ns: int) -> str:
    del now_ns
    labels = labels_of(node)
    roles = {label.removeprefix(_ROLE) for label in labels if label.startswith(_ROLE)}
    roles |= {labels[label] for label in ("kubernetes.io/role",) if label in labels}
    return joined(sorted(roles - {""}))


def _address_cell(kind: str) -> Cell:
    def address_cell(node: Object, now_ns: int) -> str:
        del now_ns
        addresses = field(node, "status", "addresses", default=())
        return next(
            (str(entry.get("address", "")) for entry in addresses if entry.get("type") == kind),
            NONE,
        )

    return address_cell


def _node_info_cell(name: str) -> Cell:
    return at("status", "nodeInfo", name, default="<unknown>")


def _data_count_cell(obj: Object, now_ns: int) -> int:
    del now_ns
    return len(obj.get("data") or ()) + len(obj.get("binaryData") or ())


def _last_seen_cell(event: Object, now_ns: int) -> str:
    if (series := event.get("series")) is not None:
        return since(series.get("lastObservedTime"), now_ns)
    latest = event.get("lastTimestamp") or event.get("deprecatedLastTimestamp")
    return since(latest, now_ns) if latest else _first_seen_cell(event, now_ns)


def _first_seen_cell(event: Object, now_ns: int) -> str:
    first = event.get("firstTimestamp") or event.get("deprecatedFirstTimestamp")
    return since(first or event.get("eventTime"), now_ns)


def _involved_object(event: Object) -> Object:
    reference: Object = event.get("involvedObject") or event.get("regarding") or {}
    return reference


def _object_cell(event: Object, now_ns: int) -> str:
    del now_ns
    about = _involved_object(event)
    kind = str(about.get("kind") or "").lower()
    return f"{kind}/{about['name']}" if about.get("name") else kind


def _subobject_cell(event: Object, now_ns: int) -> str:
    del now_ns
    return str(_involved_object(event).get("fieldPath") or "")


def _event_source_cell(event: Object, now_ns: int) -> str:
    del now_ns
    source: Object = event.get("source") or event.get("deprecatedSource") or {}
    component = (
        source.get("component")
        or event.get("reportingComponent")
        or event.get("reportingController")
    )
    host = source.get("host") or event.get("reportingInstance")
    return f"{component or ''}, {host}" if host else str(component or "")


def _message_cell(event: Object, now_ns: int) -> str:
    del now_ns
    return str(event.get("message") or event.get("note") or "").strip()


def _event_count_cell(event: Object, now_ns: int) -> int:
    del now_ns
    if (series := event.get("series")) is not None:
        return int(series.get("count") or 0)
    return int(event.get("count") or event.get("deprecatedCount") or 1)


def _access_modes_cell(*path: str) -> Cell:
    def modes_cell(obj: Object, now_ns: int) -> str:
        del now_ns
        modes = field(obj, *path, default=())
        return ",".join(short for mode, short in _MODES.items() if mode in modes)

    return modes_cell


def _claim_cell(volume: Object, now_ns: int) -> str:
    del now_ns
    claim = field(volume, "spec", "claimRef")
    return "" if claim is None else f"{claim.get('namespace', '')}/{claim.get('name', '')}"


def _phase(volume: Object, now_ns: int) -> str:
    """Return the phase of a volume or claim; ``Terminating`` if it is being deleted."""
    del now_ns
    if is_being_deleted(volume):
        return "Terminating"
    return str(field(volume, "status", "phase", default=""))


def _class(volume: Object, now_ns: int) -> str:
    """Return the storage class of a volume or claim; the deprecated annotation takes precedence."""
    del now_ns
    annotated = annotations_of(volume).get("volume.beta.kubernetes.io/storage-class")
    return (
        str(field(volume, "spec", "storageClassName", default=""))
        if annotated is None
        else annotated
    )


def _attributes_class_cell(volume: Object, _now_ns: int) -> str:
    return str(field(volume, "spec", "volumeAttributesClassName", default="<unset>"))


def _if_bound(of_claim: Cell) -> Cell:
    """Return a cell function that returns an empty text until the claim is bound."""
    return lambda obj, now_ns: of_claim(obj, now_ns) if field(obj, "spec", "volumeName") else ""


def _kernel_cell(node: Object, now_ns: int) -> str:
    del now_ns
    info: Object = field(node, "status", "nodeInfo", default={})
    version, architecture = info.get("kernelVersion") or "<unknown>", info.get("architecture")
    return f"{version} ({architecture})" if architecture else version


NODE: Table = (
    NAME,
    Column("Status", _node_status_cell),
    Column("Roles", _roles_cell),
    AGE,
    Column("Version", at("status", "nodeInfo", "kubeletVersion", default="")),
    wide("Internal-IP", _address_cell("InternalIP")),
    wide("External-IP", _address_cell("ExternalIP")),
    wide("OS-Image", _node_info_cell("osImage")),
    wide("Kernel-Version", _kernel_cell),
    wide("Container-Runtime", _node_info_cell("containerRuntimeVersion")),
)


NAMESPACE: Table = (NAME, Column("Status", at("status", "phase", default="")), AGE)


EVENT: Table = (
    Column("Last Seen", _last_seen_cell),
    Column("Type", at("type", default="")),
    Column("Reason", at("reason", default="")),
    Column("Object", _object_cell),
    wide("Subobject", _subobject_cell),
    wide("Source", _event_source_cell),
    Column("Message", _message_cell),
    wide("First Seen", _first_seen_cell),
    wide("Count", _event_count_cell),
    attrs.evolve(NAME, wide=True),
)


LEASE: Table = (NAME, Column("Holder", at("spec", "holderIdentity", default="")), AGE)


def _healthy(component: Object) -> Object:
    """Return the ``Healthy`` condition of a ComponentStatus, which has no ``status`` field."""
    return get_condition({"status": component}, "Healthy") or {}


def _health_cell(component: Object, _now_ns: int) -> str:
    condition = _healthy(component)
    return {"True": "Healthy", "False": "Unhealthy"}.get(condition.get("status", ""), "Unknown")


def _health_field_cell(name: str) -> Cell:
    def health_cell(component: Object, _now_ns: int) -> str:
        return str(_healthy(component).get(name) or "")

    return health_cell


COMPONENT_STATUS: Table = (
    NAME,
    Column("Status", _health_cell),
    Column("Message", _health_field_cell("message")),
    Column("Error", _health_field_cell("error")),
)


CONFIG_MAP: Table = (NAME, Column("Data", _data_count_cell), AGE)


SECRET: Table = (
    NAME,
    Column("Type", at("type", default="")),
    Column("Data", _data_count_cell),
    AGE,
)


PERSISTENT_VOLUME: Table = (
    NAME,
    Column("Capacity", at("spec", "capacity", "storage", default="0")),
    Column("Access Modes", _access_modes_cell("spec", "accessModes")),
    Column("Reclaim Policy", at("spec", "persistentVolumeReclaimPolicy", default="")),
    Column("Status", _phase),
    Column("Claim", _claim_cell),
    Column("StorageClass", _class),
    Column("VolumeAttributesClass", _attributes_class_cell),
    Column("Reason", at("status", "reason", default="")),
    AGE,
    wide("VolumeMode", at("spec", "volumeMode", default="<unset>")),
)


PERSISTENT_VOLUME_CLAIM: Table = (
    NAME,
    Column("Status", _phase),
    Column("Volume", at("spec", "volumeName", default="")),
    Column("Capacity", _if_bound(at("status", "capacity", "storage", default="0"))),
    Column("Access Modes", _if_bound(_access_modes_cell("status", "accessModes"))),
    Column("StorageClass", _class),
    Column("VolumeAttributesClass", _attributes_class_cell),
    AGE,
    wide("VolumeMode", at("spec", "volumeMode", default="<unset>")),
)


def _marking_default(classes: Sequence[Object]) -> Cell:
    """Return the cell of names that marks the one class of a list that claims would get."""
    default = default_storage_class(classes)
    return lambda obj, _: f"{default} (default)" if name_of(obj) == default else name_of(obj)


STORAGE_CLASS: Table = (
    attrs.evolve(
        marked_name(
            "storageclass.kubernetes.io/is-default-class",
            "storageclass.beta.kubernetes.io/is-default-class",
        ),
        until="EffectiveDefaultClass",
    ),
    # As upstream, a single class and the events of a watch are never marked
    # (https://github.com/kubernetes/kubernetes/pull/135964).
    attrs.evolve(NAME, since="EffectiveDefaultClass", among=_marking_default),
    Column("Provisioner", at("provisioner", default="")),
    Column("ReclaimPolicy", at("reclaimPolicy", default="Delete")),
    Column("VolumeBindingMode", at("volumeBindingMode", default="Immediate")),
    Column("AllowVolumeExpansion", at("allowVolumeExpansion", default=False)),
    AGE,
)


POD_DISRUPTION_BUDGET: Table = (
    NAME,
    Column("Min Available", text_at("spec", "minAvailable", default="N/A")),
    Column("Max Unavailable", text_at("spec", "maxUnavailable", default="N/A")),
    number("Allowed Disruptions", at("status", "disruptionsAllowed", default=0)),
    AGE,
)


PRIORITY_CLASS: Table = (
    NAME,
    number("Value", at("value", default=0)),
    Column("Global-Default", at("globalDefault", default=False), type="boolean"),
    AGE,
    Column("PreemptionPolicy", at("preemptionPolicy", default="")),
)


def _boolean_column(name: str, *path: str) -> Column:
    return Column(name, at(*path, default=False), type="boolean")


def _audiences_cell(driver: Object, now_ns: int) -> str:
    del now_ns
    requests = field(driver, "spec", "tokenRequests", default=())
    return ",".join(request.get("audience", "") for request in requests) if requests else "<unset>"


def _lifecycle_modes_cell(driver: Object, now_ns: int) -> str:
    del now_ns
    return ",".join(field(driver, "spec", "volumeLifecycleModes", default=())) or "<none>"


def _claim_state_cell(claim: Object, now_ns: int) -> str:
    del now_ns
    states = []
    if is_being_deleted(claim):
        states.append("deleted")
    if field(claim, "status", "allocation") is None:
        states += [] if states else ["pending"]
    else:
        states.append("allocated")
        if field(claim, "status", "reservedFor"):
            states.append("reserved")
    return ",".join(states)


CSI_DRIVER: Table = (
    NAME,
    _boolean_column("AttachRequired", "spec", "attachRequired"),
    _boolean_column("PodInfoOnMount", "spec", "podInfoOnMount"),
    _boolean_column("StorageCapacity", "spec", "storageCapacity"),
    Column("TokenRequests", _audiences_cell),
    _boolean_column("RequiresRepublish", "spec", "requiresRepublish"),
    Column("Modes", _lifecycle_modes_cell),
    AGE,
)


CSI_NODE: Table = (
    NAME,
    number("Drivers", lambda obj, _: len(field(obj, "spec", "drivers", default=()))),
    AGE,
)


VOLUME_ATTACHMENT: Table = (
    NAME,
    Column("Attacher", at("spec", "attacher", default=""), format="name"),
    Column("PV", at("spec", "source", "persistentVolumeName", default="")),
    Column("Node", at("spec", "nodeName", default="")),
    _boolean_column("Attached", "status", "attached"),
    AGE,
)


VOLUME_ATTRIBUTES_CLASS: Table = (NAME, Column("DriverName", at("driverName", default="")), AGE)


RESOURCE_CLAIM: Table = (NAME, Column("State", _claim_state_cell), AGE)


RESOURCE_SLICE: Table = (
    NAME,
    Column("Node", at("spec", "nodeName", default="")),
    Column("Driver", at("spec", "driver", default="")),
    Column("Pool", at("spec", "pool", "name", default="")),
    AGE,
)
