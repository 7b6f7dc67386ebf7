"""Kinds of the group ``apps``, and the older ReplicationController with its PodTemplate.

Source: kubernetes pkg/registry/core/{replicationcontroller,podtemplate}/strategy.go,
pkg/apis/core/v1/defaults.go: SetDefaults_ReplicationController.
"""

import re

from kactors.api.defaults import default_claim, default_template, fill, part
from kactors.api.features import enabled
from kactors.api.kinds.entry import served
from kactors.api.meta import annotations_of, labels_of
from kactors.api.names import is_dns1123_label
from kactors.api.objects import Object, field
from kactors.api.resource import text_at
from kactors.api.strategy import GarbageCollection, Rules, Strategy
from kactors.api.validation.pod_warnings import (
    daemon_set_warnings,
    pod_template_warnings,
    stateful_set_warnings,
    workload_warnings,
)
from kactors.api.validation.stateful_sets import (
    validate_controller_revision,
    validate_controller_revision_update,
    validate_stateful_set,
    validate_stateful_set_update,
)
from kactors.api.validation.workloads import (
    validate_daemon_set,
    validate_daemon_set_status,
    validate_daemon_set_update,
    validate_deployment,
    validate_deployment_status,
    validate_deployment_update,
    validate_pod_template,
    validate_pod_template_update,
    validate_replica_set,
    validate_replica_set_status,
    validate_replica_set_update,
    validate_replication_controller_create,
    validate_replication_controller_update,
    validate_stateful_set_status,
)


