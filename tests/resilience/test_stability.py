"""Verdicts do not depend on tags, names, order or seeds, and a verified fix is no regression."""

import json
from itertools import product

import attrs
import pytest

from kactors.api.objects import deep_copy
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.fixes.search import changed
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.inputs.release import template_of
from kactors.resilience.runs.events import ALL_EVENTS, CHANGES
from kactors.runtime.random import stream
from kactors.scenario.stand_ins import is_stand_in
from tests.resilience.releases import HOSTNAME, MISTAKES, Web
from tests.resilience.small_cluster import small_cluster
from tests.seeds import usually

pytestmark = pytest.mark.slow


def baseline_of(result, *, has_fixes=True):
    document = result.as_json()
    document["findings"] = [f for f in document["findings"] if has_fixes or not f["hidden"]]
    return Baseline.parse(json.dumps(document), "")


def failing(result):
    return [*(f.title for f in result.findings if result.fails(f)), *result.failing_cells.items()]


def web_with(replicas, *, budget=True, spread=True, sleep_s=5, name="web"):
    web = Web(name)
    web.spec["replicas"] = replicas
    web.container["lifecycle"] = {"preStop": {"sleep": {"seconds": sleep_s}}}
    if not sleep_s:
        del web.container["lifecycle"]
    if not budget:
        del web.objects[2]
    if not spread:
        del web.pod["topologySpreadConstraints"]
    return web


def apart_without_budget():
    web = web_with(3, budget=False)
    web.keep_apart(HOSTNAME)
    return web.objects


def all_at_once(sleep_s):
    web = web_with(2, sleep_s=sleep_s)
    web.roll(maxSurge=1, maxUnavailable="100%")
    return web.objects


def worker():
    web = web_with(2, budget=False)
    return [web.workload]


# -- changes that do not matter --------------------------------------------------------------------

#: Releases whose findings were once a matter of luck, with the events that show them.
MARGINAL = {
    "apart_without_budget": (apart_without_budget(), ("drain-all",), {"no-budget"}),
    "no_hook": (web_with(1, sleep_s=0).objects, ("rollout",), {"stops-too-early"}),
    "hook_as_long_as_start": (web_with(1, sleep_s=12).objects, ("drain",), {"too-few-replicas"}),
    "hook_as_long_as_rollout": (all_at_once(11), ("rollout",), {"update-strategy"}),
    "worker": (worker(), ("drain-all",), {"no-budget"}),
    "crowded": (web_with(6, spread=False).objects, ("node-loss",), {"not-spread"}),
    "sound": (Web().objects, ("rollout", "drain-all"), set()),
}


