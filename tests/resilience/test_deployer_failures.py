"""The title, the effect and the patch for each way in which an installation or an upgrade fails."""

import attrs
import pytest

from kactors.api.objects import deep_copy
from kactors.resilience.diagnosis.deployers import earlier_wave, keep_annotation, rerun_job
from kactors.resilience.diagnosis.findings import findings_of
from kactors.resilience.diagnosis.installs import diagnose_install
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.diagnosis.upgrade_losses import losses_between
from kactors.resilience.diagnosis.upgrades import diagnose_upgrades
from kactors.resilience.inputs.lifecycle import Lifecycle, Refusal
from kactors.resilience.runs.impact import Impact, Second
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause, Diagnosis, Severity
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import (
    DEPLOYER,
    FLUX_FORCE,
    FLUX_PRUNE,
    HOOK,
    RESOURCE_POLICY,
    SYNC_DELETE_POLICY,
    SYNC_HOOK,
    SYNC_OPTIONS,
    SYNC_WAVE,
    WEIGHT,
)
from kactors.scenario.script.release_client import Failure
from tests.resilience.releases import Web
from tests.resilience.test_causes import outage, stuck
from tests.resilience.test_upgrades import CLAIM, add_job, installation_of, versioned, with_data
from tests.scenario.test_helm import plain

UPGRADE, ROLLBACK = "helm-upgrade", "helm-rollback"
ARGO, FLUX = {DEPLOYER: Deployer.ARGO_CD.value}, {DEPLOYER: Deployer.FLUX.value}


def annotate(obj, annotations):
    obj["metadata"] = obj["metadata"] | {
        "annotations": obj["metadata"].get("annotations", {}) | annotations
    }
    return obj


def trial_of(web, *impacts, old=None, kinds=(), **more):
    lifecycle = Lifecycle(is_chart=True, previous=old and deep_copy(old.objects))
    runs = [(None, {"web": impact}) for impact in impacts]
    kinds = [*kinds, *(impact.event for impact in impacts)]
    return Trial(installation_of(web.objects, lifecycle), kinds, runs, **more)


def failing(trial, event, reason, phase, kind, **more):
    (obj, *_) = trial.installation.release.of_kind(kind)
    trial.failures.append((event, Failure(reason, phase, obj, "it went wrong", **more)))
    return trial


def annotations_in(fix):
    return [change.document["metadata"]["annotations"] for change in fix.changes]


@pytest.mark.parametrize(
    ("marks", "keeps", "reruns"),
    [
        ({}, f"{RESOURCE_POLICY}: keep", {HOOK: "post-install,post-upgrade"}),
        (FLUX, f"{FLUX_PRUNE}: disabled", {FLUX_FORCE: "enabled"}),
        (
            ARGO,
            f"{SYNC_OPTIONS}: Prune=false",
            {SYNC_HOOK: "Sync", SYNC_DELETE_POLICY: "BeforeHookCreation"},
        ),
    ],
)
def test_each_deployer_has_its_own_annotations(marks, keeps, reruns):
    job = annotate(plain("Job", "migrate"), marks)

    assert (keep_annotation(job), annotations_in(rerun_job(job))) == (keeps, [reruns])


@pytest.mark.parametrize(
    ("marks", "patches", "ending"),
    [
        ({}, [{SYNC_WAVE: "0"}], "by wave 0"),
        (
            {SYNC_HOOK: "PreSync"},
            [{SYNC_WAVE: "-1"}, {SYNC_HOOK: "Sync", SYNC_WAVE: "-1"}],
            "a Sync hook of that wave",
        ),
    ],
)
def test_a_needed_object_moves_to_the_wave_of_its_user_and_no_hook_stays_before_it(
    marks, patches, ending
):
    secret = annotate(plain("Secret", "key"), ARGO | {SYNC_WAVE: "1"})

    fix = earlier_wave([secret], annotate(plain("Job", "migrate"), ARGO | marks))

    assert annotations_in(fix) == patches
    assert fix.summary.endswith(ending)


@pytest.mark.parametrize(
    ("event", "more", "effect"),
    [
        ("install", (), "helm install fails"),
        ("rollout", ("use v2", 3), "helm upgrade fails with Helm 3: use v2"),
    ],
)
def test_a_known_refusal_names_the_command_that_fails(event, more, effect):
    web = Web()
    lifecycle = Lifecycle(refusals=[Refusal(event, web.workload, "it is wrong", *more)])

    (diagnosis,) = diagnose_install(Trial(installation_of(web.objects, lifecycle), [event]))

    assert diagnosis.effect == effect


