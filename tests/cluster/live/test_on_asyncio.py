"""A whole live cluster runs on asyncio."""

import asyncio
import ssl
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import aiohttp
import pytest

from kactors.cluster.live import identities, process
from kactors.cluster.live.access import check_health, connect_to_cluster
from kactors.cluster.live.data_directory import DataDirectory

pytestmark = pytest.mark.slow

LABELS = {"app": "web"}
DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {
        "replicas": 3,
        "selector": {"matchLabels": LABELS},
        "template": {
            "metadata": {"labels": LABELS},
            "spec": {"containers": [{"name": "web", "image": "nginx"}]},
        },
    },
}


@pytest.mark.live
def test_a_cluster_on_asyncio_runs_a_deployment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A master and two nodes with mutual TLS and real files; aiohttp on the same loop uses it."""
    monkeypatch.setattr(process, "collect_rarely", lambda: None)
    data = DataDirectory(tmp_path)
    data.prepare(masters=1, nodes=2, knobs={}, now=datetime.now(UTC))  # noqa: TID251 - live
    settings, said, done = data.settings(), [], asyncio.Event()
    url = f"https://{settings.https['m1']}/apis/apps/v1/namespaces/default/deployments"

    async def until_done() -> str:
        await done.wait()
        return "done"

    async def deploy() -> None:
        async with connect_to_cluster(data, "client-1") as access:
            while len((await check_health(access, settings.topology, since_ns=0)).nodes) < 2:
                await asyncio.sleep(0.1)
        trust = ssl.create_default_context(cafile=data.pki / "ca.crt")
        headers = {"Authorization": f"Bearer {identities.admin_token(data.pki)}"}
        async with aiohttp.ClientSession(headers=headers, raise_for_status=True) as session:
            (await session.post(url, json=DEPLOYMENT, ssl=trust)).release()
            async with session.get(f"{url}?watch=true", ssl=trust) as events:
                async for event in events.content:
                    if b'"availableReplicas":3' in event:
                        return
        raise AssertionError("the watch has ended")

    async def main() -> list[str | None]:
        run = partial(process.run_process, data, log=said.append, until=until_done)
        async with asyncio.timeout(200), asyncio.TaskGroup() as group:
            processes = [group.create_task(run(name)) for name in settings.processes]
            await deploy()
            done.set()
        return [task.result() for task in processes]

    assert asyncio.run(main()) == [None, None]
    assert said == ["done: stopping"] * 2
