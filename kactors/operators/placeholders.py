"""Secrets and ConfigMaps that take the place of those that a user would have to create."""

from base64 import b64encode
from collections.abc import Iterable, Sequence
from typing import Any, Final

from kactors.api.objects import Object
from kactors.cluster.cert_manager_issuing import wanted_secret
from kactors.scenario.manifest_files import leaves_of

#: Marks placeholders, so that they are not taken for the operator's work.
LABEL: Final = "kactors.dev/placeholder"
_USUAL_KEYS: Final = ("password", "token", "user", "username")
_VALUE: Final = b"placeholder"


def keys_in(value: Any) -> list[str]:
    """Return the keys of Secrets and ConfigMaps that a spec selects."""
    return [
        text
        for path, text in leaves_of(value)
        if isinstance(text, str) and str(path[-1]).lower().endswith("key")
        if text and all(letter.isalnum() or letter in "-_." for letter in text)
    ]


def placeholder(
    kind: str, namespace: str, name: str, keys: Iterable[str] = (), hosts: Sequence[str] = ()
) -> Object:
    """Return a Secret or a ConfigMap with the given keys and the usual ones.

    A Secret also has a self-signed certificate for the ``hosts``, because many are meant for TLS.
    """
    metadata = {"name": name, "namespace": namespace or "default", "labels": {LABEL: "true"}}
    certificate = {"metadata": {"name": name}, "spec": {"isCA": True, "dnsNames": list(hosts)}}
    files = wanted_secret(certificate, {"metadata": {}}, None)["data"]
    if kind == "ConfigMap":  # empty, since operators parse configuration files
        data = dict.fromkeys(keys, "")
    else:
        data = {**dict.fromkeys((*_USUAL_KEYS, *keys), b64encode(_VALUE).decode()), **files}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "data": data}
