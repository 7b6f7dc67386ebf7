"""The waits of oracles for the end, their tolerance of recent writes, and their reports."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors.api.registry import REGISTRY
from kactors.client.reflector import Selection
from kactors.client.resources import find_resource
from kactors.scenario.oracles import garbage_collection
from kactors.scenario.oracles.end_state import EndRecorder, SameEnd
from kactors.scenario.oracles.endpoints import _addresses_text
from kactors.scenario.oracles.garbage_collection import GarbageCollection
from kactors.scenario.oracles.identity import OneIdentity
from kactors.scenario.oracles.informers import Informers
from kactors.scenario.oracles.linearizability import Linearizability
from kactors.scenario.oracles.store import StoreAgreement
from kactors.scenario.oracles.watch_caches import WatchCaches
from tests.scenario.oracles.stage import pod
from tests.scenario.oracles.test_garbage_collection import COLLECTOR, POD, owner
from tests.scenario.oracles.test_identity import running
from tests.scenario.oracles.test_informers import Copy
from tests.scenario.test_predicate_boundaries import request

SECOND = 10**9


class Scene:
    """A scene without a cluster, whose truth consists of the objects that a test changes."""

    def __init__(self):
        self.now_ns, self.core, self.cluster = 0, ["m1"], Mock()
        self.texts, self.limits_met, self.evidence, self.stored = [], [], [], {}
        self.must_settle = True
        self.truth = Mock(
            on_change=[], writes=0, resources=lambda: REGISTRY, names=lambda: [*self.stored]
        )
        self.truth.objects = lambda resource: self.stored.get(resource, {})
        self.truth.get = lambda resource, *key: self.truth.objects(resource).get(key)

    def report(self, finding):
        self.texts.append(finding.text)

    def change(self, obj, resource="pods", *, exists=True):
        self.truth.writes += 1
        key, objects = ("default", obj["metadata"]["name"]), self.stored.setdefault(resource, {})
        before, after = objects.pop(key, None), at(obj, self.truth.writes) if exists else None
        objects |= {key: after} if exists else {}
        change = SimpleNamespace(
            resource=resource, namespace=key[0], name=key[1], before=before, after=after,
            revision=self.truth.writes, at_ns=self.now_ns,
        )  # fmt: skip
        for listener in self.truth.on_change:
            listener(change)


def at(obj, revision):
    return obj | {"metadata": obj["metadata"] | {"resourceVersion": str(revision)}}


@pytest.fixture
def scene():
    return Scene()


@pytest.fixture
def history(monkeypatch):
    history = Mock(changed_ns=0, ready_ns=0, has_custom=True)
    monkeypatch.setattr("kactors.scenario.oracles.end_state.History", lambda _: history)
    return history


@pytest.mark.usefixtures("history")
@pytest.mark.parametrize(("method", "seconds"), [("waits", 35), ("needs_more_time", 120)])
def test_an_operator_is_awaited_for_a_fixed_time_after_its_last_sign(scene, method, seconds):
    asks = [getattr(oracle, method) for oracle in (EndRecorder(scene), SameEnd(scene, None))]

    for scene.now_ns, is_awaited in ((seconds * SECOND - 1, True), (seconds * SECOND, False)):
        assert [ask() for ask in asks] == [is_awaited] * 2


def differing(*topics):
    return Mock(
        differences=Mock(return_value=[Mock(topic=one, text=one) for one in topics]), ends=[Mock()]
    )


@pytest.mark.usefixtures("history")
@pytest.mark.parametrize(("topics", "waits"), [([], False), (["pods"], True), (["data"], False)])
def test_the_end_is_compared_after_each_write_and_awaited_unless_data_is_lost(scene, topics, waits):
    oracle = SameEnd(scene, references := differing(*topics))
    for scene.truth.writes in (1, 1, 2):
        assert oracle.waits() == waits

    oracle.finish(converged=False)

    assert (references.differences.call_count, scene.texts) == (2, [])
    assert [warning.code for warning in scene.limits_met] == ["check-incomplete"]


@pytest.mark.usefixtures("history")
@pytest.mark.parametrize(("topics", "ending"), [("abc", ": a; b; c"), ("abcd", "c; and 1 more")])
def test_three_differences_of_the_end_are_shown(scene, topics, ending):
    SameEnd(scene, differing(*topics)).finish(converged=True)

    assert (scene.texts[0].endswith(ending), scene.limits_met) == (True, [])


@pytest.mark.parametrize(("addresses", "text"), [("abc", "a, b, c"), ("abcd", "a, b, c ...")])
def test_three_addresses_are_shown(addresses, text):
    assert _addresses_text({"slice": [*addresses]}) == text


def lagging(scene, exists):
    scene.now_ns = 10 * SECOND
    scene.change(pod("a"))
    scene.change(pod("a"), exists=exists)
    scene.now_ns += 2 * SECOND


@pytest.mark.parametrize(
    ("revisions", "exists", "text"),
    [
        ([], True, "its copy lacks pod a, though for more than 2 s revision 2 has been stored"),
        ([1], False, "it has pod a of revision 1, though for more than 2 s pod a has been gone"),
        ([2], True, ""),
    ],
)
def test_an_informer_may_be_two_seconds_behind(scene, revisions, exists, text):
    oracle, copy = Informers(scene), Copy()
    copy.hold(*(at(pod("a"), revision) for revision in revisions))
    lagging(scene, exists)

    for expected in ("", text):
        assert oracle.difference(find_resource("pods"), Selection(), copy) == expected
        scene.now_ns += 1


@pytest.mark.parametrize(("revision", "findings"), [(5, 0), (4, 1)])
def test_an_informer_is_watched_once_and_may_not_bring_back_an_older_object(
    scene, revision, findings
):
    oracle, copy = Informers(scene), Copy()
    scene.cluster.observer.informers.return_value = [("m1", "it", copy)]
    oracle.look()
    oracle.look()
    (handler,) = copy.handlers

    handler.on_delete(at(pod("a"), 5), final_state_unknown=False)
    handler.on_add(at(pod("a"), revision), is_in_initial_list=False)

    assert len(scene.texts) == findings


def with_cache(scene, revisions=(), events=()):
    held = [SimpleNamespace(namespace="default", name="a", revision=one) for one in revisions]
    pods = SimpleNamespace(
        version=0,
        floor=0,
        select=lambda _: held,
        since=lambda last: [one for one in events if one.revision > last],
    )
    empty = SimpleNamespace(version=0, floor=0, select=lambda _: [], since=lambda _: [])
    backend = SimpleNamespace(
        cache_of=lambda resource: pods if resource.plural == "pods" else empty
    )
    scene.cluster.observer.of_kind.return_value = [
        ("m1", SimpleNamespace(ready=True, backend=backend))
    ]
    return pods


@pytest.mark.parametrize(
    ("revisions", "exists", "words"),
    [
        ([], True, "it does not know pod a, and revision 2 was stored"),
        ([1], False, "it has revision 1 of pod a, and it was deleted"),
        ([2], True, None),
    ],
)
def test_a_watch_cache_may_be_two_seconds_behind(scene, revisions, exists, words):
    oracle = WatchCaches(scene)
    with_cache(scene, revisions)
    lagging(scene, exists)
    scene.change(owner(), "unknowns")
    scene.change(owner(), "replicasets", exists=False)
    assert not oracle.waits()
    scene.now_ns += 1

    oracle.finish(converged=False)
    assert scene.texts == []
    oracle.finish(converged=True)

    assert [words in text for text in scene.texts] == [True] * bool(words)


def test_a_wrong_event_of_a_watch_cache_is_reported_once(scene):
    oracle = WatchCaches(scene)
    entry = SimpleNamespace(key=b"/registry/pods/shop/a")
    cache = with_cache(scene, events=[SimpleNamespace(revision=1, before=None, after=entry)])

    for cache.version in (1, 2):
        oracle.look()

    (text,) = scene.texts
    assert "reports that pod shop/a was written at revision 1, which never happened" in text


def collect(oracle, name="a", code=200):
    deletion = Mock(verb="delete", resource="pods", group="", namespace="default")
    deletion.name = name
    oracle._check_delete_request(COLLECTOR, deletion, Mock(code=code))


@pytest.mark.parametrize(
    ("deleted", "code", "findings"),
    [("ab", 200, 1), ("abc", 200, 0), ("abac", 200, 1), ("a", 300, 0)],
)
def test_the_latest_deletions_are_remembered_for_their_audit(
    scene, deleted, code, findings, monkeypatch
):
    monkeypatch.setattr(garbage_collection, "_REMEMBERED", 2)
    oracle = GarbageCollection(scene)
    scene.change(owner(), "replicasets")
    for name in deleted:
        for exists in (True, False):
            scene.change(pod(name, owner=("ReplicaSet", "web")), exists=exists)

    collect(oracle, code=code)

    assert len(scene.texts) == findings


@pytest.mark.parametrize(("since_ns", "is_busy"), [(5 * SECOND - 1, True), (5 * SECOND, False)])
def test_ten_deletions_within_five_seconds_excuse_an_orphan(scene, since_ns, is_busy):
    oracle = GarbageCollection(scene)
    scene.change(POD)
    for _ in range(10):
        collect(oracle, "other")
    scene.now_ns += since_ns

    oracle.finish(converged=True)

    assert (bool(scene.limits_met), not scene.texts) == (is_busy, is_busy)


@pytest.mark.parametrize(
    ("kind", "scope", "words"),
    [
        ("Shop", "Namespaced", "is never collected"),
        ("Shop", "Cluster", "should have deleted it"),
        ("Other", "Cluster", None),
    ],
)
def test_the_definition_of_a_custom_owner_says_whether_it_can_be_missed(scene, kind, scope, words):
    spec = {"group": "apps", "names": {"kind": kind}, "scope": scope}
    scene.stored["customresourcedefinitions"] = {("", "shops"): {"metadata": {}, "spec": spec}}
    scene.stored["nodes"] = {("", "a"): pod("a", owner=("Shop", "gone"))}

    GarbageCollection(scene).finish(converged=True)

    assert [text.endswith(words) for text in scene.texts] == [True] * bool(words)


def test_what_goes_wrong_after_the_last_look_is_found_at_the_end(scene):
    oracles = OneIdentity(scene), StoreAgreement(scene)
    scene.change(pod("db-0", owner=("StatefulSet", "db")))
    scene.cluster.observer.running.return_value = [running("n1", "a"), running("n2", "b")]
    scene.truth.contradictions = [Mock(text="they differ")]

    for oracle in oracles:
        oracle.finish(converged=False)

    assert len(scene.texts) == 2


@pytest.mark.parametrize("count", [0, 1])
def test_only_a_history_with_operations_has_to_be_decided(scene, count):
    scene.operations = [request(1, 2)] * count

    Linearizability(scene).finish(converged=True)

    assert [one.code for one in scene.evidence] == ["history-decided"] * count
