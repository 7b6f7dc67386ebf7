"""A nursery on asyncio raises what its table says."""

from typing import Any

import pytest

from kactors.runtime import cancel_scope, open_nursery, sleep, sleep_forever
from kactors.runtime.aio.nursery import EXITS, Ending, Exit
from tests.loops import run_live


def shape(exception: BaseException | None) -> Any:
    """Return the kinds in an exception, as a list if it is a group."""
    if isinstance(exception, BaseExceptionGroup):
        return sorted(map(shape, exception.exceptions))
    return exception and ("error" if isinstance(exception, ValueError) else "cancellation")


async def leave(fails: bool, ending: Ending) -> tuple[BaseException | None, BaseException | None]:
    """Return the exceptions of a nursery's body and of the nursery, inside of an outer scope."""
    of_body = of_nursery = None

    async def last_child() -> None:
        with cancel_scope(shield=True):
            await sleep(2)
        if fails:
            raise ValueError

    with cancel_scope() as outer:
        try:
            async with open_nursery() as nursery:
                nursery.start_soon(last_child)
                if ending is not Ending.FINISHED:
                    outer.cancel()
                if ending is Ending.CHILD_CANCELLED:
                    nursery.start_soon(sleep_forever)
                if ending is Ending.PARENT_CANCELLED:
                    try:
                        await sleep_forever()
                    except BaseException as cancellation:
                        of_body = cancellation
                        raise
        except BaseException as exception:  # noqa: BLE001 - it is the result
            of_nursery = exception
    return of_body, of_nursery


@pytest.mark.parametrize(
    ("fails", "ending", "exit_", "expected"),
    [
        (False, Ending.FINISHED, Exit.NOTHING, None),
        (False, Ending.CHILD_CANCELLED, Exit.NEW_CANCELLATION, "cancellation"),
        (False, Ending.PARENT_CANCELLED, Exit.SAME_CANCELLATION, "cancellation"),
        (True, Ending.FINISHED, Exit.GROUP, ["error"]),
        (True, Ending.CHILD_CANCELLED, Exit.GROUP_WITH_CANCELLATION, ["cancellation", "error"]),
        (True, Ending.PARENT_CANCELLED, Exit.GROUP_WITH_CANCELLATION, ["cancellation", "error"]),
    ],
)
def test_each_row_of_the_table_is_followed(
    fails: bool, ending: Ending, exit_: Exit, expected: object
) -> None:
    of_body, of_nursery = run_live("asyncio", leave, fails, ending, jumping=True)

    assert EXITS[fails, ending] is exit_
    assert shape(of_nursery) == expected
    assert (of_body is not None and of_nursery is of_body) == (exit_ is Exit.SAME_CANCELLATION)


def test_the_table_has_every_case() -> None:
    assert set(EXITS) == {(fails, ending) for fails in (False, True) for ending in Ending}


def test_started_has_no_effect_after_the_end_of_its_task() -> None:
    statuses: list[Any] = []

    async def child(task_status: Any) -> None:
        statuses.append(task_status)

    async def main() -> None:
        async with open_nursery() as nursery:
            with pytest.raises(RuntimeError, match="without calling"):
                await nursery.start(child)
            statuses[0].started()

    run_live("asyncio", main)
