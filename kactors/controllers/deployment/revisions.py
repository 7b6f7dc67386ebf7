"""The revisions of a Deployment: ReplicaSets by template, with their numbers and annotations.

Source: kubernetes pkg/controller/deployment/util/deployment_util.go, sync.go
(getNewReplicaSet, SetNewReplicaSetAnnotations).
"""

import re
from collections.abc import Iterable, Sequence
from typing import Final

from kactors.api.meta import (
    annotations_of,
    controller_ref,
    creation_time_of,
    labels_of,
    name_of,
    namespace_of,
)
from kactors.api.objects import Object, deep_copy, field, replaced, without
from kactors.api.schema.notation import in_notation_of
from kactors.controllers.deployment.rolling import Limits, SetCount
from kactors.controllers.history import compute_hash, same_template
from kactors.interpreter import classes

HASH_LABEL: Final = "pod-template-hash"
REVISION: Final = "deployment.kubernetes.io/revision"
HISTORY: Final = "deployment.kubernetes.io/revision-history"
DESIRED: Final = "deployment.kubernetes.io/desired-replicas"
MAX: Final = "deployment.kubernetes.io/max-replicas"
ROLLBACK_TO: Final = "deprecated.deployment.rollback.to"


_NAME_MAX: Final = 253
_NOT_COPIED: Final = (
    "kubectl.kubernetes.io/last-applied-configuration",
    REVISION,
    HISTORY,
    DESIRED,
    MAX,
    ROLLBACK_TO,
)


def _int_or_zero(text: str | None) -> int:
    try:
        return int(text or 0)
    except ValueError:
        return 0


def revision_of_set(replica_set: Object) -> int:
    """Return the revision number of a ReplicaSet; 0 if it has none."""
    return _int_or_zero(annotations_of(replica_set).get(REVISION))


def max_revision(sets: Iterable[Object]) -> int:
    """Return the highest revision number; 0 if there is none."""
    return max((revision_of_set(replica_set) for replica_set in sets), default=0)


def count_of(replica_set: Object) -> SetCount:
    """Return the counts of a ReplicaSet that rolling updates are based on."""
    return SetCount(
        name=name_of(replica_set),
        created_ns=creation_time_of(replica_set),
        replicas=field(replica_set, "spec", "replicas", default=1),
        available=field(replica_set, "status", "availableReplicas", default=0),
        max_replicas=_int_or_zero(annotations_of(replica_set).get(MAX)),
    )


def equal_ignoring_hash(template: Object, other: Object) -> bool:
    """Return whether two templates are equal but for the label with their hash."""
    return _tidy(_without_hash(template)) == _tidy(_without_hash(other))


def _without_hash(template: Object) -> Object:
    return without(template, "metadata", "labels", HASH_LABEL)


def _tidy(template: Object) -> Object:
    """Return the template without empty metadata, such as no labels or a null creation time."""
    metadata = {key: value for key, value in (template.get("metadata") or {}).items() if value}
    return {**template, "metadata": metadata}


def find_new_set(deployment: Object, sets: Sequence[Object]) -> Object | None:
    """Return the ReplicaSet with the Deployment's present template; of several, the oldest."""
    template = deployment["spec"]["template"]
    oldest_first = sorted(
        sets, key=lambda candidate: (creation_time_of(candidate), name_of(candidate))
    )
    for replica_set in oldest_first:
        if equal_ignoring_hash(replica_set["spec"]["template"], template):
            return replica_set
    wanted = _tidy(_without_hash(template))
    for replica_set in oldest_first:  # it may have another notation, or another release's defaults
        stored = _tidy(_without_hash(replica_set["spec"]["template"]))
        if same_template(in_notation_of(wanted, stored, "@core.v1.PodTemplateSpec"), wanted):
            return replica_set
    return None


def new_replica_set(deployment: Object, revision: int, limits: Limits, replicas: int) -> Object:
    """Return a new ReplicaSet for the Deployment's present template.

    Its name contains a hash of the template, so a second creation fails because the first one
    exists.
    """
    spec = deployment["spec"]
    digest = compute_hash(spec["template"], field(deployment, "status", "collisionCount"))
    template = deep_copy(spec["template"])
    labels = {**labels_of(template), HASH_LABEL: digest}
    template["metadata"] = {**(template.get("metadata") or {}), "labels": labels}
    selector = deep_copy(spec["selector"])
    selector["matchLabels"] = {**(selector.get("matchLabels") or {}), HASH_LABEL: digest}
    annotations = (
        _copied_annotations(deployment) | _replica_annotations(limits) | {REVISION: str(revision)}
    )
    min_ready = spec.get("minReadySeconds")
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"{name_of(deployment)[: _NAME_MAX - 1 - len(digest)]}-{digest}",
            "namespace": namespace_of(deployment),
            "labels": dict(labels),
            "annotations": annotations,
            "ownerReferences": [controller_ref(deployment)],
        },
        "spec": {
            "replicas": replicas,
            "selector": selector,
            "template": template,
            **({"minReadySeconds": min_ready} if min_ready else {}),
        },
    }


