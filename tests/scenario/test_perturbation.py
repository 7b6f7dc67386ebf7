"""Perturbation finds bugs of controllers in a scenario that was not written for them."""

from collections.abc import Mapping

import attrs
import pytest

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.client import Controller
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.faults.when import matches_address
from kactors.operators import UnknownComponent, perturb
from kactors.operators.results.ledger import Checkpoint
from kactors.operators.results.report import as_junit, as_text
from kactors.operators.runs.component import component_of
from kactors.scenario import Apply, CustomController, CustomProgram, Scenario, Topology
from kactors.scenario.corpus.planted_bugs import load_planted
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import load
from kactors.scenario.shipped import shipped_scenarios


class Announcer(Controller):
    """Creates a Secret for each ConfigMap that is labelled, unless its copy shows one."""

    name = "announcement-"

    def setup(self) -> None:
        """Look at ConfigMaps."""
        self.maps = self.reconciles("configmaps").lister
        self.secrets = self.observes("secrets", lambda _: []).lister

    async def reconcile(self, key: str) -> None:
        """Create a Secret under a name that the apiserver makes up."""
        namespace, _, name = key.partition("/")
        if name == "news" and not self.secrets.list(namespace):
            metadata = {"generateName": self.name, "namespace": namespace}
            made = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
            await self.client.resource("secrets").create(made)


NEWS: Mapping[str, object] = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "news", "namespace": "default"},
}
SCENARIO = Scenario(
    name="news",
    topology=Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast"),
    controllers=(Announcer,),
    script=(Apply((dict(NEWS),), at_s=2),),
    chaos_s=8,
    converge_s=60,
)


@pytest.mark.slow
@pytest.mark.usefixtures("one_reference")
def test_a_controller_that_trusts_its_copy_ends_in_another_way() -> None:
    """Its second life reads caches that do not have yet what the first has created."""
    found = perturb(SCENARIO, "announcer", patterns=("crash", "stale"))

    (failure,) = found.found
    assert found.plans == {"crash": 1, "stale": 1}
    assert failure.perturbed.text == "stale caches after create secrets, number 1"
    assert failure.outcome.signature == "end state: the end differs from that without faults"
    assert "there are 2 secrets" in failure.outcome.violations[0].text
    assert len(failure.outcome.scenario.plan) == 2


@pytest.mark.slow
@pytest.mark.usefixtures("one_reference")
def test_of_several_replicas_the_leader_is_crashed() -> None:
    """With this seed, the second replica wins the election."""
    scenario = attrs.evolve(SCENARIO, controllers=(CustomController(Announcer, replicas=2),))
    plans = []
    perturb(scenario, "announcer", patterns=("crash",), progress=lambda *run: plans.append(run[2]))

    (crash,) = plans
    assert crash.between[0].write.host == "announcer-2"
    assert "announcer-2" in repr(crash.plan)


@pytest.mark.parametrize("replicas", [1, 2])
def test_a_controller_is_not_taken_for_one_whose_name_begins_alike(replicas: int) -> None:
    controller = CustomController(Announcer, replicas=replicas)
    writers = component_of(attrs.evolve(SCENARIO, controllers=(controller,)), "announcer").writers

    assert matches_address(writers, controller.hosts[-1], "announcer")
    assert not matches_address(writers, "announcer-cleaner", "announcer-cleaner")


def test_a_kubelet_needs_a_node() -> None:
    scenario = Scenario(name="empty", topology=Topology.of(masters=1, nodes=0))

    with pytest.raises(UnknownComponent, match="give it a node"):
        component_of(scenario, "kubelet")


