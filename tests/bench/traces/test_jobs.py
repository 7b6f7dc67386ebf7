"""Jobs in traces: their pods, their recorded waits, their repetitions and their machines."""

import json
from collections import Counter

import pytest

from kactors.bench import Policy, load_trace, make_node
from kactors.bench.traces import submissions
from kactors.bench.traces.events import SECOND, PodArrival, TraceError
from kactors.bench.traces.readers.objects import replayed_node
from kactors.bench.traces.readers.spool import SortedRecords
from tests.bench.traces.helpers import read, replayed, written
from tests.bench.traces.samples import JOBS, SAMPLES, WAIT, clock, date
from tests.bench.traces.test_formats import NODES, swf_row, task
from tests.bench.traces.test_recordings import PODS, STATES, pod

SACCT = "JobID|Submit|Start|Elapsed|State|AllocTRES\n"
TIME = date(0, "T")


def sacct_row(job=1, submit=0, start=5, seconds=60, state="COMPLETED", tres="cpu=1,node=1"):
    return f"{job}|{date(submit, 'T')}|{date(start, 'T')}|{clock(seconds)}|{state}|{tres}\n"


def arrivals(folder, *contents, **options):
    files = [written(folder, text.encode(), str(index)) for index, text in enumerate(contents)]
    with load_trace(files, nodes=NODES, **options) as trace:
        return [event for event in trace.events() if isinstance(event, PodArrival)]


@pytest.mark.parametrize("name", SAMPLES)
def test_pods_have_the_jobs_and_the_waits_that_their_format_records(tmp_path, name):
    has_waits = name not in {"tiresias", "alibaba-2018", "alibaba-2020", "alibaba-2026"}
    has_jobs = name not in {"alibaba-2023", "alibaba-2025"}

    pods = arrivals(tmp_path, *SAMPLES[name].files)

    assert {pod.recorded_wait_ns for pod in pods} == {WAIT * SECOND if has_waits else None}
    sizes = Counter(pod.job for pod in pods if pod.job)
    assert [*sizes.values()] == [job.workers for job in JOBS if has_jobs and job.workers > 1]
    assert all(pod.job_size == sizes.get(pod.job, 1) for pod in pods)


def test_columns_give_jobs_and_waits_and_a_job_has_only_its_pods_within_the_window(tmp_path):
    content = "run,arrival,queued,finish,cpu\nx,0,1,90,1\nx,1,-1,90,1\nx,2,0,90,1\n"

    pods = arrivals(tmp_path, content, columns=["job=run", "wait=queued:min"], pods=2)

    found = [(pod.job_size, pod.recorded_wait_ns, pod.duration_ns) for pod in pods]
    assert found == [(2, 60 * SECOND, 30 * SECOND), (2, None, 89 * SECOND)]


def test_jobs_whose_rows_alternate_are_counted_in_a_file(tmp_path, monkeypatch):
    monkeypatch.setattr(SortedRecords, "RUN_RECORDS", 2)
    content = "run,replicas,cpu\nz,2,1\ny,1,1\n,1,1\nz,1,1\nx,1,1\ny,9,1\n"

    pods = arrivals(tmp_path, content, columns=["job=run"], pods=7)

    assert [pod.job_size for pod in pods] == [3, 3, 2, 1, 3, 1, 2]


@pytest.mark.parametrize(
    ("content", "wait_ns"),
    [
        ("duration,cpu,wait_s,wait_min\n5,1,60,1", 60 * SECOND),
        ("arrival,scheduled,duration,cpu,wait\n0,3,5,1,", 3 * SECOND),
        (f"gpu_num,cpu_num,node_num,submit_time,start_time,duration\n1,1,1,0,{TIME},5", None),
    ],
    ids=["two columns", "empty", "invalid start"],
)
def test_a_job_is_read_whatever_its_recorded_wait(tmp_path, content, wait_ns):
    assert [pod.recorded_wait_ns for pod in arrivals(tmp_path, content)] == [wait_ns]


def test_the_recorded_pods_of_a_kubernetes_job_are_one_job(tmp_path):
    owner = {"ownerReferences": [{"kind": "Job", "name": "j", "controller": True}]}
    states = [pod("a", 1, 3, **owner), pod("b", 2, **owner), pod("c", 3, 3)]

    found = [(pod.job_size, pod.recorded_wait_ns) for pod in arrivals(tmp_path, json.dumps(states))]

    assert found == [(2, 2 * SECOND), (2, None), (1, 0)]


