"""One made-up workload in the layout of each format.

Each worker needs 48 cores, 64 GiB and 6 GPUs, as far as the format has these, so that a node with
64 cores, 256 GiB and 8 GPUs has room for one. The recorded waits are wrong on purpose.
"""

import json
from datetime import datetime, timedelta
from typing import NamedTuple

from kactors.bench.traces.events import GPU

CPU, MEMORY = "cpu", "memory"
#: The share of a node that a worker needs.
SHARES = {CPU: 48 / 64, MEMORY: 64 / 256, GPU: 6 / 8}
NODES = range(1, 4)
WAIT = 7


class Job(NamedTuple):
    """A job of the workload; its times are in seconds."""

    id: int
    submit: int
    seconds: int
    workers: int

    @property
    def start(self):
        return self.submit + WAIT

    @property
    def end(self):
        return self.start + self.seconds


JOBS = [Job(1, 600, 90_000, 2), Job(2, 700, 500, 1), Job(3, 800, 3000, 2), Job(4, 900, 100, 1)]
WORKERS = [(job, index) for job in JOBS for index in range(job.workers)]


class Sample(NamedTuple):
    """The files of a format, the resources that its pods request, and whether it has gangs."""

    files: list[str]
    resources: tuple[str, ...]
    gangs: bool = True
    has_nodes: bool = True


def date(seconds, separator=" "):
    return (datetime(2024, 2, 28, 23, 45) + timedelta(seconds=seconds)).isoformat(separator)


def clock(seconds):
    days, rest = divmod(seconds, 86400)
    return f"{days}-" * bool(days) + f"{rest // 3600:02}:{rest // 60 % 60:02}:{rest % 60:02}"


def table(header, rows, delimiter=","):
    lines = [header] * bool(header) + [delimiter.join(map(str, row)) for row in rows]
    return "".join(f"{line}\n" for line in lines)


def fixed_width(header, rows, width):
    rows = [header.split("|"), ["-" * width] * len(header.split("|")), *rows]
    cells = ([str(cell) for cell in row] for row in rows)
    cut = (
        [text if len(text) <= width else text[: width - 1] + "+" for text in row] for row in cells
    )
    return table("", ([text.rjust(width) for text in row] + [""] for row in cut), " ")


def json_lines(values):
    return "".join(f"{json.dumps(value)}\n" for value in values)


def swf():
    header = '; Version: 2.2\n; Note: time, memory, cpu "and more\n' + ";\n" * 60
    rows = (
        f"{job.id:5} {job.submit:8} {WAIT}\t{job.seconds} {48 * job.workers} 12.50 900 -1 99999 "
        f"{2**26 / 48:.4f} 1 3 1 -1 1 -1 -1 -1\n"
        for job in JOBS
    )
    return header + "; MaxNodes: 3\n; MaxProcs: 192\n" + "".join(rows)


SACCT = "JobID|JobName|Submit|Start|End|Elapsed|State|AllocTRES"


def sacct_rows():
    for job in JOBS:
        times = [date(at, "T") for at in (job.submit, job.start, job.end)]
        count = job.workers
        tres = f"cpu={48 * count},gres/gpu:a100={6 * count},gres/gpu={6 * count},mem={64 * count}G"
        for name in (f"7_{job.id}", f"7_{job.id}.batch", f"7_{job.id}.0"):
            yield name, "my job", *times, clock(job.seconds), "COMPLETED", f"{tres},node={count}"
    yield 8, "late", date(950, "T"), "Unknown", "Unknown", "00:00:00", "PENDING", ""
    yield 9, "gone", date(960, "T"), "None", date(970, "T"), "00:00:00", "CANCELLED by 5", ""


def old_sacct_rows():
    for job in JOBS:
        times = [date(at, "T") for at in (job.submit, job.start, job.end)]
        yield job.id, *times, 48 * job.workers, job.workers, "64Gn", "gpu:6", ""


def helios_rows():
    for job in JOBS:
        amounts = 6 * job.workers, 48 * job.workers, job.workers
        times = map(date, (job.submit, job.start, job.end))
        yield job.id, "uAb", "vcCd", *amounts, "COMPLETED", *times, job.seconds, WAIT


def acme_rows(*, kalos):
    for job in JOBS:
        amounts = job.workers, 6 * job.workers, 48 * job.workers, *(64, 10.0)[: 2 * kalos]
        times = [f"{date(at)}+08:00" for at in (job.submit, job.start, job.end)] + [""] * 2 * kalos
        duration = job.seconds + WAIT * kalos
        yield f"dlc{job.id}", "u1", *amounts, "Other", "COMPLETED", *times, duration, WAIT, 1.0


def philly_jobs():
    for job in JOBS:
        gpus = [f"gpu{number}" for number in range(6)]
        detail = [{"ip": f"m{number}", "gpus": gpus} for number in range(job.workers)]
        spans = (job.start, job.start + 30), (job.start + 90, job.end + 60)
        attempts = [
            {"start_time": date(start), "end_time": date(end), "detail": detail}
            for start, end in spans
        ]
        yield {"jobid": f"app_{job.id}", "attempts": attempts, "submitted_time": date(job.submit)}
    yield {"jobid": "app_5", "attempts": [], "submitted_time": date(1)}


def task_events(*types):
    """Return the time, job, index and type of the events of all tasks, in the order of time."""
    return sorted(
        (seconds * 10**6, job.id, index, kind)
        for job, index in WORKERS
        for seconds, kind in zip((job.submit, job.start, job.end), types, strict=True)
    )


