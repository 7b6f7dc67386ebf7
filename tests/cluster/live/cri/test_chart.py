"""A chart with a web server, a database, a job and an ingress works on real containers."""

from pathlib import Path

import pytest
import trio  # noqa: TID251 - containers are live

from tests.cluster.live.cri.chart import main
from tests.cluster.live.cri.conftest import containers_alone, state_after, state_of_machine

pytestmark = [pytest.mark.slow, pytest.mark.containers, pytest.mark.live]


@pytest.mark.nightly
def test_a_chart_is_installed_upgraded_and_served_without_a_node(tmp_path: Path) -> None:
    with containers_alone():
        before = state_of_machine(tmp_path)
        seen = trio.run(main, tmp_path)
        assert seen["ordered"] == "Good morning, 1 orders"
        assert seen["upgraded"] == "Good evening, 2 orders"
        assert seen["served again"] == "Good evening, 2 orders"  # the volume went along
        assert state_after(tmp_path, before) == before