def test_the_wait_of_a_task_from_before_the_trace_is_not_known(tmp_path):
    pods = arrivals(tmp_path, task(0, 0) + task(9, 1) + task(9, 1, index=1))

    assert [pod.recorded_wait_ns for pod in pods] == [None, None]


def test_the_components_of_a_heterogeneous_job_are_a_gang_but_those_of_an_array_are_not(tmp_path):
    pods = arrivals(tmp_path, SACCT + "".join(map(sacct_row, ("5+0", "5+1", "7_0", "7_1"))))

    assert [(pod.gang_size, pod.job_size) for pod in pods] == [(2, 2), (2, 2), (0, 1), (0, 1)]


@pytest.mark.slow
@pytest.mark.parametrize("name", SAMPLES)
def test_files_that_are_given_twice_have_each_job_once(tmp_path, name):
    files = SAMPLES[name].files

    assert arrivals(tmp_path, *files, *files) == arrivals(tmp_path, *files)
    assert "more than once" in read(tmp_path, *map(str.encode, files * 2))[1]


@pytest.mark.parametrize(
    ("earlier", "later", "runs"),
    [
        ({}, {}, [(5, 60)]),
        ({"seconds": 20, "state": "RUNNING"}, {}, [(5, 60)]),
        ({"seconds": 0, "state": "PENDING"}, {}, [(5, 60)]),
        ({"seconds": 20, "state": "RUNNING"}, {"start": 25, "seconds": 40}, [(5, 60)]),
        ({"seconds": 9, "state": "REQUEUED"}, {"submit": 14, "start": 20}, [(5, 9), (6, 60)]),
        ({}, {"submit": 900, "start": 905}, [(5, 60), (5, 60)]),
        ({}, {"job": 2}, [(5, 60), (5, 60)]),
    ],
    ids=["equal", "running", "pending", "truncated", "requeued", "reused ID", "only alike"],
)
def test_records_of_sacct_are_one_job_if_id_and_submit_agree(tmp_path, earlier, later, runs):
    first, second = SACCT + sacct_row(**earlier), SACCT + sacct_row(**later)

    for files in ([first, second], [second, first], [first + second]):
        pods = arrivals(tmp_path, *files)

        assert [(pod.recorded_wait_ns / SECOND, pod.duration_ns / SECOND) for pod in pods] == runs
        assert "still ran" not in read(tmp_path, *files)[1]


@pytest.mark.parametrize(
    ("header", "first", "second"),
    [
        ("", swf_row(1, 10), swf_row(1, 20)),
        ("", swf_row(1, 10, -1, 2), swf_row(1, 10, -1, 4)),
        ("", swf_row(1, status=3), swf_row(1, submit=500)),
        (
            "",
            swf_row(1),
            "job_number,submit_time,run_time,allocated_processors,requested_processors\n1,0,5,1,1",
        ),
        ("name,cpu_milli,memory_mib,num_gpu,gpu_milli\n", "a,1,9,1,1000", "a,1,9,2,1000"),
        ("task_name,inst_num,start_time,plan_cpu,plan_mem\n", "ps,1,5,100,1", "ps,1,5,200,1"),
        ("name,gpu\n", "a,0.2", "a,0.7"),
    ],
    ids=["run time", "request", "part", "fewer columns", "GPUs", "task without job", "share"],
)
def test_different_jobs_may_have_the_same_number_or_name(tmp_path, header, first, second):
    files = header + first, header + second

    assert len(arrivals(tmp_path, *files)) == len(arrivals(tmp_path, *reversed(files))) == 2


def test_the_identity_of_one_mapping_does_not_apply_to_another(tmp_path):
    text = "columns: {cpu: c}\nidentity: [run, part]\n---\ncolumns: {cpu: d}\nidentity: [a, b, d]"
    files = "run,part,c\n1,1,1\n", "a,b,d\n1,1,1\n1,1,2\n"

    assert len(arrivals(tmp_path, *files, trace_format=str(written(tmp_path, text)))) == 3


def test_a_google_task_may_be_scheduled_twice_at_one_time(tmp_path):
    evicted = task(1, 0) + task(5, 1) + task(5, 2)
    whole = evicted + task(5, 0) + task(5, 1) + task(50, 4)

    for files in ([whole], [whole + whole], [evicted, whole], [whole, evicted]):
        assert [pod[2] for pod in read(tmp_path, *files)[0]] == [0, 45]


