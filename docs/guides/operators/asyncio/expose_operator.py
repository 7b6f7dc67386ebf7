"""An operator without a framework: every Deployment with the label ``expose`` gets a Service.

Started as any program is: ``python expose_operator.py``.
"""

import asyncio
from typing import Any

import aiohttp
from kubernetes_asyncio import client, config, watch


async def main() -> None:
    """Watch Deployments, and begin anew when the connection ends."""
    await config.load_kube_config()
    async with client.ApiClient() as api:
        deployments = client.AppsV1Api(api).list_deployment_for_all_namespaces
        services = client.CoreV1Api(api)
        while True:
            try:
                async with watch.Watch().stream(deployments, label_selector="expose") as events:
                    async for event in events:
                        await reconcile(services, event["type"], event["object"])
            except client.ApiException, aiohttp.ClientError, TimeoutError:
                await asyncio.sleep(1.0)


async def reconcile(services: client.CoreV1Api, event_type: str, deployment: Any) -> None:
    """Make the Service be there exactly as long as the Deployment is."""
    name, namespace = deployment.metadata.name, deployment.metadata.namespace
    service = {
        "metadata": {"name": name, "labels": {"exposes": name}},
        "spec": {
            "selector": deployment.spec.selector.match_labels,
            "ports": [{"port": int(deployment.metadata.labels["expose"])}],
        },
    }
    try:
        if event_type == "DELETED":
            await services.delete_namespaced_service(name, namespace)
        else:
            await services.create_namespaced_service(namespace, service)
    except client.ApiException as problem:
        if problem.status not in (404, 409):  # it is as it should be
            raise


if __name__ == "__main__":
    asyncio.run(main())
