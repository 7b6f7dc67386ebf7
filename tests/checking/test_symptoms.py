"""A violation of linearizability is named by what went wrong, whatever its keys and values."""

import attrs
import pytest

from kactors.checking import Cas, DeleteKey, Get, Put, Txn, TxnResult, check
from kactors.checking.object_models import OBJECT_MODELS, Call
from tests.checking.histories import op

REFUSED = object()


def in_turn(*steps):
    """Return a history in which each action, with its answer, begins after the one before."""
    history = [op(action, 2 * n, 2 * n + 1, result) for n, (action, result) in enumerate(steps)]
    return [
        attrs.evolve(done, result=None, error="no") if done.result is REFUSED else done
        for done in history
    ]


def register_histories(key, old, new):
    first, second, read = (Put(key, old), None), (Put(key, new), None), Get(key)
    return [
        ("a stale read", [first, second, (read, old), (read, new)]),
        ("a stale read", [first, (read, None), (read, old)]),
        ("a stale read", [first, (read, old), (DeleteKey(key), 1), (read, old)]),
        ("a lost write", [first, (read, None)]),
        ("a lost write", [first, (read, old), (read, None)]),
        ("a stale read", [first, second, (read, old)]),
        ("a read of a value that nobody wrote", [first, (read, new)]),
        ("a read of a refused write", [first, (Put(key, new), REFUSED), (read, new)]),
        ("a read of a value before it was written", [first, (read, new), second]),
        ("a cas that wrongly succeeded", [second, (Cas(key, old, new), True)]),
        ("a cas that wrongly failed", [first, (Cas(key, old, new), False)]),
    ]


@pytest.mark.parametrize(
    ("symptom", "steps"), register_histories("x", 1, 2) + register_histories("o-17", "a", "b")
)
def test_a_register_has_a_symptom_for_each_way_to_fail(symptom, steps):
    assert check(in_turn(*steps)).failure.symptom == symptom


@pytest.mark.parametrize("length", [0, 1])
@pytest.mark.parametrize(("symptom", "steps"), register_histories("x", 1, 2))
def test_a_symptom_stays_if_a_client_begins_each_operation_as_the_last_ends(symptom, steps, length):
    history = [
        attrs.evolve(one, call_ns=n * length, return_ns=(n + 1) * length)
        for n, one in enumerate(in_turn(*steps))
    ]
    assert check(history).failure.symptom == symptom


@pytest.mark.parametrize(
    ("numbered", "symptom"), [(0, "a lost write"), (1, "a lost write"), (3, "a stale read")]
)
def test_only_complete_sequence_numbers_order_the_reads_of_two_clients(numbered, symptom):
    history = [op(Put("x", 1), 0, 1), op(Get("x"), 2, 3), op(Get("x"), 3, 4, 1, client="b")]
    for n in range(3 - numbered, 3):
        history[n] = attrs.evolve(history[n], call_sequence=2 * n + 1, return_sequence=2 * n + 2)
    assert check(history).failure.symptom == symptom


def test_a_write_that_its_client_begins_after_an_answer_does_not_explain_it():
    read, add = op(Call("read"), 0, 1, 5), attrs.evolve(op(Call("add", 5), 1, 2), error="no")
    failure = check([read, add], OBJECT_MODELS["counter"]()).failure
    assert failure.symptom == "read has an impossible answer"


@pytest.mark.parametrize(
    ("total", "symptom"),
    [
        (10, "read shows that a write was missed"),
        (200, "read shows that a write was missed"),
        (220, "read shows a duplicate effect"),
        (3210, "read shows the effect of a refused write"),
        (7, "read has an impossible answer"),
    ],
)
def test_any_model_tells_a_missed_write_from_a_repeated_one(total, symptom):
    adds = [(Call("add", 10), None), (Call("add", 3000), REFUSED), (Call("add", 200), None)]
    history = in_turn(*adds, (Call("read"), total))
    assert check(history, OBJECT_MODELS["counter"]()).failure.symptom == symptom