def disguised(objects, chance):
    """Return a release with other tags, another name and order, and an unrelated workload."""
    objects, name = deep_copy(objects), chance.choice(["api", "zebra"])
    for obj in filter(template_of, objects):
        template_of(obj)["spec"]["containers"][0]["image"] = f"web:{chance.below(1000)}"
        obj["metadata"]["name"] = name
    for obj in objects:
        if obj["kind"] == "HorizontalPodAutoscaler":
            obj["spec"]["scaleTargetRef"]["name"] = name
    neighbours = ["single_replica", "no_pre_stop_delay", "budget_needs_all_pods", "two_budgets"]
    other = MISTAKES[chance.choice(neighbours)].objects(name="other")
    template_of(other[0])["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "8"}}
    for budget in other[3:]:
        budget["metadata"]["name"] = "other-too"
    objects += other
    chance.shuffle(objects)
    return objects, name


def assert_is_stable(objects, check, seeds):
    """Return the causes that a release has in all its disguises."""

    def causes(result, name):
        own = [f for f in result.findings if f.workload == name]
        return {(f.cause, f.severity, f.is_mistake) for f in own}

    original = check.run(deep_copy(objects))
    for seed in seeds:
        other, name = disguised(objects, stream(seed, "disguise", repr(objects)))
        result = attrs.evolve(check, seed=seed, baseline=baseline_of(original)).run(other)
        assert causes(result, name) == causes(original, "web"), f"with seed {seed}"
        assert [f.title for f in result.findings if f.workload == name and not f.is_known] == []
        assert result.regressions == {}, f"with seed {seed}"
    return {finding.cause for finding in original.findings}


@pytest.mark.parametrize("name", usually(list(MARGINAL)[:2], nightly=MARGINAL))
def test_tags_names_order_neighbours_and_seeds_change_no_finding(name):
    objects, events, causes = MARGINAL[name]
    check = Check(events=events, fixes=False)
    assert assert_is_stable(objects, check, range(1, usually(2, nightly=6))) == causes


@pytest.mark.nightly
@pytest.mark.parametrize("name", [name for name, m in MISTAKES.items() if m.event != "install"])
def test_each_mistake_is_the_same_in_disguise(name):
    mistake = MISTAKES[name]
    assert_is_stable(mistake.objects(), Check(assume=mistake.assume, fixes=False), [1])


@pytest.mark.parametrize(
    "blocking", ["budget_needs_all_pods", pytest.param("two_budgets", marks=pytest.mark.nightly)]
)
@small_cluster()
def test_a_drain_that_one_workload_blocks_shows_what_it_does_to_another(blocking):
    objects = [*MISTAKES[blocking].objects(name="api"), *web_with(3, budget=False).objects]
    result = Check(events=("drain-all",), fixes=False).run(objects)
    assert [f.key[:2] for f in result.findings] == [("api", "budget-blocks"), ("web", "no-budget")]


@small_cluster()
def test_new_pods_start_when_a_shared_budget_waits_for_them():
    first, second = Web("api"), web_with(2, budget=False)
    rule = {"key": "app", "operator": "Exists"}
    first.budget |= {"maxUnavailable": 1, "selector": {"matchExpressions": [rule]}}
    result = Check(events=("drain-all",), fixes=False).run([*first.objects, *second.objects])
    assert result.findings == ()


def with_loose_budget(name):
    """Return two workloads whose pods are on one node, with a budget that lets two of them go."""
    first, second = web_with(1, spread=False, name=name), web_with(2, budget=False, spread=False)
    rule = {"key": "app", "operator": "Exists"}
    first.budget |= {"maxUnavailable": 2, "selector": {"matchExpressions": [rule]}}
    return [*first.objects, *second.objects]


@pytest.mark.parametrize("name", usually(["api"], nightly=["api", "zebra"]))
@small_cluster()
def test_each_workload_may_be_the_first_to_use_up_a_shared_budget(name):
    result = Check(events=("drain", "drain-all"), fixes=False).run(with_loose_budget(name))
    shown = {f.cause: {*f.events} for f in result.findings if f.workload == "web"}
    assert shown == {"no-budget": {"drain", "drain-all"}}


@pytest.mark.parametrize("has_neighbour", [pytest.param(False, marks=pytest.mark.nightly), True])
def test_the_drains_of_all_nodes_take_a_workload_down_once(has_neighbour):
    objects = [*web_with(1, budget=False, sleep_s=0).objects, *Web("api").objects * has_neighbour]
    row = Check(events=("drain", "drain-all"), fixes=False).run(objects).trial.row("web")
    assert row["drain-all"].outage_s == pytest.approx(row["drain"].outage_s, abs=2)


def nine_apart():
    web = web_with(9)
    web.keep_apart(HOSTNAME)
    return web.objects


def daemons_in_sixes():
    web = Web()
    web.as_kind("DaemonSet")
    web.roll("updateStrategy", maxUnavailable=6)
    return web.objects


@pytest.mark.parametrize(
    ("objects", "event", "quorum"),
    [
        pytest.param(nine_apart(), "zone-loss", 5, marks=pytest.mark.nightly),
        (daemons_in_sixes(), "rollout", 1),
    ],
    ids=["nine replicas", "DaemonSet"],
)
def test_a_neighbour_that_enlarges_the_cluster_changes_no_outage(objects, event, quorum):
    neighbour = web_with(21, name="api")
    neighbour.keep_apart(HOSTNAME)
    check = Check(events=(event,), fixes=False, assume=(f"web.quorum={quorum}",))
    for others in usually([[]], nightly=[[], neighbour.objects]):
        assert not check.run(deep_copy([*objects, *others])).trial.row("web")[event].outage_s


# -- fixes -----------------------------------------------------------------------------------------


def with_fixes(result, count):
    """Return the objects of a release with its first fixes."""
    release = result.trial.installation.release
    changes = [change for finding in result.fix_search.fixed[:count] for change in finding.changes]
    objects = changed(release, changes, result.trial.installation.cluster.topology.minor).objects
    return [obj for obj in objects if not is_stand_in(obj)]


def assert_fixes_are_no_regressions(objects, check, monkeypatch):
    before = check.run(deep_copy(objects))
    first = before.fix_search.fixed[0]
    assert first.verified
    # No upgrade can give a PVC another access mode, so that fix is not verified with --from.
    olds = [None] if first.cause == "one-disk" else usually([objects], nightly=[None, objects])
    counts = usually([1], nightly=sorted({1, len(before.fix_search.fixed)}))
    for count, previous in product(counts, olds):
        lifecycle = Lifecycle(previous=previous and tuple(previous))
        after = attrs.evolve(check, fixes=False, lifecycle=lifecycle, seed=1)
        trial = after.run(with_fixes(before, count)).trial
        with monkeypatch.context() as patch:  # the runs do not depend on what follows
            patch.setattr("kactors.resilience.check.run_trial", lambda *_, same=trial, **__: same)
            for fail_on, has_fixes in product(("mistake", "advice"), (False, True)):
                baseline = baseline_of(before, has_fixes=has_fixes)
                judged = attrs.evolve(after, baseline=baseline, fail_on=fail_on)
                result = judged.run(with_fixes(before, count))
                assert failing(result) == [], (count, bool(previous), fail_on, has_fixes)


def guarded_single():
    web = web_with(1)
    web.budget["maxUnavailable"] = 0
    return web.objects


#: Releases in which one cause conceals others.
CONCEALING = {
    "guarded_single": guarded_single(),
    "bare_single": web_with(1, budget=False, spread=False, sleep_s=0).objects,
    "rolling_update_with_a_disk": MISTAKES["rolling_update_with_a_disk"].objects(),
}


@pytest.mark.parametrize("name", usually(["guarded_single"], nightly=CONCEALING | MISTAKES))
@small_cluster()
def test_a_verified_fix_is_no_regression(name, monkeypatch):
    objects = CONCEALING.get(name) or MISTAKES[name].objects()
    events = usually(("rollout", "bad-rollout", "drain", *CHANGES), nightly=(*ALL_EVENTS,))
    check = Check(events=events, assume=MISTAKES[name].assume if name in MISTAKES else ())
    assert_fixes_are_no_regressions(objects, check, monkeypatch)


def with_disk(replicas):
    web = web_with(replicas, spread=False)
    web.spec["strategy"] = {"type": "Recreate"}
    web.mount("ReadWriteOnce")
    return web.objects


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (Web().objects, web_with(1).objects),
        pytest.param(with_disk(1), with_disk(2), marks=pytest.mark.nightly),
        (web_with(1).objects, MISTAKES["anti_affinity_to_other_pods"].objects()),
    ],
    ids=["one replica", "one disk", "near miss"],
)
@small_cluster()
def test_an_earlier_outage_does_not_excuse_every_change(old, new):
    check = Check(events=("node-loss",), fixes=False, fail_on="mistake")
    baseline = baseline_of(check.run(deep_copy(old)))
    assert failing(attrs.evolve(check, baseline=baseline).run(deep_copy(new)))


