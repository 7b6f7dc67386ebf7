"""Each workload of a store passes a correct client, and objects to each kind of wrong one."""

import json
import time  # noqa: TID251 - clients get virtual time
from collections import defaultdict
from itertools import combinations
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.checking import Cas, Get, Operation, Put
from kactors.checking.object_models import Call, QueueModel
from kactors.checking.search import SearchBudget, search
from kactors.cli.main import main
from kactors.evidence.verdict import judge
from kactors.faults import At, Delay, FaultPlan, For, Pause
from kactors.testing.stores import Refused, Store, StoreError
from kactors.testing.stores.calibration import check_store, measure, run_without_faults
from kactors.testing.stores.clients import Connections
from kactors.testing.stores.elements import Queue
from kactors.testing.stores.registers import lost_writes
from kactors.testing.stores.report import history_text, other_workloads
from kactors.testing.stores.run import Schedule, StoreSubject
from kactors.testing.stores.running_store import running
from kactors.testing.stores.store import WORKLOADS, load_store
from kactors.transport.latency import Constant
from tests.testing.installed_servers import needs_servers

SHORT = Schedule(1, FaultPlan(), seconds=3.0, burst=3)


def correct_client():
    """Return the class of a client that keeps all data in memory."""

    class Client:
        values, lists, queue = {}, defaultdict(list), []

        def __init__(self, member):
            self.member = member

        def read(self, key):
            time.sleep(0.001)
            return self.values.get(key)

        def write(self, key, value):
            time.sleep(0.001)
            self.values[key] = value

        def append(self, key, value):
            time.sleep(0.001)
            self.lists[key].append(value)

        def read_list(self, key):
            time.sleep(0.001)
            return list(self.lists[key])

        def transact(self, steps):
            time.sleep(0.001)
            return [self.step(*step) for step in steps]

        def step(self, name, key, value):
            return list(self.lists[key]) if name == "read" else self.lists[key].append(value)

        def enqueue(self, value):
            time.sleep(0.001)
            self.queue.append(value)

        def dequeue(self):
            time.sleep(0.001)
            return self.queue.pop(0) if self.queue else None

    return Client


def store_of(methods=None, members=("m1",), **settings):
    client = type("Client", (correct_client(),), methods or {})
    members = dict.fromkeys(members, "sleep 1000")
    return Store(members=members, client=client, start=0.1, recovery=2.0, **settings)


def run(store, **changes):
    return StoreSubject(store).run(attrs.evolve(SHORT, **changes))


def forgets_an_append(self, key, value):
    if value != "0.16":  # the last one of its list
        self.lists[key].append(value)


def appends_twice(self, key, value):
    self.lists[key] += [value, value]


def reads_an_old_list(self, key):
    return self.lists[key][: -1 if time.monotonic() < 2 else None]


def waits_between_steps(self, steps):
    return [time.sleep(0.001) or self.step(*step) for step in steps]


def appends_and_refuses(self, steps):
    results = [self.step(*step) for step in steps]
    if len(steps) == 4:
        raise Refused
    return results


def forgets_an_enqueue(self, value):
    if value != "client-0.3":
        self.queue.append(value)


def enqueues_twice(self, value):
    self.queue.extend([value, value])


def dequeues_the_newest(self):
    time.sleep(0.001)
    return self.queue.pop() if self.queue else None


@pytest.mark.slow
@pytest.mark.parametrize("workload", ["registers", "appends", "transactions", "queue"])
@pytest.mark.parametrize("promise", ["linearizable", "durable"])
def test_a_correct_store_passes(workload, promise):
    outcome = run(store_of(promise=promise), workload=workload, seconds=1.5)

    assert outcome.findings == []
    assert outcome.acknowledged > 5


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "method", "mistake", "code", "durable_objects"),
    [
        ("appends", "append", forgets_an_append, "lost-write", True),
        ("appends", "append", appends_twice, "duplicate-value", True),
        ("appends", "read_list", reads_an_old_list, "isolation-anomaly", False),
        ("transactions", "transact", waits_between_steps, "isolation-anomaly", True),
        ("transactions", "transact", appends_and_refuses, "unsent-value", True),
        ("queue", "enqueue", forgets_an_enqueue, "lost-write", True),
        ("queue", "enqueue", enqueues_twice, "duplicate-value", False),
        ("queue", "dequeue", dequeues_the_newest, "not-linearizable", False),
    ],
)
def test_a_mistake_is_found_if_the_promise_forbids_it(
    workload, method, mistake, code, durable_objects
):
    seconds = 6.0 if mistake is forgets_an_append else 2.5
    strict, durable = (
        run(store_of({method: mistake}, promise=promise), workload=workload, seconds=seconds)
        for promise in ("linearizable", "durable")
    )

    assert strict.violation.code == code
    assert bool(durable.findings) == durable_objects


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "is_final"), [(1, True), (4, False)])
def test_a_dequeue_without_an_answer_may_have_taken_an_element(seed, is_final):
    def loses_the_answer(self):
        if self.queue and self.queue[0] == "writer-0.0":
            raise TimeoutError(self.queue.pop(0))
        return self.queue.pop(0) if self.queue else None

    outcome = run(store_of({"dequeue": loses_the_answer}), workload="queue", seed=seed)

    (unanswered,) = (one for one in outcome.history if one.unknown)
    assert outcome.findings == []
    assert (unanswered.client == "reader-0") == bool(outcome.limits) == is_final


