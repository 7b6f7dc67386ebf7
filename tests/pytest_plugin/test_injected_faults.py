"""Faults that a test injects: they strike whenever they were injected, or the test fails."""

from pathlib import Path

import pytest

from kactors.client import Controller
from kactors.cluster.custom_controllers import CustomController
from kactors.faults import (
    ActorDied,
    ActorStarted,
    At,
    Bounce,
    Crash,
    Cut,
    Delivered,
    DiskReadError,
    Drop,
    FaultPlan,
    For,
    Hold,
    Isolate,
    KillActor,
    Messages,
    Pause,
    Point,
    ProbeHit,
    Restart,
    Sent,
    Until,
    VolumeLost,
    VolumeStuck,
    When,
)
from kactors.forks.forked_process import in_copy
from kactors.operators.scripted import prepared
from kactors.operators.scripted.cluster import Cluster
from kactors.operators.scripted.injected_faults import FaultWithoutEffect
from kactors.operators.scripted.options import Options
from kactors.operators.scripted.report import html
from kactors.operators.scripted.schedule import Replay
from kactors.programs import patches
from kactors.scenario import Eventually, Leads
from kactors.scenario.fault_groups import expired_certificate
from tests.seeds import usually

pytestmark = pytest.mark.slow


class Forgetful(Controller):
    """Creates a Secret for the ConfigMap `task`, and remembers that in memory alone."""

    def setup(self):
        self.done = False
        self.reconciles("configmaps")

    async def reconcile(self, key):
        if key == "default/task" and not self.done:
            self.done = True
            metadata = {"generateName": "run-", "namespace": "default"}
            secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
            await self.client.resource("secrets").create(secret)


HOST = "forgetful"
CREATED = Delivered("api.request", f"{HOST}/*", "m1/*", {"verb": "create", "resource": "secrets"})
TASK = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "task"}}


@pytest.fixture(scope="module")
def outcome():
    """Return a function that injects faults into a fresh cluster.

    It returns how many Secrets there are in the end, or why a fault had no effect.
    """
    patches.install_basics()  # once, instead of in each fork
    options = Options(storm=None, nodes=0)
    environment = prepared.environment_for(options)

    def run(*faults, early=True):
        cluster = Cluster(environment, options, Replay(0, ()), Path(__file__), followed=True)
        if early:
            cluster.inject(*faults)
        cluster.run_controller(Forgetful)
        cluster.apply(TASK)
        if not early:
            cluster.inject(*faults)
        cluster.settle()
        try:
            cluster.faults.check()
        except FaultWithoutEffect as problem:
            return str(problem)
        return cluster.count("secrets")

    yield lambda *faults, early=True: in_copy(lambda: run(*faults, early=early))
    prepared.close()


#: Faults, with the number of Secrets in the end.
STRIKING = [
    (Bounce(HOST, start=When(CREATED), end=For(2)), 2),
    (Bounce(HOST, start=When(CREATED, delay=30), end=For(40)), 2),
    (Bounce(HOST, start=At(25), end=For(1)), 2),
    (Crash(HOST, start=When(CREATED)), 2),
    (Pause(HOST, start=When(CREATED), end=For(2)), 1),
    (Isolate(HOST, start=At(12), forever=True), 1),
    (Hold(Messages("api.response", "*", f"{HOST}/*"), start=When(CREATED), end=For(2)), 1),
]


@pytest.mark.parametrize(
    ("fault", "secrets", "early"),
    [
        *((*case, False) for case in STRIKING),
        *((*case, True) for case in usually(STRIKING[:1], nightly=STRIKING)),
    ],
)
def test_a_fault_strikes_before_the_cluster_has_settled(outcome, fault, secrets, early):
    """However late that is, and whether it was injected before the program was started or after."""
    assert outcome(fault, early=early) == secrets


