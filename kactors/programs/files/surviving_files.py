"""Warns when a Python program relies on real files, which escape power failures."""

from __future__ import annotations

import os
from functools import partial
from typing import Any, Final
from weakref import WeakKeyDictionary

from kactors.evidence.notice import Notice
lazy from kactors.programs.processes.process import Process
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

_written: Final[WeakKeyDictionary[object, dict[str, bool]]] = WeakKeyDictionary()
"""For each host, the paths that its programs have written, and whether the power failed since."""


def note_open(process: Process, path: Any, mode: str) -> None:
    """Record that a program has opened a file; warn if it reads one that has escaped a fault."""
    host, name = process.host, os.fsdecode(path)
    if process.files.host and not (name.startswith("/") and process.files.host.shares(name)):
        return
    if "w" not in mode and ("r" in mode or "+" in mode) and _written.get(host, {}).get(name):
        # A function may keep the records of its test there, which can then read this limit.
        files = process.files.host if process.is_command else None
        report = files.report if files else host.report_limit
        text = (
            f"The Python program {process.name} read a file that it had written before a power "
            "failure; the file is one of the machine, such as those in pytest's tmp_path, and "
            "loses nothing, which can hide a missing fsync. Let it write to a path of its host, "
            "such as one in /var/lib."
        )
        report(Notice("not-simulated", text, feature="shared-files", of=process.name))
    if not set(mode).isdisjoint("wax+"):
        if host not in _written:
            _written[host] = {}
            host.on_crash.append(partial(_note_crash, process.stack, _written[host]))
        if "w" in mode or "x" in mode or name not in _written[host]:  # or the old content stays
            _written[host][name] = False


def _note_crash(stack: TcpStack, paths: dict[str, bool]) -> None:
    if not stack.answers:  # otherwise only the processes have died, and the page cache stays
        paths.update(dict.fromkeys(paths, True))
