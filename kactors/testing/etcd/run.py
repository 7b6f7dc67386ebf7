"""One run of one schedule: a first leader, faults, and the recovery."""

from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

import attrs

from kactors.actors import System
from kactors.actors.errors import KilledError, leaves
from kactors.actors.requester import HostRequester
from kactors.etcd.client import EtcdClient
from kactors.evidence.notice import without_details
from kactors.faults import DiskFull, DiskReadError, DiskSyncError, DiskWriteError, KillActor
from kactors.faults.injector import Counts, Injector
from kactors.faults.worlds import SimTarget
from kactors.runtime import sleep
from kactors.search.signatures import refined
from kactors.storage.errors import WalBrokenError
from kactors.testing.etcd.answers import Answers
from kactors.testing.etcd.cluster import Cluster
from kactors.testing.etcd.schedule import CLIENT_HOST, Schedule
from kactors.testing.etcd.violation import Promise, Violation
from kactors.testing.etcd.watching import watch_violations
from kactors.testing.etcd.workers import TROUBLE, ClientRecords, lease_violations, work

#: Seconds within which an undisturbed cluster must have carried out all requests.
_START = 30.0
_REST = 20.0
_CONVERGE = 60.0
_SLICE_MS = 500
#: Faults after which a member may end by itself.
_DEADLY = (DiskFull, DiskReadError, DiskSyncError, DiskWriteError, KillActor)
_DEATHS = (OSError, WalBrokenError, KilledError)


@attrs.frozen(eq=False)
class EtcdOutcome:
    """The outcome of a run.

    Attributes:
        violation: the violated property; ``None`` if there is none.
        virtual_s: the virtual duration.
        answered: requests that were answered.
        revisions: the revision of the store at the end.
        responses: the number of watch responses.
        leases: the number of granted leases.
        deaths: members that ended by themselves, as they may after some faults.
        counts: the results of the faults by kind.
        digest: a hash of the run; identical runs have the same digest.
    """

    schedule: Schedule
    violation: Violation | None
    virtual_s: float
    answered: int
    revisions: int
    responses: int
    leases: int
    deaths: int
    counts: dict[str, Counts]
    digest: str


class _Over(Exception):
    """Ends the run early, because a property was violated."""


def run(schedule: Schedule, kind: type[Cluster] = Cluster) -> EtcdOutcome:
    """Run ``schedule`` on a cluster of a class; the result is always the same."""
    cluster = kind(schedule.knobs, schedule.seed, schedule.timing)
    current = _Run(schedule, cluster)
    try:
        try:
            with suppress(_Over):
                current.go_through()
        except Exception as bug:  # noqa: BLE001 - whatever it is, it is what was looked for
            text = f"The run ended with {type(bug).__name__}: {' '.join(str(bug).split()):.500}."
            cluster.truth.note(
                Promise.NO_BUG, text, refined(type(bug).__name__, without_details(str(bug)))
            )
        return current.outcome()
    finally:
        cluster.close()


def is_due_to_a_fault(error: BaseException | None) -> bool:
    """Return whether an error goes back to one that a deadly fault raises."""
    return error is not None and any(
        isinstance(leaf, _DEATHS) or is_due_to_a_fault(leaf.__cause__) for leaf in leaves(error)
    )


