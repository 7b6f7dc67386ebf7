"""Of two replicas one leads, and makes the first backup.

Broken: it looks whether there is a backup, and creates one if not. Corrected: the first backup has
a fixed name, so there can be no second one.
"""

import asyncio
import os
import socket

import aiohttp
from kubernetes_asyncio import client, config
from kubernetes_asyncio.leaderelection import electionconfig, leaderelection
from kubernetes_asyncio.leaderelection.resourcelock.leaselock import LeaseLock

CORRECTED = "CORRECTED" in os.environ
PROBLEMS = (client.ApiException, aiohttp.ClientError, TimeoutError)


async def lead(connection: client.ApiClient) -> None:
    """Make the first backup, and go on leading."""
    jobs = client.BatchV1Api(connection)
    container = {"name": "backup", "image": "backup"}
    template = {"spec": {"containers": [container], "restartPolicy": "Never"}}
    name = {"name": "first"} if CORRECTED else {"generateName": "first-"}
    job = {"metadata": {**name, "labels": {"backup": "first"}}, "spec": {"template": template}}
    while True:
        try:
            backups = await jobs.list_namespaced_job("default", label_selector="backup=first")
            if not backups.items:
                await jobs.create_namespaced_job("default", job)
        except PROBLEMS:
            pass
        await asyncio.sleep(1.0)


async def stop() -> None:
    """Do nothing: the program ends when it leads no more."""


async def main() -> None:
    """Take part in the election."""
    await config.load_kube_config()
    async with client.ApiClient() as connection:
        lock = LeaseLock("backup", "default", socket.gethostname(), connection)
        settings = electionconfig.Config(
            lock,
            lease_duration=15,
            renew_deadline=10,
            retry_period=2,
            onstarted_leading=lambda: lead(connection),
            onstopped_leading=stop,
        )
        await leaderelection.LeaderElection(settings).run()


if __name__ == "__main__":
    asyncio.run(main())
