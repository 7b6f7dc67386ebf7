"""Operations that touch in time are ordered by sequence numbers, or else within each client."""

import io
import json
from itertools import count

import attrs
import pytest

from kactors.checking import (
    Cas,
    DeleteKey,
    Get,
    MalformedHistory,
    Put,
    Verdict,
    check,
    write_history,
)
from kactors.checking.actions import perform
from kactors.checking.any_history import read_any_history
from kactors.checking.distinct import decide
from kactors.checking.ground_truth import Applied, Breach, check_ground_truth
from kactors.checking.isolation import check_isolation
from kactors.checking.layout import lay_out
from kactors.checking.prefix import as_known
from kactors.checking.timeline import NEVER, timeline
from kactors.runtime.random import Random
from tests.checking.histories import explains, load, op
from tests.seeds import usually


def precedes(history, first, second):
    earlier, later = history[first], history[second]
    if first == second or earlier.return_ns is None or earlier.return_ns > later.call_ns:
        return False
    if earlier.return_ns < later.call_ns:
        return True
    if earlier.call_sequence is not None:
        return earlier.return_sequence < later.call_sequence
    is_ambiguous = earlier.call_ns == later.call_ns and later.return_ns in {None, later.call_ns}
    return earlier.client == later.client and (first < second or not is_ambiguous)


def has_an_order(history, placed=()):
    left = [index for index in range(len(history)) if index not in placed]
    if not explains([history[index] for index in placed]):
        return False
    return all(history[index].unknown for index in left) or any(
        has_an_order(history, (*placed, index))
        for index in left
        if not any(precedes(history, other, index) for other in left)
    )


def coarse_history(rng, *, honest):
    """Return what a few clients record with a clock that seldom ticks, with sequence numbers."""
    keys, clients, distinct = "xy"[: 1 + rng.below(2)], "abc"[: 1 + rng.below(3)], rng.chance(0.5)
    store, history, pending, now, sequence = {}, [], {}, 0, count(1)
    size, ticks = 2 + rng.below(6), rng.choice([0.0, 0.1, 0.3])
    while len(history) < size or pending:
        now += rng.chance(ticks)
        client, key = rng.choice(clients), rng.choice(keys)
        if client in pending:
            index = pending.pop(client)
            action = history[index].action
            result = perform(store, action)
            if not honest and isinstance(action, Get) and rng.chance(0.6):
                result = rng.choice([None, rng.below(size if distinct else 2)])
            if rng.chance(0.85):
                history[index] = attrs.evolve(
                    history[index], result=result, return_ns=now, return_sequence=next(sequence)
                )
        elif len(history) < size:
            value = len(history) if distinct else rng.below(2)
            others = [] if distinct else [Cas(key, rng.below(2), value), DeleteKey(key)]
            action = rng.choice([Get(key), Get(key), Put(key, value), Put(key, value), *others])
            pending[client] = len(history)
            begun = op(action, now, None, client=client)
            history.append(attrs.evolve(begun, call_sequence=next(sequence)))
    return history


def without_numbers(history):
    return [attrs.evolve(done, call_sequence=None, return_sequence=None) for done in history]


def is_linearizable(history):
    return check(history).verdict is Verdict.LINEARIZABLE


@pytest.mark.slow
def test_the_checker_agrees_with_brute_force_on_coarse_clocks():
    violations = 0
    for seed in range(1200):
        numbered = coarse_history(Random(seed), honest=False)
        for history in (numbered, without_numbers(numbered)):
            failure = check(history).failure
            assert (failure is None) == has_an_order(history), seed
            if failure is not None:
                violations += 1
                assert not has_an_order(failure.prefix), seed
                assert lay_out(failure, 50).bars
    assert violations > 500


def test_a_coarse_clock_never_makes_a_correct_store_look_wrong():
    for seed in range(300):
        history = coarse_history(Random(seed), honest=True)
        assert is_linearizable(history), seed
        assert is_linearizable(without_numbers(history)), seed


def test_a_coarse_clock_adds_no_symptom_behind_a_violation():
    wrong = [op(Cas("x", "never written", "new"), 100, 101, True)]
    for seed in range(usually(100, nightly=300)):
        history = without_numbers(coarse_history(Random(seed), honest=True))
        failures = check(history + wrong, more_symptoms=True, all_parts=True).failures
        assert [failure.symptom for failure in failures] == ["a cas that wrongly succeeded"], seed


