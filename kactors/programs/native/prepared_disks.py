"""Disks that a command such as ``initdb`` has prepared, once for all worlds of a process.

The command runs in a simulation of its own, and the host always gets a copy of the result. So a run
is the same whether or not it was the first to ask.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from stat import S_ISREG
from types import SimpleNamespace
from typing import Any, Final

from kactors.evidence.notice import Notice
from kactors.programs.command import CommandLine, CommandText, read_command, strings_of
from kactors.programs.endings import last_output
from kactors.programs.errors import ProgramError
from kactors.programs.files.handover import Change
from kactors.programs.files.host_files import HostFiles
from kactors.programs.lives import ProgramHost
from kactors.programs.native.disk_copy import DiskCopy
from kactors.programs.native.executable_files import ExecutableFiles
from kactors.programs.native.keeper import check_available
from kactors.programs.native.machine_disk import HOME, MachineDisk
from kactors.programs.native.program import NativeProgram
from kactors.programs.python_command import begins_in_interpreter, parse
from kactors.runtime.sim import SimHost, Simulation
from kactors.storage.sim_disk import SimDisk
from kactors.transport.sim import SimNetwork

PREPARED: Final[dict[object, tuple[DiskCopy, list[Notice]]]] = {}
"""The disks and the limits that their commands have met, by all that they depend on."""

NEXT_STEP: Final = "kactors: next step"
"""The line that a script prints between its steps."""

_SECONDS_MAX: Final = 600
_WORD: Final = re.compile(r"[\w./+@-]+")


def prepare_disk(
    host: ProgramHost,
    command: CommandText,
    environment: Mapping[str, str],
    directory: str | os.PathLike[str] = "",
    steps: Sequence[str] = (),
) -> None:
    """Let a host begin with the files that a command leaves; see `WorldHost.prepare_disk`.

    Args:
        steps: for a script that the user has not written, the words with which the error of each
            step begins, in the place of the command. It prints `NEXT_STEP` between them.
    """
    if not isinstance(host.machine, SimHost):
        raise ProgramError(f"{host.name} is a live host: run the command yourself")
    environment = strings_of(environment, "prepare_disk")
    line = read_command(command, environment, directory)
    if begins_in_interpreter(line):
        parse(line)  # raises if there is no such program
    for warning in line.warnings("prepare_disk"):
        HostFiles.of(host.machine).report(warning)
    disk = MachineDisk.of(host.machine)
    if disk.folders or disk.image:
        raise ProgramError(
            f"{host.name} has its files already: call prepare_disk before its first executable runs"
        )
    disk.directory_for(line.directory)
    variables = {**environment, **line.assigned}
    text = " ".join((*line.words, *variables.values()))
    versions = tuple(_versions(text, disk.start / line.directory))
    place = host.name, disk.start, line.directory
    check_available()
    ExecutableFiles.of(host.machine)
    changes = HostFiles.of(host.machine).handover.take_changes()
    key = (disk.prepared_by, place, line.words, *variables.items(), versions, changes)
    if key not in PREPARED:
        PREPARED[key] = _run_alone(host.name, disk, line, environment, changes, steps)
    disk.prepared_by, (disk.prepared, limits) = key, PREPARED[key]
    for limit in limits:
        host.machine.report_limit(limit)


def _versions(text: str, start: Path) -> Iterator[tuple[int, int]]:
    """Yield the time and the size of each file of the machine that a text names."""
    for word in _WORD.findall(text):
        with suppress(OSError):  # most words name no file
            if S_ISREG((about := (start / word.removeprefix(f"{HOME}/")).stat()).st_mode):
                yield about.st_mtime_ns, about.st_size


def _run_alone(
    name: str,
    before: MachineDisk,
    line: CommandLine,
    environment: Mapping[str, str],
    changes: tuple[Change, ...],
    steps: Sequence[str],
) -> tuple[DiskCopy, list[Notice]]:
    """Run a command on a host without neighbors; return its disk and the limits that it has met."""
    with closing(Simulation(0, timing="ideal")) as simulation:
        network = SimNetwork(simulation.kernel, 0)
        machine = simulation.add_host(name, disk=SimDisk(seed=0, host=name))
        machine.network = network.streams(machine)
        disk = MachineDisk.of(machine)
        disk.start, disk.prepared = before.start, before.prepared
        disk.other_folders = before.other_folders
        host: Any = SimpleNamespace(name=name, machine=machine)
        program = NativeProgram(host, "prepare_disk", line, environment, None, {})
        program.on_output = lambda _: None  # or only the first world would show it
        machine.start()
        files, address = ExecutableFiles.of(machine), network.tcp.names.address(name)
        files.apply(disk.boot(machine, address, 0), changes)
        machine.spawn(program.live)
        has_ended = simulation.run_until(lambda: bool(program.exits), timeout=_SECONDS_MAX)
        steps = steps or [f"{shlex.join(line.words)!r}, which prepares the disk of {name},"]
        *finished, output = program.output.split(f"{NEXT_STEP}\n", len(steps) - 1)
        subject = steps[len(finished)]
        if not has_ended:
            raise ProgramError(
                f"{subject} has not ended within {_SECONDS_MAX} virtual seconds: it has to stop "
                f"the servers that it starts, and cannot reach other hosts.\n{output}"
            )
        if (end := program.exits[0]).status:
            details = end.error or last_output(output)
            raise ProgramError(f"{subject} has exited with status {end.status}:\n{details}")
        disk.end_tracers()
        folder = disk.folders[-1]
        if changed := folder.changed_mounts():
            raise ProgramError(
                f"{subject} has written to {changed[0]}, which is not a part of the disk that can "
                "be kept: use a folder of the host, such as /var/lib/data"
            )
        files.is_kept = False  # or the end of this simulation would make a second copy
        copy = DiskCopy.of(folder.path, address)
        return copy, list(simulation.limits_met)
