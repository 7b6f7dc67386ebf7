"""Whatever a scenario aims at something that does not exist gives an error or a gap."""

import inspect
import socket

import attrs
import pytest

import kactors.scenario as vocabulary
from kactors.checking import Get
from kactors.faults import FAULTS
from kactors.scenario import (
    Always,
    At,
    Bounce,
    Calls,
    Clients,
    CustomProgram,
    Delete,
    DeletePods,
    Drain,
    Eventually,
    FaultPlan,
    For,
    Gone,
    Leads,
    Messages,
    NoPodsDeleted,
    Not,
    PodPartition,
    Predicate,
    Ready,
    Sent,
    Served,
    Storm,
    Topology,
    When,
    deployment,
    service,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.reference_texts import EXAMPLES
from kactors.scenario.script.steps import Apply, ScriptStep
from tests.scenario.shared_starts import branched
from tests.scenario.tiny import quick, tiny

NOWHERE = "nowhere"
#: The fields in which goals, steps and faults name their targets.
TARGETS = ("name", "prefix", "service", "node", "host", "source", "pods", "claim", "writer")
#: The kinds that concern only what every cluster has, or that combine others.
WITHOUT_TARGET = {
    "AllOf", "AnyOf", "Not", "Leads", "NoTwoLead", "NothingWritten", "NoOutOfMemory",
    "CompactHistory", "Defragment", "DisarmAlarms",
}  # fmt: skip


def kinds_of(base):
    return sorted(
        name
        for name, kind in vars(vocabulary).items()
        if isinstance(kind, type)
        and issubclass(kind, base)
        and not inspect.isabstract(kind)
        and name not in WITHOUT_TARGET
    )


def aimed_nowhere(kind):
    """Return the reference's example of a kind, with a target that does not exist.

    A kind without such a field concerns what the scenario below lacks: nodes, clients, a cloud.
    """
    example = eval(EXAMPLES[kind], vars(vocabulary))
    changes = {name: NOWHERE for name in TARGETS if isinstance(getattr(example, name, 0), str)}
    if hasattr(example, "messages"):
        changes["messages"] = Messages(NOWHERE)
    return attrs.evolve(example, **changes)


GOALS = kinds_of(Predicate)
STEPS = [kind for kind in kinds_of(ScriptStep) if kind not in {"Apply", "HelmUpgrade"}]


@pytest.fixture(scope="module")
def outcome():
    """One run of a cluster without nodes, with all goals, steps and faults that it accepts."""
    faults = [aimed_nowhere(kind.__name__) for kind in FAULTS]
    steps = [aimed_nowhere(kind) for kind in STEPS]
    scenario = tiny(
        topology=Topology.of(1, 0, dns_replicas=0),
        workload=(),
        goals=[Always(kind, Not(aimed_nowhere(kind))) for kind in GOALS],
        script=[attrs.evolve(step, at_s=0, patience_s=2, may_fail=True) for step in steps],
        faults=FaultPlan(tuple(attrs.evolve(f, start=At(1)) for f in faults if not f.hosts())),
        budget="beyond",
        converge_s=3,
        chaos_s=3,
    )
    return scenario.run(keep_going=True)


@pytest.mark.parametrize("kind", GOALS)
def test_a_goal_that_matches_nothing_is_a_gap(outcome, kind):
    beginnings = (f"the goal {kind!r} watched nothing", f"the goal {kind!r} names what never")
    assert any(text.startswith(beginnings) for text in outcome.warnings), outcome.warnings


@pytest.mark.parametrize("kind", STEPS)
def test_a_step_that_matches_nothing_is_a_gap(outcome, kind):
    expected = f"the step {aimed_nowhere(kind).summary} matched nothing"
    assert any(text.startswith(expected) for text in outcome.warnings), outcome.warnings


@pytest.mark.slow
def test_a_goal_counts_the_pods_of_its_workload_or_else_those_with_its_prefix():
    prefixes = ("web", "web-", "deployment/web", "statefulset/web-db", "statefulset/web")
    outcome = tiny(
        workload=(deployment("web", 1), vocabulary.stateful_set("web-db", 2)),
        calls=(),
        faults=FaultPlan(),
        goals=[Always(prefix, vocabulary.Running(prefix, 2)) for prefix in prefixes],
    ).run(keep_going=True)

    assert [goal.met for goal in outcome.goals] == [False, True, False, True, False]
    (unmatched,) = outcome.warnings
    assert unmatched.startswith("the goal 'statefulset/web' watched nothing")


@pytest.mark.slow
def test_a_misspelled_field_of_a_patch_and_a_misspelled_reason_are_gaps():
    script = [vocabulary.Patch("web", patch={"spec": {"replica": 0}}, at_s=1)]
    goals = [Always("no crashes", Not(vocabulary.Waiting("web", "CrashloopBackoff")))]

    warnings = "\n".join(branched(tiny(script=script, goals=goals, faults=FaultPlan())).warnings)

    assert 'Patch web has an unknown field "spec.replica", which the API server' in warnings
    assert "did you mean `CrashLoopBackOff`?" in warnings


@pytest.mark.slow
def test_a_probe_of_a_port_that_the_container_does_not_declare_is_a_gap():
    def probed(name, port):
        probe = {"httpGet": {"port": port}}
        container = {"ports": [{"containerPort": 8080}], "readinessProbe": probe}
        return deployment(name, 1, container=container)

    (warning,) = quick(workload=(probed("web", 8008), probed("right", 8080))).run().warnings

    assert "of deployments/web is probed on port 8008, which it does not declare" in warning


@pytest.mark.slow
@pytest.mark.reports("step-failed")
def test_an_object_for_a_namespace_that_does_not_exist_fails_its_step():
    lost = deployment("web", 1)
    lost["metadata"]["namespace"] = NOWHERE
    script = [Apply(lost, at_s=0, patience_s=2)]

    outcome = quick(workload=(), goals=(), script=script).run()

    assert f'namespaces "{NOWHERE}" not found' in outcome.violations[0].text
    assert outcome.judgement.exit_status == 1


@pytest.mark.parametrize("kind", [kind.__name__ for kind in FAULTS])
def test_a_fault_that_matches_nothing_gets_an_error_or_a_gap(outcome, kind):
    fault = aimed_nowhere(kind)
    if fault.hosts():
        elsewhere = fault.resolved(lambda name: f"{NOWHERE}-{name}")
        with pytest.raises(InvalidScenario, match=NOWHERE):
            tiny(faults=FaultPlan((elsewhere,)))
    else:
        assert any(text.startswith(f"the fault {kind}(") for text in outcome.warnings)


def idle(history):
    """Do nothing."""


@pytest.fixture(scope="module")
def misspelt():
    return tiny(
        goals=(
            Always("kept", NoPodsDeleted("wbe")),
            Always("down", Not(Ready("wbe"))),
            Eventually("deleted", Gone("deployments", "web", "shop")),
            Always("never made", Gone("secrets", "token", "default")),
            Always("rightly never made", Gone("secrets", "token", "default", may_never_exist=True)),
            Always("late", Ready("web"), after=900),
            Always("led", Leads("etcd")),
        ),
        script=(Delete("wbe", at_s=1),),
        calls=(Calls("wbe"),),
        clients=(Clients(idle),),
        faults=FaultPlan(
            (
                Bounce("n1", start=At(1), end=For(1)),
                Bounce("n1", start=At(90), end=For(1)),
                Bounce("m1", start=When(Sent("no.such.tag")), end=For(1)),
                Bounce("@pod:default/app=wbe", start=At(1), end=For(1)),
                DeletePods("default/app=wbe", start=At(1)),
                DeletePods("default/app!=web", start=At(1)),
                PodPartition("default/app=web", peers="default/app=web", start=At(3), end=For(1)),
                PodPartition("default/app=web", peers="default/app=wbe", start=At(3), end=For(1)),
            )
        ),
    ).run()


@pytest.mark.parametrize(
    "warning",
    [
        "the goal 'kept' watched nothing: no pod whose name begins with `wbe`; did you mean `web`?",
        "the goal 'down' watched nothing: no Deployment `wbe`; did you mean `web`?",
        "no Deployment `web` in namespace `shop`; did you mean namespace `default`?",
        "no Secret `token`; if it must never be created, give may_never_exist=True",
        "the goal 'late' was not judged: it begins at 900 s",
        "the step Delete wbe matched nothing: no Deployment `wbe`; did you mean `web`?",
        "no call of `wbe` was served: no Service `wbe`; did you mean `web`?",
        "the client `idle` recorded no operation",
        "Bounce('n1') never started: it begins at 90 s, but the faults end at 8 s",
        (
            "Bounce('m1') never started: its trigger When(Sent(tag='no.such.tag')) never occurred; "
            "choose another, or a fixed time"
        ),
        "no host was @pod:default/app=wbe; check its target and its start; did you mean `app=web`?",
        "never started: no running pod matched `default/app=wbe`; did you mean `app=web`?",
        "and `default/app=web`; only containers with --images send any to each other",
        "between `default/app=web` and `default/app=wbe`; did you mean `app=web`?",
    ],
)
def test_a_gap_names_the_part_and_the_reason(misspelt, warning):
    assert any(warning in text for text in misspelt.warnings), misspelt.warnings


@pytest.mark.reports("goal-not-judged", "step-unmatched")
def test_a_run_that_tested_only_some_parts_is_inconclusive(misspelt):
    assert misspelt.verdict == "inconclusive"
    assert len(misspelt.judgement.gaps) == 15
    end = "matched `default/app!=web`; check the fault's pods, and that they run when it starts"
    assert any(text.endswith(end) for text in misspelt.warnings)


def in_shop(obj):
    return {**obj, "metadata": {**obj["metadata"], "namespace": "shop"}}


def test_a_forgotten_namespace_is_named():
    shop = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
    outcome = quick(
        workload=(shop, in_shop(deployment("web", 1)), in_shop(service("web"))),
        calls=(Calls("web"),),
        script=(
            Drain("@pod:app=web", at_s=1, patience_s=2),
            Drain("@pod:app=web", at_s=2, patience_s=2, may_fail=True),
        ),
        faults=FaultPlan((DeletePods("app=web", start=At(1)),)),
        goals=(Eventually("served", Served("shop/web"), within=3),),
    ).run(keep_going=True)

    texts = [*(violation.text for violation in outcome.violations), *outcome.warnings]
    pods = "such pods were in namespace `shop`: write `shop/app=web`"
    calls = (
        "the clients call `web` in namespace `default`, which has no such Service: "
        "write `shop/web` in `calls`"
    )
    for ending in (
        f'tries: host "@pod:default/app=web" not found; {pods}',
        f'matched nothing: host "@pod:default/app=web" not found; {pods}',
        f"no running pod matched `default/app=web`; {pods}",
        f"no client calls web.shop: {calls}",
        f"no Calls of `web.shop`; {calls}",
    ):
        assert any(text.endswith(ending) for text in texts), (ending, texts)


@pytest.mark.slow
def test_a_port_that_is_given_by_its_name_is_the_reported_cause():
    problem = "`http` is not a port number: write the number of the Service's port, as in `{}:80`"
    outcome = quick(
        calls=(Calls("web:http"),), goals=(Eventually("served", Served("web"), within=3),)
    ).run(keep_going=True)

    assert outcome.violations[0].text.endswith(f"in `calls`, {problem.format('web')}")
    assert f"no call of `web:http` was served: {problem.format('web')}" in outcome.warnings
    with pytest.raises(InvalidScenario, match=problem.format("default/web")):
        quick(calls=(Calls("default/web:http"),))


def test_a_goal_that_watched_nothing_is_not_judged(misspelt):
    unjudged = [goal.name for goal in misspelt.goals if goal.standing == "not judged"]
    assert unjudged == ["kept", "down", "deleted", "late"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        (
            {"goals": [Always("kept", NoPodsDeleted("wbe"))]},
            (
                "none of the goals was judged: check the names in them. Each must name objects "
                "that the scenario creates, and its `after` must be before the end of the run"
            ),
        ),
        (
            {"faults": FaultPlan((Bounce("n1", start=At(90), end=For(1)),))},
            (
                "none of the faults started: check their starts and targets. A planned fault "
                "needs a `start` before the end of the run, and a host or a pod that exists at "
                "that time; random faults need a longer run"
            ),
        ),
        (
            {"programs": [lambda: None]},
            (
                "the program under test never did anything: "
                "check its command, and read the output that `kactors run --logs DIR` saves"
            ),
        ),
    ],
)
def test_a_run_that_tested_nothing_is_inconclusive(changes, reason):
    scenario = tiny(**changes)
    judgement = (scenario.run() if scenario.programs else branched(scenario)).judgement

    assert (judgement.verdict, judgement.reason) == ("inconclusive", reason)


