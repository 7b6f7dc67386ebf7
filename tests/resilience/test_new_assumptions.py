"""The old release tells the mistakes of a change from its plausible new dependencies."""

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from kactors.resilience.check import Check
from kactors.resilience.diagnosis.changes.change import is_typo
from kactors.resilience.diagnosis.changes.comparison import new_assumptions
from kactors.resilience.diagnosis.findings import findings_of
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.fixes.remedies import GENERAL_REMEDIES
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.report import page, text
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause

SHOP = """
apiVersion: v1
kind: ServiceAccount
metadata: {name: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: reader}
subjects: [{kind: ServiceAccount, name: shop}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: shop-config}
data: {shop.ini: "", extra.ini: ""}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop, tier: front}}
    spec:
      serviceAccountName: shop
      imagePullSecrets: [{name: registry}]
      nodeSelector: {kubernetes.io/os: linux, pool: general}
      tolerations: [{key: pool, value: general}]
      volumes: [{name: config, configMap: {name: shop-config}}]
      containers:
        - name: shop
          image: example.com/shop:1
          args: ["--name=$(NAME)"]
          ports: [{name: http, containerPort: 8080}, {name: metrics, containerPort: 9090}]
          env:
            - {name: NAME, value: a}
            - {name: CACHE, value: "cache:6379"}
            - {name: KEY, valueFrom: {secretKeyRef: {name: payments, key: token}}}
            - {name: B, valueFrom: {configMapKeyRef: {name: flags, key: b, optional: true}}}
          volumeMounts: [{name: config, mountPath: /etc/shop.ini, subPath: shop.ini}]
          resources: {requests: {cpu: 50m}, limits: {memory: 2Gi}}
          readinessProbe: {httpGet: {path: /healthz, port: http}, initialDelaySeconds: 15}
          livenessProbe: {tcpSocket: {port: 8080}, failureThreshold: 9}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {selector: {app: shop}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: shop}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}, maxReplicas: 4}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: shop}
spec: {maxUnavailable: 1, selector: {matchLabels: {tier: front}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  ingressClassName: nginx
  tls: [{secretName: certificate}]
  defaultBackend: {service: {name: shop, port: {number: 80}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      containers:
        - {name: cache, image: cache:1, args: [--port=6379], ports: [{containerPort: 6379}]}
---
apiVersion: v1
kind: Service
metadata: {name: cache, labels: {}}
spec: {selector: {app: cache}, ports: [{port: 6379, targetPort: 6379}]}
"""
VARIABLE = "- {name: NAME, value: a}"
POOL = "pool: general}"
TO_OTHER_PORT = ("containerPort: 8080", "containerPort: 8081", "port: 8080", "port: 8081")


def edited(*edits):
    manifest = SHOP
    for old, new in zip(edits[::2], edits[1::2], strict=True):
        assert old in manifest
        manifest = manifest.replace(old, new)
    return manifest


def objects_in(manifest):
    return list(yaml.safe_load_all(manifest))


def judged(new, old=SHOP):
    """Return the causes of a change's mistakes, and its lines for the reviewer, without a run."""
    check = Check(lifecycle=Lifecycle(previous=objects_in(old)))
    installation = check._installation(check._take_in(objects_in(new)))
    findings = findings_of(Trial(installation), Limits()).values()
    lines = [one.text for one in new_assumptions(installation) if not one.mistake]
    return {finding.cause.value for finding in findings if finding.is_mistake}, lines


