"""Generates seeded workloads from an arrival rate and distributions of size and duration."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from heapq import merge
from itertools import accumulate, islice
from math import ceil
from operator import attrgetter
from typing import Final

import attrs

from kactors.bench.traces import cells
from kactors.bench.traces.events import (
    GPU,
    ROUNDED_UP,
    NodeChange,
    PodArrival,
    Trace,
    TraceError,
    make_pod,
    pod_spec,
)
from kactors.bench.traces.submissions import Entry, Submission
from kactors.bench.traces.window import Window
from kactors.runtime.random import Random, stream

Distribution = Callable[[Random], float]

DEFAULTS: Final = {"rate": "1/s", "duration": "exponential(10m)", "cpu": "1", "memory": "4Gi"}
_CALL: Final = re.compile(r"(\w+)\s*\((.*)\)")
#: A comma that is not between parentheses.
_COMMA: Final = re.compile(r",(?![^()]*\))")
#: Amounts from continuous distributions are rounded up to these steps, as people's requests are.
_STEPS: Final = {"cpu": 100, "memory": 64 * cells.MIB}
_GANG_MAX: Final = 100_000
_DRAWN_MAX: Final = 2.0**60
_SIGMA_MAX: Final = 10
_FORMS: Final = (
    "a value, choice(A,B,...), choice(A:WEIGHT,...), uniform(LOW,HIGH), exponential(MEAN) or "
    "lognormal(MEDIAN,SIGMA)"
)


def parse_distribution(text: str, parse: Callable[[str], int], step: int = 1) -> Distribution:
    """Return a function that draws a value.

    Args:
        parse: reads one value.
        step: values of continuous distributions are rounded up to its multiples.

    Raises:
        ValueError: the text is none of the known forms.
    """
    call = _CALL.fullmatch(text)
    if call is None:
        value = parse(text)
        return lambda _: value
    match call[1], [argument.strip() for argument in call[2].split(",")]:
        case "choice", arguments:
            options = [argument.partition(":") for argument in arguments]
            values = [parse(value) for value, _, _ in options]
            weights = [float(cells.number(weight or "1")) for _, _, weight in options]
            if min(weights) < 0 or not 0 < sum(weights) < _DRAWN_MAX:
                raise ValueError("weights must be positive")
            sums = list(accumulate(weights))
            return lambda random: random.choices(values, cum_weights=sums)[0]
        case "uniform", [low_text, high_text]:
            low, high = sorted((parse(low_text), parse(high_text)))
            return lambda random: low + step * random.below((high - low) // step + 1)
        case "exponential", [mean_text]:
            mean = parse(mean_text)
            return _rounded(lambda random: random.exponential(mean), step)
        case "lognormal", [median_text, sigma_text]:
            median, sigma = parse(median_text), float(cells.number(sigma_text))
            if not 0 <= sigma <= _SIGMA_MAX:
                raise ValueError(f"sigma must be from 0 to {_SIGMA_MAX}")
            return _rounded(lambda random: median * random.lognormvariate(0, sigma), step)
    raise ValueError(f"write {_FORMS}")


def _rounded(draw: Distribution, step: int) -> Distribution:
    return lambda random: ceil(min(draw(random), _DRAWN_MAX) / step) * step


def _has_fraction(text: str) -> bool:
    """Return whether a valid distribution of GPUs names an amount that is not whole."""
    amounts: list[int] = []

    def parse(value: str) -> int:
        amounts.append(_thousandths(value))
        return 1

    parse_distribution(text, parse)
    return any(amount % 1000 for amount in amounts)


def _thousandths(gpus: str) -> int:
    return ceil(1000 * cells.amount(gpus, GPU))


def _parse_setting(key: str, text: str) -> Distribution:
    if key == "rate":
        count, _, unit = text.partition("/")
        period_ns = cells.duration(unit if unit[:1].isdigit() else f"1{unit or 's'}")
        if not 1e-9 <= cells.number(count) <= _DRAWN_MAX:
            raise ValueError("write a positive rate, such as 10/s or 500/h")
        mean_ns = period_ns / float(count)
        return lambda random: random.exponential(mean_ns)
    if key == "duration":
        return parse_distribution(text, cells.duration)
    if key == "priority":
        return parse_distribution(text, lambda value: cells.integer(value, -(10**9), 10**9))
    if key == "gang":
        return parse_distribution(text, lambda value: cells.integer(value, 1, _GANG_MAX))
    if key == "pods" or cells.resource_name(key) is None:
        raise ValueError(
            "this setting is unknown: use rate, duration, priority, gang, cpu, memory, gpu, or a "
            "resource such as example.com/fpga"
        )
    return parse_distribution(
        text, lambda value: cells.whole_amount(value, key), _STEPS.get(key, 1)
    )


def generate(
    description: str,
    pods: int,
    nodes: Sequence[NodeChange],
    seed: int = 0,
    *,
    shares: bool = False,
    until_ns: int | None = None,
) -> Trace:
    """Return a trace whose jobs arrive at random, as a Poisson process.

    Args:
        description: settings such as ``rate=10/s,gpu=choice(0,1,8)``; see `DEFAULTS` for the rest.
        nodes: the events of the nodes, in the order of their times.
        shares: whether to draw fractions of GPUs, if the description has any.
        until_ns: the time at which the trace ends, if that comes before its last pod.

    Raises:
        TraceError: a setting is invalid.
    """
    texts = dict(DEFAULTS)
    for part in filter(str.strip, _COMMA.split(description)):
        key, _, text = (piece.strip() for piece in part.partition("="))
        texts[cells.resource_name(key) or key] = text
    settings = {}
    for key, text in texts.items():
        try:
            settings[key] = _parse_setting(key, text)
        except ValueError as problem:
            raise TraceError(f"--generate {key}={text}: {problem}") from None
    has_fraction = GPU in texts and _has_fraction(texts[GPU])
    shares &= has_fraction
    if shares:
        settings[GPU] = parse_distribution(texts[GPU], _thousandths)
    nodes = [change._replace(at_ns=max(change.at_ns, 0)) for change in nodes]

    def entries() -> Iterator[Entry]:
        jobs = _jobs(settings, pods, seed, shares=shares)
        return merge(nodes, jobs, key=attrgetter("at_ns"))

    window = Window(pods, until_ns)
    length = sum(1 for _ in window.cut(entries()))
    title = f"generated ({','.join(f'{key}={text}' for key, text in texts.items())})"
    trace = window.trace(title, lambda: islice(entries(), length))
    if has_fraction:
        return attrs.evolve(trace, notes=(*trace.notes, ROUNDED_UP))
    return trace


def _jobs(
    settings: Mapping[str, Distribution], pods: int, seed: int, *, shares: bool
) -> Iterator[Entry]:
    # Each setting has its own stream, so that a change of one leaves the others as they were.
    draws = {key: (draw, stream(seed, "trace", key)) for key, draw in settings.items()}
    resources = sorted(key for key in settings if cells.resource_name(key))
    at_ns = made = 0
    while made < pods:
        job = {key: int(draw(random)) for key, (draw, random) in draws.items()}
        size = min(max(job.get("gang", 1), 1), pods - made)
        share = job[GPU] if shares and job[GPU] < 1000 else 0
        if shares:
            job[GPU] = ceil(job[GPU] / 1000)
        spec = pod_spec(tuple((name, job[name]) for name in resources), job.get("priority", 0))
        name, gang_size = ("pod", size) if size > 1 else (f"pod-{made}", 0)
        arrival = PodArrival(at_ns, make_pod(name, spec), job["duration"], None, gang_size, share)
        yield Submission(arrival, replicas=size, first_number=made)
        made += size
        at_ns += job["rate"]
