"""The Deployment controller, which carries out rollouts step by step."""

from typing import ClassVar

from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    is_being_deleted,
    is_controlled_by,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.client.events import NORMAL, WARNING
from kactors.client.indexer import BY_CONTROLLER, index_by_controller
from kactors.controllers.deployment.plan import Plan, plan
from kactors.controllers.deployment.revisions import equal_ignoring_hash, rollback
from kactors.controllers.deployment.status import SET_REFUSED, refused_status
from kactors.controllers.object_controller import (
    BEHIND_SECONDS,
    MAX_RETRIES,
    ObjectController,
    OwnWrites,
    adopters,
    candidates,
)
from kactors.runtime.probes import declare, sometimes

_COLLISION = "deployment: another template has the same hash"
declare(_COLLISION, rare=True)


class DeploymentController(ObjectController):
    """The Deployment controller: creates, scales and deletes ReplicaSets by `plan`.

    Source: kubernetes pkg/controller/deployment/deployment_controller.go, syncDeployment.
    """

    component: ClassVar[str] = "deployment-controller"
    max_retries: ClassVar[int | None] = MAX_RETRIES

    def setup(self) -> None:
        """Watch Deployments, their ReplicaSets, and pods that delay a recreation."""
        deployments = self.reconciles("deployments")
        self.deployments, self.status_writes = deployments.lister, OwnWrites(deployments)
        sets = self.owns("replicasets", "Deployment")
        self.observes("replicasets", lambda replica_set: adopters(self.deployments, replica_set))
        self.sets = sets.lister
        self.own_writes = OwnWrites(sets)
        self.pods = self.observes(
            "pods", self._waiting_for, indexes={BY_CONTROLLER: index_by_controller}
        ).lister

    def _waiting_for(self, pod: Object) -> list[str]:
        """Return the Deployment that waits for a deleted pod before it creates new ones."""
        if not is_being_deleted(pod) and not is_terminal(pod):
            return []
        owner = owner_of_controller(pod)
        namespace = namespace_of(pod)
        if owner is None or owner["kind"] != "ReplicaSet":
            return []
        replica_set = self.sets.get(owner["name"], namespace)
        above = owner_of_controller(replica_set) if replica_set is not None else None
        if above is None:
            return []
        deployment = self.deployments.get(above["name"], namespace)
        recreates = field(deployment or {}, "spec", "strategy", "type") == "Recreate"
        return [f"{namespace}/{above['name']}"] if recreates else []

    async def reconcile(self, key: str) -> float | None:
        """Execute the next step of a rollout."""
        deployment = self.deployments.get_by_key(key)
        if deployment is None:
            return None
        if self.status_writes.behind(key) or self.own_writes.behind(key):
            return BEHIND_SECONDS
        selector = LabelSelector.from_object(deployment["spec"]["selector"])
        if selector.everything:
            message = "This deployment is selecting all pods. A non-empty selector is required."
            self.recorder.event(deployment, WARNING, "SelectingAll", message)
            return None
        sets = await self._claim_replica_sets(deployment, selector)
        pods = {
            uid: [pod for pod in self.pods.controlled_by(uid) if selector.matches(labels_of(pod))]
            for uid in map(uid_of, sets)
            if field(deployment, "spec", "strategy", "type") == "Recreate"
        }
        step = plan(deployment, sets, pods, self.now_ns())
        # A template that comes with a rollback request first gets its ReplicaSet and revision.
        may_roll_back = step.create is None and not is_being_deleted(deployment)
        if may_roll_back and (wish := rollback(deployment, sets)) is not None:
            await self.client.resource("deployments").update(wish.deployment)
            kind = NORMAL if wish.done else WARNING
            self.recorder.event(deployment, kind, wish.reason, wish.message)
            return None
        await self._execute_plan(key, deployment, step)
        return step.check_in

    async def _claim_replica_sets(
        self, deployment: Object, selector: LabelSelector
    ) -> list[Object]:
        claimable = candidates(self.sets, deployment)
        return await self.claim("deployments", "replicasets", deployment, selector, claimable)

    async def _execute_plan(self, key: str, deployment: Object, step: Plan) -> None:
        sets = self.client.resource("replicasets")
        if step.create is not None:
            await self._create(key, deployment, step.create)
        for changed_set in step.update:
            before = self.sets.get(name_of(changed_set), namespace_of(changed_set)) or {}
            self.own_writes.note(key, await sets.update(changed_set))
            self._record_scaling_event(deployment, before, changed_set)
        for old_set in step.delete:
            options = {"preconditions": {"uid": uid_of(old_set)}}
            try:
                await sets.delete(name_of(old_set), namespace_of(old_set), options=options)
            except NotFound:
                continue
        if step.deployment is not None and step.deployment != deployment:
            written = await self.client.resource("deployments").update_status(step.deployment)
            self.status_writes.note(key, written)

    def _record_scaling_event(self, deployment: Object, before: Object, changed: Object) -> None:
        old = field(before, "spec", "replicas", default=1)
        new = changed["spec"]["replicas"]
        if old != new:
            direction = "up" if new > old else "down"
            message = f"Scaled {direction} replica set {name_of(changed)} from {old} to {new}"
            self.recorder.event(deployment, NORMAL, "ScalingReplicaSet", message)

    async def _create(self, key: str, deployment: Object, wanted: Object) -> None:
        """Create a ReplicaSet; if its name is taken by another template, change the hash.

        Source: ``getNewReplicaSet``.
        """
        sets = self.client.resource("replicasets")
        try:
            created = await sets.create(wanted)
        except AlreadyExists:
            existing = await sets.get(name_of(wanted), namespace_of(wanted))
            if is_controlled_by(existing, deployment) and equal_ignoring_hash(
                existing["spec"]["template"], wanted["spec"]["template"]
            ):
                self.own_writes.note(key, existing)
                return
            sometimes(_COLLISION)
            count: int = field(deployment, "status", "collisionCount", default=0)
            counted = replaced(deployment, count + 1, "status", "collisionCount")
            await self.client.resource("deployments").update_status(counted)
            raise
        except ApiError as problem:
            if not problem.has_cause("NamespaceTerminating"):
                message = f'Failed to create new replica set "{name_of(wanted)}": {problem}'
                self.recorder.event(deployment, WARNING, SET_REFUSED, message)
                status = refused_status(deployment, message, self.now_ns())
                await self.write_status("deployments", deployment, status)
            raise
        self.own_writes.note(key, created)
        if replicas := wanted["spec"]["replicas"]:
            message = f"Scaled up replica set {name_of(created)} from 0 to {replicas}"
            self.recorder.event(deployment, NORMAL, "ScalingReplicaSet", message)