def with_variable(source):
    return VARIABLE, f"{VARIABLE}\n            - {{name: NEW, valueFrom: {source}}}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cause", "edits"),
    [
        ("missing-object", ("serviceAccountName: shop", "serviceAccountName: shoop")),
        ("missing-object", ("configMap: {name: shop-config}", "configMap: {name: shop-config-v2}")),
        ("missing-object", ("configMap: {name: shop-config}", "configMap: {name: settings}")),
        ("missing-object", ("{name: shop-config}\n", "{name: shop-config, namespace: other}\n")),
        ("missing-object", with_variable("{configMapKeyRef: {name: shop-confg, key: shop.ini}}")),
        ("missing-object", ("name: payments", "name: paymants")),
        ("missing-object", ("name: flags", "name: fllags")),
        ("missing-object", ("name: registry", "name: rgeistry")),
        ("missing-object", ("secretName: certificate", "secretName: certiificate")),
        ("missing-object", ("ClassName: nginx", "ClassName: ngiinx")),
        ("permissions", ("name: reader", "name: readr")),
        ("permissions", ("      serviceAccountName: shop\n", "")),
        ("autoscaler-idle", ("kind: Deployment, name: shop", "kind: Deployment, name: shp")),
        ("autoscaler-idle", ("requests: {cpu: 50m}, ", "")),
        ("container-config", ("key: token", "key: tokn")),
        ("container-config", ("data: {shop.ini", "data: {main.ini")),
        ("container-config", ('{shop.ini: "", extra.ini: ""}', "{}")),
        ("container-config", ("{name: NAME,", "{name: TITLE,")),
        ("container-config", ("memory: 2Gi", "memory: 2Mi")),
        ("container-config", ("/healthz", "/heathz")),
        ("missing-backend", ("service: {name: shop,", "service: {name: sohp,")),
        ("missing-backend", ("number: 80", "number: 8080")),
        ("no-budget", ("tier: front}}\n    spec", "tier: web}}\n    spec")),
        ("service-selector", ("{selector: {app: shop}", "{selector: {app: store}")),
        ("wrong-address", ("cache:6379", "cachhe:6379")),
        ("wrong-address", ("cache:6379", "cache:6380")),
        ("wrong-address", ("{port: 6379,", "{port: 6380,")),
        ("wrong-address", ("{name: cache, labels", "{name: redis, labels")),
        ("does-not-start", ("os: linux", "os: linx")),
        ("does-not-start", ("os: linux", "os: windows")),
        ("does-not-start", ("kubernetes.io/os", "kubrenetes.io/os")),
        ("does-not-start", (POOL, "pool: gneeral}")),
        ("does-not-start", (POOL, "pool: general, kubernetes.io/arch: x86_64}")),
        ("does-not-start", ("[{key: pool, value: general}]", "[]")),
        ("does-not-start", ("cpu: 50m", "cpu: 50")),
        ("does-not-start", ("{cpu: 50m}", "{cpu: 50m, ephemeral-storage: 100Ti}")),
        ("does-not-start", ("example.com/shop:1", "example.com/shopp:1")),
        ("probe-port", ("{port: 8080}", "{port: 8081}")),
        ("probe-port", TO_OTHER_PORT),
        ("probe-port", (*TO_OTHER_PORT, "shop:1", "shop:2")),
        ("probe-scheme", ("port: http}", "port: http, scheme: HTTPS}")),
        ("service-port", ("targetPort: http", "targetPort: metrics")),
        ("service-port", ("--port=6379", "--port=7000")),
        ("refused", ("limits: {memory", "limit: {memory")),
        ("killed-at-start", ("failureThreshold: 9", "failureThreshold: 2")),
    ],
)
def test_a_change_shows_its_mistake(cause, edits):
    new = edited(*edits)
    assert cause in judged(new)[0]
    # The same manifests have worked, if they are the old release.
    assert judged(new, old=new)[1] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "edits"),
    [
        ("Secret mail exists", with_variable("{secretKeyRef: {name: mail, key: a}}")),
        ("Secret shop-mail exists", with_variable("{secretKeyRef: {name: shop-mail, key: a}}")),
        ("has the key tokens", with_variable("{secretKeyRef: {name: payments, key: tokens}}")),
        ("Secret payments-v2 exists", ("name: payments", "name: payments-v2")),
        ("IngressClass traefik exists", ("ClassName: nginx", "ClassName: traefik")),
        ("ClusterRole view exists", ("name: reader", "name: view")),
        ("the label pool=batch", ("general", "batch")),
        ("the label disk=ssd", (POOL, "pool: general, disk: ssd}")),
        ("arch=arm64", (POOL, "pool: general, kubernetes.io/arch: arm64}")),
        ("room for cpu: 8", ("cpu: 50m", "cpu: 8")),
        ("room for nvidia.com/gpu: 1", ("memory: 2Gi", "memory: 2Gi, nvidia.com/gpu: 1")),
        ("listens on the port 8081", (*TO_OTHER_PORT, "value: a", "value: b")),
        ("listens on the port 81", ("[{port: 80,", "[{name: b, port: 81}, {name: a, port: 80,")),
        ("requests for /health", ("/healthz", "/health")),
        ("starts within 40 s", ("failureThreshold: 9", "failureThreshold: 5")),
    ],
)
def test_a_plausible_dependency_is_one_line(line, edits):
    mistakes, (shown,) = judged(edited(*edits))
    assert not mistakes
    assert line in shown


