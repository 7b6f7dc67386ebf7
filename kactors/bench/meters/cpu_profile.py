"""The CPU profile between ``startCollectingProfile`` and ``stopCollectingProfile``."""

import cProfile
from pathlib import Path

from kactors.bench.errors import BenchError
from kactors.bench.workloads.operations import StartProfile, StopProfile


class CpuProfile:
    """Profiles this process for a while, into a file that `pstats` reads."""

    def __init__(self) -> None:
        self._running: tuple[cProfile.Profile, Path] | None = None

    def switch(self, operation: StartProfile | StopProfile) -> None:
        """End the running profile, and begin another if the operation says so."""
        self.stop()
        if isinstance(operation, StartProfile):
            self._running = cProfile.Profile(), operation.file
            self._running[0].enable()

    def stop(self) -> None:
        """Write the profile, if one is running.

        Raises:
            BenchError: the file cannot be written.
        """
        running, self._running = self._running, None
        if running is None:
            return
        profile, file = running
        profile.disable()
        try:
            profile.dump_stats(file)
        except OSError as problem:
            raise BenchError(
                f"the profile {file} cannot be written: {problem.strerror}: change filePath"
            ) from problem
