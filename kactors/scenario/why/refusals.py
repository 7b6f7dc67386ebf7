"""Explains the refusals of the API by the objects that its messages name."""

import re
from collections import Counter
from collections.abc import Iterator
from math import inf
from typing import Final

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    is_being_deleted,
    kind_of,
    labels_of,
    name_of,
    namespace_of,
    owners_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.scenario.places import Keys
from kactors.scenario.why.explanation import Cause
from kactors.scenario.why.objects import absence, key_of, workload_of
from kactors.scenario.why.records import Key, Records
from kactors.scenario.why.settings import by_field, container_path

_ENFORCE: Final = "pod-security.kubernetes.io/enforce"
_WEBHOOKS: Final = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")
#: The messages about an object that a pod lacks, with its resource and the field that names it.
_MISSING: Final = (
    (r'serviceaccount "(.+?)" not found', "serviceaccounts", "serviceAccountName"),
    (r"no PriorityClass with name (\S+) was found", "priorityclasses", "priorityClassName"),
    (r'RuntimeClass "(.+?)" not found', "runtimeclasses", "runtimeClassName"),
)


def not_created(records: Records, namespace: str, name: str, at_s: float = inf) -> Cause | None:
    """Return why pods of a workload were not created; None if none was refused."""
    for kind in ("ReplicaSet", "StatefulSet", "DaemonSet", "Job", "ReplicationController"):
        for owner in records.objects(f"{kind.lower()}s", namespace, at_s):
            names = (name_of(owner), *(reference["name"] for reference in owners_of(owner)))
            key = (kind, namespace, names[0])
            if name not in names or not records.has_event(key, "FailedCreate"):
                continue
            events = [
                event
                for event in records.events(*key)
                if event.reason in {"FailedCreate", "SuccessfulCreate"} and event.at_s <= at_s
            ]
            if events and events[-1].reason == "FailedCreate" and _lacks_pods(records, owner, at_s):
                message = events[-1].message.removeprefix("(combined from similar events): ")
                text = f"{kind} {names[0]} could not create a pod: {message}"
                pod = _pod_of(owner)
                return refusal(
                    records, Cause(None, text, "event FailedCreate"), pod, events[-1].at_s
                )
    return None


def refusal_text(records: Records, namespace: str, name: str) -> str:
    """Return the message of `not_created`; empty if no pod was refused."""
    cause = not_created(records, namespace, name)
    return "" if cause is None else cause.text


def _lacks_pods(records: Records, owner: Object, at_s: float) -> bool:
    """Return whether a workload has fewer pods than replicas; True for kinds without replicas."""
    pods = records.objects("pods", namespace_of(owner), at_s)
    active = (pod for pod in pods if not is_being_deleted(pod) and not is_terminal(pod))
    uids = [reference["uid"] for pod in active for reference in owners_of(pod)]
    return bool(uids.count(uid_of(owner)) < field(owner, "spec", "replicas", default=inf))


def _pod_of(owner: Object) -> Object:
    """Return a pod as a controller would create it."""
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    reference |= {"name": name_of(owner), "uid": uid_of(owner), "controller": True}
    metadata = {"namespace": namespace_of(owner), "name": "", "ownerReferences": [reference]}
    return {"kind": "Pod", "metadata": metadata, "spec": owner["spec"]["template"]["spec"]}