def forgetful_queue(down_until):
    def down_at_the_end(method):
        def call(*arguments):
            if 3.1 < time.monotonic() < down_until:
                raise ConnectionError
            return method(*arguments)

        return call

    methods = {"enqueue": forgets_an_enqueue, "dequeue": correct_client().dequeue}
    return store_of({name: down_at_the_end(method) for name, method in methods.items()})


def test_the_time_that_a_queue_needs_to_recover_excuses_no_loss():
    outcome = run(forgetful_queue(down_until=3.9), workload="queue")

    assert [finding.code for finding in outcome.findings] == ["lost-write"]


@pytest.mark.reports("queue-losses-excused")
def test_a_loss_that_only_a_late_recovery_excuses_is_a_gap():
    outcome = run(forgetful_queue(down_until=4.4), workload="queue")

    assert outcome.findings == []
    assert [limit.code for limit in outcome.limits] == ["queue-losses-excused"]
    assert judge(outcome.coverage).exit_status == 3


def test_a_queue_that_is_full_at_the_end_is_not_blamed():
    def bounded(self, value):
        if len(self.queue) >= 3:
            raise Refused
        self.queue.append(value)

    outcome = run(store_of({"enqueue": bounded}), workload="queue", seconds=1.0)

    first = next(one for one in outcome.history if one.client == "reader-0")
    assert (first.error, outcome.findings) == ("refused", [])


@st.composite
def histories_of_a_queue(draw):
    history, values = [], [f"v{number}" for number in range(draw(st.integers(1, 3)))]
    results = draw(st.permutations([*values, None]))
    calls = [(Call("enqueue", value), None) for value in values]
    for number, (action, result) in enumerate(calls + [(Call("dequeue"), r) for r in results]):
        call_ns = 100 * draw(st.integers(0, 6)) + number
        return_ns = call_ns + 100 * draw(st.integers(0, 2)) + 50
        times = {"call_ns": call_ns, "return_ns": return_ns}
        history.append(Operation(client=str(number), action=action, result=result, **times))
    return history


@pytest.mark.slow
@settings(max_examples=200, deadline=None, derandomize=True)
@given(histories_of_a_queue())
def test_a_queue_is_blamed_exactly_if_the_search_finds_no_order(history):
    violations = Queue(store_of(), SHORT).check(history, is_read=True).violations

    assert bool(violations) == (
        search(QueueModel(), history, SearchBudget(10**6)).blocked is not None
    )


@pytest.mark.slow
@pytest.mark.parametrize("promise", ["linearizable", "durable"])
def test_the_loss_of_any_one_write_is_found(promise):
    writes = [one for one in run(store_of(), seconds=1.0, burst=1).history if is_write(one)]

    for write in writes[1:-1]:  # the first and the last one only show that the store works

        def forgets_one(self, key, value, lost=write.action.value):
            time.sleep(0.001)
            if value != lost:
                self.values[key] = value

        outcome = run(store_of({"write": forgets_one}, promise=promise), seconds=1.0, burst=1)

        assert (outcome.kind, outcome.symptom) == (promise, "a lost write")
        assert [one.action for one in lost_writes(outcome.history)] == [write.action]
    assert len(writes) > 10


def is_write(operation):
    return isinstance(operation.action, Put)


