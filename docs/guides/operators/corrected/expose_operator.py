"""Every Deployment with the label ``expose`` gets a Service, also after events were missed."""

import asyncio
from typing import Any

import aiohttp
from kubernetes_asyncio import client, config, watch


async def main() -> None:
    """Compare everything whenever a watch begins, and then follow it."""
    await config.load_kube_config()
    async with client.ApiClient() as api:
        list_deployments = client.AppsV1Api(api).list_deployment_for_all_namespaces
        services = client.CoreV1Api(api)
        while True:
            try:
                listed = await list_deployments(label_selector="expose")
                await clean_up(services, listed.items)
                for deployment in listed.items:
                    await expose(services, deployment)
                version = listed.metadata.resource_version
                async with watch.Watch().stream(
                    list_deployments, label_selector="expose", resource_version=version
                ) as events:
                    async for event in events:
                        await follow(services, event["type"], event["object"])
            except client.ApiException, aiohttp.ClientError, TimeoutError:
                await asyncio.sleep(1.0)


async def clean_up(services: client.CoreV1Api, deployments: list[Any]) -> None:
    """Delete Services whose Deployments went while nobody watched."""
    wanted = {
        (deployment.metadata.namespace, deployment.metadata.name) for deployment in deployments
    }
    for service in (await services.list_service_for_all_namespaces(label_selector="exposes")).items:
        if (service.metadata.namespace, service.metadata.name) not in wanted:
            await unless_so(
                services.delete_namespaced_service(
                    service.metadata.name, service.metadata.namespace
                )
            )


async def follow(services: client.CoreV1Api, event_type: str, deployment: Any) -> None:
    """Do what one event asks for."""
    metadata = deployment.metadata
    if event_type == "DELETED":
        await unless_so(services.delete_namespaced_service(metadata.name, metadata.namespace))
    else:
        await expose(services, deployment)


async def expose(services: client.CoreV1Api, deployment: Any) -> None:
    """Create the Service of a Deployment."""
    name, namespace = deployment.metadata.name, deployment.metadata.namespace
    service = {
        "metadata": {"name": name, "labels": {"exposes": name}},
        "spec": {
            "selector": deployment.spec.selector.match_labels,
            "ports": [{"port": int(deployment.metadata.labels["expose"])}],
        },
    }
    await unless_so(services.create_namespaced_service(namespace, service))


async def unless_so(change: Any) -> None:
    """Change something; it may be as it should be already."""
    try:
        await change
    except client.ApiException as problem:
        if problem.status not in (404, 409):
            raise


if __name__ == "__main__":
    asyncio.run(main())
