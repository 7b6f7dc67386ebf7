"""A nursery on asyncio raises the errors of its tasks, and passes cancellations on."""

from typing import Any

import pytest

from kactors.runtime import cancel_scope, open_nursery, sleep, sleep_forever
from tests.loops import run_live


def shape(exception: BaseException | None) -> Any:
    """Return the kinds in an exception, as a list if it is a group."""
    if isinstance(exception, BaseExceptionGroup):
        return sorted(map(shape, exception.exceptions))
    return exception and ("error" if isinstance(exception, ValueError) else "cancellation")


async def leave(fails: bool, cancelled: str) -> tuple[BaseException | None, BaseException | None]:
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
                if cancelled != "nobody":
                    outer.cancel()
                if cancelled == "child":
                    nursery.start_soon(sleep_forever)
                if cancelled == "parent":
                    try:
                        await sleep_forever()
                    except BaseException as cancellation:
                        of_body = cancellation
                        raise
        except BaseException as exception:  # noqa: BLE001 - it is the result
            of_nursery = exception
    return of_body, of_nursery


@pytest.mark.parametrize(
    ("fails", "cancelled", "expected"),
    [
        (False, "nobody", None),
        (False, "child", "cancellation"),
        (False, "parent", "cancellation"),
        (True, "nobody", ["error"]),
        (True, "child", ["cancellation", "error"]),
        (True, "parent", ["cancellation", "error"]),
    ],
)
def test_only_errors_make_a_group(fails: bool, cancelled: str, expected: object) -> None:
    of_body, of_nursery = run_live("asyncio", leave, fails, cancelled, jumping=True)

    assert shape(of_nursery) == expected
    assert (of_body is not None and of_nursery is of_body) == (cancelled == "parent" and not fails)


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