@pytest.mark.slow
def test_a_value_is_replaced_only_if_it_was_read_since_the_last_fault():
    pause = Pause("m1", start=At(1), end=For(1))

    history = run(store_of(), plan=FaultPlan((pause,)), burst=1).history

    replacements = 0
    for index, write in enumerate(history):
        earlier = [one for one in history[:index] if one.action.key == write.action.key]
        if is_write(write) and any(map(is_write, earlier)):
            replacements += 1
            last_change_ns = max(ns for ns in (0, 1.101e9, 2.101e9) if ns < write.call_ns)
            assert isinstance(earlier[-1].action, Get)
            assert earlier[-1].call_ns > last_change_ns
    assert replacements > 5


@pytest.mark.slow
def test_each_client_sends_a_flurry_just_before_a_fault():
    plan = FaultPlan((Pause("m1", start=At(0.5), end=For(0.1)),))

    history = run(store_of(), plan=plan, seconds=1.0, slowdown=100.0, flurry=2).history

    times = [one.call_ns for one in history if one.client.startswith("client")]
    assert len(times) == 8
    assert all(0.59e9 < call_ns < 0.602e9 for call_ns in times)


@pytest.mark.slow
def test_a_key_is_retired_before_its_history_gets_hard():
    def hangs(self, key, value):
        time.sleep(2 if 0.5 < time.monotonic() < 2.5 else 0.001)
        self.values[key] = value

    def cas(self, key, expected, new):
        time.sleep(2 if 0.5 < time.monotonic() < 2.5 else 0.001)
        if is_equal := self.values.get(key) == expected:
            self.values[key] = new
        return is_equal

    outcome = run(store_of({"write": hangs, "cas": cas}), clients=20)

    writes = [one for one in outcome.history if not isinstance(one.action, Get)]
    for write in writes:
        others = (one for one in writes if one.action.key == write.action.key)
        assert sum(one.call_ns <= write.call_ns < (one.return_ns or 1e99) for one in others) <= 4
    assert (outcome.findings, outcome.undecided) == ([], 0)


@pytest.mark.slow
def test_without_bursts_no_put_overlaps_with_another_and_keys_are_still_overwritten():
    def slow_and_unsure(self, key, value):
        time.sleep(0.1)
        self.values[key] = value
        if time.monotonic() < 1 and value.startswith("client"):
            raise TimeoutError

    history = run(store_of({"write": slow_and_unsure}), burst=1, seconds=6.0).history

    puts = [one for one in history if is_write(one)]
    pairs = [pair for pair in combinations(puts, 2) if pair[0].action.key == pair[1].action.key]
    assert any(put.unknown for put in puts)
    assert len(pairs) > 5
    assert all((first.return_ns or 1e99) <= second.call_ns for first, second in pairs)


@pytest.mark.slow
def test_a_cas_that_is_not_atomic_is_found_without_bursts():
    def cas(self, key, expected, new):
        is_equal = self.values.get(key) == expected
        time.sleep(0.2)
        if is_equal:
            self.values[key] = new
        return is_equal

    assert run(store_of({"cas": cas}), burst=1, seconds=15.0).kind == "linearizable"


@pytest.mark.slow
def test_the_time_for_the_recovery_begins_when_delayed_packets_have_arrived():
    delay = Delay("m1", "m2", Constant(10.0), start=At(0.5), end=For(0.2))

    outcome = run(store_of(members=("m1", "m2")), plan=FaultPlan((delay,)), seconds=1.0)

    first = next(one for one in outcome.history if one.client == "reader-0")
    assert first.call_ns == pytest.approx(outcome.begins_ns[delay] + 10.2e9, abs=1e7)
    assert outcome.findings == []


@pytest.mark.slow
def test_the_final_reads_reach_every_member_and_do_not_use_up_the_time_for_the_recovery():
    def slow_read(self, key):
        time.sleep(0.5)
        return None if self.member == "m3" else self.values.get(key)

    members = ("m1", "m2", "m3")
    sound = run(store_of({"read": slow_read}, members[:2], promise="durable"))
    diverged = run(store_of({"read": slow_read}, members, promise="durable"))

    assert (sound.findings, diverged.kind) == ([], "durable")


@pytest.mark.slow
def test_setup_is_repeated_with_the_next_member_until_it_succeeds():
    calls = []

    def setup(member):
        calls.append(member)
        if len(calls) < 3:
            raise ConnectionError

    outcome = run(store_of(members=("m1", "m2"), setup=setup))

    assert calls == ["m1", "m2", "m1"]
    assert outcome.history[0].call_ns >= 1.1e9


