"""The fate of each pod of a run, for ``kactors why`` and for reports."""

import re
from collections.abc import Iterable, Iterator, Sequence
from difflib import get_close_matches
from itertools import chain, islice
from typing import Any, Final

import attrs

from kactors.api.meta import get_condition, is_true, name_of, owner_of_controller
from kactors.api.objects import field
from kactors.interpreter import classes
from kactors.scenario.errors import NoSuchPod
from kactors.scenario.runner.logs import LogTail
from kactors.scenario.why.containers import restarts
from kactors.scenario.why.explanation import Cause, Explanation
from kactors.scenario.why.lives import PodLife, disruption_of, lives_in, lives_of
from kactors.scenario.why.nodes import lost_node, master_troubles
from kactors.scenario.why.objects import at_text, key_of, selects, workload_of
from kactors.scenario.why.records import Records, container_statuses
from kactors.scenario.why.refusals import not_created
from kactors.scenario.why.unready import states_of
from kactors.scenario.why.workloads import (
    explain_shortages,
    loss_of,
    node_remedy,
    not_replaced,
    refused_write,
    workload_named,
)

_RESTARTS_TOLD: Final = 3
#: How a pod has ended, by the reason in its condition ``DisruptionTarget``.
_VERBS: Final = {
    "DeletionByTaintManager": "evicted",
    "EvictionByEvictionAPI": "evicted",
    "PreemptionByScheduler": "preempted",
}


