"""The shortcuts of a check change no finding, and are not taken where they could."""

import os
from contextlib import closing

import attrs
import pytest

from kactors.api.objects import deep_copy
from kactors.cluster.traffic import Traffic
from kactors.resilience import check
from kactors.resilience.check import Check
from kactors.resilience.fixes import search
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.report.event_files import event_files
from kactors.resilience.runs import boots, steady_calls, trial
from kactors.resilience.runs.shortcuts import with_shortcuts
from kactors.resilience.terms import Cause
from tests.resilience.releases import HOSTNAME, MISTAKES, Web
from tests.resilience.small_cluster import small_cluster
from tests.resilience.test_whole_release import add_webhook
from tests.seeds import usually


def headless(web):
    web.service["clusterIP"] = "None"


def service_as_a_hook(web):
    web.objects[1]["metadata"]["annotations"] = {"helm.sh/hook": "pre-install,pre-upgrade"}


def near_dns(web):
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}
    terms = [term | {"namespaces": ["kube-system"]}]
    web.pod["affinity"] = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}


def webhook_for_everything(web):
    add_webhook(web)
    web.objects[-1]["webhooks"][0]["rules"][0] |= {"apiGroups": ["*"], "resources": ["*"]}


def edited(*edits):
    web = Web()
    for edit in edits:
        edit(web)
    return deep_copy(web.objects)


def crowded(web):
    del web.pod["topologySpreadConstraints"], web.objects[2]


def installation_of(objects):
    settings, intake = Check()._prepared(objects)
    return settings._installation(intake)


def has_dns(scenario):
    return any(obj["kind"] == "DaemonSet" for obj in scenario.workload)


@pytest.mark.parametrize(
    ("edits", "dns", "lean"),
    [
        ([], False, True),
        ([headless], True, True),
        ([service_as_a_hook], True, True),
        ([near_dns], True, True),
        ([add_webhook], False, True),
        ([webhook_for_everything], False, False),
    ],
)
def test_only_work_that_the_release_cannot_notice_is_left_out(edits, dns, lean):
    installation = installation_of(edited(*edits))
    scenario = with_shortcuts(installation.scenario, [installation.release])
    assert (has_dns(scenario), scenario.topology.lean) == (dns, lean)


def test_real_programs_and_the_exact_level_get_the_whole_cluster():
    installation = installation_of(edited())
    exact = attrs.evolve(installation.scenario.topology, detail="exact")
    for change in ({"images": ("images",)}, {"topology": exact}):
        scenario = attrs.evolve(installation.scenario, **change)
        assert with_shortcuts(scenario, [installation.release]) is scenario


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new"), [([], []), ([headless], [headless]), ([headless], [])])
@small_cluster()
def test_an_upgrade_has_dns_if_either_release_is_looked_up(monkeypatch, old, new):
    scenarios, use = [], boots.Boots.use
    monkeypatch.setattr(
        boots.Boots, "use", lambda *given: scenarios.append(given[1]) or use(*given)
    )
    for edits in (old, new):  # the port of a headless Service is that of its pods
        edits.append(lambda web: web.service.update(ports=[{"port": 8080}]))
    lifecycle = Lifecycle(previous=edited(*old))
    settings = Check(events=["helm-upgrade"], lifecycle=lifecycle, fixes=False)
    impact = settings.run(edited(*new)).trial.row("web")["helm-upgrade"]
    assert list(map(has_dns, scenarios)) == [headless in new, headless in old]
    assert (impact.calls > 0, impact.lost) == (True, 0)


@pytest.mark.slow
@small_cluster()
def test_exported_events_have_the_whole_cluster(tmp_path):
    result = Check(events=["drain"], fixes=False).run(edited())
    events, objects = event_files(result.trial, tmp_path / "events.yaml").values()
    assert "kind: DaemonSet" in objects
    assert not any(word in events for word in ("lean", "renews", "master_machine"))


