"""Pod control: creates and deletes pods for controllers, with an owner, once, a few at a time.

If the apiserver generates the name of a pod, its creation cannot be retried safely. So the name is
generated here: a creation whose outcome is unknown is retried under the same name, and fails if the
pod exists already. A deletion names the uid, and may be retried as well.

Source: kubernetes ``pkg/controller/controller_utils.go`` (``RealPodControl``) and
``replicaset/replica_set.go`` (``slowStartBatch``); that outcomes are found out is ours.
"""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.meta import controller_ref, is_controlled_by, name_of, namespace_of, uid_of
from kactors.api.names import generate_name
from kactors.api.objects import Object, deep_copy
from kactors.client.errors import ClientError, WriteOutcomeUnknown
from kactors.client.events import NORMAL, WARNING, EventRecorder
from kactors.client.rest import Client
from kactors.interpreter import classes
from kactors.runtime import Random, current_time, open_nursery
from kactors.runtime.probes import declare, sometimes

# Expectations: the writes of a controller that its cache does not show yet.
#
# A reconciler that counts what its cache shows would, right after it has created three pods, see
# none of them and create three more. So it records its expectations before its requests, the
# informer's handlers remove those that are observed, and until none is left, or five minutes have
# passed, the reconciler leaves that object alone.
#
# Source: kubernetes ``pkg/controller/controller_utils.go``: ``ControllerExpectations`` and
# ``UIDTrackingControllerExpectations``.


EXPECTATIONS_TIMEOUT: Final = 300.0
"""Seconds after which expectations end."""


@classes.define
class _Expectation:
    additions: int
    deletions: int
    since: float

    @property
    def fulfilled(self) -> bool:
        return self.additions <= 0 and self.deletions <= 0

    @property
    def expired(self) -> bool:
        return current_time() - self.since > EXPECTATIONS_TIMEOUT


class ControllerExpectations:
    """Counts of creations and deletions that are yet to be seen, by the key of their owner."""

    def __init__(self) -> None:
        self._expectations: dict[str, _Expectation] = {}

    def satisfied_expectations(self, key: str) -> bool:
        """Return whether the cache shows all creations and deletions that were requested for it.

        Also true if there were no expectations, or if they have expired.
        """
        expectation = self._expectations.get(key)
        return expectation is None or expectation.fulfilled or expectation.expired

    def get_expectations(self, key: str) -> tuple[int, int]:
        """Return how many creations and deletions are yet to be seen."""
        expectation = self._expectations.get(key)
        if expectation is None:
            return 0, 0
        return max(0, expectation.additions), max(0, expectation.deletions)

    def set_expectations(self, key: str, additions: int, deletions: int) -> None:
        """Replace the expectations of a controller's object."""
        self._expectations[key] = _Expectation(additions, deletions, current_time())

    def expect_creations(self, key: str, count: int) -> None:
        """Set the number of expected creations, replacing earlier expectations."""
        self.set_expectations(key, count, 0)

    def expect_deletions(self, key: str, count: int) -> None:
        """Set the number of expected deletions, replacing earlier expectations."""
        self.set_expectations(key, 0, count)

    def raise_expectations(self, key: str, additions: int, deletions: int) -> None:
        """Increase the expected creations and deletions."""
        expectation = self._expectations.get(key)
        if expectation is not None:
            expectation.additions += additions
            expectation.deletions += deletions

    def lower_expectations(self, key: str, additions: int, deletions: int) -> None:
        """Decrease the expected creations and deletions."""
        self.raise_expectations(key, -additions, -deletions)

    def creation_observed(self, key: str) -> None:
        """Decrease the expected creations by one: it was observed, or its request failed."""
        self.lower_expectations(key, 1, 0)

    def deletion_observed(self, key: str) -> None:
        """Decrease the expected deletions by one: it was observed, or its request failed."""
        self.lower_expectations(key, 0, 1)

    def delete_expectations(self, key: str) -> None:
        """Remove the expectations of an owner that is gone."""
        self._expectations.pop(key, None)


