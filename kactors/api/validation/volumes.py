"""Validation of a pod's volumes and of the mounts of its containers.

Source: kubernetes pkg/apis/core/validation/validation.go, ``ValidateVolumeMounts``,
``ValidateVolumeDevices``.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from kactors.api.field_errors import FieldError, duplicate, forbidden, invalid, not_found, required
from kactors.api.names import is_dns1123_subdomain
from kactors.api.objects import Object
from kactors.api.quantity import parse_quantity
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import RELATIVE_PATH
from kactors.api.validation.metadata import TEMPLATE_METADATA
from kactors.api.validation.persistent_volume_claims import CLAIM_SPEC
from kactors.api.validation.references import (
    DOWNWARD_FILE,
    FILE_MODE,
    KEY_TO_PATH,
    validate_projected,
)
from kactors.api.validation.volume_sources import (
    DRIVER_NAME,
    ISCSI,
    OF_BOTH,
    STORAGE_OS_NAMES,
    iscsi_length_fault,
    single_source,
)

PULL_POLICY: Final = k8s.enum("Always", "IfNotPresent", "Never")
_VOLUME_NAME: Final = k8s.required("name", k8s.DNS_LABEL)
_WITH_ONE_SOURCE: Final = 2
"""The number of fields of a valid volume: its name and its source."""


def validate_volumes(
    volumes: Sequence[Object],
    path: str,
    *,
    pod_name: str = "",
    of_pod: bool = True,
    any_token_path: bool = False,
) -> tuple[dict[str, Object], list[FieldError]]:
    """Return the valid volumes by name, and the errors in the others.

    Args:
        pod_name: the name of the pod, from which the names of its claims derive; empty if unknown.
        of_pod: whether image volumes need a reference, as those of pods always do.
        any_token_path: accept token paths that leave the volume.
    """
    if not volumes:
        return {}, []
    valid: dict[str, Object] = {}
    errors: list[FieldError] = []
    claims = [
        f"{pod_name}-{volume.get('name') or ''}"
        for volume in volumes
        if pod_name and "ephemeral" in volume
    ]
    for index, volume in enumerate(volumes):
        field_path, name = f"{path}[{index}]", volume.get("name") or ""
        own_errors = _check_source(volume, field_path, pod_name, any_token_path)
        image = volume.get("image") if of_pod and len(volume) == _WITH_ONE_SOURCE else None
        if image is not None and not image.get("reference"):
            own_errors.append(required(f"{field_path}.image.reference"))
        own_errors += _VOLUME_NAME(volume, field_path)
        if name in valid:
            own_errors.append(duplicate(f"{field_path}.name", name))
        if own_errors:
            errors += own_errors
        else:
            valid[name] = volume
        claim = (volume.get("persistentVolumeClaim") or {}).get("claimName")
        if claim in claims:
            detail = "must not reference a PVC that gets created for an ephemeral volume"
            errors.append(invalid(f"{field_path}.persistentVolumeClaim.claimName", claim, detail))
    return valid, errors


def _check_source(
    volume: Object, path: str, pod_name: str, any_token_path: bool
) -> list[FieldError]:
    if len(volume) == _WITH_ONE_SOURCE and volume.get("emptyDir") == {}:
        return []  # the most common volume needs no search for its source
    errors = single_source(volume, path, _LENIENT if any_token_path else _SOURCES)
    name = volume.get("name") or ""
    if "iscsi" in volume and (fault := iscsi_length_fault(volume["iscsi"], name)):
        errors.append(invalid(f"{path}.name", name, fault))
    if "ephemeral" in volume and pod_name and name:
        claim = f"{pod_name}-{name}"
        errors += [
            invalid(f"{path}.name", name, f'PVC name "{claim}": {fault}')
            for fault in is_dns1123_subdomain(claim)
        ]
    return errors


def _check_size_limit(amount: str, path: str) -> list[FieldError]:
    detail = "SizeLimit field must be a valid resource quantity"
    return [] if parse_quantity(amount).nanos >= 0 else [forbidden(path, detail)]


_DEFAULT_MODE: Final = k8s.pointer("defaultMode", FILE_MODE)
_KEYS: Final = k8s.items_of("items", KEY_TO_PATH)
_SECRET: Final = k8s.pointer("secretRef", k8s.required("name"))
_SOURCES: Final[Mapping[str, k8s.Check]] = {
    "emptyDir": k8s.optional("sizeLimit", _check_size_limit),
    "hostPath": OF_BOTH["hostPath"],
    "gitRepo": k8s.table(k8s.required("repository"), k8s.optional("directory", RELATIVE_PATH)),
    "gcePersistentDisk": OF_BOTH["gcePersistentDisk"],
    "awsElasticBlockStore": OF_BOTH["awsElasticBlockStore"],
    "secret": k8s.table(k8s.required("secretName"), _DEFAULT_MODE, _KEYS),
    "nfs": OF_BOTH["nfs"],
    "iscsi": ISCSI,
    "glusterfs": k8s.requires("endpoints", "path"),
    "flocker": OF_BOTH["flocker"],
    "persistentVolumeClaim": k8s.required("claimName"),
    "rbd": OF_BOTH["rbd"],
    "cinder": k8s.table(k8s.required("volumeID"), _SECRET),
    "cephfs": OF_BOTH["cephfs"],
    "quobyte": OF_BOTH["quobyte"],
    "downwardAPI": k8s.table(
        _DEFAULT_MODE, k8s.optional("items", k8s.items(DOWNWARD_FILE, indexed=False), at="")
    ),
    "fc": OF_BOTH["fc"],
    "flexVolume": OF_BOTH["flexVolume"],
    "configMap": k8s.table(k8s.required("name"), _DEFAULT_MODE, _KEYS),
    "azureFile": k8s.requires("secretName", "shareName"),
    "vsphereVolume": OF_BOTH["vsphereVolume"],
    "photonPersistentDisk": OF_BOTH["photonPersistentDisk"],
    "portworxVolume": OF_BOTH["portworxVolume"],
    "azureDisk": OF_BOTH["azureDisk"],
    "storageos": k8s.table(STORAGE_OS_NAMES, _SECRET),
    "projected": validate_projected,
    "scaleIO": OF_BOTH["scaleIO"],
    "csi": k8s.table(
        k8s.required("driver", DRIVER_NAME),
        k8s.pointer("nodePublishSecretRef", k8s.required("name")),
        k8s.pointer("nodePublishSecretRef", k8s.optional("name", k8s.DNS_SUBDOMAIN), at=""),
    ),
    "ephemeral": k8s.required_pointer(
        "volumeClaimTemplate",
        k8s.struct("metadata", TEMPLATE_METADATA),
        k8s.struct("spec", CLAIM_SPEC),
    ),
    "image": k8s.required("pullPolicy", PULL_POLICY),
}
"""The sources of a pod's volumes, in upstream's order."""
_LENIENT: Final[Mapping[str, k8s.Check]] = {
    **_SOURCES,
    "projected": partial(validate_projected, any_token_path=True),
}


def _check_recursive_read_only(mount: Object, path: str) -> list[FieldError]:
    details = [] if mount.get("readOnly") else ["may only be specified when readOnly is true"]
    if mount.get("mountPropagation") not in {None, "None"}:
        details.append("may only be specified when mountPropagation is None or not specified")
    return [forbidden(f"{path}.recursiveReadOnly", detail) for detail in details]


_ONLY_PRIVILEGED: Final = k8s.text(
    "mountPropagation",
    k8s.forbidden("Bidirectional mount propagation is available only to privileged containers"),
)
_SUB_PATH: Final = k8s.optional("subPath", RELATIVE_PATH)
_MOUNT_OPTIONS: Final = k8s.table(
    k8s.optional("subPathExpr", RELATIVE_PATH),
    k8s.pointer("mountPropagation", k8s.enum("Bidirectional", "HostToContainer", "None")),
    k8s.when("mountPropagation", "Bidirectional", k8s.unless("privileged", _ONLY_PRIVILEGED)),
    k8s.pointer("recursiveReadOnly", k8s.enum("Disabled", "Enabled", "IfPossible")),
    k8s.when("recursiveReadOnly", ("Enabled", "IfPossible"), _check_recursive_read_only),
)


def validate_mounts(
    container: Object, path: str, volumes: Mapping[str, Object]
) -> list[FieldError]:
    """Return the errors in the mounts of a container, given the volumes of its pod."""
    errors: list[FieldError] = []
    path, points = f"{path}.volumeMounts", set()
    devices = {
        device.get("name"): device.get("devicePath") or ""
        for device in container.get("volumeDevices") or ()
    }
    privileged = (container.get("securityContext") or {}).get("privileged")
    for index, mount in enumerate(container["volumeMounts"]):
        field_path = f"{path}[{index}]"
        name, point = mount.get("name") or "", mount.get("mountPath") or ""
        if not name:
            errors.append(required(f"{field_path}.name"))
        if name not in volumes:
            errors.append(not_found(f"{field_path}.name", name))
        if not point:
            errors.append(required(f"{field_path}.mountPath"))
        if point in points:
            errors.append(invalid(f"{field_path}.mountPath", point, "must be unique"))
        points.add(point)
        if name in devices:
            detail = "must not already exist in volumeDevices"
            errors.append(invalid(f"{field_path}.name", name, detail))
        if point in devices.values():
            detail = "must not already exist as a path in volumeDevices"
            errors.append(invalid(f"{field_path}.mountPath", point, detail))
        if len(mount) <= 2:
            continue  # most mounts have only a name and a path
        # Upstream omits the index in all of the following errors but one.
        if mount.get("subPath"):
            errors += _SUB_PATH(mount, path)
            if expression := mount.get("subPathExpr"):
                detail = "subPathExpr and subPath are mutually exclusive"
                errors.append(invalid(f"{field_path}.subPathExpr", expression, detail))
        errors += _MOUNT_OPTIONS(mount, path, privileged=privileged)
    return errors


def _check_block_volume(name: str, path: str, volumes: Mapping[str, Object]) -> list[FieldError]:
    if name not in volumes:
        return [not_found(path, name)]
    if "persistentVolumeClaim" in volumes[name] or "ephemeral" in volumes[name]:
        return []
    detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
    return [invalid(path, name, detail)]


def _check_not_mounted(device: Object, path: str, mounts: Mapping[str, str]) -> list[FieldError]:
    name, device_path = device.get("name") or "", device.get("devicePath") or ""
    errors = []
    if name in mounts:
        errors.append(invalid(f"{path}.name", name, "must not already exist in volumeMounts"))
    if device_path in mounts.values():
        detail = "must not already exist as a path in volumeMounts"
        errors.append(invalid(f"{path}.devicePath", device_path, detail))
    return errors


_DEVICE_PATH: Final = k8s.first(
    k8s.satisfies(lambda text: ".." not in text.split("/"), "can not contain backsteps ('..')"),
    k8s.unique("must be unique"),
)
_DEVICES: Final = k8s.items(
    k8s.required("name", k8s.unique("must be unique")),
    k8s.text("name", k8s.using(_check_block_volume, "volumes")),
    k8s.required("devicePath"),
    k8s.text("devicePath", _DEVICE_PATH),
    k8s.using(_check_not_mounted, "mounts"),
)


def validate_devices(
    container: Object, path: str, volumes: Mapping[str, Object]
) -> list[FieldError]:
    """Return the errors in the block devices of a container."""
    mounts = {
        mount.get("name"): mount.get("mountPath") or ""
        for mount in container.get("volumeMounts") or ()
    }
    devices = container["volumeDevices"]
    return _DEVICES(devices, f"{path}.volumeDevices", volumes=volumes, mounts=mounts)
