"""Delays the jobs of a trace a little, which changes the order of the queue but not the load."""

from collections.abc import Iterator
from heapq import heappop, heappush
from typing import Final

import attrs

from kactors.bench.traces.events import SECOND, Event, PodArrival, Trace
from kactors.bench.traces.results.summaries import Sketch
from kactors.runtime.random import stream

#: Jobs that all arrive at once still change their order.
_LEAST_NS: Final = SECOND // 1000


def shift_limit_ns(trace: Trace, jobs: int) -> int:
    """Return the longest delay: two mean gaps between jobs, or a tenth of the median duration.

    The first lets neighbors swap places. The second keeps bursts that are far apart from melting.
    """
    durations = Sketch()
    for event in trace.events():
        if isinstance(event, PodArrival) and (ns := event.duration_ns or event.lifetime_ns):
            durations.add(ns)
    limit_ns = 2 * trace.span_ns / jobs
    return max(round(min(limit_ns, durations.percentile(50) / 10 or limit_ns)), _LEAST_NS)


def shifted(trace: Trace, limit_ns: int, seed: int) -> Trace:
    """Return the trace with a random delay for each job, which all of its pods share."""

    def events() -> Iterator[Event]:
        delayed: list[tuple[int, int, Event]] = []
        for number, event in enumerate(trace.events()):
            while delayed and delayed[0][0] <= event.at_ns:
                yield heappop(delayed)[-1]
            at_ns = event.at_ns
            if isinstance(event, PodArrival):
                at_ns += stream(seed, "shift", event.job or number).below(limit_ns)
                at_ns = min(at_ns, trace.until_ns or at_ns)
            heappush(delayed, (at_ns, number, event._replace(at_ns=at_ns)))
        yield from (event for *_, event in sorted(delayed))

    return attrs.evolve(trace, events=events)
