"""Containers run on the machine's processor. `tox -e arm64` runs this test on arm64."""

import pytest

from kactors.system import platforms
from tests.node.programs.conftest import cluster_with
from tests.node.programs.user import sh

pytestmark = pytest.mark.slow


def test_a_container_for_this_processor_finds_its_node_and_repeats(images):
    async def story(user):
        selector = {"kubernetes.io/arch": platforms.architecture()}
        script = "uname -m; date; sleep 60; date; head -c 9 /dev/urandom | base64"
        log = await user.output(sh(script), nodeSelector=selector)
        node = await user.client.resource("nodes").get("n1")
        return log, node["status"]["nodeInfo"]["architecture"]

    def outcome():
        with cluster_with(images) as tell:
            return *tell(story), tell.cluster.world.digest

    log, architecture, _ = first = outcome()

    assert (log[0], len(log), architecture) == (platforms.processor(), 4, platforms.architecture())
    assert outcome() == first
