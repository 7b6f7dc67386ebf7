"""The StatefulSet controller, which creates and replaces pods in order."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from operator import itemgetter
from typing import ClassVar

from kactors.api.errors import AlreadyExists, ApiError, Forbidden, NotFound
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    is_being_deleted,
    is_controlled_by,
    name_of,
    namespace_of,
    resource_version_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.client.control import PodControl
from kactors.client.errors import ClientError, StaleCache
from kactors.client.events import NORMAL, WARNING
from kactors.client.indexer import BY_CONTROLLER, index_by_controller
from kactors.controllers.history import (
    REVISIONS,
    RevisionHistory,
    forget,
    is_made_of,
    superfluous,
    sync_history,
)
from kactors.controllers.object_controller import ObjectController, OwnWrites, adopters, candidates
from kactors.controllers.statefulset.claim_retention import (
    ClaimLeaves,
    has_conflict,
    is_stale,
    with_owner,
)
from kactors.controllers.statefulset.decisions import Plan, plan
from kactors.controllers.statefulset.identity import (
    claims_of,
    first_ordinal,
    is_pod_of,
    new_pod,
    ordinal_of,
    pod_name,
    with_identity,
    with_storage,
)


class StatefulSetController(ObjectController):
    """The StatefulSet controller: carries out the actions of `plan`.

    There are never two pods with the same identity, because the identity is the pod's name, and
    names are unique in the apiserver.

    Source: kubernetes pkg/controller/statefulset/stateful_set.go.
    """

    component: ClassVar[str] = "statefulset-controller"

    def setup(self) -> None:
        """Watch StatefulSets, their pods and revisions."""
        self.pod_control = PodControl(self.client, self.recorder, self.random("pod names"))
        self.sets = self.reconciles("statefulsets").lister
        pods = self.owns("pods", "StatefulSet")
        self.observes("pods", lambda pod: adopters(self.sets, pod, is_pod_of))
        self.pods = pods.lister
        self.own_writes = OwnWrites(pods)
        self.claims = self.observes("persistentvolumeclaims", lambda _: ()).lister
        self.revisions = self.observes(
            REVISIONS, lambda _: (), indexes={BY_CONTROLLER: index_by_controller}
        ).lister

    async def reconcile(self, key: str) -> float | None:
        """Execute the next step for a StatefulSet."""
        stateful_set = self.sets.get_by_key(key)
        if stateful_set is None:
            return None
        if self.own_writes.behind(key):
            raise StaleCache(key)
        selector = LabelSelector.from_object(stateful_set["spec"]["selector"])
        revisions = candidates(self.revisions, stateful_set)
        if not is_being_deleted(stateful_set):  # else its orphans are still its history
            revisions = await self.claim(
                "statefulsets", REVISIONS, stateful_set, selector, revisions
            )
        pods = await self.claim(
            "statefulsets",
            "pods",
            stateful_set,
            selector,
            candidates(self.pods, stateful_set),
            also=lambda pod: is_pod_of(stateful_set, pod),
        )
        try:
            history = await sync_history(self.client.resource(REVISIONS), stateful_set, revisions)
        except AlreadyExists:
            count: int = field(stateful_set, "status", "collisionCount", default=0)
            counted = replaced(stateful_set, count + 1, "status", "collisionCount")
            await self.client.resource("statefulsets").update_status(counted)
            raise
        current = history.find(field(stateful_set, "status", "currentRevision", default=""))
        step = plan(
            stateful_set,
            current or history.update,
            history.update,
            pods,
            self.now_ns(),
            self._context.minor,
        )
        problem = await self._execute_plan(key, stateful_set, step)
        status = step.status
        if problem is not None:  # the pods that the plan replaces are still there
            staying = (pod for pod in pods if not is_being_deleted(pod))
            revision = history.find(status["currentRevision"]) or history.update
            status = status | {"currentReplicas": sum(is_made_of(pod, revision) for pod in staying)}
        await self.write_status("statefulsets", stateful_set, status, over_changes=True)
        await self._truncate_history(stateful_set, history, pods, step)
        if problem is not None:
            raise problem
        return step.check_in

    async def _execute_plan(
        self, key: str, stateful_set: Object, step: Plan
    ) -> ApiError | ClientError | None:
        """Work on the replicas, then on surplus and outdated pods; return the first error."""
        problem, failed_batch = None, 0
        is_parallel = field(stateful_set, "spec", "podManagementPolicy") == "Parallel"
        start = first_ordinal(stateful_set)
        for ordinal, action in sorted(self._actions(key, stateful_set, step), key=itemgetter(0)):
            # A parallel set works in batches of 1, 2, 4, ... ordinals, and finishes one that fails.
            batch = (ordinal - start + 1).bit_length() if is_parallel else ordinal
            if problem is not None and batch != failed_batch:
                break
            try:
                await action()
            except (ApiError, ClientError) as error:
                problem, failed_batch = problem or error, batch
        if problem is not None:
            return problem
        try:
            for pod in step.surplus:
                if self._has_wrong_owners(stateful_set, pod):
                    await self._keep_or_give_up_claims(stateful_set, pod)
            for pod in step.delete:
                if not is_terminal(pod) or pod in step.surplus:
                    await self._delete(key, stateful_set, pod)
        except (ApiError, ClientError) as error:
            return error
        return None

    def _actions(
        self, key: str, stateful_set: Object, step: Plan
    ) -> Iterator[tuple[int, Callable[[], Awaitable[None]]]]:
        """Yield the work on replicas, with their ordinals; source: ``processReplica``."""
        for ordinal, revision in step.create:
            yield ordinal, partial(self._create, key, stateful_set, revision, ordinal)
        ended = [pod for pod in step.delete if is_terminal(pod) and pod not in step.surplus]
        for pods, action in (
            (ended, partial(self._delete, key)),
            (step.pending, self._restore_claims),
            (step.verify, partial(self._repair, key)),
        ):
            for pod in pods:
                yield ordinal_of(stateful_set, pod) or 0, partial(action, stateful_set, pod)

    async def _restore_claims(self, stateful_set: Object, pod: Object) -> None:
        await self._create_claims(stateful_set, ordinal_of(stateful_set, pod) or 0)
        await self._keep_or_give_up_claims(stateful_set, pod)

    async def _repair(self, key: str, stateful_set: Object, pod: Object) -> None:
        """Correct a pod and the owners of its claims; source: ``UpdateStatefulPod``.

        Volumes are immutable, so an adopted pod with other claims blocks the set until it is gone.
        """
        ordinal = ordinal_of(stateful_set, pod) or 0
        labelled = with_identity(pod)
        mounted = with_storage(stateful_set, labelled or pod, ordinal)
        has_wrong_owners = self._has_wrong_owners(stateful_set, pod)
        if not (labelled or mounted or has_wrong_owners):
            return
        with self._reports(stateful_set, "Update", pod):
            if mounted:
                await self._create_claims(stateful_set, ordinal)
            if has_wrong_owners:
                await self._keep_or_give_up_claims(stateful_set, pod)
            if changed := mounted or labelled:
                self.own_writes.note(key, await self.client.resource("pods").update(changed))

    def _existing_claims(self, stateful_set: Object, pod: Object) -> Iterator[Object]:
        for wanted in claims_of(stateful_set, ordinal_of(stateful_set, pod) or 0):
            if claim := self.claims.get(name_of(wanted), namespace_of(wanted)):
                yield claim

    def _has_wrong_owners(self, stateful_set: Object, pod: Object) -> bool:
        claims = self._existing_claims(stateful_set, pod)
        return any(with_owner(stateful_set, pod, claim) for claim in claims)

    async def _create_claims(self, stateful_set: Object, ordinal: int) -> None:
        claims = self.client.resource("persistentvolumeclaims")
        for claim in claims_of(stateful_set, ordinal):
            existing = self.claims.get(name_of(claim), namespace_of(claim))
            if existing is not None:
                if is_being_deleted(existing):
                    raise ClaimLeaves(f"pvc {name_of(claim)} is being deleted")
                continue
            pod, name = pod_name(stateful_set, ordinal), name_of(stateful_set)
            try:
                await claims.create(claim)
            except AlreadyExists:
                continue
            except (ApiError, ClientError) as problem:
                message = (
                    f"Create Claim {name_of(claim)} for Pod {pod} in StatefulSet {name} failed "
                    f"error: {problem}"
                )
                self.recorder.event(stateful_set, WARNING, "FailedCreate", message)
                raise
            message = f"Create Claim {name_of(claim)} Pod {pod} in StatefulSet {name} success"
            self.recorder.event(stateful_set, NORMAL, "SuccessfulCreate", message)

    async def _keep_or_give_up_claims(self, stateful_set: Object, pod: Object) -> None:
        """Set the owners of a pod's claims according to the retention policy."""
        for claim in self._existing_claims(stateful_set, pod):
            if has_conflict(stateful_set, pod, claim):
                message = (
                    f"PersistentVolumeClaim {name_of(claim)} has a conflicting OwnerReference that "
                    "acts as a managing controller, the retention policy is ignored for this claim"
                )
                self.recorder.event(stateful_set, WARNING, "ConflictingController", message)
            changed = with_owner(stateful_set, pod, claim)
            if changed is not None:
                await self.client.resource("persistentvolumeclaims").update(changed)

    async def _create(self, key: str, stateful_set: Object, revision: Object, ordinal: int) -> None:
        """Create the claims of a pod, then the pod."""
        pods, wanted = self.client.resource("pods"), new_pod(stateful_set, revision, ordinal)
        for claim in self._existing_claims(stateful_set, wanted):
            if is_stale(stateful_set, wanted, claim):
                return  # upstream neither retries nor watches claims, so the pod may stay missing
        try:
            with self._reports(stateful_set, "Create", wanted):
                await self._create_claims(stateful_set, ordinal)
                try:
                    self.own_writes.note(key, await pods.create(wanted))
                except Forbidden:  # otherwise they get their owners while the pod is pending
                    await self._keep_or_give_up_claims(stateful_set, wanted)
                    raise
        except AlreadyExists:
            existing = await pods.get(name_of(wanted), namespace_of(wanted))
            if not is_controlled_by(existing, stateful_set):
                raise
            self.own_writes.note(key, existing)

    @contextmanager
    def _reports(self, stateful_set: Object, verb: str, pod: Object) -> Iterator[None]:
        """Record an event about an action on a pod, successful or failed.

        Source: ``recordPodEvent``.
        """
        text = f"{verb} Pod {name_of(pod)} in StatefulSet {name_of(stateful_set)}"
        try:
            yield
        except AlreadyExists, NotFound:
            raise
        except (ApiError, ClientError) as problem:
            message = f"{text} failed error: {problem}"
            self.recorder.event(stateful_set, WARNING, f"Failed{verb}", message)
            raise
        self.recorder.event(stateful_set, NORMAL, f"Successful{verb}", f"{text} successful")

    async def _delete(self, key: str, stateful_set: Object, pod: Object) -> None:
        """Delete a pod, and expect its terminating version in the cache."""
        options = {"preconditions": {"uid": uid_of(pod)}}
        pods = self.client.resource("pods")
        try:
            with self._reports(stateful_set, "Delete", pod):
                gone = await pods.delete(name_of(pod), namespace_of(pod), options=options)
        except NotFound:
            return
        if resource_version_of(gone):
            self.own_writes.note(key, gone)

    async def _truncate_history(
        self, stateful_set: Object, history: RevisionHistory, pods: list[Object], step: Plan
    ) -> None:
        if is_being_deleted(stateful_set):
            return
        live = {step.status["currentRevision"], step.status["updateRevision"]}
        live |= {
            name_of(revision)
            for revision in history.all
            for pod in pods
            if is_made_of(pod, revision)
        }
        limit = field(stateful_set, "spec", "revisionHistoryLimit")
        unused = superfluous(history.all, live, limit)
        await forget(self.client.resource(REVISIONS), unused)
