"""Each row of a file is replayed, or left out for a named reason, and none is refused in vain."""

import json
import resource
import subprocess
import sys

import msgpack
import pytest

from kactors.bench.traces.events import SECOND, TraceError
from kactors.bench.traces.readers.jobs import Machine
from kactors.bench.traces.readers.loading import load_trace
from kactors.runtime.random import stream
from tests.bench.traces.helpers import NODE, read, written
from tests.bench.traces.samples import SAMPLES, fixed_width, json_lines, table
from tests.bench.traces.test_recordings import SIMKUBE, STATES
from tests.cli.test_bench import run
from tests.seeds import usually

AT, LATER = "2026-01-01T00:00:00", "2026-01-01T01:00:00"
PLAIN = "name,arrival,duration,cpu\na,0,10,1\nb,1,20,2\n"
NODE_STATE = {"kind": "Node", "metadata": {"name": "m"}, "status": {"capacity": {"cpu": "1"}}}
SWF_PARTS = "".join(
    f"{job} {job} 0 10 1 -1 -1 1 -1 -1 {status} 1 1 -1 1 -1 -1 -1\n"
    for job, status in ((1, 2), (1, 3), (1, 1), (2, 2), (2, 3), (3, 1))
)
FILES = {
    **{name: sample.files for name, sample in SAMPLES.items()},
    "philly": [json_lines(json.loads(SAMPLES["philly"].files[0])), SAMPLES["philly"].files[1]],
    "csv": [PLAIN + "c,900,5,1\nd,901,5,1\n", "node,cpu,count\nsmall,2,3\nunused,2,0\n"],
    "kubectl": [json_lines([*STATES, NODE_STATE, NODE_STATE, {"kind": "Service"}])],
    "swf-parts": [SWF_PARTS],
}
TABLES = [name for name, files in FILES.items() if not files[0].startswith("{")]


def count_rows(folder, *contents, **options):
    files = [written(folder, text.encode(), str(n)) for n, text in enumerate(contents)]
    with load_trace(files, nodes=[NODE], **options) as trace:
        return trace.rows


def split(text):
    """Return the lines up to the first row, and the rows; only those have a time or an amount."""
    lines = text.splitlines(keepends=True)
    is_row = [any(map(str.isdigit, line)) and not line.startswith(";") for line in lines]
    return lines[: is_row.index(True)], lines[is_row.index(True) :]


@pytest.mark.slow
@pytest.mark.parametrize("name", FILES)
def test_the_rows_add_up_however_they_are_dropped_repeated_shuffled_and_cut_off(tmp_path, name):
    random, counted = stream(0, "rows", name), 0
    for _ in range(usually(10, nightly=200)):
        texts, total = [], 0
        for head, rows in map(split, FILES[name] * random.randint(1, 2)):
            drawn = [random.choice(rows) for _ in range(random.randint(len(rows), 2 * len(rows)))]
            texts.append("".join([*head, *drawn]))
            total += len(drawn)
        limit = random.choice([{}, {"pods": 2}, {"until_ns": 150 * SECOND}])

        rows = count_rows(tmp_path, *texts, **limit)

        assert rows.read == total == rows.replayed + sum(rows.left_out.values())
        assert limit or "beyond-limit" not in rows.left_out
        counted += rows.replayed
    assert counted


@pytest.mark.parametrize(
    ("name", "replayed", "left_out"),
    [
        ("csv", 5, {"no-replicas": 1}),
        ("sacct", 4, {"job-step": 8, "never-started": 2}),
        ("philly", 7, {"no-attempt": 1}),
        ("google-2011", 21, {}),
        ("swf-parts", 4, {"partial-execution": 2}),
        ("kubectl", 9, {"pod-of-node": 1, "no-change": 2, "kind-Service": 1}),
    ],
)
def test_each_row_that_is_left_out_has_its_reason(tmp_path, name, replayed, left_out):
    rows = count_rows(tmp_path, *FILES[name])

    assert (rows.replayed, dict(rows.left_out)) == (replayed, left_out)


@pytest.mark.parametrize("limit", [{"pods": 2}, {"until_ns": 150 * SECOND}])
def test_only_the_rows_after_a_limit_are_beyond_it(tmp_path, monkeypatch, limit):
    fitted, text = Machine.fitted, PLAIN + "c,900,5,1\nd,901,5,1\ne,902,5,1\n"
    assert count_rows(tmp_path, text, **limit).left_out == {"beyond-limit": 3}

    def losing_a_row(machine, entries):
        return fitted(machine, (entry for entry in entries if entry.at_ns != SECOND))

    monkeypatch.setattr(Machine, "fitted", losing_a_row)
    rows = count_rows(tmp_path, text, **limit)

    assert rows.replayed + rows.left_out.total() == rows.read - 1


