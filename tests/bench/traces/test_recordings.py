"""Traces that were recorded in a cluster: by kubectl, and by SimKube."""

import contextlib
import json

import msgpack
import pytest

from kactors.bench.traces.events import TraceError
from kactors.bench.traces.readers import recording
from kactors.bench.traces.readers.loading import load_trace
from kactors.runtime.random import stream
from kactors.system import decoding
from tests.bench.traces.helpers import NODE, read, replayed, written

SPEC = {"containers": [{"name": "c", "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}]}


def at(second):
    return f"2026-01-01T00:00:{second:02}Z"


def pod(name, created, scheduled=None, finished=None, **metadata):
    status = {}
    if scheduled is not None:
        status["conditions"] = [{"type": "PodScheduled", "lastTransitionTime": at(scheduled)}]
    if finished is not None:
        ended = {"state": {"terminated": {"finishedAt": at(finished)}}}
        status |= {"phase": "Succeeded", "containerStatuses": [ended]}
    return {
        "kind": "Pod",
        "metadata": {"name": name, "uid": name, "creationTimestamp": at(created), **metadata},
        "spec": SPEC if scheduled is None else {**SPEC, "nodeName": "elsewhere"},
        "status": status,
    }


STATES = [
    pod("job", 1),
    pod("job", 1, 3),
    pod("web", 5, 5),
    pod("agent", 5, 5, ownerReferences=[{"kind": "DaemonSet", "controller": True}]),
    pod("job", 1, 3, 13),
    pod("job", 1, 3, 13),
    pod("stuck", 14),
    pod("web", 5, 5, deletionTimestamp=at(50), deletionGracePeriodSeconds=30),
    pod("stuck", 14, deletionTimestamp=at(21), deletionGracePeriodSeconds=0),
    pod("left", 22, 22),
]
PODS = [
    ("job", 0, 10, None, 1, 1, 0),
    ("web", 4, 15, None, 1, 1, 0),
    ("stuck", 13, None, 7, 1, 1, 0),
    ("left", 21, None, None, 1, 1, 0),
]
WATCHED = "".join(json.dumps(state, indent=4) + "\n" for state in STATES)


@pytest.mark.parametrize(
    "content",
    [
        WATCHED,
        WATCHED.replace("\n", "\r\n").encode("utf-16"),
        "".join(json.dumps({"type": "MODIFIED", "object": state}) + "\n" for state in STATES),
        json.dumps({"kind": "List", "items": STATES}),
        json.dumps(STATES),
    ],
    ids=["watch", "PowerShell", "events", "list", "array"],
)
def test_pods_run_as_long_as_in_the_recording(tmp_path, content, monkeypatch):
    monkeypatch.setattr(recording, "_CHUNK", 7)
    monkeypatch.setattr(decoding, "BLOCK_BYTES", 7)

    pods, notes = read(tmp_path, content)

    assert pods == PODS
    assert "a static pod or a DaemonSet's was ignored" in notes


@pytest.mark.slow
def test_a_recording_may_be_cut_off_anywhere_in_its_last_object(tmp_path):
    start = WATCHED.rindex("\n{\n") + 1
    for end in range(start + 1, len(WATCHED) - 2, 5):
        pods, notes = read(tmp_path, WATCHED[:end])

        assert pods == PODS[:-1]
        assert (
            "cut off, and was ignored; check that the recording is complete "
            f"(line {WATCHED[:start].count(chr(10)) + 1})" in notes
        )


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_recording_may_be_cut_off_within_a_character(tmp_path, encoding):
    pods, notes = read(tmp_path, (WATCHED + '{"note": "ä').encode(encoding)[:-1])

    assert pods == PODS
    assert "the last object is cut off" in notes


@pytest.mark.parametrize(
    "bad", ["error: connection lost", "7", '{"kind": "Pod", "metadata": {"name": "x"}}']
)
def test_a_bad_value_is_an_error_with_its_line(tmp_path, bad):
    line = json.dumps(STATES[0])

    with pytest.raises(TraceError, match="trace:2: "):
        read(tmp_path, f"{line}\n{bad}\n{line}\n")


def test_nodes_come_and_go_in_a_recording(tmp_path):
    def node(name, created):
        metadata = {"name": name, "creationTimestamp": at(created)}
        amounts = {"cpu": "1", "memory": "1Gi", "pods": "9"}
        return {"kind": "Node", "metadata": metadata, "status": {"allocatable": amounts}}

    events = [
        {"type": "ADDED", "object": node("first", 0)},
        {"type": "ADDED", "object": pod("a", 1, 1)},
        {"type": "ADDED", "object": pod("b", 4, 4)},
        {"type": "DELETED", "object": pod("b", 4, 4)},
        {"type": "DELETED", "object": node("first", 0)},
        {"type": "ADDED", "object": node("second", 10)},
    ]

    result = replayed(tmp_path, "".join(map(json.dumps, events)), nodes=())

    assert (result["displaced"], result["waiting_s"]["max"]) == (1, 6)


def workload(kind, **spec):
    group = "batch" if kind == "CronJob" else "apps"
    metadata = {"name": kind.lower(), "namespace": "ns"}
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": metadata, "spec": spec}


def deployment(replicas):
    return workload("Deployment", replicas=replicas, template={"spec": SPEC})


CRON_JOB = workload("CronJob", jobTemplate={"spec": {"template": {"spec": SPEC}}})
SIMKUBE = {
    "version": 2,
    "config": {"trackedObjects": {"batch/v1.CronJob": {"trackLifecycle": True}}},
    "events": [
        {"ts": 100, "applied_objs": [deployment(1), CRON_JOB, workload("DaemonSet")]},
        {"ts": 110, "applied_objs": [deployment(2)], "deleted_objs": []},
        {"ts": 130, "applied_objs": [deployment(1)], "deleted_objs": []},
        {"ts": 150, "applied_objs": [], "deleted_objs": [deployment(1)]},
    ],
    "index": {},
    "pod_lifecycles": {
        ("batch/v1.CronJob", "ns/cronjob"): {2**63: [{"Finished": [120, 125]}, {"Running": 140}]}
    },
}


def test_simkube_workloads_are_scaled_and_recorded_lifetimes_are_kept(tmp_path):
    pods, notes = read(tmp_path, msgpack.packb(SIMKUBE))

    assert [facts[1:4] for facts in pods] == [
        (0, None, 50),
        (10, None, 20),
        (20, 5, None),
        (40, None, None),
    ]
    assert {facts[4:] for facts in pods} == {(1, 1, 0)}
    assert "the pods of a DaemonSet cannot be derived" in notes


@pytest.mark.parametrize(("kind", "notice"), [("DaemonSet", "warning"), ("SparkJob", "gap")])
def test_simkube_workloads_whose_pods_are_unknown_are_lost_load(tmp_path, kind, notice):
    events = [{"ts": 100, "applied_objs": [deployment(1), workload(kind)]}]
    file = written(tmp_path, msgpack.packb(SIMKUBE | {"events": events}), "trace")

    with load_trace([file], nodes=[NODE]) as trace:
        assert [note.kind for note in trace.notes if note.code == "record-skipped"] == [notice]


def test_a_recorded_simkube_pod_has_the_template_of_its_time(tmp_path):
    larger = {"containers": [{"name": "c", "resources": {"requests": {"cpu": "3"}}}]}
    changed = workload("CronJob", jobTemplate={"spec": {"template": {"spec": larger}}})
    events = [{"ts": 100, "applied_objs": [CRON_JOB]}, {"ts": 130, "applied_objs": [changed]}]

    pods, notes = read(tmp_path, msgpack.packb({**SIMKUBE, "events": events}))

    assert ([facts[4] for facts in pods], notes) == ([1, 3], "")


def test_a_simkube_job_has_no_more_pods_than_it_needs_and_none_while_it_is_suspended(tmp_path):
    job = {"parallelism": 3, "completions": 2, "template": {"spec": SPEC}}
    events = [
        {"ts": 100, "applied_objs": [deployment(1), workload("Job", **job, suspend=True)]},
        {"ts": 130, "applied_objs": [workload("Job", **job)]},
    ]

    pods, notes = read(tmp_path, msgpack.packb({**SIMKUBE, "events": events}))

    assert [facts[1] for facts in pods] == [0, 30, 30]
    assert "a Job without trackLifecycle runs until it is deleted" in notes


def test_a_replica_set_is_replayed_although_simkube_gives_the_path_of_its_spec(tmp_path):
    config = {"trackedObjects": {"apps/v1.ReplicaSet": {"podSpecTemplatePaths": ["/spec"]}}}
    events = [{"ts": 100, "applied_objs": [{**deployment(2), "kind": "ReplicaSet"}]}]

    pods, _ = read(tmp_path, msgpack.packb({**SIMKUBE, "config": config, "events": events}))

    assert len(pods) == 2


def test_the_deletion_of_an_unknown_simkube_object_is_a_warning(tmp_path):
    unknown = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "unknown"}}
    events = [*SIMKUBE["events"], {"ts": SIMKUBE["events"][-1]["ts"], "deleted_objs": [unknown]}]

    _, notes = read(tmp_path, msgpack.packb({**SIMKUBE, "events": events}))

    assert "the deletion of an object that is not replayed was ignored" in notes


def test_simkube_as_json(tmp_path):
    pods, notes = read(tmp_path, json.dumps({**SIMKUBE, "pod_lifecycles": {}}, indent=1))

    assert [facts[1:4] for facts in pods] == [(0, None, 50), (10, None, 20)]
    assert "has no recorded pods" in notes


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (msgpack.packb({**SIMKUBE, "version": 3}), "version 3"),
        (msgpack.packb(SIMKUBE)[:700], "event"),
    ],
    ids=["version", "cut off"],
)
def test_a_bad_simkube_file_is_an_error(tmp_path, data, message):
    with pytest.raises(TraceError, match=message):
        read(tmp_path, data)


@pytest.mark.slow
@pytest.mark.parametrize("data", [msgpack.packb(SIMKUBE), json.dumps(STATES).encode()], ids="sk")
def test_damaged_recordings_give_a_trace_or_an_error(tmp_path, data):
    random = stream(0, "fuzz")
    for _ in range(200):
        damaged = bytearray(data)
        damaged[random.below(len(data))] = random.choice([random.below(256), *b"09x-"])
        with contextlib.suppress(TraceError):
            assert read(tmp_path, bytes(damaged))[0]