@pytest.mark.slow
@pytest.mark.parametrize(
    "edits",
    [
        (),
        ("shop:1", "shop:2"),
        ("example.com/shop", "mirror.example.org/shop"),
        ("shop-config", "shop-config-v2"),
        ("tier: front", "tier: web"),
        ("subPath: shop.ini", "subPath: extra.ini"),
        ("subPath: shop.ini", "subPath: ./shop.ini"),
        ("/healthz", "'/healthz?token=a'"),
        ("6379", "6380"),
        ("cpu: 50m", "cpu: 2"),
        ("- name: shop\n", "- name: main\n"),
        (*TO_OTHER_PORT, "args: [", "args: [--port=8081, "),
        with_variable("{secretKeyRef: {name: mail, key: a, optional: true}}"),
    ],
)
def test_a_consistent_change_assumes_nothing(edits):
    assert judged(edited(*edits)) == (set(), [])


def with_object(version, kind, name, body):
    return f"{SHOP}---\napiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}}}\n{body}\n"


def with_secret_from_a_vault(name):
    spec = "spec: {secretStoreRef: {name: vault}, dataFrom: [{extract: {key: a}}]}"
    return with_object("external-secrets.io/v1beta1", "ExternalSecret", name, spec)


def with_peer(peer):
    spec = f"spec: {{podSelector: {{matchLabels: {{app: shop}}}}, ingress: [{{from: [{peer}]}}]}}"
    return with_object("networking.k8s.io/v1", "NetworkPolicy", "shop", spec)


def with_setting(name, value):
    return edited(VARIABLE, f"{VARIABLE}\n            - {{name: {name}, value: '{value}'}}")


