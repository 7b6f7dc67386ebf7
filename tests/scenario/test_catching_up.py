"""Clients of the API that are still backing off when a cluster has settled raise no false alarm."""

import pytest

from kactors.checking import Get
from kactors.scenario import Apply, At, Clients, FaultPlan, For, StopActor, Topology, service
from kactors.scenario.oracle import Oracle
from kactors.scenario.runner.run import Options, run
from tests.scenario.tiny import tiny

pytestmark = pytest.mark.slow

#: With these, leaders and nodes outlast the outage, so the cluster settles soon after it.
PATIENT = {
    "election.lease_duration": 600,
    "election.renew_deadline": 300,
    "node-lifecycle.grace.monitor": 600,
}
#: These runs last three minutes, for which a cluster only has to idle.
IDLE = {
    "topology": Topology.of(1, 1, dns_replicas=0, detail="fast"),
    "workload": (),
    "goals": (),
    "faults": FaultPlan(),
}


def test_a_run_waits_beyond_converge_s_for_proxies_that_have_backed_off():
    scenario = tiny(
        topology=Topology.of(1, 3, dns_replicas=0, detail="fast", knobs=PATIENT),
        workload=(),
        goals=(),
        faults=FaultPlan((StopActor("m1/kube-apiserver", start=At(0), end=For(60)),)),
        script=(Apply(service("new"), at_s=60),),
        chaos_s=60,
        converge_s=25,
    )
    outcome, _ = run(scenario)
    assert outcome.violations == ()
    assert outcome.timeline.phases["end"] > 60 + 25


class NeverCaughtUp(Oracle):
    """Acts as if a client stayed outdated."""

    name = "never caught up"
    awaits_clients = True

    def waits(self):
        return True

    def finish(self, *, converged):
        self.object_to("outdated", f"converged: {converged}")


def test_a_client_that_stays_outdated_is_reported_after_the_longest_back_off():
    outcome, _ = run(tiny(**IDLE, converge_s=30), 0, Options(oracles=(NeverCaughtUp,)))
    assert [(one.text, one.at_s) for one in outcome.violations] == [("converged: True", 8 + 180)]


def final_reader(history):
    history.wait_until_settled()
    with history.operation(Get("order")):
        raise AssertionError("it has read")


def test_the_users_clients_wait_for_outdated_proxies_before_their_final_reads():
    scenario = tiny(**IDLE, clients=(Clients(final_reader),))

    def has_read(*oracles):
        outcome, _ = run(scenario, 0, Options(oracles=oracles))
        return any("it has read" in violation.text for violation in outcome.violations)

    assert has_read()
    assert not has_read(NeverCaughtUp)


class CatchesUpLate(NeverCaughtUp):
    """Acts as if a client stayed outdated until 90 s after the cluster's start."""

    def __init__(self, scene):
        super().__init__(scene)
        self._until_ns = scene.now_ns + 90 * 10**9

    def waits(self):
        return self.scene.now_ns < self._until_ns

    def finish(self, *, converged):
        pass


@pytest.mark.parametrize(
    ("oracle", "texts"), [(CatchesUpLate, []), (NeverCaughtUp, ["converged: True"])]
)
def test_a_client_that_has_waited_for_outdated_proxies_is_not_blamed(oracle, texts):
    scenario = tiny(**IDLE, clients=(Clients(patient_client),), converge_s=30)
    outcome, _ = run(scenario, 0, Options(oracles=(oracle,)))
    assert [violation.text for violation in outcome.violations] == texts


def patient_client(history):
    history.wait_until_settled()
