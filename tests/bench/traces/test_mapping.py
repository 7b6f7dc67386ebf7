"""Mappings of columns and units, and the refusal of columns that must not be ignored."""

import contextlib
import json
import textwrap

import pytest

from kactors.bench.traces.events import TraceError
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.results.overview import overview
from kactors.runtime.random import stream
from tests.bench.traces.helpers import GIB, read, written
from tests.bench.traces.samples import SAMPLES

JOBS = "Task,Queued,Len,Req CPU,mem,n_workers,state\na,1000,2,3000,512,2,done\n"
COLUMNS = [
    *("name=task", "arrival=queued:ms", "duration=len:min", "workers=n_workers"),
    *("cpu=Req CPU:millicores:per-job", "memory=mem:MiB:per-cpu"),
]
PODS = [("a-0", 0, 120, None, 2, 0.75, 0), ("a-1", 0, 120, None, 1, 0.75, 0)]
MAPPING = """
    columns:
      name: task
      arrival: queued:ms
      duration: len:min
      workers: n_workers
      cpu: req_cpu:millicores:per-job
      memory: mem:MiB:per-cpu
    missing: [-1]
    require: [duration]
    skip: {state: cancel*}
"""


def mapped(folder, mapping):
    return str(written(folder, mapping, "mapping.yaml"))


def summed(folder, *contents, **options):
    files = [written(folder, content, f"part{index}") for index, content in enumerate(contents)]
    with load_trace(files, **options) as trace:
        return overview(trace)


def test_options_map_columns_and_units(tmp_path):
    assert read(tmp_path, JOBS, columns=COLUMNS)[0] == PODS


def test_a_file_maps_columns_and_leaves_out_rows(tmp_path):
    content = JOBS + "b,1,-1.0,1,1,1,done\nc,1,1,1,1,1,Cancelled by 5\n"

    pods, notes = read(tmp_path, content, trace_format=mapped(tmp_path, MAPPING))

    assert pods == PODS
    assert "a row without len was ignored; fill in the value to have it replayed (line 3)" in notes
    advice = "this needs no action unless such rows are jobs to replay"
    assert f"a row whose state is cancel* was ignored; {advice} (line 4)" in notes


def test_a_file_without_a_header_is_mapped_by_names_or_by_numbers(tmp_path):
    header, row = JOBS.splitlines()
    mapping = mapped(tmp_path, f"header: {header}{textwrap.dedent(MAPPING)}")
    numbers = ["name=1", "arrival=2:ms", "duration=3:min", "workers=6"]
    numbers += ["cpu=4:m:per-job", "memory=5:MiB:per-cpu"]

    assert read(tmp_path, row, trace_format=mapping)[0] == PODS
    assert read(tmp_path, row.replace(",", "  "), columns=numbers)[0] == PODS


@pytest.mark.parametrize("row", ["20,1,3,x", "20,9,3,gpu"])
def test_a_row_that_contains_the_numbers_of_columns_is_no_header(tmp_path, row):
    pods, _ = read(tmp_path, f"0,9,4,x\n{row}\n30,9,2,x\n", columns=["arrival=1", "cpu=3"])

    assert [(pod[1], pod[4]) for pod in pods] == [(0, 4), (20, 3), (30, 2)]


@pytest.mark.parametrize(
    ("content", "columns"),
    [
        ("0,1,2\n0,9,4\n10,9,5\n", ["arrival=0", "duration=1", "cpu=2"]),
        (",0,1,2\n0,0,9,4\n1,10,9,5\n", ["arrival=0", "duration=1", "cpu=2"]),
        ("0,1,2,3\n7,0,9,4\n8,10,9,5\n", ["arrival=1", "duration=2", "cpu=3"]),
        ("1,2,3\n0,9,4\n10,9,5\n", ["arrival=1", "duration=2", "cpu=3"]),
    ],
    ids=["from 0", "with an index", "the first is not used", "from 1"],
)
def test_a_first_line_that_numbers_the_columns_is_a_header(tmp_path, content, columns):
    pods, notes = read(tmp_path, content, columns=columns)

    assert [(pod[1], pod[2], pod[4]) for pod in pods] == [(0, 9, 4), (10, 9, 5)]
    assert "numbers the columns, so it is taken for a header" in notes


@pytest.mark.parametrize(
    ("content", "cores"), [("0,9,4\n1,2,3\n", [4, 3]), ("0,1,2\n1,9,4\n", [2, 4])]
)
def test_a_job_whose_cells_count_up_is_no_header(tmp_path, content, cores):
    pods, _ = read(tmp_path, content, columns=["arrival=1", "duration=2", "cpu=3"])

    assert [pod[4] for pod in pods] == cores


