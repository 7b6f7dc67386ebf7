"""The case of a cause and a seed, and its run."""

import json
from importlib import import_module
from pathlib import Path
from typing import Any

import attrs
from click.testing import CliRunner

from kactors.cli.main import main
from tests.scenario.why.planted.distractions import distract
from tests.scenario.why.planted.document import Document, Spot
from tests.scenario.why.planted.draft import Cause, Draft


def causes_of(half: str) -> list[Cause]:
    """Return the causes of the half ``first`` or ``second``, which only this call imports."""
    causes = import_module(f"{__package__}.{half}_half").CAUSES
    return [causes[name] for name in sorted(causes)]


@attrs.frozen
class Case:
    """A scenario that fails, its twin that passes, and the right explanation."""

    file_name: str
    seed: int
    text: str
    twin_text: str
    spots: list[Spot]
    patterns: list[str]
    wrong_patterns: list[str]
    remedies: list[tuple[str, str]]
    #: The earliest time of the failure; None if the workload does not come up.
    fails_from_s: int | None


def case_of(cause: Cause, seed: int) -> Case:
    draft = Draft(cause, seed)
    cause.plant(draft)
    distract(draft)
    scenario = draft.scenario()
    document = Document(scenario)
    return Case(
        file_name=f"case-{seed}.yaml",
        seed=seed,
        text=document.text,
        twin_text=Document(scenario, twin=True).text,
        spots=document.spots,
        patterns=draft.patterns,
        wrong_patterns=draft.wrong_patterns,
        remedies=draft.remedies,
        fails_from_s=draft.at_s if draft.comes_up else None,
    )


@attrs.frozen
class Run:
    """The JSON document of a run, which is empty after an error, and the printed text."""

    document: dict[str, Any]
    output: str


def run_case(case: Case, folder: Path, *, twin: bool = False) -> Run:
    """Write a case or its twin into a folder, and run it as ``kactors run`` does."""
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / (f"twin-{case.file_name}" if twin else case.file_name)
    path.write_text(case.twin_text if twin else case.text)
    answer = path.with_suffix(".json")
    answer.unlink(missing_ok=True)
    options = [f"--seed={case.seed}", f"--json={answer}", f"--replays={folder / 'replays'}"]
    result = CliRunner().invoke(main, ["run", str(path), *options], catch_exceptions=False)
    written = answer.read_text() if answer.exists() else ""
    return Run(json.loads(written or "{}"), result.output)
