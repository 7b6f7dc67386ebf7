"""Tests of docs/reference/json.md: it has every field that commands write, and no other."""

import re
from pathlib import Path
from typing import Any

import attrs
import pytest

from benchmarks.report import Report, Row
from kactors.bench.data_items import as_data_items
from kactors.checking.linearizability import check
from kactors.cluster.live.events import EVENT_NAMES
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.verdict import Judgement
from kactors.operators import Perturbation
from kactors.operators.results.report import as_json as perturb_json
from kactors.resilience.check import Check
from kactors.resilience.repository.outcome import Outcome
from kactors.scenario.corpus.campaign import as_json as corpus_json
from kactors.scenario.runner.run import run
from kactors.search.campaign import Campaign
from kactors.search.replay_file import Explanation, SavedFailure
from kactors.search.runner import Runner
from kactors.search.saved_runs import Replayed, Smaller
from kactors.testing.history_files import outcome_json
from kactors.testing.maelstrom.report import as_json as maelstrom_json
from kactors.testing.mutants.report import as_json as mutants_json
from kactors.testing.raft.report.hunt_report import as_json as raft_json
from kactors.testing.raft.report.hunt_report import states_json
from kactors.testing.stores.report import as_json as store_json
from tests.resilience.releases import Web
from tests.scenario.tiny import quick

pytestmark = pytest.mark.slow

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "json.md"
_NAMES = re.compile(r"`([a-z_A-Z]+)`")


def documented(command: str) -> set[str]:
    """Return the fields in the table below a command's heading."""
    sections = re.split(r"^## ", PAGE.read_text(encoding="utf-8"), flags=re.MULTILINE)
    (section,) = [section for section in sections if command in section.partition("\n")[0]]
    rows = re.findall(r"^\| (`.*?) \|", section, re.MULTILINE)
    return {name for row in rows for name in _NAMES.findall(row)}


@pytest.fixture(scope="module")
def written() -> dict[str, dict[str, Any]]:
    """Return an object of each command that can be had without much work."""
    outcome, _ = run(quick())
    return {
        "`kactors run`": outcome.as_json(),
        "A chart or manifests": Check(events=()).run(Web().objects).as_json(),
        "A repository": Outcome(
            root="",
            top=Path(),
            previous="",
            entries=(),
            warnings=(),
            acceptance=Acceptance(),
            strict=False,
        ).as_json(),
        "other saved failures": Replayed(Campaign(), Explanation(""), ()).as_json(
            SavedFailure(PAGE, {})
        ),
        "`kactors maelstrom`": maelstrom_json(Campaign(), None, 0.0),
        "`kactors hunt`": Campaign().as_json(1.0),
        "`kactors perturb`": perturb_json("", 0, Perturbation("", {}, ()), ()),
        "`kactors shrink`": {**attrs.fields_dict(Smaller), "file": ""},
        "`kactors check`": outcome_json(check(()), 0.0),
        "`kactors raft hunt`": raft_json(Campaign(), Runner(jobs=1), 1, "", tests_all=True)
        | states_json(Campaign(), frozenset()),
        "`kactors store`": store_json(Campaign(), None, 0.0),
        "`kactors mutants`": mutants_json((), 0),
        "`kactors corpus`": corpus_json((), 0),
        "`kactors bench scheduler`": as_data_items(()),
        "Benchmarks": Report("x", {}, [Row("x", 1.0, "s")]).as_json(),
    }


def test_the_page_has_the_fields_that_commands_write(written: dict[str, dict[str, Any]]) -> None:
    verdict = documented("The verdict")
    assert verdict == set(Judgement("held").as_json())
    for command, found in written.items():
        assert documented(command) - verdict == set(found) - verdict, command


def test_the_page_has_the_fields_of_what_is_listed(written: dict[str, dict[str, Any]]) -> None:
    """Fields that are lists of objects are spelled out in braces."""
    (goal,) = written["`kactors run`"]["goals"]
    text = PAGE.read_text(encoding="utf-8")
    (said,) = re.findall(r"^\| `goals` \| `\[\{(.*?)\}\]`", text, re.MULTILINE)
    assert said.split(", ") == list(goal)


def test_the_page_has_every_event_of_a_live_cluster() -> None:
    text = PAGE.read_text(encoding="utf-8")
    for event, name in EVENT_NAMES.items():
        fields = ", ".join(f"`{field.name}`" for field in attrs.fields(event))
        assert f"| `{name}` | {fields} |" in text
