"""Settings of a cluster: kept as JSON, compared, and refused where they contradict themselves."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.releases import DEFAULT_RELEASE
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.live.errors import ContradictingSettings, DataDirectoryBroken
from kactors.cluster.live.settings import LiveSettings, free_endpoints

KNOBS = st.dictionaries(
    st.sampled_from(["etcd.tick_seconds", "kubelet.events"]), st.booleans() | st.integers(1, 9)
)


@given(st.integers(1, 7), st.integers(0, 50), KNOBS)
def test_settings_survive_their_file(masters: int, nodes: int, knobs: dict[str, Any]) -> None:
    """The settings read are those that were written."""
    settings = LiveSettings(
        masters=masters, nodes=nodes, knobs=knobs, endpoints={"m1": "x:1"}, ip_families=["IPv6"]
    )
    assert LiveSettings.from_json(settings.to_json()) == settings


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"format": 1, "nobody": 2}', '{"format": 9}'])
def test_files_that_hold_something_else(text: str) -> None:
    with pytest.raises(DataDirectoryBroken):
        LiveSettings.from_json(text)


def test_hosts_and_processes() -> None:
    """A process for each master, and one for all nodes if there are any."""
    assert LiveSettings(masters=3, nodes=2).processes == ("m1", "m2", "m3", "nodes")
    assert LiveSettings(masters=1, nodes=2).hosts == ("m1", "n1", "n2")
    assert LiveSettings(masters=1, nodes=0).processes == ("m1",)


@pytest.mark.parametrize(("masters", "nodes"), [(0, 1), (8, 1), (3, -1)])
def test_sizes_that_cannot_be(masters: int, nodes: int) -> None:
    with pytest.raises(InvalidTopology):
        LiveSettings(masters=masters, nodes=nodes)


def test_the_same_again() -> None:
    """The same settings, or none, open the cluster; others raise an error with those it has."""
    settings = LiveSettings(masters=3, nodes=4, knobs={"kubelet.events": False})

    settings.check_same(masters=3, nodes=None, knobs={})
    settings.check_same(masters=None, nodes=4, knobs={"kubelet.events": False})

    with pytest.raises(ContradictingSettings, match="was created with masters 3, not 5"):
        settings.check_same(masters=5, nodes=4, knobs={})
    with pytest.raises(ContradictingSettings, match='with ip_families \\["IPv4"\\], not'):
        settings.check_same(masters=3, nodes=4, knobs={}, ip_families=["IPv6"])
    with pytest.raises(ContradictingSettings, match="knobs"):
        settings.check_same(masters=3, nodes=4, knobs={"kubelet.events": True})


def test_knobs_come_after_those_of_the_live_world() -> None:
    """Knobs that are set count, and the others are set for real disks."""
    topology = LiveSettings(knobs={"etcd.segment_bytes": 5}).topology
    assert topology.knobs_of("etcd")["segment_bytes"] == 5
    assert topology.knobs_of("etcd")["ahead_bytes"] > 0


def test_endpoints_are_distinct() -> None:
    endpoints = free_endpoints(20, "/some/where")
    assert len(set(endpoints)) == 20
    assert all(endpoint.startswith("127.0.0.1:") for endpoint in endpoints)


def test_a_file_without_a_release_is_of_1_36() -> None:
    fields = json.loads(LiveSettings(masters=1, nodes=0).to_json())
    assert fields.pop("kubernetes") == DEFAULT_RELEASE
    assert LiveSettings.from_json(json.dumps(fields)).topology.kubernetes == "1.36"