@pytest.mark.slow
@pytest.mark.parametrize(("keys", "tick"), [(1, 100), (1, 10_000), (5, 100)])
def test_a_long_history_with_a_coarse_clock_needs_few_steps(keys, tick):
    history = [
        attrs.evolve(
            done, call_ns=done.call_ns // tick, return_ns=done.return_ns and done.return_ns // tick
        )
        for done in load(Random(1), operations=2000, clients=20, keys=keys)
    ]
    outcome = check(history)
    assert outcome.verdict is Verdict.LINEARIZABLE
    assert outcome.steps <= (0 if keys == 1 else 25_000)


def test_a_read_at_the_instant_of_the_answer_is_stale_only_for_the_writer():
    write = op(Put("x", 1), 0, 5)
    assert not is_linearizable([op(Get("x"), 5, 9), write])
    assert is_linearizable([op(Get("x"), 5, 9, client="b"), write])


def test_an_operation_without_an_answer_does_not_precede_the_next_of_its_client():
    assert is_linearizable([op(Put("x", 1), 5, None), op(Get("x"), 5, 5), op(Get("x"), 5, 5, 1)])


def test_two_clients_cannot_both_miss_the_write_of_the_other():
    history = [op(Put("x", 1), 0, 5), op(Put("y", 1), 0, 5, client="b"), op(Get("y"), 5, 9)]
    assert is_linearizable([*history, op(Get("x"), 5, 9, 1, client="b")])
    assert not is_linearizable([*history, op(Get("x"), 5, 9, client="b")])


def stale_read_of_another_client(*, is_one_run):
    from kactors.scenario.application_clients import History, RunPhase

    writer_phase = RunPhase()
    reader_phase = writer_phase if is_one_run else RunPhase()
    writer, reader = History("a", writer_phase, lambda: 7), History("b", reader_phase, lambda: 7)
    with writer.operation(Put("x", 1)):
        pass
    with reader.operation(Get("y")), reader.operation(Get("x")):
        pass
    return reader.operations + writer.operations


@pytest.mark.kubernetes
def test_the_order_of_recorded_clients_survives_in_a_file():
    file = io.StringIO()
    recorded = stale_read_of_another_client(is_one_run=True)
    write_history(recorded, file)
    history = read_any_history(io.BytesIO(file.getvalue().encode())).operations
    assert history == recorded
    assert "b: get 'x' -> absent (at 7 ns)" in str(check(history).failure)


@pytest.mark.kubernetes
def test_the_numbers_of_separate_recorders_give_no_order():
    assert is_linearizable(stale_read_of_another_client(is_one_run=False))


@pytest.mark.parametrize(
    "numbers",
    [{"call_sequence": 1}, {"call_sequence": 2, "return_sequence": 2}, {"call_sequence": "1"}],
)
def test_wrong_sequence_numbers_are_refused(numbers):
    line = {"client": "a", "op": "get", "key": "x", "call": 1, "return": 1} | numbers
    with pytest.raises(MalformedHistory, match="call_sequence"):
        read_any_history(io.BytesIO(json.dumps(line).encode()))


def porcupine(*records):
    names = ("ClientId", "Input", "Call", "Output", "Return")
    lines = [json.dumps(dict(zip(names, record, strict=True))) for record in records]
    return read_any_history(io.BytesIO("\n".join(lines).encode()))


def test_porcupines_clients_are_ordered_unless_their_ids_were_not_set():
    put, get = {"op": 1, "key": "x", "value": "1"}, {"op": 0, "key": "x"}
    records = [(0, put, 0, None, 5), (0, get, 5, None, 9)]
    assert not is_linearizable(porcupine(*records).operations)
    assert is_linearizable(porcupine(*records, (0, get, 1, None, 7)).operations)


@pytest.mark.parametrize(("reader", "holds"), [(1, False), (2, True)])
def test_a_transaction_comes_after_the_one_that_its_client_has_just_ended(reader, holds):
    def transaction(client, call, step):
        return client, {"op": "txn", "value": [step]}, call, [step], call + 5

    history = porcupine(
        transaction(1, 0, ["append", "x", 1]),
        transaction(reader, 5, ["r", "x", []]),
        transaction(3, 0, ["r", "y", []]),
        transaction(3, 5, ["r", "x", [1]]),
    )
    assert check_isolation(history.transactions).holds("strict-serializable") is holds


