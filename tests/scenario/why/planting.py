"""Plants one cause in a tiny cluster, and returns what the explanations say.

The objects of a run are created at time 0, and its cause strikes at 5 s. All runs with one topology
are forks of one started cluster.
"""

import re
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

import attrs

from kactors.cluster.topology import CloudOptions, NodePool
from kactors.faults.fault import Fault
from kactors.forks.forked_process import in_copy
from kactors.scenario import Always, Apply, Calls, FaultPlan, Scenario, Topology
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options, prepare, resume
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.why.calls import call_cause
from kactors.scenario.why.explanation import Explanation

PLAIN = Topology.of(1, 2, dns_replicas=0, detail="fast")
THREE_MASTERS = Topology.of(3, 1, dns_replicas=0)
CLOUD = Topology.of(1, 2, dns_replicas=0, cloud=CloudOptions(), detail="fast")
#: The DNS server is alone on n3, as the other nodes only take pods that name them.
WITH_DNS = Topology(
    masters=1,
    pools=(
        NodePool(name="tests", count=2, taints=(("for", "tests", "NoSchedule"),)),
        NodePool(name="dns", count=1),
    ),
    dns_replicas=1,
    detail="fast",
)


@attrs.frozen
class Plant:
    """A run with one cause, and the question that is asked at its end."""

    question: Callable[[RunEnvironment, Outcome], list[str]]
    parts: tuple[object, ...]
    topology: Topology
    until_s: int


def asked(question, *parts, on=PLAIN, until=12):
    """Return a run of objects, faults, steps, calls and goals, with any question."""
    return Plant(question, parts, on, until)


def fate(name, *parts, index=-1, **more):
    """Ask what ``kactors why`` says about a pod; by default about its end or its last state."""
    return asked(lambda run, _: [text_of(run.explain(name)[index])], *parts, **more)


def deletions(name, *parts, **more):
    """Ask about the deleted pods of a workload."""

    def question(run, _):
        return [text_of(why) for why in run.explain(name) if "deleted" in why.text]

    return asked(question, *parts, **more)


def restart(name, *parts, **more):
    """Ask about the last restart in a pod."""
    return fate(name, *parts, index=-2, **more)


def lost_calls(calls, *parts, during=(6, 9), on=WITH_DNS, **more):
    """Ask why each call was lost that began in a time span."""

    def question(run, _):
        (traffic,), zero_s = run.traffic.values(), run.records.seconds(0)
        lost = [call for call in traffic.failures if during[0] <= zero_s + call.began_s < during[1]]
        return [text_of_call(run.records, call) for call in lost]

    if isinstance(calls, str):
        calls = Calls(calls, ["n2"], period_s=0.5)
    return asked(question, calls, *parts, on=on, **{"until": during[1] + 3, **more})


def text_of(fate):
    """Return the fate of a pod with its causes and its changes, one on each line."""
    advice = [f"To do: {fate.advice}"] if fate.advice and not fate.pod else []
    return "\n".join(
        (fate.text, *(cause.text for cause in fate.causes), *changes_in(fate.explanation), *advice)
    )


def lines_of(explanation):
    """Return the rows of an explanation, without their times."""
    parts = explanation.parts().items()
    return "\n".join(f"{heading}: {row.text}" for heading, rows in parts for row in rows)


def matches(answer, lines):
    """Return whether an answer has some lines, with ``*`` for a word and ``...`` for any text."""
    pattern = re.escape("\n".join(lines)).replace(r"\.\.\.", ".*").replace(r"\*", r"\S*")
    return re.fullmatch(pattern, answer) is not None


def changes_in(explanation):
    return [f"Change {edit.field} of {edit.object}: {edit.text}" for edit in explanation.edits]


def text_of_call(records, call):
    """Return why a call was lost, and the changes that would help, one on each line."""
    cause = call_cause(records, call)
    return "\n".join((cause.sentence, *changes_in(Explanation(blockers=(cause,)))))


class Clusters(ExitStack):
    """The started clusters, one for each topology."""

    def __init__(self):
        super().__init__()
        self._started = {}

    def answers(self, plant):
        """Return the answers to the question of a run."""
        if plant.topology not in self._started:
            # A run ends before its faults are healed.
            options = Options(oracles=(), keep_going=True, each_second=_is_nearly_over)
            run = self.enter_context(
                prepare(Scenario(name="why", topology=plant.topology), 0, options)
            )
            run.come_up()
            self._started[plant.topology] = run
        return in_copy(partial(_answers, self._started[plant.topology], plant))


def _is_nearly_over(run):
    return run.is_up and run.clock.now_s >= run.scenario.chaos_s - 1


def _answers(run, plant):
    objects, faults, calls, goals = (
        tuple(part for part in plant.parts if isinstance(part, kind))
        for kind in (dict, Fault, Calls, Always)
    )
    steps = [part for part in plant.parts if not isinstance(part, dict | Fault | Calls | Always)]
    scenario = attrs.evolve(
        run.scenario,
        script=(Apply(objects, at_s=0), *steps) if objects else steps,
        faults=FaultPlan(faults),
        calls=calls,
        goals=goals,
        budget="beyond",
        chaos_s=plant.until_s + 1,
    )
    if objects:  # which stand for the workload, and so are nothing that a step has done
        note = run.admin.on_request
        run.admin.on_request = lambda step, request: (
            step is scenario.script[0] or note(step, request)
        )
    return plant.question(run, resume(run, scenario, 0))
