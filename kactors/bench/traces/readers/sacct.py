"""The parts of the output of Slurm's ``sacct`` that a mapping cannot express.

Source: the manual page of sacct in Slurm 25.11.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from typing import Final

from kactors.bench.notices import doubt
from kactors.bench.traces.cells import KIB
from kactors.bench.traces.readers.converters import NOTES, Converter, Row

_COMMAND: Final = (
    "sacct --allusers --allocations --parsable2 --starttime DATE "
    "--format JobID,Submit,Start,Elapsed,AllocTRES"
)
_CPUS: Final = ("alloccpus", "ncpus", "reqcpus")
_NODES: Final = ("nnodes", "allocnodes", "reqnodes")
_TRES: Final = ("alloctres", "reqtres")
_GRES: Final = ("allocgres", "reqgres")
_AMOUNTS: Final = (*_TRES, *_CPUS, *_NODES, *_GRES, "reqmem")
#: The columns in which a value that is cut off would be misread, each with the groups of columns
#: that can stand in for it.
_SUBSTITUTES: Final = {
    **dict.fromkeys(("jobid", "jobidraw"), ("jobid", "jobidraw")),
    **dict.fromkeys(
        ("start", "end", "elapsed", "elapsedraw"), ("elapsed", "elapsedraw", "start end")
    ),
    **dict.fromkeys((*_TRES, *_GRES, "reqmem"), ("alloctres",)),
    **dict.fromkeys(_CPUS, ("alloctres", "alloccpus", "ncpus")),
    **dict.fromkeys(_NODES, ("alloctres", "nnodes", "allocnodes")),
    "submit": (),
}
#: Old releases write this number, which is made of the letters, for "gpu" in AllocGRES.
_GPU_NAMES: Final = frozenset({"gpu", "7696487"})
_AMOUNT: Final = re.compile(r"(\d{1,18}(?:\.\d{1,9})?)([KMGTP]?)([cn?]?)")
#: Records of old releases have this bit in ReqMem for "each CPU", and newer ones print it as is.
_PER_CPU_FLAG: Final = 2**31 * KIB**2
#: The trackable resources that are read, or that only measure what a job has used.
_KNOWN_TRES: Final = re.compile(
    r"cpu|v?mem|node|billing|energy|pages|(fs|ic)/.*|gres/gpu(:.*|mem|util)?"
)
_NO_TIME: Final = frozenset({"", "none", "unknown"})


def is_sacct_header(cells: Sequence[str]) -> bool:
    """Return whether a header has sacct's names, rather than similar ones such as ``req_cpus``."""
    names = {cell.strip().lower() for cell in cells}
    return (
        bool(names & {"jobid", "jobidraw", "submit"})
        and bool(names & {*_AMOUNTS})
        and not names & {"arrival", "duration", "runtime"}
    )


class SacctConverter(Converter):
    """Leaves out steps and jobs that never ran, and works out the totals of the others."""

    def begin(self) -> None:
        """Refuse output that lacks a column."""
        self._cluster = ""
        names = {*self.names}
        present = {
            "JobID": names & {"jobid", "jobidraw"},
            "Submit": "submit" in names,
            "Elapsed": names & {"elapsed", "elapsedraw"} or names >= {"start", "end"},
            "AllocTRES": names & {*_TRES, *_CPUS},
        }
        if lacking := [name for name, found in present.items() if not found]:
            raise ValueError(
                f"this output of sacct lacks {' and '.join(lacking)}: run `{_COMMAND}`"
            )
        if not names & {*_TRES, *_GRES}:
            text = (
                "without the column AllocTRES, the GPUs of jobs are not known: add it to the "
                "--format of sacct"
            )
            self.notes.add(doubt("unknown-gpus", text))

    def rows(self, row: Row, line: int) -> Iterable[Row]:
        """Return the row of a job that has run, with its totals."""
        if "." in row.get("jobid", "") + row.get("jobidraw", ""):
            self.notes.skip(
                "job-step",
                "a job step was ignored, as it runs within its job; sacct -X leaves steps out",
                line,
            )
            return ()
        state, allocated = row.get("state", "").upper(), row.get("alloctres")
        got_nothing = allocated == "" or "0" in map(row.get, ("alloccpus", "ncpus"))
        if (
            row.get("start", "?").lower() in _NO_TIME
            or state.startswith(("PENDING", "REVOKED"))
            or row.get("nodelist", "").startswith("None assi")
            or (
                (got_nothing or (state.startswith("CANCEL") and not allocated))
                and not _has_run(row)
            )
        ):
            self.notes.skip(
                "never-started",
                "a job that never started was ignored; this is normal, and needs no action",
                line,
            )
            return ()
        row = self._without_cut_values(row, line)
        if row.get("elapsed", "").count(":") == 1:
            row["elapsed"] = f"00:{row['elapsed']}"
        row = {**row, **_totals(row), "jobid": row.get("jobid") or row.get("jobidraw", "")}
        leader, plus, _ = row["jobid"].partition("+")
        if plus and row["total_nodes"] != "0":
            row["heterogeneous_job"] = (
                f"{leader}-{''.join(filter(str.isdecimal, row.get('submit', '')))}"
            )
        return ({**row, NOTES: "\n".join(self._notes_on(row, state))},)

    def _without_cut_values(self, row: Row, line: int) -> Row:
        """Return a row without the values that are cut off, if others say the same."""
        cut = [name for name in _SUBSTITUTES if row.get(name, "").endswith("+")]
        whole = {**row, **dict.fromkeys(cut, "")}
        for name in cut:
            if not any(all(map(whole.get, group.split())) for group in _SUBSTITUTES[name]):
                raise ValueError(f"column {name}: {row[name]!r} is cut off: run `{_COMMAND}`")
            text = (
                f"a shortened value in column {name} is ignored, and other columns are used: run "
                "sacct with --parsable2"
            )
            self.notes.assume(f"shortened-{name}", text, line)
        return whole

    def _notes_on(self, row: Row, state: str) -> Iterator[str]:
        still_ran = state.startswith(("RUNNING", "SUSPENDED")) or row.get("end") == "Unknown"
        if still_ran and row.keys() & {"elapsed", "elapsedraw"}:
            yield (
                "still-ran: a job that still ran counts with its time so far; export again later "
                "to get its whole duration"
            )
        if state.startswith(("REQUEUED", "RESIZING")):
            yield (
                "requeued: a job that was requeued or resized counts once for each Submit that "
                "it has, so expect more jobs than there are job IDs; this needs no action"
            )
        eligible = row.get("eligible", "")
        if eligible.lower() not in _NO_TIME and eligible > row.get("submit", ""):
            yield (
                "eligible: a job arrives at Submit, although it had to wait until Eligible, so "
                "expect it to start sooner than it did; this needs no action"
            )
        self._cluster = self._cluster or row.get("cluster", "")
        if row.get("cluster", "") not in {"", self._cluster}:
            other = row["cluster"]
            yield (
                f"clusters: a job of the cluster {other} shares the nodes with {self._cluster}; "
                "export one cluster with sacct -M"
            )
        for name in _tres(row.get("alloctres") or row.get("reqtres", "")):
            if not _KNOWN_TRES.fullmatch(name):
                yield _ignored_resource(name)
        for part in filter(None, (row.get("allocgres") or row.get("reqgres", "")).split(",")):
            if not _GPU_NAMES & {*part.split(":")[:2]} and part != "(null)":
                name = part.removeprefix("gres:").partition(":")[0]
                yield _ignored_resource(name)


