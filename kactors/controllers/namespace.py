"""The namespace controller: deletes the objects in a namespace before the namespace itself.

Source: kubernetes pkg/controller/namespace/namespace_controller.go,
pkg/controller/namespace/deletion/namespaced_resources_deleter.go.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar, Final

import attrs

from kactors.api.errors import ApiError, MethodNotAllowed, NotFound
from kactors.api.meta import (
    deletion_time_of,
    finalizers_of,
    get_condition,
    is_being_deleted,
    key_of,
    name_of,
    with_condition,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.api.registry import REGISTRY
from kactors.api.times import format_time
from kactors.client.errors import ClientError
from kactors.client.rate_limiter import RateLimiter, default_controller_rate_limiter
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import retry_on_conflict
from kactors.controllers.errors import ContentRemains
from kactors.controllers.kinds import DEFINITIONS, Kinds
from kactors.controllers.object_controller import ObjectController
from kactors.interpreter import classes

# The conditions of a namespace that is being deleted: what is left of it, and why.
#
# Source: kubernetes pkg/controller/namespace/deletion/status_condition_utils.go.


@classes.frozen
class Content:
    """The remaining contents of a namespace.

    Attributes:
        remaining: the number of remaining objects by resource and group, such as ``pods.``.
        finalizers: the number of objects that wait for each finalizer.
        failures: the errors of the deletion.
        undiscovered: versions of groups whose server does not answer; each with the problem.
        estimate: the expected seconds until the deletion of the remaining objects; 0 if unknown.
    """

    remaining: Mapping[str, int]
    finalizers: Mapping[str, int]
    failures: Sequence[str] = ()
    undiscovered: Sequence[str] = ()
    estimate: int = 0

    @property
    def gone(self) -> bool:
        """Return whether nothing is left."""
        return not (any(self.remaining.values()) or self.failures or self.undiscovered)


def conditions_of(namespace: Object, content: Content, now_ns: int) -> list[Object]:
    """Return the conditions of a namespace that explain why it still exists.

    Upstream 1.36 reports that all content was removed while only pods remain, which pull request
    138209 corrects; here the pods are listed.
    """
    conditions: list[Object] = list(field(namespace, "status", "conditions", default=()))
    for condition in _deletion_conditions(content, format_time(now_ns)):
        conditions = with_condition(conditions, condition)
    return conditions


def _deletion_conditions(content: Content, now: str) -> list[Object]:
    remaining = _format_counts(content.remaining, "has {} resource instances")
    waiting = _format_counts(content.finalizers, "in {} resource instances")
    undiscovered = ", ".join(content.undiscovered)
    unknown = f"unable to retrieve the complete list of server APIs: {undiscovered}"
    failures = ", ".join(sorted(content.failures))
    rows = (
        (
            "NamespaceDeletionDiscoveryFailure",
            undiscovered,
            "DiscoveryFailed",
            f"Discovery failed for some groups, {len(content.undiscovered)} failing: {unknown}",
            "ResourcesDiscovered",
            "All resources successfully discovered",
        ),
        (
            "NamespaceDeletionGroupVersionParsingFailure",
            "",
            "",
            "",
            "ParsedGroupVersions",
            "All legacy kube types successfully parsed",
        ),
        (
            "NamespaceDeletionContentFailure",
            failures,
            "ContentDeletionFailed",
            f"Failed to delete all resource types, {len(content.failures)} remaining: {failures}",
            "ContentDeleted",
            "All content successfully deleted, may be waiting on finalization",
        ),
        (
            "NamespaceContentRemaining",
            remaining,
            "SomeResourcesRemain",
            f"Some resources are remaining: {remaining}",
            "ContentRemoved",
            "All content successfully removed",
        ),
        (
            "NamespaceFinalizersRemaining",
            waiting,
            "SomeFinalizersRemain",
            f"Some content in the namespace has finalizers remaining: {waiting}",
            "ContentHasNoFinalizers",
            "All content-preserving finalizers finished",
        ),
    )
    return [
        {
            "type": kind,
            "status": "True" if problem else "False",
            "lastTransitionTime": now,
            "reason": bad if problem else good,
            "message": bad_message if problem else good_message,
        }
        for kind, problem, bad, bad_message, good, good_message in rows
    ]


def _format_counts(counts: Mapping[str, int], text: str) -> str:
    return ", ".join(
        sorted(f"{name} {text.format(count)}" for name, count in counts.items() if count)
    )


KUBERNETES: Final = "kubernetes"
"""The finalizer for the contents of a namespace."""


GRACE_SECONDS: Final = 5.0
"""The delay before the first deletion, so that all apiservers refuse new objects by then."""
FINALIZER_SECONDS: Final = 15
"""The estimate for objects that wait for their finalizers."""
RETRY_SECONDS_MAX: Final = 60.0
PODS: Final = GroupVersionResource("", "v1", "pods")
_BACKGROUND: Final = {"propagationPolicy": "Background"}


def grace_left(pods: Iterable[Object], deleted_ns: int, now_ns: int) -> int:
    """Return the remaining grace period of the pods in seconds; 0 if it is over.

    Source: ``estimateGracefulTermination``.
    """
    longest = max(
        (
            field(pod, "spec", "terminationGracePeriodSeconds") or 0
            for pod in pods
            if not is_terminal(pod)
        ),
        default=0,
    )
    return 0 if now_ns - deleted_ns >= longest * 10**9 else int(longest)


@classes.define
class _Tally:
    """Counts the remaining objects of several resources."""

    remaining: dict[str, int] = attrs.field(factory=dict)
    finalizers: dict[str, int] = attrs.field(factory=dict)
    failures: list[str] = attrs.field(factory=list)
    estimate: int = 0

    def count(
        self, namespace: str, resource: GroupVersionResource, left: Sequence[Object], estimate: int
    ) -> None:
        """Add the remaining objects; source: ``deleteAllContentForGroupVersionResource``."""
        if not left:
            return
        self.remaining[f"{resource.resource}.{resource.group}"] = len(left)
        waiting = [finalizer for obj in left for finalizer in finalizers_of(obj)]
        for finalizer in waiting:
            self.finalizers[finalizer] = self.finalizers.get(finalizer, 0) + 1
        if not estimate and not waiting:
            version = f"{resource.group}/{resource.version}"
            self.failures.append(
                f"unexpected items still remain in namespace: {namespace} "
                f"for gvr: {version}, Resource={resource.resource}"
            )
        self.estimate = max(self.estimate, estimate or (FINALIZER_SECONDS if waiting else 0))


class NamespaceController(ObjectController):
    """Deletes all objects in a terminating namespace, one resource after the other."""

    workers: ClassVar[int] = 10

    def setup(self) -> None:
        """Watch terminating namespaces, with a delay after each change."""
        self.observes(
            "namespaces",
            lambda obj: (key_of(obj),) if is_being_deleted(obj) else (),
            batch_seconds=GRACE_SECONDS,
        )
        self.kinds = Kinds(self.observes(DEFINITIONS, lambda _: ()))
        self.services = self.observes("apiservices", lambda _: ()).lister

    def rate_limiter(self) -> RateLimiter[str]:
        """Return a rate limiter with a maximum delay of one minute.

        Source: ``nsControllerRateLimiter``.
        """
        return default_controller_rate_limiter(max_delay=RETRY_SECONDS_MAX)

    async def reconcile(self, key: str) -> float | None:
        """Delete the remaining objects, and the namespace if there are none.

        Source: ``Delete``.

        Raises:
            ContentRemains: something is left and will not go by itself.
        """
        try:
            namespace = await self._terminating(key)
            if namespace is None or not field(namespace, "spec", "finalizers"):
                return None
            content = await self._delete_content(namespace)
            await self._report(namespace, content)
            if content.failures or content.undiscovered:
                raise ContentRemains([*content.undiscovered, *content.failures])
            if content.estimate:
                return content.estimate // 2 + 1
            await retry_on_conflict(lambda: self._finalize(namespace))
        except NotFound:
            return None
        return None

    async def _terminating(self, name: str) -> Object | None:
        """Return a namespace in the phase ``Terminating``; ``None`` if it is not being deleted."""
        client = self.client.resource("namespaces")

        async def look() -> Object | None:
            """Set the phase of the namespace to Terminating."""
            latest = await client.get(name)
            if not is_being_deleted(latest):
                return None
            if field(latest, "status", "phase") == "Terminating":
                return latest
            return await client.update_status(replaced(latest, "Terminating", "status", "phase"))

        return await retry_on_conflict(look)

    async def _report(self, namespace: Object, content: Content) -> None:
        """Write the conditions; the deletion continues even if this fails."""
        conditions = conditions_of(namespace, content, self.now_ns())
        status = {**(namespace.get("status") or {}), "conditions": conditions}
        try:
            await self.write_status("namespaces", namespace, status)
        except NotFound:
            raise
        except ApiError, ClientError:
            return

    async def _finalize(self, namespace: Object) -> None:
        """Remove this controller's finalizer; source: ``finalizeNamespace``."""
        client = self.client.resource("namespaces")
        latest = await client.get(name_of(namespace))
        if latest["metadata"]["uid"] != namespace["metadata"]["uid"]:
            return
        finalizers = field(latest, "spec", "finalizers") or ()
        remaining = [finalizer for finalizer in finalizers if finalizer != KUBERNETES]
        await client.update(
            replaced(latest, remaining, "spec", "finalizers"), subresource="finalize"
        )

    async def _delete_content(self, namespace: Object) -> Content:
        """Delete all objects; others remain until all pods are gone.

        Source: ``deleteAllContent``.
        """
        tally = _Tally()
        await self._delete_resource(namespace, PODS, tally)
        if not tally.remaining:
            others = [
                GroupVersionResource.of(resource)
                for resource in REGISTRY
                if resource.namespaced and "delete" in resource.verbs
            ]
            custom = [kind.names for kind in self.kinds.custom() if kind.namespaced]
            for resource in (*others, *custom):
                if resource != PODS:
                    await self._delete_resource(namespace, resource, tally)
        return Content(
            tally.remaining, tally.finalizers, tally.failures, self._undiscovered(), tally.estimate
        )

    def _undiscovered(self) -> list[str]:
        """Return the groups whose extension servers do not respond: objects may be missed."""
        failures = []
        for service in self.services.list():
            condition = get_condition(service, "Available")
            if field(service, "spec", "service") and (condition or {}).get("status") != "True":
                version = f"{service['spec']['group']}/{service['spec']['version']}"
                failures.append(f"{version}: stale GroupVersion discovery: {version}")
        return sorted(failures)

    async def _delete_resource(
        self, namespace: Object, resource: GroupVersionResource, tally: _Tally
    ) -> None:
        name, objects = name_of(namespace), self.client.resource(resource)
        try:
            left = (await objects.list(name)).items
            estimate = 0
            if resource == PODS:
                estimate = grace_left(left, deletion_time_of(namespace) or 0, self.now_ns())
            if left:
                await _delete_all(objects, name, left)
                left = (await objects.list(name)).items
        except MethodNotAllowed, NotFound:
            return
        except (ApiError, ClientError) as problem:
            tally.failures.append(str(problem))
        else:
            tally.count(name, resource, left, estimate)


async def _delete_all(client: ResourceClient, namespace: str, objects: Iterable[Object]) -> None:
    """Delete all objects with one request, or one by one if that is not supported."""
    try:
        await client.delete_collection(namespace, options=_BACKGROUND)
    except MethodNotAllowed, NotFound:
        for obj in objects:
            try:
                await client.delete(name_of(obj), namespace, options=_BACKGROUND)
            except MethodNotAllowed, NotFound:
                continue
