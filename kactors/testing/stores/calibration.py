"""Runs a store without faults, and measures how long it needs to start and to fail over."""

from collections.abc import Mapping
from typing import Final

import attrs

from kactors.faults import FaultPlan
from kactors.faults.vocabulary import VOCABULARY, Strike
from kactors.runtime import stream
from kactors.runtime.clock import NANOSECONDS
from kactors.testing.stores.failover import PATIENCE_S, fault_of_failover
from kactors.testing.stores.run import StoreOutcome, StoreSubject
from kactors.testing.stores.running_store import RunningStore, log_endings, running
from kactors.testing.stores.schedule import QUICK_FAILOVER_S, Measurements, Schedule
from kactors.testing.stores.store import Store, StoreError, offered_workloads

#: The age at which a store that has not failed over gets a second try.
_SETTLING_S: Final = 30.0


def check_store(store: Store) -> str | None:
    """Run a store without faults; return the violation of that run, if it has one.

    Raises:
        StoreError: the store does not work; the message contains the output of its members.
    """
    return run_without_faults(store).violation


def run_without_faults(store: Store, accepted: tuple[str, ...] = ()) -> StoreOutcome:
    """Run each workload without faults; return the outcome with a new violation, or the first.

    Raises:
        StoreError: the store does not work; the message contains the output of its members.
    """
    calm = _calm(store, accepted)
    outcomes = [_working(store, calm)]
    outcomes += [
        _working(store, attrs.evolve(calm, workload=workload))
        for workload in offered_workloads(outcomes[0].methods)[1:]
    ]
    return next((outcome for outcome in outcomes if outcome.new_findings), outcomes[0])


def _calm(store: Store, accepted: tuple[str, ...]) -> Schedule:
    """Return a schedule without faults, with the first workload of a store."""
    return Schedule(
        0,
        FaultPlan(),
        clients=2,
        accepted=accepted,
        workload=offered_workloads(dir(store.client))[0],
        keys=store.keys,
    )


def _working(store: Store, schedule: Schedule) -> StoreOutcome:
    outcome = StoreSubject(store).run(schedule)
    if outcome.kind in {"start", "recovery", "writes"} or not outcome.acknowledged:
        why = outcome.violation or outcome.lack_of_writes
        raise _not_working(why, outcome.logs)
    return outcome


def _not_working(why: str, logs: Mapping[str, str]) -> StoreError:
    return StoreError(f"the store does not work without faults: {why}{log_endings(logs)}")


def measure(store: Store) -> Measurements:
    """Return the times to which the faults of a store are scaled, and the workloads of its client.

    Raises:
        StoreError: the store accepts no write, or the client has a mistake.
    """
    young = _measurements(store, settling_s=0.0)
    if young.failover_s is not None or fault_of_failover(store) is None:
        return young
    # Many stores take writes before their members have got to know each other.
    settled = _measurements(store, _SETTLING_S)
    return young if settled.failover_s is None else settled


def _measurements(store: Store, settling_s: float) -> Measurements:
    # A broken promise must not end the measurement; the runs that follow report it.
    with running(store, attrs.evolve(_calm(store, ("*",)), age=settling_s)) as running_store:
        clients, steady = running_store.clients, running_store.steady
        if not running_store.prepare() and not (clients.mistake or clients.broken):
            why = f"{steady.lack_of_preparation}: {steady.last_errors}"
            raise _not_working(why, running_store.logs())
        fault = fault_of_failover(store) if steady.is_prepared else None
        failover_s = _failover_s(running_store, store, fault) if fault else None
    start_s = round((steady.ready_ns or 0) / NANOSECONDS, 1)
    return Measurements(start_s, failover_s, offered_workloads(clients.methods), settling_s)


def _failover_s(running_store: RunningStore, store: Store, fault: str) -> float | None:
    """Take one member after the other away, until one is missed; None if it is never replaced."""
    world, clients = running_store.world, running_store.clients
    running_store.inject(FaultPlan())
    usual_s = _seconds_until_a_write(running_store) or 0.0  # which also shows the leader
    longest_s = 0.0
    for member in clients.beginning_with(clients.leader()):
        if member in store.spares:
            continue
        is_leader = member == clients.acknowledgements[-1].leader
        strike = Strike(stream(0, "failover"), clients.beginning_with(member), 0, 2 * PATIENCE_S)
        injector = world.inject(FaultPlan(VOCABULARY[fault].draw(strike)))
        outage_s = _seconds_until_a_write(running_store, without=member)
        injector.heal()
        # Some stores wait for minutes before they fail over again, so the first outage decides.
        # A shorter time may be a pause of the clients, and would not change the scale.
        if is_leader or outage_s is None or outage_s > QUICK_FAILOVER_S + usual_s:
            return outage_s
        longest_s = max(longest_s, outage_s)
        world.run_for(store.start)  # so that the member is back before the next one is taken
    return longest_s


def _seconds_until_a_write(running_store: RunningStore, without: str = "") -> float | None:
    """Run until a member acknowledges a new write; None if none does in time."""
    clients, began_ns = running_store.clients, running_store.clients.now_ns()

    def is_written() -> bool:
        write = clients.acknowledgements[-1]
        return write.call_ns > began_ns and write.member != without

    if not running_store.world.run_until(lambda: is_written() or clients.ended, timeout=PATIENCE_S):
        return None
    return round((clients.now_ns() - began_ns) / NANOSECONDS, 1)
