"""Derives from the record of a failed run what repeats in it, and what is probably wrong."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from kactors.checking.raft_view import MemberView, Role, members_text
from kactors.testing.raft.adapters.protocol import Implementation
from kactors.testing.raft.schedules.schedule import Kind, Schedule, fitted
from kactors.testing.raft.simulation.recorder import RecordedStep, Recorder

#: Something repeats if it happens at least this often.
_OFTEN: Final = 5
_EXCHANGES_MAX: Final = 3
_MESSAGE_MAX: Final = 120
#: What differs between the messages of one kind: commands, entries and numbers.
_VALUES: Final = re.compile(r"""\bb'(\\.|[^'])*'|\bb"(\\.|[^"])*"|\[.*\]|-?\d+""")
_RESTARTS: Final = (Kind.BOUNCE, Kind.BOUNCE_ALL, Kind.REBOOT)


def repetitions(recorder: Recorder, implementation: Implementation) -> str:
    """Return a paragraph about what has repeated since the faults have ended."""
    steps: list[RecordedStep] = []
    for step in recorder.happenings:
        if step.kind in ("fault", "calm"):
            steps.clear()
        steps.append(step)
    if not steps:
        return ""
    lines = [*_elections(steps), *_restarts(steps), *_exchanges(steps, recorder, implementation)]
    span_s = (steps[-1].at_ns - steps[0].at_ns) / 1e9
    span = f"the last {span_s:{'.3g' if span_s < 100 else ',.0f'}} s"
    if not lines:
        sent = sum(step.kind == "send" for step in steps)
        return f"Nothing repeats: the members have sent {sent} messages in {span}."
    return "\n  ".join((f"What repeats in {span}:", *lines))


def _elections(steps: Sequence[RecordedStep]) -> Iterator[str]:
    terms: dict[Role, dict[int, set[int]]] = {role: defaultdict(set) for role in Role}
    for step in steps:
        if step.kind == "view":
            terms[step.detail.role][step.detail.term].add(step.member)
    led = terms[Role.LEADER]
    failed = {term: ids for term, ids in terms[Role.CANDIDATE].items() if term not in led}
    for found, verb, result in ((failed, "campaign", "without"), (led, "lead", "with")):
        if len(found) >= _OFTEN:
            members = sorted(set().union(*found.values()))
            action = f"{verb} in turn" if len(members) > 1 else f"{verb}s again and again"
            who = members_text(members).capitalize()
            yield f"{who} {action}: {len(found)} terms {result} a leader."


def _restarts(steps: Sequence[RecordedStep]) -> Iterator[str]:
    starts = Counter(step.member for step in steps if step.kind == "start")
    for member, count in sorted(starts.items()):
        if count >= _OFTEN:
            yield f"Member {member} has restarted {count:,} times."


def _exchanges(
    steps: Sequence[RecordedStep], recorder: Recorder, implementation: Implementation
) -> list[str]:
    """Return a sentence for each of the busiest pairs of members, first for those that lag."""
    kinds: dict[tuple[int, int], dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    arrived = {(step.peer, step.member) for step in steps if step.kind == "receive"}
    for step in steps:
        if step.kind == "send":
            text = implementation.describe(step.detail)
            kinds[step.member, step.peer][_VALUES.sub("", text)].append(text)
    commonest = {link: max(texts.values(), key=len) for link, texts in kinds.items()}
    views = recorder.views
    commit = max((view.commit_index for view in views.values()), default=0)
    lagging = {member for member, view in views.items() if view.commit_index < commit}
    leaders = {member for member, view in views.items() if view.role is Role.LEADER}

    def rank(link: tuple[int, int]) -> tuple[bool, bool, bool, int]:
        is_stuck = not lagging.isdisjoint(link)
        return link in arrived, is_stuck, link[0] in leaders, len(commonest[link])

    sentences: dict[frozenset[int], str] = {}
    for link in sorted(commonest, key=rank, reverse=True):
        source, target = link
        if len(commonest[link]) < _OFTEN:
            continue
        answers = commonest.get((target, source), []) if (target, source) in arrived else []
        rare = "hardly any answer" if answers else "no answer"
        result = f"got {_counted(answers) if len(answers) >= _OFTEN else rare}"
        sentences.setdefault(
            frozenset(link),
            f"Member {source} has sent member {target} {_counted(commonest[link])}, and "
            f"{result if link in arrived else 'none has arrived'}.",
        )
    return list(sentences.values())[:_EXCHANGES_MAX]


def _counted(texts: Sequence[str]) -> str:
    last = texts[-1] if len(texts[-1]) <= _MESSAGE_MAX else f"{texts[-1][:_MESSAGE_MAX]}..."
    if len(set(texts)) > 1:
        return f"{len(texts):,} messages like `{last}`"
    return f"`{last}` {len(texts):,} times"


def hint(recorder: Recorder, schedule: Schedule, tested: Implementation, *, is_stuck: bool) -> str:
    """Return the likely mistake in the basics, if a run fails with nothing worse than restarts.

    Args:
        is_stuck: the failure is that the cluster makes no progress.
    """
    knobs, mild = schedule.knobs, fitted(Schedule(), tested).knobs
    # A slow disk may rightly lose what it has not synced, and a slow network may prevent elections.
    is_harsh = knobs.sync_ms or knobs.drain_ms or knobs.loss or knobs.latency_ms > mild.latency_ms
    if is_harsh or any(fault.kind not in _RESTARTS for fault in schedule.faults):
        return ""
    if recorder.unsaved:
        return f"Member {recorder.unsaved[0]} has saved nothing on its disk, not even its term."
    views: dict[int, MemberView] = {}
    stopped: dict[int, MemberView] = {}
    for step in recorder.happenings:
        # A program may read its files after it is first seen, so its promises are checked instead.
        if step.kind == "stop" and step.member in views and not hasattr(tested, "world_class"):
            stopped[step.member] = views[step.member]
        elif step.kind == "view":
            view = views[step.member] = step.detail
            before = stopped.pop(step.member, view)
            for name, old, new in (
                ("term", before.term, view.term),
                ("last entry", before.last_index, view.last_index),
            ):
                if new < old:
                    return (
                        f"After a restart the {name} of member {step.member} is {new}, not {old}: "
                        "it was not saved, or is not read again."
                    )
    if not is_stuck or schedule.faults or recorder.dropped:
        return ""
    return _missing_step(recorder, knobs.members, getattr(tested, "unobserved", ()))


def _missing_step(recorder: Recorder, members: int, unobserved: Sequence[str]) -> str:
    """Return the first step towards a committed write that has never happened."""
    views = [step.detail for step in recorder.happenings if step.kind == "view"]
    leaders = [view for view in views if view.role is Role.LEADER]
    if members > 1 and not any(step.kind == "send" for step in recorder.happenings):
        return "No member has sent a message: are the timers driven, and the messages handed over?"
    if not leaders and "role" not in unobserved:
        return "No leader was ever elected: are votes granted and counted, and is the role shown?"
    if not {"role", "log", "commit_index"}.isdisjoint(unobserved):
        return ""
    if len({view.last_index for view in leaders}) <= 2:
        return "The leader's log does not grow: does it take the commands that it is given?"
    if len({view.commit_index for view in leaders}) == 1:
        return "The leader's commit index never advances: are entries acknowledged and counted?"
    return ""