def with_hook(**job):
    web = Web()
    web.mount("ReadWriteOnce")
    web.objects += [
        plain("Secret", "key", hook="pre-install,pre-upgrade"),
        plain("ConfigMap", "settings"),
    ]
    add_job(web, "seed", hook="pre-install,pre-upgrade", **job)
    return web


DISK = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "web"}}]}


@pytest.mark.parametrize(
    ("web", "failure", "title", "effect"),
    [
        (
            with_hook(),
            ("exists", "pre-upgrade", "Secret"),
            "exists already, and its policy does not delete it",
            "helm upgrade fails with Helm 3",
        ),
        (
            with_hook(),
            ("exists", "pre-upgrade", "Job"),
            "does not delete it",
            "helm upgrade fails with Helm 3, and Helm 4 does not run it again",
        ),
        (
            with_hook(),
            ("exists", "rollback", "ConfigMap"),
            "ConfigMap settings is refused: it went wrong",
            "helm rollback fails with Helm 3 and 4.0",
        ),
        (
            with_hook(),
            ("refused", "pre-upgrade", "Secret"),
            "hook Secret key fails: it went wrong",
            "helm upgrade fails",
        ),
        (
            with_hook(pod=DISK),
            ("hook", "pre-upgrade", "Job"),
            "while web has it",
            "helm upgrade fails unless the hook happens to get the same node",
        ),
    ],
)
def test_a_failure_of_helm_is_told_with_the_versions_that_have_it(web, failure, title, effect):
    (diagnosis,) = diagnose_install(failing(trial_of(web), "rollout", *failure))

    assert diagnosis.title.endswith(title)
    assert diagnosis.effect == effect


def test_a_hook_that_always_restarts_gets_another_policy():
    web = Web()
    spec = {"containers": [{"name": "seed", "image": "web:1"}]}
    web.objects.append(plain("Pod", "seed", hook="post-install") | {"spec": spec})

    (diagnosis,) = diagnose_install(
        failing(trial_of(web), "install", "hook", "post-install", "Pod")
    )

    assert diagnosis.fix.changes[0].document["spec"] == {"restartPolicy": "Never"}


@pytest.mark.parametrize(
    ("kind", "marks"),
    [
        ("ConfigMap", {HOOK: "pre-install,pre-upgrade", RESOURCE_POLICY: "keep"}),
        ("PersistentVolumeClaim", {HOOK: "pre-install"}),
    ],
)
def test_what_a_hook_needs_becomes_an_earlier_hook_but_only_once_if_it_has_data(kind, marks):
    trial = trial_of(with_hook())
    missing = tuple(trial.installation.release.of_kind(kind))

    (diagnosis,) = diagnose_install(
        failing(trial, "install", "hook", "pre-install", "Job", missing=missing)
    )

    assert annotations_in(diagnosis.fix) == [marks | {WEIGHT: "-1"}]
    assert diagnosis.effect == "helm install fails"


@pytest.mark.parametrize(
    ("more", "impacts", "events"),
    [
        ({"down": {"web": "it waits"}}, [], ["install"]),
        ({}, [stuck("drain"), outage("rollout")], ["drain"]),
    ],
)
def test_a_pod_misses_a_deleted_hook_when_it_next_starts(more, impacts, events):
    web = Web()
    web.container["envFrom"] = [{"secretRef": {"name": "key"}}]
    web.objects.append(
        plain("Secret", "key", hook="pre-install", hook_delete_policy="hook-succeeded")
    )

    diagnoses = [*diagnose_install(trial_of(web, *impacts, **more))]

    assert [diagnosis.event for diagnosis in diagnoses] == events
    assert annotations_in(diagnoses[0].fix) == [{HOOK: None}]


def test_a_pod_that_waits_for_a_later_hook_is_told_when_that_runs():
    web = Web()
    web.pod["initContainers"] = [{"name": "wait", "image": "wait:1", "args": ["job", "seed"]}]
    add_job(web, "seed", hook="post-install")

    (diagnosis,) = diagnose_install(trial_of(web))

    assert diagnosis.effect.endswith("as that hook runs only when all pods are ready")


