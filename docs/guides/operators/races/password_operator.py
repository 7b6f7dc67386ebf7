"""The password of an Account is changed once for each number that its spec asks for.

Broken: the handler changes it, whoever has done so before. Corrected: the Secret says for which
number its password was made, and the change is refused if another one came first, such as a late
request of the process before a crash.
"""

import os
import secrets
from typing import Any

import kopf
from kubernetes_asyncio import client, config

CORRECTED = "CORRECTED" in os.environ


@kopf.on.create("example.com", "v1", "accounts")
@kopf.on.update("example.com", "v1", "accounts", field="spec.rotation")
async def rotate(name: str, namespace: str, spec: Any, **_: Any) -> None:
    """Give the account a new password."""
    number = str(spec["rotation"])
    secret = {
        "metadata": {"name": name, "annotations": {"rotation": number}},
        "stringData": {"password": secrets.token_hex(8)},
    }
    await config.load_kube_config()
    async with client.ApiClient() as connection:
        api = client.CoreV1Api(connection)
        try:
            current = await api.read_namespaced_secret(name, namespace)
        except client.ApiException as problem:
            if problem.status != 404:
                raise
            await api.create_namespaced_secret(namespace, secret)
            return
        if CORRECTED:
            if current.metadata.annotations.get("rotation") == number:
                return
            secret["metadata"]["resourceVersion"] = current.metadata.resource_version
        await api.patch_namespaced_secret(name, namespace, secret)