def test_each_slurm_cluster_has_its_own_ids(tmp_path):
    first, second = (f"Cluster|{SACCT}{name}|{sacct_row()}" for name in "ab")

    assert len(arrivals(tmp_path, first, second)) == 2
    assert len(arrivals(tmp_path, first, SACCT + sacct_row())) == 1
    assert "the cluster b shares the nodes with a" in read(tmp_path, first + second)[1]


@pytest.mark.parametrize(
    ("files", "count", "note"),
    [
        (["a,0,,1", "a,0,9,1"], 1, "more than once"),
        (["a,0,8,1", "a,0,9,1"], 2, "repeats the name"),
        (["a,0,9,2", "a,0,9,1"], 2, "repeats the name"),
        (["a,0,9,1\na,0,9,1"], 2, "repeats the name"),
        ([",0,9,1", ",0,9,1"], 2, ""),
    ],
)
def test_a_name_in_a_plain_table_need_not_be_an_id(tmp_path, files, count, note):
    pods, notes = read(tmp_path, *(f"name,arrival,duration,cpu\n{rows}\n" for rows in files))

    assert (len(pods), pods[-1][2]) == (count, 9)
    assert note in notes if note else not notes


def test_a_mapping_can_name_the_identity_of_jobs(tmp_path):
    mapping = str(written(tmp_path, "identity: job_id", "mapping"))

    pods, _ = read(tmp_path, "job_id,duration,cpu\n1,5,1\n1,9,1\n", trace_format=mapping)

    assert pods == [("1", 0, 9, None, 1, 0, 0)]


@pytest.mark.parametrize("end", range(1, len(STATES)))
def test_a_recording_of_pods_may_be_split_anywhere(tmp_path, end):
    assert read(tmp_path, json.dumps(STATES[end - 1 :]), json.dumps(STATES[:end]))[0] == PODS


def test_the_parts_of_an_swf_job_may_be_in_several_files(tmp_path):
    first, last = swf_row(1, 10, 1, status=2), swf_row(1, 20, 1, status=3, submit=-1)

    for files in ([last, first], [first, first + last], [last, swf_row(1, 30, 1)]):
        assert read(tmp_path, *files)[0] == [("1", 0, 30, None, 1, 0, 0)]


def test_swf_files_count_their_seconds_from_their_own_starts(tmp_path):
    files = (f"; UnixStartTime: {start}\n{swf_row(1, allocated=1)}" for start in (9500, 9000))

    assert [pod[1] for pod in read(tmp_path, *files)[0]] == [0, 500]


def test_an_swf_job_that_was_cancelled_while_it_waited_is_ignored(tmp_path):
    pods, notes = read(tmp_path, swf_row(1, 0, -1, 4, status=5) + swf_row(2, 0, 1, status=5))

    assert [pod[0] for pod in pods] == ["2"]
    assert "never started was ignored; this is normal, and needs no action (line 1)" in notes


@pytest.mark.parametrize("options", [{"pods": 1}, {"until_ns": SECOND}])
@pytest.mark.parametrize(
    ("first", "wide"),
    [
        (swf_row(1, allocated=1), swf_row(2, allocated=900, submit=5)),
        (SACCT + sacct_row(), sacct_row(2, 5, state="RUNNING", tres="cpu=900,node=90")),
        ("arrival,duration,cpu,gpu,replicas\n0,1,1,0,1\n", "5,,99,0.5,900\n"),
    ],
    ids=["swf", "sacct", "csv"],
)
def test_a_job_beyond_the_window_has_neither_pods_nor_warnings(
    tmp_path, monkeypatch, first, wide, options
):
    widths, pods = set(), submissions.Submission.pods
    monkeypatch.setattr(
        submissions.Submission, "pods", lambda job: widths.add(job.replicas) or pods(job)
    )

    assert read(tmp_path, first + wide, **options) == read(tmp_path, first)
    assert widths == {1}
    with pytest.raises(TraceError, match="9x"):
        read(tmp_path, first + wide.replace("900", "9x"), **options)


LARGE = (("cpu", 128_000),)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "files", "wait"),
    [
        ([make_node("n", LARGE)], [], 0),
        ([replayed_node(make_node("n", LARGE))], [], 0),
        ([], ["node,cpu\nn,128\n"], 0),
        ([make_node("n", LARGE)], [f"arrival,event,name,memory\n{date(900)},add-node,x,8Gi"], 0),
        ([make_node("n", (*LARGE, ("pods", 110)))], [], 60),
    ],
    ids=["option", "dump", "list", "late memory", "given limit"],
)
def test_a_node_takes_any_number_of_batch_jobs_and_any_memory_unless_it_has_limits(
    tmp_path, nodes, files, wait
):
    rows = "".join(sacct_row(job, tres="cpu=1,mem=1G,node=1") for job in range(111))

    result = replayed(tmp_path, SACCT + rows, *files, nodes=nodes)

    assert (result["pods"]["finished"], result["waiting_s"]["max"]) == (111, wait)


