"""Traces in CSV: the plain layout as people save it, and Alibaba's layouts."""

import bz2
import contextlib
import gzip
import io
import lzma
import tarfile
import zipfile
from compression import zstd
from pathlib import Path
from types import SimpleNamespace

import pytest

from kactors.bench.traces.events import ROUNDED_UP, PodArrival, TraceError
from kactors.bench.traces.readers.files import Source
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.readers.spool import SortedRecords
from kactors.runtime.random import stream
from tests.bench.traces.helpers import NODE, read, replayed, written

PLAIN = "name,arrival,duration,cpu,memory,gpu\na,10,90,0.5,1Gi,\nb,70,3600,2,512Mi,1\n"
PODS = [("a", 0, 90, None, 0.5, 1, 0), ("b", 60, 3600, None, 2, 0.5, 1)]


def zipped(data):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr("trace.csv", data)
    return packed.getvalue()


def tarred(*contents):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for number, data in enumerate(contents):
            member = tarfile.TarInfo(f"trace{number}.csv")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return gzip.compress(packed.getvalue(), mtime=0)


def padded(archive):
    return gzip.compress(gzip.decompress(archive) + bytes(200_000), mtime=0)


def as_by_pzstd(data):
    frame = zstd.compress(data)
    return b"\x50\x2a\x4d\x18\x04\0\0\0" + len(frame).to_bytes(4, "little") + frame


def in_frames(data):
    return b"".join(map(zstd.compress, (data[:20], b"", data[20:])))


@pytest.mark.parametrize(
    "pack",
    [gzip.compress, bz2.compress, lzma.compress, zstd.compress, in_frames, zipped, tarred,
     as_by_pzstd],
)  # fmt: skip
def test_compressed_files_are_read(tmp_path, pack):
    assert read(tmp_path, pack(PLAIN.encode())) == (PODS, "")


def test_a_zip_archive_can_come_from_a_pipe(monkeypatch):
    pipe = Source(io.BytesIO(zipped(PLAIN.encode())))
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=pipe))

    with load_trace([Path("-")], nodes=[NODE]) as trace:
        assert trace.pods == len(PODS)


@pytest.mark.parametrize(
    "content",
    [
        PLAIN.replace("\n", "\r\n").encode("utf-8-sig"),
        PLAIN.replace("\n", "\r").encode(),
        PLAIN.replace(",", "\t").encode("utf-16"),
        "sep=;\n" + PLAIN.replace(",", ";").replace("0.5", "0,5"),
        PLAIN.replace(",", " | "),
        PLAIN.replace(",10,", ",14.3.2026 9:00:00,").replace(",70,", ",14 Mar 2026 09:01,"),
        PLAIN.replace(",10,", ",14.3.2026 9.00.00,").replace(",70,", ",14.3.2026 09.01,"),
        PLAIN.replace("3600,2,", '"3,600s","2,000m",').replace("1Gi", '"1,024 MiB"'),
        PLAIN.replace(",", ";").replace("512Mi", "0,5 GiB").replace("1Gi", "1.024,0 MiB"),
        PLAIN.replace("3600", "\uff13\u202f600"),
        PLAIN.replace("\na,", "\n\n,,,,,\n" + PLAIN.partition("\n")[0] + "\na,"),
        (
            'GPUs,Memory (MiB),cpu_milli,Run Time,Name,Submit Time\n1,512,"2,000",1h,b,1m10s\n'
            "-,1024,500,00:01:30,a,10\n"
        ),
        (
            "name,arrival,end_time,cpu,memory,gpu\n"
            "a,2026-01-01 00:00:00,2026-01-01T00:01:30Z,500m,1 GiB,0\n"
            "b,2026-01-01T01:01:00+01:00,2026/01/01 01:01:00,2.0,0.5Gi,1.0\n"
        ),
    ],
)
def test_other_spellings_mean_the_same(tmp_path, content):
    assert read(tmp_path, content) == (PODS, "")


def test_what_is_ignored_is_reported(tmp_path):
    content = "My jobs\n" + PLAIN.replace("gpu\n", "gpu,owner\n") + "# the end\n"

    pods, notes = read(tmp_path, content)

    assert pods == PODS
    assert "above the header was ignored; check that it is not a job (line 1)" in notes
    assert "these columns are ignored: owner" in notes
    assert (
        "shorter than the header; its last cells count as empty, so check that the file is "
        "complete (2 times, first in line 3)" in notes
    )
    assert "a comment was ignored; this needs no action (line 5)" in notes


@pytest.mark.parametrize("column", ["job_name", "restart_count"])
def test_a_column_that_changes_no_meaning_is_ignored_with_a_warning(tmp_path, column):
    pods, notes = read(tmp_path, f"job_id,{column},arrival,end_time,cpu\n7,1,0,10,1\n")

    assert pods == [("7", 0, 10, None, 1, 0, 0)]
    assert f"these columns are ignored: {column}" in notes


