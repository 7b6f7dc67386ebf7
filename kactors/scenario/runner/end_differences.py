"""The differences between the end of a run with faults and the ends of runs without.

Anything in which the runs without faults differ among themselves is no difference: values, keys of
maps, parts of names, numbers of objects. So passwords, checksums and identifiers need no list.

The number of writes on the way does not count either, except for deletions of data.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, Literal, get_args

import attrs

from kactors.api.redaction import is_sensitive
from kactors.console.redaction.passwords import REDACTED
from kactors.interpreter import classes
from kactors.scenario.runner.end_state import EndState, Facts

Topic = Literal["data", "missing", "surplus", "number", "value"]
"""The kinds of differences, the most serious one first."""

_TOPICS: Final = get_args(Topic)
_SEPARATORS: Final = re.compile(r"([ ./-])")
_WORD: Final = r"[^ ./-]+"
_SHOWN_MAX: Final = 100


@classes.frozen
class Difference:
    """One difference from the end without faults.

    Attributes:
        title: the object, such as ``Secret tls``, or the group of objects.
        text: the difference in words.
    """

    topic: Topic
    title: str
    text: str


def differences(
    state: EndState, *references: EndState, related: Sequence[EndState] = ()
) -> list[Difference]:
    """Return the differences between an end state and those without faults, causes first.

    Args:
        references: the end of the same run without faults, and then those of varied runs.
        related: such ends of another workload with the same objects; they show which values vary.
    """
    lost = list(_lost_data(state, references[0]))
    titles = {difference.title for difference in lost}
    others = [
        other
        for other in _object_differences(state, references, related)
        if other.title not in titles
    ]
    omissions = state.omissions.unlike([reference.omissions for reference in references])
    omitted = (Difference("value", title, text) for title, text in omissions if title not in titles)
    return [*sorted((*lost, *others), key=_difference_sort_key), *omitted]


def _difference_sort_key(difference: Difference) -> tuple[bool, int, str]:
    follows = " of " in difference.title or difference.title.startswith(("pod ", "Endpoints "))
    return follows, _TOPICS.index(difference.topic), difference.title


def _lost_data(state: EndState, reference: EndState) -> Iterator[Difference]:
    """Yield the holders of data that were deleted more often than without faults.

    Varied runs excuse nothing here: if a slow operator deletes data, that is a bug, too.
    """
    for title, times in state.deletions.items():
        usual = reference.deletions[title]
        if times <= usual or title not in state.counts or title not in reference.counts:
            continue
        if ("deleted", "True") in state.facts[title]:
            yield Difference("data", title, f"{title} is being deleted while its owner exists")
        else:
            how_often = f" {times} times; without faults {usual}" if usual else ""
            text = f"{title} was deleted and recreated while its owner existed{how_often}"
            yield Difference("data", title, text)


def _object_differences(
    state: EndState, references: Sequence[EndState], related: Sequence[EndState]
) -> Iterator[Difference]:
    stable = set(references[0].counts).intersection(*(other.counts for other in references))
    patterns = _name_patterns(references)
    state = _renamed(state, patterns, stable)
    references = [_renamed(reference, patterns, stable) for reference in references]
    first = references[0]
    # A claim that only a passing state has needed is not made if that state is never seen.
    needless = tuple(first.leftovers - state.claims)
    for title in sorted({*state.counts, *first.counts}):
        count, usual = state.counts[title], first.counts[title]
        if any(other.counts[title] != usual for other in references):
            continue
        if not count:
            if not title.endswith(needless):
                yield Difference("missing", title, f"{title} is missing, unlike without faults")
        elif not usual:
            if not _is_harmless(title, state.facts[title]):
                yield Difference("surplus", title, f"{title} exists, unlike without faults")
        elif count != usual:
            yield Difference("number", title, f"there are {count} {title}; without faults {usual}")
        elif state.facts[title] != first.facts[title]:
            known = _varying([other.facts[title] for other in related if title in other.facts])
            # A condition is not set for a stage that passes while the operator is down; one more
            # may be true, because a restart refreshes a status that is outdated without faults.
            known |= first.milestones
            known |= {path for path, _ in state.facts[title] if path.startswith("conditions.")}
            facts = [other.facts[title] for other in references]
            if text := _other_value(state.facts[title], facts, known | _varying(facts)):
                yield Difference("value", title, f"{title} {text}")


def _is_harmless(title: str, facts: Facts) -> bool:
    """Return whether an object is an empty ConfigMap that will be deleted with its owner.

    Operators create such stores when they first look something up, which a restart may cause.
    """
    parts = {path.partition(".")[0] for path, _ in facts}
    is_empty = parts.isdisjoint(("data", "binaryData"))
    return title.startswith("ConfigMap ") and is_empty and "owners[]" in parts


def _varying(references: Sequence[Facts]) -> set[str]:
    """Return the paths whose values are not the same in all runs without faults."""
    return {
        path
        for first, other in pairwise(references)
        for path, _ in (first - other) + (other - first)
    }


def _other_value(facts: Facts, references: Sequence[Facts], varying: set[str]) -> str:
    """Return the first value that differs although it is stable without faults; empty if none."""
    first = references[0]
    paths = [{path for path, _ in reference} for reference in references]
    known = set[str]().union(*paths)
    # Where the keys of a map or the names in a list vary, further ones are no surprise.
    open_ended = tuple(_parent(path) for path in known - known.intersection(*paths))
    mine, usual = facts - first, first - facts
    for path in sorted({path for path, _ in mine + usual} - varying):
        if path in known or not path.startswith(open_ended):
            return (
                f"has {path} {_values_text(mine, path)}; without faults {_values_text(usual, path)}"
            )
    return ""


def _parent(path: str) -> str:
    """Return the path of the last list in a path, or else of the last map."""
    if "[" in path:
        return path[: path.rindex("[") + 1]
    # The keys of labels, annotations and data have dots themselves.
    keyed = re.match(r"(?:.*?\.)??(?:labels|annotations|data)\.", path)
    return keyed[0] if keyed else f"{path.rpartition('.')[0] or path}."


def _values_text(facts: Facts, path: str) -> str:
    values = sorted(value for fact_path, value in facts if fact_path == path)
    text = REDACTED if values and is_sensitive(path) else ", ".join(values) or "None"
    return text if len(text) <= _SHOWN_MAX else f"{text[:_SHOWN_MAX]}..."


def _name_patterns(references: Sequence[EndState]) -> dict[str, re.Pattern[str]]:
    """Return patterns such as ``Secret token-*`` for the titles that vary without faults."""
    first, patterns = references[0], {}
    for other in references[1:]:
        theirs = [_SEPARATORS.split(title) for title in sorted(other.counts - first.counts)]
        for title in sorted(first.counts.keys() - other.counts.keys()):
            words = _SEPARATORS.split(title)
            masks = [
                [word if word == twin else "*" for word, twin in zip(words, alike, strict=True)]
                for alike in theirs
                if len(alike) == len(words) and alike[0] == words[0]
            ]
            if masks:
                mask = min(masks, key=lambda candidate: candidate.count("*"))
                parts = (_WORD if word == "*" else re.escape(word) for word in mask)
                patterns["".join(mask)] = re.compile("".join(parts))
    return dict(sorted(patterns.items(), key=lambda pair: (pair[0].count("*"), pair[0])))


def _renamed(state: EndState, patterns: dict[str, re.Pattern[str]], stable: set[str]) -> EndState:
    """Return an end state in which the objects with varying names are grouped by pattern."""
    counts: Counter[str] = Counter()
    facts: dict[str, Facts] = {}
    for title, count in state.counts.items():
        groups = (name for name, pattern in patterns.items() if pattern.fullmatch(title))
        group = title if title in stable else next(groups, title)
        counts[group] += count
        facts[group] = facts[group] + state.facts[title] if group in facts else state.facts[title]
    return attrs.evolve(state, counts=counts, facts=facts)
