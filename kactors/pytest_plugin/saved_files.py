"""The files of a test that has failed: its HTML report, and its replay file."""

import os
from pathlib import Path
from shlex import quote

import pytest

from kactors.operators.scripted.records import Run
from kactors.operators.scripted.source import TEMPORARY, PytestSource
from kactors.pytest_plugin.run import node_id_of
from kactors.search.replay_file import source_text


def saved_files(item: pytest.Item, folder: Path, run: Run) -> list[str]:
    """Write the files of a failure; return lines that name them, or say why they are missing."""
    name = "".join(c if c.isalnum() or c in "-_." else "-" for c in item.nodeid)[-150:]
    page, file = folder / f"{name}.html", folder / f"{name}.json"
    schedule = run.schedule if run.replay.kept is None else run.replay
    text = source_text(PytestSource(node_id_of(item)), schedule, run.signature, run.message)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")
        if run.facts.html:
            page.write_text(run.facts.html, encoding="utf-8")
    except OSError as problem:
        reason = f"{problem.strerror}: {problem.filename}"
        return [f"Report: not written, {reason}; name another directory with --kactors-replays"]
    if TEMPORARY in os.environ:
        return []
    return [
        *[f"Report: {page}"] * bool(run.facts.html),
        f"Replay: kactors replay {quote(str(file))}",
    ]