ENDS = {"end": For(1)}


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        (Bounce("forgetfull", start=At(1), **ENDS), "did you mean 'forgetful'"),
        (Bounce("@nobody", start=At(1), **ENDS), "no host was @nobody"),
        (Restart(HOST, start=At(1)), "when forgetful was up"),
        (KillActor("m1/kube-schedulr", start=At(1)), "there are kube-scheduler"),
        (Cut(HOST, "admin", start=At(1), **ENDS), "nothing was sent over these links"),
        (DiskReadError("m1", start=At(1), **ENDS), "it affected nothing on m1"),
        (VolumeLost("default/data", start=At(1), **ENDS), "it affected no call"),
        (VolumeStuck("default/data", start=At(1), **ENDS), "volumeMounts"),
        (Drop(Messages("api.requests"), start=At(0), **ENDS), "The nearest: 'api.request' message"),
        (Drop(Messages("api.request", HOST), start=At(6), **ENDS), "too late for the fault."),
        (Bounce(HOST, start=When(CREATED), end=Until(0)), "Until(0) was over by then"),
        (Bounce(HOST, start=When(CREATED, 3), **ENDS), "sent once, and the fault waits for number"),
        (
            Bounce(HOST, start=When(Sent("api.request", HOST, where={"verb": "crate"})), **ENDS),
            "The nearest: verb='create' (once)",
        ),
        (Bounce(HOST, start=When(ActorStarted(f"{HOST}/x")), **ENDS), "nearest: forgetful/system"),
        (Bounce(HOST, start=When(ActorDied("m1/etcd")), **ENDS), "No actor m1/etcd has ended"),
        (Bounce(HOST, start=When(Point("rename", HOST)), **ENDS), "did not occur once"),
        (Bounce(HOST, start=When(ProbeHit("a probe")), **ENDS), "No probe 'a probe' was hit"),
    ],
)
def test_a_fault_without_effect_says_what_came_nearest(outcome, fault, reason):
    text = outcome(fault)
    assert str(text).startswith("A fault of this test never had an effect")
    assert reason in text


def test_a_fault_that_is_injected_too_late_is_told_so(outcome):
    listed = When(Delivered("api.request", f"{HOST}/*", where={"verb": "list"}))
    text = outcome(Bounce(HOST, start=listed, end=For(1)), early=False)
    assert "Before the fault was injected there were" in text


@pytest.mark.usefixtures("outcome")  # which closes the prepared cluster
def test_a_goal_that_is_met_before_the_fault_of_a_test_gets_a_warning():
    options = Options(storm=None, nodes=0)
    environment = prepared.environment_for(options)

    def warnings():
        cluster = Cluster(environment, options, Replay(0, ()), Path(__file__))
        cluster.require(Eventually("early", Leads("etcd")))
        cluster.inject(Bounce("m1", start=At(3), end=For(1)))
        cluster.run_for(5)
        cluster.require(Eventually("recovery", Leads("etcd")))
        cluster.settle()
        return cluster.coverage().warnings

    (warning,) = in_copy(warnings)

    assert warning.startswith("the goal 'early' was decided")
    assert "call `require` after the fault has ended" in warning


@pytest.mark.usefixtures("outcome")
def test_the_end_of_a_fault_that_waits_for_its_host_counts_from_the_injection():
    options = Options(storm=None, nodes=0)
    environment = prepared.environment_for(options)

    def durations():
        cluster = Cluster(environment, options, Replay(0, ()), Path(__file__))
        cluster.inject(*(Pause(HOST, start=At(at), end=Until(at + 1)) for at in (1, 8)))
        cluster.run_for(3)
        cluster.run_controller(Forgetful)
        cluster.run_for(10)
        with pytest.raises(FaultWithoutEffect, match="started only after its end"):
            cluster.faults.check()
        spans = [span for injector in cluster.faults.injectors for span in injector.spans()]
        return [span.ended_ns - span.began_ns for span in spans]

    assert in_copy(durations) == [1e9]


def told(story, **marker):
    """Return the result of a function that is called with a fresh cluster."""
    options = Options(**{"storm": None, "nodes": 0, **marker})
    environment = prepared.environment_for(options)
    return in_copy(lambda: story(Cluster(environment, options, Replay(0), Path(__file__))))


