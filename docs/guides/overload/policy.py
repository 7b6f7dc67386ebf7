from attrs import evolve

from kactors.scenario import *


def policy(resource):
    rule = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource]}
    webhook = {"name": "opa.example.com", "rules": [rule], "sideEffects": "None",
               "clientConfig": {"service": {"namespace": "default", "name": "opa"}},
               "admissionReviewVersions": ["v1"]}  # fmt: skip
    return {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "opa"},
            "kind": "ValidatingWebhookConfiguration", "webhooks": [webhook]}  # fmt: skip


SCENARIO = Scenario(
    name="policy", topology=Topology.of(1, 1, dns_replicas=0), chaos_s=15,
    script=(Apply(policy("*"), at_s=1),), goals=(Always("controllers run", Leads("controllers")),),
)  # fmt: skip
REMEDY = evolve(SCENARIO, script=(Apply(policy("ingresses"), at_s=1),))  # only what it checks
