"""Describes the violations of a run with what its records and logs say about them.

`RunEnvironment` decides which violations count and whether they end the run. It calls these
functions at the moment of a violation, while the records still show the state that led to it.
"""

from collections.abc import Sequence
from typing import Final

import attrs

from kactors.api.meta import kind_of, name_of, namespace_of
from kactors.evidence.notice import Notice
from kactors.scenario.runner.convergence import Awaited
from kactors.scenario.runner.logs import Logs
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.why.explanation import Cause, Explanation
from kactors.scenario.why.lives import lives_of
from kactors.scenario.why.nodes import OVERLOAD_REMEDIES, overloads
from kactors.scenario.why.pods import PodFate, explain, explain_pods, pods_named
from kactors.scenario.why.records import Records
from kactors.scenario.why.refusals import refusal_text
from kactors.scenario.why.unready import problem_of
from kactors.scenario.why.workloads import explain_shortages

#: The maximum number of pods that a violation explains.
_EXPLAINED_MAX: Final = 3
#: A violation names the overloads of these seconds before it, because nodes are lost with this
#: delay.
_OVERLOAD_S: Final = 60
_OVERLOADS_MAX: Final = 6
#: The maximum number of logs whose last lines a violation shows.
_LOGS_MAX: Final = 4
#: The maximum number of awaited conditions that a violation names.
_AWAITED_MAX: Final = 5


def with_details(violation: Violation, records: Records, logs: Logs) -> Violation:
    """Return a violation with the fates and the logs of the pods that it names, without Secrets.

    Unless it has an explanation of its own, it gets that of these pods.
    """
    mask = records.redactor.mask
    whole_text = "\n".join((violation.text, *(link.text for link in violation.explanation.links)))
    pods = pods_named(records, whole_text)[:_EXPLAINED_MAX]
    # Several pods may have had the same name. The latest one is meant.
    fates = [explain(records, name, namespace)[-1] for namespace, name in pods]
    lives = [lives_of(records, namespace, name)[-1] for namespace, name in pods]
    explanation = violation.explanation or explain_pods(records, lives)
    since_s = violation.at_s - _OVERLOAD_S
    if causes := overloads(records, since_s, violation.at_s)[-_OVERLOADS_MAX:]:
        text, advice = "The control plane was overloaded", OVERLOAD_REMEDIES[causes[-1].source]
        fates.append(PodFate("", text, Explanation((*causes,)), advice=advice))
        blocker = Cause(None, f"the control plane was overloaded: {advice}", "overload")
        explanation = Explanation.merged([explanation, Explanation.of(causes, [blocker])])
    return attrs.evolve(
        violation,
        text=violation.finding.masked(mask),
        why=tuple(fates),
        logs=logs.tails_for(whole_text, _LOGS_MAX),
        explanation=explanation.masked(mask),
    )


def liveness_violation(
    failure: str, waiting: Sequence[Awaited], records: Records, *, phase: str, now_s: float
) -> Violation:
    """Return the violation for conditions that were not satisfied in time.

    Args:
        failure: the words that follow "the cluster", such as "did not settle".
        waiting: the conditions. The first one makes the signature and the id.
        phase: "start" or "end", for the id.
    """
    first = waiting[0] if waiting else Awaited("workload", "the workload was not applied")
    shown = waiting[:_AWAITED_MAX]
    reasons: list[str] = []
    for awaited in shown:
        why = _why_awaited(records, awaited)
        if why and why not in "".join(reasons):  # pods often wait for the same reason
            reasons.append(f"{awaited.text} ({why})")
        else:
            reasons.append(awaited.text)
    text = f"the cluster {failure}: {'; '.join(reasons) or first.text}"
    if len(waiting) > len(shown):
        text += f"; and {len(waiting) - len(shown)} more"
    signature = f"liveness: {failure}, {first.what}"
    part = "update" if waiting and all(one.is_update for one in waiting) else first.what
    finding = Notice("not-settled", text, phase=phase, part=part, of=first.workload)
    explanation = explain_shortages(records, (one.obj or {} for one in shown), now_s)
    return Violation("liveness", signature, finding, now_s, explanation=explanation)


def _why_awaited(records: Records, awaited: Awaited) -> str:
    """Return why a condition is not satisfied yet; empty if it is unknown."""
    obj = awaited.obj
    if obj is None:
        return ""
    if kind_of(obj) in {"", "Pod"}:
        return problem_of(records, obj)
    return refusal_text(records, namespace_of(obj), name_of(obj))