@classes.frozen
class PodFate:
    """The state or the end of a pod, or a restart in it.

    Attributes:
        pod: the name, with the namespace unless that is ``default``.
        text: a sentence without a full stop.
        known: False if there was no such pod: the text then says so.
        fine: whether the pod is ready on a live node or has completed, and needs no explanation.
        logs: the last lines of the pod's containers, if they were asked for.
        calls: the failed connections of its programs, if they were asked for.
        advice: what to do, if no field has to change.
    """

    pod: str
    text: str
    explanation: Explanation = attrs.field(factory=Explanation)
    known: bool = True
    fine: bool = False
    logs: tuple[LogTail, ...] = ()
    calls: tuple[Cause, ...] = ()
    advice: str = ""

    @property
    def causes(self) -> tuple[Cause, ...]:
        """The links of its explanation, and then the calls."""
        return (*(link for link in self.explanation.links if link.text != self.text), *self.calls)

    @property
    def remedy(self) -> str:
        """The first change, or else the advice; empty if there is neither."""
        edits = (f"{edit.field} of {edit.object}: {edit.text}" for edit in self.explanation.edits)
        return next(edits, self.advice)

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of one pod; see the manual."""
        return {
            "pod": self.pod,
            "text": self.text,
            "causes": [
                {"at_s": link.at_s, "text": link.text, "source": link.source}
                for link in self.causes
            ],
            "remedy": self.remedy,
            "known": self.known,
            "fine": self.fine,
            "logs": [attrs.asdict(tail) for tail in self.logs],
        }


def fate_lines(fates: Sequence[PodFate], explanation: Explanation | None = None) -> Iterator[str]:
    """Yield a line for each fate of some pods, and then one explanation for them all."""
    for fate in fates:
        yield fate.text
        yield from (f"  {call.at_s:7.1f} s  {call.text}" for call in fate.calls)
        yield from (f"  {line}" for tail in fate.logs for line in tail.text_lines())
    yield from (explanation or explanation_of(fates)).lines()


def explanation_of(fates: Iterable[PodFate]) -> Explanation:
    """Return one explanation for the fates of several pods."""
    return Explanation.merged(fate.explanation for fate in fates)


def lives_named(records: Records, name: str, namespace: str = "default") -> list[PodLife]:
    """Return the pods with a name, or else those whose workload or owner has it.

    Args:
        name: such as ``web`` or ``shop/web``.
        namespace: the namespace, if the name contains none.
    """
    namespace, name = _qualified(name, namespace)
    if lives := lives_of(records, namespace, name):
        return lives
    lives = sorted(lives_in(records, namespace, records.now_s), key=lambda life: life.called)
    owned = [life for life in lives if name in _owner_names(records, life)]
    if owned or workload_named(records, namespace, name, records.now_s):
        return owned
    # The pods of an object that does not own them itself can be known only by their names.
    return [life for life in lives if name_of(life.last).startswith(f"{name}-")]


def _qualified(name: str, namespace: str) -> tuple[str, str]:
    namespace, _, name = f"{namespace}/{name}".rpartition("/")
    return namespace.rpartition("/")[2] or "default", name


def _owner_names(records: Records, life: PodLife) -> set[str]:
    workload = workload_of(records, life.last, records.now_s)
    references = (owner_of_controller(life.last), owner_of_controller(workload))
    return {name_of(workload), *(reference["name"] for reference in references if reference)}


def explain(records: Records, name: str, namespace: str = "default") -> list[PodFate]:
    """Return what has happened to the pods of `lives_named`, the latest pod of a name last.

    Raises:
        NoSuchPod: the run had no such pod; the message contains similar names, or the reason.
    """
    lives = lives_named(records, name, namespace)
    namespace, name = _qualified(name, namespace)
    refused = not_created(records, namespace, name)
    if not lives:
        reason = refused.text if refused else _other_pods(records, name, namespace)
        raise NoSuchPod(f"there was no pod {name!r} in namespace {namespace!r}: {reason}")
    fates = [fate for life in lives for fate in _fates(records, life)]
    if refused is not None:
        fates.append(PodFate(name, refused.text, Explanation.of(blockers=[refused])))
    return fates


def _other_pods(records: Records, name: str, namespace: str) -> str:
    """Describe the pods that may be meant by a name that no pod in a namespace had."""
    for other in sorted({place for place, _ in records.names("pods")}):
        if lives_named(records, name, other):
            return f"did you mean '{other}/{name}'?"
    known = sorted(pod for place, pod in records.names("pods") if place == namespace)
    if near := get_close_matches(name, known, n=3) or known[:5]:
        return f"there were {', '.join(near)}"
    return "that namespace had no pods; write NAMESPACE/NAME for a pod in another one"


def explain_pods(records: Records, lives: Iterable[PodLife]) -> Explanation:
    """Explain why the workloads of some pods lack pods, or else what has happened to these."""
    pods = list(lives)
    shortages = explain_shortages(records, (life.last for life in pods), records.now_s)
    return shortages or explanation_of(_last_fate(records, life) for life in pods)


def about_pods(records: Records, losses: Iterable[tuple[PodLife, Cause]]) -> Explanation:
    """Return an explanation that consists of what has happened to some pods."""
    pairs = list(losses)
    workloads = (workload_of(records, life.last, records.now_s) for life, _ in pairs)
    return Explanation.of(cause for _, cause in pairs).about(*map(key_of, workloads))


def explain_step(records: Records, step: object, at_s: float) -> Explanation:
    """Explain a step that was not carried out: its refused writes, and the pods that it awaits."""
    if (beginning := records.beginning_of(step)) is None:  # it has sent no request
        return Explanation()
    refused = [key for key, refusal in records.refusals.items() if refusal.step is step]
    parts = [Explanation.of(blockers=refused_write(records, key, at_s)) for key in refused]
    for key in records.names("pods"):
        for life in lives_of(records, *key, at_s)[-1:]:
            author = life.mark and records.author(life.mark)
            if life.exists and author and author.origin is step:
                states = Explanation.of(blockers=states_of(records, life.last, at_s))
                parts.append(states.about(key_of(workload_of(records, life.last, at_s))))
    spared = (records.last_state(key, at_s) for key in refused if key[0] == "pods")
    whole = Explanation.merged([*parts, explain_shortages(records, spared, at_s)])
    blockers = whole.blockers or master_troubles(records, at_s, at_s)
    return Explanation.of([beginning], blockers).about(*whole.subjects)


def concerns(records: Records, explanation: Explanation, name: str) -> bool:
    """Return whether an explanation is about the pods of `lives_named`, or a Service of them."""
    lives, now_s = lives_named(records, name), records.now_s
    names = {_qualified(name, "default")}
    names |= {key_of(workload_of(records, life.last, now_s))[1:] for life in lives}
    services = (
        change.after or {}
        for key in explanation.subjects
        if key[0] == "services"
        for change in records.history(*key)
    )
    return any(key[1:] in names for key in explanation.subjects) or any(
        selects(service, life.last) for service in services for life in lives
    )


def troubled(records: Records, most: int) -> list[PodFate]:
    """Return the fates of the pods that ended, restarted or became unready since time 0.

    Args:
        most: the maximum number of fates.
    """
    lives = (life for key in records.names("pods") for life in lives_of(records, *key))
    recent = (life for life in lives if records.seconds(life.changes[-1].at_ns) > 0)
    fates = (_fates(records, life) for life in recent if not _is_well(life))
    return list(islice((fate for fate in chain.from_iterable(fates) if not fate.fine), most))


def _is_well(life: PodLife) -> bool:
    """Return whether a pod is ready or complete, and was never restarted."""
    return (
        life.mark is None
        and not is_true(life.last, "DisruptionTarget")
        and not any(status.get("restartCount") for status in container_statuses(life.last))
        and (is_true(life.last, "Ready") or field(life.last, "status", "phase") == "Succeeded")
    )


def _fates(records: Records, life: PodLife) -> list[PodFate]:
    """Return the latest restarts in a pod, and its end or its present state."""
    fates = [
        PodFate(
            life.called,
            f"container {name} of pod {life.called} was restarted {at_text(at_s)}{_because(end)}",
            Explanation.of([end]),
        )
        for at_s, name, end in restarts(records, life, last=_RESTARTS_TOLD)
    ]
    return [*fates, _last_fate(records, life)]


def _because(cause: Cause) -> str:
    """Return the earliest link of a chain that says more than the name of a step, as a clause."""
    return f": {next(link for link in cause.chain if link.source != 'step').text}"


def _last_fate(records: Records, life: PodLife) -> PodFate:
    pod, now_s, subject = life.last, records.now_s, f"pod {life.called}"
    lost = lost_node(records, life.node, now_s) if life.exists and life.node else None
    if life.has_failed or life.mark is not None:
        loss = loss_of(records, life, now_s)
        if life.mark is None or life.has_failed:
            text = f"{subject} failed: {loss.text if loss else 'its status gives no reason'}"
            return PodFate(life.called, text, Explanation.of(filter(None, [loss])))
        assert loss is not None, "a deletion is a loss"
        verb = _VERBS.get(disruption_of(life.mark.after or life.mark.before or {}), "deleted")
        text = f"{subject} was {verb} {at_text(records.seconds(life.mark.at_ns))}{_because(loss)}"
        stays = [not_replaced(records, life, now_s)] if lost else []
        if life.exists and not lost:
            stays = [state for state in states_of(records, pod) if state.edits]
        advice = node_remedy(records, life.node, now_s) if lost else ""
        return PodFate(life.called, text, Explanation.of([loss], stays), advice=advice)
    if field(pod, "status", "phase") == "Succeeded":
        why = next((e.message for e in life.events(records) if e.reason == "Evicted"), "")
        why = (get_condition(pod, "DisruptionTarget") or {}).get("message", why).strip()
        text = f"exited with code 0 when it was stopped: {why}" if why else "has completed"
        return PodFate(life.called, f"{subject} {text}", fine=not why)
    is_ready = field(pod, "status", "phase") == "Running" and is_true(pod, "Ready")
    states = [] if is_ready else states_of(records, pod)
    text = states[0].text if states else f"{subject} is ready on {life.node}"
    if lost is None:
        return PodFate(life.called, text, Explanation.of(blockers=states), fine=is_ready)
    text += f" by its last status, but {lost.text}" if is_ready else f": {lost.text}"
    losses = filter(None, [loss_of(records, life, now_s)])
    explanation = Explanation.of(losses, [not_replaced(records, life, now_s)])
    return PodFate(life.called, text, explanation)


def pods_named(records: Records, text: str) -> list[tuple[str, str]]:
    """Return the namespace and name of each pod that a text may mean."""
    known: dict[str, list[tuple[str, str]]] = {}
    for key in records.names("pods"):
        known.setdefault(key[1], []).append(key)
    pods: list[tuple[str, str]] = []
    for namespace, name in re.findall(r"(?:([\w-]+)/)?([\w.-]*\w)(?![\w.-]*/)", text):
        keys = known.get(name, [])
        pods += [(namespace, name)] if (namespace, name) in keys else keys
    return list(dict.fromkeys(pods))