class UIDTrackingControllerExpectations(ControllerExpectations):
    """Expectations that also know the uids of the objects to be deleted.

    An object that takes time to terminate is first updated and then deleted, and a controller sees
    both as its deletion; each uid is counted only once.
    """

    def __init__(self) -> None:
        super().__init__()
        self._uids: dict[str, dict[str, None]] = {}

    def get_uids(self, key: str) -> tuple[str, ...]:
        """Return the uids whose deletions are yet to be seen, in the order of the requests."""
        return tuple(self._uids.get(key, ()))

    def expect_deletions_of(self, key: str, uids: Iterable[str], additions: int = 0) -> None:
        """Set the expected deletions and creations, replacing earlier expectations."""
        expected = dict.fromkeys(uids)
        self._uids[key] = expected
        self.set_expectations(key, additions, len(expected))

    def deletion_observed_of(self, key: str, uid: str) -> None:
        """Remove the expected deletion of the object with this uid, if there is one."""
        expected = self._uids.get(key)
        if expected is not None and uid in expected:
            del expected[uid]
            self.deletion_observed(key)

    def delete_expectations(self, key: str) -> None:
        """Remove the expectations of an owner that is gone."""
        self._uids.pop(key, None)
        super().delete_expectations(key)


TRIES_MAX: Final = 3
SLOW_START_INITIAL: Final = 1


_FOUND_OUT = "pod control: a creation of unknown outcome had happened"
_COLLISION = "pod control: a name that was drawn is taken"
#: The oracle for Jobs reads this probe, because each such creation can cause a surplus pod.
STAYED_UNKNOWN: Final = "pod control: the outcome of a creation stayed unknown"
declare(_FOUND_OUT)
declare(_COLLISION, STAYED_UNKNOWN, rare=True)


def pod_from_template(template: Object, owner: Object, prefix: str = "") -> Object:
    """Return a new pod from a template, without a name, controlled by ``owner``.

    Args:
        template: a ``PodTemplateSpec``.
        owner: becomes the controller; it must have ``kind`` and ``apiVersion``.
        prefix: the prefix of the name; by default the owner's name and a dash.

    Source: ``GetPodFromTemplate``.
    """
    metadata: Object = template.get("metadata") or {}
    inherited = {
        name: metadata[name]
        for name in ("labels", "annotations", "finalizers")
        if metadata.get(name)
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            **deep_copy(inherited),
            "namespace": namespace_of(owner),
            "generateName": prefix or f"{name_of(owner)}-",
            "ownerReferences": [controller_ref(owner)],
        },
        "spec": deep_copy(template.get("spec") or {}),
    }


def namespace_terminates(problem: Exception) -> bool:
    """Return whether a creation was refused because its namespace is being deleted."""
    return isinstance(problem, ApiError) and problem.has_cause("NamespaceTerminating")


async def slow_start_batch(
    count: int, work: Callable[[int], Awaitable[None]]
) -> tuple[int, Exception | None]:
    """Call ``work(index)`` for each index, in batches that double while nothing fails.

    So if the first of a thousand creations is refused, because of a quota for instance, the others
    are not requested.

    Returns:
        How many have succeeded, and the first problem of the batch that was the last.
    """
    successes = 0
    size = min(SLOW_START_INITIAL, count)
    while size:
        problems: list[Exception] = []

        async def one(index: int, problems: list[Exception] = problems) -> None:
            """Run the work for one index, and collect its error."""
            try:
                await work(index)
            except (ApiError, ClientError) as problem:
                problems.append(problem)

        async with open_nursery() as nursery:
            for index in range(successes, successes + size):
                nursery.start_soon(one, index)
        successes += size - len(problems)
        if problems:
            return successes, problems[0]
        size = min(2 * size, count - successes)
    return successes, None


async def create_expected(
    key: str,
    expectations: ControllerExpectations,
    count: int,
    create: Callable[[int], Awaitable[object]],
) -> None:
    """Call ``create(index)`` in a `slow_start_batch`, and expect to see the objects it creates.

    As in ``manageReplicas``, a creation of unknown outcome is not expected: that risks a surplus
    object, but otherwise the owner would stand still until its expectations expire.

    Raises:
        ApiError, ClientError: the first problem; the others were not tried, or were created.
    """
    expectations.expect_creations(key, count)
    unseen = count  # creations that have not succeeded

    async def one(index: int) -> None:
        """Create one object; count it as expected unless that fails."""
        nonlocal unseen
        try:
            await create(index)
        except ApiError as problem:
            if not namespace_terminates(problem):
                raise
            return  # no other creation will do better, and nothing is wrong
        unseen -= 1

    _, problem = await slow_start_batch(count, one)
    expectations.lower_expectations(key, unseen, 0)
    if problem is not None:
        raise problem


