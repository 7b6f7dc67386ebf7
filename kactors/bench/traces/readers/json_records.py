"""Recognizes the traces of Philly and of Google in JSON, and makes rows of their objects.

Sources: the README of github.com/msr-fiddle/philly-traces; github.com/google/cluster-data,
clusterdata_trace_format_v3.proto.
"""

from collections.abc import Iterator
from typing import Any, Final

from kactors.bench.traces import cells
from kactors.bench.traces.events import Notes
from kactors.bench.traces.readers.converters import ROWS, Row
from kactors.bench.traces.readers.refusals import KNOWN_FORMATS

PHILLY: Final = "Philly, jobs"
_OTHER_TABLE: Final = "of Google's trace of 2019: give instance_events and machine_events instead"


def title_of(first: Any) -> str:
    """Return the title of the layout of a file with this object.

    Raises:
        ValueError: it has none.
    """
    keys = first.keys() if isinstance(first, dict) else set()
    if keys >= {"jobid", "attempts"}:
        return PHILLY
    if keys >= {"time", "type", "collection_id", "instance_index"}:
        return "Google 2019, instance events"
    if keys >= {"time", "type", "machine_id"} and "collection_id" not in keys:
        return "Google 2019, machine events"
    if "collection_id" in keys or keys >= {"time", "machine_id", "name"}:
        raise ValueError(f"this looks like another table {_OTHER_TABLE}")
    if keys >= {"meta", "jobs"}:
        raise ValueError("this looks like the JSON of sacct: run it with --parsable2 instead")
    raise ValueError(f"this JSON is not a known trace format. {KNOWN_FORMATS}")


def rows_of(value: Any, title: str, notes: Notes) -> Iterator[Row]:
    """Yield the rows of an object in a file with a layout.

    Raises:
        ValueError: it is invalid, or of another kind.
    """
    if title_of(value) != title:
        raise ValueError(f"this object is not like the first one ({title}): use separate files")
    if title != PHILLY:
        yield dict(_flattened(value))
        return
    try:
        yield from _of_philly_job(value, notes)
    except (AttributeError, TypeError, ValueError) as problem:
        cause = problem if isinstance(problem, ValueError) else "its attempts are malformed"
        raise ValueError(f"job {value['jobid']}: {cause}") from None


def _flattened(value: dict[str, Any]) -> Iterator[tuple[str, str]]:
    for key, item in value.items():
        if isinstance(item, dict):
            yield from ((f"{key}_{inner}", _text(part)) for inner, part in item.items())
        else:
            yield key, _text(item)


def _text(value: Any) -> str:
    return "" if value in (None, "None") else str(value).strip()


def _of_philly_job(job: dict[str, Any], notes: Notes) -> Iterator[Row]:
    """Yield one row for each server of the first attempt, with the time of all attempts."""
    attempts = job["attempts"] or []
    placements = (
        [len(server["gpus"][:]) for server in attempt.get("detail") or () if server.get("gpus")]
        for attempt in attempts
    )
    servers = next(filter(None, placements), [])
    times = [
        (_text(attempt.get("start_time")), _text(attempt.get("end_time"))) for attempt in attempts
    ]
    lengths = [cells.moment(end) - cells.moment(start) for start, end in times if start and end]
    still_runs = bool(times and times[-1][0] and not times[-1][1])
    if not servers or not (lengths or still_runs):
        notes.skip(
            "no-attempt",
            "a job without a recorded attempt was ignored; this is normal, and needs no action",
        )
        return
    if min(lengths, default=0) < 0 or len(lengths) + still_runs < len(times):
        notes.lose(
            "invalid-times",
            "an attempt without valid times was ignored; correct them to have it replayed",
            rows=0,
        )
    if len(attempts) > 1:
        notes.assume(
            "one-attempt",
            "the attempts of a job count as one run, so expect fewer starts than in the recorded "
            "cluster; this needs no action",
        )
    name = _text(job["jobid"])
    for number, gpus in enumerate(servers):
        yield {
            "jobid": f"{name}-{number}" if len(servers) > 1 else name,
            "submitted_time": _text(job.get("submitted_time")),
            "start_time": times[0][0],
            "run_time": "" if still_runs else str(sum(max(length, 0) for length in lengths)),
            "gpus": str(gpus),
            "vc": _text(job.get("vc")),
            "gang": name if len(servers) > 1 else "",
            ROWS: "0" if number else "1",
        }
