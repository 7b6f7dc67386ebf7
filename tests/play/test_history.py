"""The history of objects."""

from kactors.api.objects import Object
from kactors.play.history import ChangeHistory, changed_paths, manager_of
from kactors.scenario.runner.ground_truth import Change


class Clock:
    """Counts seconds."""

    def seconds(self, at_ns: int) -> float:
        return at_ns / 1e9


def test_a_change_names_what_differs_and_its_new_value() -> None:
    before: Object = {
        "metadata": {"resourceVersion": "1"},
        "status": {"conditions": [{"type": "Ready", "status": "False"}]},
    }
    after: Object = {
        "metadata": {"resourceVersion": "2"},
        "status": {"conditions": [{"type": "Ready", "status": "True"}], "phase": "Running"},
    }

    assert changed_paths(before, after) == [
        "status.conditions[Ready].status: True",
        "status.phase: Running",
    ]


def change(before: Object | None, after: Object | None) -> Change:
    return Change(1, 0, "pods", "default", "a", before, after)


def test_who_made_a_change_is_told() -> None:
    """By the manager of the new fields; components are known by what is theirs to change."""
    fields = [{"manager": "kubectl", "time": "2026-01-01T00:00:01Z"}]
    owner = {"kind": "ReplicaSet", "name": "a", "uid": "1", "controller": True}
    made: Object = {"metadata": {"ownerReferences": [owner]}, "spec": {}, "status": {}}
    bound: Object = {**made, "spec": {"nodeName": "n1"}}

    assert manager_of(change(None, {"metadata": {"managedFields": fields}})) == "kubectl"
    assert manager_of(change(None, made)) == "ReplicaSet controller"
    assert manager_of(change(made, bound)) == "scheduler"
    assert manager_of(change(bound, {**bound, "status": {"phase": "Running"}})) == "kubelet of n1"
    assert manager_of(change(bound, None)) == ""


def test_signs_of_life_are_no_history() -> None:
    history = ChangeHistory(Clock())
    pod: Object = {"metadata": {"name": "a"}}
    history.add(Change(1, 10**9, "leases", "x", "a", None, pod))
    history.add(Change(2, 2 * 10**9, "pods", "default", "a", None, pod))
    history.add(Change(3, 3 * 10**9, "pods", "default", "a", pod, None))

    assert [row["what"] for row in history.latest(9)] == ["deleted", "created"]
    assert [row["at_s"] for row in history.of("pods", "default", "a")] == [3.0, 2.0]
    assert list(history.of("pods", "default", "b")) == []


def test_a_change_names_the_new_variable_and_shows_no_value() -> None:
    old, new = {"name": "OLD", "value": "hunter2"}, {"name": "NEW", "value": "hunter3"}
    secret = {"kind": "Secret", "data": {"password": "aHVudGVyMg=="}}

    assert changed_paths({"spec": {"env": [old]}}, {"spec": {"env": [new, old]}}) == [
        "spec.env[NEW]: {'name': 'NEW', 'value': '<redacted>'}"
    ]
    assert changed_paths({**secret, "data": {}}, secret) == ["data.password: <redacted>"]
