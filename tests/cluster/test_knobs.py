"""Knobs: each is a field of a component's configuration, with its default; values are checked."""

from typing import Any, ClassVar

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import User
from kactors.client.config import ClientConfig
from kactors.cluster.cloud import cloud_api, launched
from kactors.cluster.components import NodeLifecycleTimes, masters, nodes
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.knobs import COMPONENTS, KNOBS
from kactors.cluster.plan import Blueprint, RequestLimit
from kactors.cluster.topology import Topology
from tests.seeds import usually


def built(knobs: dict[str, Any]) -> int:
    """Set up every component of a small cluster in a cloud; return on how many hosts."""
    topology = Topology.of(masters=1, nodes=1, cloud=True, knobs=knobs)
    blueprint = Blueprint(topology, TokenAuthority.from_seed(1), launched(topology))
    blueprint.check_knobs()
    return sum(1 for made in (masters, nodes, cloud_api) for _ in made(blueprint))


@pytest.mark.parametrize("name", KNOBS)
def test_a_knob_is_a_field_of_a_components_configuration(name: str) -> None:
    """Its default is the component's, and of the kind of its extremes."""
    knob = KNOBS[name]
    kinds = {type(value) for value in (*knob.extremes, knob.default)}
    assert len(kinds - {type(None)}) == 1, kinds


def test_storms_turn_knobs_of_every_component_but_endpoints_and_timing() -> None:
    assert set(COMPONENTS) - {"endpoints", "timing"} == {name.partition(".")[0] for name in KNOBS}


@pytest.mark.slow
@settings(max_examples=usually(5, nightly=60), deadline=None)
@given(st.fixed_dictionaries({}, optional={
    name: st.sampled_from((knob.default, *knob.extremes)) for name, knob in KNOBS.items()
}))  # fmt: skip
def test_extremes_go_together(knobs: dict[str, Any]) -> None:
    """Any choice of extremes is one that all components accept."""
    assert built(knobs) == 3


@pytest.mark.parametrize(
    ("knob", "value", "said"),
    [
        ("etcd.tick_seconds", "fast", r"is 'fast': give something like 0.1 or 0.05 or 0.3"),
        ("etcd.tick_seconds", 0.0, "etcd.tick_seconds = 0.0 is refused: .* give at least 1"),
        ("kubelet.detailed_events", "false", "'false' is refused: give true or false"),
        ("kubelet.lease_seconds", -1, "is -1: give a finite number of at least 0"),
        ("kubelet.lease_seconds", 0, "kubelet.lease_seconds = 0 is refused"),
        ("election.renew_deadline", 20.0, "give more than renew_deadline"),
        ("client.page_size", 0, "client.page_size = 0 is refused"),
        ("cloud.failure", 1.5, "cloud.failure = 1.5 is refused: .* from 0 to 1"),
        ("cloud.seconds", (2.0, 1.0), "give the shortest and the longest time"),
        ("scheduler.ties", "last", "use 'first' or 'random'"),
        ("node-lifecycle.grace.no_such", 1, "node-lifecycle.grace.no_such = 1 is refused"),
        ("node-lifecycle.monitor_period", 0, "node-lifecycle.monitor_period = 0 is refused"),
        ("node-lifecycle.no_such", 1, "give one of node-lifecycle.grace, node-lifecycle.rates"),
        ("timing.scale", "slow", "timing.scale = 'slow' is refused: give a number of at least 0"),
        ("timing.quick", "yes", "timing.quick = 'yes' is refused: give true or false"),
        ("no_such.x", 1, "begin it with one of etcd, apiserver"),
    ],
)
def test_what_is_refused_is_said_with_a_remedy(knob: str, value: Any, said: str) -> None:
    """The message names the knob, the value, and what to give instead."""
    with pytest.raises(InvalidTopology, match=said):
        built({knob: value})


def test_a_field_of_a_field_can_be_turned() -> None:
    """Such as one of the times of the node lifecycle controller; the others stay."""
    topology = Topology.of(knobs={"node-lifecycle.grace.monitor": 25.0})
    blueprint = Blueprint(topology, TokenAuthority.from_seed(1))

    times = blueprint.configured("node-lifecycle", NodeLifecycleTimes)

    assert (times.grace.monitor, times.grace.startup) == (25.0, 60.0)


class Noting(Blueprint):
    """Notes the limits of each component's client."""

    noted: ClassVar[dict[str, tuple[float, int]]] = {}

    def client_of(
        self, user: User, limit: RequestLimit | None = None, master: str = ""
    ) -> ClientConfig:
        """Return the configuration, and note the limits in it."""
        config = super().client_of(user, limit, master)
        self.noted[user.name] = (config.qps, config.burst)
        return config


@pytest.mark.parametrize("knobs", [{}, {"client.qps": 7.0, "client.burst": 8}])
def test_components_make_as_many_requests_as_upstreams(knobs: dict[str, Any]) -> None:
    """Each has a default of its own, and one knob turns all."""
    Noting.noted.clear()
    topology = Topology.of(masters=1, nodes=1, cloud=True, knobs=knobs)
    blueprint = Noting(topology, TokenAuthority.from_seed(1), launched(topology))
    for made in (masters, nodes):
        assert [*made(blueprint)]
    expected = {
        "system:kube-scheduler": (50.0, 100),
        "system:kube-controller-manager": (20.0, 30),
        "system:cloud-controller-manager": (20.0, 30),
        "system:kube-proxy": (5.0, 10),
        "system:node:n1": (50.0, 100),
    }
    found = {name: Noting.noted[name] for name in expected}
    assert found == (dict.fromkeys(expected, (7.0, 8)) if knobs else expected)
