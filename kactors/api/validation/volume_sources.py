"""The rules of volume sources, in pods and in PersistentVolumes.

Source: kubernetes pkg/apis/core/validation/validation.go, ``validateVolumeSource``,
``ValidatePersistentVolumeSpec``.
"""

import re
from collections.abc import Mapping
from typing import Final

from kactors.api.field_errors import (
    FieldError,
    FieldErrorType,
    forbidden,
    invalid,
    not_supported,
    required,
)
from kactors.api.names import is_dns1123_subdomain
from kactors.api.objects import Object
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import without_backsteps

_HOST_PATH_TYPES: Final = (
    "",
    "BlockDevice",
    "CharDevice",
    "Directory",
    "DirectoryOrCreate",
    "File",
    "FileOrCreate",
    "Socket",
)
_ISCSI_NAMES: Final = {
    "iqn": re.compile(r"iqn\.\d{4}-\d{2}\.([0-9A-Za-z.-]+)(:[^,;*&$|\s]+)\Z", re.ASCII),
    "eui": re.compile(r"^eui.[0-9A-Za-z]{16}\Z"),
    "naa": re.compile(r"^naa.[0-9A-Za-z]{32}\Z"),
}
_BLOB: Final = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"
_MANAGED: Final = (
    "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/"
    "{disk-id}"
)


def single_source(
    volume: Object, path: str, sources: Mapping[str, k8s.Check], always: str = ""
) -> list[FieldError]:
    """Return the errors in the source of a volume, which must have exactly one.

    Args:
        sources: the rules of each source, in upstream's order.
        always: the source that is allowed in addition to another one.
    """
    errors: list[FieldError] = []
    present = [name for name in volume if name in sources]
    if len(present) > 1:
        present.sort(key=list(sources).index)
    for name in present:
        if name in (present[0], always):
            shown = "persistentDisk" if name == "gcePersistentDisk" else name
            errors += sources[name](volume[name], f"{path}.{shown}")
        else:
            shown = {"cephfs": "cephFS", "downwardAPI": "downwarAPI"}.get(name, name)  # upstream's
            errors.append(forbidden(f"{path}.{shown}", "may not specify more than 1 volume type"))
    return errors if present else [required(path, "must specify a volume type")]


def _iscsi_name_faults(name: str) -> list[str]:
    pattern = _ISCSI_NAMES.get(name[:3])
    if pattern is None:
        return ["must be valid format starting with iqn, eui, or naa"]
    return [] if pattern.search(name) else ["must be valid format"]


def _check_chap_secret(source: Object, path: str) -> list[FieldError]:
    uses_chap = source.get("chapAuthDiscovery") or source.get("chapAuthSession")
    return [required(f"{path}.secretRef")] if uses_chap and "secretRef" not in source else []


def _iscsi(name_format: k8s.Rule) -> k8s.Rule:
    """Return the rules of an iSCSI source, except for lengths that depend on the volume."""
    return k8s.table(
        k8s.required("targetPortal"),
        k8s.required("iqn", name_format),
        k8s.optional("lun", k8s.between(0, 255)),
        _check_chap_secret,
        k8s.pointer("initiatorName", name_format, at="initiatorname"),
    )


def iscsi_length_fault(disk: Object, volume_name: str) -> str:
    """Return why the name of an iSCSI interface would be too long; empty if it is not."""
    if "initiatorName" not in disk or len(f"{volume_name}:{disk.get('targetPortal') or ''}") <= 64:
        return ""
    return (
        "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if "
        "iscsi.initiatorName is specified."
    )


_BOTH_WWNS: Final = k8s.rejected("targetWWNs and wwids can not be specified simultaneously")
_FIBRE_CHANNEL: Final = k8s.table(
    k8s.when(
        "wwids",
        "",
        k8s.required("targetWWNs", detail="must specify either targetWWNs or wwids, but not both"),
        otherwise=k8s.optional("targetWWNs", _BOTH_WWNS),
    ),
    k8s.having(
        "targetWWNs",
        k8s.required_pointer(
            "lun", k8s.between(0, 255), detail="lun is required if targetWWNs is specified"
        ),
    ),
)