def _copied_annotations(deployment: Object) -> dict[str, str]:
    return {
        key: value for key, value in annotations_of(deployment).items() if key not in _NOT_COPIED
    }


def _replica_annotations(limits: Limits) -> dict[str, str]:
    return {DESIRED: str(limits.desired), MAX: str(limits.most)}


def with_counts(replica_set: Object, limits: Limits, replicas: int) -> Object:
    """Return the ReplicaSet with new replicas, and the annotations for proportional scaling."""
    annotations = {**annotations_of(replica_set), **_replica_annotations(limits)}
    scaled = replaced(replica_set, annotations, "metadata", "annotations")
    return replaced(scaled, replicas, "spec", "replicas")


def with_revision(deployment: Object, replica_set: Object, revision: int) -> Object:
    """Return the new ReplicaSet with the Deployment's annotations and its revision number.

    It gets the Deployment's annotations, the revision if its own is lower, and a list of its
    earlier revisions. If nothing changes, the same object is returned.
    """
    old = annotations_of(replica_set)
    annotations = {**old, **_copied_annotations(deployment)}
    had = revision_of_set(replica_set)
    if had < revision:
        annotations[REVISION] = str(revision)
        if had:
            earlier = [entry for entry in old.get(HISTORY, "").split(",") if entry]
            annotations[HISTORY] = ",".join([*earlier, str(had)])
    min_ready = deployment["spec"].get("minReadySeconds", 0)
    result = replica_set
    if annotations != old:
        result = replaced(result, annotations, "metadata", "annotations")
    if min_ready != field(replica_set, "spec", "minReadySeconds", default=0):
        result = replaced(result, min_ready, "spec", "minReadySeconds")
    return result


@classes.frozen
class Rollback:
    """The result of a rollback request.

    A client that undoes a rollout writes the old template itself. Here is the older way, an
    annotation that names a revision, which upstream still honours.

    Source: kubernetes pkg/controller/deployment/rollback.go.

    Attributes:
        deployment: the Deployment without the rollback request, and with the earlier template if it
            exists.
        reason: the reason of the event.
        message: the message of the event.
    """

    deployment: Object
    reason: str
    message: str

    @property
    def done(self) -> bool:
        """Return whether the template has changed."""
        return self.reason == "DeploymentRollback"


def rollback(deployment: Object, sets: Sequence[Object]) -> Rollback | None:
    """Return the result of the Deployment's rollback request; ``None`` without one.

    Revision 0 means the one before the latest. A malformed request is ignored, and that of a paused
    Deployment waits.
    """
    text = annotations_of(deployment).get(ROLLBACK_TO, "")
    if not re.fullmatch("[-+]?[0-9]{1,18}", text) or field(deployment, "spec", "paused"):
        return None
    satisfied = without(deployment, "metadata", "annotations", ROLLBACK_TO)
    new = find_new_set(deployment, sets)
    revision = int(text) or max_revision(old for old in sets if old is not new)
    for replica_set in sets:
        if revision and revision_of_set(replica_set) == revision:
            return _roll_back_to(satisfied, replica_set, revision)
    missing = "the revision to rollback to" if revision else "last revision"
    return Rollback(satisfied, "DeploymentRollbackRevisionNotFound", f"Unable to find {missing}.")


def _roll_back_to(deployment: Object, replica_set: Object, revision: int) -> Rollback:
    name, template = name_of(deployment), replica_set["spec"]["template"]
    if equal_ignoring_hash(deployment["spec"]["template"], template):
        message = f'The rollback revision contains the same template as current deployment "{name}"'
        return Rollback(deployment, "DeploymentRollbackTemplateUnchanged", message)
    earlier = deep_copy(template)
    labels = {key: value for key, value in labels_of(earlier).items() if key != HASH_LABEL}
    earlier["metadata"] = {**earlier["metadata"], "labels": labels}
    own = {key: value for key, value in annotations_of(deployment).items() if key in _NOT_COPIED}
    annotations = own | _copied_annotations(replica_set)
    deployment = replaced(deployment, annotations, "metadata", "annotations")
    return Rollback(
        replaced(deployment, earlier, "spec", "template"),
        "DeploymentRollback",
        f'Rolled back deployment "{name}" to revision {revision}',
    )
