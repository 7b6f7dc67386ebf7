"""Starts a played cluster: the simulation process and the server."""

from __future__ import annotations

import multiprocessing
from collections.abc import Awaitable, Callable
from typing import Any

from kactors.interpreter.preloading import preload
from kactors.play.directory import PlayDirectory
from kactors.play.server import Opened, PlayServer
from kactors.play.world_process import WorldSettings, run_world
from kactors.runtime.live import run


def play(
    directory: PlayDirectory,
    settings: WorldSettings,
    *,
    log: Callable[[str], None],
    opened: Callable[[Opened], None],
    until: Callable[[PlayServer], Awaitable[Any]],
) -> None:
    """Run an interactive simulated cluster until ``until`` returns.

    Args:
        directory: the directory for the kubeconfig.
        log: called with each log message.
        opened: called with the addresses when the server is ready.
        until: called with the server; the cluster ends when it returns.

    Raises:
        CannotPlay: another played cluster uses the directory.
        OSError, TlsError: the directory or the ports cannot be used.
    """
    server = PlayServer(directory, settings.authority, log)

    def simulate() -> None:
        server.leave_to_parent()
        run_world(directory.world, settings)

    preload()
    world = multiprocessing.get_context("fork").Process(target=simulate, daemon=True)
    world.start()  # before there is a second thread, which would not be copied

    try:
        run(server.run, opened, lambda: until(server))
    finally:
        world.kill()
        world.join()