def _check_flocker(source: Object, path: str) -> list[FieldError]:
    name, uuid = source.get("datasetName") or "", source.get("datasetUUID")
    errors = []
    if not name and not uuid:
        errors.append(required(path, "one of datasetName and datasetUUID is required"))
    if name and uuid:
        detail = "datasetName and datasetUUID can not be specified simultaneously"
        errors.append(invalid(path, "resource", detail))
    if "/" in name:
        errors.append(invalid(f"{path}.datasetName", name, "must not contain '/'"))
    return errors


def _check_flex_options(options: Object, path: str) -> list[FieldError]:
    return [
        invalid(f"{path}[{key}]", key, "kubernetes.io and k8s.io namespaces are reserved")
        for key in options
        if f".{key.partition('/')[0].lower()}".endswith((".kubernetes.io", ".k8s.io"))
    ]


def _check_quobyte_registry(source: Object, path: str) -> list[FieldError]:
    registry = source.get("registry") or ""
    detail = "must be a host:port pair or multiple pairs separated by commas"
    if not registry:
        return [required(f"{path}.registry", detail)]
    if len(source.get("tenant") or "") >= 65:
        detail = "must be a UUID and may not exceed a length of 64 characters"
        return [required(f"{path}.tenant", detail)]
    return [
        invalid(f"{path}.registry", registry, detail)
        for pair in registry.split(",")
        if not _is_host_and_port(pair)
    ]


def _is_host_and_port(text: str) -> bool:
    """Return whether a text has the form ``host:port``; an IPv6 address stands in brackets."""
    return bool(re.fullmatch(r"\[[^\[\]]*\]:[^:\[\]]*|[^:\[\]]*:[^:\[\]]*", text))


def _check_azure_disk_uri(source: Object, path: str) -> list[FieldError]:
    uri = source.get("diskURI") or ""
    start, form = (
        ("/subscriptions/", _MANAGED) if source["kind"] == "Managed" else ("https://", _BLOB)
    )
    return [] if uri.startswith(start) else [not_supported(f"{path}.diskURI", uri, (form,))]


def _caseless_faults(name: str) -> list[str]:
    return [
        fault.replace("a lowercase", "an")
        .replace("lower case ", "")
        .replace("'example", "'Example")
        for fault in is_dns1123_subdomain(name.lower())
    ]


def _too_many_characters(path: str, name: str) -> FieldError:
    return FieldError(FieldErrorType.TOO_LONG, path, name, "may not be more than 63 characters")