def test_a_list_that_contains_the_numbers_of_columns_is_no_header(tmp_path):
    content = "a b c d 0 4 {7}\na b c d 10 2 {4,5,6,7}\na b c d 20 3 {8}\n"

    pods, _ = read(tmp_path, content, columns=["arrival=5", "cpu=6"])

    assert [(pod[1], pod[4]) for pod in pods] == [(0, 4), (10, 2), (20, 3)]


def test_a_decimal_comma_is_no_sign_of_a_wrong_delimiter(tmp_path):
    pods, _ = read(tmp_path, "my job a\t0\t1,5\n", columns=["arrival=2", "cpu=3"])

    assert [pod[4] for pod in pods] == [1.5]


def test_a_header_with_known_names_may_also_have_a_small_number(tmp_path):
    pods, _ = read(tmp_path, "arrival,duration,1,2\n0,9,4,5\n", columns=["cpu=1"])

    assert [pod[4] for pod in pods] == [4]


@pytest.mark.parametrize(
    "content",
    [
        "2026-01-01 00:00:00,1,job a,x\n2026-01-01 00:00:10,2,job b\n",
        "0,1,a|b,x\n10,2,c|d\n",
        "2026-01-01 00:00:00, 1, 7,7\n2026-01-01 00:00:10, 2, 8\n",
    ],
    ids=["spaces", "bars", "a space after each comma"],
)
def test_rows_of_unequal_length_are_not_split_at_what_their_texts_have_alike(tmp_path, content):
    pods, _ = read(tmp_path, content, columns=["arrival=1", "cpu=2"])

    assert [(pod[1], pod[4]) for pod in pods] == [(0, 1), (10, 2)]


@pytest.mark.parametrize(
    ("content", "delimiter"),
    [
        ("0 1 7,7,7\n10 2 8,8\n", "white space"),
        ("0 1 {7,7,7}\n10 2 {8,8,8}\n", "white space"),
        ("0;1;a,b\n10;2;c\n", "semicolons"),
        ("2026-01-01 00:00:00,1,x\n2026-01-01 00:00:10,2\n", "commas"),
    ],
)
def test_without_a_header_the_delimiter_is_one_that_all_rows_have_alike(
    tmp_path, content, delimiter
):
    pods, notes = read(tmp_path, content, columns=["arrival=1", "cpu=2"])

    assert [(pod[1], pod[4]) for pod in pods] == [(0, 1), (10, 2)]
    assert f"cells are split at {delimiter}" in notes


def test_the_only_delimiter_of_a_table_is_no_guess(tmp_path):
    assert not read(tmp_path, "0, 9, 4\n", columns=["arrival=1", "duration=2", "cpu=3"])[1]


def test_a_row_that_is_too_short_for_a_format_is_not_split_at_its_list(tmp_path):
    with pytest.raises(TraceError, match="3 fields separated by ' '"):
        read(tmp_path, "1 2 {7,7,7,7,7}\n", trace_format="swf")


def test_a_number_beyond_the_last_column_is_a_name(tmp_path):
    pods, _ = read(tmp_path, "arrival,2025,2026\n0,1,2\n", columns=["cpu=2026"])

    assert pods[0][4] == 2


def test_the_unit_at_the_end_of_a_mapped_name_counts(tmp_path):
    pods, _ = read(tmp_path, "took_ms,cpu\n1500,1\n", columns=["duration=took_ms"])

    assert pods[0][2] == 1.5


def test_a_cell_that_repeats_the_unit_in_the_name_of_its_column_has_the_columns_unit(tmp_path):
    pods, _ = read(tmp_path, "arrival,ram_GB\n0,2 GB\n0,512Mi\n", columns=["memory=ram_GB:GiB"])

    assert [pod[5] for pod in pods] == [2, 0.5]


@pytest.mark.parametrize("by_file", [False, True])
def test_a_mapping_of_pods_is_not_applied_to_a_list_of_nodes(tmp_path, by_file):
    options = {"columns": ["cpu=cpu:millicores"]}
    if by_file:
        options = {"trace_format": mapped(tmp_path, "columns: {cpu: 'cpu:millicores'}")}

    found = summed(tmp_path, "duration,cpu\n1,500\n", "node,cpu\nn,4\n", **options)

    assert (found.requests["cpu"], found.capacity["cpu"]) == (0.5, 4)


