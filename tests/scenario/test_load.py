"""Load in scenarios: the outages that ship, the clients of a load, and what reports say."""

from pathlib import Path

import pytest
from click.testing import CliRunner

import kactors.scenario
from kactors.cli.main import main
from kactors.scenario import (
    Always,
    Delete,
    Listers,
    LoadServed,
    Predicate,
    Scale,
    Watchers,
    Writers,
    noisy_client,
)
from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import load
from kactors.scenario.report import draw
from kactors.scenario.shipped import shipped_scenarios
from tests.scenario.shared_starts import branched
from tests.scenario.tiny import tiny
from tests.seeds import usually

#: Each outage, with words of its first violation or of the causes of that.
OUTAGES = {
    "agent-lists-pods": "of the CPU time was requested for list pods by agent",
    "dns-hides-outage": "had not read the API yet",
    "etcd-full": "database space exceeded",
    "large-resource-watched": "watch routetables by agent",
    "master-lost-at-load": "of the CPU time was requested for list pods by tools",
    "million-events": "killed for lack of memory",
    "operator-without-cache": "list pods by operator",
    "recovery-herd": "GiB were used for list pods by agent",
    "webhook-hangs": "policy.example.com",
}
#: The cheapest outage for each cause: the DNS, a full etcd, watches, memory, lists and a webhook.
CHEAP = (
    "dns-hides-outage",
    "etcd-full",
    "large-resource-watched",
    "million-events",
    "operator-without-cache",
    "webhook-hangs",
)
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "state"}}


def shipped(name: str):
    return load(shipped_scenarios()[name]).scenario


def calm(**fields):
    return tiny(**{"faults": kactors.scenario.FaultPlan(), "goals": (), **fields})


def test_every_outage_has_a_remedy_and_both_are_values() -> None:
    names = [name for name, path in shipped_scenarios().items() if path.parent.name == "outages"]

    assert sorted(names) == sorted([*OUTAGES, *(f"{name}-remedy" for name in OUTAGES)])
    for name in names:
        scenario = shipped(name)
        assert (scenario.name, eval(repr(scenario), vars(kactors.scenario))) == (name, scenario)


@pytest.mark.slow
@pytest.mark.parametrize("name", usually(CHEAP, nightly=OUTAGES))
def test_an_outage_violates_a_goal_and_its_remedy_holds(name: str) -> None:
    with Branches() as branches:  # most remedies begin with the same cluster
        outage, remedy = (
            branches.run(shipped(one), 0, lambda outcome: outcome.violations)
            for one in (name, f"{name}-remedy")
        )
    violation = outage[0]
    lines = [violation.text, *violation.explanation.lines()]

    assert violation.by == "goal"
    assert OUTAGES[name] in "\n".join(lines)
    assert remedy == ()


@pytest.mark.slow
def test_a_kill_is_in_the_report_and_repeats() -> None:
    outcome = shipped("million-events").run()
    page = draw(outcome)

    assert [overload.kind for overload in outcome.timeline.overloads] == ["memory"]
    assert outcome.timeline.samples[-1].masters["m1"].memory_gib == 2
    for words in ("CPU of m1", "memory of m1", "latency of exporter", "killed for lack of memory"):
        assert words in page
    assert shipped("million-events").run().digest == outcome.digest


def test_a_copied_remedy_has_its_outage_beside_it(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)

    done = CliRunner().invoke(main, ["list", "--copy", "etcd-full-remedy"])

    assert done.exit_code == 0, done.output
    assert load(Path("etcd_full_remedy.py")).scenario.name == "etcd-full-remedy"


@pytest.mark.slow
def test_clients_run_as_long_as_their_pods_and_their_times_say() -> None:
    scenario = calm(
        load=(
            Listers("pods", pods_of="web", count=3, period_s=1),
            Writers("timed", CONFIG_MAP, count=2, start_s=2, until_s=5),
        ),
        script=(Scale("web", replicas=4, at_s=4), Delete("web", at_s=10)),
        chaos_s=11,
    )

    samples = {sample.at_s: sample.load for sample in branched(scenario).timeline.samples}

    assert [samples[at_s]["pods"].done for at_s in (3, 9, 15)] == [6, 12, 0]
    assert [samples[at_s]["timed"].done for at_s in (2, 4, 7)] == [0, 2, 0]


@pytest.mark.slow
def test_clients_end_with_their_node_and_return_with_it() -> None:
    outcome = branched(tiny(load=(Listers("agent", count=3, period_s=1),)))

    samples = {sample.at_s: sample.load for sample in outcome.timeline.samples}

    assert [samples[at_s]["agent"].done for at_s in (2, 4, 9)] == [3, 0, 3]


