"""Validation of environment variables and projected files that refer to keys and fields.

Source: kubernetes pkg/apis/core/validation/validation.go, ``ValidateEnv``, ``ValidateEnvFrom``;
kubernetes pkg/apis/core/validation/validation.go, ``validateProjectionSources``.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from kactors.api.codec import Memo
from kactors.api.field_errors import FieldError, forbidden, invalid, not_supported, required
from kactors.api.names import (
    is_config_map_key,
    is_dns1123_subdomain,
    is_env_var_name,
    is_qualified_name,
    prefix_of,
)
from kactors.api.objects import Object
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import RELATIVE_PATH, TOKEN_LIFETIME, faulty, without_backsteps
from kactors.api.validation.pod_certificates import (
    CREDENTIAL_PATHS,
    validate_bundle_source,
    validate_certificate_source,
)

_OF_VARIABLES: Final = (
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
)
_OF_VOLUMES: Final = (
    "metadata.annotations",
    "metadata.labels",
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
)
_LABELS: Final = (
    *_OF_VARIABLES,
    "metadata.annotations",
    "metadata.labels",
    "spec.restartPolicy",
    "spec.schedulerName",
    "status.phase",
)
_RESOURCES: Final = (
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
)
_HUGE: Final = ("limits.hugepages-", "requests.hugepages-")
_BYTES: Final = ("1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei")
_SEVERAL: Final = "may not have more than one field specified at a time"


def _check_field_selector(reference: Object, path: str, valid: Sequence[str]) -> list[FieldError]:
    version, name = reference.get("apiVersion") or "", reference.get("fieldPath") or ""
    if not version:
        return [required(f"{path}.apiVersion")]
    if not name:
        return [required(f"{path}.fieldPath")]
    field_path = f"{path}.fieldPath"
    if version != "v1":
        return _conversion_errors(field_path, name, f"unsupported pod version: {version}")
    if name.endswith("']") and "['" in name:
        base, _, key = name[:-2].partition("['")
        if base == "metadata.annotations":
            return faulty(path, key.lower(), is_qualified_name(key.lower()))
        if base == "metadata.labels":
            return faulty(path, key, is_qualified_name(key))
        return _conversion_errors(
            field_path, name, f"field label does not support subscript: {name}"
        )
    if name == "spec.host":
        name = "spec.nodeName"
    if name not in _LABELS:
        return _conversion_errors(field_path, name, f"field label not supported: {name}")
    return [] if name in valid else [not_supported(field_path, name, valid)]


def _conversion_errors(path: str, name: str, why: str) -> list[FieldError]:
    return [invalid(path, name, f"error converting fieldPath: {why}")]


def _resource_field(reference: Object, path: str, *, in_volume: bool = False) -> list[FieldError]:
    """Return the errors in a reference to the requests or limits of a container."""
    name = reference.get("resource") or ""
    errors = []
    if in_volume and not reference.get("containerName"):
        errors.append(required(f"{path}.containerName"))
    elif not name:
        errors.append(required(f"{path}.resource"))
    elif name not in _RESOURCES and not name.startswith(_HUGE):
        errors.append(not_supported(f"{path}.resource", name, _RESOURCES))
    return errors + _check_divisor(name, reference.get("divisor") or "0", f"{path}.divisor")


def _check_divisor(name: str, divisor: str, path: str) -> list[FieldError]:
    if divisor == "0":
        return []
    if name in {"limits.cpu", "requests.cpu"}:
        detail = "only divisor's values 1m and 1 are supported with the cpu resource"
        return [] if divisor in {"1m", "1"} else [invalid(path, name, detail)]
    kind = name.partition(".")[2]
    kinds = {"memory": "memory", "ephemeral-storage": "local ephemeral storage"}
    shown = "hugepages" if name.startswith(_HUGE) else kinds.get(kind)
    if shown is None or divisor in _BYTES:
        return []
    detail = f"only divisor's values {', '.join(_BYTES)} are supported with the {shown} resource"
    return [invalid(path, name, detail)]


def _check_one_value_source(variable: Object, path: str) -> list[FieldError]:
    if not variable["valueFrom"]:
        detail = (
            "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, "
            "`secretKeyRef` or `fileKeyRef`"
        )
    elif variable.get("value"):
        detail = "may not be specified when `value` is not empty"
    elif len(variable["valueFrom"]) > 1:
        detail = _SEVERAL
    else:
        return []
    return [invalid(f"{path}.valueFrom", "", detail)]


def _check_one_env_source(source: Object, path: str) -> list[FieldError]:
    if ("configMapRef" in source) != ("secretRef" in source):
        return []
    neither = "must specify one of: `configMapRef` or `secretRef`"
    list_path = path.rpartition("[")[0]  # upstream omits the index
    return [invalid(list_path, "", _SEVERAL if "secretRef" in source else neither)]


_VARIABLE_NAME: Final = k8s.formatted(is_env_var_name)
_KEY_SELECTOR: Final = k8s.table(
    k8s.text("name", k8s.DNS_SUBDOMAIN), k8s.required("key", k8s.formatted(is_config_map_key))
)
_FILE_KEY_SELECTOR: Final = k8s.table(
    k8s.required("key", _VARIABLE_NAME),
    k8s.required("volumeName", k8s.DNS_LABEL),
    k8s.required("path", without_backsteps),
)
ENV: Final = k8s.items(
    k8s.required("name", _VARIABLE_NAME),
    k8s.pointer(
        "valueFrom",
        k8s.pointer("fieldRef", partial(_check_field_selector, valid=_OF_VARIABLES)),
        k8s.pointer("resourceFieldRef", _resource_field),
        k8s.pointer("configMapKeyRef", _KEY_SELECTOR),
        k8s.pointer("secretKeyRef", _KEY_SELECTOR),
        k8s.pointer("fileKeyRef", _FILE_KEY_SELECTOR),
    ),
    k8s.having("valueFrom", _check_one_value_source),
)
_SOURCE_NAME: Final = k8s.required("name", k8s.formatted(prefix_of(is_dns1123_subdomain)))
ENV_FROM: Final = k8s.items(
    k8s.optional("prefix", _VARIABLE_NAME),
    k8s.pointer("configMapRef", _SOURCE_NAME),
    k8s.pointer("secretRef", _SOURCE_NAME),
    _check_one_env_source,
)


def _check_downward_source(file: Object, path: str) -> list[FieldError]:
    of_pod, of_container = file.get("fieldRef"), file.get("resourceFieldRef")
    if of_pod is None and of_container is None:
        return [required(path, "one of fieldRef and resourceFieldRef is required")]
    if of_pod is None:
        return _resource_field(file["resourceFieldRef"], f"{path}.resourceFieldRef", in_volume=True)
    errors = _check_field_selector(of_pod, f"{path}.fieldRef", _OF_VOLUMES)
    if of_container is not None:
        detail = "fieldRef and resourceFieldRef can not be specified simultaneously"
        errors.append(invalid(path, "resource", detail))
    return errors


FILE_MODE: Final = k8s.between(
    0, 0o777, "must be a number between 0 and 0777 (octal), both inclusive"
)
_PATH_IN_VOLUME: Final = k8s.table(
    RELATIVE_PATH,
    k8s.satisfies(
        lambda text: not text.startswith("..") or text.startswith("../"), "must not start with '..'"
    ),
)
KEY_TO_PATH: Final = k8s.table(
    k8s.required("key"), k8s.required("path", _PATH_IN_VOLUME), k8s.pointer("mode", FILE_MODE)
)
DOWNWARD_FILE: Final = k8s.table(
    k8s.required("path", _PATH_IN_VOLUME), _check_downward_source, k8s.pointer("mode", FILE_MODE)
)
_DEFAULT_MODE: Final = k8s.pointer("defaultMode", FILE_MODE)
_TOKEN_LIFETIME: Final = k8s.number("expirationSeconds", TOKEN_LIFETIME)
_TOKEN_PATH: Final = k8s.required("path", k8s.unless("any_token_path", _PATH_IN_VOLUME))
_valid_projections: Final[Memo[bool]] = Memo()
"""Nearly every pod has the same projected volume, that of its service account's token."""
_TRUST_BUNDLE: Final = k8s.table(validate_bundle_source, k8s.required("path", _PATH_IN_VOLUME))
_POD_CERTIFICATE: Final = k8s.table(
    validate_certificate_source, *(k8s.optional(name, _PATH_IN_VOLUME) for name in CREDENTIAL_PATHS)
)