@pytest.mark.parametrize(("reader", "breaches"), [("a", [Breach.STALE]), ("c", [])])
def test_the_ground_truth_knows_the_order_within_a_client(reader, breaches):
    history = [
        attrs.evolve(op(Put("x", 1), 0, 5), revision=2),
        attrs.evolve(op(Get("x"), 5, 9, client=reader), revision=1),
        attrs.evolve(op(Get("x"), 0, 5, client="b"), revision=1),
        attrs.evolve(op(Get("x"), 5, 9, client="b"), revision=1),
    ]
    log = [Applied(revision=2, action=Put("x", 1), at_ns=5)]
    assert [violation.breach for violation in check_ground_truth(log, history)] == breaches


def test_operations_of_zero_length_are_drawn_side_by_side():
    history = [op(Put(key, 1), 5, 5, client=key) for key in "xy"]
    history += [op(Put("x", 2), 5, 5, client="y"), op(Get("x"), 5, 5, client="x")]
    bars = [bar for bar in lay_out(check(history).failure, 50).bars if bar.operation.client == "x"]
    assert bars[0].top == bars[1].top
    assert bars[0].left < bars[0].right < bars[1].left < bars[1].right


def numbered(action, numbers, result=None, client="a"):
    first, last = numbers
    return attrs.evolve(op(action, 0, 0, result, client), call_sequence=first, return_sequence=last)


@pytest.mark.parametrize(
    ("numbers", "holds"), [((3, 4), False), ((3, 2), True), ((None, None), True)]
)
def test_numbers_order_an_instant_only_if_all_exist_and_differ(numbers, holds):
    assert (
        bool(check([numbered(Put("x", 1), (1, 2)), numbered(Get("x"), numbers, client="b")]))
        == holds
    )


def test_of_the_operations_that_a_client_begins_at_once_one_that_lasts_is_the_last():
    assert not check([op(Get("x"), 0, 5), op(Put("x", 1), 0, 0)])


@pytest.mark.parametrize(("steps", "holds"), [(8, False), (7, True)])
def test_parts_that_are_too_large_to_check_together_are_checked_apart(monkeypatch, steps, holds):
    monkeypatch.setattr("kactors.checking.linearizability._JOINED_STEPS", steps)
    writes = [op(Put("x", 1), 0, 5), op(Put("y", 1), 0, 5, client="b")]
    reads, told = [op(Get("y"), 5, 9), op(Get("x"), 5, 9, client="b")], []

    result = check([*writes, *reads], on_violation=told.append)

    assert (bool(result), result.only_by_parts, not told) == (holds, holds, holds)
    assert 0 <= result.steps <= steps


def test_the_search_agrees_with_brute_force_where_many_clients_touch():
    dice = Random(7)
    for _ in range(150):
        history = []
        for client in "abc":
            for begin in (0, 1):
                action = dice.choice([Get("x"), Put("x", 1), Put("x", 2), Cas("x", 1, 2)])
                answers = {Get: [None, 1, 2], Put: [None], Cas: [False, True]}[type(action)]
                history.append(op(action, begin, begin + 1, dice.choice(answers), client))

        assert bool(check(history)) == has_an_order(history), history


@pytest.mark.parametrize("clients", ["ab", "ba"])
def test_of_two_equal_writes_that_end_at_once_either_may_come_first(clients):
    writes = [op(Put("x", 1), 0, 5, client=client) for client in clients]
    later = [op(Put("x", 2), 5, 5, client="b"), op(Get("x"), 5, 6, 1, "b"), op(Get("x"), 5, 9, 1)]

    assert check([*writes, *later])


def test_the_order_without_a_search_has_what_was_answered_or_read_before_the_first_wrong_answer():
    dice, compared = Random(3), 0
    for _ in range(300):
        history = without_numbers(coarse_history(dice, honest=False))
        history = [one for one in history if one.action.key == "x"]
        if (decision := decide(history)) is None:
            continue
        returned = timeline(history).returned
        end = NEVER if decision.blocked is None else returned[decision.blocked]
        answered = {index for index, position in enumerate(returned) if position < end}
        read = {Put("x", history[index].result) for index in answered}
        known = [as_known(one, known=index in answered) for index, one in enumerate(history)]

        assert {*decision.order} == answered | {
            n for n, one in enumerate(history) if one.action in read
        }
        assert has_an_order(known)
        if decision.blocked is not None:
            known[decision.blocked], compared = history[decision.blocked], compared + 1
            assert not has_an_order(known)

    assert compared > 20