class PodControl:
    """Creates and deletes pods for their controllers, and records an Event for each.

    Args:
        client: sends the requests.
        recorder: writes the Events.
        random: its own random number generator, for names.
    """

    def __init__(self, client: Client, recorder: EventRecorder, random: Random) -> None:
        self._pods = client.resource("pods")
        self._recorder = recorder
        self._random = random

    async def create_pod(self, template: Object, owner: Object, prefix: str = "") -> Object:
        """Create one pod from a template; return it.

        Raises:
            ApiError: the request was refused.
            WriteOutcomeUnknown: the pod may exist, or may still be created.
            Unavailable: the pod was not created.
        """
        pod = pod_from_template(template, owner, prefix)
        try:
            created = await self._create_with_retries(pod, owner)
        except (ApiError, ClientError) as problem:
            sometimes(STAYED_UNKNOWN, isinstance(problem, WriteOutcomeUnknown))
            if not namespace_terminates(problem):
                self._recorder.event(owner, WARNING, "FailedCreate", f"Error creating: {problem}")
            raise
        self._recorder.event(owner, NORMAL, "SuccessfulCreate", f"Created pod: {name_of(created)}")
        return created

    async def _create_with_retries(self, pod: Object, owner: Object) -> Object:
        unknown: WriteOutcomeUnknown | None = None
        for _ in range(TRIES_MAX):
            if unknown is None:
                name = generate_name(pod["metadata"]["generateName"], self._random.below)
                pod = {**pod, "metadata": {**pod["metadata"], "name": name}}
            try:
                return await self._pods.create(pod)
            except WriteOutcomeUnknown as problem:
                unknown = problem
            except AlreadyExists:
                if unknown is not None:
                    return await self._find_out(pod, owner, unknown)
                sometimes(_COLLISION)
            except (ApiError, ClientError) as problem:
                if unknown is None:
                    raise
                raise unknown from problem  # this time it was refused, but the time before?
        raise unknown or AlreadyExists("pods", name_of(pod))

    async def _find_out(self, pod: Object, owner: Object, unknown: WriteOutcomeUnknown) -> Object:
        """Return the pod of this name if it is the one that was requested before.

        The pod is listed, because upstream's roles for controllers allow to list pods, but not to
        get them.
        """
        try:
            listed = await self._pods.list(
                namespace_of(pod), field_selector=f"metadata.name={name_of(pod)}"
            )
        except (ApiError, ClientError) as problem:
            raise unknown from problem
        for candidate in listed.items:
            if is_controlled_by(candidate, owner):
                sometimes(_FOUND_OUT)
                return candidate
        raise unknown

    async def delete_pod(self, pod: Object, owner: Object) -> bool:
        """Delete one pod by its uid; return whether it existed. Raises: as `create_pod`."""
        name, namespace = name_of(pod), namespace_of(pod)
        options = {"preconditions": {"uid": uid_of(pod)}}
        for number in range(1, TRIES_MAX + 1):
            try:
                await self._pods.delete(name, namespace, options=options)
                break
            except NotFound:
                return False
            except WriteOutcomeUnknown as problem:
                if number == TRIES_MAX:
                    self._record_failed_delete(owner, problem)
                    raise
            except (ApiError, ClientError) as problem:
                self._record_failed_delete(owner, problem)
                raise
        self._recorder.event(owner, NORMAL, "SuccessfulDelete", f"Deleted pod: {name}")
        return True

    def _record_failed_delete(self, owner: Object, problem: Exception) -> None:
        self._recorder.event(owner, WARNING, "FailedDelete", f"Error deleting: {problem}")

    async def create_pods(
        self,
        key: str,
        expectations: ControllerExpectations,
        template: Object,
        owner: Object,
        count: int,
    ) -> None:
        """Create a number of pods, and record them as expected.

        Raises:
            ApiError, ClientError: the first problem; the others were not tried, or were created.
        """
        await create_expected(key, expectations, count, lambda _: self.create_pod(template, owner))

    async def delete_pods(
        self,
        key: str,
        expectations: UIDTrackingControllerExpectations,
        owner: Object,
        pods: Sequence[Object],
        *,
        creations: int = 0,
    ) -> None:
        """Delete pods concurrently, and record the deletions as expected.

        Args:
            key: the key of the owner.
            owner: gets the events.
            creations: the number of created pods that the cache does not show yet.

        Raises: the first problem.
        """
        expectations.expect_deletions_of(key, [uid_of(pod) for pod in pods], creations)
        problems: list[Exception] = []

        async def one(pod: Object) -> None:
            """Delete one pod."""
            try:
                seen = await self.delete_pod(pod, owner)
            except (ApiError, ClientError) as problem:
                seen = False
                problems.append(problem)
            if not seen:
                expectations.deletion_observed_of(key, uid_of(pod))

        async with open_nursery() as nursery:
            for pod in pods:
                nursery.start_soon(one, pod)
        if problems:
            raise problems[0]
