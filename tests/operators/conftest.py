"""The manifests of `database_operator` and of `widget_operator`, and shorter campaigns."""

import re
import shutil
from pathlib import Path

import pytest

from kactors.operators.inputs import samples
from kactors.operators.specs import confirmations as spec_confirmations
from kactors.operators.specs import runs as spec_runs
from kactors.operators.specs import sample as spec_sample
from kactors.scenario.oracles import end_state
from tests.seeds import usually

DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: databases.example.com}
spec:
  group: example.com
  names: {plural: databases, kind: Database}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
SAMPLE = """
apiVersion: example.com/v1
kind: Database
metadata: {name: db}
spec: {users: db-admins}
---
apiVersion: v1
kind: Secret
metadata: {name: db-admins}
---
apiVersion: v1
kind: Secret
metadata: {name: optional}
"""
OPERATOR = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator, namespace: system}
spec:
  selector: {matchLabels: {app: operator}}
  template:
    metadata: {labels: {app: operator}}
    spec:
      serviceAccountName: operator
      containers:
      - name: operator
        image: operator:${VERSION}
        command: [/manager]
        args: [$(MODE)]
        ports: [{name: hooks, containerPort: 9443}]
        env:
        - {name: MODE, value: by-name}
        - {name: WATCH_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        volumeMounts: [{name: tls, mountPath: /tmp/certs}]
      volumes: [{name: tls, secret: {secretName: serving}}]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: serving}
spec: {secretName: serving, dnsNames: [hooks.system.svc]}
---
apiVersion: v1
kind: Service
metadata: {name: hooks}
spec: {selector: {app: operator}, ports: [{port: 443, targetPort: hooks}]}
"""


@pytest.fixture
def short_recovery(monkeypatch: pytest.MonkeyPatch) -> None:
    """Wait for seconds instead of minutes, for operators that recover at once or never."""
    confirm_s = usually(20, nightly=spec_confirmations._CONFIRM_S)
    monkeypatch.setattr(spec_confirmations, "_CONFIRM_S", confirm_s)
    monkeypatch.setattr(samples, "_CONVERGE_S", usually(30, nightly=samples._CONVERGE_S))


@pytest.fixture
def quick_findings(short_recovery: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also spare the varied runs without faults, if the operator has no random values to excuse."""
    monkeypatch.setattr(end_state, "VARIANTS", usually(1, nightly=end_state.VARIANTS))


@pytest.fixture
def one_node(monkeypatch: pytest.MonkeyPatch) -> None:
    """Start clusters without spare nodes and DNS servers, for operators with at most one pod."""
    usual = samples.Samples._topology

    def small(self: samples.Samples) -> str:
        arguments = re.sub(r"count=\d+", "count=1", usual.fget(self))
        return arguments.replace("dns_replicas=1", "dns_replicas=0")

    monkeypatch.setattr(samples.Samples, "_topology", usually(property(small), nightly=usual))


@pytest.fixture
def prompt_operator(one_node: None, short_recovery: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also wait for no timers, if the operator does all its work every few seconds.

    A test that rules out a false alarm keeps the waits that users have.
    """
    for module, name, seconds in (
        (end_state, "_OPERATOR_QUIET_S", (10, 10, 10)),
        (end_state, "_NEXT_POD_S", 20),
        (spec_runs, "IDLE_S", 10),
        (spec_runs, "_PATIENCE_S", 10),
        (spec_runs, "_SILENCE_S", 10),
        (spec_sample, "_UNSETTLED_S", 20),
    ):
        monkeypatch.setattr(module, name, usually(seconds, nightly=getattr(module, name)))


@pytest.fixture
def deploy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Go to a folder with ``manager.py``; return its folder of manifests."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(Path(__file__).with_name("database_operator.py"), "manager.py")
    folder = Path("deploy")
    folder.mkdir()
    files = {"crd": DEFINITION, "sample": SAMPLE, "operator": OPERATOR, "values": "a: {{ b }}"}
    for name, text in files.items():
        (folder / f"{name}.yaml").write_text(text)
    return folder


WIDGETS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.test}
spec:
  group: example.test
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              service:
                type: object
                properties:
                  port: {type: integer, minimum: 1}
                  annotations: {type: object, additionalProperties: {type: string}}
                  labels: {type: object, additionalProperties: {type: string}}
---
{apiVersion: example.test/v1, kind: Widget, metadata: {name: w}, spec: {service: {port: 80}}}
"""


@pytest.fixture
def widgets(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Go to a folder with ``widget.py`` and ``widgets.yaml``."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(Path(__file__).with_name("widget_operator.py"), "widget.py")
    Path("widgets.yaml").write_text(WIDGETS)
