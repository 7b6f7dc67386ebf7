"""Settings and fields that a run accepts without acting on them give gaps and warnings."""

import pytest

from kactors.cluster.topology import NodePool
from kactors.scenario import FaultPlan, Storm, Topology, deployment, job
from kactors.scheduler.framework.plugin import PermitPlugin, Wait
from tests.scenario.tiny import quick

pytestmark = pytest.mark.slow


def warnings_of(**fields):
    return quick(faults=FaultPlan(), goals=(), chaos_s=1, **fields).run().judgement.warnings


@pytest.mark.parametrize(
    ("cloud", "most", "ignored"),
    [
        (False, 2, ["`most`", "autoscaler.scan_seconds", "cloud.failure"]),
        (True, 0, ["autoscaler.scan_seconds"]),
        (True, 2, []),
    ],
)
def test_the_users_settings_of_missing_components_are_gaps(cloud, most, ignored):
    knobs = {"autoscaler.scan_seconds": 7.0, "cloud.failure": 0.0}
    knobs["node-lifecycle.rates.large_zone"] = 50  # an extreme, as a storm would draw it
    pools = (NodePool(count=1, most=most),)
    topology = Topology(masters=1, pools=pools, dns_replicas=0, cloud=cloud, knobs=knobs)

    warnings = warnings_of(topology=topology)

    assert all(name in text for name, text in zip(ignored, warnings, strict=True))


def test_a_storm_turns_no_knob_of_a_missing_component():
    drawn = (
        Storm().draw(seed, "x", Topology.of(1, 1), 60.0, unlimited=False) for seed in range(12)
    )

    components = {name.partition(".")[0] for storm in drawn for name, _ in storm.knobs}

    assert components
    assert components.isdisjoint(("cloud", "autoscaler"))


@pytest.mark.reports("unsafe-sysctl")
def test_the_pods_of_a_job_are_checked_too():
    once = job("once", 1, seconds=1)
    sysctls = [{"name": "net.core.somaxconn", "value": "1"}]
    once["spec"]["template"]["spec"]["securityContext"] = {"sysctls": sysctls}

    (warning,) = warnings_of(workload=(once,))

    assert "jobs/once sets the unsafe sysctl" in warning


def test_only_hooks_of_unknown_duration_get_warnings():
    scripts = {
        "loop": "while pgrep nginx; do\n echo not done\n sleep 1\ndone",
        "condition": "if [ -f /busy ]; then sleep 20; fi",
        "computed": "sleep $((2+3))",
        "plain": "sleep 5; nginx -s quit",
        "afterwards": "if true; then echo bye; fi; sleep 5",
    }
    hooks = {name: {"exec": {"command": ["sh", "-c", text]}} for name, text in scripts.items()}
    hooks |= {"request": {"httpGet": {"port": 80}}, "native": {"sleep": {"seconds": 5}}}
    web = deployment("web", 1)
    web["spec"]["template"]["spec"]["containers"] = [
        {"name": name, "image": "web:1", "lifecycle": {"preStop": hook}}
        for name, hook in hooks.items()
    ]

    text = "\n".join(warnings_of(workload=(web,)))

    warned = [name for name in hooks if f"preStop hook of container {name} of" in text]
    assert warned == ["loop", "condition", "computed", "request"]


def test_the_selector_of_a_metric_gets_a_warning():
    metrics = ({"name": "queue", "selector": {"matchLabels": {"topic": "a"}}}, {"name": "rate"})
    target = {"type": "Value", "value": "1"}
    scaler = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            "maxReplicas": 2,
            "metrics": [
                {"type": "External", "external": {"metric": metric, "target": target}}
                for metric in metrics
            ],
        },
    }

    (warning,) = warnings_of(workload=(deployment("web", 1), scaler))

    assert "a selector for the metric queue" in warning


class Gang(PermitPlugin):
    """Delays every pod."""

    name = "Gang"

    def permit(self, state, pod, node, /):
        return Wait(10**9)


def test_a_permit_plugin_that_waits_is_a_gap():
    (warning,) = warnings_of(plugins=(Gang,), come_up_s=20)

    assert "a Permit plugin has delayed a pod" in warning