@pytest.mark.slow
@pytest.mark.usefixtures("one_reference")
@pytest.mark.reports("run-not-judged")
def test_a_run_that_was_not_judged_is_no_pass_even_when_resumed(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("kactors.operators.faults.runs.may_still_come", lambda *_: True)
    scenario = attrs.evolve(SCENARIO, converge_s=25)
    for _ in range(2):
        checkpoint = Checkpoint(tmp_path / "journal")
        result = perturb(scenario, "announcer", patterns=("stale",), checkpoint=checkpoint)

        assert "a run was not judged" in "".join(result.warnings)
        assert "all ended in the same state" not in "".join(as_text(result, [], result.judgement()))
        assert "stale caches after" not in as_junit(result, [], result.judgement())


class Alarm(Controller):
    """Creates a Secret if a ConfigMap comes without one; decides before its caches are full."""

    def setup(self) -> None:
        """Look at ConfigMaps."""
        self.unguarded = False
        maps = self.reconciles("configmaps")
        self.secrets = self.observes("secrets", lambda _: []).lister
        self.listen(maps, ResourceEventHandlerFuncs(add=self._look))

    def _look(self, added: Object) -> None:
        if name_of(added) == "news" and not self.secrets.list("default"):
            self.unguarded = True

    async def reconcile(self, key: str) -> None:
        """Create the Secret."""
        if self.unguarded and key == "default/news":
            await self.client.resource("secrets").create(secret("alarm"))


def secret(name: str) -> Object:
    """Return a Secret."""
    metadata = {"name": name, "namespace": "default"}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}


@pytest.mark.slow
@pytest.mark.usefixtures("one_reference")
def test_a_controller_that_relies_on_the_order_of_lists_ends_in_another_way() -> None:
    script = (Apply((secret("guard"),), at_s=0), Apply((dict(NEWS),), at_s=0.5))
    topology = Topology.of(masters=1, nodes=0)
    scenario = attrs.evolve(
        SCENARIO, topology=topology, controllers=(Alarm,), script=script, converge_s=25
    )

    (failure,) = perturb(scenario, "alarm", patterns=("reordered",)).found

    assert failure.perturbed.text == "restarts, and gets its list of secrets later than others"
    assert "Secret alarm exists" in failure.outcome.violations[0].text


def test_what_cannot_be_perturbed_is_named() -> None:
    """A controller that is not there, and a scenario that fails by itself."""
    with pytest.raises(UnknownComponent, match=r"give .*announcer"):
        perturb(SCENARIO, "announcers")
    never = attrs.evolve(SCENARIO, come_up_s=1.0)
    with pytest.raises(InvalidScenario, match="does not hold even without faults"):
        perturb(never, "announcer")


def test_a_lambda_in_the_scenario_is_refused_with_a_remedy():
    scenario = attrs.evolve(SCENARIO, programs=(CustomProgram(lambda: None, name="idle"),))

    with pytest.raises(InvalidScenario, match=r"<lambda>.*at the top level of a file"):
        perturb(scenario, "idle")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "component", "pattern"),
    [
        ("k8s#109748", "garbage-collector-controller", "unseen"),
        pytest.param("k8s#137308", "kube-scheduler", "crash", marks=pytest.mark.nightly),
        pytest.param("k8s#55587", "kube-proxy", "unseen", marks=pytest.mark.nightly),
    ],
)
@pytest.mark.usefixtures("one_reference")
def test_bugs_of_the_corpus_are_found(bug: str, component: str, pattern: str) -> None:
    planted = next(planted for planted in load_planted("tests.corpus") if planted.id == bug)
    lifecycle = load(shipped_scenarios()["lifecycle"]).scenario
    scenario = attrs.evolve(lifecycle, topology=Topology.of(masters=1, nodes=3, dns_replicas=0))

    def is_found(seed: int) -> bool:
        shown = planted.is_shown_by
        found = perturb(scenario, component, seed=seed, patterns=(pattern,), until=shown).found
        return any(shown(finding.outcome) for finding in found)

    with planted.apply():
        assert any(map(is_found, range(3, 103, 10)))  # neighbouring seeds share their start


@pytest.mark.parametrize(
    ("program", "writers"),
    [
        ("", "*/kube-controller-manager/job-controller*"),
        ("./manager", "*/kube-controller-manager*"),
    ],
)
def test_controllers_of_a_program_share_one_writer(program: str, writers: str) -> None:
    topology = Topology.of(masters=1, nodes=0, controller_manager=program)
    assert (
        component_of(Scenario(name="jobs", topology=topology), "job-controller").writers == writers
    )