def test_an_unused_claim_of_a_chart_has_no_pod_in_the_whole_installation():
    (web := Web()).add("v1", "PersistentVolumeClaim", CLAIM)

    (diagnosis,) = diagnose_install(trial_of(web))

    assert diagnosis.title.startswith("no pod of the installation uses")


def immutable(new, old, event, kind, *fields):
    trial = trial_of(new, old=old)
    before = trial.installation.lifecycle.previous or trial.installation.release.objects
    installed = deep_copy(next(obj for obj in before if obj["kind"] == kind))
    installed["spec"]["podManagementPolicy"] = "Parallel"  # as only the cluster has it
    failing(trial, event, "immutable", "upgrade", kind, fields=fields, old=installed)
    return next(diagnose_upgrades(trial))


def stateful(service_name="web", marks=()):
    web = Web()
    web.as_kind("StatefulSet")
    web.spec["serviceName"] = service_name
    annotate(web.workload, dict(marks))
    return web


@pytest.mark.parametrize(
    ("event", "marks", "title"),
    [
        (
            UPGRADE,
            {},
            "the upgrade changes spec.serviceName of StatefulSet web, which is immutable",
        ),
        (
            ROLLBACK,
            {},
            "the rollback changes spec.serviceName of StatefulSet web, which is immutable",
        ),
        (
            "rollout",
            {},
            (
                "spec.podManagementPolicy of StatefulSet web, which is immutable: the chart "
                "renders it differently each time"
            ),
        ),
        (
            UPGRADE,
            ARGO | {SYNC_OPTIONS: "Replace=true"},
            "immutable: Replace=true also drops the values that the cluster has set",
        ),
    ],
)
def test_an_immutable_spec_is_named_by_the_fields_in_which_the_two_versions_differ(
    event, marks, title
):
    assert immutable(
        stateful(marks=marks), stateful("old"), event, "StatefulSet", "spec"
    ).title.endswith(title)


@pytest.mark.parametrize(
    ("spec", "severity"), [({}, "broken"), ({"ttlSecondsAfterFinished": 9}, "advice")]
)
def test_a_changed_job_may_be_gone_if_it_has_a_time_to_live(spec, severity):
    add_job(web := Web(), "seed")
    web.objects[-1]["spec"] |= spec

    assert immutable(web, None, "rollout", "Job", "spec.template").severity == severity


@pytest.mark.parametrize(
    ("field", "severity"), [("volumeName", "advice"), ("volumeMode", "broken")]
)
def test_a_claim_may_be_bound_already_to_the_volume_that_it_now_names(field, severity):
    old, new = Web(), Web()
    for web in (old, new):
        web.mount("ReadWriteOnce")
    new.objects[-1]["spec"] |= {"volumeName": "disk", "volumeMode": "Block"}

    assert (
        immutable(new, old, UPGRADE, "PersistentVolumeClaim", f"spec.{field}").severity == severity
    )


def relabelled():
    web = versioned("2", "tier")
    web.service["selector"]["tier"] = web.budget["selector"]["matchLabels"]["tier"] = "2"
    return web


def test_the_patch_for_a_changed_selector_keeps_those_of_the_service_and_the_budget_too():
    new, old = relabelled(), Web()
    for web in (new, old):
        web.objects[2]["metadata"] = {"name": "budget"}

    diagnosis = immutable(new, old, UPGRADE, "Deployment", "spec.selector")

    labels = {"app": "web"}
    assert [change.document["spec"] for change in diagnosis.fix.changes] == [
        {
            "selector": {"matchLabels": labels, "$patch": "replace"},
            "template": {"metadata": {"labels": labels}},
        },
        {"selector": labels | {"tier": None}},
        {"selector": {"matchLabels": labels}},
    ]
    assert "and Service web selects none of the running pods" in diagnosis.effect


def test_no_patch_keeps_the_selector_of_a_service_that_is_new():
    del (old := Web()).objects[1]

    assert immutable(relabelled(), old, UPGRADE, "Deployment", "spec.selector").fix is None


def test_a_version_is_found_in_the_templates_of_claims_and_of_jobs():
    web, labels = stateful(), {"helm.sh/chart": "web-1.0.0"}
    web.spec["volumeClaimTemplates"] = [
        {"metadata": {"name": "data", "labels": labels}, "spec": CLAIM}
    ]
    add_job(web, "seed")
    web.objects[-1]["spec"]["template"]["metadata"] = {"labels": labels}

    assert [one.title for one in diagnose_upgrades(trial_of(web, kinds=["rollout"]))] == [
        "the immutable volumeClaimTemplates of web has the label helm.sh/chart",
        "the immutable template of Job seed has the label helm.sh/chart",
    ]


