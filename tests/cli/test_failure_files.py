"""Files of failures: there as soon as a failure is found, and one for each kind."""

from pathlib import Path

import attrs
import pytest

from kactors.search.failure_files import FailureFiles, file_name
from tests.scenario.report.test_campaign_page import run


def failure(seed: int, signature: str = "goal: x") -> object:
    """Return a run that failed, with its files."""
    return attrs.evolve(run("a-b", seed, signature), source=f"seed {seed}", page="<p>")


def test_the_first_run_of_a_kind_is_written_at_once(tmp_path: Path) -> None:
    """Others that fail alike are not; a run that held has no files."""
    files = FailureFiles(tmp_path / "new" / "folder")
    assert files.add(failure(7))  # type: ignore[arg-type]
    path = tmp_path / "new" / "folder" / "a_b_7_goal_x.py"
    assert path.read_text() == "seed 7"
    assert path.with_suffix(".html").read_text() == "<p>"
    assert not files.add(failure(8))  # type: ignore[arg-type]
    assert not files.add(run("a-b", 9))
    assert len(list(path.parent.glob("[!.]*"))) == 2


def test_the_first_seed_takes_the_place_of_one_that_was_done_sooner(tmp_path: Path) -> None:
    files = FailureFiles(tmp_path)
    files.add(failure(7))  # type: ignore[arg-type]
    assert files.keep(failure(3)) == tmp_path / "a_b_3_goal_x.py"  # type: ignore[arg-type]
    assert files.keep(failure(3)) == tmp_path / "a_b_3_goal_x.py"  # type: ignore[arg-type]
    names = sorted(path.name for path in tmp_path.iterdir())
    assert names == ["a_b_3_goal_x.html", "a_b_3_goal_x.py"]


def test_long_signatures_that_differ_at_their_end_have_two_names() -> None:
    """Short ones are kept as they are."""
    long = "liveness: the cluster did not settle because of the deployment "
    assert file_name("a", 1, long + "web") != file_name("a", 1, long + "api")
    assert file_name("zone-loss", 1, "goal: Up!") == "zone_loss_1_goal_up"


def test_a_long_signature_is_cut_between_words() -> None:
    name = file_name("a", 1, "durability: a vote that a member has sent survives its restart")
    assert name.startswith("a_1_durability_a_vote_that_a_has_sent_survives_its_restart_")


def test_a_folder_that_cannot_be_written_costs_one_warning(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The failures are known all the same."""
    (tmp_path / "file").write_text("")
    files = FailureFiles(tmp_path / "file")
    assert files.add(failure(1))  # type: ignore[arg-type]
    assert files.keep(failure(0)) is None  # type: ignore[arg-type]
    assert files.add(failure(1, "goal: y"))  # type: ignore[arg-type]
    assert capsys.readouterr().err.count("Error: cannot write") == 1
