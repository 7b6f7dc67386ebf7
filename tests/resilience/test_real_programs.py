"""With real programs, a check names what it has seen them do."""

import json

import pytest

from kactors.api.objects import deep_copy
from kactors.resilience.check import Check
from tests.resilience.releases import Web
from tests.resilience.small_cluster import small_cluster
from tests.resilience.test_upgrades import add_job

pytestmark = pytest.mark.slow

SERVER = "import socket, time; s = socket.create_server(('', 9000)); time.sleep(1e6)"
PROGRAMS = {
    "crashing": "raise SystemExit('cannot open ' + 'settings.conf')",
    "probed": SERVER,
    "called": SERVER,
    "undeclared": SERVER,
    "slow": "import time; time.sleep(1e6)",
}


@pytest.fixture(scope="module")
@small_cluster()
def result(tmp_path_factory):
    webs = {name: Web(name) for name in PROGRAMS}
    for name, web in webs.items():
        web.spec["replicas"], web.container["image"] = 1, name
        web.container["readinessProbe"]["periodSeconds"] = 10
    del webs["called"].container["readinessProbe"], webs["undeclared"].container["readinessProbe"]
    webs["undeclared"].service["ports"][0]["targetPort"] = 9000
    webs["slow"].container["livenessProbe"] = {"tcpSocket": {"port": 8080}}
    add_job(webs["called"], "migrate", hook="pre-install")
    job = webs["called"].objects[-1]["spec"]
    job["backoffLimit"] = 0
    job["template"]["spec"]["containers"] = [{"name": "job", "image": "crashing"}]
    images = {name: {"command": ["python3", "-Sc", text]} for name, text in PROGRAMS.items()}
    path = tmp_path_factory.mktemp("images") / "images.yaml"
    path.write_text(json.dumps({"images": images}))
    objects = [obj for web in webs.values() for obj in deep_copy(web.objects)]
    return Check(events=(), images=(str(path),), fixes=False).run(objects)


def findings_of(result, name):
    return [(f.cause, f.title) for f in result.findings if f.workload == name]


def test_a_program_that_crashes_shows_its_log(result):
    assert findings_of(result, "crashing") == []
    assert any("cannot open settings.conf" in warning for warning in result.warnings)


@pytest.mark.parametrize(("name", "cause"), [("probed", "probe-port"), ("called", "service-port")])
def test_the_port_at_which_a_program_really_listens_is_named(result, name, cause):
    ((found, title),) = findings_of(result, name)
    assert found == cause
    assert "its program listens at 9000" in title


def test_a_port_at_which_a_program_listens_need_not_be_declared(result):
    assert findings_of(result, "undeclared") == []
    assert any("declare the port 9000" in warning for warning in result.warnings)


def test_a_program_that_its_liveness_probe_kills_is_named(result):
    assert [cause for cause, _ in findings_of(result, "slow")] == ["killed-at-start"]


def test_a_hook_that_fails_is_a_finding_with_its_log(result):
    ((cause, title),) = findings_of(result, "Job/migrate")
    assert cause == "hook-fails"
    assert "cannot open settings.conf" in title
