"""The reason why a pod is not ready is a present one."""

import pytest

from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.pods import lives_named, troubled
from kactors.scenario.why.records import Records
from kactors.scenario.why.unready import reason_of, states_of

MISSING = 'MountVolume.SetUp failed: configmap "kube-root-ca.crt" not found'
UNREADY = "containers with unready status: [main]"


class Story:
    """The records of the pod ``web``, in which each step takes a second."""

    def __init__(self):
        self.now_ns = 0
        self.records = Records(self, lambda: self.now_ns)
        self.pod = None

    def seconds(self, at_ns):
        return at_ns / 1e9

    def status(self, *, ready=False, uid="first", **container):
        self.now_ns += 10**9
        condition = {"type": "Ready", "status": str(ready), "message": "" if ready else UNREADY}
        before = self.pod if self.pod and self.pod["metadata"]["uid"] == uid else None
        self.pod = {
            "metadata": {"name": "web", "namespace": "default", "uid": uid},
            "spec": {"nodeName": "n1", "containers": [{"name": "main", "image": "web:1"}]},
            "status": {
                "conditions": [condition],
                "containerStatuses": [{"name": "main", **container}],
            },
        }
        self.records.changed(Change(0, self.now_ns, "pods", "default", "web", before, self.pod))
        return self.pod

    def event(self, reason, message):
        self.now_ns += 10**9
        about = {"kind": "Pod", "namespace": "default", "name": "web"}
        self.records.record_event({"involvedObject": about, "reason": reason, "message": message})

    def reason(self, pod):
        return reason_of(self.records, pod)


@pytest.fixture
def story():
    return Story()


def test_a_mount_that_failed_at_the_start_does_not_explain_a_later_outage(story):
    starting = story.status()
    story.event("FailedMount", MISSING)
    story.status(ready=True)
    rebooted = story.status(state={"terminated": {"reason": "Unknown", "exitCode": 255}})
    assert story.reason(starting) == f"FailedMount: {MISSING}"
    assert story.reason(rebooted) == UNREADY
    story.event("FailedMount", "no token")
    assert story.reason(rebooted) == "FailedMount: no token"


def test_a_mount_that_has_succeeded_since_does_not_explain_a_slow_start(story):
    starting = story.status()
    story.event("FailedMount", MISSING)
    story.event("Started", "Container started")
    assert story.reason(starting) == UNREADY


def test_the_events_of_an_earlier_pod_of_the_same_name_explain_nothing(story):
    story.status()
    story.event("FailedMount", MISSING)
    assert story.reason(story.status(uid="second")) == UNREADY


def test_a_crash_loop_is_named_before_the_status_names_it(story):
    ended = {"terminated": {"reason": "Error", "exitCode": 1}}
    crashed = story.status(state=ended, restartCount=1)
    assert story.reason(crashed) == UNREADY
    story.event("BackOff", "Back-off restarting failed container main in pod web_default(first)")
    assert story.reason(crashed) == "CrashLoopBackOff: container main ended with Error, exit code 1"


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        ({"phase": "Pending"}, "its kubelet has not reported on it yet"),
        ({"phase": "Running"}, "its status gives no reason"),
        ({"phase": "Succeeded"}, "its containers have ended"),
        ({"phase": "Failed", "reason": "Evicted", "message": "Rejected. "}, "Evicted: Rejected"),
    ],
)
def test_a_status_without_conditions_is_explained_by_its_phase(story, status, reason):
    assert story.reason(story.status() | {"status": status}) == reason


def test_an_eviction_is_named_before_the_pod_has_failed(story):
    story.status(ready=True)
    story.event("Evicted", "The node was low on resource: memory. ")
    assert story.reason(story.status()) == "Evicted: The node was low on resource: memory"


def test_no_remedy_is_guessed_from_the_message_of_a_container(story):
    ended = {"terminated": {"exitCode": 1, "message": "the secret is too short"}}
    crashed = story.status(state={"waiting": {"reason": "CrashLoopBackOff"}}, lastState=ended)
    assert states_of(story.records, crashed)[0].edits == ()


def test_an_image_that_does_not_fit_on_the_disk_need_not_be_pushed(story):
    pulling = story.status()
    story.event("Failed", 'Failed to pull image "web:1": no space left on device')
    assert states_of(story.records, pulling)[0].edits == ()


def test_a_volume_called_images_does_not_make_the_image_a_cause(story):
    starting = story.status()
    story.event("FailedMount", 'MountVolume.SetUp failed for volume "images": no such path')
    assert states_of(story.records, starting)[0].edits == ()


def test_a_workload_without_pods_does_not_get_those_that_begin_with_its_name(story):
    story.records.changed(
        Change(0, 0, "pods", "default", "db-x", None, {"metadata": {"name": "db-x"}})
    )
    assert len(lives_named(story.records, "db")) == 1
    deployment = {"kind": "Deployment", "metadata": {"name": "db"}}
    story.records.changed(Change(0, 0, "deployments", "default", "db", None, deployment))
    assert lives_named(story.records, "db") == []


def test_restarts_count_towards_the_limit_of_explanations(story):
    for count in range(4):
        story.status(restartCount=count, lastState={"terminated": {"reason": "Error"}})
    assert len(troubled(story.records, 2)) == 2


def test_only_deleted_objects_are_forgotten_in_a_long_run(story, monkeypatch):
    monkeypatch.setattr("kactors.scenario.why.records._CHANGES_MAX", 3)
    service = {"spec": {"clusterIP": "None"}}
    for name, before, after in (
        ("kept", None, service),
        ("gone", None, service),
        ("gone", service, None),
    ):
        story.records.changed(Change(0, 0, "services", "default", name, before, after))
    for count in range(9):
        story.status(restartCount=count)
    assert [*story.records.names("services")] == [("default", "kept")]
    assert len(story.records.history("pods", "default", "web")) == 4


@pytest.mark.parametrize(("code", "is_named"), [(1, True), (0, False)])
def test_an_init_container_has_failed_by_its_status_whatever_its_message(story, code, is_named):
    ended = {"exitCode": code, "message": "expected exit code 0"}
    pod = story.status()
    pod["status"]["initContainerStatuses"] = [{"name": "setup", "state": {"terminated": ended}}]

    assert ("container setup ended" in story.reason(pod)) == is_named
