"""Leader election: of many candidates, the holder of a ``Lease`` object acts.

Theory of operation
===================

The holder of the Lease renews it every `retry_period`. If a renewal has not succeeded
`renew_deadline` after its start, the holder stops leading. So a leader that was paused between two
renewals goes on, unless another has taken over. Another candidate may acquire the Lease after it
has seen no renewal for `lease_duration`. Both measure with their own monotonic clocks; the times in
the object are only informative.

* The holder writes for `term_seconds` from the moment *before* it sent the renewal that succeeded.
* A candidate counts `lease_duration` from the moment *after* it had read that renewal, which is
  later.

So the holder stops before another begins, as long as no clock runs ``lease_duration /
(retry_period + renew_deadline)`` times (1.25 with the defaults) as fast as another. Jumps of wall
clocks do not matter.

A process cannot detect that it was paused, and would continue as a leader whose Lease has expired.
Therefore a leader's client is *guarded* (`LeaderElector.client`): each write checks the Lease's
expiry in the step in which it is sent, and has the remaining time as its deadline. So no write is
sent too late, and a server drops it when its deadline has passed. No Lease can prevent two
remaining cases: a write that was sent in time is executed late because the network has delayed it,
or because the server was executing it when its deadline passed.

Source: client-go ``tools/leaderelection/leaderelection.go``. The guard is ours, and so is the
immediate end of a term when the Lease has another holder; client-go goes on until its deadline.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import ceil, inf
from typing import Any, Final

import attrs

from kactors.actors.supervision import above
from kactors.api.errors import ApiError, Conflict, NotFound
from kactors.api.objects import Object, field
from kactors.api.times import format_micro_time
from kactors.client.errors import ClientError, NotLeading
from kactors.client.events import NORMAL, EventRecorder
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import Client
from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.runtime import (
    CancelScope,
    current_host,
    current_time,
    move_on_after,
    open_nursery,
    sleep,
)
from kactors.runtime.probes import declare, sometimes

JITTER_FACTOR: Final = 1.2
"""A pause between two tries to become the leader is stretched by up to this share of itself."""

LEASES: Final = GroupVersionResource("coordination.k8s.io", "v1", "leases")

_RELEASE_SECONDS: Final = 2.0
_FORMER_LEADER: Final = (
    "A leader found that another had taken its Lease, and stopped at once. In Kubernetes it acts "
    "until its renew deadline, so the effects of two leaders would go unnoticed. To test "
    "them, run the controller against a real cluster."
)

_LATE = "leader election: a write was not sent because the time was up"
_LOST = "leader election: a leader could not renew in time"
declare(_LATE, _LOST)


def _check_lease_duration(config: "LeaderElectionConfig", _: Any, seconds: float) -> None:
    if not seconds > config.renew_deadline:
        raise ValueError(
            f"lease_duration is {seconds!r}: give more than renew_deadline, "
            f"{config.renew_deadline} s, or two may lead"
        )


def _check_renew_deadline(config: "LeaderElectionConfig", _: Any, seconds: float) -> None:
    if not seconds > JITTER_FACTOR * config.retry_period:
        raise ValueError(
            f"renew_deadline is {seconds!r}: give more than {JITTER_FACTOR} times retry_period, "
            f"{config.retry_period} s, or one lost renewal ends a term"
        )


@classes.frozen(kw_only=True)
class LeaderElectionConfig:
    """The name of the lock, and the times, in seconds; the defaults are kube-controller-manager's.

    Attributes:
        name: the name of the Lease.
        namespace: the namespace of the Lease.
        retry_period: the time between two renewals, and at least between two tries to
            become the leader.
        renew_deadline: the time after which a leader stops if it cannot renew the Lease.
        lease_duration: the time that other candidates wait after the last observed renewal.
        release_on_cancel: whether a leader releases the Lease at the end of its term, unless it is
            killed, so that the next need not wait. Schedulers do so; controller managers do not.
        renews: whether a leader renews the Lease. Turn it off, to save time, only if there is no
            rival and the apiserver fails only with the leader's own host.
    """

    name: str
    namespace: str = "kube-system"
    retry_period: float = attrs.field(default=2.0, validator=above(0))
    renew_deadline: float = attrs.field(default=10.0, validator=_check_renew_deadline)
    lease_duration: float = attrs.field(default=15.0, validator=_check_lease_duration)
    release_on_cancel: bool = True
    renews: bool = True

    @property
    def term_seconds(self) -> float:
        """Seconds for which a leader may act after its last successful renewal."""
        return min(self.retry_period + self.renew_deadline, self.lease_duration)


class LeaderElector:
    """One candidate for a Lease: acquires it, renews it, and calls back.

    Args:
        client: reads and writes the Lease.
        identity: unique among the candidates, and different after each restart.
        recorder: writes Events about the beginning and the end of each term.
        on_new_leader: called with the identity of each new leader.

    Attributes:
        client: the client for the leader's work: its writes are refused with `NotLeading` once the
            leadership has expired.
        leader: the holder of the Lease when it was last read; empty if it was free.
    """

    def __init__(
        self,
        client: Client,
        config: LeaderElectionConfig,
        identity: str,
        *,
        recorder: EventRecorder | None = None,
        on_new_leader: Callable[[str], None] | None = None,
    ) -> None:
        self.config = config
        self.identity = identity
        self.client = client.guarded(self.remaining)
        self.leader = ""
        # Two replicas can be silent before a term is over. Source: ``NewFromKubeconfig``.
        self._leases = client.impatient(max(1.0, config.renew_deadline / 2)).resource(LEASES)
        self._random = client.session.requester.random("leader election", config.name, identity)
        self._recorder = recorder
        self._on_new_leader = on_new_leader
        self._observed: Object | None = None
        self._observed_at = 0.0
        self._leading = False
        self._until = 0.0  # when writes are refused if the Lease is not renewed

    @property
    def leading(self) -> bool:
        """Return whether this candidate may act now. Ask again after each ``await``."""
        return self._leading and current_time() < self._until

    def awaits_renewal(self, now: float) -> bool:
        """Return whether writes are refused although no renewal has failed, as after a pause.

        Args:
            now: the host's monotonic time.
        """
        return self._leading and now >= self._until

    def remaining(self) -> float:
        """Return the seconds for which this candidate may act without another renewal.

        Raises:
            NotLeading: the Lease has expired, or another candidate has it.
        """
        left = self._until - current_time()
        if not self._leading or left <= 0:
            sometimes(_LATE)
            raise NotLeading(
                f"{self.identity} does not lead {self.config.namespace}/{self.config.name} any "
                f"more (last seen leader: {self.leader!r}): the write was not sent"
            )
        return left

    async def run(self, lead: Callable[[], Awaitable[None]]) -> None:
        """Become the leader, however long that takes, and run ``lead()`` as long as it lasts.

        Returns when ``lead`` has returned or was cancelled because the Lease could not be renewed;
        to become the leader again, call it again.
        """
        await self._acquire_lease()
        self._record_event("became leader")
        try:
            await self._serve_term(lead)
        except BaseException:
            with move_on_after(_RELEASE_SECONDS, shield=True):
                await self._end_term()
            raise
        else:
            with move_on_after(self.config.renew_deadline):
                await self._end_term()
        finally:
            self._record_event("stopped leading")

    def _record_event(self, change: str) -> None:
        if self._recorder is not None and self._observed is not None:
            text = f"{self.identity} {change}"
            self._recorder.event(self._observed, NORMAL, "LeaderElection", text)

    # -- a term ------------------------------------------------------------------------------

    async def _acquire_lease(self) -> None:
        while not await self._try_acquire_or_renew():
            stretch = 1.0 + JITTER_FACTOR * self._random.random()
            await sleep(self.config.retry_period * stretch)

    async def _serve_term(self, lead: Callable[[], Awaitable[None]]) -> None:
        async with open_nursery() as nursery:
            nursery.start_soon(self._keep_lease, nursery.cancel_scope, name="renew the lease")
            await lead()
            nursery.cancel_scope.cancel("the leader has done its work")

    async def _keep_lease(self, term: CancelScope) -> None:
        """Renew the Lease, at once and then periodically; end the term when that fails."""
        if not self.config.renews:
            self._until = inf
            return
        while await self._renew():
            await sleep(self.config.retry_period)
        sometimes(_LOST)
        term.cancel("the lease was not renewed")

    async def _renew(self) -> bool:
        """Try to renew the Lease until the deadline; source: ``PollUntilContextTimeout``."""
        period, tick = self.config.retry_period, current_time()
        with move_on_after(self.config.renew_deadline):
            while not await self._try_acquire_or_renew():
                if self.leader not in {"", self.identity}:
                    warning = Notice(
                        "not-simulated", _FORMER_LEADER, case="leaders", feature="two-leaders"
                    )
                    current_host().report_limit(warning)
                    break
                # A ticker keeps one tick, so a slow attempt is repeated at once.
                tick += period * max(1.0, (current_time() - tick) // period)
                await sleep(max(0.0, tick - current_time()))
            else:
                return True
        self._leading = False
        return False

    async def _end_term(self) -> None:
        self._leading = False
        if self.config.release_on_cancel:
            await self._release()

    # -- the Lease ---------------------------------------------------------------------------

    async def _try_acquire_or_renew(self) -> bool:
        """Acquire the Lease if it is free, or renew it; return whether this candidate holds it."""
        sent_at = current_time()
        try:
            stored = await self._write()
        except ApiError, ClientError:
            return False
        if stored is None:
            return False
        self._observe(stored)
        self._leading = True
        self._until = sent_at + self.config.term_seconds
        return True

    async def _write(self) -> Object | None:
        """Return the Lease with this candidate as its holder, or None if another's is valid."""
        config, now = self.config, current_time()
        if self.leader == self.identity and self._is_valid(now):
            with suppress(ApiError, ClientError):  # it may have been written meanwhile: look again
                return await self._leases.update(self._renewal(self._observed))
        try:
            lease = await self._leases.get(config.name, config.namespace)
        except NotFound:
            return await self._leases.create(self._renewal(None))
        self._observe(lease)
        if self.leader not in {"", self.identity} and self._is_valid(now):
            return None
        return await self._leases.update(self._renewal(lease))

    def _is_valid(self, now: float) -> bool:
        """Return whether the observed Lease has not expired yet."""
        duration: int = field(self._observed or {}, "spec", "leaseDurationSeconds", default=0)
        return now < self._observed_at + duration

    def _renewal(self, lease: Object | None) -> Object:
        """Return the Lease as this candidate writes it."""
        config = self.config
        now = format_micro_time(current_host().clock.wall_ns())
        spec: Object = {
            "holderIdentity": self.identity,
            "leaseDurationSeconds": ceil(config.lease_duration),
            "acquireTime": now,
            "renewTime": now,
            "leaseTransitions": 0,
        }
        metadata: Object = {"name": config.name, "namespace": config.namespace}
        if lease is not None:
            metadata = lease["metadata"]
            before: Object = lease.get("spec") or {}
            transitions = before.get("leaseTransitions") or 0
            if before.get("holderIdentity") == self.identity:
                spec["acquireTime"] = before.get("acquireTime") or now
                spec["leaseTransitions"] = transitions
            else:
                spec["leaseTransitions"] = transitions + 1
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": metadata,
            "spec": spec,
        }

    def _observe(self, lease: Object) -> None:
        """Store the Lease, with the present time if it has changed."""
        before = self._observed
        if before is None or before.get("spec") != lease.get("spec"):
            self._observed_at = current_time()
        self._observed = lease
        leader = field(lease, "spec", "holderIdentity", default="")
        if leader != self.leader:
            self.leader = leader
            if self._on_new_leader is not None:
                self._on_new_leader(leader)

    async def _release(self) -> None:
        """Release the Lease; if that fails, other candidates wait until it expires."""
        config = self.config
        try:
            # The last renewal may have been stored without an answer.
            current = await self._leases.get(config.name, config.namespace)
            if field(current, "spec", "holderIdentity") != self.identity:
                return
            lease = self._renewal(current)
            lease["spec"] |= {"holderIdentity": "", "leaseDurationSeconds": 1}
            lease["spec"]["acquireTime"] = lease["spec"]["renewTime"]
            self._observe(await self._leases.update(lease))
        except Conflict:  # a renewal was still under way
            await self._release()
        except ApiError, ClientError:
            return
