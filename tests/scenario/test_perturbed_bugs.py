"""Planted bugs that are looked for by perturbing one component."""

from pathlib import Path
from textwrap import dedent

import pytest

from kactors.api.objects import Object
from kactors.client import Controller
from kactors.operators.planted_bugs import perturb_planted
from kactors.scenario.corpus import planted_bugs
from kactors.scenario.corpus.planted_bugs import Planted, catching
from kactors.testing.mutants import Edit, edited

pytestmark = pytest.mark.slow


class Announcer(Controller):
    """Creates a Secret for the ConfigMap ``news``, unless an apiserver has one."""

    def setup(self) -> None:
        """Look at ConfigMaps and Secrets."""
        self.reconciles("configmaps")
        self.secrets = self.observes("secrets", lambda _: []).lister

    async def announced(self, namespace: str) -> list[Object]:
        """Return the Secrets that are there."""
        return list((await self.client.resource("secrets").list(namespace)).items)

    async def reconcile(self, key: str) -> float | None:
        """Create a Secret under a name that the apiserver makes up."""
        namespace, _, name = key.partition("/")
        if name == "news" and not await self.announced(namespace):
            metadata = {"generateName": "announcement-", "namespace": namespace}
            made = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
            await self.client.resource("secrets").create(made)
        return None


SCENARIO = """
    from kactors.scenario import Apply, FaultPlan, Scenario, Topology
    from tests.scenario.test_perturbed_bugs import Announcer

    NEWS = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "news", "namespace": "default"},
    }
    SCENARIO = Scenario(
        name="news",
        topology=Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast"),
        controllers=(Announcer,),
        script=(Apply((NEWS,), at_s=2),),
        faults=FaultPlan(),
        chaos_s=8,
        converge_s=60,
    )
"""


@pytest.mark.usefixtures("one_reference")
def test_a_bug_is_found_by_perturbing_its_component(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The controller trusts its cache after a restart; the replay file shows it again."""
    monkeypatch.setattr(planted_bugs, "REPLAYS", 1)  # `tests.cli.test_corpus` has all three
    file = tmp_path / "news.py"
    file.write_text(dedent(SCENARIO))
    planted = Planted(
        id="trusts-its-cache",
        mechanism="It creates again what its cache does not show yet.",
        breaks="end state: the end differs from that without faults",
        scenario=file,
        component="announcer",
        apply=edited(
            Edit(
                __name__,
                "Announcer.announced",
                'list((await self.client.resource("secrets").list(namespace)).items)',
                "self.secrets.list(namespace)",
            )
        ),
    )

    *_, found = catching(planted, [0], tmp_path, perturb=perturb_planted, runs_max=1)

    assert found.caught
    assert found.component == "announcer"
    assert found.runs > 1
    assert found.faults == found.shrunk_faults == 2
