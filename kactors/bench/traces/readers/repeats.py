"""Makes one job of a job that is recorded more than once, as in exports that overlap.

All records of a job have the same time of submission, so only simultaneous ones are compared. An
ID that is used again later, or the next run of a requeued job, is thus another job.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import attrgetter
from typing import Final

from kactors.bench.notices import assumption
from kactors.bench.traces.events import NodeChange, RowCount
from kactors.bench.traces.submissions import Entry, Submission
from kactors.evidence.notice import Notice

#: The formats that number their jobs in the order of submission.
_NUMBERED: Final = (("sacct",), ("swf",))
_MERGED: Final = Notice(
    "records-merged",
    "a job that is recorded more than once counts as one job; check that the exports are meant "
    "to overlap",
)
_KEPT: Final = assumption(
    "repeated-row",
    "a row repeats the name and the arrival of another, and counts too: if they are one job, name "
    "the column of its ID with the key `identity` of a mapping file",
)


def without_repeats(
    entries: Iterable[Entry], spans: Mapping[int, tuple[int, int]], rows: RowCount
) -> Iterator[Entry]:
    """Yield sorted entries with each job once.

    Args:
        spans: the first and the last arrival of each file, which order simultaneous jobs.
        rows: counts the records that are merged into others.
    """
    for _, simultaneous in groupby(entries, lambda entry: entry.at_ns):
        changes: dict[str, NodeChange] = {}
        jobs = []
        for entry in simultaneous:
            if isinstance(entry, Submission):
                jobs.append(entry)
            elif changes.get(entry.name) != (change := entry._replace(rows=0)):
                changes[entry.name] = change
                yield entry
            else:
                rows.left_out["repeated"] += entry.rows
        if len(jobs) > 1:
            jobs.sort(key=lambda job: (_numbers(job), spans[job.origin.file]))
            records, jobs = jobs, _distinct(jobs)
            rows.left_out["repeated"] += _rows(records) - _rows(jobs)
        yield from jobs


def _rows(jobs: Iterable[Submission]) -> int:
    return sum(job.rows for job in jobs)


def _numbers(job: Submission) -> list[int]:
    identity = job.origin.identity
    return [*map(int, re.findall(r"\d{1,20}", identity[1]))] if identity[:1] in _NUMBERED else []


def _distinct(jobs: Sequence[Submission]) -> list[Submission]:
    # One export of sacct may lack Cluster, which is the last column of its identity.
    identities = (job.origin.identity for job in jobs)
    width = min((len(found) for found in identities if found[:1] == ("sacct",)), default=0)
    places: dict[tuple[str, ...], list[int]] = {}
    for place, job in enumerate(jobs):
        identity, metadata = job.origin.identity, job.arrival.pod["metadata"]
        if identity:
            key = identity[:width] if identity[0] == "sacct" else identity
            places.setdefault(key, []).append(place)
        elif job.origin.is_named:
            places.setdefault(("", metadata["namespace"], metadata["name"]), []).append(place)
    kept = dict(enumerate(jobs))
    for first, *others in places.values():
        records = [jobs[place] for place in (first, *others)]
        if others and (jobs[first].origin.identity or _are_copies(records)):
            kept[first] = _merged(records).noted(_MERGED)
            for place in others:
                del kept[place]
        else:
            for place in others:
                job = jobs[place]
                is_worker = job.arrival.gang_size or job.arrival.job
                if not is_worker or job.origin.file != jobs[first].origin.file:
                    kept[place] = job.noted(_KEPT)
    return list(kept.values())


def _ends(job: Submission) -> tuple[int | None, int | None] | None:
    ends = job.arrival.duration_ns, job.arrival.lifetime_ns
    return None if ends == (None, None) else ends


def _are_copies(records: Sequence[Submission]) -> bool:
    """Return whether rows with one name are in different files, and none contradicts another."""
    pods = attrgetter(
        "replicas", "arrival.pod", "arrival.gang_size", "arrival.gpu_share", "arrival.job"
    )
    return (
        len({record.origin.file for record in records}) == len(records)
        and all(pods(record) == pods(records[0]) for record in records)
        and len({*map(_ends, records)} - {None}) <= 1
        and len({record.arrival.recorded_wait_ns for record in records} - {None}) <= 1
    )


def _merged(records: Sequence[Submission]) -> Submission:
    """Return the latest state of a job, which runs for all the time that its records cover."""
    waits = (record.arrival.recorded_wait_ns for record in records)
    wait_ns = min((wait for wait in waits if wait is not None), default=None)

    def run(record: Submission) -> tuple[int, int]:
        start_ns = record.arrival.recorded_wait_ns or wait_ns or 0
        return start_ns, start_ns + (record.arrival.duration_ns or 0)

    def progress(record: Submission) -> tuple[object, ...]:
        return run(record)[1], bool(_ends(record)), record.arrival.lifetime_ns or 0, record.requests

    latest = max(records, key=progress)
    # With sacct's --truncate, each export has only its own part of a run.
    total_ns = reached_ns = 0
    for start_ns, end_ns in sorted(map(run, records)):
        total_ns += max(end_ns - max(start_ns, reached_ns), 0)
        reached_ns = max(reached_ns, end_ns)
    duration_ns = None if latest.arrival.duration_ns is None else total_ns
    arrival = latest.arrival._replace(duration_ns=duration_ns, recorded_wait_ns=wait_ns)
    return latest._replace(arrival=arrival)
