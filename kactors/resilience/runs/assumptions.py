"""The properties of an application that its manifests do not state, with their defaults."""

import re
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.console.durations import parse_seconds
from kactors.console.plain_text import listed
from kactors.resilience.inputs.release import Release, Workload
from kactors.scenario.errors import InvalidScenario

#: The start time of a container, unless its probes allow less.
START_S: Final = 10.0
#: The time for which a preStop hook that is not a plain sleep keeps its container serving.
HOOK_S: Final = 5
_LONGEST_S: Final = 3600
_KEYS: Final = {
    "start": "a duration of up to an hour, such as 30s",
    "stop": "a duration of up to an hour, such as 5s",
    "quorum": "a number of pods, or majority",
    "needs": "names of workloads, separated by commas",
    "placement": "unlucky or scheduler",
}


@attrs.frozen(kw_only=True)
class Traits:
    """The assumptions about one workload.

    Attributes:
        start: the seconds from the start of a container until it listens; None for the default.
        stop: the seconds for which a container still accepts connections after SIGTERM.
        quorum: the number of pods that must serve, or ``majority``.
        needs: the labels of the workloads without which it cannot serve.
        placement: ``unlucky`` if its pods start as close together as the manifests allow.
    """

    start: float | None = None
    stop: float = 0.0
    quorum: int | str = 1
    needs: tuple[str, ...] = ()
    placement: str = "unlucky"

    def needed(self, replicas: int) -> int:
        """Return how many of a number of pods must serve."""
        return self.quorum if isinstance(self.quorum, int) else replicas // 2 + 1

    def start_s(self, workload: Workload) -> float:
        """Return the start time of a workload's containers.

        The default is one that the probes allow: whoever wrote them knew the application.
        """
        if self.start is not None:
            return self.start
        return max(0.0, min(START_S, *(allowed_start_s(c) - 2 for c in workload.containers)))


def allowed_start_s(container: Object) -> float:
    """Return the time after which a container that does not listen is killed by its probes."""
    probe = container.get("startupProbe") or container.get("livenessProbe")
    if probe is None:
        return float("inf")
    retries = probe["periodSeconds"] * (probe["failureThreshold"] - 1)
    return float(probe.get("initialDelaySeconds", 0) + retries)


@attrs.frozen
class Assumptions:
    """The traits of all workloads, by their labels."""

    traits: Mapping[str, Traits]

    @classmethod
    def parse(cls, settings: Iterable[str], release: Release) -> "Assumptions":
        """Return the assumptions of settings such as ``start=30s`` or ``db.quorum=2``.

        A setting for one workload overrides one for all, whatever their order.

        Raises:
            InvalidScenario: a setting is malformed, or names no workload.
        """
        traits = {workload.label: Traits() for workload in release.workloads}
        for setting in sorted(settings, key=lambda setting: "." in setting.partition("=")[0]):
            subject, _, text = setting.partition("=")
            name, _, key = subject.strip().rpartition(".")
            try:
                value = _parse_value(key, text.strip(), release)
                for label in [release.workload(name).label] if name else traits:
                    traits[label] = attrs.evolve(traits[label], **{key: value})
            except InvalidScenario as problem:
                raise type(problem)(f"--assume {setting}: {problem}") from None
        for workload in release.workloads:
            quorum = traits[workload.label].quorum
            is_counted = workload.kind != "DaemonSet" and workload.replicas
            if is_counted and isinstance(quorum, int) and quorum > workload.replicas:
                raise InvalidScenario(
                    f"--assume: {workload.label} has fewer replicas than a quorum of {quorum}: "
                    "lower the quorum, or add replicas"
                )
        return cls(traits)

    def of(self, workload: Workload) -> Traits:
        """Return the traits of a workload."""
        return self.traits.get(workload.label, Traits())

    @property
    def knobs(self) -> dict[str, Any]:
        """The settings of the cluster that keep names, neighbours and luck out of the results."""
        unscored = "ImageLocality"  # the size of a simulated image follows from its name
        if all(traits.placement == "unlucky" for traits in self.traits.values()):
            unscored += " NodeResourcesFit NodeResourcesBalancedAllocation"
        return {
            "scheduler.unscored": unscored,
            # A real one waits up to a second, depending on when any other Service has changed.
            "kube-proxy.min_sync_seconds": 0.0,
            "kube-proxy.lag_seconds": 1.0,
        }

    def sentences(self, simulated: Iterable[Workload]) -> Iterator[str]:
        """Yield the assumptions for people, each with the option that changes it.

        Args:
            simulated: the workloads that have simulated containers.
        """
        starts = {workload.label: self.of(workload).start_s(workload) for workload in simulated}
        stops = {label: self.traits[label].stop for label in starts}
        quorums = {label: traits.quorum for label, traits in self.traits.items()}
        needs = [
            f"{label} needs {listed(traits.needs)}"
            for label, traits in self.traits.items()
            if traits.needs
        ]
        sentences = {}
        if starts:
            start, stop = _by_value(starts, "{:g} s"), _by_value(stops, "{:g} s")
            sentences["start=30s"] = f"Containers listen {start} after they start, pulls included"
            sentences["stop=5s"] = f"They accept connections for {stop} after SIGTERM"
        sentences["NAME.quorum=2"] = f"The number of pods needed is {_by_value(quorums, '{}')}"
        sentences["NAME.needs=OTHER"] = "; ".join(needs) or "No workload needs another one"
        if any(traits.placement == "unlucky" for traits in self.traits.values()):
            sentences["placement=scheduler"] = "Pods start as close together as they may"
        for example, sentence in sentences.items():
            yield f"{sentence}. To change that: --assume {example}"


def _parse_value(key: str, text: str, release: Release) -> Any:
    if key not in _KEYS:
        similar = get_close_matches(key, _KEYS, n=1)
        hint = f"did you mean {similar[0]}?" if similar else f"use one of {', '.join(_KEYS)}"
        raise InvalidScenario(f"there is no assumption {key!r}; {hint}")
    seconds = parse_seconds(text)
    if key in {"start", "stop"} and seconds is not None and seconds <= _LONGEST_S:
        return float(seconds)
    if key == "quorum" and (text == "majority" or re.fullmatch("[1-9][0-9]{0,5}", text)):
        return text if text == "majority" else int(text)
    if key == "needs" and text:
        return tuple(release.workload(name.strip()).label for name in text.split(","))
    if key == "placement" and text in {"unlucky", "scheduler"}:
        return text
    raise InvalidScenario(f"give {_KEYS[key]}")


def _by_value(values: Mapping[str, Any], form: str) -> str:
    """Return the most common value as text, followed by the exceptions in brackets."""
    groups: dict[Any, list[str]] = {}
    for label, value in values.items():
        groups.setdefault(value, []).append(label)
    usual, *others = sorted(groups, key=lambda value: -len(groups[value]))
    exceptions = "; ".join(f"{listed(groups[value])}: {form.format(value)}" for value in others)
    return form.format(usual) + (f" [{exceptions}]" if exceptions else "")
