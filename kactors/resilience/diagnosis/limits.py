"""The outages and lost calls that users accept with ``--max-outage`` and ``--max-lost``."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from math import inf

import attrs

from kactors.console.durations import parse_seconds
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.release import Release
from kactors.resilience.runs.events import ALL_EVENTS
from kactors.scenario.errors import InvalidScenario

Scope = tuple[str, str]
"""The label of a workload and an event; either is empty if it stands for all."""


@attrs.frozen
class Limits:
    """The longest accepted outage, and the largest accepted share of lost calls."""

    outages: Mapping[Scope, float] = attrs.field(factory=dict)
    shares: Mapping[Scope, float] = attrs.field(factory=dict)

    @classmethod
    def parse(cls, outages: Iterable[str], shares: Iterable[str], release: Release) -> "Limits":
        """Return the limits of settings such as ``30s``, ``zone-loss=5m`` or ``db:drain=any``.

        Raises:
            InvalidScenario: a setting is malformed, or names no workload or event.
        """
        return cls(
            _parse(outages, "--max-outage", parse_seconds, "a duration such as 30s", release),
            _parse(shares, "--max-lost", _parse_share, "a percentage such as 1%", release),
        )

    def outage_s(self, label: str, event: str) -> float:
        """Return the longest accepted outage; none by default."""
        return _most_specific(self.outages, label, event) or 0.0

    def share(self, label: str, event: str) -> float | None:
        """Return the largest accepted share of lost calls; None if the user has set none."""
        return _most_specific(self.shares, label, event)


def untested_limits(
    option: str, settings: Iterable[str], events: Collection[str]
) -> Iterator[Notice]:
    """Yield a gap for each limit whose event is not among those that the user has chosen."""
    for setting in settings:
        _, event, text = _parts_of(setting)
        if event in ALL_EVENTS and event not in events and text != "any":
            message = (
                f"{option} {setting} was not tested, because --event leaves out {event}: add "
                f"--event {event}, or remove the limit"
            )
            yield Notice("ignored-input", message, input=f"{option} {setting}")


def _parts_of(setting: str) -> tuple[str, str | None, str]:
    """Return the workload, the event if there is one, and the value of a setting."""
    subject, _, text = (part.strip() for part in setting.rpartition("="))
    name, colon, event = subject.partition(":")
    if colon:
        return name, event, text
    return ("", subject, text) if subject in ALL_EVENTS else (name, None, text)


def _most_specific(limits: Mapping[Scope, float], label: str, event: str) -> float | None:
    scopes = ((label, event), (label, ""), ("", event), ("", ""))
    return next((limits[scope] for scope in scopes if scope in limits), None)


def _parse_share(text: str) -> float | None:
    match = re.fullmatch(r"(\d+(?:\.\d+)?) ?%|0", text)
    return None if match is None or float(match[1] or 0) > 100 else float(match[1] or 0) / 100


def _parse(
    settings: Iterable[str],
    option: str,
    parse_value: Callable[[str], float | None],
    wanted: str,
    release: Release,
) -> dict[Scope, float]:
    limits = {}
    for setting in settings:
        name, event, text = _parts_of(setting)
        value = inf if text == "any" else parse_value(text)
        if value is None:
            raise InvalidScenario(f"{option} {setting}: give {wanted}, or 'any'")
        events = f"the events are {', '.join(ALL_EVENTS)}"
        if event is not None and event not in ALL_EVENTS:
            raise InvalidScenario(f"{option} {setting}: there is no event {event!r}; {events}")
        try:
            limits[release.workload(name).label if name else "", event or ""] = value
        except InvalidScenario as problem:
            raise type(problem)(f"{option} {setting}: {problem}; {events}") from None
    return limits