def validate_projected(source: Object, path: str, any_token_path: bool = False) -> list[FieldError]:
    """Return the errors in a projected volume.

    Args:
        any_token_path: accept token paths that leave the volume.
    """
    key = _valid_projections.key_of(source)
    if _valid_projections.get(key):
        return []
    errors = _DEFAULT_MODE(source, path)
    taken: set[str] = set()
    for index, projection in enumerate(source.get("sources") or ()):
        field_path = f"{path}.sources[{index}]"
        for name in ("secret", "configMap"):
            if (keys := projection.get(name)) is not None:
                errors += _check_projected_keys(keys, f"{field_path}.{name}", path, taken)
        if (fields := projection.get("downwardAPI")) is not None:
            for item in fields.get("items") or ():
                errors += DOWNWARD_FILE(item, f"{field_path}.downwardAPI")
                errors += _take(item.get("path") or "", path, taken)
        if (token := projection.get("serviceAccountToken")) is not None:
            errors += _TOKEN_LIFETIME(token, f"{field_path}.serviceAccountToken")
            # Upstream reports the token's path as a field of the volume.
            errors += _TOKEN_PATH(token, path, any_token_path=any_token_path)
        if (bundles := projection.get("clusterTrustBundle")) is not None:
            errors += _TRUST_BUNDLE(bundles, f"{field_path}.clusterTrustBundle")
            errors += _take(bundles.get("path") or "", path, taken)
        if (certificate := projection.get("podCertificate")) is not None:
            errors += _POD_CERTIFICATE(certificate, f"{field_path}.podCertificate")
            for name in CREDENTIAL_PATHS:
                errors += _take(certificate.get(name) or "", path, taken)
        if len(projection) > 1:
            detail = "may not specify more than 1 volume type per source"
            errors.append(forbidden(field_path, detail))
    if not errors and not any_token_path:
        _valid_projections.put(key, True)
    return errors


def _take(text: str, path: str, taken: set[str], shown: str = "") -> list[FieldError]:
    """Add the path of a file to ``taken``; return an error if another file has it."""
    if text and text in taken:
        return [invalid(path, shown or text, "conflicting duplicate paths")]
    taken.add(text)
    return []


def _check_projected_keys(
    keys: Object, field_path: str, path: str, taken: set[str]
) -> list[FieldError]:
    name = keys.get("name") or ""
    errors = [] if name else [required(f"{field_path}.name")]
    for index, item in enumerate(keys.get("items") or ()):
        errors += KEY_TO_PATH(item, f"{field_path}.items[{index}]")
        errors += _take(item.get("path") or "", path, taken, name)
    return errors
