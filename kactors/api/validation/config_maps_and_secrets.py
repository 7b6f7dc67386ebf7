"""Validation of ConfigMaps and Secrets.

Source: kubernetes pkg/apis/core/validation/validation.go, ``ValidateConfigMap``,
``ValidateSecret``.
"""

import base64
import binascii
import re
from collections.abc import Iterator
from typing import Final

import orjson
lazy from cryptography import x509
lazy from cryptography.exceptions import UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives.serialization import load_der_private_key

from kactors.api.field_errors import FieldError, forbidden, invalid, required, too_long
from kactors.api.go_text import json_fault
from kactors.api.meta import annotations_of
from kactors.api.names import is_config_map_key
from kactors.api.objects import Object
from kactors.api.schema.conform import json_type
from kactors.api.validation.common import faulty
from kactors.api.validation.metadata import immutable

_MAX_BYTES = 1024 * 1024
_ACCOUNT_NAME = "kubernetes.io/service-account.name"
_KEYS_OF_TYPE = {
    "kubernetes.io/dockercfg": (".dockercfg",),
    "kubernetes.io/dockerconfigjson": (".dockerconfigjson",),
    "kubernetes.io/ssh-auth": ("ssh-privatekey",),
    "kubernetes.io/tls": ("tls.crt", "tls.key"),
}
_FROZEN = "field is immutable when `immutable` is set"


def validate_config_map(config: Object) -> list[FieldError]:
    """Return the errors in a ConfigMap."""
    errors = []
    data: Object = config.get("data") or {}
    binary: Object = config.get("binaryData") or {}
    for key in data:
        errors += faulty(f"data[{key}]", key, is_config_map_key(key))
        if key in binary:
            errors.append(invalid(f"data[{key}]", key, "duplicate of key present in binaryData"))
    for key in binary:
        errors += faulty(f"binaryData[{key}]", key, is_config_map_key(key))
    size = sum(len(value.encode()) for value in data.values())
    size += sum(_decoded_length(value) for value in binary.values())
    return [*errors, too_long("[]", _MAX_BYTES)] if size > _MAX_BYTES else errors


def validate_secret(secret: Object) -> list[FieldError]:
    """Return the errors in a Secret: its keys, its size, and what its type asks for."""
    errors = []
    data: Object = secret.get("data") or {}
    for key in data:
        errors += faulty(f"data[{key}]", key, is_config_map_key(key))
    if sum(map(_decoded_length, data.values())) > _MAX_BYTES:
        errors.append(too_long("data", _MAX_BYTES))
    kind = secret.get("type") or ""
    if kind == "kubernetes.io/service-account-token":
        if not annotations_of(secret).get(_ACCOUNT_NAME):
            errors.append(required(f"metadata.annotations[{_ACCOUNT_NAME}]"))
    elif kind == "kubernetes.io/basic-auth":
        if "username" not in data and "password" not in data:
            errors += [required("data[username]"), required("data[password]")]
    else:
        errors += _check_keys_of_type(kind, data)
    return errors


def secret_warnings(secret: Object, old: Object | None) -> list[str]:
    """Return a warning if a certificate and its private key do not match."""
    del old
    if secret.get("type") != "kubernetes.io/tls":
        return []
    data: Object = secret.get("data") or {}
    pair = (base64.b64decode(data.get(key) or "") for key in ("tls.crt", "tls.key"))
    fault = find_key_pair_fault(*pair)
    return [fault] if fault else []


def _check_keys_of_type(kind: str, data: Object) -> list[FieldError]:
    errors = []
    for key in _KEYS_OF_TYPE.get(kind, ()):
        if key not in data or (kind == "kubernetes.io/ssh-auth" and not data[key]):
            errors.append(required(f"data[{key}]"))
        elif key.startswith(".docker") and (fault := _docker_config_fault(data[key])):
            errors.append(invalid(f"data[{key}]", "<secret contents redacted>", fault))
    return errors


def _docker_config_fault(encoded: str) -> str:
    try:
        config = orjson.loads(base64.b64decode(encoded).decode("utf-8", "replace"))
    except orjson.JSONDecodeError as problem:
        return json_fault(problem)
    if config is None or isinstance(config, dict):
        return ""
    kind = json_type(config).split()[0]  # without the value of a number
    return f"json: cannot unmarshal {kind} into Go value of type map[string]interface {{}}"


