"""The formats of published traces are read as their publishers describe them, or refused."""

import contextlib
import json

import pytest

from kactors.bench.traces.events import GPU, SECOND, NodeChange, TraceError, make_node
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.results.overview import overview
from kactors.runtime.random import stream
from tests.bench.traces import samples
from tests.bench.traces.helpers import GIB, read, replayed, written
from tests.bench.traces.samples import JOBS, SAMPLES, SHARES, json_lines

SIZE = (("cpu", 64_000), ("memory", 256 * GIB), (GPU, 8))
NODES = [make_node(f"n{number}", SIZE) for number in samples.NODES]


def calculated(*, gangs):
    """Return the wait of each worker and the mean share of busy nodes, with one worker a node."""
    queue = list(JOBS) if gangs else [job._replace(workers=1) for job, _ in samples.WORKERS]
    now, ends, waits = JOBS[0].submit, [], []
    while queue:
        for job in list(queue):
            if job.submit <= now and sum(end > now for end in ends) + job.workers <= len(NODES):
                queue.remove(job)
                ends += [now + job.seconds] * job.workers
                waits += [now - job.submit] * job.workers
        now = min(time for time in (*ends, *(job.submit for job in queue)) if time > now)
    busy = sum(job.seconds * job.workers for job in JOBS)
    return waits, busy / len(NODES) / (max(ends) - JOBS[0].submit)


@pytest.mark.slow
@pytest.mark.parametrize("name", SAMPLES)
def test_waits_and_utilization_are_those_of_an_independent_calculation(tmp_path, name):
    sample = SAMPLES[name]
    waits, busy = calculated(gangs=sample.gangs)

    result = replayed(
        tmp_path, *map(str.encode, sample.files), nodes=() if sample.has_nodes else NODES
    )

    assert result["pods"]["finished"] == result["pods"]["arrived"] == len(waits)
    assert result["waiting_s"]["max"] == max(waits) > 0
    assert result["waiting_s"]["mean"] == pytest.approx(sum(waits) / len(waits))
    used = {resource: share for resource, share in result["utilization"].items() if share}
    assert used == pytest.approx({name: busy * SHARES[name] for name in sample.resources})


@pytest.mark.slow
@pytest.mark.parametrize("name", SAMPLES)
def test_a_damaged_file_gives_a_trace_or_an_error(tmp_path, name):
    random = stream(0, "fuzz", name)
    for _ in range(20):
        contents = [bytearray(text.encode()) for text in SAMPLES[name].files]
        data = random.choice(contents)
        for _ in range(2):
            at = random.below(len(data))
            data[at : at + random.below(4)] = random.choice(
                [b"", b"-1", b"null", b"e9", *(bytes([byte]) for byte in b',|;"\n.0:= [\xff')]
            )
        files = [written(tmp_path, bytes(data), str(n)) for n, data in enumerate(contents)]
        with contextlib.suppress(TraceError), load_trace(files, nodes=NODES, pods=50) as trace:
            assert overview(trace).pods == trace.pods
            assert trace.rows.read == trace.rows.replayed + sum(trace.rows.left_out.values())


def test_the_second_of_two_helios_jobs_that_fill_a_node_waits(tmp_path):
    times = "2020-05-01 10:00:00,2020-05-01 10:00:00,2020-05-01 11:00:00"
    rows = "".join(f"{job},u,vc,8,16,1,COMPLETED,{times},3600,0\n" for job in (1, 2))

    result = replayed(tmp_path, f"{samples.HELIOS}\n{rows}", nodes=NODES[:1])

    assert result["waiting_s"]["max"] == 3600


def test_the_total_of_a_job_is_divided_into_whole_cores_and_gpus(tmp_path):
    pods, _ = read(tmp_path, f"{samples.HELIOS}\n1,u,vc,4,7,3,FAILED,0,0,5,5,0\n")

    assert [(pod[4], pod[6]) for pod in pods] == [(3, 2), (2, 1), (2, 1)]