def refusal(records: Records, cause: Cause, obj: Object, at_s: float) -> Cause:
    """Return the API's refusal of an object, with the fields behind the message in its text."""
    namespace = namespace_of(obj)
    for pattern, resource, name in _MISSING:
        if kind_of(obj) == "Pod" and (match := re.search(pattern, cause.text)):
            key = (resource, namespace if resource == "serviceaccounts" else "", match[1])
            cause = attrs.evolve(cause, cause=absence(records, key, at_s))
            advice = "" if cause.cause else f"create {match[1]}, or name another one"
            return by_field(records, cause, obj, ("spec", name), at_s, advice)
    for rule, path, advice in _rules(records, cause.text, namespace, at_s):
        cause = by_field(records, cause, rule, path, at_s, advice)
    if kind_of(obj) != "Pod":
        return cause
    named = re.search(r'(?:must specify \S+ for: |containers? ")([\w-]+)', cause.text)
    container = container_path(obj, named[1] if named else "")
    if "violates PodSecurity" in cause.text:
        advice = "set what the message lists"
        return by_field(records, cause, obj, (*container, "securityContext"), at_s, advice)
    if re.search("must specify|usage per|request ratio per", cause.text):
        return by_field(records, cause, obj, (*container, "resources"), at_s, "make them comply")
    return cause


def _replicas_under(records: Records, budget: Object, at_s: float) -> int:
    """Return the number of pods that the workloads of a PodDisruptionBudget should have."""
    selector = LabelSelector.from_object(budget["spec"].get("selector"))
    replicas: Counter[Key] = Counter()
    for pod in records.objects("pods", namespace_of(budget), at_s):
        if selector.matches(labels_of(pod)) and not is_terminal(pod):
            workload = workload_of(records, pod, at_s)
            key = key_of(workload)
            replicas[key] = workload["spec"].get("replicas", replicas[key] + 1)
    return replicas.total()


def _rules(
    records: Records, message: str, namespace: str, at_s: float
) -> Iterator[tuple[Object, Keys, str]]:
    """Yield the objects whose rules a message cites, each with the field and how to change it."""

    def named(resource: str, pattern: str, namespace: str = "") -> Object:
        match = re.search(pattern, message)
        return records.state(resource, namespace, match[1], at_s) if match else {}

    if quota := named("resourcequotas", r"quota: ([\w.-]+)", namespace):
        yield quota, ("spec", "hard"), "leave room for the pods, also during a rollout"
    if budget := named("poddisruptionbudgets", r"disruption budget (\S+)", namespace):
        key = "minAvailable" if "minAvailable" in budget["spec"] else "maxUnavailable"
        # A budget with room for an eviction is not at fault while some of its pods are not ready.
        needed = re.search(r"needs (\d+) healthy", message)
        has_room = needed is not None and int(needed[1]) < _replicas_under(records, budget, at_s)
        is_innocent = has_room or "being processed" in message
        advice = "" if is_innocent else "let it allow an eviction, or run more replicas"
        yield budget, ("spec", key), advice
    if policy := named("validatingadmissionpolicies", r"ValidatingAdmissionPolicy '(.+?)'"):
        yield policy, ("spec", "validations"), "let it admit the object, or make that comply"
    if "violates PodSecurity" in message:
        labels = ("metadata", "labels", _ENFORCE)
        yield records.state("namespaces", "", namespace, at_s), labels, "enforce a lower level"
    if rule := re.search(
        r"(?:(max|min)imum (\S+) usage|(\S+) max limit to request ratio) per (\w+)", message
    ):
        part, resource = rule[1] or "maxLimitRequestRatio", rule[2] or rule[3]
        for limits in records.objects("limitranges", namespace, at_s):
            for index, limit in enumerate(field(limits, "spec", "limits", default=())):
                bound = field(limit, part, resource)
                if limit["type"] == rule[4] and f"{rule[0]} is {bound}" in message:
                    yield limits, ("spec", "limits", index, part), "let it admit the pods"
    if called := re.search(r'webhook "(.+?)"', message):
        is_down = "failed calling" in message
        advice = "make its server answer, or use Ignore" if is_down else "let it spare the object"
        for configuration in (one for kind in _WEBHOOKS for one in records.objects(kind, "", at_s)):
            for index, webhook in enumerate(configuration.get("webhooks") or ()):
                if webhook["name"] == called[1]:
                    key = "failurePolicy" if is_down else "rules"
                    yield configuration, ("webhooks", index, key), advice
