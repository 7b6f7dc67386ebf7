"""The files of a test that has failed: its HTML report, and its replay file."""

import os
from pathlib import Path

import pytest

from kactors.operators.scripted.records import Run
from kactors.operators.scripted.source import TEMPORARY, PytestSource
from kactors.pytest_plugin.run import node_id_of
from kactors.safe_output import replace_file, shell_command
from kactors.search.replay_file import source_text


def saved_files(item: pytest.Item, folder: Path, run: Run) -> list[str]:
    """Write the files of a failure; return lines that name them, or say why they are missing."""
    name = "".join(c if c.isalnum() or c in "-_." else "-" for c in item.nodeid)[-150:]
    page, file = folder / f"{name}.html", folder / f"{name}.json"
    schedule = run.schedule if run.replay.kept is None else run.replay
    text = source_text(PytestSource(node_id_of(item)), schedule, run.signature, run.message)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        replace_file(file, text)
        if run.facts.html:
            replace_file(page, run.facts.html)
    except OSError as problem:
        reason = f"{problem.strerror}: {folder}"
        return [f"Report: not written, {reason}; name another directory with --kactors-replays"]
    if TEMPORARY in os.environ:
        return []
    return [
        *[f"Report: {page}"] * bool(run.facts.html),
        f"Replay: {shell_command('kactors', 'replay', file)}",
    ]