@pytest.mark.slow
def test_a_goal_about_an_unknown_load_says_so() -> None:
    outcome = branched(calm(goals=(Always("served", LoadServed("agent")),)))

    assert "there is no load agent" in outcome.violations[0].text


@pytest.mark.slow
def test_a_load_that_the_api_refuses_ends_the_run() -> None:
    broken = {**CONFIG_MAP, "metadata": {"name": "No Name"}}

    with pytest.raises(InvalidScenario, match=r"the load sync is refused: .*is invalid"):
        branched(calm(load=(Writers("sync", broken),)))


@pytest.mark.slow
def test_a_load_that_has_no_effect_is_warned_of() -> None:
    loads = (
        Listers("misspelt", pods_of="wbe"),
        Writers("homeless", {**CONFIG_MAP, "metadata": {"name": "a", "namespace": "nowhere"}}),
        Writers("small", {**CONFIG_MAP, "kind": "Secret"}, padding_bytes=10_000),
        Writers("large", CONFIG_MAP, padding_bytes=10_000),
    )

    warnings = branched(calm(load=loads)).warnings

    assert len(warnings) == 3
    for words in (
        "`misspelt` was served: no pod had the label `app=wbe`; did you mean `app=web`?",
        '`homeless` was served: namespaces "nowhere" not found',
        "padding_bytes of the load small was ignored",
    ):
        assert words in "\n".join(warnings)


@pytest.mark.slow
def test_writers_that_race_to_create_their_object_are_served() -> None:
    writers = Writers("sync", CONFIG_MAP, count=20, period_s=0.01, until_s=0.1)

    samples = branched(calm(load=(writers,))).timeline.samples

    assert sum(sample.load["sync"].failed for sample in samples if sample.load) == 0


class Padded(Predicate):
    """The ConfigMap has its padding."""

    def missing(self, view):
        stored = view.truth.get("configmaps", "default", "state")
        return "" if "padding" in stored.get("data", {}) else "it has none"


@pytest.mark.slow
def test_writers_pad_an_object_of_the_workload() -> None:
    writers = Writers("sync", CONFIG_MAP, padding_bytes=10_000)
    goal = Always("padded", Padded(), after=2)

    assert calm(workload=(CONFIG_MAP,), load=(writers,), goals=(goal,)).run().violations == ()


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Listers("My Agent"), "lowercase letters"),
        (lambda: Listers("a", count=0), "count of a is 0"),
        (lambda: Listers("a", period_s=0), "period_s of a is 0"),
        (lambda: Listers("a", period_s=float("nan")), "period_s of a is nan"),
        (lambda: Listers("a", "podz"), "a cannot read its objects"),
        (lambda: Listers("a", label_selector="a in"), "a cannot read its objects"),
        (lambda: Watchers("a", "nodes", own_node=True), "own_node selects pods"),
        (lambda: Watchers("a", start_s=5, until_s=5), "must be after the start"),
        (lambda: Writers("a", {"kind": "ConfigMap"}), "metadata.name"),
        (lambda: tiny(load=(Listers("a"), Watchers("a"))), "two loads are named 'a'"),
        (lambda: tiny(load=("agent",)), "Listers, Watchers and Writers"),
        (lambda: noisy_client(writers=0), "at least one writer"),
    ],
)
def test_an_impossible_load_is_refused(make, message) -> None:
    with pytest.raises(InvalidScenario, match=message):
        make()


@pytest.mark.slow
def test_a_noisy_client_of_any_name_writes_only_in_its_time() -> None:
    client = noisy_client("Noisy_one", writers=2, pause_s=0.1, start_s=3, until_s=5)

    samples = calm(controllers=(client,)).run().timeline.samples

    revisions = {sample.at_s: sample.revision for sample in samples}
    busy = [at_s for at_s in range(9) if revisions[at_s] - revisions[at_s - 1] > 10]
    assert busy == [4, 5]


def test_a_noisy_client_without_rights_says_so() -> None:
    client = noisy_client(service_account="default/nobody")

    with pytest.raises(InvalidScenario, match=r"noisy-client may not write: .*bind its service"):
        calm(controllers=(client,)).run()


def test_a_load_takes_any_name_of_pods_and_an_empty_part_to_pad() -> None:
    assert Listers("a", "pod", own_node=True).own_node
    writers = Writers("a", CONFIG_MAP | {"data": None}, padding_bytes=2)
    assert writers.padded["data"] == {"padding": "xx"}
