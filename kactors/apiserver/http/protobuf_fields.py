"""The field numbers and types of protobuf messages.

Source: ``generated.proto`` and ``types.go`` of Kubernetes; ``tools/extract_protobuf.py`` writes the
numbers to ``protobuf.json``, and says how.
"""

from collections.abc import Mapping
from functools import cache
from importlib.resources import files
from typing import Final

import orjson

from kactors.api.schema.types import definition, removed_definitions

#: The types that only occur in responses, and so have no entry in `kactors.api.schema`.
_ANSWERS: Final[dict[str, dict[str, str]]] = {
    "meta.v1.PartialObjectMetadata": {"metadata": "@meta.v1.ObjectMeta"},
    "meta.v1.APIVersions": {
        "versions": "[s",
        "serverAddressByClientCIDRs": "[@meta.v1.ServerAddressByClientCIDR",
    },
    "meta.v1.ServerAddressByClientCIDR": {"clientCIDR": "s", "serverAddress": "s"},
    "meta.v1.APIGroupList": {"groups": "[@meta.v1.APIGroup"},
    "meta.v1.APIGroup": {
        "name": "s",
        "versions": "[@meta.v1.GroupVersionForDiscovery",
        "preferredVersion": "@meta.v1.GroupVersionForDiscovery",
        "serverAddressByClientCIDRs": "[@meta.v1.ServerAddressByClientCIDR",
    },
    "meta.v1.GroupVersionForDiscovery": {"groupVersion": "s", "version": "s"},
    "meta.v1.APIResourceList": {"groupVersion": "s", "resources": "[@meta.v1.APIResource"},
    "meta.v1.APIResource": {
        **dict.fromkeys(("name", "singularName", "kind", "group", "version"), "s"),
        **dict.fromkeys(("verbs", "shortNames", "categories"), "[s"),
        "namespaced": "b",
        "storageVersionHash": "s",
    },
    "apidiscovery.v2.APIGroupDiscovery": {
        "metadata": "@meta.v1.ObjectMeta",
        "versions": "[@apidiscovery.v2.APIVersionDiscovery",
    },
    "apidiscovery.v2.APIVersionDiscovery": {
        "version": "s",
        "resources": "[@apidiscovery.v2.APIResourceDiscovery",
        "freshness": "s",
    },
    "apidiscovery.v2.APIResourceDiscovery": {
        **dict.fromkeys(("resource", "scope", "singularResource"), "s"),
        **dict.fromkeys(("verbs", "shortNames", "categories"), "[s"),
        "responseKind": "@meta.v1.GroupVersionKind",
        "subresources": "[@apidiscovery.v2.APISubresourceDiscovery",
    },
    "apidiscovery.v2.APISubresourceDiscovery": {
        "subresource": "s",
        "responseKind": "@meta.v1.GroupVersionKind",
        "verbs": "[s",
    },
    "meta.v1.GroupVersionKind": dict.fromkeys(("group", "version", "kind"), "s"),
}


@cache
def numbers() -> Mapping[str, Mapping[str, str]]:
    """Return the field names of each message, by their numbers."""
    text = (files("kactors.apiserver.http") / "protobuf.json").read_text(encoding="utf-8")
    numbers: dict[str, dict[str, str]] = orjson.loads(text)
    return {name: entry["n"] for name, entry in removed_definitions().items()} | numbers


def types_of(name: str, structure: str) -> Mapping[str, str]:
    """Return the types of a message's fields; see `kactors.api.schema.types`.

    Args:
        structure: the definition that contains the fields, unless the message is a list.

    Raises:
        UnknownKind: the definition does not exist.
    """
    if name in _ANSWERS:
        return _ANSWERS[name]
    if name.endswith("List"):
        return {"metadata": "@meta.v1.ListMeta", "items": f"[@{name.removesuffix('List')}"}
    return {field: declared.type for field, declared in definition(structure).fields.items()}