@pytest.mark.parametrize(("replicas", "causes"), [(2, []), (1, ["replicas-reset"])])
def test_replicas_do_not_reset_an_autoscaler_that_has_no_other_choice(replicas, causes):
    (web := Web()).autoscale(2)
    web.spec["replicas"], web.objects[-1]["spec"]["maxReplicas"] = replicas, 2

    assert [one.cause for one in diagnose_upgrades(trial_of(web, kinds=["rollout"]))] == causes


@pytest.mark.parametrize(("old", "has_fix"), [(None, True), (stateful(), False)])
def test_an_installed_stateful_set_cannot_be_patched_to_recover(old, has_fix):
    trial = trial_of(stateful(), Impact(event="bad-rollout", stays_broken=True), old=old)

    assert [(one.cause, bool(one.fix)) for one in diagnose_upgrades(trial)] == [
        ("no-recovery", has_fix)
    ]


def edited(**spec):
    web = Web()
    web.spec |= spec
    return web


def autoscaled():
    (web := Web()).autoscale(2)
    return web


def forced(service_name):
    return stateful(service_name, FLUX | {FLUX_FORCE: "enabled"})


def on_port(number):
    web = Web()
    web.container["ports"][0]["containerPort"] = web.service["ports"][0]["targetPort"] = number
    return web


def with_whole_selector():
    web = versioned("2", "tier")
    web.service["selector"]["tier"] = "2"
    return web


GAP = outage(UPGRADE, seconds=(Second(0, True, 1, 1),))


@pytest.mark.parametrize(
    ("old", "new", "impact", "titles"),
    [
        (edited(replicas=1), Web(), outage(ROLLBACK), ["a rollback brings back the old strategy"]),
        (Web(), Web(), outage(ROLLBACK), []),
        (edited(replicas=1), Web(), outage(UPGRADE), []),
        (
            Web(),
            autoscaled(),
            Impact(event=UPGRADE),
            ["the upgrade removes the replicas of web, which resets them from 2 to 1"],
        ),
        (edited(replicas=1), autoscaled(), Impact(event=UPGRADE), []),
        (forced("old"), forced("web"), GAP, ["web is replaced by force"]),
        (forced("web"), forced("web"), GAP, []),
        (on_port(81), on_port(82), GAP, ["the selector or the port of Service web changes"]),
        (edited(), with_whole_selector(), GAP, ["the selector or the port of Service web changes"]),
        (with_whole_selector(), Web(), GAP, []),
        (versioned("2", "tier"), with_whole_selector(), GAP, []),
    ],
)
def test_a_gap_is_blamed_on_the_difference_between_two_versions(old, new, impact, titles):
    found = [one.title for one in diagnose_upgrades(trial_of(new, impact, old=old))]

    assert len(found) == len(titles)
    assert all(map(str.startswith, found, titles, strict=True))


@pytest.mark.parametrize(("unending", "causes"), [(True, []), (False, ["no-overlap"])])
def test_the_lasting_outage_of_a_refused_upgrade_is_no_gap(unending, causes):
    trial = trial_of(with_whole_selector(), attrs.evolve(GAP, unending=unending), old=Web())
    failing(trial, UPGRADE, "immutable", "upgrade", "Deployment", fields=("spec.selector",))

    assert [one.cause for one in diagnose_upgrades(trial)] == ["immutable-field", *causes]


@pytest.mark.parametrize(
    ("kind", "is_mistake"), [("PersistentVolumeClaim", False), ("Deployment", True)]
)
def test_only_a_claim_that_no_rollback_can_shrink_is_a_choice(kind, is_mistake):
    (web := Web()).mount("ReadWriteMany")
    trial = failing(trial_of(web), ROLLBACK, "immutable", "rollback", kind, fields=("spec.x",))

    assert [one.is_mistake for one in findings_of(trial, Limits()).values()] == [is_mistake]


def needing_key(*objects):
    web = Web()
    web.container["envFrom"] = [{"secretRef": {"name": "key"}}]
    web.objects += objects
    return web


