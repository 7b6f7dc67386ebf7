"""A host that stops hands its entities over at once, and finishes what it has begun."""

import pytest

from kactors.faults import At, For, Reboot
from kactors.runtime import sleep
from tests.entities.notebooks import HOSTS, Append, Notebook, Read, Site, call, together

pytestmark = pytest.mark.slow


def ids_on(site, host):
    return [one for one in map(str, range(20)) if site.host_of(one) == host]


@pytest.mark.parametrize("host", HOSTS)
def test_a_slow_handler_runs_once_and_delays_no_other_entity(host):
    runs = []

    class Counted(Notebook):
        kind = "Counted"

        async def append(self, request: Append) -> str:
            runs.append(self.host.name)
            return await super().append(request)

    async def read():
        await sleep(0.11)
        return await call(site, idle, Read(), timeout=0.5)()

    site = Site(Counted)
    slow, idle, *_ = ids_on(site, host)
    site.world.inject(Reboot(host, start=At(0.1), end=For(30)))
    assert together(site, call(site, slow, Append("a", 4)), read) == ["a", ""]
    assert runs == [host]


@pytest.mark.parametrize("seconds", [0.3, 5])
@pytest.mark.parametrize("host", HOSTS)
def test_an_idle_client_has_heard_that_a_host_is_gone(host, seconds):
    site = Site()
    entity_id, *_ = ids_on(site, host)
    site.world.inject(Reboot(host, start=At(0), end=For(30)))
    site.world.run_for(seconds)
    assert site.ask(Append("a"), entity_id, timeout=0.2) == "a"