def swf_row(job, run=100, allocated=64, requested=-1, memory=-1, status=1, submit=0):
    return (
        f"{job} {submit} -1 {run} {allocated} -1 -1 {requested} -1 {memory} {status} "
        "-1 -1 -1 0 -1 -1 -1\n"
    )


@pytest.mark.parametrize("nodes", [NODES[:1], ()], ids=["given", "from the header"])
def test_the_second_of_two_swf_jobs_that_fill_the_machine_waits(tmp_path, nodes):
    content = "; Version: 2\n; MaxProcs: 64\n" + swf_row(1, memory=1024) + swf_row(2)

    assert replayed(tmp_path, content, nodes=nodes)["waiting_s"]["max"] == 100


def test_swf_jobs_have_their_allocated_processors_or_else_the_requested_ones(tmp_path):
    rows = [
        swf_row(1, allocated=2, requested=1, memory=2**20),
        swf_row(2, allocated=-1, requested=9),
        swf_row(3, run=-1, status=5),
    ]

    pods, notes = read(tmp_path, "".join(rows))

    assert pods[0] == ("1", 0, 100, None, 2, 2, 0)
    assert [(pod[0], pod[4]) for pod in pods[1:]] == [("2-0", 3), ("2-1", 3), ("2-2", 3)]
    assert (
        "a row without run_time was ignored; fill in the value to have it replayed (line 3)"
        in notes
    )


@pytest.mark.parametrize("column", ["user", "12"])
def test_a_column_that_swf_lacks_is_refused_with_those_that_it_has(tmp_path, column):
    with pytest.raises(TraceError, match=r"called job_number, .* user_id, .* and think_time$"):
        read(tmp_path, swf_row(1), columns=[f"team={column}"])


def test_the_user_of_swf_is_listed_with_the_ignored_columns_unless_it_is_the_team(tmp_path):
    assert "only to recognize repeated jobs: user_id" in read(tmp_path, swf_row(1))[1]
    assert "jobs: user_id" not in read(tmp_path, swf_row(1), columns=["team=user_id"])[1]


def extended_swf(*extras):
    """Return a log in which the jobs have further fields, and 1, 2 or more cores."""
    rows = (swf_row(job, allocated=job, submit=10 * job) for job in range(1, len(extras) + 1))
    return "; Note: time, memory, cpu\n" + "".join(
        f"{row[:-1]} {extra}\n" for row, extra in zip(rows, extras, strict=True)
    )


@pytest.mark.parametrize("options", [{}, {"trace_format": "swf"}])
@pytest.mark.parametrize(
    "extras",
    [("{7,7} short", "{8} long"), ("", "5 6"), ("7," * 17 + "7", "8")],
    ids=["lists", "only later", "18 cells between commas"],
)
def test_further_fields_of_swf_are_ignored_with_a_warning(tmp_path, extras, options):
    pods, notes = read(tmp_path, extended_swf(*extras), **options)

    assert pods == [("1", 0, 100, None, 1, 0, 0), ("2", 10, 100, None, 2, 0, 0)]
    assert "the fields after the first 18 are ignored" in notes


def test_a_wide_table_of_numbers_is_swf_only_if_something_says_so(tmp_path):
    content = " ".join(map(str, range(1, 21))) + "\n"

    with pytest.raises(TraceError, match="not a known trace format"):
        read(tmp_path, content)
    with load_trace([written(tmp_path, content, "log.SWF")], nodes=NODES) as trace:
        assert trace.formats[0][1] == "Standard Workload Format"


def test_an_swf_log_whose_columns_are_given_by_number_is_split_at_white_space(tmp_path):
    file = written(tmp_path, extended_swf("7,7,7,7,7", "8,8,8,8,8"), "log.swf")

    with load_trace([file], nodes=NODES, columns=["arrival=2", "cpu=5"]) as trace:
        assert (trace.span_ns, overview(trace).requests["cpu"]) == (10 * SECOND, 3)


