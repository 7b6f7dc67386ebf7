"""Under containerd users observe what `tests.node.programs.test_table` does in virtual time."""

import pytest

from tests.cluster.live.cri.conftest import facts_of
from tests.node.programs.table import EXPECTED

pytestmark = [pytest.mark.slow, pytest.mark.containers, pytest.mark.live]


@pytest.mark.nightly
@pytest.mark.parametrize("row", EXPECTED)
def test_containerd_gives_the_expected_observations(row, tmp_path_factory):
    assert facts_of("compared", tmp_path_factory)["rows"][row] == EXPECTED[row]
