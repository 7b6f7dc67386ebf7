"""The benchmark of the time until planted bugs are found."""

from pathlib import Path

import pytest

from benchmarks.planted_bugs import Tree, hunt


@pytest.mark.slow
def test_a_checkout_needs_no_environment_of_its_own(tmp_path):
    for name in ("kactors", "tests"):
        (tmp_path / name).symlink_to(Path(__file__).parents[2] / name)
    is_found, _, _ = hunt("mutants", "vote-given-twice", Tree(tmp_path), seed=0, budget_s=30)
    assert is_found