@pytest.mark.parametrize("summary", ["", swf_row(1, 30, 1)])
def test_the_partial_executions_of_an_swf_job_count_once(tmp_path, summary):
    parts = swf_row(1, 10, 1, status=2) + swf_row(1, 20, 1, status=3, submit=-1)

    assert read(tmp_path, summary + parts)[0] == [("1", 0, 30, None, 1, 0, 0)]


@pytest.mark.parametrize(
    ("columns", "values", "expected"),
    [
        ("Elapsed|AllocCPUS|ReqMem", "01:30|2|512Mc", (90, None, 2, 1, 0)),
        ("ElapsedRaw|ReqCPUS|NNodes|ReqMem", "5|2|1|1.50G", (5, None, 2, 1.5, 0)),
        ("Elapsed|NCPUS|ReqMem|MaxRSS", "2-00:00:01|2|0?|3K", (172_801, None, 2, 0, 0)),
        ("Elapsed|ReqTRES|AllocTRES", "00:01|cpu=1,mem=1G|cpu=4,mem=2048", (1, None, 4, 2, 0)),
        ("Elapsed|ReqTRES", "00:01|cpu=1,gres/gpu:t4=2,gres/gpumem=9G", (1, None, 1, 0, 2)),
        ("JobName|Start|End|NCPUS", '"x|2026-01-01T00:00:09|Unknown|1', (None, None, 1, 0, 0)),
    ],
)
def test_sacct_has_many_ways_to_say_what_a_job_had(tmp_path, columns, values, expected):
    pods, _ = read(tmp_path, f"JobID|Submit|{columns}\n5+1|2026-01-01T00:00:00|{values}\n")

    assert pods == [("5+1", 0, *expected)]


def task(seconds, kind, index=0, cpu=0.03125):
    time = 2**63 - 1 if seconds is None else seconds * 10**6
    return f"{time},,7,{index},,{kind},dQ==,0,0,{cpu},{cpu and 0.00390625},,\n"


def test_each_run_of_a_google_task_is_a_pod(tmp_path):
    evicted = task(0, 0, cpu="") + task(5, 1) + task(20, 0) + task(20, 2) + task(30, 1)
    others = task(1, 0, 1) + task(9, 5, 1) + task(2, 4, 2) + task(3, 0, 3, cpu="")

    pods, notes = read(tmp_path, evicted + task(None, 4) + others)

    assert pods == [
        ("7-0", 0, 15, None, 2, 1, 0),
        ("7-1", 1, None, 8, 2, 1, 0),
        ("7-0-run2", 20, None, None, 2, 1, 0),
    ]
    assert "the end of a task whose beginning is missing was ignored" in notes
    assert "a row without cpu_request was ignored" in notes


def test_google_machines_come_and_go_and_tasks_in_allocs_are_not_counted_twice(tmp_path):
    changes = [(0, 1, {}), (1, 3, {"cpus": 0.5, "memory": 1}), (2, 2, {}), (3, 2, {}), (4, 1, {})]
    machines = json_lines(
        {"time": at * 10**6, "machine_id": 9, "type": kind, "capacity": capacity}
        for at, kind, capacity in changes
    )
    event = {
        "time": 0,
        "type": 0,
        "instance_index": 0,
        "resource_request": {"cpus": 1, "memory": 1},
    }
    tasks = json_lines({**event, "collection_id": n + 1, "alloc_collection_id": n} for n in (0, 1))

    with load_trace([written(tmp_path, machines, "m"), written(tmp_path, tasks, "t")]) as trace:
        found = [event for event in trace.events() if isinstance(event, NodeChange)]

    assert trace.pods == 1
    actions = [(change.at_ns / SECOND, change.action) for change in found]
    assert actions == [(0, "put"), (1, "put"), (2, "remove"), (4, "put")]
    assert found[0].node["status"]["capacity"]["cpu"] == "32000m"


