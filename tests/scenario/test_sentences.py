"""The sentences of all conditions of goals, as one table: ``pytest -s`` prints it."""

from inspect import getmembers
from types import SimpleNamespace
from typing import Any

import attrs
import pytest

import kactors.scenario
from kactors.api.objects import Object
from kactors.checking.actions import Put
from kactors.checking.operation import Operation
from kactors.cluster.traffic import Call, CallOutcome, Traffic, TrafficTarget
from kactors.controllers.controller_manager import ControllerManager
from kactors.scenario import (
    AllOf,
    AnyOf,
    ApiAnswers,
    ApiFasterThan,
    Completed,
    FasterThan,
    Gone,
    Leads,
    LoadServed,
    Logged,
    NodesReady,
    NoOutOfMemory,
    NoPodsDeleted,
    Not,
    NothingWritten,
    NoTwoLead,
    NoWriteAcknowledged,
    OnePodEach,
    Pending,
    Predicate,
    Ready,
    Restarts,
    RolloutFailed,
    Running,
    Served,
    View,
    Waiting,
)
from kactors.scenario.oracles.store import StoreAgreement
from kactors.scenario.runner.view import ScenarioClock
from kactors.scheduler.scheduler import Scheduler
from tests.scenario.oracles.stage import Stage, pod
from tests.scenario.oracles.test_identity import running
from tests.scenario.oracles.test_jobs import job


def _deployment(ready: int) -> Object:
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"replicas": 3},
        "status": {
            "readyReplicas": ready,
            "conditions": [{"type": "Progressing", "reason": "ReplicaSetUpdated"}],
        },
    }


def _node(name: str, status: str) -> Object:
    ready = {"conditions": [{"type": "Ready", "status": status}]}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": ready}


@pytest.fixture(scope="module")
def view() -> View:
    """A view of a cluster, eight seconds on, in which every condition is broken."""
    stage = Stage(StoreAgreement)
    cluster, world = stage.cluster, stage.cluster.world
    clock = ScenarioClock(cluster, stage.truth)
    stage.write(pod("web-1", uid="lost"))
    clock.begin()
    stage.delete(pod("web-1"))
    world.simulation.kernel.now_ns = 8 * 10**9  # nothing of the cluster has run
    waiting = pod("web-2")
    waiting["status"]["containerStatuses"] = [{"state": {"waiting": {"reason": "ErrImagePull"}}}]
    stage.write(_deployment(1), job(1), _node("n1", "Unknown"), _node("n2", "True"), waiting)
    leaders: dict[type, Any] = {
        Scheduler: [
            (host, SimpleNamespace(leading=True, awaits_renewal=False)) for host in ("m1", "m2")
        ],
        ControllerManager: [],
    }
    world.add_host("m2")
    observer: Any = cluster.observer
    observer.of_kind = lambda kind: leaders.get(kind, [])
    observer.running = lambda: [running("n1", "a"), running("n2", "b")]
    traffic = Traffic(TrafficTarget(name="web"), lambda: world.time, lambda _: True)
    for begin_s in range(1, 6):
        traffic.record(Call(begin_s, 0.1, "n1", "web", CallOutcome.REFUSED))
    write = Operation(client="client-0", action=Put("k", "v"), call_ns=10**9, return_ns=8 * 10**9)
    return View(cluster, stage.truth, clock, (), {"web": traffic}, [write], 3)


#: A condition, and all that it says.
_SENTENCES: tuple[tuple[Predicate, str], ...] = (
    (Ready("web"), "1 of 3 pods of web are ready"),
    (Ready("api"), "there is no workload api in namespace default"),
    (Pending("absent"), "0 pods named absent* are pending instead of 1"),
    (
        Waiting("web", "CrashLoopBackOff"),
        (
            "0 pods named web* wait for CrashLoopBackOff instead of 1; there are "
            "pods that wait for ErrImagePull"
        ),
    ),
    (RolloutFailed("web"), "the rollout of web has not failed: it says ReplicaSetUpdated"),
    (Running("db", 3), "2 of 3 pods named db* run on nodes that are up"),
    (OnePodEach("db"), "pod db-0 runs twice at the same time, on n1 and on n2"),
    (NoPodsDeleted("web"), "pod web-1 was deleted"),
    (NodesReady(), "1 of 2 nodes are ready; not ready: n1"),
    (Completed("count"), "Job count is not complete: 1 of 2 pods have succeeded"),
    (Leads("controllers"), "no controller manager leads"),
    (
        NothingWritten(),
        "something was written to etcd 0.0 s before (revision 8), and nothing should be for 1 s",
    ),
    (Gone("deployments", "web", "default"), "Deployment web still exists"),
    (NoTwoLead(), "2 schedulers lead at the same time, on m1 and m2"),
    (Served("web"), "5 of 5 calls of web were not served"),
    (
        FasterThan("web", 0.05),
        "of 5 calls of web, 5 got no answer in time; 99% should take at most 0.05 s",
    ),
    (
        Logged("web", "ready"),
        "no line of web* matches 'ready': no pod whose name begins with `web`",
    ),
    (ApiAnswers(2), "the API answered 1 requests in 5 s, and should answer 2"),
    (
        NoWriteAcknowledged(),
        "the API told client-0 that put 'k' = 'v' succeeded, but should not have",
    ),
    (ApiFasterThan(1), "of 1 requests to the API in 5 s, 1 took up to 7 s"),
    (
        LoadServed("agent"),
        "there is no load agent: add Listers('agent') or a similar entry to load",
    ),
    (Not(Ready("web", 1)), "Ready('web', replicas=1) is true, but should be false"),
    (AllOf((Ready("web"), Leads("etcd"))), "1 of 3 pods of web are ready; etcd has no leader"),
    (AnyOf((Ready("web"), Leads("etcd"))), "1 of 3 pods of web are ready and etcd has no leader"),
)


@pytest.mark.parametrize(("predicate", "sentence"), _SENTENCES, ids=repr)
def test_what_is_missing_is_a_sentence(view: View, predicate: Predicate, sentence: str) -> None:
    print(f"\n{predicate!r}: {predicate.missing(view)}")  # noqa: T201 - the table
    assert predicate.missing(view) == sentence


def test_a_kill_for_lack_of_memory_is_quoted(view: View) -> None:
    kill = SimpleNamespace(kind="memory", begin_s=7, text="the apiserver of m1 was killed")
    records = SimpleNamespace(overloads=lambda: [kill])

    assert NoOutOfMemory().missing(attrs.evolve(view, records=records)) == kill.text


def test_every_condition_is_in_the_table() -> None:
    """`Restarts` needs the records of a run: test_logs.py has its sentence."""
    kinds = {
        var
        for _, var in getmembers(kactors.scenario)
        if isinstance(var, type) and issubclass(var, Predicate) and var is not Predicate
    }
    assert kinds - {Restarts} == {NoOutOfMemory, *(type(predicate) for predicate, _ in _SENTENCES)}