#: An outage, calls lost without one, a lost node among the endpoints, and an event that is stuck.
COMPARED = {
    "single_replica": ("drain", "node-loss"),
    "no_pre_stop_delay": ("rollout", "zone-loss", "control-plane"),
    "budget_needs_all_pods": ("drain",),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", usually(["single_replica"], nightly=MISTAKES))
def test_the_findings_and_the_table_are_those_of_the_whole_cluster(monkeypatch, name):
    mistake = MISTAKES[name]
    events = COMPARED.get(name, {mistake.event} - {"install"})
    settings = Check(events=events, assume=mistake.assume, fixes=False)
    quick = settings.run(mistake.objects())
    monkeypatch.setattr(trial, "with_shortcuts", lambda scenario, _: scenario)
    monkeypatch.setattr(steady_calls, "_SETTLED_S", float("inf"))
    whole = settings.run(mistake.objects())

    assert [(f.key, f.severity, {*f.events}) for f in quick.findings] == [
        (f.key, f.severity, {*f.events}) for f in whole.findings
    ]
    for event, impact in quick.trial.row("web").items():
        expected = whole.trial.row("web")[event]
        assert impact.full_outage_s == pytest.approx(expected.full_outage_s, abs=3, rel=0.03)
        assert bool(impact.stuck) == bool(expected.stuck)
        assert impact.lost_share() == pytest.approx(expected.lost_share(), abs=0.015, rel=0.3)
        rates = [one.calls / len(one.seconds) for one in (impact, expected)]
        assert rates[0] == pytest.approx(rates[1], rel=0.1)


@pytest.mark.slow
@small_cluster()
def test_few_calls_are_made_in_a_long_outage_and_all_count_as_lost(monkeypatch):
    made, record = [], Traffic.record
    monkeypatch.setattr(Traffic, "record", lambda *both: made.append(both) or record(*both))
    monkeypatch.setattr(boots, "in_copy_with_progress", lambda work, progress: work(progress))
    monkeypatch.setattr(trial, "in_copies", lambda runs, *_: ((0, run()) for run in runs))
    result = Check(events=["node-loss"], fixes=False).run(MISTAKES["single_replica"].objects())
    impact = result.trial.row("web")["node-loss"]
    assert impact.lost_share() == 1
    assert impact.lost == pytest.approx(2 * impact.outage_s, rel=0.05)
    assert len(made) < impact.calls / 3


@pytest.fixture
def trials(monkeypatch):
    """The events of each trial."""
    asked, run_trial = [], check.run_trial

    def noted(installation, kinds, **options):
        asked.append({*kinds})
        return run_trial(installation, kinds, **options)

    monkeypatch.setattr(check, "run_trial", noted)
    return asked


BOTH = Check(events=("drain", "node-loss"))


@pytest.mark.slow
def test_a_budget_shares_the_trial_of_a_spread_rule_and_counts_as_the_later_fix(trials):
    fixed = BOTH.run(edited(crowded)).fix_search.fixed
    assert [(f.cause, f.verified) for f in fixed] == [("not-spread", True), ("no-budget", True)]
    assert len(trials) == 2


@pytest.mark.slow
def test_after_harm_in_a_shared_trial_the_fixes_are_tried_one_by_one(monkeypatch, trials):
    diagnose = check.findings_of

    def with_harm(result, *more):
        findings = diagnose(result, *more)
        if result.installation.release.workload("web").spec.get("topologySpreadConstraints"):
            harm = attrs.evolve(first[0], cause=Cause.REFUSED, impacts=[], fix=None, verified=None)
            harm.impacts.append(attrs.evolve(first[0].impacts[0], event="install"))
            findings[harm.key] = harm
        first.extend(f for f in findings.values() if f.cause is Cause.NOT_SPREAD)
        return findings

    first = []
    monkeypatch.setattr(check, "findings_of", with_harm)
    findings = {finding.cause: finding for finding in BOTH.run(edited(crowded)).findings}
    assert trials[2] == {"drain"}
    assert (findings["no-budget"].verified, findings["no-budget"].brings) == (True, None)
    assert findings["not-spread"].brings is findings["refused"]


@attrs.frozen
class Found:
    """What the order of fixes needs to know of a finding."""

    cause: str
    events: tuple
    was_hidden: bool = False


@pytest.mark.parametrize(
    ("findings", "order"),
    [
        (
            {"stops-too-early": "rollout", "no-budget": "drain", "not-spread": "node-loss"},
            ["stops-too-early", "not-spread", "no-budget"],
        ),
        ({"stops-too-early": "rollout drain", "no-budget": "drain-all"}, []),
        ({"no-budget": "drain", "not-spread": "drain-all node-loss"}, []),
        ({"too-few-replicas": "node-loss", "update-strategy": "rollout"}, []),
        ({"too-few-replicas": "node-loss", "budget-blocks": "drain"}, []),
        ({"no-budget": "drain", "immutable-field": "helm-upgrade"}, []),
    ],
)
def test_fixes_share_a_trial_only_if_none_can_help_in_an_earlier_ones_events(findings, order):
    found = [Found(Cause(cause), tuple(events.split())) for cause, events in findings.items()]
    assert [finding.cause for finding in search._in_shared_order(found)] == order


# -- the shared boot -------------------------------------------------------------------------------


@pytest.mark.slow
@small_cluster()
def test_fixes_and_the_old_release_share_the_boot_with_the_release(monkeypatch, trials):
    booted, prepare = [], boots.prepare
    monkeypatch.setattr(boots, "prepare", lambda *given: booted.append(1) or prepare(*given))
    objects = MISTAKES["autoscaler_down_to_one"].objects()
    check = Check(events=("drain", "helm-upgrade"), lifecycle=Lifecycle(previous=tuple(objects)))
    assert check.run(objects).findings[0].verified
    assert (len(trials) > 1, len(booted)) == (True, 1)


@pytest.mark.slow
@small_cluster()
def test_a_trial_is_the_same_in_a_cluster_that_was_booted_for_another():
    check = Check(events=("drain",), fixes=False)
    first, second = (
        check.run(MISTAKES[n].objects()).trial for n in ("no_spread", "single_replica")
    )
    options = {"seed": 0, "processes": 1, "progress": lambda _: False}
    with closing(boots.Boots()) as shared:
        trial.run_trial(first.installation, first.kinds, boots=shared, **options)
        again = trial.run_trial(second.installation, second.kinds, boots=shared, **options)
    assert again.row("web") == second.row("web") != first.row("web")


@pytest.mark.slow
@small_cluster()
def test_an_interrupt_keeps_the_runs_that_the_process_of_the_installation_has():
    def interrupt(activity):
        if activity.startswith("the events: 1 of"):
            raise KeyboardInterrupt

    result = Check(events=("rollout", "drain"), fixes=False).run(Web().objects, interrupt)
    assert (list(result.trial.row("web")), result.judgement.verdict) == (
        ["rollout"],
        "inconclusive",
    )


@pytest.mark.slow
def test_the_death_of_the_process_of_the_installation_is_no_pass(monkeypatch):
    monkeypatch.setattr(trial, "_install", lambda *_: os._exit(9))
    result = Check().run(Web().objects)
    assert result.judgement.verdict == "inconclusive"
    assert "the process of the installation ended with status 9" in result.trial.lost[0]