def test_a_philly_job_without_an_end_still_runs(tmp_path):
    attempt = {"start_time": samples.date(5), "end_time": "None", "detail": [{"gpus": ["gpu0"]}]}
    job = {"jobid": "a", "submitted_time": samples.date(0), "attempts": [attempt]}

    assert read(tmp_path, json.dumps([job]))[0] == [("a", 0, None, None, 0, 0, 1)]


def test_invalid_values_of_alibaba_2018_are_not_taken_for_numbers(tmp_path):
    content = """
        M1,1,j_1,1,Running,10,0,50,101
        M1,1,j_2,1,Terminated,0,9,50,1
        M1,1,j_3,1,Failed,10,9,50,1
    """

    pods, notes = read(tmp_path, content)

    assert pods == [("j_1", 0, None, None, 0.5, 0, 0)]
    assert (
        "a row without start_time was ignored; fill in the value to have it replayed (line 2)"
        in notes
    )
    assert "ends before it begins was ignored; correct its times (line 3)" in notes


HASH = "A" * 43 + "="
REFUSED = {
    "batch_instance": "ins_1,M1,j_1,1,Terminated,5,9,m_1,1,1,13.0,16.0,0.69,0.7\n",
    "table of containers": "c_1,m_2,0,app_3,started,400,400,1.56\n",
    "machine_usage": "m_1,386640,41,92,,,43.04,33.08,5\n",
    "Alibaba's trace of 2020": f"{'a' * 24},{'b' * 60},{'c' * 12},Terminated,4.0,9.0\n",
    "job_events": f"0,,3418,0,{HASH},3,{HASH},{HASH}\n",
    "attributes or constraints": f"0,5,{HASH},1,0\n",
    "task_usage": "600000000,900000000,34,0,41" + ",0.01" * 15 + "\n",
    "usage of the Philly": "time,machine_id,mem_total,mem_free\n2017-10-03 00:06:00 PDT,m2,5,2\n",
    "cluster_gpu_number": "date,vcA,vcB,total\n2020-09-01,8,8,16\n",
    "another table of Google's trace of 2019": '{"start_time":"3","collection_id":"1"}\n',
    "not a known trace format. kactors reads .*Philly": '{"nb_res": 4, "jobs": [], "events": []}',
    "the JSON of sacct": '{"meta": {}, "jobs": []}',
    "the field 'kind' is missing": '{"items": [{"name": "a"}]}',
    "Parquet": "PAR1\x15\x04",
    "lacks Submit and Elapsed": "JobID|JobName|AllocCPUS|State\n1|a|2|COMPLETED\n",
    "is cut off: run": samples.fixed_width(samples.SACCT, samples.sacct_rows(), 19),
    "a spreadsheet has rounded": task(0, 0).replace(",7,", ",6.25E+09,"),
    "turned the dates into numbers": f"{samples.HELIOS}\n1,u,v,1,1,1,FAILED,43952.4,,,5,0\n",
    "no pods.*a job step was ignored": "JobID|Submit|Elapsed|NCPUS\n1.0|5|00:01|1\n",
    "2: this is not JSON": '{"kind": "Service"}\n{"kind": "Service",}\n',
    "'#REF!' is not a time": "arrival,cpu\n1,1\n#REF!,1\n",
    "add --column gang=gang": "cpu_milli,num_gpu,gpu_milli,gang\n1,1,1000,g\n",
    "has 5 fields instead of 18": swf_row(1) + "2 0 0 10 4\n",
}
FOREIGN = {
    "Pollux": "name,time,application,num_replicas,batch_size\na,1,bert,4,384\n",
    "Gavel": "ResNet-18\tpython3 main.py\t--num_steps\t1\t5000\t1\t1.0\t-1.0\t0.0\n",
    "Azure's VMs": f"{HASH},{HASH},{HASH},0,2591700,99.3,3.4,10.1,Interactive,1,1.75\n",
    "Azure's packing": "vmId,tenantId,vmTypeId,priority,starttime,endtime\n1,1,3,0,0.5,1.5\n",
    "Supercloud": "id_job,cpus_req,mem_req,nodes_alloc,priority,time_submit\n1,4,8000,1,9,5\n",
    "PM100": "job_id,submit_time,run_time,num_cores_req,num_nodes_req\n1,5,60,128,1\n",
    "Grid Workloads": "# JobID\tSubmitTime\tRunTime\tNProcs\tReqMemory\n1\t5\t60\t4\t-1\n",
    "Batsim": "job_id,submission_time,requested_number_of_resources,finish_time\n1,0,4,9\n",
    "18 numbers": swf_row(1).replace(" ", ","),
}