def test_a_setup_that_never_succeeds_is_an_error():
    with pytest.raises(StoreError, match=r"setup has not succeeded: KeyError: 'm1'"):
        run(store_of(setup={}.__getitem__))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("method", "message"),
    [
        ("transact", "transact has returned 7: return a list with a result for each"),
        ("read_list", "the read of a list has returned 7"),
        ("dequeue", "dequeue has returned 7"),
    ],
)
def test_an_answer_of_the_wrong_type_is_a_mistake_of_the_client(method, message):
    with pytest.raises(StoreError, match=message):
        check_store(store_of({method: lambda *_: 7}))


def test_a_setup_that_hangs_or_takes_no_member_is_an_error():
    with pytest.raises(StoreError, match="setup has not succeeded: it has not returned"):
        run(store_of(setup=lambda _: time.sleep(1000)))
    with pytest.raises(StoreError, match="setup: give a function that takes the name of a member"):
        store_of(setup=lambda: None)


def test_a_mistake_in_the_first_write_ends_the_measurement_with_an_error():
    store = store_of({"write": lambda _, key, value: len(key, value)}, ("m1", "m2"))

    with pytest.raises(StoreError, match="client: TypeError"):
        measure(store)


def test_a_schedule_with_a_workload_that_the_client_lacks_is_an_error():
    class Client:
        read, write = correct_client().read, correct_client().write

    with pytest.raises(StoreError, match="queue needs a client with enqueue and dequeue"):
        run(attrs.evolve(store_of(), client=Client), workload="queue")


def test_a_member_that_exits_while_the_store_ages_is_noticed():
    command = "sh -c 'test -e /var/lib/x && exec sleep 1000; echo > /var/lib/x; sleep 20; exit 2'"
    store = attrs.evolve(store_of(may_exit=False), members={"m1": command})

    assert run(store, age=40.0, seconds=0.5).kind == "exit"


def test_a_store_that_stops_working_while_it_ages_is_not_said_to_lack_a_first_write():
    def fills_up(self, key, value):
        if time.monotonic() > 20:
            raise OSError("full")

    outcome = run(store_of({"write": fills_up}), age=40.0)

    assert outcome.violation.startswith("the store has stopped accepting writes")


@pytest.mark.parametrize(
    ("isolation", "fails"), [("serializable", False), ("strict-serializable", True)]
)
def test_transactions_may_read_a_recent_snapshot_unless_they_are_strict(isolation, fails):
    log = []

    def transact(self, steps):
        time.sleep(0.001)
        if all(name == "read" for name, _, _ in steps):
            old = [(key, value) for at, key, value in log if at < time.monotonic() - 0.5]
            return [[value for key, value in old if key == wanted] for _, wanted, _ in steps]
        log.extend((time.monotonic(), key, value) for _, key, value in steps if value)
        return [self.step(*step) for step in steps]

    outcome = run(store_of({"transact": transact}, isolation=isolation), workload="transactions")

    assert bool(outcome.findings) == fails


def test_a_durable_store_is_not_blamed_for_the_empty_copy_of_a_spare():
    def read(self, key):
        if self.member == "m2":
            raise ConnectionError
        return None if self.member == "m3" else self.values.get(key)

    store = store_of({"read": read}, ("m1", "m2", "m3"), spares=("m3",), promise="durable")

    assert run(store, seconds=1.0).findings == []


@pytest.mark.parametrize("workload", ["appends", "transactions", "queue"])
def test_a_value_that_followers_have_refused_may_be_accepted_by_the_leader(workload):
    def connect(self, member):
        if member != "m2":
            raise Refused

    outcome = run(store_of({"__init__": connect}, ("m1", "m2")), workload=workload, seconds=1.5)

    assert (outcome.findings, outcome.acknowledged > 5) == ([], True)


def test_a_failed_cas_does_not_make_its_member_the_acknowledger():
    store = store_of({"cas": lambda *_: False}, ("m1", "m2"))

    with running(store, SHORT) as running_store:
        clients = running_store.clients
        clients.execute("client-0", Connections(store.client), "m2", Cas("x", "old", "new"))

    assert clients.acknowledger == "m1"


def test_half_of_a_workload_is_a_gap():
    class Client:
        def __init__(self, member):
            pass

        def read(self, key):
            pass

        def write(self, key, value):
            pass

        def append(self):
            pass

    store = attrs.evolve(store_of(), client=Client)

    (warning,) = run(store, seconds=0.1).limits

    assert (
        warning == "the client has no method read_list, so appends cannot be tested: "
        "add that method, "
        "or rename the other one if it is no operation"
    )