def test_an_element_that_leaves_a_queue_twice_is_a_duplicate_effect():
    history = in_turn((Call("enqueue", 5), None), (Call("dequeue"), 5), (Call("dequeue"), 5))
    failure = check(history, OBJECT_MODELS["queue"]()).failure
    assert failure.symptom == "dequeue shows a duplicate effect"


@pytest.mark.parametrize(
    ("answers", "symptom"),
    [
        ([0, 2], "shows that a write was missed"),
        ([0, 3], "shows that a write was missed"),
        ([0, None], "shows that a write was missed"),
        ([*range(40), 0], "shows a duplicate effect"),
        ([0, 50], "has an impossible answer"),
    ],
)
def test_the_symptom_of_a_dequeue_does_not_depend_on_the_length_of_the_queue(answers, symptom):
    enqueues = [(Call("enqueue", element), None) for element in range(50)]
    history = in_turn(*enqueues, *((Call("dequeue"), answer) for answer in answers))
    assert check(history, OBJECT_MODELS["queue"]()).failure.symptom == f"dequeue {symptom}"


def test_many_stale_reads_do_not_hide_a_later_violation_of_their_key():
    lagging = [step for n in range(1, 200) for step in ((Put("x", n), None), (Get("x"), n - 1))]
    history = in_turn((Put("x", 0), None), *lagging, (Get("x"), "garbage"))
    symptoms = [failure.symptom for failure in check(history, more_symptoms=True).failures]
    assert symptoms == ["a stale read", "a read of a value that nobody wrote"]


@pytest.mark.parametrize(
    ("steps", "symptoms"),
    [
        ([(Put("x", 2), None), (Get("x"), 1), (Get("x"), None)], ["a stale read", "a lost write"]),
        ([(Cas("x", 7, 8), True), (Get("x"), None)], ["a cas that wrongly succeeded"]),
        ([(DeleteKey("x"), 0)], ["delete shows that a write was missed"]),
        (
            [
                (Txn(success=(Put("x", 2),)), TxnResult(succeeded=True)),
                (Get("x"), 2),
                (Get("x"), 1),
            ],
            ["a stale read"],
        ),
    ],
)
def test_further_symptoms_are_found_behind_wrong_reads_but_not_behind_wrong_writes(steps, symptoms):
    history = in_turn((Put("x", 1), None), *steps)

    assert [one.symptom for one in check(history, more_symptoms=True).failures] == symptoms
    assert [one.symptom for one in check(history).failures] == symptoms[:1]


STALE = [(Put("x", 1), None), (Put("x", 2), None), (Get("x"), 1)]


@pytest.mark.parametrize(
    ("steps", "further"),
    [
        ([(Cas("x", 7, 8), True)], ["a cas that wrongly succeeded"]),
        ([(Get("x"), None)], ["a lost write"]),
        ([(Cas("x", 2, 3), True), (Get("x"), 3)], []),
        ([(Cas("x", 7, 3), False), (Get("x"), 2)], []),
        ([(DeleteKey("x"), 1), (Cas("x", 7, 3), 0), (Get("x"), None)], []),
    ],
)
def test_each_kind_of_answer_is_checked_alone_if_all_parts_are_wanted(steps, further, monkeypatch):
    monkeypatch.setattr("kactors.checking.linearizability._RECHECKED_OPERATIONS_MAX", 0)

    failures = check(in_turn(*STALE, *steps), more_symptoms=True, all_parts=True).failures

    assert [failure.symptom for failure in failures] == ["a stale read", *further]


def test_a_read_is_checked_against_what_a_wrong_cas_has_written():
    history = in_turn((Put("x", 1), None), (Cas("x", 7, 8), True), (Get("x"), 1))

    failures = check(history, more_symptoms=True, all_parts=True).failures

    assert [failure.symptom for failure in failures] == [
        "a cas that wrongly succeeded",
        "a stale read",
    ]