def test_the_memory_of_batch_jobs_counts_once_a_node_is_given_some(tmp_path):
    jobs = "".join(swf_row(job, 60, 1, memory=2**20) for job in (1, 2))

    result = replayed(tmp_path, jobs, "node,cpu,memory\nn,8,1Gi", nodes=[make_node("n", LARGE)])

    assert result["waiting_s"]["max"] == 60


@pytest.mark.parametrize("processors", range(12, 16))
def test_an_swf_machine_runs_every_job_up_to_its_processors_and_no_larger(tmp_path, processors):
    rows = (swf_row(size, 1, size, memory=2**30, submit=2 * size) for size in range(1, 17))
    file = written(tmp_path, f"; MaxNodes: 4\n; MaxProcs: {processors}\n{''.join(rows)}")

    with load_trace([file]) as trace:
        replay = Policy("default").replay(trace)
        replay.run()

    assert replay.meter.result()["never_scheduled"] == 4 * (16 - processors)
    assert any("the memory of a job is ignored" in note for note in trace.notes)


@pytest.mark.parametrize("workers", [1, 2])
def test_the_priority_of_a_slurm_job_orders_the_queue_and_does_not_preempt(tmp_path, workers):
    nodes = [make_node(f"n{number}", (("cpu", 4000),)) for number in range(workers)]
    tres = f"cpu={4 * workers},node={workers}"
    rows = (f"{job}|{sacct_row(job, job, tres=tres)}" for job in range(3))
    file = written(tmp_path, f"Priority|{SACCT}{''.join(rows)}")

    with load_trace([file], nodes=nodes, columns=["priority=Priority"]) as trace:
        replay = Policy("default").replay(trace)
        replay.run()

    result = replay.meter.result()
    assert (result["preemptions"], result["waiting_s"]["max"]) == (0, 119)


@pytest.mark.parametrize(
    ("header", "row"),
    [
        ("JobID|JobName|{}", "1|a|b||c|{}"),
        ("JobID|JobName|{}|", "1|a|{}|"),
        ("JobID|JobName|{}|", "1|a|7|{}|"),
        ("JobID|JobName|{}|Comment", "1|a|b|{}|"),
        ("JobName|JobID|Constraints|{}|SubmitLine", "a|b|1|[x|y]|{}|sbatch --wrap 'ls | wc'"),
        ("JobID|JobName|User|NodeList|Constraints|{}", "1|a|me|n1|x|y|{}"),
        ("JobID|SubmitLine|{}", '1|sh -c "ls |\n\nwc"|{}'),
        ("JobID|{}|SubmitLine", '1|{}|sh -c "ls\nls | wc"'),
        ("Comment|JobID|SubmitLine|{}|WorkDir", "|1|ls\nwc|{}|/"),
        ("JobName|JobID|{}", "sum|1|{}"),
        ("JobName|JobID|{}", "#2|1|{}"),
    ],
)
def test_the_texts_of_sacct_may_contain_anything(tmp_path, header, row):
    rows = (text.format(f"{TIME}|00:09|2") for text in (row, row.replace("1|", "2|")))

    pods, _ = read(tmp_path, "\n".join([header.format("Submit|Elapsed|NCPUS"), *rows]))

    assert pods == [(name, 0, 9, None, 2, 0, 0) for name in "12"]


def test_a_row_of_sacct_with_two_readings_is_an_error(tmp_path):
    with pytest.raises(TraceError, match=r"trace:2: .*not clear"):
        read(tmp_path, f"JobID|Submit|Elapsed|JobName|NCPUS|Comment\n1|{TIME}|00:09|a|2|4|b\n")


def test_what_slurm_jobs_waited_for_beside_their_nodes_is_reported(tmp_path):
    row = sacct_row(tres="cpu=1,billing=1,gres/gpu=0,license/x=1")

    pods, notes = read(tmp_path, f"Eligible|ReqTRES|{SACCT}{date(3, 'T')}|gres/gpu=1|{row}")

    assert pods == [("1", 0, 60, None, 1, 0, 0)]
    assert "wait until Eligible" in notes
    assert "until Eligible" not in read(tmp_path, f"Eligible|{SACCT}Unknown|{row}")[1]
    assert "the resource license/x is ignored" in notes
