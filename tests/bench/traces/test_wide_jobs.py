"""Jobs with several workers: the nodes that they get, and clusters that are too small for them."""

import pytest

from kactors.api.pods import host_ports, ports_conflict
from kactors.bench import Inflation, Policy, load_trace, make_node
from kactors.bench.traces.results.overview import overview
from kactors.bench.traces.simulation.gang_ports import with_gang_port
from kactors.bench.traces.simulation.rooms import Rooms
from kactors.runtime.random import Random
from tests.bench.traces.helpers import replayed, written
from tests.bench.traces.test_backlog import Retrying

NODES = [make_node(name, (("cpu", 8000),)) for name in "abc"]
SACCT = "JobID|Submit|ElapsedRaw|NNodes|NCPUS\n"
PACKING = Policy("packing", packs=True)


@pytest.mark.parametrize(
    ("content", "columns", "nodes", "notes"),
    [
        (SACCT + "1|0|9|3|3\n2|0|9|3|4", [], 3, []),
        ("gpu_num,cpu_num,node_num,submit_time,duration\n0,3,3,0,9", [], 3, []),
        ("n,cpu\n3,1\n3,1", ["workers=n"], 1, ["jobs with several workers on one node: 2"]),
        ("replicas,gang_size,cpu\n3,3,1", [], 1, []),
    ],
    ids=["sacct", "helios", "batch table", "pods"],
)
def test_workers_share_a_node_unless_the_format_counts_nodes(
    tmp_path, content, columns, nodes, notes
):
    with load_trace([written(tmp_path, content)], nodes=NODES, columns=columns) as trace:
        replay = PACKING.replay(trace)
        replay.run()

    result = replay.meter.result()
    assert (result["nodes_used"], result["waiting_s"]["max"]) == (pytest.approx(nodes), 0)
    assert [note.partition(";")[0] for note in result["notes"]] == notes


def test_the_copies_of_an_inflated_job_share_nodes_with_each_other(tmp_path):
    with load_trace([written(tmp_path, SACCT + "1|0|9|3|3")], nodes=NODES) as trace:
        replay = PACKING.replay(Inflation("cpu", 100).of(trace))
        replay.run()

    assert (replay.meter.result()["pods"]["running"], replay.meter.notes) == (24, [])


@pytest.mark.parametrize(
    ("rows", "cause"), [("1|8\n2|1|9|3|3", "cpu"), ("1|1\n2|1|9|4|4", "a node")]
)
def test_a_job_never_waits_for_the_port_that_keeps_its_workers_apart(tmp_path, rows, cause):
    result = replayed(tmp_path, f"{SACCT}1|0|9|{rows}", nodes=NODES)

    assert result["jobs"]["waited_for"] == {cause: 1}


@pytest.mark.slow
def test_an_end_neither_tries_nor_looks_at_all_waiting_jobs(tmp_path, monkeypatch):
    looks, may_fit = [], Rooms.may_fit
    monkeypatch.setattr(Rooms, "may_fit", lambda *args: looks.append(1) or may_fit(*args))
    rows = (f"{job}|{job}|1|{'3|3' if job % 2 else '1|1'}\n" for job in range(1, 100))

    result = replayed(tmp_path, f"{SACCT}0|0|999|1|8\n{''.join(rows)}", nodes=NODES)

    assert result["jobs"]["finished"] == 100
    assert result["attempt_s"]["count"] < 2.5 * result["pods"]["finished"]
    assert len(looks) < 1200


def test_an_end_does_not_count_the_room_of_all_nodes(tmp_path, monkeypatch):
    looks, room = [], Rooms._room
    monkeypatch.setattr(Rooms, "_room", lambda *args: looks.append(1) or room(*args))
    nodes = [make_node(f"n{number}", (("cpu", 8000),)) for number in range(40)]
    rows = [f"{job}|0|{job + 9}|1|8\n" for job in range(40)]
    rows += [f"{job}|1|99|2|16\n" for job in range(40, 60)]

    result = replayed(tmp_path, SACCT + "".join(rows), nodes=nodes)

    assert result["waiting_s"]["max"] == 47
    assert len(looks) < 400


def test_there_can_be_more_gangs_than_port_numbers():
    specs = (with_gang_port({"containers": [{}]}, number) for number in (0, 65534, 65535))
    (first,), (last,), (beyond,) = map(host_ports, specs)

    assert (first[2], last[2], beyond[2]) == (1, 65535, 1)
    assert not ports_conflict(first, beyond)


def test_no_job_that_could_have_its_nodes_is_left_waiting(tmp_path):
    draw = Random(1).randint
    rows = (f"{job}|{job}|{draw(9, 50)}|{draw(1, 3)}|{draw(3, 8)}\n" for job in range(20))

    with load_trace([written(tmp_path, SACCT + "".join(rows))], nodes=NODES) as trace:
        replay = Retrying(trace, PACKING.scheduler(trace))
        replay.run()

    assert (replay.meter.result()["jobs"]["finished"], replay.meter.notes) == (20, [])


@pytest.mark.parametrize(
    ("content", "fits"),
    [
        (SACCT + "1|0|9|3|24", True),
        (SACCT + "1|0|9|4|4", False),
        ("cpu,replicas,gang_size\n4,6,6", True),
        ("cpu,replicas,gang_size\n5,4,4", False),
        ("cpu,replicas,gang_size\n5,9,3", True),
        ("cpu,replicas,gang\n7,3,g\n1,3,g", True),
        ("cpu,replicas,gang\n7,3,g\n1,4,g", False),
        ("event,name,arrival,cpu,replicas,gang\npod,a,0,5,4,g\nadd-node,d,99,8,,", True),
    ],
)
def test_a_gang_that_exceeds_the_cluster_is_known_in_advance(tmp_path, content, fits):
    with load_trace([written(tmp_path, content)], nodes=NODES) as trace:
        assert bool(overview(trace).warnings) != fits
    assert bool(replayed(tmp_path, content, nodes=NODES)["waiting_s"]["count"]) == fits
