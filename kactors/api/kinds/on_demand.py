"""The entries of the kinds that a cluster does not need for its start.

Their strategies and validation are loaded when an object needs them.
"""

from kactors.api.kinds.entry import served
from kactors.api.resource import text_at
lazy from kactors.api.kinds import (
    admission_registration,
    batch,
    extensions,
    flow_control,
    networking,
    resource_claims,
    runtime_class,
    storage_migration,
)

MUTATING_ADMISSION_POLICY = served(
    "admissionregistration.k8s.io/v1 mutatingadmissionpolicies",
    lambda: admission_registration.MutatingAdmissionPolicyStrategy,
    categories=("api-extensions",),
)
MUTATING_ADMISSION_POLICY_BINDING = served(
    "admissionregistration.k8s.io/v1 mutatingadmissionpolicybindings",
    lambda: admission_registration.MutatingAdmissionPolicyBindingStrategy,
    categories=("api-extensions",),
)
MUTATING_WEBHOOK_CONFIGURATION = served(
    "admissionregistration.k8s.io/v1 mutatingwebhookconfigurations",
    lambda: admission_registration.MutatingWebhookConfigurationStrategy,
    categories=("api-extensions",),
)
VALIDATING_ADMISSION_POLICY = served(
    "admissionregistration.k8s.io/v1 validatingadmissionpolicies",
    lambda: admission_registration.ValidatingAdmissionPolicyStrategy,
    categories=("api-extensions",),
)
VALIDATING_ADMISSION_POLICY_BINDING = served(
    "admissionregistration.k8s.io/v1 validatingadmissionpolicybindings",
    lambda: admission_registration.AdmissionPolicyBindingStrategy,
    categories=("api-extensions",),
)
VALIDATING_WEBHOOK_CONFIGURATION = served(
    "admissionregistration.k8s.io/v1 validatingwebhookconfigurations",
    lambda: admission_registration.WebhookConfigurationStrategy,
    categories=("api-extensions",),
)

JOB = served(
    "batch/v1 jobs",
    lambda: batch.JobStrategy,
    categories=("all",),
    field_labels={"status.successful": text_at("status", "succeeded", absent="0")},
)
CRON_JOB = served(
    "batch/v1 cronjobs", lambda: batch.CronJobStrategy, short_names=("cj",), categories=("all",)
)

CUSTOM_RESOURCE_DEFINITION = served(
    "apiextensions.k8s.io/v1 customresourcedefinitions",
    lambda: extensions.CustomResourceDefinitionStrategy,
    short_names=("crd", "crds"),
    categories=("api-extensions",),
    storage_prefix="apiextensions.k8s.io/customresourcedefinitions",
)
API_SERVICE = served(
    "apiregistration.k8s.io/v1 apiservices",
    lambda: extensions.APIServiceStrategy,
    categories=("api-extensions",),
    storage_prefix="apiregistration.k8s.io/apiservices",
)

FLOW_SCHEMA = served(
    "flowcontrol.apiserver.k8s.io/v1 flowschemas", lambda: flow_control.FlowSchemaStrategy
)
PRIORITY_LEVEL_CONFIGURATION = served(
    "flowcontrol.apiserver.k8s.io/v1 prioritylevelconfigurations",
    lambda: flow_control.PriorityLevelConfigurationStrategy,
)

INGRESS = served(
    "networking.k8s.io/v1 ingresses",
    lambda: networking.IngressStrategy,
    short_names=("ing",),
    storage_prefix="ingress",
)
INGRESS_CLASS = served(
    "networking.k8s.io/v1 ingressclasses", lambda: networking.IngressClassStrategy
)
NETWORK_POLICY = served(
    "networking.k8s.io/v1 networkpolicies",
    lambda: networking.NetworkPolicyStrategy,
    short_names=("netpol",),
)
SERVICE_CIDR = served("networking.k8s.io/v1 servicecidrs", lambda: networking.ServiceCIDRStrategy)
IP_ADDRESS = served(
    "networking.k8s.io/v1 ipaddresses", lambda: networking.IPAddressStrategy, short_names=("ip",)
)

RESOURCE_CLAIM = served(
    "resource.k8s.io/v1 resourceclaims", lambda: resource_claims.ResourceClaimStrategy
)
RESOURCE_CLAIM_TEMPLATE = served(
    "resource.k8s.io/v1 resourceclaimtemplates",
    lambda: resource_claims.ResourceClaimTemplateStrategy,
)
DEVICE_CLASS = served(
    "resource.k8s.io/v1 deviceclasses", lambda: resource_claims.DeviceClassStrategy
)
RESOURCE_SLICE = served(
    "resource.k8s.io/v1 resourceslices",
    lambda: resource_claims.ResourceSliceStrategy,
    field_labels={
        "spec.nodeName": text_at("spec", "nodeName"),
        "spec.driver": text_at("spec", "driver"),
        "spec.pool.name": text_at("spec", "pool", "name"),
    },
)
DEVICE_TAINT_RULE = served(
    "resource.k8s.io/v1 devicetaintrules", lambda: resource_claims.DeviceTaintRuleStrategy
)

RUNTIME_CLASS = served("node.k8s.io/v1 runtimeclasses", lambda: runtime_class.RuntimeClassStrategy)

STORAGE_VERSION_MIGRATION = served(
    "storagemigration.k8s.io/v1 storageversionmigrations",
    lambda: storage_migration.StorageVersionMigrationStrategy,
)
