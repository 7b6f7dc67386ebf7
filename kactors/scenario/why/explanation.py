"""Causes, each with a link to its own cause, and the explanation that consists of them."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import takewhile
from math import inf
from typing import Any, Final

import attrs

from kactors.interpreter import classes

#: The sources of the causes that are written in a scenario, and have no cause themselves.
_ROOTS: Final = ("fault", "step")
#: Maximum links of a chain in one sentence, and chains of each part in a terminal or on a page.
_LINKS_MAX: Final = 4
_SHOWN_MAX: Final = 5
#: The names of pods and nodes, addresses, times and amounts, in which equal causes may differ.
_PARTICULARS: Final = re.compile(r"\bpod \S+|\S*\d\S*")
_HEADING_WIDTH: Final = 9


@classes.frozen
class Edit:
    """A field that has to change.

    Attributes:
        text: the change, such as ``raise the limit``.
        object: the kind and the name of the object.
        field: the path of the field.
        file, line: the place of the field, or of the nearest thing around it; None if unknown.
    """

    text: str
    object: str
    field: str
    file: str | None = None
    line: int | None = None


@classes.frozen
class Cause:
    """Something that has happened, or is so, and the reason for it.

    Attributes:
        at_s: scenario time; None for a state.
        text: a sentence without a full stop.
        source: the record that says so, such as ``audit`` or ``event Preempted``.
        cause: its own cause; None for a step, a fault or a field, and if none was recorded.
        file, line: the place of the step, the fault or the field; None if it has none.
        edits: the fields with which it can be removed.
        count: the number of equal causes for which it stands.
    """

    at_s: float | None
    text: str
    source: str
    cause: "Cause | None" = None
    file: str | None = None
    line: int | None = None
    edits: tuple[Edit, ...] = ()
    count: int = 1

    @property
    def chain(self) -> "tuple[Cause, ...]":
        """The causes from the first one to this one."""
        return (*self.cause.chain, self) if self.cause else (self,)

    @property
    def origin(self) -> "Cause | None":
        """The step or the fault with which the chain begins, if it begins with one."""
        first = self.chain[0]
        return first if first.source in _ROOTS else None

    @property
    def sentence(self) -> str:
        """The chain from its end to its beginning; of a long one, without the middle."""
        links = [*reversed(self.chain)]
        if len(links) > _LINKS_MAX:
            links[_LINKS_MAX // 2 : -(_LINKS_MAX // 2)] = []
        text = links[0].text
        for link in links[1:]:
            text += f", after {link.text}" if link.source in _ROOTS else f": {link.text}"
        return text

    @property
    def likeness(self) -> tuple[object, ...]:
        """A value that is equal for causes that differ only in pods, nodes and times."""
        return tuple(
            link.text if link.source in _ROOTS else (_PARTICULARS.sub("", link.text), link.edits)
            for link in self.chain
        )

    def mapped(self, change: "Callable[[Cause], Cause]") -> "Cause":
        """Return the chain with each link changed."""
        return change(attrs.evolve(self, cause=self.cause and self.cause.mapped(change)))

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of the chain; see the manual."""
        own = attrs.asdict(self, recurse=False, filter=attrs.filters.exclude("edits"))
        return own | {"cause": self.cause and self.cause.as_json()}


def folded(causes: Iterable[Cause]) -> tuple[Cause, ...]:
    """Return the first of each group of equal causes, with the number of them all."""
    firsts: dict[tuple[object, ...], Cause] = {}
    for cause in causes:
        likeness = cause.likeness
        if first := firsts.get(likeness):
            firsts[likeness] = attrs.evolve(first, count=first.count + cause.count)
        else:
            firsts[likeness] = cause
    return tuple(firsts.values())


@classes.frozen
class Row:
    """A line of an explanation.

    Attributes:
        at_s: scenario time; None for a state.
        place: the file and the line; empty if there is none.
        depth: the number of effects above it whose cause it is.
    """

    at_s: float | None
    text: str
    place: str = ""
    depth: int = 0


