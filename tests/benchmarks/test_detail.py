"""The comparison of the levels of detail objects when their verdicts disagree."""

import pytest
from click.testing import CliRunner

from benchmarks import detail
from tests.scenario.tiny import LINES

pytestmark = pytest.mark.slow

#: Holds only at ``exact``, as if ``fast`` had a bug.
DISAGREEING = f"""{LINES}
import attrs
from kactors.scenario import Predicate


@attrs.frozen(repr=False)
class IsExact(Predicate):
    def missing(self, view):
        return "" if view.cluster.topology.detail == "exact" else "it is not exact"


SCENARIO = attrs.evolve(SCENARIO, goals=(Eventually("exact", IsExact(), within=1, baseline=True),))
"""


def test_a_verdict_that_differs_is_named_with_its_seed(tmp_path):
    (tmp_path / "tiny.py").write_text(DISAGREEING)

    done = CliRunner().invoke(detail.main, [f"--scenario={tmp_path}/tiny.py", "--seeds=1"])

    assert done.exit_code == 1
    assert "tiny, seed 0: violated" in done.output
    assert "at fast, held at exact" in done.output
