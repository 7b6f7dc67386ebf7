"""Finds the faults of a run that do more to a real node than to a simulated one."""

from collections.abc import Iterator, Sequence
from typing import Final

from kactors.evidence.notice import Notice
from kactors.faults.host import StopActor
from kactors.faults.injector import Injector
from kactors.scenario.runner.run_environment import RunEnvironment

_OF_DISKS: Final = ("DiskReadError", "DiskSyncError", "DiskWriteError", "SlowDisk", "StalledDisk")
#: At this loss, one in a hundred requests with an answer of 4 kB took over 5 s on Linux.
_HEAVY_LOSS: Final = 0.2


def lenient_faults(environment: RunEnvironment, injectors: Sequence[Injector]) -> Iterator[Notice]:
    """Yield a gap for each kind of the injectors' faults whose effect is incomplete."""
    tcp: object = environment.world.network.tcp  # which a live cluster lacks
    if tcp is None:
        return
    nodes = set(environment.scenario.topology.node_names)
    faults = [fired.fault for injector in injectors for fired in injector.spans()]
    kinds = {fault.kind for fault in faults if not nodes.isdisjoint(fault.hosts())}
    stopped = {fault.address for fault in faults if isinstance(fault, StopActor)}
    with_kubelet = {node for node in nodes if f"{node}/kubelet" not in stopped}
    sparing_kubelet = {fault.kind for fault in faults if with_kubelet.intersection(fault.hosts())}
    for kind in sorted(sparing_kubelet.intersection(_OF_DISKS)):
        yield Notice(
            "fault-milder-than-real",
            f"{kind} on a worker node reaches only containers of real images, while a real kubelet "
            "would suffer too. To test a node that fails in this way, add StopActor of its kubelet",
            fault=kind,
        )
    if "Kill" in kinds and environment.traffic:
        yield Notice(
            "fault-milder-than-real",
            "After Kill, calls to a worker node time out, while a real kernel would refuse or "
            "forward them. Replace it by KillContainers with StopActor of its kubelet",
            fault="Kill",
        )
    if "Reboot" in kinds and environment.images.real:
        yield Notice(
            "fault-milder-than-real",
            "Reboot killed the containers of a node without SIGTERM, so their shutdown was not "
            "tested. Use DeletePods or Drain for that, or Bounce for a loss of power",
            fault="Reboot",
        )
    if any(injector.outgrown() for injector in injectors):
        yield Notice(
            "fault-milder-than-real",
            "The fault of a zone spared nodes that joined after it had begun. To keep the "
            "autoscaler from adding any meanwhile, add a CloudOutage",
            fault="zone",
        )
    # The class is not imported, because few scenarios load its module.
    losses = (getattr(fault, "probability", 0) for fault in faults if fault.kind == "Loss")
    if any(_HEAVY_LOSS <= loss < 1 for loss in losses):
        yield Notice(
            "fault-milder-than-real",
            f"With a Loss of {_HEAVY_LOSS:.0%} or more, real connections stall for ten seconds "
            "far more often than simulated ones. Give a lower Loss, and Clog for such a stall",
            fault="Loss",
        )
