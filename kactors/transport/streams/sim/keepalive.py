"""Keepalive probes of a simulated connection, with the timing of Linux."""

from __future__ import annotations

from typing import Final

from kactors.runtime.clock import NANOSECONDS
from kactors.transport.link import HELD
lazy from kactors.transport.streams.sim.endpoint import Endpoint
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

_KIND: Final = 66
"""The envelope kind under which links draw random numbers for probes."""


class Keepalive:
    """Probes the other side of an idle connection, and breaks the connection if none answers.

    A probe and its answer take no time and leave no trace: the links decide at once whether both
    get through. While nothing could make a probe fail, there is no timer at all, because it would
    keep an idle world from ever coming to rest; `resume` is called when that may have changed.

    Args:
        idle: the seconds of silence before the first probe (``TCP_KEEPIDLE``).
        interval: the seconds between probes (``TCP_KEEPINTVL``).
        count: the number of probes that may stay unanswered (``TCP_KEEPCNT``).
    """

    __slots__ = ("__weakref__", "_count", "_endpoint", "_idle_ns", "_interval_ns", "_unanswered")

    def __init__(self, endpoint: Endpoint, idle: float, interval: float, count: int) -> None:
        self._endpoint = endpoint
        self._idle_ns = round(idle * NANOSECONDS)
        self._interval_ns = round(interval * NANOSECONDS)
        self._count = count
        self._unanswered = 0
        endpoint.keepalive = self
        self._wait_while_idle()

    def _wait_while_idle(self) -> None:
        endpoint = self._endpoint
        local, remote = endpoint.stack, endpoint.peer.stack
        network = local.network
        is_doubtful = (
            not (endpoint.opened and endpoint.peer.sending and remote.answers)
            or local.paused
            or remote.paused
            or network.pod_links.active
            or _may_lose(local, remote)
            or _may_lose(remote, local)
        )
        if is_doubtful:
            self._set_timer(self._idle_ns)
        else:
            network.resting[self] = None

    @property
    def _is_needed(self) -> bool:
        endpoint = self._endpoint
        return endpoint.keepalive is self and endpoint.sending and not endpoint.closed

    def resume(self) -> None:
        """Set the timer for the next probe, as if all earlier ones had been sent and answered."""
        endpoint, network = self._endpoint, self._endpoint.stack.network
        if network.resting.pop(self, self) is None and self._is_needed:
            now_ns = network.scheduler.now_ns
            endpoint.heard_ns = now_ns - (now_ns - endpoint.heard_ns) % self._idle_ns
            self._set_timer(endpoint.heard_ns + self._idle_ns - now_ns)

    def _set_timer(self, ns: int) -> None:
        scheduler = self._endpoint.stack.network.scheduler
        scheduler.call_at(scheduler.now_ns + ns, self._on_timer, None)

    def _on_timer(self, _: None) -> None:
        endpoint = self._endpoint
        if not self._is_needed:
            return
        silent_ns = endpoint.stack.network.scheduler.now_ns - endpoint.heard_ns
        if silent_ns < self._idle_ns + self._unanswered * self._interval_ns:
            self._unanswered = 0  # the other side was heard after the first of these probes
        if not endpoint.opened or endpoint.resending or endpoint.stack.paused:
            self._set_timer(self._idle_ns)
        elif silent_ns < self._idle_ns:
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
            self._wait_while_idle()
        else:
            endpoint.on_reset()


def _may_lose(source: TcpStack, target: TcpStack) -> bool:
    """Return whether the rules of a link may keep a packet from arriving."""
    link = source.network.rules.link(source.host_name, target.host_name)
    rules = (applied.setting.rule for applied in link.rules)
    return any(rule.cut or rule.clog or rule.loss or rule.throughput for rule in rules)


def _packet_gets_through(source: TcpStack, target: TcpStack) -> bool:
    """Return whether a packet without data gets from one host to another now."""
    network = source.network
    link = network.rules.link(source.host_name, target.host_name)
    delays = link.judge(network.scheduler.now_ns, _KIND, 0, ordered=False)
    if network.pod_links.active:
        delays = network.pod_links.added_to(delays, source.link_end, target.link_end)
    return delays is not HELD and bool(delays)