@pytest.mark.slow
def test_a_seed_of_a_storm_that_draws_no_fault_holds():
    drawn = tiny(faults=Storm()).drawn(0)

    outcome = branched(attrs.evolve(drawn, faults=FaultPlan(), topology=tiny().topology))

    assert (outcome.verdict, outcome.warnings) == (
        "held",
        ("the storm started no fault: give a longer chaos_s, or try other seeds",),
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("release", "warnings"),
    [
        ("1.16", 1),
        pytest.param("1.28", 1, marks=pytest.mark.reports("field-of-later-release")),
        ("1.29", 0),
    ],
)
def test_a_field_that_the_release_did_not_have_is_a_gap(release, warnings):
    sidecar = {"name": "proxy", "image": "proxy", "restartPolicy": "Always"}
    web = deployment("web", 1)
    web["spec"]["template"]["spec"]["initContainers"] = [sidecar]
    topology = Topology.of(1, 1, dns_replicas=0, kubernetes=release, detail="fast")

    outcome = tiny(topology=topology, workload=(web, vocabulary.job("once", completions=1))).run()

    assert len(outcome.judgement.gaps) == warnings
    assert all("spec.initContainers.restartPolicy of pods" in text for text in outcome.warnings)


@pytest.mark.slow
def test_an_unsafe_sysctl_is_a_gap():
    web = deployment("web", 1)
    names = ("net.core.somaxconn", "net/ipv4/tcp_syncookies")
    sysctls = [{"name": name, "value": "1"} for name in names]
    web["spec"]["template"]["spec"]["securityContext"] = {"sysctls": sysctls}

    (warning,) = quick(workload=(web,)).run().warnings

    assert "deployments/web sets the unsafe sysctl net.core.somaxconn" in warning