CACHE_AS_PEER = with_peer("{podSelector: {matchLabels: {app: cache}}}")
WITHOUT_CONFIG = edited("shop-config", "settings")
OLD_CONFIG = "{name: A, valueFrom: {configMapKeyRef: {name: shop-config, key: shop.ini}}}"
OLD_MISTAKE = ("port: {number: 80}}}", "port: {number: 80}}}\n  rules: [{http: {paths: [PATH]}}]")
WRONG_PATH = "{path: /, pathType: Prefix, backend: {service: {name: cache, port: {number: 1}}}}"
PAIRS = {
    "renamed-maker": (
        with_secret_from_a_vault("payments"), with_secret_from_a_vault("billing"), "missing-object",
    ),
    "secret-to-maker": (
        with_object("v1", "Secret", "payments", "stringData: {token: a}"),
        with_secret_from_a_vault("payments"), None,
    ),
    "adopted-without-key": (
        SHOP, with_object("v1", "Secret", "payments", "stringData: {other: a}"), "container-config",
    ),
    "new-use-of-removed": (
        SHOP, WITHOUT_CONFIG.replace("image: cache:1,", f"image: cache:1, env: [{OLD_CONFIG}],"),
        "missing-object",
    ),
    "mistyped-peer": (
        CACHE_AS_PEER, with_peer("{podSelector: {matchLabels: {app: cachhe}}}"), "network-policy",
    ),
    "peer-elsewhere": (
        with_peer("{namespaceSelector: {}, podSelector: {}}"),
        with_peer("{namespaceSelector: {}, podSelector: {matchLabels: {app: proxy}}}"), None,
    ),
    "own-port": (with_setting("SHOP_PORT", 8080), with_setting("SHOP_PORT", 81), "service-port"),
    "called-port": (with_setting("BACKEND_PORT", 8080), with_setting("BACKEND_PORT", 81), None),
    "registry": (edited("example.com", "gcr.io"), edited("example.com", "ghcr.io"), None),
    "corrected-unit": (edited("2Gi", "512Gi"), edited("2Gi", "512Mi"), None),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new", "cause"), PAIRS.values(), ids=PAIRS)
def test_the_old_release_decides(old, new, cause):
    assert judged(new, old)[0] == ({cause} if cause else set())


def test_an_old_mistake_does_not_hide_a_new_one_in_the_same_object():
    old = edited(*OLD_MISTAKE, "PATH", WRONG_PATH)
    new = old.replace("service: {name: shop,", "service: {name: sohp,")
    check = Check(lifecycle=Lifecycle(previous=objects_in(old)))
    trial = Trial(check._installation(check._take_in(objects_in(new))))
    findings = findings_of(trial, Limits()).values()
    assert any("sohp" in title for one in findings for title in (one.title, *one.also))


def test_an_unknown_field_of_the_old_release_is_no_mistake():
    old = edited("limits: {memory", "limit: {memory")
    assert judged(old.replace("shop:1", "shop:2"), old=old) == (set(), [])


def test_a_plain_probe_is_not_sent_to_a_port_for_tls():
    probe = "readinessProbe: {httpGet: {port: 6080}}, ports: [{name: https, containerPort"
    check = Check()
    intake = check._take_in(objects_in(edited("ports: [{containerPort", probe)))
    findings = findings_of(Trial(check._installation(intake)), Limits())
    assert findings["cache", "probe-port", ""].diagnosis.fix is None


def test_the_order_of_documents_makes_no_difference():
    new = edited("name: payments", "name: paymants", "general", "batch")
    assert judged("---".join(reversed(new.split("---")))) == judged(new)


def test_a_certificate_that_is_issued_for_an_ingress_may_be_renamed():
    issued = "kind: Ingress\nmetadata: {annotations: {cert-manager.io/issuer: a}, "
    old = edited("kind: Ingress\nmetadata: {", issued)
    assert judged(old.replace("certificate", "certificates"), old=old) == (set(), [])


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("cpu", "gpu"),
        ("m5.large", "m5.xlarge"),
        ("zone-a", "zone-b"),
        ("m5.large", "m5a.large"),
        ("db", "db-b"),
        ("db-1", "db-11"),
        ("a", "a"),
    ],
)
def test_another_word_or_number_is_no_typo(one, other):
    assert not is_typo(one, other)


@pytest.mark.slow
@given(st.text("abx-1", max_size=8), st.text("abx-1", max_size=8))
def test_typos_are_symmetric(one, other):
    assert is_typo(one, other) == is_typo(other, one)


def test_each_cause_has_a_remedy():
    assert GENERAL_REMEDIES.keys() == set(Cause)


def gate(new):
    lifecycle = Lifecycle(previous=objects_in(SHOP))
    check = Check(events=("helm-upgrade",), fixes=False, fail_on="mistake", lifecycle=lifecycle)
    return check.run(objects_in(new))


@pytest.mark.slow
def test_reports_begin_with_the_new_assumptions_and_have_a_remedy():
    mail = with_variable("{secretKeyRef: {name: mail, key: a}}")
    result = gate(edited("serviceAccountName: shop", "serviceAccountName: shoop", *mail))
    assert result.judgement.verdict == "violated"
    for report in ("\n".join(text.table_lines(result)), text.markdown(result), page.draw(result)):
        places = [
            report.index(part) for part in ("Mistake: ", "To confirm: Secret mail", "orkload")
        ]
        assert places == sorted(places)
    assert "Remedy, not verified: name the ServiceAccount shop." in text.markdown(result)
    document = result.as_json()
    assert [one["mistake"] for one in document["new_assumptions"]] == [True, False]
    assert all(finding["remedy"] for finding in document["findings"])


@pytest.mark.slow
def test_a_workload_that_finds_no_node_any_more_is_a_mistake():
    rule = "{key: pool, operator: DoesNotExist}"
    required = f"{{nodeSelectorTerms: [{{matchExpressions: [{rule}]}}]}}"
    affinity = f"{{nodeAffinity: {{requiredDuringSchedulingIgnoredDuringExecution: {required}}}}}"
    result = gate(edited("tolerations:", f"affinity: {affinity}\n      tolerations:"))
    assert [f.title for f in result.findings if result.fails(f)] == ["no node suits shop any more"]