def test_the_output_counts_the_rows(tmp_path):
    file = written(tmp_path, f"{PLAIN}# a comment\nc,2,5,1\n")

    result = run(f"--trace={file}", f"--trace={file}", "--nodes=1", "--pods=2", "--json=-")

    left_out = {"comment": 2, "repeated": 3, "beyond-limit": 1}
    assert json.loads(result.stdout)["trace"]["rows"] == {
        "read": 8,
        "replayed": 2,
        "left_out": left_out,
    }
    assert "read: 8; replayed: 2; left out: 6 (repeated: 3, comment: 2, " in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize("name", TABLES)
@pytest.mark.parametrize(
    "comment", ['# from here, "big jobs', "  #a|b;c\td,e " * 9, "# 31/01/2026"]
)
def test_a_comment_changes_no_pod_whatever_it_says(tmp_path, name, comment):
    files = (split(text) for text in FILES[name])
    commented = ["".join([*head, rows[0], f"{comment}\n", *rows[1:]]) for head, rows in files]

    pods, notes = read(tmp_path, *map(str.encode, commented))

    assert pods == read(tmp_path, *map(str.encode, FILES[name]))[0]
    assert "a comment was ignored" in notes


@pytest.mark.parametrize("rest", ["2,1,c\n3,1,d\n", '2,1,c\n3,1,"d\n', "2,1,c\n" * 30_000])
def test_an_open_quotation_mark_in_the_last_column_is_an_error(tmp_path, rest):
    with pytest.raises(TraceError, match="trace:3: a quotation mark is not closed"):
        read(tmp_path, f'arrival,cpu,name\n0,1,a\n1,1,"b\n{rest}')


def test_a_quoted_cell_may_have_several_lines_but_rows_in_it_are_a_warning(tmp_path):
    text = 'arrival,cpu,name\n0,1,"a\n# more"\n1,1,"b\n2,1,c"\n'

    pods, notes = read(tmp_path, text)

    assert [pod[0] for pod in pods] == ["a\n# more", "b\n2,1,c"]
    assert (
        "further lines, which look like rows: check for a missing quotation mark (line 4)" in notes
    )


@pytest.mark.parametrize("name", ["sum", "Total", '"#7"'])
@pytest.mark.parametrize("place", range(3))
def test_a_job_may_have_a_name_like_totals_or_a_comment(tmp_path, name, place):
    head, rows = split(PLAIN)
    rows.insert(place, f"{name},1,10,1\n")

    pods, notes = read(tmp_path, "".join([*head, *rows]))

    assert len(pods) == 3
    assert ("is named like totals" in notes) == name.isalpha()


@pytest.mark.parametrize("row", ["Total,,30,3", "Sum,1,30,3", "Total", "total,,,99"])
def test_a_row_of_totals_lacks_an_arrival_or_adds_up(tmp_path, row):
    rows = count_rows(tmp_path, f"{PLAIN}{row}\n")

    assert (rows.replayed, dict(rows.left_out)) == (2, {"totals": 1})


@pytest.mark.parametrize(
    "text",
    [
        "node,cpu\na,500m\nb,1500m\nTotal,2\n",
        "node;cpu\na;0,5\nb;1,5\nTotal;2\n",
        "name,arrival,duration,cpu\nc,0,1m,1\nd,1,30,2\nTotal,1,90,3\n",
    ],
)
def test_units_and_decimal_commas_do_not_make_a_node_or_a_job_of_totals(tmp_path, text):
    assert count_rows(tmp_path, PLAIN, text).left_out == {"totals": 1}


@pytest.mark.slow
def test_a_baseline_that_has_jobs_which_never_started_is_still_compared(tmp_path):
    jobs = [(1, AT, AT, LATER, 4, "COMPLETED"), (2, AT, LATER, LATER, 4, "CANCELLED")]
    text, baseline = table("JobID|Submit|Start|End|AllocCPUS|State", jobs, "|"), tmp_path / "b.json"
    file = written(tmp_path, text.replace("CANCELLED", "FAILED"))
    earlier = json.loads(run(f"--trace={file}", "--nodes=1", "--json=-").stdout)
    options = (f"--trace={written(tmp_path, text)}", f"--baseline={baseline}")

    baseline.write_text(json.dumps(earlier))
    assert run(*options, "--nodes=1").exit_code == 2

    del earlier["trace"]["rows"]  # as in the files of 0.3
    baseline.write_text(json.dumps(earlier))
    assert "perhaps only because an older kactors" in run(*options, "--nodes=1").stderr
    assert run(*options, "--nodes=2").exit_code == 2


def test_a_node_may_be_called_total(tmp_path):
    rows = count_rows(tmp_path, PLAIN, "node,cpu\na,4\ntotal,8\nTotal,12\n")

    assert (rows.replayed, dict(rows.left_out)) == (4, {"totals": 1})


