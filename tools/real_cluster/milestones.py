"""The milestones of a timeline, its outages and its final state, by rules for all scenarios.

Pods have random names, and a fault may strike another node in each run. So a milestone has no name
of an object: it is, for example, the second time that a pod of ``web`` becomes ready.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Final

import attrs

from kactors.scenario import Scenario
from tools.real_cluster.scenarios import period_of
from tools.real_cluster.timeline import Row

#: A Service has an outage if at least this many of its calls are lost.
OUTAGE_CALLS: Final = 3
#: From this many restarts on, the state of a pod depends on the moment at which one looks.
_LOOPING_RESTARTS: Final = 3
#: Shorter readiness counts only if it is a new pod's first: later ones may be races between two
#: writers of the status. Relists are a second apart, so with a whole number milliseconds decide.
_FLICKER_S: Final = 2.5
_RENEWAL: Final = "its last lease renewal"
_FINAL_FIELDS: Final = {
    "node": ("ready", "taints"),
    "pod": ("phase", "ready", "restarts", "deleting"),
    "job": ("succeeded", "failed", "end"),
}


@attrs.frozen
class Milestone:
    """A change in a run.

    Attributes:
        earlier: the latest time of each earlier change of the same object.
        origin: the one of these from which it is measured, if that is always the same.
    """

    at: float
    earlier: Mapping[str, float] = attrs.field(factory=dict)
    origin: str = ""


def actions_of(scenario: Scenario) -> dict[str, float]:
    """Return the times at which a scenario begins a step, or begins or ends a fault."""
    actions = {"the start": 0.0}
    actions |= {f"the step at {step.at_s:g} s": step.at_s for step in scenario.script}
    for begin_s, end_s in map(period_of, scenario.plan):
        actions[f"the fault at {begin_s:g} s"] = begin_s
        if end_s < scenario.chaos_s:
            actions[f"the end of the fault at {end_s:g} s"] = end_s
    return actions


def _init_restarts(state: Row) -> int:
    """Return the first init container's count; upstream resets the others' in a new sandbox."""
    return int(state["init"][0].rpartition("/")[2]) if state.get("init") else 0


def _changes_of_pod(row: Row, before: Row) -> Iterator[str]:
    if row.get("new"):
        yield "is created"
    if row.get("restarts"):
        yield "is restarted"
    if _init_restarts(row) > _init_restarts(before):
        yield "has its init container restarted"
    if row.get("container") == "waiting:CrashLoopBackOff":
        yield "shows CrashLoopBackOff"
    if row.get("ready") == "True":
        yield "is ready"
    if row.get("deleting"):
        yield "is deleted"
    if row.get("gone"):
        yield "is gone"
    if not (before.get("deleting") or row.get("deleting")):
        if row.get("phase") in {"Succeeded", "Failed"}:
            yield f"has phase {row['phase']}"
        if row.get("ready") == "False" and before.get("ready") == "True":
            yield "is not ready"


def _changes(row: Row, before: Row) -> Iterator[str]:
    """Yield the milestones in one line, given the state of its object before it."""
    match row["kind"]:
        case "pod":
            yield from _changes_of_pod(row, before)
        case "node":
            if "ready" in row:
                yield f"has Ready={row['ready']}"
            had, has = set(before.get("taints", ())), set(row.get("taints", before["taints"]))
            yield from (f"gets the taint {taint}" for taint in sorted(has - had))
            yield from (f"loses the taint {taint}" for taint in sorted(had - has))
        case "lease" if row.get("holder"):
            yield "gets a new leader"
        case "job" if row.get("end"):
            yield f"is {row['end']}"
        case "deployment" if row.get("gone"):
            yield "is gone"
        case "deployment" if row.get("progress") == "NewReplicaSetAvailable":
            yield "has rolled out"
        case "deployment" if row.get("progress") == "ProgressDeadlineExceeded":
            yield "has exceeded its progress deadline"


def _subject(state: Row) -> str:
    match state["kind"]:
        case "pod":
            return f"a pod of {state.get('app')}"
        case "node":
            return "a node"
        case "job":
            return f"the Job {state.get('app') or state['name']}"
        case "deployment":
            return f"the Deployment {state['name']}"
    return str(state["name"])


class Run:
    """What is compared of one timeline.

    Attributes:
        milestones: the occurrences of each kind of change, in order.
        lost, sent: the start times of each Service's lost calls, and the number of all its calls.
        reasons: those of the run's Events.
    """

    def __init__(self, rows: Sequence[Row]) -> None:
        self.header = rows[0]
        self.milestones: dict[str, list[Milestone]] = defaultdict(list)
        self.lost: dict[str, list[float]] = defaultdict(list)
        self.sent = Counter[str]()
        self.reasons = {row["reason"] for row in rows if row["kind"] == "event"}
        self._states: dict[tuple[str, str], Row] = {}
        self._earlier: dict[tuple[str, str], dict[str, float]] = defaultdict(dict)
        self._renewals: dict[str, float] = {}
        for row in rows:
            if "name" in row:
                self._follow(row)
            elif row["kind"] == "step":
                self.milestones[f"{row['step']} is done"].append(Milestone(row["t"]))
            elif row["kind"] == "calls":
                self.sent[row["service"]] += row["sent"]
                self.lost[row["service"]] += [at for times in row["lost"].values() for at in times]
        for service in self.outages:
            for word, at in (
                ("begins", min(self.lost[service])),
                ("ends", max(self.lost[service])),
            ):
                self.milestones[f"the outage of {service} {word}"].append(Milestone(at))

    def _follow(self, row: Row) -> None:
        key = row["kind"], row["name"]
        before = {"taints": []} if row.get("new") else self._states[key]
        self._states[key] = state = {**before, **row}
        if row.get("renewed"):
            self._renewals[row["name"]] = row.get("at", row["t"])
        earlier = self._earlier[key]
        ready_at = earlier.get("it is ready", -inf)
        is_first = earlier.get("it is created", -inf) > earlier.get("it is not ready", -inf)
        if row.get("ready") == "False" and not is_first and row["t"] - ready_at < _FLICKER_S:
            series = self.milestones[change := f"{_subject(state)} is ready"]
            series.remove(next(milestone for milestone in series if milestone.at == ready_at))
            if not series:
                del self.milestones[change]
            del earlier["it is ready"]
            before = {**before, "ready": "False"}
        if row["t"] >= 0:
            milestone = Milestone(row["t"], dict(earlier))
            if row.get("ready") == "Unknown":  # the fault meets the renewals in a random phase
                milestone = Milestone(row["t"], {_RENEWAL: self._renewals[row["name"]]}, _RENEWAL)
            for change in _changes(row, before):
                self.milestones[f"{_subject(state)} {change}"].append(milestone)
                earlier[f"it {change}"] = row["t"]

    @property
    def outages(self) -> list[str]:
        """The Services that have had an outage."""
        return [service for service, times in self.lost.items() if len(times) >= OUTAGE_CALLS]

    @property
    def final_state(self) -> Counter[str]:
        """The nodes, pods, Jobs and endpoints at the end, as phrases."""
        states = [state for state in self._states.values() if not state.get("gone")]
        looping = {s["name"] for s in states if (s.get("restarts") or 0) >= _LOOPING_RESTARTS}
        phrases = Counter[str]()
        for state in states:
            if state["kind"] == "endpointslice":
                phrases.update(
                    f"an endpoint of {state['service']}: {flags or 'not ready'}"
                    for pod, flags in state["endpoints"].items()
                    if pod not in looping
                )
            elif state["name"] in looping:
                phrases[f"{_subject(state)}: keeps restarting"] += 1
            elif fields := _FINAL_FIELDS.get(state["kind"]):
                values = ", ".join(f"{name} {state[name]}" for name in fields if state.get(name))
                phrases[f"{_subject(state)}: {values}"] += 1
        return phrases
