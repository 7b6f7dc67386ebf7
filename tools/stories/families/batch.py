"""Stories of Jobs and CronJobs."""

from itertools import count

from kactors.api.objects import Object
from tools.stories.actions import (
    APP,
    LONG,
    Steps,
    action,
    advance,
    apply,
    budget,
    cascade,
    create,
    delete,
    forbid_pods,
    kubelet,
    node,
    patch,
    pod_spec,
    template_of,
)
from tools.stories.dice import Dice


def _job_spec(dice: Dice, restart_policy: str) -> Object:
    spec = {
        "template": template_of(pod_spec(restartPolicy=restart_policy)),
        "parallelism": dice.one(1, 2, 3),
        **dice.some(0.7, completions=dice.one(2, 4, 6), backoffLimit=dice.one(0, 2, 4)),
        **dice.some(0.15, suspend=True, ttlSecondsAfterFinished=0, podReplacementPolicy="Failed"),
    }
    if dice.chance(0.5):
        rule = dice.one(
            {"succeededCount": 2},
            {"succeededIndexes": "0"},
            {"succeededIndexes": "1-2", "succeededCount": 1},
        )
        spec |= {"completionMode": "Indexed", "completions": dice.one(3, 5)}
        spec |= dice.some(successPolicy={"rules": [rule]})
        if restart_policy == "Never" and dice.chance(0.5):
            spec |= {"backoffLimitPerIndex": dice.one(0, 1), **dice.some(maxFailedIndexes=1)}
    if restart_policy == "Never" and dice.chance(0.5):
        counting = "FailIndex" if "backoffLimitPerIndex" in spec else "Count"
        codes = {"operator": dice.one("In", "In", "NotIn"), "values": [42]}
        disrupted = {"type": "DisruptionTarget", "status": "True"}
        rules = [
            {"action": "Ignore", "onPodConditions": [disrupted]},
            {"action": dice.one("FailJob", "Ignore", counting), "onExitCodes": codes},
        ]
        spec["podFailurePolicy"] = {"rules": rules}
    return spec


def job(dice: Dice) -> Steps:
    """The pods of a Job succeed, fail and are evicted, while it is suspended and resized."""
    restart_policy = dice.one("Never", "Never", "OnFailure")
    spec = _job_spec(dice, restart_policy)
    yield node(0)
    yield apply("jobs", spec=spec)
    is_suspended = "suspend" in spec
    while True:
        if dice.chance(0.04):
            yield from (cascade(dice, "jobs"), advance(), apply("jobs", spec=spec))
            is_suspended = "suspend" in spec
        pod, size = dice.pick("live"), dice.one(*range(5))
        failure = dice.one("exit 1", "exit 42") if restart_policy == "Never" else "restart"
        removal = dice.one(delete("pods", pod), action("evict", "pods", pod))
        resized = {"parallelism": size, **dice.some(completions=size)}
        if "completionMode" in spec and "completions" not in resized:
            # Which indexes are surplus would depend on the second in which each pod was created.
            resized["parallelism"] = dice.one(0, 5)
        toggle = patch("jobs", spec={"suspend": not is_suspended})
        step = dice.weighted(
            (4, advance()),
            (1, kubelet("ready", dice.pick("unready"))),
            (4, kubelet("exit 0", pod)),
            (1, kubelet("exit 0", dice.pick("leaving"))),
            (3, kubelet(failure, pod)),
            (2, [kubelet("unready", pod), removal]),  # unready for a day, so no backoff is left
            (0.5, delete("pods", dice.pick("ended"))),
            (20 if is_suspended else 1, toggle),
            (0.4, patch("jobs", spec={"activeDeadlineSeconds": 1})),
            (1.5, patch("jobs", spec=resized)),
            (0.7, patch("jobs", spec={dice.one("backoffLimit", "completions"): size})),
            (0.4, budget(dice)),
            (0.2, forbid_pods()),
        )
        is_suspended ^= step is toggle
        # Little can happen to a Job that has ended. For any other, these actions have no effect.
        rerun = [
            delete("jobs", dice.pick("ended"), propagationPolicy="Background"),
            create("jobs", "web", spec=spec | {"suspend": is_suspended}),
        ]
        yield (step if isinstance(step, list) else [step]) + dice.one(rerun, rerun, [])


def cronjob(dice: Dice) -> Steps:
    """A CronJob becomes due while its earlier Jobs run, end or are deleted.

    No story waits for the clock. The schedule names a minute of February 29, and the status says
    that the last run was before that. Each change to a later minute then makes one run due.
    """

    def options() -> Object:
        return dice.some(
            0.5,
            concurrencyPolicy=dice.one("Allow", "Forbid", "Replace"),
            successfulJobsHistoryLimit=dice.one(0, 1, 2),
            failedJobsHistoryLimit=dice.one(0, 1),
        ) | dice.some(0.15, startingDeadlineSeconds=dice.one(LONG, 10**9, 10**9))

    job_spec = {"template": template_of(pod_spec(restartPolicy="Never")), "backoffLimit": 0}
    template = {"spec": job_spec, **dice.some(metadata={"labels": APP, "annotations": {"a": "b"}})}
    spec = {"schedule": "0 12 29 2 *", "jobTemplate": template, **options()}
    spec |= dice.some(timeZone=dice.one("Etc/UTC", "Asia/Tokyo"))
    yield [node(0), create("cronjobs", "cron", spec=spec)]
    yield patch(
        "cronjobs", "cron", sub="status", status={"lastScheduleTime": "2024-01-01T00:00:00Z"}
    )
    for minute in count(1):
        odd = dice.one("@every 0s", "@every  1m", "+5 * * * *", "5-1 * * * *", "*/0 * * * *")
        due = [
            patch("cronjobs", "cron", spec={"schedule": f"{minute % 60} 12 29 2 *"}),
            # After a change of the schedule alone, the controller sleeps until the next run.
            patch("cronjobs", "cron", metadata={"annotations": {"run": str(minute)}}),
        ]
        yield dice.weighted(
            (7, due),
            (6, kubelet(dice.one("exit 0", "exit 0", "exit 1"), dice.pick("live"))),
            (2, advance()),
            (1, patch("cronjobs", "cron", spec={"schedule": odd}) | {"query": {"dryRun": "All"}}),
            (2, patch("cronjobs", "cron", spec=options())),
            (1.5, patch("cronjobs", "cron", spec={"suspend": dice.chance(0.4)})),
            (1, cascade(dice, "jobs", dice.pick())),
            (minute > 8, cascade(dice, "cronjobs", "cron")),
        )
