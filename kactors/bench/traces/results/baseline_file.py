"""Reads the ``--baseline`` of a replay, and checks that it is of the same experiment."""

import json
from collections import deque
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kactors.bench.errors import BenchError
from kactors.bench.notices import distortion, doubt
from kactors.bench.results.comparison import require_same_setup
from kactors.bench.traces.events import NodeChange, Trace
from kactors.bench.traces.results.comparing import POLICY_RATE, Baseline, Comparison
from kactors.evidence.notice import Notice


def read_baseline(file: Path, comparison: Comparison, warn: Callable[[Notice], None]) -> Baseline:
    """Read the results that ``--json`` has written for the same experiment.

    Raises:
        BenchError: the file has another format, or is about another workload or cluster.
    """
    try:
        earlier = json.loads(file.read_bytes())
        before = _setup(earlier["trace"])
        baseline = {
            policy["name"]: [
                {
                    name: float(value)
                    for name, value in values.items()
                    if name != POLICY_RATE or policy.get("detail") is None
                }
                for values in policy["rounds"]
            ]
            for policy in earlier["policies"]
        }
    except (ValueError, KeyError, TypeError, AttributeError) as problem:
        raise BenchError(
            f"{file} is not what `kactors bench scheduler --json` writes for a trace: {problem!r}"
        ) from problem
    now = _setup({**comparison.as_json()["trace"], "overview": comparison.overview().as_json()})
    redefined = _redefined(earlier["trace"], comparison.original)
    require_same_setup(file, {key: it for key, it in before.items() if key not in redefined}, now)
    if changed := [key for key in before if key in redefined and before[key] != now.get(key)]:
        text = (
            f"these differ from {file}, perhaps only because an older kactors wrote it: "
            f"{', '.join(changed)}; record the baseline again to have them checked"
        )
        warn(distortion("baseline-differs", text))
    if unknown := [name for name in now if name not in before]:
        text = (
            f"{file} does not record these, so they may differ: {', '.join(unknown)}; record the "
            "baseline again to have them checked"
        )
        warn(doubt("baseline-lacks-setup", text))
    return baseline


def _setup(trace: Mapping[str, Any]) -> dict[str, Any]:
    """Return the recorded facts that define an experiment; older files have fewer."""
    facts = {"--share-gpus": trace.get("shares_gpus", False), "--inflate": trace.get("inflation")}
    if "until_s" in trace:
        facts["--until in seconds"] = trace["until_s"]
    totals = {**(trace.get("overview") or {}), "nodes": trace["nodes"]}
    if not trace.get("inflation"):  # with which the number depends on the seed
        totals.setdefault("pods", trace["pods"])
    totals.pop("formats", None)
    totals.pop("load_span_s", None)
    # Older files also list the resources that only pods beyond the window request.
    for key in totals.keys() & {"requests", "capacity", "offered_load"}:
        totals[key] = {name: amount for name, amount in totals[key].items() if amount}
    names = {"span_s": "seconds until the last arrival"}
    return facts | {names.get(key, key.replace("_", " ")): it for key, it in totals.items()}


def _redefined(earlier: Mapping[str, Any], trace: Trace) -> set[str]:
    """Return the facts that the same command may have written differently into an older file."""
    recorded = {name for name in _setup(earlier) if not name.startswith("--")}
    totals = earlier.get("overview") or {}
    names: set[str] = set()
    # Until 0.3, a job that Slurm had ended before it got anything was replayed.
    if "rows" not in earlier and trace.rows and trace.rows.left_out["never-started"]:
        names |= recorded - {"nodes", "capacity"}
    if "load_span_s" not in totals:
        has_merged_jobs = any(note.code == "records-merged" for note in trace.notes)
        names |= recorded if has_merged_jobs else _counted_otherwise(trace, bool(totals))
    return names


def _counted_otherwise(trace: Trace, has_overview: bool) -> set[str]:
    """Return the facts that have another meaning in files without ``load_span_s``."""
    names = {"jobs"}
    if trace.is_batch:
        names |= {"nodes", "capacity", "requests", "offered load", "pods", "pods by priority"}
    if trace.until_ns is not None:
        names |= {"nodes", "offered load" if has_overview else "pods"}
    if isinstance(deque(trace.events(), 1)[0], NodeChange):  # it comes after the last arrival
        names |= {"nodes", "capacity"}
    return names