def test_a_separator_before_a_unit_that_may_be_of_thousands_is_a_warning(tmp_path):
    (pod,), notes = read(tmp_path, "duration;memory\n1;1.500 GiB\n")

    assert pod[5] == 1.5
    assert "column memory: a separator before three digits counts as a decimal one" in notes


def test_what_spreadsheets_add_is_reported(tmp_path):
    pods, notes = read(tmp_path, "arrival_s,duration,cpu\n46095.25,inf,1\n46095.75,1,1\nTotal,1\n")

    assert [pod[1:3] for pod in pods] == [(0, None), (0.5, 1)]
    assert "a row of totals was ignored; this needs no action (line 4)" in notes
    with pytest.raises(TraceError, match="end the names of their columns with _s or _days"):
        read(tmp_path, "arrival,cpu\n46095.25,1\n46095.75,1\n")
    assert read(tmp_path, "arrival_days,cpu\n46095.25,1\n46095.75,1\n")[0][1][1] == 43200


@pytest.mark.parametrize(
    ("row", "message"),
    [
        ("c,soon,1,1,1Gi,0", "column arrival: 'soon' is not a time"),
        ("c,01/02/2026,1,1,1Gi,0", "the day or the month may come first"),
        ("c,2026-01-02,1,1,1Gi,0", "all times as dates, or none"),
        ("c,,1,1,1Gi,0", "column arrival is empty"),
        ("c,1,-1,1,1Gi,0", "column duration: '-1' is negative"),
        ("c,1,1e30,1,1Gi,0", "too large"),
        ("c,1,1,two,1Gi,0", "column cpu: 'two' is not an amount"),
        ("c,1,1,1,4,0", "would be 4 bytes: add a unit"),
        ("c,1,1,0,5,1Gi,0", "7 cells, but the header has 6"),
        ('c,1,"1,1,1Gi,0\nd,1,1,1,1Gi,0', "quotation mark is not closed"),
    ],
)
def test_a_bad_row_is_an_error_with_its_line(tmp_path, row, message):
    with pytest.raises(TraceError, match=f"trace:4: .*{message}"):
        read(tmp_path, f"{PLAIN}{row}\n")


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "is empty"),
        ("1,2,3\n", "not a known trace"),
        ("arrival,cpu\n", "there are no pods"),
        ("arrival,cpu,cpus\n1,1,1\n", "mean the same"),
        ("arrival;cpu\n1;1.500\n", "decimals or thousands"),
        ("arrival,priority\n1,high\n", "--priority high=NUMBER"),
        ("arrival,event\n1,explode\n", "'explode' is unknown"),
        ("apiVersion: v1\n", "this is YAML"),
        (gzip.compress(PLAIN.encode(), mtime=0)[:-9], "damaged or cut off"),
        (in_frames(PLAIN.encode())[:-9], "damaged or cut off"),
        (PLAIN.replace("\na,", "\nä,").encode("cp1252"), r":\d: this text is not UTF-8: save it"),
        (tarred(b"About this trace", PLAIN.encode()), "has several files"),
        (padded(tarred(PLAIN.encode()))[:-8] + bytes(8), "damaged or cut off"),
        ("cpu,memory_gib\n1,512m\n", "would be 0.512 bytes"),
    ],
)
def test_a_bad_file_is_an_error(tmp_path, content, message):
    with pytest.raises(TraceError, match=message):
        read(tmp_path, content)


@pytest.mark.slow
def test_damaged_files_give_a_trace_or_an_error(tmp_path):
    random = stream(0, "fuzz")
    for _ in range(300):
        data = bytearray(PLAIN.encode())
        for _ in range(3):
            data[random.below(len(data))] = random.choice(b',;"\n-.e09:# \x00\xff')
        with contextlib.suppress(TraceError):
            assert replayed(tmp_path, bytes(data))["complete"]


def test_rows_are_sorted_across_runs_and_keep_their_order_at_equal_times(tmp_path, monkeypatch):
    monkeypatch.setattr(SortedRecords, "RUN_RECORDS", 7)
    rows = [(f"p{number}", number * 7 % 10) for number in range(50)]

    pods, _ = read(
        tmp_path, "name,arrival,cpu\n" + "".join(f"{name},{at},1\n" for name, at in rows)
    )

    assert [pod[:2] for pod in pods] == sorted(rows, key=lambda row: row[1])


def test_a_listed_node_that_replaces_another_gets_a_warning(tmp_path):
    _, notes = read(tmp_path, PLAIN, "node,cpu,memory,gpu\nn,8,8Gi,1\nm,8,8Gi,1\n")

    assert notes.endswith("only the last entry counts; give each node its own name: n")


