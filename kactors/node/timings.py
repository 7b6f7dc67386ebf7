"""The times that a node takes to start and to stop things, and the ticks of its periodic loops.

The distributions are fitted to the timelines in ``tools/real_cluster``: Kubernetes 1.34 with
containerd 1.6 and the plugin ptp, on an idle machine, with images that are present.
"""

from math import floor, inf
from typing import Final

import attrs

from kactors.api.timing import Duration, Timing
from kactors.interpreter import classes
from kactors.runtime import Random, current_time, sleep

#: From the start of the kubelet's process to its Event ``Starting``.
KUBELET_START: Final = Duration(0.52, 0.15)
#: From there to its first report of the Node, for which it checks the runtime.
FIRST_STATUS: Final = Duration(0.24, 0.25)
#: From the mounted volumes of a pod to its first Event ``Pulled``.
SANDBOX_START: Final = Duration(0.26, 0.6)
#: From the Event ``Pulled`` to ``Started``.
CONTAINER_START: Final = Duration(0.16, 0.3)
#: From the exit of a pod's last container to its final phase.
SANDBOX_STOP: Final = Duration(0.35, 0.35)

#: The period at which a kubelet lists the containers. Source: ``genericPlegRelistPeriod``.
RELIST_SECONDS: Final = 1.0


@classes.frozen
class Ticker:
    """The ticks of a periodic loop. They are computed, so that an idle node needs no timer.

    Attributes:
        period: the seconds between two ticks.
        phase: the time of any one tick.

    Example:
        >>> Ticker(10.0, 3.0).after(21.5), Ticker(10.0, 3.0).after(23.0)
        (23.0, 33.0)
    """

    period: float
    phase: float

    def after(self, moment: float) -> float:
        """Return the time of the first tick after ``moment``."""
        # Clocks count nanoseconds, so a task that has slept until a tick may wake just before it.
        passed = floor((moment + 1e-6 - self.phase) / self.period)
        return self.phase + (passed + 1) * self.period


@classes.define
class RuntimeDelays:
    """The delays of one container runtime.

    Its steps mostly compute, so pods that start or stop together slow each other down. They take
    turns here, as on a node with one core to spare.

    Attributes:
        timing: the speed of the cluster.
    """

    timing: Timing = attrs.field(factory=Timing)
    _busy_until: float = attrs.field(default=-inf, init=False)

    async def start_sandbox(self, random: Random) -> None:
        """Wait until a sandbox and its network are set up."""
        quick = self.timing.quick
        await sleep(random.uniform(0.1, 0.4) if quick else self._queued(SANDBOX_START, random))

    async def start_container(self, random: Random) -> None:
        """Wait until a container is created and its process runs."""
        quick = self.timing.quick
        await sleep(random.uniform(0.05, 0.2) if quick else self._queued(CONTAINER_START, random))

    async def stop_sandbox(self, random: Random) -> None:
        """Wait until the network of a sandbox is torn down."""
        if not self.timing.quick:
            await sleep(self._queued(SANDBOX_STOP, random))

    def _queued(self, duration: Duration, random: Random) -> float:
        """Return the seconds of one step, including its wait for those of other pods."""
        now = current_time()
        self._busy_until = max(now, self._busy_until) + duration.draw(random, self.timing)
        return self._busy_until - now
