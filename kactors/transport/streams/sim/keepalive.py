"""Keepalive probes of a simulated connection, with the timing of Linux."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kactors.runtime.clock import NANOSECONDS
from kactors.transport.link import HELD

if TYPE_CHECKING:
    from kactors.transport.streams.sim.endpoint import Endpoint
    from kactors.transport.streams.sim.tcp_stack import TcpStack

_KIND: Final = 66
"""The envelope kind under which links draw random numbers for probes."""


class Keepalive:
    """Probes the other side of an idle connection, and breaks the connection if none answers.

    A probe and its answer take no time and leave no trace: the links decide at once whether both
    get through. So an idle connection costs one timer for each period.

    Args:
        idle: the seconds of silence before the first probe (``TCP_KEEPIDLE``).
        interval: the seconds between probes (``TCP_KEEPINTVL``).
        count: the number of probes that may stay unanswered (``TCP_KEEPCNT``).
    """

    __slots__ = ("_count", "_endpoint", "_idle_ns", "_interval_ns", "_unanswered")

    def __init__(self, endpoint: Endpoint, idle: float, interval: float, count: int) -> None:
        self._endpoint = endpoint
        self._idle_ns = round(idle * NANOSECONDS)
        self._interval_ns = round(interval * NANOSECONDS)
        self._count = count
        self._unanswered = 0
        endpoint.keepalive = self
        self._set_timer(self._idle_ns)

    def _set_timer(self, ns: int) -> None:
        scheduler = self._endpoint.stack.network.scheduler
        scheduler.call_at(scheduler.now_ns + ns, self._on_timer, None)

    def _on_timer(self, _: None) -> None:
        endpoint = self._endpoint
        if endpoint.keepalive is not self or not endpoint.sending or endpoint.closed:
            return
        silent_ns = endpoint.stack.network.scheduler.now_ns - endpoint.heard_ns
        if not endpoint.opened or endpoint.resending or endpoint.stack.paused:
            self._set_timer(self._idle_ns)
        elif silent_ns < self._idle_ns:
            self._unanswered = 0
            self._set_timer(self._idle_ns - silent_ns)
        elif self._has_failed(silent_ns / NANOSECONDS):
            endpoint.on_give_up(silent_ns / NANOSECONDS)
        else:
            self._send_probe()

    def _has_failed(self, silent_seconds: float) -> bool:
        patience = self._endpoint.patience
        if patience is None:
            return self._unanswered >= self._count
        return self._unanswered > 0 and silent_seconds >= patience

    def _send_probe(self) -> None:
        endpoint = self._endpoint
        local, remote = endpoint.stack, endpoint.peer.stack
        runs = remote.answers and not remote.paused
        if not (
            _packet_gets_through(local, remote) and runs and _packet_gets_through(remote, local)
        ):
            self._unanswered += 1
            self._set_timer(self._interval_ns)
        elif endpoint.peer.sending:
            self._unanswered = 0
            endpoint.heard_ns = local.network.scheduler.now_ns
            self._set_timer(self._idle_ns)
        else:
            endpoint.on_reset()


def _packet_gets_through(source: TcpStack, target: TcpStack) -> bool:
    """Return whether a packet without data gets from one host to another now."""
    network = source.network
    link = network.rules.link(source.host_name, target.host_name)
    delays = link.judge(network.scheduler.now_ns, _KIND, 0, ordered=False)
    if network.pod_links.active:
        delays = network.pod_links.added_to(delays, source.link_end, target.link_end)
    return delays is not HELD and bool(delays)
