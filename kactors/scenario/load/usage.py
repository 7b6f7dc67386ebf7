"""Samples the processors and the memory of the masters, and finds their periods of overload."""

from collections import Counter
from collections.abc import Mapping
from typing import Final

import attrs

from kactors.cluster.addresses import APISERVER
from kactors.interpreter import classes
from kactors.runtime.sim.hardware import SimHardware
from kactors.scenario.runner.timeline import ApiSample, MasterSample, Overload
from kactors.scenario.runner.view import View
lazy from kactors.scenario.load.log import LoadLog

#: From this share on, the cores of a master count as saturated.
_SATURATED: Final = 0.95
#: Shorter saturation is a burst, as when a cluster starts, and no overload.
_SECONDS_MIN: Final = 3
#: Loads have service accounts of their own names in this namespace.
_LOAD_USER: Final = "system:serviceaccount:default:"


@classes.define
class _Period:
    """A period of overload, in true time; see `Overload`.

    Attributes:
        end_ns: None while it lasts.
        demand: the CPU time that was requested in it, by purpose.
    """

    host: str
    kind: str
    begin_ns: int
    end_ns: int | None = None
    text: str = ""
    seconds: int = 0
    demand: Counter[str] = attrs.field(factory=Counter)


class _Master:
    """The periods of overload of one master."""

    def __init__(self, hardware: SimHardware, periods: list[_Period]) -> None:
        self._hardware = hardware
        self._periods = periods
        self._busy = (hardware.busy_s, hardware.updated_ns)
        self._kills = 0
        self._saturation: _Period | None = None
        self._restart: _Period | None = None

    def sample(self, now_ns: int, *, serving: bool) -> MasterSample:
        """Return the usage since the last sample."""
        hardware = self._hardware
        # The counter is as of the last job. Advancing it here would change the run by rounding.
        (busy_s, since_ns), self._busy = self._busy, (hardware.busy_s, hardware.updated_ns)
        available_s = (hardware.updated_ns - since_ns) / 1e9 * hardware.cores
        cpu = (hardware.busy_s - busy_s) / available_s if available_s else 0.0
        peak_bytes, hardware.peak_bytes = hardware.peak_bytes, hardware.used_bytes
        self._track_saturation(now_ns, saturated=cpu >= _SATURATED)
        self._track_oom_kills(now_ns, serving=serving)
        hardware.demand.clear()
        return MasterSample(round(cpu, 3), round(peak_bytes / 2**30, 3))

    def _track_saturation(self, now_ns: int, *, saturated: bool) -> None:
        hardware, period = self._hardware, self._saturation
        if not saturated:
            if period is not None:
                period.end_ns, self._saturation = now_ns - 10**9, None
            return
        if period is None:
            period = self._saturation = _Period(hardware.host.name, "cpu", now_ns - 10**9)
        period.seconds += 1
        period.demand.update(hardware.demand)
        period.text = f"the processor of {period.host} was saturated"
        for purpose, seconds in period.demand.most_common(1):
            share = seconds / period.demand.total()
            period.text += f": {share:.0%} of the CPU time was requested for {purpose}"
        if period.seconds == _SECONDS_MIN:
            self._periods.append(period)

    def _track_oom_kills(self, now_ns: int, *, serving: bool) -> None:
        kills = self._hardware.kills
        for kill in kills[self._kills :]:
            if self._restart is not None:
                self._restart.end_ns = kill.at_ns
            period = _Period(kill.host, "memory", kill.at_ns, text=kill.text)
            self._periods.append(period)
            if kill.process == APISERVER:
                self._restart = period
            else:
                period.end_ns, self._restart = kill.at_ns, None
        if self._kills == len(kills) and serving and self._restart is not None:
            self._restart.end_ns, self._restart = now_ns, None
        self._kills = len(kills)


class UsageSampler:
    """Samples the masters of a cluster each second.

    Args:
        masters: the hardware of each master, by name.
    """

    def __init__(self, masters: Mapping[str, SimHardware]) -> None:
        self._periods: list[_Period] = []
        self._masters = {name: _Master(masters[name], self._periods) for name in masters}

    def sample(self, view: View) -> dict[str, MasterSample]:
        """Return the usage of each master since the last sample."""
        if not self._masters:
            return {}
        now_ns = view.cluster.world.simulation.kernel.now_ns
        serving = view.cluster.observer.apiservers()
        return {
            name: master.sample(now_ns, serving=name in serving)
            for name, master in self._masters.items()
        }

    def overloads(self, view: View) -> list[Overload]:
        """Return the periods of overload so far, in the order of their beginnings."""
        seconds = view.clock.seconds
        return [
            Overload(
                period.host,
                period.kind,
                seconds(period.begin_ns),
                None if period.end_ns is None else seconds(period.end_ns),
                period.text.replace(_LOAD_USER, ""),
            )
            for period in sorted(self._periods, key=lambda period: period.begin_ns)
        ]


def sample_load(log: "LoadLog") -> ApiSample:
    """Return the results of a load's requests since its last sample."""
    took, failures = sorted(log.seconds), log.failures
    log.seconds, log.failures = [], 0
    if not took:
        return ApiSample(0, failures, 0, None, None)
    p50, p99 = took[len(took) // 2], took[len(took) * 99 // 100]
    return ApiSample(len(took), failures, 0, p50 * 1e3, p99 * 1e3)