@pytest.mark.parametrize("by_file", [False, True])
def test_nodes_have_a_mapping_of_their_own(tmp_path, by_file):
    options = {"columns": [*COLUMNS, "node.name=host", "node.memory=mem:GiB"]}
    if by_file:
        nodes = "---\nrows: nodes\ncolumns: {name: host, memory: 'mem:GiB'}\n"
        options = {"trace_format": mapped(tmp_path, textwrap.dedent(MAPPING) + nodes)}

    found = summed(tmp_path, JOBS, "host,cpu,mem\nn,4,8\n", **options)

    assert (found.jobs, found.requests["memory"], found.capacity["memory"]) == (
        1,
        1.5 * GIB,
        8 * GIB,
    )


def test_files_without_headers_are_told_apart_by_their_names(tmp_path):
    pods, nodes = "header: [duration, cpu]\n", "rows: nodes\nheader: [node, cpu]\n"
    by_name = f"files: '*0'\n{pods}---\nfiles: '*1'\n{nodes}"

    with pytest.raises(TraceError, match="several mappings fit"):
        summed(tmp_path, "5,1", "n,4", trace_format=mapped(tmp_path, f"{pods}---\n{nodes}"))
    found = summed(tmp_path, "5,1", "n,4", trace_format=mapped(tmp_path, by_name))
    assert (found.requests["cpu"], found.capacity["cpu"]) == (1, 4)


@pytest.mark.parametrize(
    ("name", "column"), [("google-2011", "cpu_request"), ("google-2019", "resource_request_cpus")]
)
def test_an_option_changes_the_unit_of_a_built_in_format(tmp_path, name, column):
    columns = [f"cpu={column}:32cores"]

    found = summed(tmp_path, *SAMPLES[name].files, columns=columns, trace_format=name)

    assert (found.requests["cpu"], found.capacity["cpu"]) == (6 * 24, 3 * 64)


def test_a_named_format_reads_a_file_that_is_not_recognized(tmp_path):
    pods, _ = read(tmp_path, "M1,1,mine,1,Terminated,5,9,50,\n", trace_format="alibaba-2018")

    assert pods == [("mine", 0, 4, None, 0.5, 0, 0)]


@pytest.mark.parametrize(
    ("column", "remedy"),
    [
        *((name, f"workers={name}") for name in ("workers", "num_nodes", "nnodes", "inst_num")),
        ("gpu_milli", "gpu_share=gpu_milli"),
        ("gpus_per_node", "gpu=gpus_per_node"),
        ("req_mem", "memory=req_mem"),
        ("nprocs", "cpu=nprocs, followed by :per-job"),
        ("time_unit", "memory=COLUMN:GiB"),
        ("start_time", "scheduled=start_time"),
        ("elapsed", "duration=elapsed"),
    ],
)
def test_a_column_that_would_change_the_meaning_must_be_mapped_or_ignored(tmp_path, column, remedy):
    content = f"arrival,end_time,gpu,{column}\n0,9,1,2\n"

    with pytest.raises(TraceError, match=f"--column {remedy}.*--column ignore={column}$"):
        read(tmp_path, content)
    assert read(tmp_path, content, columns=[f"ignore={column}"])[0][0][2:] == (9, None, 0, 0, 1)


def test_one_refusal_has_the_remedies_for_all_columns(tmp_path):
    content = "starting_time,submission_time,end_time,nprocs,gpu\n3,0,9,2,1\n"
    remedies = ["scheduled=starting_time", "arrival=submission_time", "cpu=nprocs"]

    with pytest.raises(TraceError, match=".*".join(remedies)):
        read(tmp_path, content)
    assert read(tmp_path, content, columns=remedies)[0][0][1:] == (0, 6, None, 2, 0, 1)


def test_columns_that_only_describe_a_job_are_ignored_with_a_note(tmp_path):
    others = "gpu_util,max_memory,cpu_limit,worker_name,start_time,member"

    _, notes = read(tmp_path, f"arrival,duration,gpu,{others}\n0,9,1,,,,,,\n")

    ignored, hint = notes.splitlines()
    advice = "if one matters, give its meaning with --column"
    assert ignored.endswith(f"these columns are ignored: {others.replace(',', ', ')}; {advice}")
    assert hint.endswith("recorded waits, --column scheduled=start_time shows them")