def replaced_at_once():
    web = Web()
    MISTAKES["one_pod_in_each_zone"].edit(web, False)
    web.roll(maxSurge=0, maxUnavailable="100%")
    return web.objects


@pytest.mark.parametrize(
    ("stuck", "new", "event"),
    [
        ("budget_needs_all_pods", web_with(1).objects, "drain"),
        pytest.param(
            "budget_needs_all_pods",
            web_with(2, budget=False).objects,
            "drain-all",
            marks=pytest.mark.nightly,
        ),
        ("one_pod_in_each_zone", replaced_at_once(), "rollout"),
    ],
    ids=["one replica", "no budget", "all pods at once"],
)
@small_cluster()
def test_a_stuck_event_excuses_no_avoidable_outage(stuck, new, event):
    check = Check(events=(event,), fixes=False, fail_on="mistake")
    baseline = baseline_of(check.run(MISTAKES[stuck].objects()))
    assert ("web", event) in attrs.evolve(check, baseline=baseline).run(
        deep_copy(new)
    ).failing_cells


@pytest.mark.nightly
@small_cluster()
def test_a_stuck_rollout_does_not_excuse_the_removal_of_a_readiness_probe():
    old, new = (MISTAKES["one_pod_in_each_zone"].objects(right=right) for right in (False, True))
    del template_of(new[0])["spec"]["containers"][0]["readinessProbe"]
    check = Check(events=("rollout", "bad-rollout"), fixes=False, fail_on="mistake")
    baseline, lifecycle = baseline_of(check.run(deep_copy(old))), Lifecycle(previous=tuple(old))
    result = attrs.evolve(check, baseline=baseline, lifecycle=lifecycle).run(new)
    assert ("web", "bad-rollout") in result.failing_cells


@small_cluster()
def test_a_baseline_without_events_excuses_only_a_workload_that_did_not_come_up():
    objects = [*Web().objects, *MISTAKES["two_zones_with_one_disk"].objects(name="db")]
    assert baseline_of(Check(events=(), fixes=False).run(objects)).untested == {"db"}


# -- names -----------------------------------------------------------------------------------------


@small_cluster()
def test_the_names_of_pods_and_zones_are_shown_and_passwords_like_them_are_not():
    web = web_with(1, name="shop-store")
    web.as_kind("StatefulSet")
    values = {"PEERS": "shop-store-0", "ZONE": "zone-a", "PASSWORD": "shop-store-77"}
    web.container["env"] = [{"name": name, "value": value} for name, value in values.items()]
    result = Check(events=("rollout", "zone-loss"), fixes=False).run(web.objects)
    assert "<redacted" not in json.dumps(result.as_json())
    assert result.redactor.mask("shop-store-77") == "<redacted PASSWORD>"