@pytest.mark.usefixtures("outcome")
@pytest.mark.parametrize(
    ("kind", "seconds", "replicas"), [(Isolate, 5, 1), (Isolate, 20, 1), (Bounce, 1, 2)]
)
def test_settling_waits_until_a_controller_has_recovered(kind, seconds, replicas):
    """It has to watch again, or to be elected; a replica that stands by is not waited for."""

    def story(cluster):
        hosts = cluster.run_controller(CustomController(Forgetful), replicas=replicas)
        cluster.run_for(3)
        cluster.inject(*(kind(host, start=At(0), end=For(seconds)) for host in hosts))
        cluster.run_for(0.1)
        cluster.apply(TASK)
        cluster.settle(60)
        return cluster.count("secrets")

    assert told(story) == 1


CANDIDATE = """
import json, os, pathlib, time, urllib.error, urllib.request, uuid

CONFIG = json.loads(pathlib.Path(os.environ["KUBECONFIG"]).read_text())
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"

def call(method, path, body=None):
    url, data = CONFIG["clusters"][0]["cluster"]["server"] + path, json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    return json.load(urllib.request.urlopen(request))

spec = {"holderIdentity": uuid.uuid4().hex, "leaseDurationSeconds": LEASE_S}
lease, began = {"metadata": {"name": "lock"}, "spec": spec}, time.monotonic()
try:
    call("POST", LEASES, lease)
except urllib.error.HTTPError:
    while time.monotonic() < began + LEASE_S:
        time.sleep(2)
    call("PUT", f"{LEASES}/lock", {**call("GET", f"{LEASES}/lock"), "spec": spec})
    call("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "taken-over"}})
time.sleep(1000)
"""


@pytest.mark.usefixtures("outcome")
@pytest.mark.parametrize(
    ("lease_s", "away_s"), [(15, 1), pytest.param(15, 40, marks=pytest.mark.nightly), (90, 1)]
)
def test_settling_waits_until_a_program_has_taken_its_lease_over(tmp_path, lease_s, away_s):
    """It only polls meanwhile, and counts the Lease's duration from its own start."""
    (tmp_path / "candidate.py").write_text(f"LEASE_S = {lease_s}{CANDIDATE}")

    def story(cluster):
        program = cluster.run_program(f"python {tmp_path}/candidate.py")
        cluster.run_for(3)
        cluster.inject(Bounce(program.host.name, start=At(0), end=For(away_s)))
        cluster.settle(4 * lease_s)
        return cluster.count("secrets")

    assert told(story) == 1


@pytest.mark.usefixtures("outcome")
@pytest.mark.parametrize(("start", "quiet"), [(At(0), 3), (When(Sent("*")), 1)])
def test_the_quiet_time_begins_after_a_fault(start, quiet):
    def story(cluster):
        cluster.run_controller(Forgetful)
        injector = cluster.inject(Pause("admin", start=start, end=For(8)))
        cluster.settle(quiet=quiet)
        (span,) = injector.spans()
        return cluster.simulated.world.simulation.kernel.now_ns - span.began_ns

    assert told(story) >= (8 + quiet) * 1e9


@pytest.mark.usefixtures("outcome")
def test_the_report_counts_the_faults_of_all_injections():
    def story(cluster):
        for _ in range(2):
            cluster.inject(Pause("m1", start=At(0), end=For(0.5)))
            cluster.run_for(1)
        return html(cluster, cluster._environment, Replay(0))

    assert "2 faults, " in told(story)


@pytest.mark.usefixtures("outcome")
def test_a_fault_of_a_zone_in_the_marker_is_part_of_the_schedule():
    def story(cluster):
        cluster.settle()
        return list(cluster.faults.begun())

    assert told(story, storm=FaultPlan([Pause("zone-a", start=At(1), **ENDS)])) == [(0, 0)]


@pytest.mark.usefixtures("outcome")
def test_an_expired_certificate_has_an_effect_on_a_host_without_etcd():
    def story(cluster):
        cluster.inject(*expired_certificate(HOST, start=At(0), **ENDS))
        cluster.run_controller(Forgetful)
        cluster.run_for(2)
        cluster.finish()

    assert told(story) is None
