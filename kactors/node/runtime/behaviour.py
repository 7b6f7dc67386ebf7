"""The behaviour of simulated containers: set by annotations of the pod, with random variation.

An annotation is named ``behaviour.kactors.dev/KEY`` for every container of the pod, or
``behaviour.kactors.dev/KEY.CONTAINER`` for one of them. Random values are chosen at each start of a
container. `POD_KEYS` contains the keys, their meaning and their defaults.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from math import inf, isfinite
from typing import Final

from kactors.api.behaviour_annotations import POD_KEYS, POD_TEXTS, PREFIX, unknown_pod_key
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object
from kactors.api.quantity import value
from kactors.console.search_options import parse_duration
from kactors.interpreter import classes
from kactors.node.errors import MalformedBehaviour
from kactors.runtime import Random

__all__ = [
    "PREFIX",
    "Behaviour",
    "Distribution",
    "Fate",
    "behaviour_of",
    "draw_fate",
    "memory_limit_of",
    "parse_distribution",
    "parse_setting",
    "text_of",
]

# Distributions as text, for durations in annotations on pods.
#
# ``5`` is 5, ``never`` infinity; ``uniform(1,5)`` draws each value from 1 to 5 alike,
# ``exponential(3)`` with the mean 3, ``normal(9,2)`` with the mean 9 and the deviation 2, where
# what is negative counts as 0; ``choice(0:9,1:1)`` is 0 nine times out of ten, else 1.

_CALL = re.compile(r"\s*([a-z]+)\s*\(([^()]*)\)\s*")
_SIZE_WITH_UNIT = re.compile(r"(\d+\.?\d*|\.\d+)([kMGTPE]|[KMGTPE]i)")


@classes.frozen
class Distribution:
    """A distribution of non-negative numbers.

    Attributes:
        kind: constant, uniform, exponential, normal or choice.
        values: the parameters, or the values of a choice.
        weights: the weights of a choice.
    """

    kind: str
    values: tuple[float, ...]
    weights: tuple[float, ...] = ()

    def draw(self, random: Random) -> float:
        """Return a random number; constants do not use ``random``."""
        first = self.values[0]
        match self.kind:
            case "constant":
                return first
            case "uniform":
                return first + (self.values[1] - first) * random.random()
            case "exponential":
                return random.exponential(first)
            case "normal":
                return max(0.0, random.gauss(first, self.values[1]))
            case _:
                return random.choices(self.values, self.weights)[0]

    def __str__(self) -> str:
        texts = [f"{value:g}" for value in self.values]
        if self.kind == "constant":
            return "never" if self.values[0] == inf else texts[0]
        if self.kind == "choice":
            texts = [f"{text}:{weight:g}" for text, weight in zip(texts, self.weights, strict=True)]
        return f"{self.kind}({','.join(texts)})"


@lru_cache(maxsize=4096)
def parse_distribution(
    text: str, *, of_seconds: bool = False, of_bytes: bool = False
) -> Distribution:
    """Parse a distribution; see the module for the format. Seconds and bytes may have units.

    Raises:
        MalformedBehaviour: the text is malformed.
    """
    parse = parse_duration if of_seconds else _parse_size if of_bytes else _parse_non_negative
    try:
        return _parse_distribution(text, parse)
    except ValueError as error:
        raise MalformedBehaviour(
            f"{text!r} is no distribution ({error}): write a number, never, uniform(a,b), "
            "exponential(mean), normal(mean,deviation) or choice(value:weight,...)"
        ) from None


def _parse_distribution(text: str, parse: Callable[[str], float]) -> Distribution:
    if text.strip() == "never":
        return Distribution("constant", (inf,))
    match = _CALL.fullmatch(text)
    if match is None:
        return Distribution("constant", (parse(text),))
    kind, inside = match.groups()
    parts = inside.split(",")
    if kind == "choice":
        pairs = [part.partition(":") for part in parts]
        weights = tuple(_parse_non_negative(weight) if colon else 1.0 for _, colon, weight in pairs)
        if not sum(weights) > 0:
            raise ValueError("all weights are 0")
        return Distribution(kind, tuple(parse(value) for value, _, _ in pairs), weights)
    values = tuple(parse(part) for part in parts)
    wanted = {"uniform": 2, "exponential": 1, "normal": 2}.get(kind)
    if len(values) != wanted:
        raise ValueError(f"{kind} with {len(values)} parameters is unknown")
    if kind == "uniform" and values[1] < values[0]:
        raise ValueError("the upper bound is below the lower one")
    return Distribution(kind, values)


def _parse_non_negative(text: str, wanted: str = "a number from 0 on") -> float:
    with suppress(ValueError):
        if isfinite(number := float(text)) and number >= 0:
            return number
    raise ValueError(f"{text.strip()!r} is not {wanted}")


def _parse_size(text: str) -> float:
    """Parse bytes. Kubernetes would also read ``40m``, but as 0.04 bytes, which nobody means."""
    if _SIZE_WITH_UNIT.fullmatch(text.strip()):
        return float(value(text.strip()))
    return _parse_non_negative(text, "a size such as 40Mi, 1G or 5000")


def parse_setting(key: str, text: str) -> Distribution:
    """Parse the value of one of `POD_KEYS`. Raises: `MalformedBehaviour`."""
    if text.strip() == "never" and not key.endswith("-seconds"):
        if not key.endswith("-failure"):
            raise MalformedBehaviour("only a time or a probability can be never")
        text = "0"
    return parse_distribution(
        text, of_seconds=key.endswith("-seconds"), of_bytes=key.endswith("-bytes")
    )


_PAUSE: Final = re.compile(r"(^|/)pause([:@]|$)")


@classes.frozen
class Behaviour:
    """The distributions for each instance of one container; the fields are `POD_KEYS`."""

    pull_seconds: Distribution | None
    pull_failure: Distribution
    up_seconds: Distribution
    ready_seconds: Distribution
    run_seconds: Distribution
    exit_code: Distribution
    stop_seconds: Distribution
    term_exit_code: Distribution
    hang_seconds: Distribution
    liveness_failure: Distribution
    readiness_failure: Distribution
    cpu_milli: Distribution
    memory_bytes: Distribution
    disk_bytes: Distribution


@classes.frozen
class Fate:
    """The planned course of one container instance, without external influences.

    Times are seconds since its start; ``inf`` is never.

    Attributes:
        up: the time from which it listens.
        ready: readiness probes succeed from here on.
        hangs: the time from which it does not respond.
        ends: the time at which it ends by itself.
        exit_code, reason: with which it ends by itself.
        stops: seconds from SIGTERM until it ends.
        term_exit_code: with which it then ends.
        liveness_failure, readiness_failure: probability that one probe fails.
        cpu_milli, memory_bytes, disk_bytes: the resource usage.
    """

    up: float = 0.0
    ready: float = 0.0
    hangs: float = inf
    ends: float = inf
    exit_code: int = 0
    reason: str = "Completed"
    stops: float = 0.0
    term_exit_code: int = 0
    liveness_failure: float = 0.0
    readiness_failure: float = 0.0
    cpu_milli: int = 0
    memory_bytes: int = 0
    disk_bytes: int = 0


def behaviour_of(pod: Object, container: str, *, init: bool = False) -> Behaviour:
    """Return the behaviour of one container of ``pod``.

    Raises:
        MalformedBehaviour: an annotation has an unknown key, or a malformed distribution.
    """
    settings: dict[str, str] = {}
    for name, text in annotations_of(pod).items():
        if not name.startswith(PREFIX):
            continue
        key, _, only = name.removeprefix(PREFIX).partition(".")
        if key in POD_TEXTS or (key == "metric" and only):  # a metric that the pod declares
            continue
        if key not in POD_KEYS:
            raise MalformedBehaviour(f"{name}: {unknown_pod_key(key)}")
        if only == container or (not only and key not in settings):
            settings[key] = text
    if init:
        settings.setdefault("run-seconds", "1")
    elif _exits_by_itself(pod, container):
        settings.setdefault("run-seconds", "never" if _is_idle_command(pod, container) else "5")
    parsed: dict[str, Distribution] = {}
    for key, (default, _) in POD_KEYS.items():
        try:
            if (text := settings.get(key, default)) or default:
                parsed[key.replace("-", "_")] = parse_setting(key, text)
        except MalformedBehaviour as error:
            raise MalformedBehaviour(f"{PREFIX}{key}: {error}") from None
    return Behaviour(pull_seconds=parsed.pop("pull_seconds", None), **parsed)


def _exits_by_itself(pod: Object, container: str) -> bool:
    """Return whether a container ends by itself, unless an annotation states otherwise.

    Containers that always restart do not, nor do sidecars of pods that never end.
    """
    spec: Object = pod.get("spec") or {}
    ephemeral = (ephemeral["name"] for ephemeral in spec.get("ephemeralContainers") or ())
    if container in ephemeral:
        return True
    policy = spec.get("restartPolicy", "Always")
    for other in (*(spec.get("initContainers") or ()), *(spec.get("containers") or ())):
        if other["name"] == container:
            policy = other.get("restartPolicy", policy)
    return bool(policy != "Always")


def _is_idle_command(pod: Object, container: str) -> bool:
    """Return whether a container waits for input, or only sleeps."""
    spec = pod["spec"]
    containers = [*(spec.get("containers") or ()), *(spec.get("ephemeralContainers") or ())]
    return any(
        other.get("stdin") or _PAUSE.search(other.get("image") or "")
        for other in containers
        if other["name"] == container
    )


def text_of(pod: Object, container: str, key: str) -> str:
    """Return the value of a text annotation of a container, one of `POD_TEXTS`."""
    annotations = annotations_of(pod)
    default = POD_TEXTS[key][0].format(container=container, pod=name_of(pod))
    return annotations.get(f"{PREFIX}{key}.{container}", annotations.get(PREFIX + key, default))


def draw_fate(behaviour: Behaviour, random: Random, *, memory_limit: int | None = None) -> Fate:
    """Draw the course of one container instance; the order of the draws is fixed.

    Args:
        behaviour: the distributions.
        random: a random stream for this instance.
        memory_limit: the memory limit in bytes; a container that exceeds it is killed.
    """
    up = behaviour.up_seconds.draw(random)
    ready = up + behaviour.ready_seconds.draw(random)
    ends = behaviour.run_seconds.draw(random)
    exit_code = int(behaviour.exit_code.draw(random))
    stops = behaviour.stop_seconds.draw(random)
    term_exit_code = int(behaviour.term_exit_code.draw(random))
    hangs = behaviour.hang_seconds.draw(random)
    cpu_milli = int(behaviour.cpu_milli.draw(random))
    memory_bytes = int(behaviour.memory_bytes.draw(random))
    disk_bytes = int(behaviour.disk_bytes.draw(random))
    reason = "Completed" if exit_code == 0 else "Error"
    if memory_limit is not None and memory_bytes > memory_limit and ends > 1.0:
        ends, exit_code, reason = 1.0, 137, "OOMKilled"
    return Fate(
        up=up,
        ready=ready,
        hangs=hangs,
        ends=ends if ends <= hangs or reason == "OOMKilled" else inf,
        exit_code=exit_code,
        reason=reason,
        stops=stops,
        term_exit_code=term_exit_code,
        liveness_failure=min(1.0, behaviour.liveness_failure.draw(random)),
        readiness_failure=min(1.0, behaviour.readiness_failure.draw(random)),
        cpu_milli=cpu_milli,
        memory_bytes=memory_bytes,
        disk_bytes=disk_bytes,
    )


def memory_limit_of(pod: Object, container: Object) -> int | None:
    """Return a container's memory limit in bytes, or that of its pod; ``None`` without any."""
    for owner in (container, pod["spec"]):
        limits = (owner.get("resources") or {}).get("limits") or {}
        if limit := value(limits.get("memory", "0")):  # zero is no limit
            return limit
    return None