@pytest.mark.parametrize("name", ["google-2011", "alibaba-2018", "alibaba-2020"])
@pytest.mark.parametrize("mark", ["", "#", "# "])
def test_a_file_of_a_named_format_may_have_titles_of_the_users_own(tmp_path, name, mark):
    first, *others = FILES[name]
    titles = ["Time", "Name", "CPU", *"abcdefghij"][: first.split("\n")[0].count(",") + 1]

    pods, _ = read(tmp_path, f"{mark}{','.join(titles)}\n{first}", *others, trace_format=name)

    assert pods == read(tmp_path, *FILES[name])[0]


@pytest.mark.parametrize(
    ("cpus", "state"), [(0, "CANCELLED by 5"), (4, "CANCELLED"), (0, "FAILED")]
)
def test_a_job_that_slurm_ended_before_it_got_anything_never_started(tmp_path, cpus, state):
    jobs = [(1, AT, AT, LATER, 4, "COMPLETED"), (2, AT, LATER, LATER, cpus, state)]

    rows = count_rows(tmp_path, table("JobID|Submit|Start|End|AllocCPUS|State", jobs, "|"))

    assert (rows.replayed, dict(rows.left_out)) == (1, {"never-started": 1})


def test_the_number_that_old_releases_write_for_gpus_is_understood(tmp_path):
    text = f"JobID|Submit|Elapsed|AllocCPUS|AllocGRES\n1|{AT}|01:00|4|7696487:2,mic:1\n"

    (pod,), notes = read(tmp_path, text)

    assert pod[-1] == 2
    assert "the resource mic is ignored" in notes


@pytest.mark.parametrize(
    ("column", "value"), [("ReqTRES", "billing=4,cpu=4,mem=8G,node=1"), ("JobIDRaw", "1" * 25)]
)
def test_a_value_that_is_cut_off_is_not_needed_if_another_says_the_same(tmp_path, column, value):
    header = f"JobID|Submit|Elapsed|AllocTRES|{column}"
    text = fixed_width(header, [(1, AT, "01:00", "cpu=4,node=1", value)], 19)

    pods, notes = read(tmp_path, text.encode())

    assert pods == [("1", 0, 60, None, 4, 0, 0)]
    assert f"a shortened value in column {column.lower()} is ignored" in notes


@pytest.mark.parametrize("column", ["Account", "User"])
@pytest.mark.parametrize(("width", "is_cut_off"), [(19, True), (40, False)])
def test_the_name_of_a_team_that_is_cut_off_is_a_warning(tmp_path, column, width, is_cut_off):
    jobs = [(1, AT, "01:00", 1, "research-department-biology")]
    text = fixed_width(f"JobID|Submit|Elapsed|NCPUS|{column}", jobs, width)

    _, notes = read(tmp_path, text.encode())

    assert ("count as one: run sacct with --parsable2" in notes) == is_cut_off


def test_the_name_of_a_team_between_bars_is_whole(tmp_path):
    _, notes = read(tmp_path, f"JobID|Submit|Elapsed|NCPUS|Account\n1|{AT}|01:00|1|c++\n")

    assert "cut it off" not in notes


def test_an_id_that_is_cut_off_is_refused_only_for_a_job_that_ran(tmp_path):
    def text(start):
        jobs = [(1, AT, AT, "01:00", 4), ("1234567_[1-500,700-900]", AT, start, "00:00", 1)]
        return fixed_width("JobID|Submit|Start|Elapsed|AllocCPUS", jobs, 19).encode()

    assert len(read(tmp_path, text("Unknown"))[0]) == 1
    with pytest.raises(TraceError, match=r"column jobid: .* is cut off: .* --starttime DATE"):
        read(tmp_path, text(AT))


def test_generated_pods_begin_at_the_first_date_of_their_nodes(tmp_path):
    changes = f"{AT},add-node,a,8,32Gi\n{LATER},add-node,b,8,32Gi\n"
    file = written(tmp_path, f"arrival,event,name,cpu,memory\n{changes}")

    result = run(f"--trace={file}", "--generate=cpu=8,duration=9h", "--pods=2", "--json=-")

    assert json.loads(result.stdout)["policies"][0]["window_s"] == 10 * 3600
    assert "begin to arrive at the first date" in result.stderr


@pytest.mark.slow
def test_attempts_are_timed_under_a_limit_on_cpu_time():
    options = ["bench", "scheduler", "--generate=cpu=1", "--pods=200", "--nodes=4", "--json=-"]

    output = subprocess.check_output(
        [sys.executable, "-m", "kactors", *options],
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (600, 600)),
    )

    assert json.loads(output)["policies"][0]["attempt_s"]["p50"] > 0


def test_the_rows_of_simkube_are_its_pods_and_the_objects_that_are_ignored(tmp_path):
    with load_trace([written(tmp_path, msgpack.packb(SIMKUBE))], nodes=[NODE]) as trace:
        rows = trace.rows

    assert rows.replayed == trace.pods
    assert rows.read - trace.pods == rows.left_out.total() > 0
