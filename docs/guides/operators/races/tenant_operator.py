"""Every Tenant has a namespace of its own; with the official, synchronous client.

Broken: the apiserver makes up its name. Corrected: the name follows from the tenant's.
"""

import os
from typing import Any

import kopf
from kubernetes import client, config

CORRECTED = "CORRECTED" in os.environ


@kopf.on.create("example.com", "v1", "tenants")
def create(name: str, **_: Any) -> dict[str, str]:
    """Create the namespace; kopf calls this in a thread."""
    config.load_kube_config()
    metadata = {"name": f"tenant-{name}"} if CORRECTED else {"generateName": f"tenant-{name}-"}
    namespace = {"metadata": {**metadata, "labels": {"tenant": name}}}
    try:
        created = client.CoreV1Api().create_namespace(namespace)
    except client.ApiException as problem:
        if problem.status != 409:
            raise
        return {"namespace": metadata["name"]}
    return {"namespace": created.metadata.name}