def test_a_built_in_format_lists_its_first_ignored_columns_as_they_are_spelled(tmp_path):
    others = "|".join(f"MaxRSSNode{number}" for number in range(20))

    _, notes = read(tmp_path, f"JobID|Submit|Elapsed|NCPUS|{others}\n1|0|00:09|1{'|' * 20}\n")

    assert notes.endswith("MaxRSSNode11 and 8 more; if one matters, give its meaning with --column")


@pytest.mark.parametrize(
    ("name", "expected"), [("swf", "rows of 18 fields"), ("helios", "a header with gpu_num")]
)
def test_a_file_that_lacks_the_named_format_is_compared_with_it(tmp_path, name, expected):
    with pytest.raises(TraceError, match=f"trace:2: .* 3 fields separated by ';', .* {expected}"):
        read(tmp_path, "; a comment\n1;2;x\n", trace_format=name)


POD = {
    "kind": "Pod",
    "metadata": {"name": "a", "creationTimestamp": "2026-01-01T00:00:00Z"},
    "spec": {"containers": [{"name": "c"}]},
}


@pytest.mark.parametrize("content", ["name,arrival\na,1\n", "arrival,cpu\n1,0\n", json.dumps(POD)])
def test_a_trace_in_which_no_pod_requests_anything_is_refused(tmp_path, content):
    with pytest.raises(TraceError, match="no pod requests anything"):
        read(tmp_path, content)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"columns": ["cpu"]}, "write FIELD=COLUMN"),
        ({"columns": ["cpux=a"]}, "'cpux' is not a field"),
        ({"columns": ["cpu=cpu:GiB"]}, "'GiB' is not a unit of cpu"),
        ({"columns": ["duration=a:per-job"]}, "cannot be per-job"),
        ({"columns": ["cpu=cpu", "cpu=b"]}, "given twice"),
        ({"columns": ["memory=typo"]}, "no file of pods has this column"),
        ({"columns": ["ignore=typo"]}, "no file has typo.* are called arrival and cpu$"),
        ({"trace_format": "sfw"}, "no such format or file: write one of .*swf"),
        ({"trace_format": "helios"}, "no file has this format"),
    ],
)
def test_an_option_that_is_invalid_or_has_no_effect_is_an_error(tmp_path, options, message):
    with pytest.raises(TraceError, match=message):
        read(tmp_path, "arrival,cpu\n1,1\n", **options)


@pytest.mark.parametrize(
    ("mapping", "message"),
    [
        ("", "the mapping is empty"),
        ("arrival,cpu\n1,1\n", "a mapping has the keys"),
        ("converter: swf", "the key 'converter' is unknown"),
        ("columns: [cpu]", "columns: write lines"),
        ("columns: {cpu: cpu", "not valid YAML"),
        ("columns: {cpu: typo}", "no file has the columns typo"),
        ("skip: {typo: x}", "names the column typo"),
        ("require: [memory]", "requires memory"),
    ],
)
def test_a_mapping_that_is_invalid_or_has_no_effect_is_an_error(tmp_path, mapping, message):
    with pytest.raises(TraceError, match=message):
        read(tmp_path, "arrival,cpu\n1,1\n", trace_format=mapped(tmp_path, mapping))


@pytest.mark.slow
def test_a_damaged_mapping_gives_a_trace_or_an_error(tmp_path):
    random = stream(0, "fuzz")
    for _ in range(80):
        data = bytearray(textwrap.dedent(MAPPING).encode())
        data[random.below(len(data))] = random.choice(b",:[{*\n -1.~\xff")
        with contextlib.suppress(TraceError):
            assert read(tmp_path, JOBS, trace_format=mapped(tmp_path, bytes(data)))[0]


def test_a_total_of_a_built_in_format_stays_a_total_with_another_unit(tmp_path):
    pods, _ = read(tmp_path, *SAMPLES["helios"].files, columns=["cpu=cpu_num:0.5cores"])

    assert {pod[4] for pod in pods} == {24}


def test_amounts_beside_mapped_workers_count_for_each_with_a_note(tmp_path):
    pods, notes = read(
        tmp_path, "gpu,nodes,gpu_mem\n1,2,9\n", columns=["workers=nodes", "ignore=*"]
    )

    assert [pod[6] for pod in pods] == [1, 1]
    assert "amounts count for each worker" in notes


def test_a_column_that_a_built_in_format_needs_cannot_be_ignored(tmp_path):
    with pytest.raises(TraceError, match="sacct needs this column"):
        read(tmp_path, *SAMPLES["sacct"].files, columns=["ignore=AllocTRES"])
