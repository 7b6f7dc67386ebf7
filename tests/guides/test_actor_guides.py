"""The pages on actors, asyncio, transports and hypothesis do what they say."""

import asyncio
import re
import sys
from functools import cache
from types import ModuleType
from typing import Any

import pytest
from hypothesis import Phase, given, settings
from hypothesis.stateful import run_state_machine_as_test

from kactors.actors import LiveWorld
from kactors.runtime import sleep_forever, start_guest_run
from kactors.testing.actors import fault_plans, seeds
from tests.guides.programs import GUIDES, TUTORIAL, with_diffs

pytestmark = pytest.mark.live

SEARCH = settings(
    max_examples=200,
    derandomize=True,
    phases=(Phase.generate, Phase.shrink),
    report_multiple_bugs=False,
)


@cache
def names_of(guide: str) -> dict[str, Any]:
    """Run the code blocks of a guide, once; return what they define."""
    path = GUIDES / f"{guide}.md"
    names: dict[str, Any] = {"__name__": f"guide_{guide}"}
    for block in re.findall(r"```python\n(.*?)```", path.read_text(), re.DOTALL):
        exec(compile(block, path, "exec"), names)
    return names


def test_the_shop_runs_live_and_simulated() -> None:
    assert {"main", "world"} <= names_of("asyncio_host").keys()


def test_the_shelf_uses_asyncio_in_a_guest_run() -> None:
    guide = names_of("asyncio_host")

    async def on_trio(ready: asyncio.Future) -> None:
        async with LiveWorld() as world:
            back = world.add_host("back")
            back.deploy(guide["Shelf"], "shelf")
            ready.set_result(back.system.ref("back/shelf"))
            await sleep_forever()

    async def with_guest() -> Any:
        ready = asyncio.get_running_loop().create_future()
        guest = start_guest_run(on_trio, ready)
        try:
            shelf = await ready
            return await guest.call(shelf.request, guide["Deliver"]("pears"))
        finally:
            guest.cancel()
            await asyncio.gather(guest, return_exceptions=True)

    assert asyncio.run(with_guest()) == guide["Stock"](1)


def test_a_process_shuts_down_waits_for_room_and_is_traced() -> None:
    assert {"main", "produce", "traced"} <= names_of("production").keys()


def test_the_transport_over_tcp_can_be_created() -> None:
    assert names_of("transports")["bank_over_tcp"](1).host == "bank"


class TestZeroMq(names_of("transports")["TestZeroMq"]):
    """The conformance suite, as the guide sets it up."""


def test_the_rent_is_paid_twice_until_the_fix(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    page = (TUTORIAL / "actors.md").read_text()
    bank, test, live = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    monkeypatch.setitem(sys.modules, "bank", ModuleType("bank"))
    names = vars(sys.modules["bank"])

    exec(bank + test, names)
    with pytest.raises(AssertionError) as failure:
        names["test_the_rent_is_paid_once"]()
    assert f"assert {failure.traceback[-1].locals['balance']} == 70" in page
    assert f"...\n{capsys.readouterr().out}..." in page

    exec(with_diffs(bank, page) + live, names)
    exec(live.replace("asyncio", "trio").replace("run(main())", "run(main)"), names)
    assert capsys.readouterr().out == "70\n70\n"
    names["test_the_rent_is_paid_once"]()


def counter(*, fixed: bool) -> dict[str, Any]:
    """Return what the tutorial on hypothesis defines, before or after its fix."""
    page = (TUTORIAL / "hypothesis.md").read_text()
    source = "".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
    names: dict[str, Any] = {"__name__": "tutorial_hypothesis"}
    exec(with_diffs(source, page) if fixed else source, names)
    return names


def plan_test(names: dict[str, Any], examples: int) -> Any:
    body = names["test_no_increment_is_lost"].hypothesis.inner_test
    arguments = given(seeds(), fault_plans(["server"], seconds=5))
    return settings(SEARCH, max_examples=examples)(arguments(body))


@pytest.mark.slow
def test_the_counter_passes_both_tests() -> None:
    names = counter(fixed=True)
    plan_test(names, 15)()
    machine = names["CounterMachine"]
    run_state_machine_as_test(machine, settings=settings(SEARCH, max_examples=5))


@pytest.mark.slow
def test_without_syncs_the_plan_shrinks_to_one_power_failure() -> None:
    with pytest.raises(AssertionError) as failure:
        plan_test(counter(fixed=False), 200)()

    (plan,) = re.findall(r"plan=(.*)", "\n".join(failure.value.__notes__))
    assert re.fullmatch(r"FaultPlan\(\(Bounce\('server', [^,]*, end=For\(0.05\)\),\)\),", plan)
