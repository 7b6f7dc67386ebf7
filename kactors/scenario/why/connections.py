"""Explains the failed connections of real programs, in containers and on hosts."""

from collections import deque
from collections.abc import Iterator
from typing import Final

from kactors.faults.host import ClockDrift, ClockJump
from kactors.faults.network_fault import NetworkFault
from kactors.interpreter import classes
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.nodes import way_trouble
from kactors.scenario.why.records import Records
from kactors.transport.endpoint import join_endpoint
from kactors.transport.streams.base import ConnectionRefused, ConnectionReset
from kactors.transport.streams.sim.endpoint import Endpoint
from kactors.transport.streams.sim.tcp_stack import TcpNetwork, TcpStack

#: The number of failures that are kept for each caller, and of kinds that are shown for a pod.
_KEPT_MAX: Final = 200
_SHOWN_MAX: Final = 5
#: A process that a fault has ended refuses connections until it is started again.
_RESTART_S: Final = 2.0


@classes.frozen
class FailedConnection:
    """A connection that was refused, reset or not answered.

    Attributes:
        caller_host, host: the hosts of both sides; the second is empty if no host was reached.
        target: the Service, pod or host that was called, with the port.
        outcome: the outcome, in words.
        route_problem: the reason why the first packet had no destination, if it had none.
        begin_ns, end_ns: the span in which something was wrong, in true time.
    """

    caller_host: str
    host: str
    target: str
    outcome: str
    route_problem: str
    begin_ns: int
    end_ns: int

    @classmethod
    def of(cls, endpoint: Endpoint) -> "FailedConnection | None":
        """Return the failure of the side that has connected; None for the other side."""
        caller, route, peer = endpoint.stack, endpoint.route, endpoint.peer
        if route is None or endpoint.dialed is None or caller.host is None or not caller.host.up:
            return None
        match endpoint.error:
            case ConnectionRefused():
                outcome = "refused" if route.problem else "refused: nothing listens there"
            case ConnectionReset():
                outcome = "the connection was reset"
            case _:
                outcome = "no answer"
        reached = not route.problem and peer.stack.host is not None
        target = join_endpoint(*endpoint.dialed)
        if reached:
            kind = "" if peer.stack.node is peer.stack else "pod "
            target = f"{kind}{_name_of(peer.stack).removeprefix('default/')}:{peer.port}"
        if route.service:
            service = f"Service {route.service.removeprefix('default/')}"
            target = f"{service} ({target})" if reached else service
        now_ns = caller.network.scheduler.now_ns
        host, since_ns = (
            peer.stack.host_name if reached else "",
            endpoint.failing_since_ns or now_ns,
        )
        return cls(caller.host_name, host, target, outcome, route.problem, since_ns, now_ns)

    def text(self, records: Records) -> str:
        """Return the target, the outcome, and the cause as far as the records show it."""
        reason = self.route_problem or self._host_problem(records)
        return f"{self.target}: {self.outcome}" + (f"; {reason}" if reason else "")

    def _host_problem(self, records: Records) -> str:
        begin_s, end_s = records.seconds(self.begin_ns), records.seconds(self.end_ns)
        if trouble := way_trouble(records, self.caller_host, self.host, begin_s, end_s):
            return trouble.sentence
        for fault in records.faults_between(begin_s - _RESTART_S, end_s):
            # A fault of other links or of the clock refuses no connection.
            is_harmless = isinstance(fault.fault, NetworkFault | ClockDrift | ClockJump)
            is_slow = self.outcome == "no answer" and fault.slows(self.caller_host, (self.host,))
            if is_slow or (self.host in fault.fault.hosts() and not is_harmless):
                return f"the fault {fault.text} had affected {self.host}"
        return ""


def _name_of(stack: TcpStack) -> str:
    """Return the name of a host, or ``namespace/name`` of a pod."""
    return stack.name.partition("#")[0]


class FailedConnections:
    """Records the latest failed connections of each pod and of each host outside the nodes."""

    def __init__(self, network: TcpNetwork | None, records: Records) -> None:
        self._records = records
        self._by_caller: dict[str, deque[FailedConnection]] = {}
        if network is not None:
            network.on_failure.append(self._on_call_failed)

    def _on_call_failed(self, endpoint: Endpoint) -> None:
        if endpoint.stack.router is None and (failure := FailedConnection.of(endpoint)):
            caller = _name_of(endpoint.stack)
            self._by_caller.setdefault(caller, deque(maxlen=_KEPT_MAX)).append(failure)

    def between(self, caller: str, begin_ns: int, end_ns: int) -> FailedConnection | None:
        """Return the last failure of a host or pod in a time span, if there is one."""
        failures = reversed(self._by_caller.get(caller, ()))
        return next((last for last in failures if begin_ns <= last.end_ns <= end_ns), None)

    def of_pod(self, pod: str) -> Iterator[Cause]:
        """Yield the latest kinds of failed connections of a pod, each at its first time."""
        times: dict[str, list[int]] = {}
        for failure in self._by_caller.get(pod if "/" in pod else f"default/{pod}", ()):
            times.setdefault(failure.text(self._records), []).append(failure.end_ns)
        for text, ends in list(times.items())[-_SHOWN_MAX:]:
            repeated = f" ({len(ends)} times)" if len(ends) > 1 else ""
            yield Cause(self._records.seconds(ends[0]), f"it called {text}{repeated}", "network")