class DeploymentStrategy(Strategy):
    """The rules of Deployments, which replace ReplicaSets step by step."""

    rules = Rules(
        validate_deployment,
        validate_deployment_update,
        validate_deployment_status,
        warnings=workload_warnings,
    )
    pod_spec = ("spec", "template", "spec")
    has_generation = True

    def default(self, obj: Object) -> None:
        """Set one replica, and rolling updates of a quarter of the pods at a time."""
        spec = part(obj, "spec")
        update = part(spec, "strategy")
        fill(update, type="RollingUpdate")
        if update["type"] == "RollingUpdate":
            fill(part(update, "rollingUpdate"), maxUnavailable="25%", maxSurge="25%")
        fill(spec, replicas=1, revisionHistoryLimit=10, progressDeadlineSeconds=600)
        default_template(spec)

    def count_generation(self, new: Object, old: Object) -> None:
        """Increment the generation when annotations change, too: they may describe the rollout."""
        super().count_generation(new, old)
        if new.get("spec") == old.get("spec") and annotations_of(new) != annotations_of(old):
            new["metadata"]["generation"] += 1

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Keep spec and labels in an update of the status."""
        super().prepare_for_status_update(new, old)
        meta = part(new, "metadata")
        meta.pop("labels", None)
        if labels := labels_of(old):
            meta["labels"] = dict(labels)


DEPLOYMENT = served(
    "apps/v1 deployments", DeploymentStrategy(), short_names=("deploy",), categories=("all",)
)


class ReplicaSetStrategy(Strategy):
    """The rules of ReplicaSets, which keep a number of equal pods.

    Source: kubernetes pkg/registry/apps/replicaset/strategy.go.
    """

    rules = Rules(
        validate_replica_set,
        validate_replica_set_update,
        validate_replica_set_status,
        warnings=workload_warnings,
    )
    pod_spec = ("spec", "template", "spec")
    has_generation = True

    def default(self, obj: Object) -> None:
        """Set the defaults: one replica, and those of the template."""
        spec = part(obj, "spec")
        fill(spec, replicas=1)
        default_template(spec)


REPLICA_SET = served(
    "apps/v1 replicasets", ReplicaSetStrategy(), short_names=("rs",), categories=("all",)
)


class StatefulSetStrategy(Strategy):
    """The rules of StatefulSets, whose pods have identities and start in order.

    Source: kubernetes pkg/registry/apps/statefulset/strategy.go.
    """

    rules = Rules(
        validate_stateful_set,
        validate_stateful_set_update,
        validate_stateful_set_status,
        name=is_dns1123_label,
        warnings=stateful_set_warnings,
    )
    pod_spec = ("spec", "template", "spec")
    has_generation = True
    newer_fields = (
        ("spec.updateStrategy.rollingUpdate.maxUnavailable", "MaxUnavailableStatefulSet"),
    )

    def default(self, obj: Object) -> None:
        """Set one replica, ordered pod management, and the retention of claims."""
        spec = part(obj, "spec")
        update = part(spec, "updateStrategy")
        if not update.get("type"):
            part(update, "rollingUpdate")
        fill(update, type="RollingUpdate")
        if update["type"] == "RollingUpdate" and "rollingUpdate" in update:
            fill(update["rollingUpdate"], partition=0)
            if enabled("MaxUnavailableStatefulSet", self.minor):
                fill(update["rollingUpdate"], maxUnavailable=1)
        fill(spec, podManagementPolicy="OrderedReady", replicas=1, revisionHistoryLimit=10)
        retention = part(spec, "persistentVolumeClaimRetentionPolicy")
        fill(retention, whenDeleted="Retain", whenScaled="Retain")
        default_template(spec)
        for claim in spec.get("volumeClaimTemplates") or ():
            claim.update(apiVersion="v1", kind="PersistentVolumeClaim")
            default_claim(claim)


STATEFUL_SET = served(
    "apps/v1 statefulsets", StatefulSetStrategy(), short_names=("sts",), categories=("all",)
)


TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
"""The annotation that counts changes of the template."""


class DaemonSetStrategy(Strategy):
    """The rules of DaemonSets, which run a pod on each suitable node.

    Source: kubernetes pkg/registry/apps/daemonset/strategy.go.
    """

    rules = Rules(
        validate_daemon_set,
        validate_daemon_set_update,
        validate_daemon_set_status,
        warnings=daemon_set_warnings,
    )
    pod_spec = ("spec", "template", "spec")
    has_generation = True

    def default(self, obj: Object) -> None:
        """Set rolling updates of one node at a time."""
        spec = part(obj, "spec")
        update = part(spec, "updateStrategy")
        fill(update, type="RollingUpdate")
        if update["type"] == "RollingUpdate":
            fill(part(update, "rollingUpdate"), maxUnavailable=1, maxSurge=0)
        fill(spec, revisionHistoryLimit=10)
        default_template(spec)
        annotations = part(part(obj, "metadata"), "annotations")
        annotations.setdefault(TEMPLATE_GENERATION, "0")

    def prepare_for_create(self, obj: Object) -> None:
        """Set the template generation, a field of the older version."""
        super().prepare_for_create(obj)
        given = annotations_of(obj).get(TEMPLATE_GENERATION, "")
        if not re.fullmatch("[1-9][0-9]{0,17}", given):
            part(part(obj, "metadata"), "annotations")[TEMPLATE_GENERATION] = "1"

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Keep the template generation, which upstream holds in the spec."""
        super().prepare_for_status_update(new, old)
        if before := annotations_of(old).get(TEMPLATE_GENERATION):
            part(part(new, "metadata"), "annotations")[TEMPLATE_GENERATION] = before

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Increment the template generation when the template changes."""
        super().prepare_for_update(new, old)
        before = int(annotations_of(old).get(TEMPLATE_GENERATION, "0"))
        changed = field(new, "spec", "template") != field(old, "spec", "template")
        if before or changed:
            count = str(before + changed)
            part(part(new, "metadata"), "annotations")[TEMPLATE_GENERATION] = count


DAEMON_SET = served(
    "apps/v1 daemonsets", DaemonSetStrategy(), short_names=("ds",), categories=("all",)
)


class ReplicationControllerStrategy(Strategy):
    """The rules of ReplicationControllers, the predecessors of ReplicaSets."""

    rules = Rules(
        validate_replication_controller_create,
        validate_replication_controller_update,
        validate_replica_set_status,
        any_prefix=True,
        warnings=workload_warnings,
    )
    pod_spec = ("spec", "template", "spec")
    has_generation = True
    garbage_collection = GarbageCollection.ORPHAN

    def update_warnings(self, new: Object, old: Object) -> list[str]:
        """Return warnings about the old template, because upstream swaps the two."""
        return super().update_warnings(old, new)

    def default(self, obj: Object) -> None:
        """Set one replica, and the selector and labels of the template."""
        spec = part(obj, "spec")
        fill(spec, replicas=1)
        if spec.get("template") is not None and (labels := default_template(spec)):
            if not spec.get("selector"):
                spec["selector"] = dict(labels)
            if not labels_of(obj):
                part(obj, "metadata")["labels"] = dict(labels)


class PodTemplateStrategy(Strategy):
    """The rules of PodTemplates, which no controller uses."""

    rules = Rules(
        validate_pod_template, validate_pod_template_update, warnings=pod_template_warnings
    )
    returns_deleted = True
    has_status = False
    pod_spec = ("template", "spec")
    has_generation = True
    spec_fields = ("template",)

    def default(self, obj: Object) -> None:
        """Set the defaults of the pod template."""
        default_template(obj)


REPLICATION_CONTROLLER = served(
    "v1 replicationcontrollers",
    ReplicationControllerStrategy(),
    short_names=("rc",),
    categories=("all",),
    storage_prefix="controllers",
    field_labels={"status.replicas": text_at("status", "replicas", absent="0")},
)
POD_TEMPLATE = served("v1 podtemplates", PodTemplateStrategy())


class ControllerRevisionStrategy(Strategy):
    """The rules of ControllerRevisions: immutable data with a changeable revision number.

    Source: kubernetes pkg/registry/apps/controllerrevision/strategy.go.
    """

    rules = Rules(
        validate_controller_revision,
        validate_controller_revision_update,
        rechecked=("change", "metadata"),
    )
    has_status = False
    has_generation = False
    spec_fields = ()

    def default(self, obj: Object) -> None:
        """Set the default revision number, 0."""
        obj.setdefault("revision", 0)


CONTROLLER_REVISION = served("apps/v1 controllerrevisions", ControllerRevisionStrategy())