def _ignored_resource(name: str) -> str:
    """Return the note, with its topic, about a resource of Slurm that a replay does not have."""
    return (
        f"no-{name}: the resource {name} is ignored, so expect no job to wait for it; this needs "
        "no action unless it is scarce in your cluster, whose waits are then longer"
    )


def _has_run(row: Row) -> bool:
    elapsed = row.get("elapsedraw") or row.get("elapsed")
    return bool(elapsed.strip("0:")) if elapsed else row.get("start") != row.get("end")


def _amount(text: str, default_unit: str = "") -> tuple[Decimal, str]:
    """Return a number such as ``1.5K`` or ``4000Mc``, and its last letter."""
    parts = _AMOUNT.fullmatch(text)
    if parts is None:
        raise ValueError(f"{text!r} is not an amount as sacct writes it: run `{_COMMAND}`")
    return Decimal(parts[1]) * KIB ** " KMGTP".index(parts[2] or default_unit or " "), parts[3]


def _tres(text: str) -> dict[str, str]:
    pairs = [part.strip().partition("=") for part in text.split(",") if text]
    if not all(equals for _, equals, _ in pairs):
        raise ValueError(f"{text!r} is not a list such as cpu=4,mem=8G: run `{_COMMAND}`")
    return {name: value for name, _, value in pairs}


def _totals(row: Row) -> Row:
    """Return what a job was given; where that is not known, what it requested."""
    allocated, requested = (_tres(row.get(name, "")) for name in _TRES)

    def count(key: str, columns: Sequence[str]) -> Decimal:
        texts = (allocated.get(key), *map(row.get, columns), requested.get(key))
        return next(filter(None, (_amount(text)[0] for text in texts if text)), Decimal(0))

    cpus, nodes = count("cpu", _CPUS), Decimal(round(count("node", _NODES)))
    text = allocated.get("mem") or requested.get("mem") or row.get("reqmem") or "0"
    memory, per = _amount(text, "M")
    if per == "n" and _PER_CPU_FLAG <= memory < 2 * _PER_CPU_FLAG:
        memory, per = memory - _PER_CPU_FLAG, "c"
    # A resource with the flag no_consume is requested, and allocated as 0.
    gpus = _gpus(allocated) or _gpus({**requested, **allocated}) or _gres(row.get("allocgres", ""))
    each_node = _gres(row.get("reqgres", "")) if not gpus else 0
    if not nodes and (each_node or (memory and per == "n")):
        raise ValueError("this job's request is for each node, so the column NNodes is needed")
    totals = {
        "total_nodes": nodes,
        "total_cpus": cpus,
        "total_memory": memory * {"c": cpus, "n": nodes}.get(per, 1),
        "total_gpus": gpus or each_node * nodes,
    }
    return {name: f"{Decimal(total):f}" for name, total in totals.items()}


def _gpus(tres: dict[str, str]) -> Decimal | int:
    """Return the GPUs, which may be listed as a sum, by their types, or in both ways."""
    if "gres/gpu" in tres:
        return _amount(tres["gres/gpu"])[0]
    return sum(_amount(text)[0] for name, text in tres.items() if name.startswith("gres/gpu:"))


def _gres(text: str) -> int:
    """Return the GPUs in a list such as ``gpu:v100:2``, as Slurm wrote it before 20.11."""
    parts = [part.split(":") for part in text.split(",")]
    counts = (part[1:] for part in parts if _GPU_NAMES & {*part[:2]})
    return sum(int(rest[-1]) if rest and rest[-1].isdecimal() else 1 for rest in counts)
