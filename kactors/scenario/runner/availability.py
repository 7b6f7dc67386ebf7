"""The availability of Services and of the API, as measured by their clients."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import filterfalse
from math import inf
from typing import Final

from kactors.checking.availability import Availability, most_frequent
from kactors.checking.operation import Operation
from kactors.cluster.traffic import CallOutcome, GapMeter, Traffic
from kactors.scenario.runner.view import ScenarioClock
from kactors.scenario.why.calls import api_problem, call_causes
from kactors.scenario.why.records import Records

#: Name of the row about clients of the API.
API: Final = "API"


def availability_of(
    traffic: Mapping[str, Traffic],
    operations: Sequence[Operation],
    clock: ScenarioClock,
    records: Records | None = None,
) -> Iterator[Availability]:
    """Yield a row for each Service that was called, and one for the API if it had clients.

    Args:
        traffic: the calls to Services, by Service name.
        operations: the operations of API clients, in the order of completion.
        records: the records that explain failed calls.
    """
    for service, calls in traffic.items():
        served = calls.counts[CallOutcome.SERVED]
        problems = {} if records is None else _call_problems(records, calls)
        yield _availability_row(service, calls.calls, served, calls.gaps(), clock, problems)
    if operations:
        problems = {} if records is None else _api_problems(records, clock, operations)
        yield row_of_operations(API, operations, clock, problems)


def row_of_operations(
    name: str,
    operations: Sequence[Operation],
    clock: ScenarioClock,
    problems: dict[str, int],
    pause_s: float = inf,
) -> Availability:
    """Return the row of the clients that have executed some operations; see `GapMeter`."""
    meter = GapMeter(pause_s)
    for operation in sorted(operations, key=lambda operation: operation.call_ns):
        end_ns = operation.call_ns if operation.return_ns is None else operation.return_ns
        answered = _was_answered(operation)
        meter.add(operation.client, operation.call_ns / 1e9, end_ns / 1e9, answered=answered)
    return _availability_row(
        name, len(operations), sum(map(_was_answered, operations)), meter, clock, problems
    )


def _call_problems(records: Records, traffic: Traffic) -> dict[str, int]:
    """Return the most frequent reasons for failed calls, each with its count."""
    causes = call_causes(records, traffic.failures)
    return most_frequent((cause.sentence, cause.count) for cause in causes)


def _api_problems(
    records: Records, clock: ScenarioClock, operations: Sequence[Operation]
) -> dict[str, int]:
    """Return the problems of masters during failed requests, with their counts."""
    texts = []
    for operation in filterfalse(_was_answered, operations):
        begin_ns, end_ns = operation.call_ns, operation.return_ns or operation.call_ns
        problem = api_problem(records, clock.seconds(begin_ns), clock.seconds(end_ns))
        texts.append(problem or operation.error or "no answer came")
    return most_frequent((text, 1) for text in texts)


def _was_answered(operation: Operation) -> bool:
    return operation.error is None and not operation.unknown


def _availability_row(
    service: str,
    calls: int,
    served: int,
    meter: GapMeter,
    clock: ScenarioClock,
    problems: dict[str, int],
) -> Availability:
    gap = meter.longest
    lost = sorted(meter.unanswered.items(), key=lambda pair: (-pair[1], pair[0]))
    return Availability(
        service=service,
        calls=calls,
        served=served,
        longest_gap_s=round(gap.seconds, 3),
        gap_from=gap.source,
        gap_at_s=round(clock.seconds(round(gap.begin_s * 1e9)), 3) if gap.source else 0.0,
        not_served_from=dict(lost),
        problems=problems,
    )
