"""Filters and scores give the answers of upstream's own tests, in both forms.

Each file in ``cases`` has the tables of one plugin, a row a line: pods and nodes in short, and what
each node gets: a score, or ``yes``, ``no``, or ``never`` for what preemption cannot change.

Source: ``_test.go`` files in kubernetes pkg/scheduler/framework/plugins, Apache License 2.0; each
row names its test. Rows about alpha features, features switched off, and objects that validation
refuses are left out. The score with an image volume is computed by the rule of
https://github.com/kubernetes/kubernetes/pull/138951, which corrects that of 1.36.
"""

import json
from pathlib import Path
from typing import Any, Final

import pytest

from kactors.api.objects import Object
from kactors.scheduler.algorithm import FitError, ScalarAlgorithm
from kactors.scheduler.config import PluginChoice, Profile
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import Code
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.algorithm import VectorAlgorithm
from tests.scheduler.making import Surroundings

pytestmark = pytest.mark.slow

CASES: Final = sorted((Path(__file__).parent / "cases").glob("*.jsonl"))
CODES: Final = {Code.UNSCHEDULABLE: "no", Code.UNSCHEDULABLE_AND_UNRESOLVABLE: "never"}
#: Namespaces that upstream's tests of pod affinity have.
TEAMS: Final = {f"subteam{digit}.team{team}": f"team{team}" for digit in "12" for team in "12"}


def pod(short: Object, uid: str) -> PodInfo:
    """Return a pod from a row."""
    spec = dict(short)
    metadata: Object = {"name": uid, "uid": uid, "namespace": spec.pop("namespace", "")}
    metadata["labels"] = spec.pop("labels", {})
    if spec.pop("terminating", False):
        metadata["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    if "node" in spec:
        spec["nodeName"] = spec.pop("node")
    return PodInfo.of({"metadata": metadata, "spec": spec, "status": {}})


def node(short: Object) -> NodeFacts:
    """Return a node from a row."""
    status = {key: short[key] for key in ("allocatable", "images") if key in short}
    metadata = {"name": short["name"], "labels": short.get("labels", {})}
    return NodeFacts.of({"metadata": metadata, "spec": short, "status": status})


def answers(plugin: str, row: Object) -> list[Any]:
    """Return what the plugin says of the nodes, and what both forms make of it."""
    around, wanted = Surroundings(), row["want"]
    for node_row in row["nodes"]:
        around.cache.add_node(node(node_row))
    for number, pod_row in enumerate(row.get("pods", ())):
        around.cache.add_pod(pod(pod_row, f"pod-{number}"))
    for name, team in TEAMS.items():
        around.view.put("Namespace", {"metadata": {"name": name, "labels": {"team": team}}})
    names, args = ("PrioritySort", plugin, "DefaultBinder"), {plugin: row.get("args", {})}
    profile = Profile(multi_point=tuple(map(PluginChoice, names)), plugin_args=args)
    framework, new, snapshot = (
        around.framework(profile),
        pod(row["pod"], "new"),
        around.cache.snapshot(),
    )
    is_score = all(isinstance(expected, int) for expected in wanted.values())
    nodes = [found for name in wanted if (found := snapshot.get(name)) is not None]
    state = CycleState()
    framework.run_pre_filter(state, new, snapshot.nodes)
    if is_score:
        scores = framework.run_scores(state, new, nodes)
        said: dict[str, Any] = dict(zip(wanted, scores, strict=True))
    else:
        statuses = [framework.run_filters(state, new, node) for node in nodes]
        found = ["yes" if status is None else CODES[status.code] for status in statuses]
        said = dict(zip(wanted, found, strict=True))
    results: list[Any] = [said]
    for algorithm in (ScalarAlgorithm(100), VectorAlgorithm(around.cache, 100)):
        try:
            totals = dict(algorithm.rank(framework, CycleState(), new, snapshot).totals)
        except FitError:
            totals = {}
        if is_score:
            comparable = len(totals) > 1 and len(totals) == len(wanted)
            results.append({name: totals[name] for name in wanted} if comparable else said)
        else:
            results.append({name: said[name] if name in totals else "refused" for name in wanted})
    return results


@pytest.mark.parametrize("path", CASES, ids=lambda path: path.stem)
def test_upstream_tables(path: Path) -> None:
    """Every row has upstream's answer."""
    wrong = {}
    for line in path.read_text().splitlines():
        row = json.loads(line)
        wanted = row["want"]
        feasible = {
            name: expected if expected == "yes" else "refused" for name, expected in wanted.items()
        }
        is_score = all(isinstance(expected, int) for expected in wanted.values())
        expected = [wanted] * 3 if is_score else [wanted, feasible, feasible]
        found = answers(path.stem, row)
        if found != expected:
            wrong[f"{row['test']}: {row.get('name')}"] = found, expected

    assert not wrong