def google_2011():
    rows = [
        (time, "", job, index, 5 if kind else "", kind, "dXNlcg==", 2, 9, 0.75, 0.25, 3.8e-05, 0)
        for time, job, index, kind in task_events(0, 1, 4)
    ]
    machines = ((0, number, 0, "cGxhdGZvcm0=", 1, 1) for number in NODES)
    return [table("", rows[8:]), table("", rows[:8]), table("", machines)]


def google_2019():
    request = {"priority": "200", "resource_request": {"cpus": 0.75, "memory": 0.25}}
    keys = ("time", "collection_id", "instance_index", "type")
    events = [
        {**dict(zip(keys, map(str, event), strict=True)), **request, "constraint": []}
        for event in reversed(task_events(0, 3, 6))
    ]
    machines = (
        {"time": "0", "machine_id": str(number), "type": "1", "capacity": {"cpus": 1, "memory": 1}}
        for number in NODES
    )
    return [json_lines(events[::2]), json_lines(events[1::2]), json_lines(machines)]


def alibaba_2018():
    tasks = (
        ("M1", workers, f"j_{number}", 1, "Terminated", submit, submit + seconds, 4800, 25.0)
        for number, submit, seconds, workers in JOBS
    )
    machines = ((f"m_{number}", 0, 12, "ab", 64, 100, "USING") for number in NODES)
    return [table("", tasks), table("", machines)]


def alibaba_2020():
    tasks = (
        (f"{number:a>24}", "ps", workers, "Terminated", at, at + seconds, 4800.0, 64.0, 600.0, "T4")
        for number, at, seconds, workers in JOBS
    )
    machines = ((f"{number:b>24}", "T4", 64, 256, 8) for number in NODES)
    return [table("", tasks), table("", machines)]


def alibaba_2023():
    pods = (
        (f"p{job.id}-{index}", 48000, 65536, 6, 1000, "", "LS", job.submit, job.end, job.start)
        for job, index in WORKERS
    )
    header = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,creation_time,deletion_time"
    nodes = ((f"n{number}", 64000, 262144, 8, "T4") for number in NODES)
    return [
        table(f"{header},scheduled_time", pods),
        table("sn,cpu_milli,memory_mib,gpu,model", nodes),
    ]


def alibaba_2025():
    header = (
        "instance_sn,role,cpu_request,cpu_limit,gpu_request,gpu_limit,memory_request,memory_limit,"
        "max_instance_per_node,creation_time,scheduled_time,deletion_time"
    )
    rows = (
        (f"i{job.id}-{index}", "HN", 48, 48, 6, 6, 64.0, 64.0, -1, job.submit, job.start, job.end)
        for job, index in WORKERS
    )
    return table(header, rows)


def alibaba_2026():
    header = "job_name,gpu_model,cpu_request,gpu_request,worker_num,submit_time,duration,job_type"
    jobs = ((job.id, "A10", 48, 6, job.workers, job.submit, job.seconds, "HP") for job in JOBS)
    nodes = ((number, "A10", 8, 64) for number in NODES)
    return [table(header, jobs), table("node_name,gpu_model,gpu_capacity_num,cpu_num", nodes)]


def without_nodes(text, resources=tuple(SHARES), *, gangs=True):
    return Sample([text], resources, gangs, has_nodes=False)


TIMES = "state,submit_time,start_time,end_time"
ACME = f"job_id,user,node_num,gpu_num,cpu_num,{{}}type,{TIMES},{{}}duration,queue,gpu_time"
KALOS = ACME.format("mem_per_pod_GB,shared_mem_per_pod,", "fail_time,stop_time,")
HELIOS = f"job_id,user,vc,gpu_num,cpu_num,node_num,{TIMES},duration,queue"
OLD_SACCT = "JobID|Submit|Start|End|NCPUS|NNodes|ReqMem|ReqGRES|"
PHILLY_MACHINES = table(
    "machineId,number of GPUs,single GPU mem", ((f"m{number}", 8, " 24GB") for number in NODES)
)
TIRESIAS = table(
    "job_id,num_gpu,submit_time,iterations,model_name,duration,interval",
    ((job.id, 6 * job.workers, job.submit, 600, "vgg19", job.seconds, 30) for job in JOBS),
)
SAMPLES = {
    "tiresias": without_nodes(TIRESIAS, (GPU,)),
    "swf": without_nodes(swf(), (CPU, MEMORY)),
    "sacct": without_nodes(table(SACCT, sacct_rows(), "|")),
    "sacct-fixed": without_nodes(fixed_width(SACCT, sacct_rows(), 55)),
    "sacct-old": without_nodes(table(OLD_SACCT, old_sacct_rows(), "|")),
    "helios": without_nodes(table(HELIOS, helios_rows()), (CPU, GPU)),
    "acme-seren": without_nodes(table(ACME.format("", ""), acme_rows(kalos=False)), (CPU, GPU)),
    "acme-kalos": without_nodes(table(KALOS, acme_rows(kalos=True))),
    "philly": Sample([json.dumps([*philly_jobs()], indent=4), PHILLY_MACHINES], (GPU,)),
    "google-2011": Sample(google_2011(), (CPU, MEMORY), gangs=False),
    "google-2019": Sample(google_2019(), (CPU, MEMORY), gangs=False),
    "alibaba-2018": Sample(alibaba_2018(), (CPU, MEMORY), gangs=False),
    "alibaba-2020": Sample(alibaba_2020(), tuple(SHARES)),
    "alibaba-2023": Sample(alibaba_2023(), tuple(SHARES), gangs=False),
    "alibaba-2025": without_nodes(alibaba_2025(), gangs=False),
    "alibaba-2026": Sample(alibaba_2026(), (CPU, GPU)),
}