def _decoded_length(text: str) -> int:
    return len(text.rstrip("=")) * 3 // 4


def validate_secret_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a Secret."""
    errors = immutable(new.get("type") or "", old.get("type") or "", "type")
    return errors + _frozen(new, old, "data") + validate_secret(new)


def validate_config_map_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a ConfigMap."""
    return _frozen(new, old, "data", "binaryData") + validate_config_map(new)


def _frozen(new: Object, old: Object, *names: str) -> list[FieldError]:
    """Return the errors of changes to immutable data."""
    if not old.get("immutable"):
        return []
    errors = [] if new.get("immutable") else [forbidden("immutable", _FROZEN)]
    return errors + [
        forbidden(name, _FROZEN) for name in names if (new.get(name) or {}) != (old.get(name) or {})
    ]


def service_account_warnings(account: Object, old: Object | None) -> list[str]:
    """Return a warning if a deprecated annotation was added."""
    key = "kubernetes.io/enforce-mountable-secrets"
    if key not in annotations_of(account) or (old is not None and key in annotations_of(old)):
        return []
    detail = "prefer separate namespaces to isolate access to mounted secrets"
    return [f"metadata.annotations[{key}]: deprecated in v1.32+; {detail}"]


#: Lines with a colon are headers, as in an encrypted key.
_BLOCK: Final = re.compile(
    rb"^-----BEGIN ([^\n]*?)-----[ \t\r]*\n(?:[^\n:]*:[^\n]*\n)*+(.*?)^-----END \1-----",
    re.DOTALL | re.MULTILINE,
)


def find_key_pair_fault(certificate: bytes, key: bytes) -> str:
    """Return why a PEM certificate and private key do not match; empty if they do.

    Source: Go's crypto/tls, ``X509KeyPair``.
    """
    blocks = list(_pem_blocks(certificate))
    certificates = [data for kind, data in blocks if kind == "CERTIFICATE"]
    if not certificates:
        return _no_certificate_message([kind for kind, _ in blocks])
    skipped = []
    for kind, data in _pem_blocks(key):
        if kind == "PRIVATE KEY" or kind.endswith(" PRIVATE KEY"):
            return _key_mismatch_message(certificates[0], data)
        skipped.append(kind)
    if not skipped:
        return "tls: failed to find any PEM data in key input"
    if skipped == ["CERTIFICATE"]:
        return "tls: found a certificate rather than a key in the PEM for the private key"
    return (
        'tls: failed to find PEM block with type ending in "PRIVATE KEY" in key input after '
        f"skipping PEM blocks of the following types: [{' '.join(skipped)}]"
    )


def _pem_blocks(text: bytes) -> Iterator[tuple[str, bytes]]:
    for match in _BLOCK.finditer(text):
        try:
            yield match[1].decode(), base64.b64decode(b"".join(match[2].split()), validate=True)
        except binascii.Error, UnicodeDecodeError:
            continue


def _no_certificate_message(skipped: list[str]) -> str:
    if not skipped:
        return "tls: failed to find any PEM data in certificate input"
    if len(skipped) == 1 and skipped[0].endswith("PRIVATE KEY"):
        return (
            "tls: failed to find certificate PEM data in certificate input, but did find a private "
            "key; PEM inputs may have been switched"
        )
    return (
        'tls: failed to find "CERTIFICATE" PEM block in certificate input after skipping PEM '
        f"blocks of the following types: [{' '.join(skipped)}]"
    )


def _key_mismatch_message(certificate: bytes, key: bytes) -> str:
    try:
        public = x509.load_der_x509_certificate(certificate).public_key()
    except ValueError, UnsupportedAlgorithm, x509.InvalidVersion:
        return "x509: malformed certificate"
    try:
        own = load_der_private_key(key, None).public_key()
    except TypeError, ValueError, UnsupportedAlgorithm:
        return "tls: failed to parse private key"
    if type(own) is not type(public):
        return "tls: private key type does not match public key type"
    return "" if own == public else "tls: private key does not match public key"
