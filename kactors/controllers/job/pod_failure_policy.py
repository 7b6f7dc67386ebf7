"""Pod failure policy: the consequence that a failed pod has for its Job.

Source: kubernetes pkg/controller/job/pod_failure_policy.go.
"""

from collections.abc import Sequence

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.interpreter import classes


@classes.frozen
class PolicyVerdict:
    """The effect of a pod's failure, according to the pod failure policy.

    Attributes:
        action: the action of the first matching rule; empty if none matches.
        message: the message of the Job's failure, if this pod ends the Job.
    """

    action: str = ""
    message: str = ""

    @property
    def counts(self) -> bool:
        """Return whether the failure counts towards the limits."""
        return self.action != "Ignore"


def match_pod_failure_policy(job: Object, pod: Object) -> PolicyVerdict:
    """Return the verdict of a Job's ``spec.podFailurePolicy`` on a failed pod."""
    for index, rule in enumerate(field(job, "spec", "podFailurePolicy", "rules", default=())):
        action = rule["action"]
        if codes := rule.get("onExitCodes"):
            container = _exited(pod, codes)
            if container is None:
                continue
            code = container["state"]["terminated"]["exitCode"]
            cause = (
                f"Container {container['name']} for pod {namespace_of(pod)}/{name_of(pod)} failed "
                f"with exit code {code}"
            )
        else:
            condition = _matching_condition_type(pod, rule.get("onPodConditions") or ())
            if condition is None:
                continue
            cause = f"Pod {namespace_of(pod)}/{name_of(pod)} has condition {condition}"
        message = f"{cause} matching {action} rule at index {index}" if action == "FailJob" else ""
        return PolicyVerdict(action, message)
    return PolicyVerdict()


def _exited(pod: Object, wanted: Object) -> Object | None:
    """Return the status of the first container whose exit code matches a rule."""
    for key in ("containerStatuses", "initContainerStatuses"):
        for status in field(pod, "status", key, default=()):
            code = field(status, "state", "terminated", "exitCode", default=0)
            if not code or wanted.get("containerName") not in {None, status["name"]}:
                continue
            if (code in wanted["values"]) == (wanted["operator"] == "In"):
                matching: Object = status
                return matching
    return None


def _matching_condition_type(pod: Object, patterns: Sequence[Object]) -> str | None:
    for condition in field(pod, "status", "conditions", default=()):
        for pattern in patterns:
            status = pattern.get("status") or "True"
            if (condition["type"], condition["status"]) == (pattern["type"], status):
                kind: str = condition["type"]
                return kind
    return None
