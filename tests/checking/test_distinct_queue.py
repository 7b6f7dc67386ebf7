"""The shortcut for queues of distinct elements says what the search says."""

import attrs
import pytest

from kactors.checking import Operation, Verdict, check
from kactors.checking.model import REFUSED
from kactors.checking.object_models import Call, QueueModel
from kactors.checking.prefix import as_known
from kactors.runtime.random import Random, stream
from tests.checking.histories import op, respects_real_time
from tests.seeds import usually

QUEUE, DEQUEUE = QueueModel(), Call("dequeue")


class Searched(QueueModel):
    """A queue whose histories are always searched."""

    def shortcut(self, operations):
        return None


def draw(
    rng: Random, size: int, *, wrong: float = 0.0, values: int = 0, clients: int = 0
) -> list[Operation]:
    """Return what clients see of a queue, which takes another element with the chance ``wrong``.

    By default, each enqueue has its own value, and each operation its own client.
    """
    spread, unknown = 1 + rng.below(6), rng.choice((0.0, 0.1, 0.4))
    history, contents = [], []
    for now in range(size):
        is_unknown = rng.chance(unknown)
        has_effect = not is_unknown or rng.chance(0.5)
        if rng.chance(0.5):
            value = rng.below(values) if values else now
            action, result = Call("enqueue", value), None
            contents += [value] if has_effect else []
        elif rng.chance(wrong):
            action, result = DEQUEUE, rng.choice((None, rng.below(size), *contents))
            contents = [value for value in contents if value != result]
        else:
            action, result = DEQUEUE, contents.pop(0) if contents and has_effect else None
        client = str(rng.below(clients) if clients else now)
        done = op(action, now - rng.below(spread), now + rng.below(spread), result, client)
        history.append(as_known(done, known=not is_unknown))
    return history


def is_valid(order: list[Operation]) -> bool:
    state = QUEUE.initial()
    for operation in order:
        if (state := QUEUE.step(state, operation)) is REFUSED:
            return False
    return respects_real_time(order)


def agree(history: list[Operation]) -> bool | None:
    """Decide both ways; return whether it is linearizable, or None if only the search knows."""
    if (quick := QUEUE.shortcut(history)) is None:
        return None
    fast, slow = check(history, QUEUE), check(history, Searched())

    assert fast.verdict == slow.verdict
    assert is_valid([history[index] for index in quick.order])
    if fast.failure:
        assert fast.failure.prefix == slow.failure.prefix
        assert is_valid([*fast.failure.linearization])
    else:
        assert {n for n, one in enumerate(history) if not one.unknown} <= set(quick.order)
    return fast.failure is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "results"),
    [
        ({}, {True, False}),
        ({"values": 4}, {True, False, None}),
        ({"clients": 3}, {True, False, None}),
    ],
    ids=["distinct elements", "repeated elements", "clients that go on at once"],
)
def test_the_shortcut_agrees_with_the_search(options, results):
    streams = [stream(seed, "queue") for seed in range(usually(1000, nightly=20_000))]

    verdicts = [agree(draw(rng, 1 + rng.below(12), wrong=0.4, **options)) for rng in streams]

    assert set(verdicts) == results
    assert verdicts.count(False) > len(verdicts) / 20


def test_a_long_history_is_decided_without_a_search():
    history = draw(stream(0, "queue"), 1000)
    impossible = op(DEQUEUE, 2000, 2001, "nothing that was added")

    good, bad = check(history, QUEUE, budget=1), check([*history, impossible], QUEUE, budget=1)

    assert good.verdict is Verdict.LINEARIZABLE
    assert bad.failure.blocked == impossible


@pytest.mark.parametrize("second", [1, None, [2]])
def test_elements_that_identify_no_enqueue_are_left_to_the_search(second):
    assert QUEUE.shortcut([op(Call("enqueue", 1), 0, 1), op(Call("enqueue", second), 2, 3)]) is None


def test_a_subclass_keeps_its_own_rules():
    class Doubling(QueueModel):
        def step(self, state, operation):
            after = super().step(state, operation)
            return after if operation.action == DEQUEUE else (*after, after[-1])

    first = op(DEQUEUE, 2, 3, 1)
    history = [op(Call("enqueue", 1), 0, 1), first, attrs.evolve(first, call_ns=4, return_ns=5)]

    assert check(history, Doubling())
    assert not check(history, QUEUE)


def test_a_failure_lists_only_the_front_of_a_long_queue():
    history = [op(Call("enqueue", n), 2 * n, 2 * n + 1) for n in range(100)]

    failure = check([*history, op(DEQUEUE, 200, 201, 50)], QUEUE).failure

    assert failure.state == f"{tuple(range(16))} and 84 more"