def test_a_trace_can_be_cut_and_sped_up(tmp_path):
    pods, _ = read(tmp_path, PLAIN + "c,100,1,1,1Gi,0\n", pods=2, speedup=4)

    assert [pod[:3] for pod in pods] == [("a", 0, 90), ("b", 15, 3600)]


ALIBABA_2023 = """
    name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,creation_time,deletion_time,scheduled_time
    shared,6000,2048,1,250,,LS,Running,0,100,20
    picky,1000,1024,2,1000,V1|V2,BE,Pending,5,35,
"""


def test_alibaba_2023(tmp_path):
    pods, notes = read(tmp_path, ALIBABA_2023)

    assert pods == [("shared", 0, 80, None, 6, 2, 1), ("picky", 5, None, 30, 1, 1, 2)]
    assert "a share of one nvidia.com/gpu counts as a whole one" in notes
    assert "LS counts as priority 0" in notes


@pytest.mark.parametrize(("model", "never_scheduled"), [("V2", 0), ("T4", 1)])
def test_alibaba_2023_pods_get_the_models_that_they_name(tmp_path, model, never_scheduled):
    nodes = f"sn,cpu_milli,memory_mib,gpu,model\nn0,64000,262144,8,{model}\n"

    assert replayed(tmp_path, ALIBABA_2023, nodes, nodes=())["never_scheduled"] == never_scheduled


def test_alibaba_2020_has_no_header(tmp_path):
    job = "0123456789abcdef01234567"
    tasks = f"{job},worker,2.0,Terminated,7.0,9.0,600.0,2.0,50.0,T4\n{job},ps,1.0,Waiting,,,,,,\n"

    pods, notes = read(tmp_path, tarred(tasks.encode()), f"{job},T4,96,512,2\n")

    assert pods == [(f"{job}-{number}", 0, 2, None, 6, 2, 1) for number in range(2)]
    assert (
        "a row without start_time was ignored; fill in the value to have it replayed (line 2)"
        in notes
    )


def test_alibaba_2025_has_pods_from_before_and_after_the_trace(tmp_path):
    content = """
        instance_sn,role,cpu_request,gpu_request,memory_request,creation_time,scheduled_time,deletion_time
        old,HN,12,1,120.0,,,
        new,CN,64,0,320.0,10.0,11.0,31.0
    """

    pods, _ = read(tmp_path, content)

    assert pods == [("old", 0, None, None, 12, 120, 1), ("new", 10, 20, None, 64, 320, 0)]


def test_alibaba_2026_has_gangs_and_spot_jobs(tmp_path):
    jobs = """
        job_name,organization,gpu_model,cpu_request,gpu_request,worker_num,submit_time,duration,job_type
        1,7,A10,4,1,2,0,100,Spot
        2,7,A10,4,1,1,10,5,HP
        3,7,A10,4,1,3,200,5,HP
    """
    nodes = "node_name,gpu_model,gpu_capacity_num,cpu_num\n0,A10,2,128\n"

    result = replayed(tmp_path, jobs, nodes, nodes=())

    assert (result["preemptions"], result["never_scheduled"]) == (1, 3)


@pytest.mark.parametrize("dates", [("31/01/2026", "1/2/2026"), ("1/31/2026", "02/01/2026")])
def test_one_date_with_a_single_reading_settles_the_order_of_day_and_month(tmp_path, dates):
    rows = "".join(f"{date} 9:00,1\n" for date in dates)

    pods, _ = read(tmp_path, f"arrival,cpu\n{rows}".encode())

    assert [pod[1] for pod in pods] == [0, 86_400]


def test_a_number_that_is_not_known_gives_a_warning(tmp_path):
    _, notes = read(tmp_path, PLAIN.replace("0.5", "NaN").encode())

    assert "NaN in column cpu counts as empty; fill in the value if it matters (line 2)" in notes


def test_a_key_that_no_label_can_have_is_an_error(tmp_path):
    with pytest.raises(TraceError, match=r":2: column node_selector: 'zone!' is not the key"):
        read(tmp_path, b"arrival,cpu,node_selector\n0,1,zone!=a\n")


@pytest.mark.parametrize(
    ("content", "shares"),
    [(ALIBABA_2023, [250, 0]), ("arrival,gpu\n0,0.5\n1,1\n2,1.5\n3,0\n", [500, 0, 0, 0])],
)
def test_a_fraction_of_a_single_gpu_is_kept_as_a_share(tmp_path, content, shares):
    with load_trace([written(tmp_path, content)], nodes=[NODE]) as trace:
        pods = [event for event in trace.events() if isinstance(event, PodArrival)]

    assert [pod.gpu_share for pod in pods] == shares
    assert sum(note.endswith(f"{ROUNDED_UP} (line 2)") for note in trace.notes) == 1