class _Run:
    """The phases of a run."""

    def __init__(self, schedule: Schedule, cluster: Cluster) -> None:
        self._schedule = schedule
        self._cluster = cluster
        self._world = cluster.world
        self._truth = cluster.truth
        self._records = ClientRecords(
            cluster, Answers(lambda: self._world.simulation.kernel.now_ns)
        )
        self._target = SimTarget(self._world)
        self._injector = Injector(self._target, schedule.plan)
        self._deaths = 0
        self._finale_done = False

    def go_through(self) -> None:
        """Run all phases.

        Raises:
            _Over: something was found.
        """
        schedule, records = self._schedule, self._records
        self._run_until(
            lambda: self._cluster.leader() is not None, _START, "no member became leader"
        )
        host = self._world.hosts[CLIENT_HOST]
        for number, worker in enumerate(schedule.workers):
            host.machine.spawn(work, host.system, records, number, worker, schedule.seed)
        self._injector.start()
        for begin_ms in range(0, schedule.chaos_ms, _SLICE_MS):
            self._world.run_for(min(_SLICE_MS, schedule.chaos_ms - begin_ms) / 1000)
            self._restart_and_check()
        self._injector.heal()
        records.resting = True
        self._run_until(lambda: not records.busy, _REST, "a client was not answered")
        self._run_until(
            self._cluster.agree, _CONVERGE, "the members did not apply the same entries"
        )
        host.machine.spawn(self._finale, host.system)
        self._run_until(lambda: self._finale_done, _CONVERGE, "no client could write")
        self._run_until(self._watches_are_current, _CONVERGE, "a watch did not deliver all events")
        self._run_until(
            lambda: not self._truth.model.leases,
            _CONVERGE,
            "a lease that nobody keeps alive did not end",
            Promise.LEASE_LATE,
        )
        self._run_until(
            self._cluster.agree, _CONVERGE, "the members did not apply the same entries in the end"
        )
        self._check_final_state()

    # Passing time -----------------------------------------------------------------------------

    def _run_until(
        self,
        condition: Callable[[], bool],
        timeout: float,
        otherwise: str,
        promise: Promise = Promise.PROGRESS,
    ) -> None:
        end = self._world.time + timeout
        while not self._world.run_until(condition, timeout=_SLICE_MS / 1000):
            self._restart_and_check()
            if self._world.time >= end:
                self._truth.note(
                    promise,
                    f"{otherwise[0].upper()}{otherwise[1:]}, {timeout:g} s after the last fault.",
                    otherwise,
                )
                raise _Over
        self._restart_and_check()

    def _restart_and_check(self) -> None:
        """Restart failed members, and end the run if a property was violated."""
        deadly = any(isinstance(fault, _DEADLY) for fault in self._schedule.plan)
        for host, reason in self._world.given_up[self._deaths :]:
            self._deaths += 1
            if not deadly or not is_due_to_a_fault(self._world.hosts[host].fatal_error):
                self._truth.note(
                    Promise.NO_BUG,
                    f"Member {host} ended by itself: {reason}.",
                    refined("ended", without_details(reason)),
                )
            self._target.restart(host)
        if self._records.resting:
            for name in self._cluster.names:
                self._target.restart(name)
        if self._truth.broken is not None:
            raise _Over

    # The end ----------------------------------------------------------------------------------

    async def _finale(self, system: System) -> None:
        """Write and delete every key, so that every watch receives events."""
        client = EtcdClient(HostRequester(system), self._cluster.addresses())
        for number in range(self._schedule.knobs.keys):
            for prefix in (b"k", b"t", b"u"):
                key = prefix + b"%d" % number
                await self._retry_until_success(partial(client.put, key, b"the end"))
                await self._retry_until_success(partial(client.delete, key))
        self._finale_done = True

    async def _retry_until_success(self, ask: Callable[[], Awaitable[object]]) -> None:
        while True:
            with suppress(*TROUBLE):
                await ask()
                return
            await sleep(0.1)

    def _watches_are_current(self) -> bool:
        model = self._truth.model
        return all(watch.left or watch.behind(model) is None for watch in self._records.watches)

    def _check_final_state(self) -> None:
        truth, records = self._truth, self._records
        hashes = Counter[int]()
        for name, member in self._cluster.running():
            truth.check_whole(name, member.store)
            hashes[member.store.mvcc.hash_from_scratch()] += 1
        if len(hashes) != 1:
            truth.note(
                Promise.ONE_STATE,
                f"Members have different stores: their hashes are {dict(hashes)}.",
                "hash",
            )
        for violation in (
            *records.answers.violations(truth.model),
            *watch_violations(truth.model, records.watches),
            *lease_violations(truth.model, records.leases),
        ):
            truth.note(violation.promise, violation.text, violation.detail)

    def outcome(self) -> EtcdOutcome:
        """Return the outcome."""
        records, truth = self._records, self._truth
        return EtcdOutcome(
            schedule=self._schedule,
            violation=truth.broken,
            virtual_s=self._world.time,
            answered=len(records.answers.answered),
            revisions=truth.model.revision,
            responses=sum(len(watch.record.responses) for watch in records.watches),
            leases=len(records.leases),
            deaths=self._deaths,
            counts=self._injector.counts(),
            digest=self._world.digest,
        )