@pytest.mark.slow
@pytest.mark.parametrize("workload", ["appends", "transactions", "queue"])
def test_a_client_needs_no_registers(workload):
    methods = vars(correct_client())
    unused = [method for name in WORKLOADS if name != workload for method in WORKLOADS[name]]
    kept = {name: value for name, value in methods.items() if name not in (*unused, "__dict__")}
    store = attrs.evolve(store_of(), client=type("Client", (), kept))

    outcome = run_without_faults(store)

    assert (outcome.schedule.workload, outcome.findings, outcome.limits) == (workload, [], ())


def test_a_single_run_names_the_workloads_that_it_has_left_out():
    warnings = other_workloads(run(store_of(), workload="appends", seconds=0.1))

    assert [warning.fields["operation"] for warning in warnings] == [
        "registers",
        "transactions",
        "queue",
    ]
    assert warnings[-1].endswith(": to test it, run --schedule 3")


@pytest.mark.slow
def test_a_value_that_vanishes_is_explained_by_the_read_that_has_seen_it():
    def unanswered(self, key, value):
        self.values[key] = value
        if value.startswith("client"):
            raise TimeoutError

    def forgetful(self, key):
        time.sleep(0.001)
        return self.values.get(key) if time.monotonic() < 3 or key != "x" else None

    outcome = run(store_of({"write": unanswered, "read": forgetful}))

    assert "whose write had no answer by then, but was seen by client-" in outcome.violation
    assert "the last error was TimeoutError" in outcome.lack_of_writes


def test_the_workloads_take_turns_and_follow_the_settings():
    subject = StoreSubject(store_of(clients=2, keys=5, rate=100, duration=60))

    schedules = [subject.draw(1, number) for number in range(8)]

    assert [one.workload for one in schedules] == [
        "registers",
        "appends",
        "transactions",
        "queue",
    ] * 2
    assert {(one.clients, one.keys, round(one.requests)) for one in schedules} == {(2, 5, 6000)}
    assert any(getattr(fault.start, "seconds", 0) > 30 for fault in schedules[0].plan)
    assert all(Schedule.from_json(one.to_json()) == one for one in schedules)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "options", "answer"),
    [("transactions", [], "serializable"), ("queue", ["--model", "queue"], "linearizable")],
)
def test_the_history_of_a_workload_can_be_checked(workload, options, answer, tmp_path):
    file = tmp_path / "history.jsonl"
    file.write_text(history_text(run(store_of(), workload=workload, seconds=1.0)))

    result = CliRunner().invoke(main, ["check", str(file), *options, "--json", "-"])

    assert (result.exit_code, json.loads(result.stdout)["answer"]) == (0, answer)


@pytest.mark.slow
@needs_servers
def test_postgres_is_serializable_only_at_that_level():
    example = Path(__file__).parents[3] / "docs/guides/stores/postgres.py"
    strict, lenient = (
        run(load_store(f"{example}:{name}"), workload="transactions", seconds=6.0)
        for name in ("SERIALIZABLE", "READ_COMMITTED")
    )

    assert (strict.findings, strict.unknown) == ([], 0)
    assert strict.acknowledged > 20
    assert lenient.violation.code == "isolation-anomaly"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("methods", "codes"),
    [
        ({"dequeue": dequeues_the_newest}, ["not-linearizable"]),
        ({"enqueue": forgets_an_enqueue}, ["lost-write"]),
        ({"enqueue": enqueues_twice}, ["duplicate-value"]),
        (
            {"enqueue": enqueues_twice, "dequeue": dequeues_the_newest},
            ["duplicate-value", "not-linearizable"],
        ),
        (
            {"enqueue": forgets_an_enqueue, "dequeue": dequeues_the_newest},
            ["lost-write", "not-linearizable"],
        ),
    ],
)
def test_the_history_of_a_wrong_queue_is_decided_without_a_search(methods, codes, tmp_path):
    outcome, file = run(store_of(methods), workload="queue"), tmp_path / "history.jsonl"
    file.write_text(history_text(outcome))

    result = CliRunner().invoke(main, ["check", str(file), "--max-steps", "1"])

    assert [finding.code for finding in outcome.findings] == codes
    assert result.exit_code == 1, result.output
