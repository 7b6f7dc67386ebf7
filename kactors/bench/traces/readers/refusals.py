"""Explains why a table is not read: it is unknown, or a column that matters would be ignored."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import attrs

from kactors.bench.notices import needless
from kactors.bench.traces.events import GPU
from kactors.bench.traces.readers.formats import matches
from kactors.bench.traces.readers.layouts import Layout, plain_field
from kactors.evidence.notice import Notice

KNOWN_FORMATS: Final = (
    "kactors reads CSV, the Standard Workload Format, the output of sacct, the traces of Alibaba, "
    "Google, Helios, Acme, Philly and Tiresias, recordings of kubectl, and SimKube's traces; see "
    "docs/reference/trace_formats.md"
)
_ALIBABA_2018: Final = "Alibaba's trace of 2018: give batch_task and machine_meta instead"
_ALIBABA_2020: Final = "Alibaba's trace of 2020: give pai_task_table and pai_machine_spec instead"
_GOOGLE_2011: Final = "Google's trace of 2011: give task_events and machine_events instead"
_PHILLY: Final = "the Philly trace: give cluster_job_log and cluster_machine_list instead"
_IGNORED_SHOWN: Final = 12
_HASH: Final = r"[\w+/]{43}="
#: The first lines of the files that are published with a known trace, but hold no requests.
_SIBLINGS: Final = {
    r"ins_\d+,.*": f"batch_instance of {_ALIBABA_2018}",
    r"c_\d+,m_\d+,.*": f"a table of containers of {_ALIBABA_2018}",
    r"m_\d+(,[-\d.]*){8}": f"machine_usage of {_ALIBABA_2018}",
    r"([0-9a-f]{24}|[0-9a-f]{60}),.*[0-9a-f]{12}.*": f"another table of {_ALIBABA_2020}",
    rf"\d+,\d?,\d+,\d,{_HASH},.*": f"job_events of {_GOOGLE_2011}",
    rf"\d+,\d+,(\d+,\d,)?{_HASH},.*": f"a table of attributes or constraints of {_GOOGLE_2011}",
    r"\d+000000,\d+000000(,\d+){3}(,[-\d.e]*){14,15}": f"task_usage of {_GOOGLE_2011}",
    r"time,machine_?[iI]d,(gpu0_util|cpu_util|mem_total).*": f"a table of usage of {_PHILLY}",
    r"date(,vc\w+)+,total": "cluster_gpu_number of Helios, which lists no nodes: use --nodes",
    r"Time(,[\d.]{7,15})+": "a table of usage of Acme: give trace_seren or trace_kalos instead",
}

#: Words in the names of columns that describe or measure something, and do not request it.
_DESCRIPTIVE: Final = re.compile(
    r"(^|_)(util\w*|usage|used|avg|average|mean|max|peak|limits?|time|hours|seconds|type|names?|ids?"
    r"|index|list|model|spec|vendor|arch|freq\w*|temp\w*|power|price|cost|efficiency)(_|$)"
)
_THINGS: Final = "worker|node|replica|inst|instance|task|pod|rank|machine|host|server|executor"
_COUNT: Final = "n|nb|no|num|number|count|cnt"
_WORKERS: Final = re.compile(
    rf"(^|_)((n|num)?({_THINGS})s|({_COUNT})_(of_)?({_THINGS})|({_THINGS})_?({_COUNT})|parallelism"
    r"|(world|gang|job|group|array)_size|scale_factor|quantity|qty|copies)(_|$)"
)
_RESOURCES: Final = {
    "gpu": re.compile(r"gpu|(^|_)(gres|tres|accelerators?|vram)(_|$)"),
    "memory": re.compile(r"memory|(^|_)(req|v|min)?(mem|ram)(_|$)"),
    "cpu": re.compile(r"cpu|(^|_)(n|v|num|req|milli)?(cores?|procs?|processors?)(_|$)"),
}
_BEGINNING: Final = "(?<!re)start|begin|launch"
_ARRIVAL: Final = re.compile(rf"submi|arriv|creat|queued|{_BEGINNING}|release|^(ts|date)(_|$)")
_DURATION: Final = re.compile(r"dur|elapsed|wall|run_?time|exec\w*_time|length|life_?time")
_FINISH: Final = re.compile(r"(^|_)(end(ed|time)?|finish\w*|stop(ped)?|completed|completion)(_|$)")
_START: Final = re.compile(rf"{_BEGINNING}|scheduled?(_|$)")
_WAIT: Final = re.compile(r"wait|queue\w*_(time|delay)")


def unknown_table(lines: Sequence[str]) -> str:
    """Return the message for a text that begins with these lines, and has no known layout."""
    first = next((line.strip() for line in lines if line.strip()), "")
    for pattern, description in _SIBLINGS.items():
        if re.fullmatch(pattern, first[:20_000]):
            return f"this looks like {description}"
    return (
        "this is not a known trace format. A CSV file needs a header with columns such as arrival, "
        "duration, cpu and memory, or options such as --column cpu=req_cpu, or --column cpu=3 if "
        f"it has no header. {KNOWN_FORMATS}"
    )


def check_columns(names: Sequence[str], layout: Layout) -> list[str]:
    """Return the columns of a file that are ignored.

    Raises:
        ValueError: one of them would change the meaning of the others.
    """
    used = {*layout.used()}
    for name in sorted(used):
        if names.count(name) > 1:
            raise ValueError(f"two columns called {name} mean the same: remove one")
    for field in layout.require:
        if field not in layout.columns and not layout.family:
            raise ValueError(f"the mapping requires {field}, but no column has it: add one")
    for name in () if layout.family else (*layout.skip, *layout.missing, *layout.identity):
        if name != "*" and name not in names:
            raise ValueError(f"the mapping names the column {name}, which is not here: correct it")
    if "workers" in layout.columns and "replicas" in layout.columns:
        raise ValueError("there are both workers and replicas: use --column ignore=COLUMN for one")
    ignored = [name for name in names if name and name not in used]
    unknown = [name for name in ignored if not matches(name, layout.ignore)]
    # A start stands for the arrival only if no other column does.
    arrivals = [*filter(_ARRIVAL.search, unknown)]
    arrivals = [name for name in arrivals if not _START.search(name)] or arrivals
    doubts = {name: doubt for name in unknown if (doubt := _doubt(name, layout, arrivals))}
    if doubts:
        raise ValueError(
            f"{'; '.join(doubts.values())}. Columns that do not matter can be left out with "
            f"--column ignore={','.join(doubts)}"
        )
    return ignored


def notes_on_ignored(
    ignored: Mapping[str, str], names: Sequence[str], layout: Layout
) -> Iterator[Notice]:
    """Yield the warnings about ignored columns, given with their spellings in the file."""
    shown, more = [*ignored.values()][:_IGNORED_SHOWN], len(ignored) - _IGNORED_SHOWN
    topic = f"columns-{'+'.join(sorted(ignored))}"
    text = ", ".join(ignored.values())
    # In a table of the user's own, any column may be the one that matters.
    if more > 1 and layout.family:
        text = f"{', '.join(shown)} and {more} more"
    meant = {*attrs.evolve(layout, identity=()).used()}
    if only_identity := [name for name in names if name in {*layout.identity} - meant]:
        text += f"; used only to recognize repeated jobs: {', '.join(only_identity)}"
    if ignored:
        yield needless(
            topic,
            f"these columns are ignored: {text}; if one matters, give its meaning with --column",
        )
    fields = layout.columns.keys()
    if layout.family or layout.nodes or "arrival" not in fields or fields & {"scheduled", "wait"}:
        return
    for name in ignored:
        field = "wait" if _WAIT.search(name) else "scheduled" if _START.match(name) else ""
        if field and not matches(name, layout.ignore):
            text = f"if {name} gives the recorded waits, --column {field}={name} shows them"
            yield needless(f"waits-in-{name}", text)


def _doubt(name: str, layout: Layout, arrivals: Sequence[str]) -> str | None:
    """Return why a column cannot be ignored, with a remedy; None if it can."""
    fields, option = layout.columns, "--column node." if layout.nodes else "--column "
    words = name.split("_")
    field = (plain_field(name) or ("",))[0]
    if field == GPU and words[-1] == "milli" and GPU in fields:
        return f"the column {name} may be the share of a GPU: if so, add {option}gpu_share={name}"
    # Jobs often have both an ID and a name, and either identifies them.
    if field in fields and field not in {"name", "wait"} and not layout.family:
        return f"the columns {fields[field].names[0]} and {name} mean the same"
    if field in {"replicas", "gang", "gang_size"} and not layout.converter:
        return f"this format has no column {name}: to use it, add {option}{field}={name}"
    if {"unit", "units"} & {*words}:
        return (
            f"the column {name} seems to hold the unit of another: name that unit as in "
            f"{option}memory=COLUMN:GiB, or write it in each cell"
        )
    if name in {"event_type", "event_name"}:
        return f"the column {name} suggests that rows are events: write one row for each job"
    if not _DESCRIPTIVE.search(name):
        for resource, pattern in _RESOURCES.items():
            if pattern.search(name):
                unit = ":MiB" if resource == "memory" else ""
                return (
                    f"the column {name} seems to hold an amount that would be lost: give its "
                    f"meaning, as in {option}{resource}={name}{unit}"
                    + ("" if layout.nodes else ", followed by :per-job if it is a job's total")
                )
        if _WORKERS.search(name) and layout.nodes:
            return f"the column {name} seems to count nodes: if so, add {option}replicas={name}"
        if _WORKERS.search(name):
            return (
                f"the column {name} seems to count the workers of a job: if so, add "
                f"{option}workers={name}, and mark totals as in {option}gpu=COLUMN:per-job"
            )
    return None if layout.nodes or layout.converter else _doubt_about_time(name, layout, arrivals)


def _doubt_about_time(name: str, layout: Layout, arrivals: Sequence[str]) -> str | None:
    fields = layout.columns.keys()
    has_end = bool(fields & {"finish", "end"})
    counts_from_arrival = has_end and not fields & {"duration", "scheduled", "wait"}
    wanted = {
        "arrival": "arrival" not in fields and name in arrivals,
        "scheduled": counts_from_arrival and _START.search(name),
        "duration": not fields & {"duration", "scheduled"} and _DURATION.search(name),
        "finish": not has_end and "duration" not in fields and _FINISH.search(name),
    }
    for field, applies in wanted.items():
        if applies:
            return f"the column {name} seems to hold a time: if so, add --column {field}={name}"
    if counts_from_arrival and _WAIT.search(name):
        return f"the column {name} suggests that a job's time includes its wait: add its duration"
    return None
