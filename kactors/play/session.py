"""A session of ``kactors play``, from the start to Ctrl-C or the end of a command."""

from __future__ import annotations

import os
import shlex
import signal
import sys
from pathlib import Path
from typing import Any, Final

import trio  # noqa: TID251 - live only

from kactors.console.safe_output import replace_file, report_unwritten
from kactors.console.terminal_text import say
from kactors.play.directory import PlayDirectory
from kactors.play.errors import CannotPlay
from kactors.play.pace import is_busy
from kactors.play.server import Opened, PlayServer
from kactors.play.start import play
from kactors.play.status_text import clock_of, line_of
from kactors.play.world_process import WorldSettings
from kactors.system import platforms

_LOOK_S: Final = 0.05
_UPDATE_S: Final = 0.5


class Session:
    """Runs a played cluster in a terminal.

    Args:
        data: the directory for the kubeconfig.
        command: a command to run; without one, the cluster runs until Ctrl-C.
        report: the file for the report at the end.
    """

    def __init__(
        self, data: Path, settings: WorldSettings, command: str | None, report: Path | None
    ) -> None:
        self._directory = PlayDirectory(data)
        self._settings = settings
        self._command = command
        self._report = report
        self._status = 0
        self._opened: Opened | None = None
        self._failure = ""

    def run(self) -> int:
        """Run until the end; return the exit status.

        Raises:
            KactorsError, OSError: the cluster cannot be started.
        """
        scenario = self._settings.opening.scenario
        masters, nodes = scenario.topology.masters, scenario.topology.nodes
        say(f"starting {masters} control plane nodes and {nodes} nodes ...")
        play(
            self._directory,
            self._settings,
            log=say,
            opened=self._set_opened,
            until=self._play,
        )
        if self._failure:
            raise CannotPlay(self._failure)
        return self._status

    def _set_opened(self, opened: Opened) -> None:
        self._opened = opened

    async def _play(self, server: PlayServer) -> None:
        """Serve the cluster until the session ends or a signal arrives, then write the report."""
        with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
            async with trio.open_nursery() as nursery:

                async def end() -> None:
                    """Stop the session when a signal arrives."""
                    async for _ in signals:
                        self._status = 0 if self._command is None else 130
                        nursery.cancel_scope.cancel()

                nursery.start_soon(end)
                await server.worlds.ready.wait()
                self._failure = server.worlds.failed
                if not self._failure:
                    for line in server.worlds.problems:
                        say(line)
                    self._print_welcome()
                    if self._command is None:
                        await self._watch(server)
                    else:
                        await self._execute(server, self._command)
                nursery.cancel_scope.cancel()
        if self._report is not None and not self._failure:
            await self._write_report(server, self._report)

    async def _write_report(self, server: PlayServer, path: Path) -> None:
        try:
            text = await server.command("report", {})
            await trio.to_thread.run_sync(replace_file, path, text)
        except (CannotPlay, OSError) as problem:
            report_unwritten(path, problem if isinstance(problem, OSError) else str(problem))
        else:
            say(f"report: {path}")

    def _print_welcome(self) -> None:
        opened = self._opened
        assert opened is not None, "the server says so before the cluster is ready"
        for note in self._settings.opening.notes:
            say(note)
        sys.stdout.write(f"kubeconfig: {opened.kubeconfig}\npage:       {opened.page}\n")
        sys.stdout.flush()
        if self._command is None:
            say("")
            say("In another terminal:")
            say(f"  export KUBECONFIG={shlex.quote(opened.kubeconfig)}")
            say("  kubectl get pods")
            say("  kactors play forward 10m    # also: back, stop, step, speed, fault, save")
            say("")

    async def _watch(self, server: PlayServer) -> None:
        """Display the virtual time until a signal arrives."""
        terminal = sys.stderr.isatty()
        while True:
            if terminal and server.worlds.now:
                sys.stderr.write(f"\r\x1b[K{line_of(server.worlds.now)}")
                sys.stderr.flush()
            await trio.sleep(_UPDATE_S)

    async def _execute(self, server: PlayServer, command: str) -> None:
        """Run a command; virtual time stops while it computes."""
        assert self._opened is not None, "see `_print_welcome`"
        environment = {
            **os.environ,
            "KUBECONFIG": self._opened.kubeconfig,
            "KACTORS_PLAY": str(self._directory.root),
        }
        process = await trio.lowlevel.open_process(
            ["/bin/sh", "-c", command], env=environment, start_new_session=True
        )
        try:
            async with trio.open_nursery() as nursery:

                async def look() -> None:
                    """Report periodically whether the command uses the CPU."""
                    looker = is_busy(process.pid)
                    while True:
                        server.worlds.send({"kind": "busy", "busy": next(looker)})
                        await trio.sleep(_LOOK_S)

                nursery.start_soon(look)
                status = await process.wait()
                nursery.cancel_scope.cancel()
            server.worlds.send({"kind": "busy", "busy": None})
        finally:
            platforms.signal_group(process.pid, signal.SIGTERM)  # what the command has left
        self._status = status if status >= 0 else 128 - status
        now: dict[str, Any] = server.worlds.now
        ending = f"exit status {self._status}"
        say(f"{command}: {ending} after {clock_of(now['now_s'])} of virtual time")
