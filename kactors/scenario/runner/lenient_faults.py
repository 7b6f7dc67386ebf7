"""Finds the faults of a run that do more to a real node than to a simulated one."""

from collections.abc import Iterator
from typing import Final

from kactors.scenario.runner.run_environment import RunEnvironment

_OF_DISKS: Final = ("DiskReadError", "DiskSyncError", "DiskWriteError", "SlowDisk", "StalledDisk")


def lenient_faults(environment: RunEnvironment) -> Iterator[str]:
    """Yield a warning for each kind of fault whose effect on a worker node is incomplete."""
    nodes = set(environment.scenario.topology.node_names)
    kinds = {
        fired.fault.kind
        for injector in environment.injectors
        for fired in injector.spans()
        if not nodes.isdisjoint(fired.fault.hosts())
    }
    for kind in sorted(kinds.intersection(_OF_DISKS)):
        yield (
            f"{kind} on a worker node reaches only containers of real images, while a real kubelet "
            "would suffer too. To test a node that fails in this way, add StopActor of its kubelet"
        )
    if "Kill" in kinds and environment.traffic:
        yield (
            "After Kill, calls to a worker node time out, while a real kernel would refuse or "
            "forward them. To test that, use KillContainers with StopActor of its kubelet"
        )
    if "Reboot" in kinds and environment.images.real:
        yield (
            "Reboot killed the containers of a node without SIGTERM, so their shutdown was not "
            "tested. Use DeletePods or Drain for that"
        )
