"""Simulated containers are refused, probed and called as strictly as real ones."""

import pytest

from kactors.node.errors import ContainerNotStarted, ProbeErrored
from kactors.node.runtime.cri import ProbeKind
from kactors.runtime import sleep
from kactors.runtime.sim import run
from tests.node.objects import container, pod
from tests.node.runtime.test_simulated import runtime, started


@pytest.mark.parametrize("ports", [[], [{"name": "web", "containerPort": 80}]])
def test_a_probe_or_hook_with_an_unknown_port_name_never_succeeds(ports):
    async def main():
        made, action = runtime(), {"httpGet": {"port": "http"}}
        status = await started(made, pod(containers=[container(ports=ports)]))
        await sleep(5)
        with pytest.raises(ProbeErrored, match="port http not found"):
            await made.probe(status.id, ProbeKind.LIVENESS, action)
        assert not await made.run_hook(status.id, action)

    run(main)


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"securityContext": {"runAsNonRoot": True, "runAsUser": 0}}, "breaks non-root policy"),
        ({"setHostnameAsFQDN": True, "subdomain": "s" * 40}, "is too long"),
    ],
)
def test_a_container_that_a_kubelet_refuses_does_not_start(spec, message):
    async def main():
        assert await started(runtime(), pod(securityContext={"runAsNonRoot": True}))
        with pytest.raises(ContainerNotStarted, match=message):
            await started(runtime(), pod(**spec))

    run(main)


def test_a_sidecar_without_ports_does_not_answer_for_a_container_that_is_starting():
    async def main():
        made, containers = runtime(), [container(ports=[{"containerPort": 80}]), container("side")]
        slow = pod(containers=containers, behaviour={"up-seconds.main": "20"})
        main = await started(made, slow)
        await made.start_container(main.sandbox_id, slow, containers[1], 0, {})
        await sleep(5)
        assert made.listener(main.pod_uid, 80, "TCP") is None
        assert made.listener(main.pod_uid, 81, "TCP").name == "side"

    run(main)
