"""The sentences of all oracles, as one table: ``pytest -s`` prints it."""

from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from kactors.apiserver.cache.watch_cache import WatchCache
from kactors.apiserver.server import ApiServer
from kactors.checking.actions import Get, Put
from kactors.etcd.messages import kv
from kactors.etcd.server.store import Store
from kactors.scenario.oracles import ORACLES
from kactors.scenario.oracles.end_state import SameEnd
from kactors.scenario.oracles.endpoints import EndpointsMatch
from kactors.scenario.oracles.identity import OneIdentity
from kactors.scenario.oracles.informers import Informers
from kactors.scenario.oracles.jobs import JobCompletions
from kactors.scenario.oracles.linearizability import Linearizability
from kactors.scenario.oracles.over_commit import OverCommit
from kactors.scenario.oracles.store import StoreAgreement
from kactors.scenario.oracles.watch_caches import WatchCaches
from tests.scenario.oracles import test_endpoints as endpoints
from tests.scenario.oracles.stage import Stage, pod
from tests.scenario.oracles.test_end_state import of_web, reference, replica_set
from tests.scenario.oracles.test_garbage_collection import COLLECTOR, POD, Deleting, owner
from tests.scenario.oracles.test_identity import running
from tests.scenario.oracles.test_informers import Copy, at
from tests.scenario.oracles.test_jobs import done, job
from tests.scenario.oracles.test_linearizability import done as answered
from tests.scenario.oracles.test_over_commit import node
from tests.scenario.oracles.test_watch_caches import PREFIX, Replica, tell

pytestmark = pytest.mark.slow


def _store() -> Stage:
    stage = Stage(StoreAgreement)
    stage.write(pod("a"))
    other = Store()
    other.apply(1, 1, kv.Put(b"/registry/pods/default/a", b"\x80"))
    stage.truth.follow("m2", other)
    stage.oracle.look()
    return stage


def _watch_cache(*revisions: int, seconds: float = 0.0) -> Stage:
    stage, cache = Stage(WatchCaches), WatchCache(PREFIX, lambda: 0.0)
    found: Any = [("m1", Replica(cache))]
    stage.cluster.observer.of_kind = lambda kind: found if kind is ApiServer else []
    stage.write(pod("a", phase="Pending"), pod("a", phase="Running"), pod("a", phase="Succeeded"))
    tell(cache, *revisions)
    stage.cluster.world.run_for(seconds)
    stage.oracle.finish(converged=bool(seconds))
    return stage


def _informer(held: int) -> Stage:
    stage, copy = Stage(Informers), Copy()
    found: Any = [("m1", "kube-scheduler", copy)]
    stage.cluster.observer.informers = lambda: iter(found)
    stage.write(pod("a", phase="Pending"), pod("a"))
    stage.cluster.world.simulation.run_for(3.0)
    copy.hold(at(pod("a"), held))
    stage.oracle.look()
    if held > 2:
        copy.handlers[0].on_update(at(pod("a"), held), at(pod("a"), 2))
    else:
        stage.oracle.finish(converged=True)
    return stage


def _linearizability() -> Stage:
    stage = Stage(Linearizability)
    stage.scene.operations += [
        answered("client-0", Put("history-1", "old"), None, 0, 10),
        answered("client-0", Put("history-1", "new"), None, 20, 30),
        answered("client-1", Get("history-1"), "old", 40, 50),
    ]
    stage.oracle.finish(converged=False)
    return stage


def _over_commit() -> Stage:
    stage = Stage(OverCommit)
    stage.write(node(), *(pod(name, node="n1", cpu="900m") for name in "abc"))
    return stage


def _identity() -> Stage:
    stage = Stage(OneIdentity)
    stage.write(pod("db-0", owner=("StatefulSet", "db")))
    stage.cluster.observer.running = lambda: [running("n1", "a"), running("n2", "b")]
    stage.oracle.look()
    return stage


def _job(wrong: Any) -> Stage:
    stage = Stage(JobCompletions)
    stage.write(done("a"), done("b"), wrong)
    return stage


def _collector(*, orphan: bool) -> Stage:
    stage = Deleting()
    stage.write(owner(), POD)
    if orphan:
        stage.delete(owner())
        stage.oracle.finish(converged=True)
    else:
        stage.deleted_by(COLLECTOR)
    return stage


def _endpoints(listed: dict[str, str], known: dict[str, str] | None = None) -> Stage:
    stage, labels = Stage(EndpointsMatch, nodes=1), endpoints.LABELS
    stage.write(
        endpoints.SERVICE,
        pod("a", ip="10.0.0.1", ready=True, labels=labels),
        pod("b", ip="10.0.0.2", ready=True, labels=labels),
        pod("d", ip="10.0.0.4", labels=labels),
        endpoints.slice_of(**listed),
    )
    patch: Any = SimpleNamespace(setattr=setattr)
    endpoints.proxy_knows(stage, endpoints.slice_of(**(known or listed)), patch, "n1")
    stage.oracle.finish(converged=True)
    return stage