def unwelcome(history):
    """Read, and be refused."""
    with history.operation(Get("key")) as read:
        read.refused = "403"


@pytest.mark.slow
def test_a_client_that_is_always_refused_is_a_gap():
    (warning,) = quick(clients=Clients(unwelcome)).run().warnings

    assert "`unwelcome` recorded only refused or unanswered operations" in warning


def asserting(history):
    """Check a connection, and record nothing."""
    history.wait_until_settled()
    socket.create_connection(("web", 80)).close()


@pytest.mark.slow
@pytest.mark.reports("nothing-served/unrecorded")
def test_a_client_that_makes_calls_needs_no_history():
    assert quick(clients=Clients(asserting)).run().verdict == "held"


def unheard(history):
    """Read, and get no answer."""
    with history.operation(Get("key")):
        raise TimeoutError


@pytest.mark.slow
def test_beyond_the_budget_a_client_without_any_answer_is_a_gap():
    outcome = quick(clients=Clients(unheard), budget="beyond").run()

    assert outcome.violations == ()
    assert "`unheard` recorded only refused or unanswered operations" in outcome.warnings[0]


@pytest.mark.slow
@pytest.mark.reports("program-idle", "step-unfinished")
def test_an_upgrade_after_the_end_of_the_run_is_a_gap(tmp_path):
    script = tmp_path / "idle.py"
    script.write_text("import asyncio\nasyncio.run(asyncio.Event().wait())\n")
    command = f"python {script}"
    program = CustomProgram(f"{command} 2", name="idle", earlier=command, upgrade_at_s=900)

    warnings = quick(programs=(program,)).run().judgement.gaps

    assert "`idle` was not upgraded: the run ended before 900 s" in "\n".join(warnings)
