"""A client that overloads the API."""

import re
from collections.abc import Callable
from functools import partial
from typing import Final

from kactors.api.errors import AlreadyExists, Forbidden
from kactors.client.controller import Controller, ControllerContext
from kactors.client.errors import TerminalError
from kactors.cluster.custom_controllers import CustomController
from kactors.runtime import current_time
from kactors.scenario.clients import config_map
from kactors.scenario.errors import InvalidScenario

_NAMESPACE: Final = "default"
#: The pause between two looks whether scenario time has begun.
_LOOK_S: Final = 0.25


class NoisyClient(Controller):
    """Writes ConfigMaps continuously with several writers.

    Args:
        context: the context of the controller.
        writers: the number of concurrent requests.
        pause_s: the pause between two requests of one writer.
        start_s, until_s: the time of the first write, and of the end; None for no end.

    Attributes:
        scenario_time: returns the time of the scenario, or None before it has begun. Outside of
            scenarios, the time counts from the client's start.
        on_forbidden: called with an explanation if the client's first write is forbidden.
    """

    def __init__(
        self,
        context: ControllerContext,
        *,
        writers: int,
        pause_s: float,
        start_s: float = 0.0,
        until_s: float | None = None,
    ) -> None:
        super().__init__(context)
        self.workers = writers  # type: ignore[misc]  # a constant of other controllers
        started = current_time()
        self.scenario_time: Callable[[], float | None] = lambda: current_time() - started
        self.on_forbidden: Callable[[str], None] = lambda _: None
        self._pause_s = pause_s
        self._start_s, self._until_s = start_s, until_s
        self._count = 0
        self._has_written = False

    def setup(self) -> None:
        """Start the writers."""
        prefix = re.sub("[^a-z0-9-]", "-", self.name.lower())  # the keys name ConfigMaps
        for number in range(self.workers):
            self.queue.add(f"{prefix}-{number}".lstrip("-"))

    async def reconcile(self, key: str) -> float | None:
        """Write once if it is time; return the pause.

        Raises:
            TerminalError: the client has no right to write.
        """
        now_s = self.scenario_time()
        if now_s is None or now_s < self._start_s:
            return _LOOK_S if now_s is None else self._start_s - now_s
        if self._until_s is not None and now_s >= self._until_s:
            return None
        try:
            await self._write_config_map(key)
        except Forbidden as refusal:
            if self._has_written:
                raise
            text = (
                f"{self.name} may not write: {refusal}: bind its service account to a role that "
                f"may create and update configmaps in the namespace {_NAMESPACE}"
            )
            self.on_forbidden(text)
            raise TerminalError(text) from refusal
        self._has_written = True
        return self._pause_s

    async def _write_config_map(self, key: str) -> None:
        maps = self.client.resource("configmaps")
        self._count += 1
        written = config_map(key, count=str(self._count))
        try:
            await maps.create(written)
        except AlreadyExists:
            await maps.update(written)


def noisy_client(
    name: str = "noisy-client",
    *,
    writers: int = 10,
    pause_s: float = 0.05,
    service_account: str = "",
    start_s: float = 0.0,
    until_s: float | None = None,
) -> CustomController:
    """Return a client that overloads the API, for a scenario's ``controllers``.

    Args:
        name: the name of the client and of its host.
        writers: the number of concurrent requests.
        pause_s: the pause between two requests of one writer.
        service_account: the service account, as ``namespace/name``. By default it is an
            administrator, whose requests apiservers never queue or reject. If it may not write
            ConfigMaps, the run ends with an error.
        start_s: the time of the first write.
        until_s: the time at which the client stops; at the end of the run by default.

    Raises:
        InvalidScenario: a number is out of range.
    """
    if writers < 1 or not (
        pause_s >= 0 and start_s >= 0 and (until_s is None or until_s > start_s)
    ):
        raise InvalidScenario(
            f"{name} cannot write: give at least one writer, pause_s and start_s of at least 0, "
            "and until_s after start_s"
        )
    factory = partial(
        NoisyClient, writers=writers, pause_s=pause_s, start_s=start_s, until_s=until_s
    )
    return CustomController(factory, name=name, service_account=service_account)