@classes.frozen
class Explanation:
    """Why something has failed; false if nothing is known.

    Attributes:
        triggers: what was lost, each with the chain back to a step or a fault.
        blockers: what keeps it from recovering.
        subjects: the workloads and Services that it is about: resource, namespace and name.
    """

    triggers: tuple[Cause, ...] = ()
    blockers: tuple[Cause, ...] = ()
    subjects: tuple[tuple[str, str, str], ...] = attrs.field(default=(), eq=False)

    def __bool__(self) -> bool:
        return bool(self.triggers or self.blockers)

    @classmethod
    def of(cls, triggers: Iterable[Cause] = (), blockers: Iterable[Cause] = ()) -> "Explanation":
        """Return an explanation in which equal causes are one.

        If nothing was lost, the triggers are what steps and faults have done to make the blockers.
        """
        lost, lasting = folded(triggers), folded(blockers)
        deeds = dict.fromkeys(_deed(blocker) for blocker in lasting if blocker.origin)
        return cls(lost or folded(deeds), lasting)

    @classmethod
    def merged(cls, explanations: "Iterable[Explanation]") -> "Explanation":
        """Return one explanation with the causes of several; a shared cause counts once."""
        parts = list(explanations)
        triggers = dict.fromkeys(cause for part in parts for cause in part.triggers)
        blockers = dict.fromkeys(cause for part in parts for cause in part.blockers)
        within = {link for cause in triggers for link in cause.chain[:-1]}
        whole = cls.of((cause for cause in triggers if cause not in within), blockers)
        return whole.about(*(subject for part in parts for subject in part.subjects))

    def about(self, *subjects: tuple[str, str, str]) -> "Explanation":
        """Return the explanation with further subjects."""
        return attrs.evolve(self, subjects=tuple(dict.fromkeys((*self.subjects, *subjects))))

    def mapped(self, change: Callable[[Cause], Cause]) -> "Explanation":
        """Return the explanation with each link changed."""
        triggers = tuple(cause.mapped(change) for cause in self.triggers)
        blockers = tuple(cause.mapped(change) for cause in self.blockers)
        return attrs.evolve(self, triggers=triggers, blockers=blockers)

    def masked(self, mask: Callable[[str], str]) -> "Explanation":
        """Return the explanation without the sensitive values in its texts."""
        return self.mapped(lambda link: attrs.evolve(link, text=mask(link.text)))

    @property
    def links(self) -> tuple[Cause, ...]:
        """The links of all chains, each chain from its first cause on."""
        chains = (cause.chain for cause in (*self.triggers, *self.blockers))
        return tuple({(link.at_s, link.text): link for chain in chains for link in chain}.values())

    @property
    def origins(self) -> tuple[Cause, ...]:
        """The steps and faults with which the triggers begin."""
        return tuple(dict.fromkeys(filter(None, (cause.origin for cause in self.triggers))))

    @property
    def edits(self) -> tuple[Edit, ...]:
        """The fields to change, those of the blockers first."""
        chains = (reversed(cause.chain) for cause in (*self.blockers, *self.triggers))
        edits: dict[tuple[str, str], Edit] = {}
        for edit in (edit for chain in chains for link in chain for edit in link.edits):
            edits.setdefault((edit.object, edit.field), edit)
        return tuple(edits.values())

    def parts(self) -> Mapping[str, list[Row]]:
        """Return the rows of each part that has any, by its heading."""
        shown: set[tuple[object, ...]] = set()
        changes = [
            Row(None, f"{edit.field} of {edit.object}: {edit.text}", _place(edit))
            for edit in self.edits
        ]
        parts = {
            "Trigger": [*self._trigger_rows(shown), *_left_out(self.triggers)],
            "Blocker": [*self._blocker_rows(shown), *_left_out(self.blockers)],
            "Change": changes,
        }
        return {heading: rows for heading, rows in parts.items() if rows}

    def _trigger_rows(self, shown: set[tuple[object, ...]]) -> Iterator[Row]:
        """Yield the links of all chains in the order of time, each once."""
        rows = []
        for cause in self.triggers[:_SHOWN_MAX]:
            at_s = -inf
            for link in cause.chain:
                at_s = max(at_s, -inf if link.at_s is None else link.at_s)
                if link.likeness not in shown:
                    shown.add(link.likeness)
                    rows.append((at_s, _row(link)))
        return (row for _, row in sorted(rows, key=lambda pair: pair[0]))

    def _blocker_rows(self, shown: set[tuple[object, ...]]) -> Iterator[Row]:
        """Yield each effect with its causes below it, down to one that has been shown."""
        effect = ""
        for cause in self.blockers[:_SHOWN_MAX]:
            for depth, link in enumerate(reversed(cause.chain)):
                if depth or link.text != effect:
                    yield _row(link, depth)
                if link.likeness in shown:
                    break
                shown.add(link.likeness)
            effect = cause.text

    def lines(self) -> Iterator[str]:
        """Yield lines for a terminal."""
        return (margin + text for margin, text in self.columns())

    def columns(self) -> Iterator[tuple[str, str]]:
        """Yield the margin of each line, with its heading and its time, and its text."""
        for heading, rows in self.parts().items():
            for number, row in enumerate(rows):
                label = "" if number else f"{heading}:"
                at = "" if row.at_s is None else f"{row.at_s:.1f} s  "
                indent = f"{at:>9}" if heading == "Trigger" else "  " * row.depth
                place = f" ({row.place})" if row.place else ""
                yield f"{label:<{_HEADING_WIDTH}}{indent}", row.text + place

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object; see the manual."""
        return {
            "triggers": [cause.as_json() for cause in self.triggers],
            "blockers": [cause.as_json() for cause in self.blockers],
            "changes": [attrs.asdict(edit) for edit in self.edits],
        }


def _deed(cause: Cause) -> Cause:
    """Return the part of a chain that consists of its step or fault, and what that has done."""
    events = takewhile(lambda link: link.at_s is not None and link.source != "call", cause.chain)
    return attrs.evolve([*events][-1], count=1)


def _row(link: Cause, depth: int = 0) -> Row:
    count = f" ({link.count} in all)" if link.count > 1 else ""
    return Row(
        link.at_s,
        f"because {link.text}{count}" if depth else link.text + count,
        _place(link),
        depth,
    )


def _place(thing: Cause | Edit) -> str:
    return f"{thing.file}:{thing.line}" if thing.line else thing.file or ""


def _left_out(causes: tuple[Cause, ...]) -> Iterator[Row]:
    if (more := len(causes) - _SHOWN_MAX) > 0:
        yield Row(None, f"and {more} more, which --json has")
