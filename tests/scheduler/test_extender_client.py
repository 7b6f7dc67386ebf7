"""An extender over HTTP, in the simulated world."""

import json

import pytest

from kactors.actors import Actor
from kactors.runtime import current_time, sleep
from kactors.scheduler.config import SchedulerConfig
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import network_of
from tests.apiserver.cluster import Api
from tests.scheduler.test_extenders import VERSION, extender
from tests.scheduler.test_scheduler import create_nodes, pod, until_scheduled, with_schedulers


class LastNode(Actor):
    """An extender that lets pods go to the last node by name, and takes its time."""

    async def on_start(self) -> None:
        """Serve."""
        listener = await network_of(self.host).listen(8888)

        async def accept() -> None:
            while True:
                stream = await listener.accept()
                self.start_soon(HttpConnection(stream, self._answer, HttpLimits(), lambda: 0).run)

        self.start_soon(accept)

    async def _answer(self, exchange: Exchange) -> Response:
        await sleep(0.2)
        names = json.loads(exchange.request.body)["NodeNames"]
        return Response(200, json.dumps({"NodeNames": [max(names)]}).encode())


@pytest.mark.slow
def test_an_extender_is_asked_over_http() -> None:
    """Its choice holds; a pod that comes while it thinks is scheduled afterwards."""
    config = SchedulerConfig.from_object(
        {
            **VERSION,
            "extenders": [extender(urlPrefix="http://thinker:8888/v1", nodeCacheCapable=True)],
        }
    )

    async def story(api: Api) -> None:
        await create_nodes(api, 3)
        began = current_time()
        for name in "abc":
            await api.create(pod(name))
        pods = await until_scheduled(api, 3)
        assert {pod["spec"]["nodeName"] for pod in pods} == {"n2"}
        assert current_time() - began > 0.6

    with with_schedulers(config=config) as cluster:
        cluster.world.add_host("thinker").deploy(LastNode, "extender")
        cluster.run(story)


def test_an_extender_that_is_not_there() -> None:
    """The pod says what is wrong, and waits."""
    config = SchedulerConfig.from_object(
        {**VERSION, "extenders": [extender(urlPrefix="http://thinker:8888/v1")]}
    )

    async def story(api: Api) -> None:
        await create_nodes(api, 1)
        await api.create(pod("a"))
        await sleep(10)
        found = await api.get("pods", "default", "a")
        (condition,) = found["status"]["conditions"]
        assert condition["reason"] == "SchedulerError"
        assert "http://thinker:8888/v1/filter" in condition["message"]

    with with_schedulers(config=config) as cluster:
        cluster.world.add_host("thinker")
        cluster.run(story)
