"""A pod has the image that a ConfigMap asks for; it is replaced when that changes.

What is there is read from a copy that a watch keeps up to date, as informers do. Broken: while the
copy is late, the new pod is not in it, and is created again. Corrected: its name follows from the
image, so there can be no second one.
"""

import asyncio
import os
from contextlib import suppress
from typing import Any

import aiohttp
from kubernetes_asyncio import client, config, watch

CORRECTED = "CORRECTED" in os.environ
PROBLEMS = (client.ApiException, aiohttp.ClientError, TimeoutError)


async def follow(api: client.CoreV1Api, known: dict[str, Any]) -> None:
    """Keep a copy of the pods."""
    while True:
        try:
            listed = await api.list_namespaced_pod("default", label_selector="app=shop")
            known.clear()
            known.update({pod.metadata.name: pod for pod in listed.items})
            stream = watch.Watch().stream(
                api.list_namespaced_pod,
                "default",
                label_selector="app=shop",
                resource_version=listed.metadata.resource_version,
            )
            async for event in stream:
                pod = event["object"]
                known[pod.metadata.name] = pod
                if event["type"] == "DELETED":
                    del known[pod.metadata.name]
        except PROBLEMS:
            await asyncio.sleep(0.5)


async def reconcile(api: client.CoreV1Api, known: dict[str, Any]) -> None:
    """Bring the pods nearer to what is asked for."""
    wanted = (await api.read_namespaced_config_map("shop", "default")).data["image"]
    images = {name: pod.spec.containers[0].image for name, pod in known.items()}
    if wanted not in images.values():
        name = {"name": wanted.replace(":", "-")} if CORRECTED else {"generateName": "shop-"}
        container = {"name": "shop", "image": wanted}
        new_pod = {
            "metadata": {**name, "labels": {"app": "shop"}},
            "spec": {"containers": [container]},
        }
        await api.create_namespaced_pod("default", new_pod)
    for name, image in images.items():
        if image != wanted:
            await api.delete_namespaced_pod(name, "default")


async def main() -> None:
    """Look twice a second."""
    await config.load_kube_config()
    async with client.ApiClient() as connection:
        api = client.CoreV1Api(connection)
        known: dict[str, Any] = {}
        following = asyncio.create_task(follow(api, known))
        while not following.done():
            with suppress(*PROBLEMS):
                await reconcile(api, known)
            await asyncio.sleep(0.5)


if __name__ == "__main__":
    asyncio.run(main())