def _end() -> Stage:
    without = reference(replica_set(), of_web("x"), of_web("y"))
    stage = Stage(partial(SameEnd, references=without))
    stage.write(replica_set(), of_web("a"))
    stage.oracle.finish(converged=True)
    return stage


#: What makes an oracle object, and its whole sentence.
_SENTENCES: dict[str, tuple[Callable[[], Stage], str]] = {
    "a member of etcd differs": (
        _store,
        (
            "The etcd member on m2 has different data from the members before it: it wrote "
            "something else to /registry/pods/default/a at revision 2; all must apply the "
            "same writes in the same order"
        ),
    ),
    "an apiserver missed a change": (
        lambda: _watch_cache(2, 4),
        (
            "The apiserver on m1 missed that pod a was written at revision 3; clients that "
            "watch must get every change once, in order"
        ),
    ),
    "an apiserver is behind": (
        lambda: _watch_cache(2, 3, seconds=3),
        (
            "The apiserver on m1 answers with outdated data: it has revision 3 of pod a, "
            "and revision 4 was stored more than 2 s ago"
        ),
    ),
    "a copy is outdated": (
        lambda: _informer(1),
        (
            "kube-scheduler on m1 works with outdated data: it has pod a of revision 1, "
            "though for more than 2 s revision 3 has been stored"
        ),
    ),
    "a copy went back in time": (
        lambda: _informer(5),
        (
            "kube-scheduler on m1 went back in time: it was told of pod a at revision 2, "
            "after it had seen revision 5"
        ),
    ),
    "the API contradicts itself": (
        _linearizability,
        (
            "The API contradicted itself: client-1 asked for get 'history-1' and was told "
            "'old', though by its other answers 'history-1' is 'new'; a write was lost, or "
            "a read was outdated"
        ),
    ),
    "a node is too full": (
        _over_commit,
        (
            "Node n1 got more pods than fit: its 3 pods need 2.7 CPUs, but the node has 2 "
            "CPUs; the last one, pod c, should have gone elsewhere"
        ),
    ),
    "two pods of one name": (
        _identity,
        (
            "Pod db-0 runs twice at the same time, on n1 and on n2: a StatefulSet may have "
            "only one pod of each name, or both write to the same data"
        ),
    ),
    "a Job counts too many": (
        lambda: _job(job(3, completions=5)),
        "Job count counts 3 pods as succeeded, but only 2 have succeeded",
    ),
    "a Job completes too often": (
        lambda: _job(job(2, completions=1)),
        ("Job count completed too often: it counts 2 completions, and its spec asks for 1"),
    ),
    "a Job completes too early": (
        lambda: _job(job(1, complete=True)),
        (
            "Job count was marked complete too early: it counts 1 completions, and its spec "
            "asks for 2"
        ),
    ),
    "an owned object was collected": (
        lambda: _collector(orphan=False),
        (
            "The garbage collector deleted pod a, though its owner ReplicaSet web still "
            "exists; it may only delete objects whose owners are all gone"
        ),
    ),
    "an orphan is left": (
        lambda: _collector(orphan=True),
        (
            "Pod a still exists, though its owner ReplicaSet web is gone; the garbage "
            "collector should have deleted it"
        ),
    ),
    "an address is missing": (
        lambda: _endpoints({"a": "1"}),
        (
            "Service web gets no traffic to pod b (10.0.0.2), which is ready: its "
            "EndpointSlices list 1 addresses, and should list those of the 2 pods that are "
            "ready"
        ),
    ),
    "an address is too many": (
        lambda: _endpoints({"a": "1", "b": "2", "d": "4"}),
        (
            "Service web sends traffic to pod d (10.0.0.4), which is not ready: its "
            "EndpointSlices list 3 addresses, and should list those of the 2 pods that are "
            "ready"
        ),
    ),
    "an address has another pod": (
        lambda: _endpoints({"a": "1", "e": "2"}),
        (
            "Service web lists 10.0.0.2 for a pod that had this address earlier; it now "
            "belongs to pod b (10.0.0.2), which is ready, and its EndpointSlice must say so"
        ),
    ),
    "a rule is outdated": (
        lambda: _endpoints({"a": "1", "b": "2"}, {"a": "1"}),
        (
            "Node n1 has an outdated rule for Service web: it sends traffic to 10.0.0.1, "
            "and the EndpointSlices list 10.0.0.1, 10.0.0.2; kube-proxy should have applied "
            "the change"
        ),
    ),
    "the end differs": (
        _end,
        (
            "The cluster did not end as it does without faults, though it had time to "
            "recover: there are 1 pods of ReplicaSet web; without faults 2"
        ),
    ),
}


@pytest.mark.parametrize("what", _SENTENCES)
def test_an_objection_says_who_did_what_and_what_would_be_right(what: str) -> None:
    stage, sentence = _SENTENCES[what]

    finding = stage().findings[0]

    assert finding.text == sentence


def test_every_oracle_is_in_the_table() -> None:
    shown = {stage().oracle.name for stage, _ in _SENTENCES.values()}
    assert shown == {oracle.name for oracle in (*ORACLES, SameEnd)}
