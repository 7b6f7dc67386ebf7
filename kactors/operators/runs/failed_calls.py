"""Failed connections and refused requests of programs, for the report of a failed test."""

import re
from collections import Counter
from collections.abc import Callable, Collection
from typing import Final

from kactors.api.requests import ApiRequest
from kactors.apiserver.authentication.user import User
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.why.connections import FailedConnection
from kactors.transport.streams.sim.endpoint import Endpoint

_LINES_MAX: Final = 8


class FailedCalls:
    """Records the failed connections of programs, on hosts and in containers, from now on.

    Args:
        programs: returns the names of the hosts on which programs run.
    """

    def __init__(
        self, environment: RunEnvironment, programs: Callable[[], Collection[str]]
    ) -> None:
        self._environment = environment
        self._programs = programs
        #: The time, the caller, and the failure or the name that was not found.
        self._calls: list[tuple[float, str, FailedConnection | str]] = []
        network = environment.world.network.tcp
        network.on_failure.append(self._on_call_failed)
        network.on_unknown_name.append(self._on_unknown_name)
        #: The time of the first request that each missing right has stopped, by its description.
        self.refusals: dict[str, float] = {}
        environment.records.on_forbidden.append(self._on_forbidden)

    def _on_forbidden(self, user: User, request: ApiRequest) -> None:
        names = self._environment.world.network.tcp.names
        address = "" if request.origin is None else request.origin.address
        for program in self._programs():
            if address and address in {program, names.known_address(program)}:
                resource = f"{request.resource}/{request.subresource}".rstrip("/")
                right = f"{user.name.rpartition(':')[2]} cannot {request.verb} {resource}"
                now_s = self._environment.clock.now_s
                self.refusals.setdefault(f"{program} was refused: {right}", now_s)

    def _on_call_failed(self, endpoint: Endpoint) -> None:
        caller = endpoint.stack
        in_pod = caller.node is not caller
        if (in_pod or caller.name in self._programs()) and (call := FailedConnection.of(endpoint)):
            name = f"pod {caller.name.removeprefix('default/')}" if in_pod else caller.name
            self._calls.append((self._environment.clock.now_s, name, call))

    def _on_unknown_name(self, program: str, name: str) -> None:
        if program in self._programs():
            self._calls.append((self._environment.clock.now_s, program, name))

    def __len__(self) -> int:
        return len(self._calls)

    def lines(self) -> list[str]:
        """Return a line for each kind of failure: when, who called whom, and why it failed."""
        first = dict(self.refusals)
        counts: Counter[str] = Counter()
        for at_s, caller, call in self._calls:
            text = f"{caller} called {self._explained(call)}"
            first.setdefault(text, at_s)
            counts[text] += 1
        lines = [
            f"{at_s:9.3f} s  {text}" + (f" ({counts[text]} times)" if counts[text] > 1 else "")
            for text, at_s in first.items()
        ]
        more = len(lines) - _LINES_MAX
        return lines if more <= 0 else [*lines[:_LINES_MAX], f"             ... {more} more"]

    def _explained(self, call: FailedConnection | str) -> str:
        if not isinstance(call, str):
            return call.text(self._environment.records)
        reason = "no host has it, run a server for it with cluster.run_service"
        if "svc" in call.split(".")[2:]:
            reason = "there is no such Service"
        for namespace, service in self._environment.truth.objects("services"):
            # The name of a pod may come first, as in db-0.db.
            if re.fullmatch(rf"([^.]+\.)?{service}(\.{namespace}(\.svc.*)?)?", call):
                reason = f"the cluster's DNS had no such record of Service {service}.{namespace}"
        return f"{call}: no such name; {reason}"