@pytest.mark.parametrize("message", REFUSED)
def test_a_file_that_cannot_be_replayed_is_refused_in_words(tmp_path, message):
    with pytest.raises(TraceError, match=message):
        read(tmp_path, REFUSED[message].encode())


@pytest.mark.parametrize("name", FOREIGN)
def test_other_known_traces_are_refused_with_a_remedy(tmp_path, name):
    with pytest.raises(TraceError, match="--column"):
        read(tmp_path, FOREIGN[name])


def test_a_job_that_no_node_can_hold_is_reported_and_can_be_divided(tmp_path):
    content = "name,gpu,duration\na,4,9\n"

    assert "more nvidia.com/gpu than any node has" in read(tmp_path, content)[1]
    pods, _ = read(tmp_path, content, columns=["gpu=gpu:per-job"])
    assert pods == [(f"a-{number}", 0, 9, None, 0, 0, 2) for number in range(2)]


@pytest.mark.parametrize(("field", "amount"), [("cpu", "8"), ("memory", "32Gi"), ("gpu", "4")])
def test_the_hint_for_a_job_that_is_too_large_names_its_resource(tmp_path, field, amount):
    _, notes = read(tmp_path, f"duration,{field}\n9,{amount}\n")

    assert notes.endswith(f"--column {field}=COLUMN[:UNIT]:per-job")


@pytest.mark.parametrize(
    "change",
    [
        lambda text: text.replace("\n", ",\n"),
        lambda text: text.replace(",0,", ",0.0,").replace("0.75", "7.5e-1"),
        lambda text: f"My trace,,,,,,,,,,,,\n\n{text}",
    ],
    ids=["empty last column", "other numbers", "title"],
)
def test_a_file_without_a_header_is_recognized_after_other_programs_saved_it(tmp_path, change):
    files = SAMPLES["google-2011"].files

    assert read(tmp_path, change(files[0]), *files[1:])[0] == read(tmp_path, *files)[0]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_the_warning_about_a_cut_gang_names_the_nearest_limits_that_cut_none(tmp_path, seed):
    random, text, gangs = stream(seed, "gangs"), "arrival,duration,cpu,workers,gang\n", []
    for row in range(10):
        workers, name = 1 + random.below(3), random.choice(["", f"g{row // 3}", f"g{row // 4}"])
        text += f"{row},1,1,{workers},{name}\n"
        gangs += [name or row] * workers
    clean = [pods for pods in range(len(gangs) + 1) if not {*gangs[:pods]} & {*gangs[pods:]}]

    for pods in range(1, len(gangs) + 1):
        _, notes = read(tmp_path, text, pods=pods, columns=["workers=workers"])

        below, above = max(it for it in clean if it <= pods), min(it for it in clean if it >= pods)
        limits = f"{below} or {above}" if below else above
        assert (f"--pods {limits} cuts no gang" in notes) == (pods not in clean)


def test_a_gang_that_is_cut_by_the_limit_of_pods_is_smaller(tmp_path):
    file = written(tmp_path, SAMPLES["helios"].files[0])

    with load_trace([file], nodes=NODES, pods=4) as trace:
        assert [event.gang_size for event in [*trace.events()][len(NODES) :]] == [2, 2, 0, 1]