DRIVER_NAME: Final = k8s.table(
    k8s.max_length(63), k8s.formatted(lambda name: is_dns1123_subdomain(name.lower()))
)
"""The name of a CSI or device driver."""
CASELESS_DRIVER_NAME: Final = k8s.generated(
    k8s.formatted(_caseless_faults),
    k8s.satisfies(lambda name: len(name) <= 63, _too_many_characters),
    former=DRIVER_NAME,
)
"""The same names, in fields with ``+k8s:format=k8s-long-name-caseless``."""
ISCSI: Final = _iscsi(k8s.formatted(_iscsi_name_faults))
STORAGE_OS_NAMES: Final = k8s.table(
    k8s.required("volumeName", k8s.DNS_LABEL), k8s.optional("volumeNamespace", k8s.DNS_LABEL)
)
_PARTITION: Final = k8s.optional("partition", k8s.between(1, 255))
OF_BOTH: Final[Mapping[str, k8s.Check]] = {
    "hostPath": k8s.first(
        k8s.required("path"),
        k8s.table(
            k8s.text("path", without_backsteps), k8s.optional("type", k8s.enum(*_HOST_PATH_TYPES))
        ),
    ),
    "gcePersistentDisk": k8s.table(k8s.required("pdName"), _PARTITION),
    "awsElasticBlockStore": k8s.table(k8s.required("volumeID"), _PARTITION),
    "nfs": k8s.table(
        k8s.requires("server", "path"),
        k8s.text("path", k8s.satisfies(lambda text: text[:1] == "/", "must be an absolute path")),
    ),
    "flocker": _check_flocker,
    "rbd": k8s.requires("monitors", "image"),
    "quobyte": k8s.table(_check_quobyte_registry, k8s.required("volume")),
    "cephfs": k8s.required("monitors"),
    "fc": _FIBRE_CHANNEL,
    "flexVolume": k8s.table(k8s.required("driver"), k8s.optional("options", _check_flex_options)),
    "vsphereVolume": k8s.required("volumePath"),
    "photonPersistentDisk": k8s.required("pdID"),
    "portworxVolume": k8s.required("volumeID"),
    "azureDisk": k8s.table(
        k8s.requires("diskName", "diskURI"),
        k8s.pointer("cachingMode", k8s.enum("None", "ReadOnly", "ReadWrite")),
        k8s.pointer("kind", k8s.enum("Dedicated", "Managed", "Shared")),
        k8s.having("kind", _check_azure_disk_uri),
    ),
    "scaleIO": k8s.requires("gateway", "system", "volumeName"),
}
"""The sources with the same rules in pods and in PersistentVolumes."""

_SECRET: Final = k8s.pointer("secretRef", k8s.requires("name", "namespace"))
_CSI_SECRET: Final = k8s.table(
    k8s.required("name", k8s.DNS_SUBDOMAIN), k8s.required("namespace", k8s.DNS_LABEL)
)
_ENDPOINTS_NAMESPACE: Final = k8s.first(
    k8s.satisfies(bool, "if the endpointnamespace is set, it must be a valid namespace name"),
    k8s.DNS_LABEL,
)
OF_PERSISTENT: Final[Mapping[str, k8s.Check]] = {
    **{name: OF_BOTH[name] for name in ("hostPath", "gcePersistentDisk", "awsElasticBlockStore")},
    "glusterfs": k8s.table(
        k8s.requires("endpoints", "path"), k8s.pointer("endpointsNamespace", _ENDPOINTS_NAMESPACE)
    ),
    **{name: OF_BOTH[name] for name in ("flocker", "nfs", "rbd", "quobyte", "cephfs")},
    "iscsi": k8s.table(
        _iscsi(k8s.satisfies(lambda name: not _iscsi_name_faults(name), "must be valid format")),
        k8s.pointer("secretRef", k8s.required("name")),
    ),
    "cinder": k8s.table(k8s.required("volumeID"), _SECRET),
    **{name: OF_BOTH[name] for name in ("fc", "flexVolume")},
    "azureFile": k8s.table(
        k8s.requires("secretName", "shareName"), k8s.pointer("secretNamespace", k8s.not_empty())
    ),
    **{name: OF_BOTH[name] for name in ("vsphereVolume", "photonPersistentDisk")},
    **{name: OF_BOTH[name] for name in ("portworxVolume", "azureDisk", "scaleIO")},
    "local": k8s.required("path", without_backsteps),
    "storageos": k8s.table(STORAGE_OS_NAMES, _SECRET),
    "csi": k8s.table(
        k8s.required("driver", DRIVER_NAME),
        k8s.required("volumeHandle"),
        k8s.pointer("controllerPublishSecretRef", _CSI_SECRET),
        k8s.pointer("controllerExpandSecretRef", _CSI_SECRET),
        k8s.pointer("nodePublishSecretRef", _CSI_SECRET),
        k8s.pointer("nodeExpandSecretRef", _CSI_SECRET),
    ),
}
"""The sources of PersistentVolumes, in upstream's order."""