def test_a_rollback_that_is_stuck_without_a_deleted_object_is_a_part_of_that_finding():
    trial = trial_of(
        needing_key(), stuck(UPGRADE), stuck(ROLLBACK), old=needing_key(plain("Secret", "key"))
    )

    (finding,) = findings_of(trial, Limits()).values()

    assert (finding.cause, finding.events) == ("deleted-object", [UPGRADE, ROLLBACK])


def losses(old, new):
    return [*losses_between(*(installation_of(web.objects).release for web in (old, new)), UPGRADE)]


@pytest.mark.parametrize(
    ("heirs", "why"),
    [
        (
            [],
            (
                "is not rendered for the upgrade, and the installed one lacks the annotation "
                f"{RESOURCE_POLICY}: keep"
            ),
        ),
        (
            [plain("Secret", "key", hook="pre-upgrade")],
            f"has become a hook, which lacks the annotation {RESOURCE_POLICY}: keep",
        ),
    ],
)
def test_a_deleted_object_is_told_with_the_annotation_that_would_keep_it(heirs, why):
    (loss,) = losses(needing_key(plain("Secret", "key")), needing_key(*heirs))

    assert loss.effect == f"new pods cannot start: Secret key {why}"


@pytest.mark.parametrize(("verb", "severity"), [("create", "advice"), ("get", "broken")])
def test_a_job_can_make_a_deleted_secret_again_only_with_the_right_to(verb, severity):
    rules = [{"apiGroups": [""], "resources": ["secrets"], "verbs": [verb]}]
    new = needing_key(
        plain("Role", "maker") | {"apiVersion": "rbac.authorization.k8s.io/v1", "rules": rules}
    )
    add_job(new, "maker", "key")

    assert [loss.severity for loss in losses(needing_key(plain("Secret", "key")), new)] == [
        severity
    ]


def test_a_claim_that_is_a_hook_of_upgrades_loses_its_data_each_time():
    (web := Web()).mount("ReadWriteOnce")
    annotate(web.objects[-1], {HOOK: "pre-install,pre-upgrade"})

    assert [loss.effect for loss in losses(web, web)] == ["all that it contains is lost"]


def with_ports(*protocols, marks=()):
    web = Web()
    web.service["ports"] = [
        {"name": name.lower(), "port": 53, "protocol": name} for name in protocols
    ]
    annotate(web.objects[1], dict(marks))
    return web


@pytest.mark.parametrize(
    ("protocols", "marks", "found"),
    [
        (["UDP"], {}, [("broken", "Helm 3")]),
        (["TCP"], {}, [("advice", "Helm 3")]),
        (["UDP"], ARGO, [("broken", "Argo CD's client-side apply")]),
        (["UDP"], FLUX, []),
    ],
)
def test_a_merge_on_the_client_confuses_the_ports_of_one_number(
    protocols, marks, found, monkeypatch
):
    monkeypatch.setattr(
        "kactors.resilience.diagnosis.upgrade_losses.severity_with_helm", lambda _: "broken"
    )

    lost = losses(with_ports("TCP", "UDP"), with_ports(*protocols, marks=marks))

    assert [(loss.severity, loss.effect.partition(" cannot tell")[0]) for loss in lost] == found


@pytest.mark.parametrize(
    ("spec", "effect"),
    [
        ({}, "its pods start with empty disks"),
        ({"storageClassName": "local"}, "its pods lack their data, unless"),
    ],
)
def test_a_new_claim_is_surely_empty_unless_a_volume_of_the_release_fits_it(spec, effect):
    old, new = with_data(), with_data("renamed", **spec)
    volume = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]}
    new.add(
        "v1",
        "PersistentVolume",
        volume | {"storageClassName": "local", "nfs": {"server": "a", "path": "/"}},
    )

    assert [loss.effect.startswith(effect) for loss in losses(old, new)] == [True]


@pytest.mark.parametrize(("kinds", "count"), [(["rollout"], 1), ([], 0)])
def test_what_is_known_of_an_event_in_advance_is_reported_if_that_is_run(kinds, count):
    known = Diagnosis(Severity.ADVICE, Cause.REFUSED, "known", Web().workload, event="rollout")
    installation = attrs.evolve(
        installation_of(Web().objects), lifecycle=Lifecycle(diagnoses=[known])
    )

    assert [*diagnose_upgrades(Trial(installation, kinds))] == [known] * count
