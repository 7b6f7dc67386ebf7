"""Two ends of a scenario, compared."""

from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import attrs
import pytest

from kactors.scenario import Eventually, Ready, Scenario, Topology
from kactors.scenario.comparison import (
    Comparison,
    Difference,
    End,
    EndObserver,
    Group,
    compare,
    differences,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.oracle import Scene

PROGRAM = f"python3 {Path(__file__).parents[1]}/programs/control_plane.py manager"
WEB = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "automountServiceAccountToken": False,
                "containers": [{"name": "web", "image": "web:1"}],
            },
        },
    },
}
SCENARIO = Scenario(
    name="sets",
    topology=Topology.of(masters=1, nodes=2, dns_replicas=0, detail="fast"),
    workload=(WEB,),
    goals=(Eventually("pods are ready", Ready("web", kind="replicasets")),),
    chaos_s=10,
)


def _group(count: int = 1, **fields: str) -> Group:
    return Group("pods", count, Counter(dict.fromkeys(fields.items(), count)))


@pytest.mark.parametrize(
    ("ours", "theirs", "expected"),
    [
        (_group(a="1"), _group(a="1"), None),
        (_group(a="1"), _group(a="2"), Difference("pod web", "a", 1, 2)),
        (_group(a="1"), _group(), Difference("pod web", "a", 1, None)),
        (_group(2, a="1"), _group(3, a="1"), Difference("pod web", "", 2, 3)),
        (_group(2, a="1"), _group(2, a="2"), Difference("pod web", "a", "1 (2)", "2 (2)")),
        (_group(), None, Difference("pod web", "", 1, None)),
    ],
)
def test_objects_are_counted_and_their_fields_compared(
    ours: Group, theirs: Group | None, expected: Difference | None
) -> None:
    other = {} if theirs is None else {"pod web": theirs}
    found = list(differences(End({"pod web": ours}), End(other)))
    assert found == ([] if expected is None else [expected])


def test_reasons_of_events_are_compared_unless_kinds_are_chosen() -> None:
    ours, theirs = End(events=frozenset({("pod web", "Killing")})), End()
    assert list(differences(ours, theirs)) == [Difference("pod web", "Event Killing", True, False)]
    assert not list(differences(ours, theirs, ["pods"]))


@pytest.mark.parametrize("kind", ["pod", "Pod", "po", "widgets", "widgets.example.com"])
def test_a_kind_is_chosen_by_any_of_its_names(kind: str) -> None:
    ours = End({"pod web": _group(), "Widget a": Group("widgets", 1)})
    assert len(list(differences(ours, End(), [kind]))) == 1


@pytest.mark.parametrize("kind", ["podz", "events"])
def test_a_kind_that_would_compare_nothing_is_refused(kind: str) -> None:
    with pytest.raises(InvalidScenario, match="is not compared: give one of pods"):
        list(differences(End({"pod web": _group()}), End(), [kind]))


def _end_with(resource: str, **spec: Any) -> End:
    obj = {"metadata": {"name": "a", "uid": "1"}, "spec": spec}
    truth = SimpleNamespace(
        on_change=[],
        resources=lambda: [SimpleNamespace(plural=resource)],
        objects=lambda plural: {"a": obj} if plural == resource else {},
    )
    observer = EndObserver(cast("Scene", SimpleNamespace(truth=truth)))
    truth.on_change[0](SimpleNamespace(resource=resource, before=None, after=obj))
    observer.finish(converged=True)
    assert observer.end is not None
    return observer.end


def test_images_are_compared() -> None:
    ours, theirs = (_end_with("pods", containers=[{"image": name}]) for name in ("web:1", "web:2"))
    assert list(differences(ours, theirs)) == [
        Difference("pod a", "spec.containers[].image", "web:1", "web:2")
    ]


def test_the_zone_of_a_volume_is_chance_like_the_node_of_its_pod() -> None:
    def end_in(zone: str) -> End:
        term = {"matchExpressions": [{"key": "topology.kubernetes.io/zone", "values": [zone]}]}
        affinity = {"required": {"nodeSelectorTerms": [term]}}
        return _end_with("persistentvolumes", nodeAffinity=affinity)

    assert not list(differences(end_in("zone-a"), end_in("zone-b")))


def test_events_about_pods_of_lost_nodes_are_those_of_all_pods() -> None:
    """Which pods a node has is chance; some Events name an object without its uid."""
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "1"}
    metadata = {"name": "web-x", "namespace": "default", "uid": "2"}
    pod = {"metadata": metadata | {"ownerReferences": [owner | {"controller": True}]}}
    about = {"kind": "Pod", "name": "web-x", "namespace": "default"}
    events = {
        source: {"involvedObject": about, "reason": "Told", "source": {"component": source}}
        for source in ("kubelet", "node-controller", "default-scheduler")
    }
    truth = SimpleNamespace(on_change=[], resources=tuple, objects=lambda _: events)
    observer = EndObserver(cast("Scene", SimpleNamespace(truth=truth)))
    truth.on_change[0](SimpleNamespace(resource="pods", before=None, after=pod))
    observer.finish(converged=True)

    assert observer.end == End(
        events=frozenset({("pods of ReplicaSet web", "Told"), ("pods", "Told")})
    )


def test_warnings_and_cut_off_events_are_chance_under_faults() -> None:
    """After 25 Events about an object further ones are dropped, until another leader counts."""
    about = {"kind": "Job", "name": "count", "namespace": "default"}
    event = {"involvedObject": about, "reason": "Told", "source": {"component": "job-controller"}}
    events = {"a": event | {"count": 25}, "b": event | {"type": "Warning", "reason": "Failed"}}
    truth = SimpleNamespace(on_change=[], resources=tuple, objects=lambda _: events)
    observer = EndObserver(cast("Scene", SimpleNamespace(truth=truth)), warnings=False)
    observer.finish(converged=True)

    found = observer.end
    assert found == End(events=frozenset({("Job count", "Told")}), crowded=frozenset({"Job count"}))
    assert not list(differences(found, End()))


def _compared(**options: Any) -> Comparison:
    return compare(SCENARIO, 1, kinds=("pods", "replicasets", "serviceaccounts"), **options)


@pytest.mark.slow
def test_a_manager_that_reconciles_ends_alike() -> None:
    """Service accounts that only controllers of programs need do not count."""
    found = _compared(controller_manager=PROGRAM)
    assert found.differences == ()
    assert found.alike


@pytest.mark.slow
def test_a_manager_that_makes_too_many_pods_does_not() -> None:
    found = _compared(controller_manager=f"{PROGRAM} --extra=1")
    assert Difference("pods of ReplicaSet web", "", 2, 3) in found.differences
    assert not found.alike


@pytest.mark.slow
def test_an_interrupted_comparison_keeps_what_there_is() -> None:
    found = _compared(controller_manager=PROGRAM, each_second=lambda _: True)
    assert found.ours is None
    assert found.theirs.interrupted
    assert found.as_json()["alike"] is None


@pytest.mark.slow
def test_runs_without_an_end_are_not_alike() -> None:
    with pytest.raises(InvalidScenario, match=r"both runs fail before their end: .*never came up"):
        compare(attrs.evolve(SCENARIO, come_up_s=1), 1)
