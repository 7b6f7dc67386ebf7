"""The page of many runs."""

from pathlib import Path
from typing import Any

import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.faults import FAULTS
from kactors.faults.injector import Counts
from kactors.scenario.report import draw_campaign
from kactors.scenario.runner.run_environment import SHARED
from kactors.search.campaign import Campaign
from kactors.search.run_summary import Run
from tests.scenario.report.test_page import Nesting


def run(scenario: str, seed: int, signature: str = "", **more: Any) -> Run:
    """Return a run that was never run."""
    fields: dict[str, Any] = {
        "text": f"what <was> seen with seed {seed}" if signature else "",
        "replay": f"kactors-1:{seed}:{scenario}:1:abc",
        "source": "",
        "digest": "",
        "virtual_s": 100.0,
        "wall_s": 2.0,
        "faults": {},
        "probes": {},
    }
    return Run(scenario=scenario, seed=seed, signature=signature, **{**fields, **more})


def campaign(*runs: Run) -> Campaign:
    """Return a campaign of these."""
    made = Campaign(alike=SHARED)
    for run in runs:
        made.add(run)
    return made


def test_the_page_is_html_that_needs_nothing_else() -> None:
    """Elements are closed by those who opened them, and nothing is fetched."""
    page = draw_campaign(campaign(run("a", 0), run("a", 1, "goal: x"), run("b", 1)), 10.0)
    parser = Nesting()
    parser.feed(page)
    parser.close()
    assert parser.open == []
    assert "http" not in page.replace("http-equiv", "")


def test_a_cell_for_each_run_stands_below_its_seed() -> None:
    """Those that held are one path; one that did not tells why; one that is missing is blank."""
    page = draw_campaign(
        campaign(run("a", 5), run("a", 7), run("b", 5), run("b", 6, "goal: x"), run("b", 7)), 10.0
    )
    assert 'd="M0.00 3h332.33v14h-332.33zM666.67 3h332.33v14h-332.33z"' in page
    assert "<title>seed 6: goal: x</title>" in page
    assert "2 of 2 held" in page
    assert "2 of 3 held" in page


def test_failures_are_told_once_each_with_their_replay() -> None:
    made = campaign(run("a", 1, "goal: x"), run("a", 2, "goal: x"), run("b", 3, "goal: y"))
    first, _ = made.failures.values()
    first.file, first.shrunk_faults = Path("replays/a.py"), 1
    page = draw_campaign(made, 10.0)
    assert "✗ violated" in page
    assert "0 of 3 runs held" in page
    assert "a, seed 1, 2 runs from 1 cluster boot, 1 fault left" in page
    assert "kactors replay replays/a.py" in page
    assert "b, seed 3, 1 run<" in page
    assert "kactors replay kactors-1:3:b:1:abc" in page
    assert "what &lt;was&gt; seen with seed 1" in page
    assert "seen with seed 2" not in page


def test_each_kind_of_fault_that_was_planned_has_a_row() -> None:
    """One without any effect is reported as such; the kinds that were not planned are one line."""
    faults = {"Cut": Counts(1200, 1100, 1000), "Ring": Counts(3, 2, 0), "Loss": Counts(0, 0, 0)}
    page = draw_campaign(campaign(run("a", 0, faults=faults)), 10.0)
    assert "1,000 with effect, 1,100 started, 1,200 planned" in page
    assert "✗ never had an effect: 0 with effect, 2 started, 3 planned" in page
    assert page.count("✗ never had an effect") == 1
    assert "1 of 2 planned kinds of faults had an effect" in page
    assert f"{len(FAULTS) - 2} other kinds of faults were not planned" in page
    assert ">Loss</b>" not in page


def test_rare_probes_are_counted_apart_from_those_that_were_never_hit(monkeypatch) -> None:
    monkeypatch.setattr("kactors.runtime.probes._rare", {"d: unlikely": None})
    page = draw_campaign(campaign(run("a", 0, probes={"c: missed": 0, "d: unlikely": 0})), 10.0)
    assert page.count("probes never hit: 1") == 2
    assert "they are rare: 1</summary>d: unlikely" in page


def test_probes_that_were_never_hit_are_one_line() -> None:
    probes = {"b: reached": 4000, "c: missed": 0, "d: missed": 0}
    page = draw_campaign(campaign(run("a", 0, probes=probes)), 10.0)
    assert "probes never hit: 2</summary>c: missed, d: missed" in page
    assert ">4,000<" in page
    assert "probes never hit: 2" in page


@pytest.mark.parametrize(
    ("complete", "signature", "verdict"),
    [(True, "", "✓ held"), (False, "", "○ inconclusive"), (False, "goal: x", "✗ violated")],
)
def test_a_verdict_is_given_for_the_whole(complete: bool, signature: str, verdict: str) -> None:
    """An incomplete campaign has not held."""
    made = campaign(run("a", 0, signature))
    made.complete = complete
    assert verdict in draw_campaign(made, 10.0)


def test_a_campaign_without_runs_can_be_drawn() -> None:
    made = Campaign(complete=False)
    assert "0 of 0 runs had no violation" in draw_campaign(made, 0.0)


def test_equal_campaigns_have_equal_pages() -> None:
    one, other = run("a", 0), run("b", 1, probes={"p": 1})
    assert draw_campaign(campaign(one, other), 1.0) == draw_campaign(campaign(other, one), 1.0)


def test_the_facts_of_a_campaign_are_escaped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Campaign, "exact_reasons", {"of <lambda>": 1})
    assert "because of &lt;lambda&gt;" in draw_campaign(campaign(run("a", 1)), 10.0)


def test_the_title_of_a_hunt_with_only_accepted_failures_agrees_with_its_verdict():
    known = Campaign(acceptance=Acceptance.of(["violation"]))
    known.add(Run(scenario="shop", seed=0, signature="lost", text="an order was lost"))

    assert "No new violation in 1 run</h1>" in draw_campaign(known, 1.0)


def test_the_page_begins_with_its_findings() -> None:
    """They are in the header, where the box is not cut down to a few lines as that of a run is."""
    page = draw_campaign(campaign(run("a", 0, "goal: x"), run("a", 1, "goal: x")), 10.0)
    assert '</h1><ol class="violations"><li><b>goal: x</b>' in page
